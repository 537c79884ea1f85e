package simtest

import (
	"net/http"
	"strings"
	"testing"
	"time"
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
