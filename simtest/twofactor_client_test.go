package simtest

import (
	"context"
	"html"
	"io"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/netip"
	"net/url"
	"regexp"
	"strings"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/security/factors/factorstest"
)

// Client addresses outside and inside the offices' networks.
var (
	remoteClient = netip.MustParseAddr("192.0.2.1")
	officeClient = netip.MustParseAddr("10.0.0.200")
)

// formBrowser is a browser without JavaScript at one office. It keeps cookies and follows redirects.
type formBrowser struct {
	office *Office
	from   netip.Addr
	jar    http.CookieJar
	// status, path and page describe the last response.
	status     int
	path, page string
}

// newBrowser returns a browser outside the offices' networks. The office must serve pages; see opensPages.
func (o *Office) newBrowser() *formBrowser {
	jar, _ := cookiejar.New(nil) // it never fails
	return &formBrowser{office: o, from: remoteClient, jar: jar}
}

// open sends a GET request, or a POST if form is not nil.
func (b *formBrowser) open(path string, form url.Values) *formBrowser {
	o := b.office
	o.w.tb.Helper()
	method := http.MethodGet
	if form != nil {
		method = http.MethodPost
	}
	r, err := http.NewRequest(method, "https://"+o.cfg.Host+path, strings.NewReader(form.Encode()))
	if err != nil {
		o.w.tb.Fatal(err)
	}
	r.Header = http.Header{"Content-Type": {"application/x-www-form-urlencoded"}, "Sec-Fetch-Site": {"same-origin"}, "Accept": {"text/html"}}
	client := http.Client{Jar: b.jar, Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: clientTLS,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return o.w.dial(ctx, netip.AddrPortFrom(b.from, 50000), o.cfg.Listen.HTTPS)
		}}}
	response, err := client.Do(r)
	if err != nil {
		o.w.tb.Fatal(err)
	}
	defer response.Body.Close()
	page, err := io.ReadAll(response.Body)
	if err != nil {
		o.w.tb.Fatal(err)
	}
	b.status, b.path, b.page = response.StatusCode, response.Request.URL.Path, string(page)
	return b
}

var (
	postForm    = regexp.MustCompile(`(?s)<form method="post" action="([^"]*)".*?</form>`)
	hiddenInput = regexp.MustCompile(`<input type="hidden" name="([^"]*)" value="([^"]*)"`)
	mainElement = regexp.MustCompile(`(?s)<main.*</main>`)
	codeElement = regexp.MustCompile(`<code[^>]*>([^<]*)</code>`)
)

// submit sends the first form that contains marker, with its hidden fields and the given names and values.
func (b *formBrowser) submit(marker string, fields ...string) *formBrowser {
	b.office.w.tb.Helper()
	for _, form := range postForm.FindAllStringSubmatch(b.page, -1) {
		if !strings.Contains(form[0], marker) {
			continue
		}
		values := url.Values{}
		for _, input := range hiddenInput.FindAllStringSubmatch(form[0], -1) {
			values.Set(input[1], html.UnescapeString(input[2]))
		}
		for i := 0; i < len(fields); i += 2 {
			values.Set(fields[i], fields[i+1])
		}
		return b.open(html.UnescapeString(form[1]), values)
	}
	b.office.w.tb.Fatalf("%s (%d) has no form with %q:\n%s", b.path, b.status, marker, mainElement.FindString(b.page))
	return nil
}

// expect ends the test unless the page contains text.
func (b *formBrowser) expect(text string) *formBrowser {
	b.office.w.tb.Helper()
	if !strings.Contains(b.page, text) {
		b.office.w.tb.Fatalf("%s (%d) does not contain %q:\n%s", b.path, b.status, text, mainElement.FindString(b.page))
	}
	return b
}

// session returns the browser's cookies.
func (b *formBrowser) session() *webSession {
	return &webSession{b.jar.Cookies(&url.URL{Scheme: "https", Host: b.office.cfg.Host})}
}

// enterPassword passes the first step of a sign-in that leads to the Settings page.
func (b *formBrowser) enterPassword(user string) *formBrowser {
	b.office.w.tb.Helper()
	return b.open("/me/login", url.Values{"name": {user + "@" + Domain}, "password": {testPassword}, "next": {"/me"}})
}

// authenticatorApp is what a user has after enrolling.
type authenticatorApp struct {
	user, secret  string
	recoveryCodes []string
	enrolledAt    time.Time // when the code that confirmed the enrollment was generated
}

// nextCode waits for a code that has not been used yet.
func (a authenticatorApp) nextCode() string {
	time.Sleep(30 * time.Second)
	return factorstest.Code(a.secret, time.Now())
}

// shownKey returns the secret on the page with the QR code.
func (b *formBrowser) shownKey() string {
	b.office.w.tb.Helper()
	return strings.ReplaceAll(codeElement.FindStringSubmatch(b.expect(`id="key"`).page)[1], " ", "")
}

// setUpApp continues from the page that offers the methods, and stops at the recovery codes.
func (b *formBrowser) setUpApp(user string) authenticatorApp {
	b.office.w.tb.Helper()
	app := authenticatorApp{user: user, secret: b.submit("Set up an authenticator app").shownKey()}
	app.enrolledAt = time.Now()
	b.submit(`name="code"`, "code", factorstest.Code(app.secret, app.enrolledAt)).expect("Save your recovery codes")
	for _, code := range codeElement.FindAllStringSubmatch(b.page, -1) {
		app.recoveryCodes = append(app.recoveryCodes, code[1])
	}
	return app
}

// enroll signs in a user who has no second factor and sets up an authenticator app. The mode must not be off.
func (b *formBrowser) enroll(user string) authenticatorApp {
	b.office.w.tb.Helper()
	if b.enterPassword(user); b.path != "/me/login" {
		b.open("/me/two-factor/change?action=add", nil)
	}
	return b.setUpApp(user)
}

// signInWithCode passes both steps of signing in. It takes 30 seconds.
func (b *formBrowser) signInWithCode(app authenticatorApp) *formBrowser {
	b.office.w.tb.Helper()
	return b.enterPassword(app.user).submit(`name="code"`, "code", app.nextCode()).expect("Sign out")
}

// setTwoFactor sets the mode and waits for all offices. Only the mandatory modes have a grace period.
func (w *World) setTwoFactor(mode string, graceDays int) {
	w.tb.Helper()
	change := apitypes.SettingsChange{TwoFactor: &mode}
	if mode == "external" || mode == "required" {
		change.TwoFactorGraceDays = &graceDays
	}
	if err := api.ChangeSettings.Do(Ctx(), w.Offices[0].API(), change); err != nil {
		w.tb.Fatal(err)
	}
	w.Until("all offices know the two-factor mode", 10*time.Second, w.Equal)
}
