package webmail

import (
	"context"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/part/parttest"
	"posthouse/appliance/webapp/snooze"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// newSnooze returns a snooze.Service for Anna's mailbox.
func newSnooze(t testing.TB, store *rows.Store, mail access.Mail) *snooze.Service {
	office := parttest.NewOffice(t)
	office.Rows = store
	office.Apply(&domain.SetSettings{Values: map[string]string{part.TimeZoneSetting.Name: "UTC"}})
	return snooze.New(office.Host(), func(context.Context, mesh.MailboxID) (access.Mail, error) { return mail, nil })
}

func TestTimePresets(t *testing.T) {
	prague, err := time.LoadLocation("Europe/Prague")
	if err != nil {
		t.Fatal(err)
	}
	for now, want := range map[string]string{
		"2026-03-23T09:30": "Later today 03-23T18:00, Tomorrow 03-24T08:00, This weekend 03-28T08:00, Next week 03-30T08:00",
		"2026-03-27T17:00": "Later today 03-27T21:00, Tomorrow 03-28T08:00, Next week 03-30T08:00",
		"2026-03-28T23:30": "Tomorrow 03-29T08:00, Next week 03-30T08:00", // before the change to summer time
		"2026-03-29T20:00": "Tomorrow 03-30T08:00",
	} {
		at, err := time.ParseInLocation(pickedLayout, now, prague)
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, p := range newTimePicker(i18n.All[0], at, "at", "").Presets {
			got = append(got, p.Title+" "+strings.TrimPrefix(p.Value, "2026-"))
			picked, err := pickedTime(i18n.All[0], at, url.Values{"at": {p.Value}}, "at")
			if err != nil || picked.Format("Mon 15:04") != p.When {
				t.Errorf("%+v is read as %v, %v", p, picked, err)
			}
		}
		if strings.Join(got, ", ") != want {
			t.Errorf("at %s: %q, want %s", now, got, want)
		}
	}
}

func FuzzPickedTime(f *testing.F) {
	f.Add("2026-03-24T08:00", "", "")
	f.Add("custom", "2026-02-30", "25:00")
	f.Add("custom", "9999-12-31", "23:59")
	now := time.Date(2026, 3, 23, 9, 30, 0, 0, time.UTC)
	f.Fuzz(func(t *testing.T, button, date, clock string) {
		picked, err := pickedTime(i18n.All[0], now, url.Values{"at": {button}, "at-date": {date}, "at-time": {clock}}, "at")
		if err == nil && (!picked.After(now) || picked.After(now.AddDate(maxPickedYears, 0, 0))) {
			t.Errorf("%v was accepted", picked)
		}
	})
}

func TestSnoozeWithoutJavaScript(t *testing.T) {
	server, mail, _ := newWebmail(t)
	id, client := add(t, mail, inbox, "offer").String(), newFormClient(t, server)
	press := func(fields ...string) *formClient {
		return client.press("/webmail/act", append(fields, "id", id, "back", "/webmail")...)
	}
	press("do", "snooze").wantText(`name="id" value="` + id + `"`)
	press("snooze", "custom").wantText("Enter a date and a time.")
	press("snooze", "2020-01-01T08:00").wantText("This time has already passed.")
	press("snooze", "9999-01-01T08:00").wantText("within the next 5 years")
	press("snooze", implicitSubmit).wantText("offer")

	day := time.Now().AddDate(2, 0, 0)
	when := day.Format("Mon 2 Jan 2006") + ", 09:15"
	press("snooze", "custom", "snooze-date", day.Format(time.DateOnly), "snooze-time", "09:15").wantText("Snoozed until " + when)
	client.open("/webmail?in=Snoozed").wantText("Until " + when)
	waiting, err := mail.SearchIDs(t.Context(), snooze.Folder, access.Query{}, 2)
	if err != nil || len(waiting) != 1 {
		t.Fatalf("Snoozed has %v, %v", waiting, err)
	}
	id = waiting[0].ID.String()
	press("do", "unsnooze").wantText("1 message unsnoozed")
	if got := subjects(t, mail, inbox); !slices.Equal(got, []string{"offer"}) {
		t.Errorf("the inbox has %q", got)
	}
	client.undo().open("/webmail?in=Snoozed").wantText("Until " + when)

	id = add(t, mail, "Sent", "reply").String()
	client.press("/webmail/act", "snooze", day.Format(pickedLayout), "id", id, "back", "/webmail?in=Sent").wantText("not allow snoozing")
	if strings.Contains(client.page, `name="snooze"`) {
		t.Error("Sent offers Snooze")
	}
}

func TestReturnedMessageIsListedFirstAndOnce(t *testing.T) {
	server, mail, store := newWebmail(t)
	f := mailPageFixture{t: t, url: server, mail: mail}
	f.storeNumbered(pageSize + 2)
	old := f.store(inbox, "From: ida@company.test\nSubject: Old offer\n\nHello\n", 90*24*time.Hour, mailstore.Seen)

	service, anna := newSnooze(t, store, mail), mesh.MailboxID{0: 1}
	if _, err := service.Snooze(t.Context(), anna, []access.Ref{old}, time.Now().Add(-time.Hour)); err != nil {
		t.Fatal(err)
	}
	if err := service.Check(t.Context(), anna); err != nil {
		t.Fatal(err)
	}
	page := f.get("/webmail", "en")
	first, headings := page.find(".row"), page.all(".day")
	if first.find(".subject").text() != "Old offer" || !strings.Contains(first.attr("class"), "new") {
		t.Errorf("the first row is %q", first.text())
	}
	if len(headings) < 2 || headings[0].text() != "Back from snooze" {
		t.Errorf("the list has %d headings, starting with %q", len(headings), page.find(".day").text())
	}
	if rows := f.get("/webmail?skip=50", "en").all(".row"); len(rows) != 2 {
		t.Errorf("the second page has %d rows, want 2", len(rows))
	}
}
