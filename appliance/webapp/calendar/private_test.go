package calendar

import (
	"html"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"posthouse/mailstore/calendars"
	"posthouse/mailstore/davd"
)

// sharedWithWriter returns an office in which Jan is signed in and can edit Eva's calendar, which has the given object.
func sharedWithWriter(t *testing.T, data string) *office {
	t.Helper()
	o := newOffice(t)
	o.storeForEva(data)
	o.post(Path+"/readers", url.Values{"in": {"calendar"}, "who": {"jan"}, "may": {string(Writable)}})
	o.who = jan
	return o
}

func (o *office) storeForEva(data string) {
	o.Helper()
	w := calendars.Write{Mailbox: eva.Mailbox, Collection: "calendar", Name: "1.ics", Data: []byte(data)}
	if _, err := o.store.Write(o.Context(), w); err != nil {
		o.Fatal(err)
	}
}

func (o *office) wantOnlyForEva(data string) {
	o.Helper()
	o.who = eva
	if got := o.stored(); !slices.Equal(got, []string{data}) {
		o.Errorf("Eva's calendar has changed: %q", got)
	}
}

func privateSeries(t *testing.T) string {
	t.Helper()
	data, err := os.ReadFile("../../../mailstore/davd/testdata/private-series.ics")
	if err != nil {
		t.Fatal(err)
	}
	return strings.ReplaceAll(string(data), "\r", "")
}

func TestAWriterGetsPrivateEventsReadOnly(t *testing.T) {
	series := privateSeries(t)
	onePrivateDate := strings.NewReplacer("SUMMARY:Dentist\nCLASS:PRIVATE", "SUMMARY:Planning", "SUMMARY:Dentist\nEND",
		"SUMMARY:Dentist\nCLASS:PRIVATE\nEND").Replace(series)
	for name, x := range map[string]struct{ data, week, title, note string }{
		"moved date of a private series":  {series, Path, "13:00 – 14:00 Busy", privateItemText},
		"private date of a public series": {onePrivateDate, Path, "13:00 – 14:00 Busy", privateItemText},
		"public date of that series":      {onePrivateDate, Path + "?day=2027-01-18", "11:00 – 12:00 Planning", privateSeriesText},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				o := sharedWithWriter(t, x.data)
				o.wants(x.week, x.title)
				o.wants(Path + "?find=dentist")
				o.wants(Path + "?find=busy")
				_, links := o.events(x.week)
				page := html.UnescapeString(o.get(links[x.title]))
				if !strings.Contains(page, x.note) {
					t.Error("the page does not say why the event is read-only")
				}
				for _, unwanted := range []string{"Dentist", `name="title"`, `value="delete"`} {
					if strings.Contains(page, unwanted) {
						t.Errorf("the page has %s", unwanted)
					}
				}

				link, err := url.Parse(links[x.title])
				if err != nil {
					t.Fatal(err)
				}
				stored, err := o.store.Object(eva.Mailbox, "calendar", "1.ics")
				if err != nil {
					t.Fatal(err)
				}
				shown, _ := stored.ForColleagues()
				for _, do := range []string{"sure", "save", "yes"} {
					f := link.Query()
					for k, v := range map[string]string{"tag": shown.ETag(), "do": do, "scope": "all", "title": "Mine", "day": "2027-01-12",
						"from": "10:00", "to": "11:00"} {
						f.Set(k, v)
					}
					if code, _, _ := o.send(Path+"/event", f); code != http.StatusForbidden && code != http.StatusUnprocessableEntity {
						t.Errorf("%s: status %d", do, code)
					}
					o.send(Path+"/move", f)
				}
				o.wantOnlyForEva(x.data)
			})
		})
	}
}

func TestAWriterGetsPrivateTasksReadOnly(t *testing.T) {
	o := newOffice(t)
	const data = "BEGIN:VCALENDAR\nBEGIN:VTODO\nUID:1\nCLASS:PRIVATE\nSUMMARY:Dentist\nEND:VTODO\nEND:VCALENDAR\n"
	w := calendars.Write{Mailbox: eva.Mailbox, Collection: "tasks", Name: "1.ics", Data: []byte(data)}
	if _, err := o.store.Write(t.Context(), w); err != nil {
		t.Fatal(err)
	}
	share := func(shares map[string]bool) { shares[jan.Mailbox.String()] = true }
	if err := o.store.ChangeShares(t.Context(), eva.Mailbox, "tasks", share); err != nil {
		t.Fatal(err)
	}
	id := davd.SharedID(davd.Shared{Owner: eva.Mailbox, ID: "tasks"})
	o.who, o.lists = jan, []Calendar{{ID: id, Name: "Tasks", Owner: Somebody{Name: eva.Name, Address: eva.Address}, Write: true}}
	task := url.Values{"in": {id}, "name": {"1.ics"}}
	for _, path := range []string{Path + "?view=" + string(tasked), Path + "/task?" + task.Encode()} {
		if page := o.get(path); !strings.Contains(page, ">Busy<") || strings.Contains(page, "Dentist") ||
			strings.Contains(page, `value="tick"`) {
			t.Errorf("%s does not show the task as busy and read-only", path)
		}
	}
	for _, do := range []string{"tick", "save", "delete"} {
		task.Set("do", do)
		if code, page, _ := o.send(Path+"/task", task); code != http.StatusForbidden || !strings.Contains(page, "This item is private") {
			t.Errorf("%s: %d %q", do, code, alert(page))
		}
	}
}

func TestAWriterCannotCreatePrivateEventsOrUndoOverThem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		private := privateSeries(t)
		o := sharedWithWriter(t, strings.Replace(private, "CLASS:PRIVATE\n", "", 1))
		f := form(o.get(Path + "/event?day=2027-01-12&from=10:00"))
		f.Set("in", evas)
		f.Set("title", "Surprise")
		f.Set("private", "yes")
		if _, page, _ := o.send(Path+"/event", f); alert(page) != markPrivateText {
			t.Errorf("creating a private event: %q", alert(page))
		}

		next, err := url.Parse(o.change(Path, "13:00 – 14:00 Dentist", url.Values{"title": {"Checkup"}}))
		if err != nil {
			t.Fatal(err)
		}
		o.storeForEva(private)
		code, page, _ := o.send(Path+"/undo", url.Values{"did": {next.Query().Get("did")}})
		if code != http.StatusForbidden || !strings.Contains(page, "change or delete a private item") {
			t.Errorf("undo: %d %q", code, alert(page))
		}
		o.wantOnlyForEva(private)

		if _, err := o.store.Write(t.Context(), calendars.Write{Mailbox: eva.Mailbox, Collection: "calendar", Name: "1.ics"}); err != nil {
			t.Fatal(err)
		}
		o.who = jan
		if _, page, _ := o.ask(httptest.NewRequest("GET", Path+"/deleted", nil)); strings.Contains(page, "Dentist") {
			t.Error("the writer's deleted items include the private event")
		}
		if code, _, _ := o.send(Path+"/deleted", url.Values{"in": {evas}, "name": {"1.ics"}}); code != http.StatusGone {
			t.Errorf("restoring the owner's event: status %d", code)
		}
	})
}
