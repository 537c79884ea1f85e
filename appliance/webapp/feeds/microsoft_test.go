package feeds

import (
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/freebusy/ical"
	"posthouse/mailstore/calendars"
)

// subscribe subscribes to a feed and returns the start and title of its events in 2027.
func (o *office) subscribe(address string) (events []string) {
	o.Helper()
	o.says("/add", url.Values{"address": {address}}, "Subscribed to")
	from := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	for _, c := range o.feeds() {
		if err := o.store.Objects(eva.Mailbox, c.ID, func(stored *calendars.Object) bool {
			data, err := ical.Parse(stored.Data)
			if err != nil {
				o.Fatal(err)
			}
			dates, _ := data.Occurrences(from, from.AddDate(1, 0, 0), time.UTC)
			for _, d := range dates {
				events = append(events, d.Start.UTC().Format("01-02 15:04 ")+d.Event.Text("SUMMARY"))
			}
			return true
		}); err != nil {
			o.Fatal(err)
		}
	}
	slices.Sort(events)
	return events
}

func TestMicrosoft365Feed(t *testing.T) {
	o := newOffice(t)
	o.web["https://short.example"] = func(w http.ResponseWriter, r *http.Request) {
		http.Redirect(w, r, "https://outlook.example/owa/calendar/1/calendar.ics", http.StatusFound)
	}
	o.web["https://outlook.example"] = func(w http.ResponseWriter, r *http.Request) {
		switch agent := r.UserAgent(); {
		case r.URL.Path == "/owa/auth/errorfe.aspx":
			http.Error(w, "This browser is not supported.", http.StatusInternalServerError)
		case !strings.HasPrefix(agent, "Mozilla/5.0 (") || !strings.Contains(agent, " Chrome/"):
			http.Redirect(w, r, "/owa/auth/errorfe.aspx?httpCode=500", http.StatusFound)
		default:
			http.ServeFile(w, r, "testdata/microsoft365.ics")
		}
	}
	want := []string{"01-12 15:00 Custom zone", "03-22 08:00 Windows zone", "03-29 07:00 Windows zone", "07-01 05:00 Display name",
		"07-13 14:00 Custom zone"}
	if got := o.subscribe("https://short.example/team"); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestFeedEncodings(t *testing.T) {
	for _, test := range []struct{ parameter, title, want string }{
		{"", "H\xe9l\xe8ne Mu\xf1oz", "Hélène Muñoz"},
		{"", "Porada veden\xed, Ji\xf8\xed Dvo\xf8\xe1k", "Porada vedení, Jiří Dvořák"},
		{"; charset=iso-8859-2", "\xa9kolen\xed", "Školení"},
		{"; charset=iso-8859-1", "Gr\xc3\r\n \xb6\xc3\x9fe", "Größe"}, // UTF-8, folded within a character, from a server with a default charset
	} {
		o := newOffice(t)
		o.web["https://club.example"] = func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "text/calendar"+test.parameter)
			io.WriteString(w, "BEGIN:VCALENDAR\r\nBEGIN:VEVENT\r\nDTSTART:20270107T080000Z\r\nSUMMARY:"+test.title+
				"\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n")
		}
		if got := o.subscribe("https://club.example/a.ics"); !slices.Equal(got, []string{"01-07 08:00 " + test.want}) {
			t.Errorf("got %q, want %q", got, test.want)
		}
	}
}
