package simtest

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"regexp"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// requestAs sends a request to an office and follows redirects. The status is 0 if there is no complete response.
func (o *Office) requestAs(user, method, path, contentType, body string) (int, string) {
	o.w.tb.Helper()
	r, err := http.NewRequest(method, "https://"+o.cfg.Host+path, strings.NewReader(body))
	if err != nil {
		o.w.tb.Fatal(err)
	}
	r.SetBasicAuth(user, testPassword)
	r.Header.Set("Content-Type", contentType)
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: clientTLS,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return o.w.dial(ctx, netip.MustParseAddrPort("192.0.2.1:50000"), o.cfg.Listen.HTTPS)
		}}}
	response, err := client.Do(r)
	if err != nil {
		return 0, err.Error()
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		return 0, err.Error()
	}
	return response.StatusCode, string(text)
}

func TestCalendarFilesAndUnverifiedInvitationsAcrossOffices(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		hq, plzen := w.Office("hq"), w.Office("plzen")
		hq.enableWeb()
		user, colleague, partner := "plzen@"+Domain, "hq@"+Domain, "keep@"+outsideDomain
		event := func(uid, lines string) string {
			return fmt.Sprintf("BEGIN:VCALENDAR\r\nBEGIN:VEVENT\r\nUID:%s\r\nSUMMARY:%[1]s\r\nDTSTART:%s\r\n%sEND:VEVENT\r\nEND:VCALENDAR\r\n",
				uid, time.Now().UTC().AddDate(0, 0, 7).Format("20060102T100000Z"), lines)
		}
		invitation := func(uid, agent, response string) string {
			return event(uid, "ORGANIZER"+agent+":mailto:"+partner+"\r\nATTENDEE;PARTSTAT="+response+":mailto:"+user+"\r\n")
		}
		waitForPage := func(who, path, want string) (page string) {
			t.Helper()
			w.Until(path+" has "+want, time.Minute, func() bool {
				_, page = hq.requestAs(who, "GET", path, "", "")
				return strings.Contains(page, want)
			})
			return page
		}

		// The user imports while visiting another office, and a colleague there exports the calendar.
		waitForPage(user, "/calendar?transfer", `name="file"`)
		file := event("Planning", "ORGANIZER:mailto:"+user+"\r\nATTENDEE:mailto:"+colleague+"\r\nATTENDEE:mailto:"+partner+"\r\n") +
			event("Dentist", "CLASS:PRIVATE\r\n") + invitation("Fair", "", "ACCEPTED")
		hq.requestAs(user, "POST", "/calendar/show?transfer=upload", "multipart/form-data; boundary=b",
			"--b\r\nContent-Disposition: form-data; name=file; filename=a.ics\r\n\r\n"+file+"\r\n--b--\r\n")
		job := regexp.MustCompile(`name="job" value="(\w+)"`).FindStringSubmatch(waitForPage(user, "/calendar?transfer", "3 new events"))[1]
		hq.requestAs(user, "POST", "/calendar/show?transfer", "application/x-www-form-urlencoded", "do=import&in-0=calendar&job="+job)
		waitForPage(user, "/calendar?transfer", "3 events imported")
		succeeds(t, api.ShareCalendar.Do(Ctx(), hq.API(), apitypes.CalendarShare{Owner: user, With: colleague, Access: apitypes.AccessWrite}))
		exported := waitForPage(colleague, "/calendar?transfer=export&in=~"+hq.mailbox(user).String()+"~calendar", "END:VCALENDAR")
		if strings.Contains(exported, "SUMMARY:Dentist") || strings.Count(exported, "BEGIN:VEVENT") != 3 {
			t.Errorf("the colleague's export:\n%s", exported)
		}

		// The filter is off. Both apps declare that they reply themselves, and one does.
		sendCalendar := func(port int, login, from, to, subject, method, data string) {
			t.Helper()
			c, err := w.smtp("hq", port, login, testPassword)
			succeeds(t, err)
			defer c.close()
			codes, err := c.send(from, []string{to}, fmt.Sprintf("From: %s\r\nSubject: %s\r\nContent-Type: text/calendar; method=%s\r\n\r\n%s",
				from, subject, method, data))
			if err != nil || codes[0] != 250 {
				t.Fatal(codes, err)
			}
		}
		for _, uid := range []string{"Kickoff", "Review"} {
			sendCalendar(25, "", partner, user, "Invitation to "+uid, "REQUEST", invitation(uid, "", "NEEDS-ACTION"))
			waitForPage(user, "/webmail", "Invitation to "+uid)
			if code, text := hq.requestAs(user, "PUT", "/dav/calendars/"+user+"/calendar/"+uid+".ics", "text/calendar",
				invitation(uid, ";SCHEDULE-AGENT=CLIENT", "ACCEPTED")); code != http.StatusCreated {
				t.Fatal(code, text)
			}
		}
		sendCalendar(587, user, user, partner, "Yes to Review", "REPLY", invitation("Review", "", "ACCEPTED"))
		time.Sleep(3 * time.Minute)
		w.Outside.mu.Lock()
		got := len(w.Outside.got)
		w.Outside.mu.Unlock()
		if got != 2 || len(w.Outside.acceptances(delivery{"Accepted: Kickoff", partner})) != 1 ||
			len(w.Outside.acceptances(delivery{"Yes to Review", partner})) != 1 {
			t.Errorf("the partner got %v", w.Outside.got)
		}
		if hq.event("Planning") != nil || plzen.event("Planning") == nil {
			t.Error("the imported meeting is not in its organizer's calendar alone")
		}
	})
}
