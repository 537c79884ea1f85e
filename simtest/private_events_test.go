package simtest

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/mailstore/calendars"
)

// requestSharedEvent sends a CalDAV request for private.ics in the main calendar of owner, as the user of the office.
func (o *Office) requestSharedEvent(method, owner, body string) (int, string) {
	o.w.tb.Helper()
	me := o.Name + "@" + Domain
	path := "/dav/calendars/" + me + "/~" + o.mailbox(owner).String() + "~calendar/private.ics"
	r, err := http.NewRequest(method, "https://"+o.cfg.Host+path, strings.NewReader(body))
	if err != nil {
		o.w.tb.Fatal(err)
	}
	r.SetBasicAuth(me, testPassword)
	transport := &http.Transport{DisableKeepAlives: true, TLSClientConfig: clientTLS,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return o.w.dial(ctx, netip.MustParseAddrPort("192.0.2.1:50000"), o.cfg.Listen.HTTPS)
		}}
	response, err := transport.RoundTrip(r)
	if err != nil {
		return 0, err.Error() // the port may not be open yet
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		o.w.tb.Fatal(err)
	}
	return response.StatusCode, string(text)
}

func TestPrivateEventsOfColleaguesAndSharedMailboxes(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		const event = "BEGIN:VCALENDAR\r\nBEGIN:VEVENT\r\nUID:1\r\nCLASS:PRIVATE\r\nSUMMARY:Dentist\r\nDTSTART:20270111T100000Z\r\n" +
			"END:VEVENT\r\nEND:VCALENDAR\r\n"
		hq, plzen := w.Office("hq"), w.Office("plzen")
		hq.enableWeb()
		owner, colleague, info := "plzen@"+Domain, "hq@"+Domain, "info@"+Domain
		_, err := plzen.process().node.Calendars().Write(Ctx(), calendars.Write{Mailbox: plzen.mailbox(owner),
			Collection: calendars.DefaultCalendar, Name: "private.ics", Data: []byte(event)})
		succeeds(t, err)
		wantProtected := func() {
			t.Helper()
			w.Until("the colleague sees the event as busy", time.Minute, func() bool {
				code, text := hq.requestSharedEvent("GET", owner, "")
				if strings.Contains(text, "Dentist") {
					t.Fatalf("the colleague reads:\n%s", text)
				}
				return code == http.StatusOK && strings.Contains(text, "SUMMARY:Busy")
			})
			if code, text := hq.requestSharedEvent("DELETE", owner, ""); code != http.StatusForbidden || !strings.Contains(text, "private") {
				t.Errorf("DELETE: %d %s", code, text)
			}
		}
		share := apitypes.CalendarShare{Owner: owner, With: colleague, Access: apitypes.AccessWrite}
		succeeds(t, api.ShareCalendar.Do(Ctx(), hq.API(), share))
		wantProtected()

		share.Access = apitypes.AccessNone
		succeeds(t, api.ShareCalendar.Do(Ctx(), hq.API(), share))
		_, err = api.OffboardUser.Call(Ctx(), hq.API(), apitypes.Offboarding{Address: owner, Members: []string{colleague}})
		succeeds(t, err)
		wantProtected()

		succeeds(t, api.CreateSharedMailbox.Do(Ctx(), hq.API(), apitypes.SharedMailboxChange{Address: info, Add: []string{colleague}}))
		w.Until("a member of a shared mailbox creates a private event", time.Minute, func() bool {
			code, _ := hq.requestSharedEvent("PUT", info, event)
			return code == http.StatusCreated
		})
		if _, text := hq.requestSharedEvent("GET", info, ""); text != event {
			t.Errorf("the member reads:\n%s", text)
		}
	})
}
