package processes

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/emersion/go-imap/v2"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/demo"
	"posthouse/mesh/identity"
)

// asks changes, at one office, the mail rules of a user of any office.
func (m *Mesh) asks(office string, r apitypes.MailRulesChange) {
	m.tb.Helper()
	if err := api.ChangeMailRules.Do(m.tb.Context(), m.API(office), r); err != nil {
		m.tb.Fatal(err)
	}
}

func TestIntegrationVacationRepliesAndForwarding(t *testing.T) {
	t.Parallel()
	m := Up(t, "hq", "plzen")
	t.Run("a vacation reply goes once, and never to a list", func(t *testing.T) { vacation(t, m) })
	t.Run("people set it on their page, and no other site does", func(t *testing.T) { ownPage(t, m) })
	t.Run("who forward to each other lose nothing", func(t *testing.T) { forwarding(t, m) })
}

func vacation(t *testing.T, m *Mesh) {
	eva, text := m.User("plzen", 0), "I am skiing."
	m.asks("hq", apitypes.MailRulesChange{Address: eva.Address, AutoReply: &text})
	defer func() { text = ""; m.asks("hq", apitypes.MailRulesChange{Address: eva.Address, AutoReply: &text}) }()
	send := func(from, id, more, to string) {
		t.Helper()
		s, err := m.FromOutside(from, "hq")
		if err == nil {
			err = s.SendText(id, more+Text(id, from, to), eva.Address)
			s.Close()
		}
		if err != nil {
			t.Fatal(err)
		}
		m.WaitFor("the message "+id, 20*time.Second, func() bool {
			there, err := m.Inbox(eva)
			return err == nil && count(there, id) == 1
		})
	}
	send("joe@example.net", "first", "", eva.Address)
	send("joe@example.net", "second", "", eva.Address)
	send("list-bounces@example.net", "list", "List-Id: <talk.example.net>\r\n", eva.Address)
	send("news@example.net", "bulk", "Precedence: bulk\r\n", eva.Address)
	send("away@example.net", "automatic", "Auto-Submitted: auto-replied\r\n", eva.Address)
	send("", "report", "", eva.Address)
	send("hidden@example.net", "bcc", "", "somebody@example.net")
	send("pat@example.net", "last", "", strings.ToUpper(eva.Address))
	want := []string{"Automatic reply: first", "Automatic reply: last"}
	m.WaitFor("the reply to the last one", 20*time.Second, func() bool { return slices.Contains(m.OutsideMail(), want[1]) })
	var got []string
	for _, s := range m.OutsideMail() {
		if strings.Contains(s, "reply") {
			got = append(got, s)
		}
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		t.Errorf("outside has %q, want %q", got, want)
	}
}

// ownPage uses the settings pages at hq as a user of plzen.
func ownPage(t *testing.T, m *Mesh) {
	eva, n := m.User("plzen", 0), m.Node("hq")
	c := http.Client{Timeout: 10 * time.Second, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Transport: &http.Transport{TLSClientConfig: m.TLS(n.Address), DisableKeepAlives: true}}
	known := true
	post := func(path, site string, form url.Values) *http.Response {
		t.Helper()
		r, err := http.NewRequest("POST", fmt.Sprintf("https://%s:%d%s", n.Address, n.Ports.HTTPS, path), strings.NewReader(form.Encode()))
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		r.Header.Set("Sec-Fetch-Site", site)
		if known {
			r.SetBasicAuth(eva.Address, eva.Password)
		}
		w, err := c.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		w.Body.Close()
		return w
	}
	for _, x := range []struct {
		site, field, text string
		code              int
		want              string
	}{{"cross-site", "text", "Not mine.", 403, ""}, {"same-origin", "until", "2099-01-15", 422, ""},
		{"same-origin", "text", "Mine.", 303, "Mine."}, {"same-origin", "end", "yes", 303, ""}} {
		w := post("/me/vacation", x.site, url.Values{x.field: {x.text}})
		got, err := api.MailRules.Call(t.Context(), m.API("hq"), eva.Address)
		if err != nil || w.StatusCode != x.code || got.AutoReply != x.want {
			t.Errorf("%s: %d, %+v, %v", x.site, w.StatusCode, got, err)
		}
	}

	for _, x := range []struct {
		form url.Values
		only bool
	}{{url.Values{}, true}, {url.Values{"mail": {"yes"}}, false}} {
		w := post("/me/invitations", "same-origin", x.form)
		got, err := api.MailRules.Call(t.Context(), m.API("hq"), eva.Address)
		if err != nil || w.StatusCode != 303 || got.CalendarOnly != x.only {
			t.Errorf("invitations %v: %d, %+v, %v", x.form, w.StatusCode, got, err)
		}
	}

	// A form whose session has ended leads through the sign-in page back to its own page.
	known = false
	if w := post("/me/vacation", "same-origin",
		url.Values{"text": {"Lost."}}); w.Header.Get("Location") != "/me/login?next=%2Fme%3Fundone%3Dyes" {
		t.Error(w.Status, w.Header)
	}
	known = true

	// An event from the web calendar is readable over CalDAV.
	id := identity.NewID().String()
	if w := post("/calendar/event", "same-origin", url.Values{"id": {id}, "title": {"By hand"}, "day": {"2099-01-05"}, "from": {"10:00"},
		"to": {"11:00"}, "repeats": {"week"}}); w.StatusCode != 303 {
		t.Error(w.Status)
	}
	if _, data := m.dav(eva, "plzen", "GET", "calendar/"+id+".ics", ""); !strings.Contains(data, "SUMMARY:By hand") ||
		!strings.Contains(data, "RRULE:FREQ=WEEKLY") {
		t.Errorf("the event is %s", data)
	}

	// An attacker with the password forwards the mail externally. The user gets a notice in the mailbox, and
	// administrators at every office can see who did it.
	for _, form := range []url.Values{{"to": {Friend}}, {"end": {"yes"}}} {
		if w := post("/me/forward", "same-origin", form); w.StatusCode != 303 {
			t.Error(w.Status)
		}
	}
	m.WaitFor("the warning in the mailbox, and the line at hq", 20*time.Second, func() bool {
		o, err := api.Overview.Call(t.Context(), m.API("hq"))
		there, failed := m.Inbox(eva)
		return err == nil && failed == nil && slices.Contains(there, "Your email is being forwarded to "+Friend) &&
			slices.ContainsFunc(o.Events, func(e apitypes.Event) bool {
				return e.By == eva.Address && e.Text == fmt.Sprintf("Mail for %s is now forwarded to %s; previously to nobody", eva.Address, Friend)
			})
	})

	// All mail is deleted and then restored.
	box, there, err := m.folder(eva, "INBOX")
	if err != nil {
		t.Fatal(err)
	}
	defer box.Close()
	var all imap.SeqSet
	all.AddRange(1, 0)
	if err := errors.Join(box.Store(all, &imap.StoreFlags{Op: imap.StoreFlagsAdd, Flags: []imap.Flag{imap.FlagDeleted}}, nil).Close(),
		box.Expunge().Close()); err != nil {
		t.Fatal(err)
	}
	w := post("/me/deleted/restore", "same-origin", url.Values{"all": {"yes"}})
	if want := fmt.Sprintf("/me/deleted?restored=%d", there.NumMessages); w.StatusCode != 303 || w.Header.Get("Location") != want ||
		there.NumMessages == 0 {
		t.Errorf("%d, %s, want %s", w.StatusCode, w.Header.Get("Location"), want)
	}
	if back, err := m.messages(eva, "Restored"); err != nil || len(back) != int(there.NumMessages) {
		t.Errorf("%d messages are back: %v", len(back), err)
	}
}

func forwarding(t *testing.T, m *Mesh) {
	ada, eva := m.User("hq", 0), m.User("plzen", 0)
	s, err := m.FromOutside("joe@example.net", "hq")
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	keep, no := true, false
	people := [2]demo.User{ada, eva}
	want := [3]map[string]int{{}, {}, {}} // copies of each message at ada, eva and the external server
	for _, c := range []struct {
		name         string
		keep         *bool
		toAda, toEva string    // the forwarding targets of ada and eva
		want         [2][3]int // for mail to ada, then for mail to eva
	}{
		{"to each other, with a copy", &keep, eva.Address, ada.Address, [2][3]int{{1, 1, 0}, {1, 1, 0}}},
		{"to each other, without", &no, eva.Address, ada.Address, [2][3]int{{0, 1, 0}, {1, 0, 0}}},
		{"to themselves", &no, ada.Address, eva.Address, [2][3]int{{1, 0, 0}, {0, 1, 0}}},
		{"one outside, the other to her", &keep, Friend, ada.Address, [2][3]int{{1, 0, 1}, {1, 1, 1}}},
	} {
		m.asks("hq", apitypes.MailRulesChange{Address: ada.Address, ForwardTo: &c.toAda, KeepCopy: c.keep})
		m.asks("hq", apitypes.MailRulesChange{Address: eva.Address, ForwardTo: &c.toEva, KeepCopy: c.keep})
		for range 10 {
			for k, u := range people {
				id := NewID()
				if err := s.Send(id, u.Address); err != nil {
					t.Fatal(err)
				}
				for place, n := range c.want[k] {
					want[place][id] = n
				}
			}
		}
		wrong := ""
		has := func() bool {
			wrong = ""
			for place, ids := range want {
				there := m.OutsideMail()
				if place < len(people) {
					if there, err = m.Inbox(people[place]); err != nil {
						wrong = err.Error()
						return false
					}
				}
				for id, n := range ids {
					if got := count(there, id); got > n {
						t.Fatalf("%s: place %d has %d copies of a message, want %d", c.name, place, got, n)
					} else if got < n {
						wrong = fmt.Sprintf("%s: place %d has %d copies of a message, want %d", c.name, place, got, n)
					}
				}
			}
			return wrong == ""
		}
		defer func() {
			if wrong != "" {
				t.Log(wrong)
			}
		}()
		m.WaitFor(c.name, 20*time.Second, has)
	}

	nowhere := "ada@nowhere.invalid"
	m.asks("hq", apitypes.MailRulesChange{Address: ada.Address, ForwardTo: &nowhere, KeepCopy: &no})
	if err := s.Send(NewID(), ada.Address); err != nil {
		t.Fatal(err)
	}
	m.WaitFor("word of a forwarding that fails", 20*time.Second, func() bool {
		there, err := m.Inbox(ada)
		return err == nil && count(there, "A message could not be forwarded") == 1
	})
}

func count(list []string, s string) (n int) {
	for _, x := range list {
		if x == s {
			n++
		}
	}
	return n
}
