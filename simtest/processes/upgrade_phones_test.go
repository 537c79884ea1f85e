package processes

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"
)

// keepPhoneWorking sets up a phone with a release. It then updates the user's home, updates the office to which the phone connects, and
// rolls the home back. The phone must keep its policy key, its folder list and its items.
func keepPhoneWorking(t *testing.T, old, current string) {
	t.Parallel()
	m := upRelease(t, old)
	w := &workload{Mesh: m, t: t}
	m.typed("hq", "", "settings", "set", "--activesync", "on")
	m.agree(30*time.Second, three...)

	u := m.User("plzen", 0)
	p := m.phone(u, "praha", "Kept")
	p.SkipsSchema = true // a release may have faults that are fixed by now
	w.must(p.Provision())
	w.must(p.SyncAll())
	policyKey := p.PolicyKey
	folderKey := p.FolderKey

	event := "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nBEGIN:VEVENT\r\nUID:kept\r\nSUMMARY:round 0\r\nLOCATION:Hall\r\n" +
		"DTSTART:20400101T100000Z\r\nRRULE:FREQ=MONTHLY;COUNT=5\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n"
	m.dav(u, u.Home, "PUT", "calendar/kept.ics", event)
	eventID, _ := p.Find(p.Open("Calendar"), "round 0")

	exchange := func() {
		subject := fmt.Sprint("round ", w.round)
		p.Change(p.Folder("Calendar"), eventID, "<Subject>"+subject+"</>")
		w.eventually("the phone synchronizes", p.SyncAll)
		_, stored := m.dav(u, u.Home, "GET", "calendar/kept.ics", "")
		for _, line := range []string{"SUMMARY:" + subject, "LOCATION:Hall", "RRULE:FREQ=MONTHLY;COUNT=5"} {
			if !strings.Contains(stored, line+"\r\n") {
				t.Errorf("%s: the event lacks %s: %s", subject, line, stored)
			}
		}

		w.must(p.SendMail(subject, "To: "+u.Address+"\r\nSubject: "+subject+"\r\n\r\nHello\r\n"))
		w.eventually("the phone gets its message", func() error {
			if !strings.Contains(fmt.Sprint(p.Open("Inbox").Items), subject) {
				return errors.New("it has not arrived")
			}
			return nil
		})
		p.Find(p.Folder("Inbox"), "round 0")

		if p.PolicyKey != policyKey || p.FolderKey != folderKey || p.Reloads > 0 {
			t.Errorf("%s: the keys %s and %s became %s and %s, with %d reloads", subject, policyKey, folderKey, p.PolicyKey, p.FolderKey, p.Reloads)
		}
	}
	exchange()

	for _, step := range []struct{ office, program string }{{"plzen", current}, {"praha", current}, {"plzen", old}} {
		w.round++
		m.replace(step.office, step.program)
		m.agree(30*time.Second, three...)
		p.SkipsSchema = step.program == old
		exchange()
	}
}
