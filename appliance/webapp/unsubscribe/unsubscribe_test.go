package unsubscribe_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/part"
	"posthouse/appliance/core/part/parttest"
	"posthouse/appliance/core/resolver"
	"posthouse/appliance/core/safehttp"
	"posthouse/appliance/webapp/unsubscribe"
	"posthouse/appliance/webapp/unsubscribe/unsubscribetest"
	"posthouse/mailstore/access"
	"posthouse/mesh"
)

const (
	anna       = "anna@company.test"
	newsletter = unsubscribetest.Newsletter
)

func oneClick(t *testing.T, d part.Host, message string) error {
	return unsubscribe.New(d).OneClick(t.Context(), anna, strings.NewReader(message))
}

type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

func TestRequestHasOnlyWhatTheRFCRequires(t *testing.T) {
	list := unsubscribetest.New(t)
	service := unsubscribe.New(list.Connect(parttest.NewOffice(t)))
	delivered := "Received: from mx by hq\r\nAuthentication-Results: hq; dkim=none\r\nX-Spam-Status: No\r\n" + list.Sign(newsletter)
	for range 2 { // the first response sets a cookie
		if err := service.OneClick(t.Context(), anna, strings.NewReader(delivered)); err != nil {
			t.Fatal(err)
		}
	}
	requests := list.Requests()
	if len(requests) != 2 {
		t.Fatalf("got %d requests, want 2", len(requests))
	}
	r := requests[1]
	if r.Method != http.MethodPost || r.URL != "lists.shop.test/leave?id=42" || r.Body != "List-Unsubscribe=One-Click" ||
		r.Header.Get("Content-Type") != "application/x-www-form-urlencoded" ||
		r.Header.Get("Cookie")+r.Header.Get("Authorization")+r.Header.Get("Referer") != "" {
		t.Errorf("got %+v", r)
	}
}

func TestNothingIsSentWithoutASignedOffer(t *testing.T) {
	list := unsubscribetest.New(t)
	signed := list.Sign(newsletter)
	signChanged := func(old, new string) string { return list.Sign(strings.Replace(newsletter, old, new, 1)) }
	for name, message := range map[string]string{
		"empty":                   "",
		"unsigned":                newsletter,
		"forged result":           "Authentication-Results: hq.company.test; dkim=pass header.d=shop.test\r\n" + newsletter,
		"URL not covered":         list.Sign(newsletter, "From", "List-Unsubscribe-Post"),
		"offer not covered":       list.Sign(newsletter, "From", "List-Unsubscribe"),
		"one signature for each":  list.Sign(list.Sign(newsletter, "From", "List-Unsubscribe"), "From", "List-Unsubscribe-Post"),
		"URL changed":             strings.Replace(signed, "id=42", "id=43", 1),
		"body changed":            signed + "Buy now.\r\n",
		"field added":             "List-Unsubscribe: <https://lists.shop.test/other>\r\n" + signed,
		"field added with spaces": "list-unsubscribe : <https://lists.shop.test/other>\r\n" + signed,
		"unknown key":             strings.Replace(signed, "s=news", "s=old", 1),
		"huge header":             strings.Repeat("X-Padding: 0123456789\r\n", 10_000) + signed,
		"http":                    signChanged("https:", "http:"),
		"credentials":             signChanged("https://", "https://anna:secret@"),
		"mail port":               signChanged("lists.shop.test", "lists.shop.test:25"),
		"other offer":             signChanged("One-Click", "Two-Clicks"),
	} {
		if err := oneClick(t, list.Connect(parttest.NewOffice(t)), message); !errors.Is(err, unsubscribe.ErrNotVerified) {
			t.Errorf("%s: got %v", name, err)
		}
	}
	cut := io.MultiReader(strings.NewReader(list.Sign(signed)), iotest.ErrReader(io.ErrClosedPipe))
	if err := unsubscribe.New(list.Connect(parttest.NewOffice(t))).OneClick(t.Context(), anna, cut); !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("unreadable message: got %v", err)
	}
	if requests := list.Requests(); len(requests) > 0 {
		t.Errorf("sent %+v", requests)
	}
	if err := oneClick(t, list.Connect(parttest.NewOffice(t)), "DKIM-Signature: v=1; broken\r\n"+signed); err != nil {
		t.Errorf("one valid signature must be enough: %v", err)
	}
}

func TestRedirectsAndErrorsAreRefusals(t *testing.T) {
	for _, status := range []int{http.StatusFound, http.StatusTemporaryRedirect, http.StatusNotFound, http.StatusServiceUnavailable} {
		list := unsubscribetest.New(t)
		list.RespondWith(status)
		err := oneClick(t, list.Connect(parttest.NewOffice(t)), list.Sign(newsletter))
		if refused, ok := errors.AsType[*unsubscribe.RefusedError](err); !ok || refused.Status != status || len(list.Requests()) != 1 {
			t.Errorf("%d: got %v after %d requests", status, err, len(list.Requests()))
		}
	}
}

// loopback resolves every name to the address of the test's own server.
type loopback struct{}

func (loopback) LookupNetIP(context.Context, string, string) ([]netip.Addr, error) {
	return []netip.Addr{netip.MustParseAddr("127.0.0.1")}, nil
}

func TestPrivateServerIsNotContacted(t *testing.T) {
	list := unsubscribetest.New(t)
	guard := func(o *parttest.Office) part.Host {
		h := list.Connect(o)
		h.Env.HTTPTransport = safehttp.NewTransport(loopback{}, list.Dial, time.Now)
		return h
	}
	for name, d := range map[string]part.Host{"directly": guard(parttest.NewOffice(t)), "relayed": branch(t, true, guard)} {
		if err := oneClick(t, d, list.Sign(newsletter)); !errors.Is(err, unsubscribe.ErrNotPublic) || len(list.Requests()) > 0 {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestSilentServersTimeOut(t *testing.T) {
	list := unsubscribetest.New(t)
	web, names, message := list.Connect(parttest.NewOffice(t)), list.Connect(parttest.NewOffice(t)), list.Sign(newsletter)
	web.Env.HTTPTransport = roundTripper(func(r *http.Request) (*http.Response, error) {
		<-r.Context().Done()
		return nil, r.Context().Err()
	})
	names.Env.Resolver = unsubscribetest.Resolver{TXT: func(ctx context.Context, _ string) ([]string, error) {
		<-ctx.Done()
		return nil, ctx.Err()
	}}
	synctest.Test(t, func(t *testing.T) {
		for limit, d := range map[time.Duration]part.Host{15 * time.Second: web, 5 * time.Second: names} {
			start := time.Now()
			if err := oneClick(t, d, message); !errors.Is(err, unsubscribe.ErrUnreachable) || time.Since(start) != limit {
				t.Errorf("got %v after %v, want a timeout after %v", err, time.Since(start), limit)
			}
		}
	})
}

func TestAKeyIsFoundOnEitherSideOfAnInternalZone(t *testing.T) {
	failWith := func(err error) resolver.Resolver {
		return unsubscribetest.Resolver{TXT: func(context.Context, string) ([]string, error) { return nil, err }}
	}
	list := unsubscribetest.New(t)
	h := list.Connect(parttest.NewOffice(t))
	hasKey := h.Env.Resolver
	lacksKey := failWith(&net.DNSError{IsNotFound: true})
	hidden := failWith(resolver.ErrHidden)
	for name, c := range map[string]struct {
		local, public resolver.Resolver
		want          error
	}{
		"published":     {lacksKey, hasKey, nil},
		"only internal": {hasKey, lacksKey, nil},
		"hidden":        {lacksKey, hidden, unsubscribe.ErrNotVerified},
	} {
		h.Env.Resolver = c.local
		h.Env.PublicResolver = c.public
		if err := oneClick(t, h, list.Sign(newsletter)); !errors.Is(err, c.want) {
			t.Errorf("%s: got %v, want %v", name, err, c.want)
		}
	}
}

// withoutInternet reports that this office has no Internet connection.
type withoutInternet struct{ part.Offices }

func (o withoutInternet) View() *mesh.View {
	v := o.Offices.View()
	v.Members[slices.IndexFunc(v.Members, func(m mesh.Member) bool { return m.ID == v.Self })].Offline = true
	return v
}

// branch returns an office without Internet access. If it is a candidate, the others trust it to act for Anna.
// Each further argument sets up one other office; nil stands for one that does not serve the call.
func branch(t *testing.T, isCandidate bool, others ...func(*parttest.Office) part.Host) part.Host {
	hq := parttest.NewOffice(t)
	hq.IsCutOff.Store(len(others) == 0)
	for i, connect := range others {
		o := hq
		if i > 0 {
			o = hq.AddOffice(fmt.Sprint("other", i), true)
		}
		if connect != nil {
			o.Serve(part.Part{Calls: unsubscribe.New(connect(o)).Calls()})
		}
	}
	h := hq.AddOffice("branch", isCandidate).Host()
	h.Offices = withoutInternet{h.Offices}
	h.Env.HTTPTransport = roundTripper(func(*http.Request) (*http.Response, error) { return nil, errors.New("network is unreachable") })
	h.Env.Resolver = unsubscribetest.Resolver{TXT: func(context.Context, string) ([]string, error) {
		return nil, &net.DNSError{IsNotFound: true}
	}}
	h.Env.PublicResolver = h.Env.Resolver
	return h
}

func TestOfficeWithoutInternetAsksAnother(t *testing.T) {
	list := unsubscribetest.New(t)
	var current, failing func(*parttest.Office) part.Host = list.Connect, nil
	unnoticed := branch(t, true, current)
	unnoticed.Offices = unnoticed.Offices.(withoutInternet).Offices
	for _, tc := range []struct {
		name string
		deps part.Host
		want error
	}{
		{"after a failing office", branch(t, true, failing, current), nil},
		{"not yet known to be offline", unnoticed, nil},
		{"only failing offices", branch(t, true, failing), unsubscribe.ErrUnreachable},
		{"not trusted about the user", branch(t, false, current), unsubscribe.ErrUnreachable},
		{"alone", branch(t, true), unsubscribe.ErrOffline},
	} {
		before := len(list.Requests())
		err := oneClick(t, tc.deps, list.Sign(newsletter))
		if sent := len(list.Requests()) - before; !errors.Is(err, tc.want) || (sent == 1) != (tc.want == nil) {
			t.Errorf("%s: got %v after %d requests, want %v", tc.name, err, sent, tc.want)
		}
	}
}

func TestOfficeRefusesOtherRequests(t *testing.T) {
	list := unsubscribetest.New(t)
	h := branch(t, true, list.Connect)
	for _, tc := range [][2]string{{"key", `{"key":"shop.test"}`}, {"post", `{"url":"http://lists.shop.test/"}`}, {"post", `{`}} {
		r := httptest.NewRequest(http.MethodPost, "/offices/unsubscribe/"+tc[0], strings.NewReader(tc[1]))
		if w, err := h.Offices.Transport(1, anna).RoundTrip(r); err != nil || w.StatusCode != http.StatusBadRequest {
			t.Errorf("%s: got %v, %v", tc[1], w, err)
		}
	}
}

func parse(id, urls string, more ...access.Field) unsubscribe.List {
	return unsubscribe.Parse(append(more, access.Field{Name: "List-ID", Value: id}, access.Field{Name: "list-unsubscribe", Value: urls}))
}

var oneClickFields = []access.Field{
	{Name: "DKIM-Signature", Value: "v=1"}, {Name: "List-Unsubscribe-Post", Value: "List-Unsubscribe=One-Click"},
}

func TestParse(t *testing.T) {
	text := func(u *url.URL) string {
		if u == nil {
			return ""
		}
		return u.String()
	}
	for _, tc := range []struct {
		list unsubscribe.List
		want string // ID, name, one-click URL, website, and the request's recipient, subject and body
	}{
		{parse(`"Deals" <d.test>`, "<http://a.test>, <https://b.test/ x>", oneClickFields...),
			"d.test|Deals|https://b.test/x|https://b.test/x|||"},
		{parse("", "<https://b.test>", oneClickFields[1]), "|||https://b.test|||"},
		{parse("0a1b2c3d4e5f6a7bmc list <d.test>", "<MAILTO:a+b@x.test?Subject=c+d%20e&body=f&cc=g@x.test>"),
			"d.test||||a+b@x.test|c+d e|f"},
		{parse("<d.test>", "<mailto:a@x.test>", access.Field{Name: "List-Post", Value: "<mailto:d@x.test>"}),
			"d.test|d.test|||a@x.test|unsubscribe|"},
		{parse("d", "<javascript:alert(1)>, <https://bank.test@x.test>, <https://bаnk.test>, <mailto:a@x.test,b@x.test>"), "||||||"},
	} {
		l := tc.list
		got := strings.Join([]string{l.ID, l.Name, text(l.OneClick), text(l.Website), l.Request.To, l.Request.Subject, l.Request.Body}, "|")
		if got != tc.want {
			t.Errorf("got %s, want %s", got, tc.want)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add("Deals <d.test>", "<mailto:a@x.test?subject=b>, <https://x.test:8443/a>")
	f.Add("<<>", "<https://[::1>, <mailto:%zz>, <https://a@b>")
	f.Fuzz(func(t *testing.T, id, urls string) {
		l := parse(id, urls, oneClickFields...)
		if l.OneClick != nil && (l.OneClick.Scheme != "https" || l.OneClick.User != nil || l.Website == nil) ||
			l.Website != nil && !strings.HasPrefix(l.Website.String(), "http") || strings.ContainsAny(l.ID, `" <>`) {
			t.Errorf("got %+v", l)
		}
	})
}

// Whatever is added to a signed message, no other URL gets a request.
func FuzzOneClick(f *testing.F) {
	list := unsubscribetest.New(f)
	d, signed := list.Connect(parttest.NewOffice(f)), list.Sign(newsletter)
	f.Add("List-Unsubscribe: <https://lists.shop.test/other>\r\n", uint(0))
	f.Add("List-Unsubscribe\r\n : <https://lists.shop.test/other>\n", uint(0))
	f.Add("/other", uint(strings.Index(signed, "?id=42")))
	f.Fuzz(func(t *testing.T, added string, at uint) {
		d.Env.HTTPTransport = roundTripper(func(r *http.Request) (*http.Response, error) {
			if r.URL.String() != "https://lists.shop.test/leave?id=42" {
				t.Errorf("requested %s", r.URL)
			}
			return httptest.NewRecorder().Result(), nil
		})
		at %= uint(len(signed))
		if err := oneClick(t, d, signed[:at]+added+signed[at:]); err != nil && !errors.Is(err, unsubscribe.ErrNotVerified) {
			t.Error(err)
		}
	})
}

func TestBranchOnlyOfficeIsNotAsked(t *testing.T) {
	list := unsubscribetest.New(t)
	h := branch(t, true, func(hq *parttest.Office) part.Host {
		plzen := hq.AddOffice("plzen", false)
		plzen.Serve(part.Part{Calls: unsubscribe.New(list.Connect(plzen)).Calls()})
		hq.IsCutOff.Store(true)
		return list.Connect(hq)
	})

	if err := oneClick(t, h, list.Sign(newsletter)); !errors.Is(err, unsubscribe.ErrOffline) || len(list.Requests()) > 0 {
		t.Errorf("got %v after %d requests", err, len(list.Requests()))
	}
}
