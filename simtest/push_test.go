package simtest

import (
	"bytes"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/ecdh"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"html"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// phone is a browser with notifications, and its push service (RFC 8030).
type phone struct {
	key  *ecdh.PrivateKey
	auth []byte

	mu   sync.Mutex
	says int      // the status code of the push service
	rang []string // title and text of each notification
	urls []string
	open string // the page that the last notification opens
}

func newPhone(t *testing.T) *phone {
	key, err := ecdh.P256().GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return &phone{key: key, auth: []byte("sixteen letters!"), says: http.StatusCreated}
}

// RoundTrip implements http.RoundTripper by acting as the phone's push service.
func (p *phone) RoundTrip(r *http.Request) (*http.Response, error) {
	b, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	w := &http.Response{StatusCode: p.says, Status: http.StatusText(p.says), Header: http.Header{}, Body: http.NoBody, Request: r}
	p.urls = append(p.urls, r.URL.String())
	if p.says != http.StatusCreated {
		return w, nil
	}
	text, err := p.decrypt(b)
	h := r.Header
	if err == nil && (!strings.HasPrefix(h.Get("Authorization"), "vapid t=") || h.Get("TTL") == "" || h.Get("Topic") == "") {
		err = fmt.Errorf("the push service got %v", h)
	}
	var n struct{ Title, Text, Open string }
	if err = errors.Join(err, json.Unmarshal(text, &n)); err != nil {
		p.rang = append(p.rang, err.Error())
		return nil, err
	}
	p.rang, p.open = append(p.rang, n.Title+": "+n.Text), n.Open
	return w, nil
}

// decrypt decrypts a push message (RFC 8291 section 3.4, RFC 8188 section 2).
func (p *phone) decrypt(b []byte) ([]byte, error) {
	if len(b) < 86 || b[20] != 65 {
		return nil, fmt.Errorf("%d bytes are no message", len(b))
	}
	salt, sender, text := b[:16], b[21:86], b[86:]
	public, err := ecdh.P256().NewPublicKey(sender)
	if err != nil {
		return nil, err
	}
	shared, err := p.key.ECDH(public)
	if err != nil {
		return nil, err
	}
	derive := func(secret, salt []byte, info string, n int) []byte {
		k, failed := hkdf.Key(sha256.New, secret, salt, info, n)
		err = errors.Join(err, failed)
		return k
	}
	secret := derive(shared, p.auth, "WebPush: info\x00"+string(p.key.PublicKey().Bytes())+string(sender), 32)
	key, nonce := derive(secret, salt, "Content-Encoding: aes128gcm\x00", 16), derive(secret, salt, "Content-Encoding: nonce\x00", 12)
	if err != nil {
		return nil, err
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	gcm, err := cipher.NewGCM(block)
	if err != nil {
		return nil, err
	}
	plain, err := gcm.Open(nil, nonce, text, nil)
	return bytes.TrimSuffix(bytes.TrimRight(plain, "\x00"), []byte{2}), err
}

func (p *phone) answers(code int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.says = code
}

// heard returns the notifications since the last call.
func (p *phone) heard() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	out := p.rang
	p.rang = nil
	return out
}

func (p *phone) tried() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.urls)
}

// enableWeb turns on an office's web listener.
func (o *Office) enableWeb() {
	o.w.tb.Helper()
	o.Stop()
	o.cfg.Listen.HTTPS = netip.AddrPortFrom(o.Addr, 443).String()
	o.Start()
	o.w.Until(o.Name+" serves pages", time.Minute, func() bool {
		if o.Status().State != serving {
			return false
		}
		code, _ := o.browse(o.Name, "/me", nil)
		return code == http.StatusOK
	})
}

// browse requests a page at an office as a user, or posts form if it is not nil.
func (o *Office) browse(person, path string, form url.Values) (code int, text string) {
	o.w.tb.Helper()
	method := http.MethodGet
	if form != nil {
		method = http.MethodPost
	}
	r, err := http.NewRequest(method, "https://"+o.cfg.Host+path, strings.NewReader(form.Encode()))
	if err != nil {
		o.w.tb.Fatal(err)
	}
	r.SetBasicAuth(person+"@"+Domain, testPassword)
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	r.Header.Set("Sec-Fetch-Site", "same-origin")
	r.Header.Set("User-Agent", "Mozilla/5.0 (Linux; Android 15) Chrome/143.0 Mobile Safari/537.36")
	by := &http.Transport{DisableKeepAlives: true, TLSClientConfig: clientTLS,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return o.w.dial(ctx, netip.MustParseAddrPort("192.0.2.1:50000"), o.cfg.Listen.HTTPS)
		}}
	w, err := by.RoundTrip(r)
	if err != nil {
		o.w.tb.Fatal(err)
	}
	defer w.Body.Close()
	b, err := io.ReadAll(w.Body)
	if err != nil {
		o.w.tb.Fatal(err)
	}
	return w.StatusCode, string(b)
}

// The user is hosted at praha, which is branch-only and has no push key.
func TestPushFollowsMailbox(t *testing.T) {
	runWithBranchOffice(t, func(t *testing.T, w *World) {
		hq, praha, p := w.Office("hq"), w.Office("praha"), newPhone(t)
		w.mu.Lock()
		w.push = p
		w.mu.Unlock()
		praha.enableWeb()
		const who, page = "praha", "/me/notifications"
		rings := func(why, want string) {
			t.Helper()
			var got []string
			w.Until(why, 15*time.Minute, func() bool { got = append(got, p.heard()...); return len(got) > 0 })
			time.Sleep(2 * time.Minute)
			if got = append(got, p.heard()...); len(got) != 1 || got[0] != want {
				t.Errorf("%s: the phone shows %q, want %q", why, got, want)
			}
		}
		opens := func(at *Office, want string) {
			t.Helper()
			p.mu.Lock()
			path := p.open
			p.mu.Unlock()
			_, text := at.browse(who, path, nil)
			to := regexp.MustCompile(`href="([^"]+)"`).FindStringSubmatch(text)
			if to == nil {
				t.Fatalf("%s leads nowhere: %s", path, text)
			}
			if c, text := at.browse(who, html.UnescapeString(to[1]), nil); c != http.StatusOK || !strings.Contains(text, want) {
				t.Errorf("a click opens %s, then %s without %s: %d\n%s", path, to[1], want, c, text)
			}
		}
		code := base64.RawURLEncoding.EncodeToString
		switchOn := func() {
			t.Helper()
			if c, text := praha.browse(who, page+"/on", url.Values{"endpoint": {"https://push.example.net/s/1"},
				"key": {code(p.key.PublicKey().Bytes())}, "auth": {code(p.auth)}}); c != http.StatusSeeOther {
				t.Fatal(c, text)
			}
		}
		switchOn()
		if _, text := praha.browse(who, page, nil); !strings.Contains(text, "Chrome, Android") {
			t.Errorf("the page does not show the phone:\n%s", text)
		}
		if c, _ := praha.browse(who, page+"/test", url.Values{}); c != http.StatusSeeOther {
			t.Errorf("a test notification: %d", c)
		}
		rings("a test", "Test notification: Notifications about new messages and meetings will look like this.")

		w.mail("hq", who, "first", 1)
		rings("a mail", "somebody@example.net: first 0")
		opens(praha, "<h1>first 0</h1>")
		p.answers(http.StatusServiceUnavailable) // a temporary failure
		w.mail("hq", who, "more", 3)
		w.Until("the push service was asked", time.Minute, func() bool { return p.tried() > 2 })
		time.Sleep(5 * time.Minute)
		p.answers(http.StatusCreated)
		rings("three mails", "4 new messages: somebody@example.net")

		begins := praha.now().Truncate(time.Hour).Add(2 * time.Hour)
		praha.books("Budget", "plzen@"+Domain, begins)
		time.Sleep(begins.Sub(praha.now()) - 11*time.Minute)
		if got := p.heard(); len(got) > 0 {
			t.Errorf("before the meeting the phone shows %q", got)
		}
		rings("a meeting", "Budget: Starts at "+begins.In(time.Local).Format("15:04"))
		opens(praha, `name="title" value="Budget"`)

		// The new home does not repeat the reminder.
		if _, err := api.MoveMailbox.Call(Ctx(), hq.API(), apitypes.MoveRequest{User: who + "@" + Domain, To: "plzen"}); err != nil {
			t.Fatal(err)
		}
		w.Until("the mailbox has moved", 5*time.Minute, func() bool { return w.homeOf(t, who) == "plzen" })
		time.Sleep(time.Minute)
		w.mail("hq", who, "moved", 1)
		rings("a mail at another home", "somebody@example.net: moved 0")

		p.answers(http.StatusGone) // the browser has ended the subscription
		w.mail("hq", who, "gone", 1)
		w.Until("the phone is forgotten", 5*time.Minute, func() bool {
			_, text := praha.browse(who, page, nil)
			return strings.Contains(text, "notifications/choose") && !strings.Contains(text, "Chrome, Android")
		})
		p.answers(http.StatusCreated)
		switchOn()
		_, text := praha.browse(who, page, nil)
		id := regexp.MustCompile(`name="device" value="(\w+)"`).FindStringSubmatch(text)
		if id == nil {
			t.Fatalf("the phone is not on the page:\n%s", text)
		}
		if c, text := praha.browse(who, page+"/remove", url.Values{"device": {id[1]}}); c != http.StatusSeeOther {
			t.Fatal(c, text)
		}
		before := p.tried()
		w.mail("hq", who, "silent", 1)
		time.Sleep(time.Hour)
		if p.tried() != before {
			t.Errorf("a device that was removed rings: %q", p.heard())
		}

		switchOn()
		w.Until("all offices know the device", time.Minute, w.Equal)
		devices := hq.referencesOfKind(who+"@"+Domain, apitypes.RefPushDevice)
		if len(devices) != 1 || devices[0].Label != "Chrome, Android" {
			t.Fatalf("devices: %+v", devices)
		}
		succeeds(t, api.RemoveReference.Do(Ctx(), hq.API(), devices[0].ReferenceKey))
		if devices = hq.referencesOfKind(who+"@"+Domain, apitypes.RefPushDevice); len(devices) > 0 {
			t.Errorf("the administrator did not remove the device: %+v", devices)
		}
	})
}
