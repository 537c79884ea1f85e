package simtest

import (
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/mailstore/calendars"
)

func TestWorkingHoursAreKnownDuringACutAndSurviveAFailover(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		w.Office("plzen").enableWeb()
		w.Office("praha").enableWeb()
		w.Until("the mesh is whole", time.Minute, w.isHealthy)
		s, h := newHallStory(t, w, "hq"), newHomeLoss(t, w, "plzen", "hq")
		owner := &webmailUser{t: t, office: s.plzen, session: s.plzen.signIn("plzen")}
		if r := owner.do(http.MethodPost, "/me/invitations?hours", "application/x-www-form-urlencoded",
			[]byte("work-day=1&work-from=09:00&work-to=17:00&work-zone=Asia/Kathmandu")); r.status != http.StatusSeeOther {
			t.Fatalf("status %d: %s", r.status, alertText(r.body))
		}
		colleague := &webmailUser{t: t, office: s.praha, session: s.praha.signIn("praha")}
		waitForGrid := func(isCutOff bool) {
			t.Helper()
			w.Until("the grid has the hours", 2*time.Minute, func() bool {
				page := colleague.get("/calendar/event?guest=" + plzenUser).body
				return strings.Contains(page, " Kathmandu<") && strings.Contains(page, "office unreachable, as of") == isCutOff
			})
		}
		waitForGrid(false)
		h.replicate(s.plzen)
		w.Cut("plzen").FromAll()
		waitForGrid(true)
		h.failOver()
		time.Sleep(time.Minute) // the new home's publication replaces the old one
		waitForGrid(false)
		w.HealAll()
		h.waitForHandover()
		waitForGrid(false)
	})
}

func TestOwnTimeZoneDecidesTheUsersDay(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		w.Office("plzen").enableWeb()
		w.Until("the mesh is whole", time.Minute, w.isHealthy)
		s := newHallStory(t, w, "hq")
		day := s.first.UTC().Truncate(24 * time.Hour)
		s.write("plzen", calendars.Write{Mailbox: s.plzen.mailbox(plzenUser), Collection: calendars.DefaultCalendar, Name: "off",
			Data: []byte("BEGIN:VCALENDAR\r\nBEGIN:VEVENT\r\nUID:off\r\nDTSTART;VALUE=DATE:" + day.Format("20060102") +
				"\r\nTRANSP:OPAQUE\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n")})
		owner := s.plzen.openWebmail(t, "plzen")
		owner.submit("/me/invitations?hours",
			url.Values{"work-day": {"1"}, "work-from": {"09:00"}, "work-to": {"17:00"}, "work-zone": {"America/Phoenix"}})
		const behindUTC = 7 * time.Hour
		w.Until("the day off begins at the user's midnight", time.Minute, func() bool {
			f, err := api.FreeBusy.Call(Ctx(), s.hq.API(), apitypes.FreeBusyRequest{Address: plzenUser, From: s.day(-2), To: s.day(2)})
			return err == nil && len(f.Busy) == 1 && f.Busy[0].Start.Equal(day.Add(behindUTC))
		})

		// In UTC and in Europe, the automatic reply's last day is over.
		today := time.Now().UTC().Add(-behindUTC).Format(time.DateOnly)
		if today == time.Now().UTC().Format(time.DateOnly) {
			t.Fatal("the simulation must begin before 07:00 UTC")
		}
		owner.submit("/me/vacation", url.Values{"text": {"Away"}, "until": {today}})
		owner.expect("/webmail", "Your automatic reply is on")
		s.hq.enableWeb()
		s.hq.openWebmail(t, "hq").post(newWebDraft("question", "hq@"+Domain, plzenUser), "send")
		w.Until("the reply arrives", time.Minute, func() bool { return strings.Contains(w.subjectsIn("hq", "INBOX"), "question") })
	})
}
