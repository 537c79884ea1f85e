package preferences

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/users/accounts"
	"posthouse/appliance/users/layout"
	"posthouse/appliance/users/portal"
	"posthouse/mailstore/rules"
	"posthouse/mesh/domain"
)

func TestEveryAnchorIsOnItsPage(t *testing.T) {
	s := openSite(t)
	s.office.Apply(&domain.UpdateUser{User: s.office.AddUser("talk").ID, Attributes: map[string]string{accounts.ListAttribute.Name: "{}"}})
	for _, tab := range tabs {
		page := s.get(200, "/me?tab="+tab.Name, nil)
		for id := range strings.FieldsSeq(tab.Sections) {
			s.has(page, `id="`+id+`"`)
		}
	}
}

func TestDisplaySettingsAreCheckedAndStored(t *testing.T) {
	s := openSite(t)
	s.has(s.get(200, "/me/numbers?display", url.Values{"clock": {"12"}, "week-start": {"saturday"}, "theme": {"dark"}}), "settings saved")
	s.get(422, "/me/numbers?display", url.Values{"clock": {"24"}, "week-start": {"monday"}, "theme": {`"><b>`}})
	s.get(422, "/me/numbers?display", url.Values{"clock": {"24"}, "week-start": {"friday"}})
	want := rules.Display{Version: 1, Hour12: true, DaysBeforeMonday: 2, Theme: "dark"}
	if got, err := s.kept.Display(anna.Mailbox); err != nil || got != want {
		t.Errorf("stored: %+v, %v", got, err)
	}
}

func TestRefusedForwardingKeepsItsPageAndValues(t *testing.T) {
	s := openSite(t)
	s.settingsErr = apitypes.Errorf(apitypes.Usage, "rules.forward", "You cannot forward messages to your own address.")
	s.has(s.get(422, "/me/forward", url.Values{"to": {anna.Address}}), `value="anna@company.test"`, `name="keep" value="yes">`)
	s.has(s.get(422, "/me/forward", url.Values{"to": {anna.Address}, "keep": {"yes"}}), `name="keep" value="yes" checked>`)
}

func TestDevicesOfAllKindsAreListedOnlyOnTheirPage(t *testing.T) {
	s := openSite(t)
	for _, d := range []layout.Device{{Name: "Phone <1>", RemovePath: "/a", IDField: "id", ID: "1", Warning: "Really?"},
		{Name: "Firefox", RemovePath: "/b", IDField: "session", ID: "2"}} {
		s.pages.AddDevices(func(*http.Request, portal.User) ([]layout.Device, bool) { return []layout.Device{d}, d.ID == "2" })
	}
	s.has(s.get(200, "/me?tab=devices", nil), "Phone &lt;1&gt;", "remove=1", `action="/b?tab=devices"`, `name="session" value="2"`,
		"not responding")
	s.has(s.get(200, "/me?tab=devices&remove=1", nil), "Really?")
	if strings.Contains(s.get(422, "/me/numbers?tab=devices", url.Values{"phone": {"x"}}), "Firefox") {
		t.Error("an error page lists the devices, although it does not require the second factor")
	}
}
