package cli

import (
	"crypto/tls"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"posthouse/simtest/phonetest"
)

// signInAsUser implements "signin STATUS ADDRESS PASSWORD", which submits the users' sign-in form as Firefox on Linux does.
func signInAsUser(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 3 {
		ts.Fatalf("usage: signin STATUS ADDRESS PASSWORD")
	}
	form := url.Values{"name": {args[1]}, "password": {args[2]}}
	r, err := http.NewRequest(http.MethodPost, "https://"+listenerAddress(ts, "https")+"/me/login", strings.NewReader(form.Encode()))
	ts.Check(err)
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	r.Header.Set("User-Agent", "Mozilla/5.0 (X11; Linux x86_64; rv:146.0) Gecko/20100101 Firefox/146.0")
	response, err := (&http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true}).RoundTrip(r)
	ts.Check(err)
	response.Body.Close()
	if strconv.Itoa(response.StatusCode) != args[0] {
		ts.Fatalf("got status %d, want %s", response.StatusCode, args[0])
	}
}

// addPhone implements "phone ADDRESS PASSWORD ID", which sets up an ActiveSync device.
func addPhone(t *testing.T) func(*testscript.TestScript, bool, []string) {
	return func(ts *testscript.TestScript, _ bool, args []string) {
		p := phonetest.Phone{T: t, URL: "https://" + listenerAddress(ts, "https"), User: args[0], Password: args[1], ID: args[2],
			Version: "16.1", Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true}}
		ts.Check(p.Provision())
	}
}
