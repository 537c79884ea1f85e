package ui

import (
	"io"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/webapp/browsertest"
)

func TestPartDrawerAndAccountMenuOnAPhone(t *testing.T) {
	s, _ := newServer(t)
	b, node := signedInBrowser(t, s)
	b.Phone()
	b.Open(node.URL + settingsPath + "?language=de")
	openDrawer := func() {
		t.Helper()
		b.WaitGone("#sidebar")
		b.Tap(".open-drawer")
		b.WaitVisible("#sidebar")
	}
	openDrawer()
	b.Press("Escape")
	b.Wait(`document.activeElement.matches(".open-drawer")`)
	openDrawer()
	b.Tap(".close-drawer")
	openDrawer()
	b.TapAt(370, 400)
	openDrawer()
	b.ClickText("#sidebar a", "Updates")
	b.WaitVisible("#updates")
	browsertest.Eval[any](b, "history.back()")
	b.WaitVisible("#region")
	b.WaitGone("#sidebar")

	b.DisableScripts()
	b.Reload()
	openDrawer()
	b.TapAt(370, 400)
	b.WaitGone("#sidebar")
	b.Tap(".who summary")
	b.Tap("[action='/logout'] button")
	b.WaitVisible("[name=password]")
}

// The browser is in Prague.
func TestPartAnotherTimeZoneIsPointedOut(t *testing.T) {
	for name, isShown := range map[string]bool{"Europe/Vienna": false, "America/New_York": true} {
		zone, err := time.LoadLocation(name)
		if err != nil {
			t.Fatal(err)
		}
		s, _ := newServer(t)
		if s.pages, err = templates(func() *time.Location { return zone }, s.displayName); err != nil {
			t.Fatal(err)
		}
		b, _ := signedInBrowser(t, s)
		b.WaitText("footer", "Times are in the time zone "+name)
		if isShown {
			b.WaitText(".zone-note", name)
		} else {
			b.WaitGone(".zone-note")
		}
	}
}

func TestPagesOfActionsKeepTheirPlace(t *testing.T) {
	s, _ := newServer(t)
	h := s.PublicHandler()
	cookie := login(t, h)
	for _, tc := range []struct{ action, form, tab string }{
		{"footer-set", "name=company.test&text=Hello&preview=yes", `"/domain" aria-current="page"`},
		{"settings", "pop3=maybe", `"/settings" aria-current="page"`},
	} {
		page, _ := io.ReadAll(browser(h, "POST", "/act/"+tc.action, tc.form, cookie).Body)
		if !strings.Contains(string(page), tc.tab) {
			t.Errorf("%s: no %s in\n%s", tc.action, tc.tab, page)
		}
	}
}
