package preferences

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"posthouse/appliance/webapp/browsertest"
	"posthouse/appliance/webapp/scheduling"
	"posthouse/freebusy"
)

// hoursPage is the page with the form.
const hoursPage = "/me?tab=calendar"

func TestWorkingHoursForm(t *testing.T) {
	s := openSite(t)
	const path = "/me/invitations?hours"
	f := url.Values{"work-day": {"0", "2"}, "work-from": {"22:30"}, "work-to": {"22:30"}, "work-zone": {"Asia/Calcutta"}}
	entered := []string{`value="0" checked`, `value="1">`, `value="2" checked`, `name="work-from" value="22:30"`,
		`value="Asia/Calcutta" selected`}
	s.has(s.get(422, path, f), append(entered, "Enter different times")...)
	f.Set("work-to", "06:00")
	s.has(s.get(200, path, f), append(entered, "Working hours saved.", `name="work-to" value="06:00"`)...)
	f.Set("work-zone", "Atlantis")
	s.has(s.get(422, path, f), "Select a time zone")
	f.Del("work-day")
	s.has(s.get(422, path, f), "Select at least one day")
	stored := *s.hours.Load()
	if want := (scheduling.WorkingHours{Days: 5, From: 1350, To: 360, Zone: "Asia/Calcutta"}); stored != want {
		t.Errorf("stored %v", stored)
	}

	s.hours.Store(nil)
	r, w := httptest.NewRequest("GET", hoursPage, nil), httptest.NewRecorder()
	r.AddCookie(&http.Cookie{Name: "posthouse-zone", Value: "America%2FNew_York"})
	s.mux.ServeHTTP(w, r)
	s.has(w.Body.String(), `value="America/New_York" selected>New York`, `name="work-to" value="18:00"`)
}

func TestEveryOfferedZoneExists(t *testing.T) {
	for _, name := range strings.Fields(zoneNames) {
		if _, ok := freebusy.Zone(name); !ok {
			t.Error(name)
		}
	}
}

func TestPartWorkingHours(t *testing.T) {
	s := openSite(t)
	b, origin := browsertest.Start(t), s.serve()
	for name, selectDevice := range map[string]func(){"desktop": b.Desktop, "phone": b.Phone} {
		selectDevice()
		b.Open(origin + hoursPage)
		b.Click(`[name=work-day][value="5"]`)
		b.Click("[name=work-zone]")
		b.Type("Tokyo\n")
		if dir := os.Getenv("PICTURES"); dir != "" {
			b.Screenshot(filepath.Join(dir, "hours-"+name+".png"))
		}
		b.Click("#working-hours button")
		b.WaitText(".done", "Working hours saved.")
		if h := *s.hours.Swap(nil); h != (scheduling.WorkingHours{Days: 0b11110, From: 8 * 60, To: 18 * 60, Zone: "Asia/Tokyo"}) {
			t.Errorf("%s: %v", name, h)
		}
	}
}
