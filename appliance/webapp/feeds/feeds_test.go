package feeds

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"html"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/part/parttest"
	"posthouse/appliance/core/safehttp"
	"posthouse/appliance/users/portal"
	"posthouse/mailstore/calendars"
	"posthouse/mailstore/journal/journaltest"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

var eva = portal.User{Mailbox: mesh.MailboxID{1}, Address: "eva@x", Name: "Eva Nová"}

// office has the calendars of Eva, and an Internet of its own.
type office struct {
	testing.TB
	*Feeds
	store *calendars.Store
	mux   *http.ServeMux
	log   bytes.Buffer

	mu    sync.Mutex                  // held while a server answers
	web   map[string]http.HandlerFunc // by scheme and host
	asked []*http.Request
	gone  bool // the office's Internet

	others map[mesh.NodeID]http.HandlerFunc // other offices, by what they answer to this one
}

// change changes the Internet while calendars are read by themselves.
func (o *office) change(f func()) {
	o.mu.Lock()
	defer o.mu.Unlock()
	f()
}

// RoundTrip is the Internet.
func (o *office) RoundTrip(r *http.Request) (*http.Response, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.asked = append(o.asked, r)
	h := o.web[r.URL.Scheme+"://"+r.URL.Host]
	if h == nil || o.gone {
		return nil, &net.OpError{Op: "dial", Err: errors.New("connection refused")}
	}
	w := httptest.NewRecorder()
	h(w, r)
	out := w.Result()
	out.Request = r
	return out, nil
}

func newOffice(t testing.TB) *office {
	t.Helper()
	o := &office{TB: t, mux: http.NewServeMux(), web: map[string]http.HandlerFunc{}}
	j := journaltest.NewDisk(t).Open(t)
	r := rows.New(j, time.Now)
	if err := j.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	o.store = calendars.New(calendars.Deps{Rows: r, Now: time.Now, Ours: func(string) bool { return false },
		Person: func(m mesh.MailboxID) (calendars.Person, bool) {
			return calendars.Person{Mailbox: m, Address: "eva@x", Zone: time.UTC, Mine: func(string) bool { return false }}, m == eva.Mailbox
		}})
	var err error
	hq := parttest.NewOffice(t) // its user has Eva's mailbox
	hq.Apply(&domain.SetSettings{Values: map[string]string{part.TimeZoneSetting.Name: "UTC"}})
	hq.Calendars, hq.Env.HTTPTransport, hq.Env.Logger = o.store, o, slog.New(slog.NewTextHandler(&o.log, nil))
	h := hq.Host()
	h.Offices = offices{h.Offices, o}
	o.Feeds, err = New(h)
	if err != nil {
		t.Fatal(err)
	}
	for pattern, page := range o.Pages() {
		o.mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) { page(w, r, eva) })
	}
	return o
}

// offices connects an office to its others.
type offices struct {
	part.Offices
	o *office
}

func (offices) IsCandidate(mesh.NodeID) bool { return true }

func (f offices) View() *mesh.View {
	const self = 100
	v := &mesh.View{Self: self, Members: []mesh.Member{{ID: self, Offline: f.o.gone}}}
	for _, id := range slices.Sorted(maps.Keys(f.o.others)) {
		v.Members = append(v.Members, mesh.Member{ID: id, State: mesh.Serving})
	}
	return v
}

func (f offices) Transport(to mesh.NodeID, user string) http.RoundTripper {
	return roundTripper(func(r *http.Request) *http.Response {
		w := httptest.NewRecorder()
		f.o.others[to](w, r.WithContext(api.WithPeer(apitypes.WithActor(r.Context(), apitypes.Actor{Name: user}), f.Self())))
		return w.Result()
	})
}

// serveCall handles the request of another office as the node does.
func (o *office) serveCall(w http.ResponseWriter, r *http.Request) {
	o.Part(new(portal.Portal)).Calls[0].Handler.ServeHTTP(w, r)
}

type roundTripper func(*http.Request) *http.Response

func (f roundTripper) RoundTrip(r *http.Request) (*http.Response, error) { return f(r), nil }

func (o *office) do(what string, f url.Values) (code int, page string) {
	o.Helper()
	r := httptest.NewRequest("POST", Path+what, strings.NewReader(f.Encode()))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	if what == "" {
		r = httptest.NewRequest("GET", Path, nil)
	}
	w := httptest.NewRecorder()
	o.mux.ServeHTTP(w, r)
	return w.Code, html.UnescapeString(w.Body.String())
}

func (o *office) says(what string, f url.Values, want ...string) (page string) {
	o.Helper()
	code, page := o.do(what, f)
	for _, text := range want {
		if code != 200 || !strings.Contains(page, text) {
			o.Errorf("%s: %d, without %q:\n%s", what, code, text, page)
		}
	}
	return page
}

func (o *office) feeds() (out []calendars.Collection) {
	o.Helper()
	cs, err := o.store.Collections(eva.Mailbox)
	if err != nil {
		o.Fatal(err)
	}
	for _, c := range cs {
		if c.Feed != nil {
			out = append(out, c)
		}
	}
	return out
}

// file is a calendar with a number of events.
func file(name string, events int) string {
	s := "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nX-WR-CALNAME:" + name + "\r\nX-APPLE-CALENDAR-COLOR:#ff0000\r\n"
	for i := range events {
		s += fmt.Sprintf("BEGIN:VEVENT\r\nUID:%d\r\nDTSTART;VALUE=DATE:200001%02d\r\nSUMMARY:Lesson %d\r\nEND:VEVENT\r\n", i, i+3, i)
	}
	return s + "END:VCALENDAR\r\n"
}

// serve is a server whose file has an ETag.
func serve(text *string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("ETag", fmt.Sprintf(`"%d"`, len(*text)))
		http.ServeContent(w, r, "a.ics", time.Time{}, strings.NewReader(*text))
	}
}

var field = regexp.MustCompile(`<input type="hidden" name="(\w+)" value="([^"]*)">`)

func TestSomebodyReadsACalendarOfTheInternet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOffice(t)
		text := file(`School <b>`, 3)
		o.web["https://school.example"] = serve(&text)
		page := o.says("/add", url.Values{"address": {" webcal://school.example/a.ics?key=secret#top "}}, "Subscribed to “School <b>”.",
			"3 events", "Last refreshed today at 00:00.")
		if strings.Contains(page, `class="note"`) || !strings.Contains(page, `value="4" class="k4" aria-label="Red" title="Red" checked`) {
			t.Error(page)
		}
		o.says("/add", url.Values{"address": {"school.example/a.ics?key=secret"}}, "You are already subscribed to")
		c := o.feeds()[0]
		in := url.Values{"in": {c.ID}}
		o.says("/read", in, "is up to date")
		if last := o.asked[len(o.asked)-1]; last.Header.Get("If-None-Match") == "" {
			t.Error("all of it is asked for again")
		}
		text = file("School", 5)
		o.says("/read", in, "2 events in “School <b>” were updated", "5 events")
		o.says("/change", url.Values{"in": in["in"], "name": {"Kids"}, "colour": {"1"}, "busy": {"yes"}}, "Saved.", ">Kids</h2>")
		if c = o.feeds()[0]; c.Free || colorIndex(c) != 1 || c.Name != "Kids" || c.Feed.Address != "https://school.example/a.ics?key=secret" {
			t.Errorf("%+v", c)
		}

		// The server is away: what was read stays, and the page says since when.
		time.Sleep(26 * time.Hour)
		delete(o.web, "https://school.example")
		o.says("/read", in, "Last refreshed Saturday, 1 January 00:00.",
			"This calendar has failed to refresh since today at 02:00. The server school.example is not responding.", "5 events")
		o.gone = true
		time.Sleep(time.Hour)
		o.says("/read", in, "This calendar has failed to refresh since today at 02:00. Your office has no Internet connection.")
		o.gone, o.web["https://school.example"] = false, serve(&text)
		if page := o.says("/read", in, "is up to date"); strings.Contains(page, "has failed") {
			t.Error(page)
		}

		undo := url.Values{}
		for _, m := range field.FindAllStringSubmatch(o.says("/remove", in, "Unsubscribed from “Kids”.", "Undo"), -1) {
			undo.Set(m[1], m[2])
		}
		if len(o.feeds()) != 0 {
			t.Error("it is still there")
		}
		if code, page := o.do("/read", in); code != 404 || !strings.Contains(page, "This calendar no longer exists.") {
			t.Errorf("%d %s", code, page)
		}
		o.says("/add", undo, "Subscribed to “Kids”.")
		if c := o.feeds()[0]; c.Free || colorIndex(c) != 1 || c.Objects != 5 {
			t.Errorf("taken back: %+v", c)
		}
		if strings.Contains(o.log.String(), "secret") {
			t.Errorf("the address is in the log: %s", &o.log)
		}
	})
}

func TestWhatCannotBeReadIsRefusedAtOnce(t *testing.T) {
	o := newOffice(t)
	answer := func(code int, kind, text string) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", kind)
			w.WriteHeader(code)
			w.Write([]byte(text))
		}
	}
	o.web["https://page.example"] = answer(200, "text/html", "<!DOCTYPE html><title>School</title>")
	o.web["https://part.example"] = answer(200, "text/calendar", file("x", 2)[:200])
	o.web["https://picture.example"] = answer(200, "image/png", "\x89PNG")
	o.web["https://closed.example"] = answer(403, "text/plain", "no")
	o.web["https://gone.example"] = answer(404, "text/plain", "no")
	o.web["https://broken.example"] = answer(500, "text/plain", "no")
	o.web["https://large.example"] = answer(200, "text/calendar", strings.Repeat("x", maxFile+1))
	o.web["https://round.example"] = func(w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, "/", http.StatusFound) }
	o.web["https://mail.example"] = func(w http.ResponseWriter, r *http.Request) {
		http.Redirect(w, r, "http://mail.example:25/", http.StatusFound)
	}
	const address = "This is not a calendar URL. Enter one that starts with https:// or webcal://."
	for typed, want := range map[string]string{
		"": address, "my calendar": address, "file:///etc/passwd": address, "javascript:alert(1)": address, "https://localhost/": address,
		"https://mail.example:25/": address, "https://mail.example/": address, "https://" + strings.Repeat("x", 3000) + ".example": address,
		"https://page.example/":    "This is a web page, not a calendar.",
		"https://part.example/":    "part.example returned an invalid or incomplete calendar.",
		"https://picture.example/": "picture.example returned an invalid or incomplete calendar",
		"https://closed.example/":  "closed.example requires a password for this calendar.",
		"https://gone.example/":    "gone.example has no calendar at this URL.",
		"https://broken.example/":  "broken.example cannot provide the calendar right now.",
		"https://large.example/":   "This calendar exceeds the limit",
		"https://nobody.example/":  "The server nobody.example is not responding.",
		"https://round.example/":   "The server round.example is not responding.",
	} {
		code, page := o.do("/add", url.Values{"address": {typed}})
		if code != 422 || !strings.Contains(page, want) || !strings.Contains(page, `value="`+typed+`"`) {
			_, said, _ := strings.Cut(page, `role="alert">`)
			t.Errorf("%.50q: %d %.100s, want %s", typed, code, said, want)
		}
	}
	if len(o.feeds()) != 0 {
		t.Error("something was added")
	}
	text := file("Old", 1) // its server knows no TLS
	o.web["http://old.example"] = serve(&text)
	o.says("/add", url.Values{"address": {"webcal://old.example/"}}, "Subscribed to “Old”.")
}

// TestACalendarIsNoMachineOfTheCompany has a name that leads to a private address.
func TestACalendarIsNoMachineOfTheCompany(t *testing.T) {
	o := newOffice(t)
	o.transport = safehttp.NewTransport(inhouse{}, func(context.Context, string, string) (net.Conn, error) {
		t.Error("it connects")
		return nil, errors.ErrUnsupported
	}, time.Now)
	code, page := o.do("/add", url.Values{"address": {"https://printer.example/"}})
	if code != 422 || !strings.Contains(page, "printer.example is not on the public Internet.") {
		t.Errorf("%d %s", code, page)
	}
}

type inhouse struct{}

func (inhouse) LookupNetIP(context.Context, string, string) ([]netip.Addr, error) {
	return []netip.Addr{netip.MustParseAddr("192.168.1.9")}, nil
}

func TestCalendarsAreReadAgainByThemselves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOffice(t)
		text := file("School", 1)
		o.web["https://school.example"] = serve(&text)
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() { ended <- o.Refresh(ctx) }()
		o.says("/add", url.Values{"address": {"https://school.example/"}})
		asked := func(within time.Duration, want int) {
			t.Helper()
			synctest.Wait()
			o.change(func() { o.asked = nil })
			time.Sleep(within)
			synctest.Wait()
			n := 0
			if o.change(func() { n = len(o.asked) }); n != want {
				t.Errorf("asked %d times within %v, want %d", n, within, want)
			}
		}
		asked(24*time.Hour+time.Minute, 6)
		o.change(func() { delete(o.web, "https://school.example") })
		asked(4*time.Hour, 1)
		asked(4*time.Hour, 8)
		o.change(func() { o.web["https://school.example"], text = serve(&text), file("School", 2) })
		asked(time.Hour, 1)
		if c := o.feeds()[0]; c.Objects != 2 || !c.Feed.Since.IsZero() {
			t.Errorf("%+v %+v", c, c.Feed)
		}
		o.change(func() { delete(o.web, "https://school.example") })
		time.Sleep(48 * time.Hour)
		asked(24*time.Hour, 6)
		stop()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
}

// TestAnOfficeWithoutTheInternetAsksAnotherOne has three others: one that fails, one that does not
// reach the server, and one that does.
func TestAnOfficeWithoutTheInternetAsksAnotherOne(t *testing.T) {
	o, dead, good := newOffice(t), newOffice(t), newOffice(t)
	text := file("School", 2)
	good.web["https://school.example"] = serve(&text)
	o.gone = true
	o.others = map[mesh.NodeID]http.HandlerFunc{1: http.NotFound, 2: dead.serveCall}
	const address = "https://school.example/a.ics"
	if code, page := o.do("/add", url.Values{"address": {address}}); code != 422 ||
		!strings.Contains(page, "Your office has no Internet connection") {
		t.Errorf("%d %s", code, page)
	}
	o.others[3] = good.serveCall
	o.says("/add", url.Values{"address": {address}}, "Subscribed to “School”.", "2 events")
	in := url.Values{"in": {o.feeds()[0].ID}}
	o.says("/read", in, "is up to date")
	if last := good.asked[len(good.asked)-1]; last.Header.Get("If-None-Match") == "" {
		t.Error("all of it is asked for again")
	}
	good.web["https://school.example"] = http.NotFound // what the server says, the office is told
	o.says("/read", in, "school.example has no calendar at this URL.")
	w := httptest.NewRecorder()
	good.serveCall(w, httptest.NewRequestWithContext(api.WithPeer(t.Context(), 2), "POST", readPath,
		strings.NewReader(`{"address":"https://school.example/"}`)))
	if w.Code != http.StatusForbidden {
		t.Errorf("for nobody: %d", w.Code)
	}
}
