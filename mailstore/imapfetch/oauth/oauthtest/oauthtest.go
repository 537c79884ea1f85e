// Package oauthtest imitates the token endpoints and IMAP servers of Microsoft 365 and Google Workspace as their documentation
// describes them. It answers under the providers' real host names, but only in memory, so production code needs no override.
// It works inside a synctest bubble.
package oauthtest

import (
	"bufio"
	"context"
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"time"

	"posthouse/mailstore/imapfetch/oauth"
	"posthouse/simtest/testcert"
)

// The addresses that Providers serves.
const (
	MicrosoftLogin = "login.microsoftonline.com:443"
	MicrosoftIMAP  = "outlook.office365.com:993"
	GoogleLogin    = "oauth2.googleapis.com:443"
	GoogleIMAP     = "imap.gmail.com:993"
)

const (
	tenantID      = "11111111-2222-3333-4444-555555555555"
	clientID      = "aaaaaaaa-bbbb-cccc-dddd-eeeeeeeeeeee"
	clientSecret  = "mock~secret+value"
	accountEmail  = "import@mock.iam.gserviceaccount.com"
	googleTokens  = "https://oauth2.googleapis.com/token"
	tokenLifetime = 3599 * time.Second
)

// googleKey is shared, because generating a key is slow.
var googleKey = sync.OnceValue(func() *rsa.PrivateKey {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		panic(err)
	}
	return key
})

// Providers is one Microsoft tenant and one Google domain with the same users. It is safe for concurrent use.
type Providers struct {
	// Roots trusts the providers' certificates, which Certificates lists.
	Roots        *x509.CertPool
	Certificates []*x509.Certificate
	tls          map[string]*tls.Config // by address

	mu             sync.Mutex
	inboxes        map[string][]string // by user
	tokens         map[string]grant
	requests       int
	hasNoConsent   bool
	throttledUntil time.Time
}

// grant is what a token permits.
type grant struct {
	server  string // the IMAP address
	user    string // "" for all
	expires time.Time
}

// New returns providers without users.
func New() *Providers {
	p := &Providers{Roots: x509.NewCertPool(), tls: map[string]*tls.Config{}, inboxes: map[string][]string{}, tokens: map[string]grant{}}
	for _, address := range []string{MicrosoftLogin, MicrosoftIMAP, GoogleLogin, GoogleIMAP} {
		host, _, _ := strings.Cut(address, ":")
		p.tls[address], _ = testcert.For(host)
		leaf := p.tls[address].Certificates[0].Leaf
		p.Roots.AddCert(leaf)
		p.Certificates = append(p.Certificates, leaf)
	}
	return p
}

// Microsoft returns the tenant's valid credential.
func (p *Providers) Microsoft() oauth.Credential {
	return oauth.Credential{Provider: oauth.Microsoft, TenantID: tenantID, ClientID: clientID, Secret: clientSecret}
}

// GoogleKey returns the valid key file of the domain's service account.
func (p *Providers) GoogleKey() []byte {
	der, _ := x509.MarshalPKCS8PrivateKey(googleKey())
	file, _ := json.Marshal(map[string]string{"type": "service_account", "project_id": "mock", "private_key_id": "0123abcd",
		"private_key": string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})), "client_email": accountEmail,
		"client_id": "100000000000000000001", "token_uri": googleTokens})
	return file
}

// AddMessage appends a message to a user's inbox, and creates the user if necessary.
func (p *Providers) AddMessage(user, text string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.inboxes[user] = append(p.inboxes[user], text)
}

// SetConsent grants or withdraws the administrator's consent, which is granted at first. Without it, Google refuses to issue a token,
// whereas Microsoft issues one that its IMAP server rejects.
func (p *Providers) SetConsent(isGranted bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.hasNoConsent = !isGranted
}

// Throttle makes the IMAP servers refuse to fetch messages for the given time.
func (p *Providers) Throttle(d time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.throttledUntil = time.Now().Add(d)
}

// TokenRequests returns how many requests the token endpoints have received.
func (p *Providers) TokenRequests() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.requests
}

// Dial connects to one of the providers' addresses in memory, and fails for any other.
func (p *Providers) Dial(_ context.Context, _, address string) (net.Conn, error) {
	if p.tls[address] == nil {
		return nil, fmt.Errorf("the mock providers have no server at %s", address)
	}
	client, server := net.Pipe()
	go p.Serve(server, address)
	return client, nil
}

// Serve handles one connection to one of the providers' addresses, including TLS, and closes it.
func (p *Providers) Serve(conn net.Conn, address string) {
	defer conn.Close()
	secure := tls.Server(conn, p.tls[address])
	if address == MicrosoftIMAP || address == GoogleIMAP {
		p.serveIMAP(secure, address)
		return
	}
	request, err := http.ReadRequest(bufio.NewReader(secure))
	if err != nil || request.ParseForm() != nil {
		return
	}
	status, body := p.token(address, request)
	w := httptest.NewRecorder()
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	json.NewEncoder(w).Encode(body)
	response := w.Result()
	response.ContentLength = int64(w.Body.Len())
	response.Write(secure)
}

func refuse(status int, code, description string) (int, map[string]any) {
	return status, map[string]any{"error": code, "error_description": description}
}

func (p *Providers) token(address string, r *http.Request) (status int, body map[string]any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.requests++
	if r.Method != http.MethodPost {
		return refuse(http.StatusBadRequest, "invalid_request", "The endpoint only accepts POST requests.")
	}
	if address == GoogleLogin {
		return p.googleToken(r)
	}
	const trace = "\r\nTrace ID: 0\r\nCorrelation ID: 0"
	switch form := r.PostForm; {
	case r.URL.Path != "/"+tenantID+"/oauth2/v2.0/token":
		return refuse(http.StatusBadRequest, "invalid_request", "AADSTS90002: Tenant not found."+trace)
	case form.Get("grant_type") != "client_credentials":
		return refuse(http.StatusBadRequest, "unsupported_grant_type", "AADSTS70003: The grant type is not supported."+trace)
	case form.Get("client_id") != clientID:
		return refuse(http.StatusBadRequest, "unauthorized_client", "AADSTS700016: Application was not found in the directory."+trace)
	case form.Get("client_secret") != clientSecret:
		return refuse(http.StatusUnauthorized, "invalid_client", "AADSTS7000215: Invalid client secret provided."+trace)
	case form.Get("scope") != "https://outlook.office365.com/.default":
		return refuse(http.StatusBadRequest, "invalid_scope", "AADSTS70011: The provided value for 'scope' is not valid."+trace)
	case p.hasNoConsent:
		return p.issue(grant{})
	}
	return p.issue(grant{server: MicrosoftIMAP})
}

func (p *Providers) googleToken(r *http.Request) (int, map[string]any) {
	parts := strings.Split(r.PostForm.Get("assertion"), ".")
	if r.URL.Path != "/token" || r.PostForm.Get("grant_type") != "urn:ietf:params:oauth:grant-type:jwt-bearer" || len(parts) != 3 {
		return refuse(http.StatusBadRequest, "invalid_request", "Bad Request")
	}
	decode := func(s string) []byte { b, _ := base64.RawURLEncoding.DecodeString(s); return b }
	var header struct{ Alg string }
	var claims struct {
		Iss, Sub, Scope, Aud string
		Iat, Exp             int64
	}
	json.Unmarshal(decode(parts[0]), &header)
	json.Unmarshal(decode(parts[1]), &claims)
	sum := sha256.Sum256([]byte(parts[0] + "." + parts[1]))
	switch now := time.Now().Unix(); {
	case header.Alg != "RS256" || claims.Iss != accountEmail || claims.Aud != googleTokens ||
		rsa.VerifyPKCS1v15(&googleKey().PublicKey, crypto.SHA256, sum[:], decode(parts[2])) != nil:
		return refuse(http.StatusBadRequest, "invalid_grant", "Invalid JWT Signature.")
	case claims.Iat > now || claims.Exp < now || claims.Exp-claims.Iat > 3600:
		return refuse(http.StatusBadRequest, "invalid_grant",
			"Invalid JWT: Token must be a short-lived token (60 minutes) and in a reasonable timeframe.")
	case p.inboxes[claims.Sub] == nil:
		return refuse(http.StatusBadRequest, "invalid_grant", "Invalid email or User ID")
	case p.hasNoConsent || !slices.Contains(strings.Fields(claims.Scope), "https://mail.google.com/"):
		return refuse(http.StatusUnauthorized, "unauthorized_client", "Client is unauthorized to retrieve access tokens using this method.")
	}
	return p.issue(grant{server: GoogleIMAP, user: claims.Sub})
}

func (p *Providers) issue(g grant) (int, map[string]any) {
	token := fmt.Sprintf("mock.token-%d", p.requests)
	g.expires = time.Now().Add(tokenLifetime)
	p.tokens[token] = g
	return http.StatusOK, map[string]any{"token_type": "Bearer", "expires_in": int(tokenLifetime.Seconds()), "access_token": token}
}
