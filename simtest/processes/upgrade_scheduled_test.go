package processes

import (
	"net/url"
	"slices"
	"time"

	"posthouse/appliance/demo"
)

// scheduledMail is a message that a user has scheduled for next week.
type scheduledMail struct {
	*workload
	author  demo.User
	subject string
}

// schedule adds a user at an updated office, who schedules a message.
func (w *workload) schedule(office string) scheduledMail {
	w.t.Helper()
	u := demo.User{Address: "planner-" + office + "@company.test", Password: "seven green boats", Home: office}
	s := scheduledMail{w, u, "next week from " + office}
	w.typed("hq", u.Password+"\n", "user", "add", u.Address, "--office", office)
	web := w.signInToWebmail(w.t, u, office)
	web.submit(web.get("/webmail/write"), "/webmail/write", url.Values{"to": {w.recipient().Address}, "subject": {s.subject},
		"text": {czech}, "later": {time.Now().AddDate(0, 0, 7).Format("2006-01-02T15:04")}})
	s.checkWaiting()
	return s
}

// checkWaiting checks that a mail client sees the message in Scheduled, and that it has not arrived.
func (s scheduledMail) checkWaiting() {
	s.t.Helper()
	c := s.connect(s.author)
	defer c.Close()
	s.awaitOnce(c, "Scheduled", []string{s.subject})
	inbox, err := s.Inbox(s.recipient())
	if err != nil || slices.Contains(inbox, s.subject) {
		s.t.Errorf("%q was sent early, or the inbox is unreadable: %v", s.subject, err)
	}
}

// sendNow sends the message. It arrives after the undo period; see awaitArrival.
func (s scheduledMail) sendNow() {
	s.t.Helper()
	web := s.signInToWebmail(s.t, s.author, s.author.Home)
	page := s.openMessage(&workloadUser{User: &s.author, name: s.author.Address, web: web}, "Scheduled", s.subject)
	for n := range page.root.Descendants() {
		if name, _ := nodeAttr(n, "name"); name == "scheduled" {
			web.submit(webPage{page.url, n.Parent.Parent}, "/webmail/act", url.Values{"do": {"sendnow"}})
			return
		}
	}
	s.t.Fatalf("%q is no longer scheduled: %s", s.subject, nodeText(page.root))
}

func (s scheduledMail) awaitArrival() {
	s.t.Helper()
	c := s.connect(s.recipient())
	defer c.Close()
	s.awaitOnce(c, "INBOX", []string{s.subject})
}
