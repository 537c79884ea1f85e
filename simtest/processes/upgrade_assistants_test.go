package processes

import (
	"net/url"
	"strings"
	"time"

	"posthouse/appliance/demo"
)

// findValue returns the first value of an attribute in a page that has a suffix.
func (w *workload) findValue(page webPage, attribute, suffix string) string {
	w.t.Helper()
	for n := range page.root.Descendants() {
		if value, _ := nodeAttr(n, attribute); strings.HasSuffix(value, suffix) {
			return value
		}
	}
	w.t.Fatalf("%s has no %s with %q: %s", page.url, attribute, suffix, nodeText(page.root))
	return ""
}

// openInInbox signs a user in at home, and opens a message once it has arrived.
func (w *workload) openInInbox(u demo.User, subject string) (*webSession, webPage) {
	web := w.signInToWebmail(w.t, u, u.Home)
	return web, w.openMessage(&workloadUser{User: &u, name: u.Address, web: web}, "INBOX", subject)
}

// proposeTime invites a guest, who proposes 14:35 instead. It returns the organizer's page with the proposal.
func (w *workload) proposeTime(organizer, guest demo.User, uid string) (*webSession, webPage) {
	start := time.Now().Truncate(24 * time.Hour).Add((7*24 + 10) * time.Hour)
	w.dav(organizer, organizer.Home, "PUT", "calendar/"+uid+".ics", meeting(uid, start, organizer.Address, guest.Address))

	web, page := w.openInInbox(guest, "Invitation: Planning "+uid)
	form := web.get(w.findValue(page, "href", "propose"))
	web.submit(form, "/calendar/event", url.Values{"do": {"propose"}, "from": {"14:35"}, "to": {"15:35"}})

	return w.openInInbox(organizer, "New time proposed: Planning "+uid)
}

func (w *workload) allowSendingOnBehalf(manager, assistant demo.User) error {
	web := w.signInToWebmail(w.t, manager, manager.Home)
	id := ""
	for n := range web.get("/me?assistant=").root.Descendants() {
		if n.Data == "option" && strings.Contains(nodeText(n), assistant.Address) {
			id, _ = nodeAttr(n, "value")
		}
	}

	_, err := web.request("POST", "/me/invitations?assistant="+id, "application/x-www-form-urlencoded", []byte("calendar=&send=on"))
	return err
}
