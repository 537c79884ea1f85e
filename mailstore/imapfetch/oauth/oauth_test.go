package oauth_test

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/mailstore/imapfetch/oauth"
	"posthouse/mailstore/imapfetch/oauth/oauthtest"
	"posthouse/simtest/testcert"
)

func tokenFor(t *testing.T, d oauth.Deps, credential oauth.Credential, users ...string) (tokens []oauth.Token) {
	t.Helper()
	client, err := oauth.New(d, credential)
	if err != nil {
		t.Fatal(err)
	}
	for _, user := range users {
		token, err := client.For(credential.IMAPURL(), user)
		if err != nil {
			t.Fatal(err)
		}
		tokens = append(tokens, token)
	}
	return tokens
}

func deps(p *oauthtest.Providers) oauth.Deps {
	return oauth.Deps{Dial: p.Dial, Now: time.Now, Roots: p.Roots}
}

func google(t *testing.T, p *oauthtest.Providers) oauth.Credential {
	credential, err := oauth.ParseGoogleKey(p.GoogleKey())
	if err != nil {
		t.Fatal(err)
	}
	return credential
}

func TestTokensAreSharedAndRenewed(t *testing.T) {
	for provider, perRound := range map[oauth.Provider]int{oauth.Microsoft: 1, oauth.Google: 2} {
		synctest.Test(t, func(t *testing.T) {
			p := oauthtest.New()
			p.AddMessage("anna@company.test", "")
			p.AddMessage("karl@company.test", "")
			credential := p.Microsoft()
			if provider == oauth.Google {
				credential = google(t, p)
			}
			tokens := tokenFor(t, deps(p), credential, "anna@company.test", "Anna@company.test", "karl@company.test")
			for _, step := range []struct {
				after  time.Duration
				rounds int
			}{{0, 1}, {50 * time.Minute, 1}, {6 * time.Minute, 2}} {
				time.Sleep(step.after)
				var wg sync.WaitGroup
				for _, token := range tokens {
					wg.Go(func() {
						if _, err := token.Get(t.Context()); err != nil {
							t.Error(err)
						}
					})
				}
				if wg.Wait(); p.TokenRequests() != step.rounds*perRound {
					t.Errorf("%s: %d requests, want %d", provider, p.TokenRequests(), step.rounds*perRound)
				}
			}
		})
	}
}

func TestATokenIsOnlyForTheProvidersServer(t *testing.T) {
	p := oauthtest.New()
	client, err := oauth.New(deps(p), p.Microsoft())
	if err != nil {
		t.Fatal(err)
	}
	for url, isAllowed := range map[string]bool{"imaps://Outlook.Office365.com:993/": true, "imaps://imap.gmail.com": false,
		"imap://outlook.office365.com": false, "imaps://outlook.office365.com:9930": false, "imaps://outlook.office365.com.company.test": false} {
		if _, err := client.For(url, "anna@company.test"); (err == nil) != isAllowed {
			t.Errorf("%s: %v", url, err)
		}
	}
}

func TestAWrongCredentialNamesTheNextStep(t *testing.T) {
	p := oauthtest.New()
	const otherID = "99999999-2222-3333-4444-555555555555"
	for _, c := range []struct {
		change func(*oauth.Credential)
		want   string
	}{
		{func(c *oauth.Credential) { c.TenantID = "company.test" }, "Tenant not found. Check the Directory (tenant) ID"},
		{func(c *oauth.Credential) { c.TenantID = "company.test/../x" }, "the tenant ID is not valid"},
		{func(c *oauth.Credential) { c.ClientID = otherID }, "Check the Application (client) ID"},
		{func(c *oauth.Credential) { c.Secret = "mistyped" }, "Enter the Value of the client secret"},
		{func(c *oauth.Credential) { c.Secret = otherID }, "not its Secret ID"},
		{func(c *oauth.Credential) { *c = google(t, p); c.Email = "x" + c.Email }, "upload a new key"},
	} {
		credential := p.Microsoft()
		c.change(&credential)
		err := credential.Check()
		if err == nil {
			_, err = tokenFor(t, deps(p), credential, "anna@company.test")[0].Get(t.Context())
		}
		if e, ok := errors.AsType[*oauth.Error](err); ok && e.Temporary() || !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%v, want %q", err, c.want)
		}
	}
}

func TestAnUnusableResponseIsTemporaryAndNotRepeatedAtOnce(t *testing.T) {
	cert, roots := testcert.For("login.microsoftonline.com")
	for _, c := range []struct {
		head, body string
		pause      time.Duration
	}{
		{"307 Moved\r\nLocation: https://other.company.test/", "", 5 * time.Second},
		{"429 Slow down\r\nRetry-After: 120", `{"error":"throttled"}`, 2 * time.Minute},
		{"503 Unavailable", "<html>", 5 * time.Second},
		{"200 OK", `{"access_token":"a\u0001b","expires_in":3599}`, 5 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			dials := 0
			dial := func(context.Context, string, string) (net.Conn, error) {
				dials++
				client, conn := net.Pipe()
				go func() {
					defer conn.Close()
					secure := tls.Server(conn, cert)
					if r, err := http.ReadRequest(bufio.NewReader(secure)); err == nil && r.ParseForm() == nil {
						fmt.Fprintf(secure, "HTTP/1.1 %s\r\nContent-Length: %d\r\n\r\n%s", c.head, len(c.body), c.body)
					}
				}()
				return client, nil
			}
			token := tokenFor(t, oauth.Deps{Dial: dial, Now: time.Now, Roots: roots}, oauthtest.New().Microsoft(), "anna")[0]
			for _, wantDials := range []int{1, 1, 2} {
				_, err := token.Get(t.Context())
				if e, ok := errors.AsType[*oauth.Error](err); !ok || !e.Temporary() || dials != wantDials {
					t.Errorf("%s: %v after %d requests", c.head, err, dials)
				}
				time.Sleep(c.pause)
			}
		})
	}
}

func TestAKeyFileWithAnotherEndpointIsRefused(t *testing.T) {
	file := bytes.Replace(oauthtest.New().GoogleKey(), []byte("oauth2.googleapis.com"), []byte("tokens.company.test"), 1)
	if _, err := oauth.ParseGoogleKey(file); err == nil || !strings.Contains(err.Error(), "not Google's") {
		t.Error(err)
	}
}

func TestStoredCredentialFormat(t *testing.T) {
	const stored = `{"provider":"google","clientId":"c","tenantId":"t","secret":"s","email":"e","keyId":"i","key":"k"}`
	c := oauth.Credential{Provider: oauth.Google, ClientID: "c", TenantID: "t", Secret: "s", Email: "e", KeyID: "i", Key: "k"}
	if got, _ := json.Marshal(c); string(got) != stored {
		t.Errorf("%s", got)
	}
}

func FuzzParseGoogleKey(f *testing.F) {
	f.Add(oauthtest.New().GoogleKey())
	f.Add([]byte(`{"type":"service_account","private_key":"-----BEGIN PRIVATE KEY-----\nAA==\n-----END PRIVATE KEY-----\n"}`))
	f.Add([]byte(`{"installed":{"client_id":"1"}}`))
	f.Fuzz(func(t *testing.T, file []byte) {
		credential, err := oauth.ParseGoogleKey(file)
		if err != nil {
			return
		}
		stored, _ := json.Marshal(credential)
		if _, err := oauth.New(oauth.Deps{}, credential); err != nil || len(stored) > 4<<10 {
			t.Errorf("%d bytes, %v", len(stored), err)
		}
	})
}
