package mtasts

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

const text = "version: STSv1\r\nmode: enforce\r\nmx: mail.example.net\r\nmx: *.example.org\r\nmax_age: 86400\r\n"

func TestPolicies(t *testing.T) {
	p, err := Parse(text)
	if err != nil || p.Mode != Enforce || p.MaxAge != 24*time.Hour || p.Text() != text {
		t.Fatalf("%+v, %v", p, err)
	}
	for host, want := range map[string]bool{"mail.example.net": true, "MAIL.example.net.": true, "mx1.example.org": true, "example.org": false,
		"a.b.example.org": false, "example.net": false} {
		if p.Matches(host) != want {
			t.Errorf("%s: %v", host, !want)
		}
	}
	for name, bad := range map[string]string{
		"nothing": "", "no hosts": "version: STSv1\nmode: enforce\nmax_age: 1\n", "another version": strings.Replace(text, "STSv1", "STSv2", 1),
		"no age": strings.Replace(text, "max_age", "age", 1),
		"a page": "<html>\n", "an odd mode": strings.Replace(text, "enforce", "strict", 1), "an odd age": strings.Replace(text, "86400", "-1", 1),
		"endless hosts": text + strings.Repeat("mx: a\n", maxMX),
	} {
		if _, err := Parse(bad); err == nil {
			t.Errorf("%s is taken", name)
		}
	}
}

// site is a domain's DNS and web server.
type site struct {
	txt   []string
	text  string
	kind  string
	err   error
	asked int
}

func (s *site) RoundTrip(r *http.Request) (*http.Response, error) {
	s.asked++
	if r.URL.String() != "https://mta-sts.example.net/.well-known/mta-sts.txt" {
		return nil, errors.New("asked for " + r.URL.String())
	}
	return &http.Response{StatusCode: 200, Header: http.Header{"Content-Type": {s.kind}}, Body: io.NopCloser(strings.NewReader(s.text)),
		Request: r}, s.err
}

func TestCachedPolicyAppliesWhileRefreshFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &site{txt: []string{"v=STSv1; id=1;"}, text: text, kind: "text/plain; charset=utf-8"}
		f := New(Deps{LookupTXT: func(context.Context, string) ([]string, error) { return s.txt, nil }, Transport: s})
		want := func(what string, mode Mode, asked int) {
			t.Helper()
			got := Mode("")
			if p := f.Policy(t.Context(), "example.net"); p != nil {
				got = p.Mode
			}
			if got != mode || s.asked != asked {
				t.Fatalf("%s: mode %q, asked %d times; want %q, %d", what, got, s.asked, mode, asked)
			}
		}
		want("at first", Enforce, 1)
		want("at once again", Enforce, 1)
		time.Sleep(time.Hour)
		want("the same id", Enforce, 1)
		s.txt = nil
		time.Sleep(time.Hour)
		want("somebody hides the record", Enforce, 1)
		s.txt, s.text = []string{"v=STSv1; id=2"}, strings.Replace(text, "enforce", "testing", 1)
		s.err = errors.New("no answer")
		time.Sleep(time.Hour)
		want("the new one cannot be had", Enforce, 2)
		s.err = nil
		time.Sleep(time.Hour)
		want("the new one", Testing, 3)
		s.txt = nil
		time.Sleep(25 * time.Hour)
		want("it has expired", "", 3)
		s.txt, s.kind = []string{"v=STSv1; id=3"}, "text/html"
		time.Sleep(time.Hour)
		want("a page instead", "", 4)
	})
}

func FuzzParse(f *testing.F) {
	f.Add(text)
	f.Fuzz(func(t *testing.T, s string) {
		p, err := Parse(s)
		if err != nil {
			return
		}
		if q, err := Parse(p.Text()); err != nil || q.Mode != p.Mode || q.MaxAge != p.MaxAge || len(q.MX) != len(p.MX) {
			t.Errorf("%+v became %+v, %v", p, q, err)
		}
	})
}
