package oauth

import (
	"context"
	"crypto"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"
)

const (
	requestLimit = 30 * time.Second // a token request is small
	maxResponse  = 64 << 10         // bytes
	// A token is replaced renewEarly before it expires, so that it is still valid when the server checks it.
	renewEarly = 5 * time.Minute
	// maxLifetime bounds how long a token is cached. The providers' tokens last about an hour.
	maxLifetime = 2 * time.Hour
	// failurePause is how long a failed request answers for later ones, so that an import of many users does not repeat it for each.
	failurePause = 10 * time.Second
	// maxRetryAfter bounds the pause that a provider can ask for.
	maxRetryAfter = time.Hour
)

// Deps is what a Client needs from its node.
type Deps struct {
	Dial  func(ctx context.Context, network, address string) (net.Conn, error)
	Now   func() time.Time
	Roots *x509.CertPool // nil: the system's
}

// Client obtains and caches the tokens of one credential. It is safe for concurrent use and keeps no connection open.
type Client struct {
	credential Credential
	key        *rsa.PrivateKey // Google only
	now        func() time.Time
	transport  *http.Transport
	requesting chan struct{} // holds a value during a request, so that concurrent callers share its result

	mu    sync.Mutex
	cache map[string]cached // by subject
}

// cached is the outcome of a token request.
type cached struct {
	token string
	err   error
	until time.Time
}

// New returns a Client, or the error of Credential.Check.
func New(d Deps, credential Credential) (*Client, error) {
	if err := credential.Check(); err != nil {
		return nil, err
	}
	c := &Client{credential: credential, now: d.Now, requesting: make(chan struct{}, 1), cache: map[string]cached{},
		transport: &http.Transport{DialContext: d.Dial, DisableKeepAlives: true, MaxResponseHeaderBytes: maxResponse,
			TLSHandshakeTimeout: requestLimit, TLSClientConfig: &tls.Config{RootCAs: d.Roots, Time: d.Now}}}
	if credential.Provider == Google {
		c.key, _ = credential.googleKey() // checked above
	}
	return c, nil
}

// Token is the source of access tokens for one mailbox.
type Token struct {
	client *Client
	// subject is the user for whom Google issues the token. It is empty for Microsoft, where one token opens all mailboxes.
	subject string
}

// For returns the tokens for a user's mailbox at imapURL. It fails unless that is the provider's own server.
func (c *Client) For(imapURL, user string) (Token, error) {
	if !c.credential.isProvidersServer(imapURL) {
		return Token{}, fmt.Errorf("this credential can be used only with %s, not with %s", c.credential.IMAPURL(), imapURL)
	}
	if c.credential.Provider == Microsoft {
		user = ""
	}
	return Token{c, strings.ToLower(user)}, nil
}

// ForSMTP returns the tokens for submitting mail to host. It fails unless both that and the credential are Microsoft's.
func (c *Client) ForSMTP(host string) (Token, error) {
	if c.credential.Provider != Microsoft || !IsMicrosoftHost(host) {
		return Token{}, fmt.Errorf("this credential cannot be used with %s", host)
	}
	return Token{client: c}, nil
}

// Get returns a valid access token. Its error is an *Error, unless ctx has ended.
func (t Token) Get(ctx context.Context) (string, error) {
	c := t.client
	if entry, ok := c.lookUp(t.subject); ok {
		return entry.token, entry.err
	}
	select {
	case c.requesting <- struct{}{}:
		defer func() { <-c.requesting }()
	case <-ctx.Done():
		return "", context.Cause(ctx)
	}
	if entry, ok := c.lookUp(t.subject); ok {
		return entry.token, entry.err
	}
	entry := c.request(ctx, t.subject)
	if ctx.Err() != nil {
		return "", context.Cause(ctx)
	}
	now := c.now()
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.cache, func(_ string, old cached) bool { return !now.Before(old.until) })
	c.cache[t.subject] = entry
	return entry.token, entry.err
}

// Discard forgets the cached token after the server has rejected it. Microsoft records permissions in the token, so one that was
// issued before the administrator granted them stays useless.
func (t Token) Discard() {
	t.client.mu.Lock()
	defer t.client.mu.Unlock()
	if t.client.cache[t.subject].err == nil {
		delete(t.client.cache, t.subject)
	}
}

func (c *Client) lookUp(subject string) (cached, bool) {
	now := c.now()
	c.mu.Lock()
	defer c.mu.Unlock()
	entry, ok := c.cache[subject]
	return entry, ok && now.Before(entry.until)
}

// tokenResponse is the body of a token endpoint's response (RFC 6749 sections 5.1 and 5.2).
type tokenResponse struct {
	AccessToken string      `json:"access_token"`
	ExpiresIn   json.Number `json:"expires_in"` // seconds
	Error       string      `json:"error"`
	Description string      `json:"error_description"`
}

func (c *Client) request(ctx context.Context, subject string) cached {
	start := c.now()
	failed := func(err *Error) cached { return cached{err: err, until: c.now().Add(failurePause)} }
	endpoint, form, err := c.grant(subject, start)
	if err != nil {
		return failed(&Error{Reason: "the key cannot sign: " + err.Error(), NextStep: "Create a new key"})
	}
	ctx, cancel := context.WithTimeout(ctx, requestLimit)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, endpoint, strings.NewReader(form.Encode()))
	if err != nil {
		return failed(&Error{Reason: err.Error(), NextStep: "Check the tenant ID"})
	}
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	unreachable := func(reason string) cached {
		return failed(&Error{Reason: reason, IsTemporary: true,
			NextStep: "If this persists, check that this office can reach " + request.URL.Host + " on port 443"})
	}
	response, err := c.transport.RoundTrip(request) // unlike an http.Client, it follows no redirect
	if err != nil {
		return unreachable(err.Error())
	}
	defer response.Body.Close()
	var body tokenResponse
	err = json.NewDecoder(io.LimitReader(response.Body, maxResponse)).Decode(&body)
	switch status := response.StatusCode; {
	case status == http.StatusOK && err == nil && isBearerToken(body.AccessToken):
		seconds, _ := body.ExpiresIn.Int64()
		lifetime := time.Duration(min(max(seconds, 0), int64(maxLifetime/time.Second))) * time.Second
		return cached{token: body.AccessToken, until: start.Add(lifetime - min(renewEarly, lifetime/2))}
	case body.Error != "" && body.Error != "temporarily_unavailable" && status >= 400 && status < 500 && status != http.StatusTooManyRequests:
		return failed(c.credential.explain(body))
	}
	entry := unreachable(strings.TrimSuffix(fmt.Sprintf("it returned HTTP status %d without a token: %s", response.StatusCode,
		firstLine(body.Description)), ": "))
	if seconds, err := strconv.ParseUint(response.Header.Get("Retry-After"), 10, 31); err == nil {
		entry.until = entry.until.Add(min(time.Duration(seconds)*time.Second, maxRetryAfter))
	}
	return entry
}

// isBearerToken reports whether s can be embedded in an XOAUTH2 response, whose fields are separated by a control character.
func isBearerToken(s string) bool {
	return s != "" && !strings.ContainsFunc(s, func(r rune) bool { return r <= ' ' || r > '~' })
}

// grant returns the endpoint and the form of a token request.
func (c *Client) grant(subject string, now time.Time) (string, url.Values, error) {
	if c.credential.Provider == Microsoft { // RFC 6749 section 4.4
		return microsoftLoginURL + c.credential.TenantID + "/oauth2/v2.0/token", url.Values{"grant_type": {"client_credentials"},
			"client_id": {c.credential.ClientID}, "client_secret": {c.credential.Secret}, "scope": {microsoftScope}}, nil
	}
	// RFC 7523 section 2.1. The time is set back a little, because Google rejects an assertion from the future.
	issued := now.Add(-time.Minute)
	encode := func(fields map[string]any) string {
		b, _ := json.Marshal(fields)
		return base64.RawURLEncoding.EncodeToString(b)
	}
	signed := encode(map[string]any{"alg": "RS256", "typ": "JWT", "kid": c.credential.KeyID}) + "." +
		encode(map[string]any{"iss": c.credential.Email, "sub": subject, "scope": googleScope, "aud": googleTokenURL,
			"iat": issued.Unix(), "exp": issued.Add(time.Hour).Unix()})
	sum := sha256.Sum256([]byte(signed))
	signature, err := rsa.SignPKCS1v15(nil, c.key, crypto.SHA256, sum[:]) // deterministic
	return googleTokenURL, url.Values{"grant_type": {"urn:ietf:params:oauth:grant-type:jwt-bearer"},
		"assertion": {signed + "." + base64.RawURLEncoding.EncodeToString(signature)}}, err
}
