package imapfetch_test

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"posthouse/mailstore/imapfetch"
	"posthouse/mailstore/imapfetch/oauth"
	"posthouse/mailstore/imapfetch/oauth/oauthtest"
)

// tenant is an office that imports from a mock provider.
type tenant struct {
	*office
	*oauthtest.Providers
	fetcher   *imapfetch.Fetcher
	source    func(user string) imapfetch.Source // through a relay in half of the runs
	isOffline bool                               // the token endpoint is unreachable
}

func forEachProvider(t *testing.T, test func(t *testing.T, x *tenant)) {
	for _, provider := range []oauth.Provider{oauth.Microsoft, oauth.Google} {
		directAndRelayed(t, string(provider), func(t *testing.T, route func(*imapfetch.Fetcher, imapfetch.Source) imapfetch.Source) {
			x := &tenant{office: newOffice(t), Providers: oauthtest.New()}
			x.AddMessage("anna@company.test", "Subject: 1\r\n\r\n")
			d := imapfetch.Deps{Roots: x.Roots}
			x.into("", &d)
			d.Dial = x.Dial
			x.fetcher = imapfetch.New(d)
			credential, err := x.Microsoft(), error(nil)
			if provider == oauth.Google {
				credential, err = oauth.ParseGoogleKey(x.GoogleKey())
				x.must(err)
			}
			dial := func(ctx context.Context, network, address string) (net.Conn, error) {
				if x.isOffline {
					return nil, errors.New("no route")
				}
				return x.Dial(ctx, network, address)
			}
			client, err := oauth.New(oauth.Deps{Dial: dial, Now: time.Now, Roots: x.Roots}, credential)
			x.must(err)
			x.source = func(user string) imapfetch.Source {
				token, err := client.For(credential.IMAPURL(), user)
				x.must(err)
				return route(x.fetcher, imapfetch.Source{URL: credential.IMAPURL(), Login: user, Token: token.Get, TokenRejected: token.Discard})
			}
			test(t, x)
		})
	}
}

func TestImportOutlivesItsToken(t *testing.T) {
	forEachProvider(t, func(t *testing.T, x *tenant) {
		src := x.source("anna@company.test")
		x.must(x.fetcher.Try(t.Context(), src))
		time.Sleep(50 * time.Minute) // the token is still cached, and expires during the first report
		var once sync.Once
		x.must(x.fetcher.Mailbox(t.Context(), src, x.box, func(imapfetch.Progress) { once.Do(func() { time.Sleep(15 * time.Minute) }) }))
		if got := len(x.all()); got != 1 || x.TokenRequests() != 2 {
			t.Errorf("%d messages with %d tokens", got, x.TokenRequests())
		}
	})
}

func TestProvidersThrottlingIsWaitedOut(t *testing.T) {
	forEachProvider(t, func(t *testing.T, x *tenant) {
		x.Throttle(2 * time.Hour)
		x.must(x.fetcher.Mailbox(t.Context(), x.source("anna@company.test"), x.box, func(imapfetch.Progress) {}))
		if got := x.subjects(); len(got) != 1 {
			t.Error(got)
		}
	})
}

func TestTokenFailuresNameTheNextStep(t *testing.T) {
	forEachProvider(t, func(t *testing.T, x *tenant) {
		try := func(user string, want error, microsoft, google string) {
			t.Helper()
			time.Sleep(time.Minute)
			src := x.source(user)
			if strings.Contains(src.URL, "gmail") {
				microsoft = google
			}
			if err := x.fetcher.Try(t.Context(), src); !errors.Is(err, want) || err != nil && !strings.Contains(err.Error(), microsoft) {
				t.Errorf("%v, want %v with %q", err, want, microsoft)
			}
		}
		x.isOffline = true
		try("anna@company.test", imapfetch.ErrAway, "reach login.microsoftonline.com", "reach oauth2.googleapis.com")
		x.isOffline = false
		x.SetConsent(false)
		try("anna@company.test", imapfetch.ErrLogin, "IMAP.AccessAsApp", "domain-wide delegation for client ID 1000")
		x.SetConsent(true)
		try("anna@company.test", nil, "", "")
		try("nobody@company.test", imapfetch.ErrLogin, "mailbox exists", "primary address")
		try("anna@company.test\x01", imapfetch.ErrLogin, "control character", "control character")
	})
}

func TestGmailsErrorChallengeIsAnswered(t *testing.T) {
	p := oauthtest.New()
	f := imapfetch.New(imapfetch.Deps{Dial: p.Dial, Now: time.Now, Roots: p.Roots})
	isRejected := false
	src := imapfetch.Source{URL: "imaps://imap.gmail.com", Login: "anna@company.test", TokenRejected: func() { isRejected = true },
		Token: func(context.Context) (string, error) { return "revoked", nil }}
	err := f.Try(t.Context(), src)
	if !errors.Is(err, imapfetch.ErrLogin) || !strings.Contains(err.Error(), "Invalid credentials") || !isRejected {
		t.Error(err, isRejected)
	}
	src.Fingerprint = strings.Repeat("ab", 32)
	if err := f.Try(t.Context(), src); err == nil || !strings.Contains(err.Error(), "Remove the fingerprint") || src.Check() == nil {
		t.Error(err)
	}
}
