package processes

import (
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/demo"
)

const lastWithoutAssistants = "1.4"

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

// negotiateBesideRelease has a guest propose a time, which the organizer accepts. One of them is at a released office.
func (w *workload) negotiateBesideRelease(organizer, guest demo.User) {
	uid := "at-" + organizer.Home
	web, page := w.proposeTime(organizer, guest, uid)
	web.submit(page, "/calendar/event", nil)

	_, page = w.openInInbox(guest, "Updated: Planning "+uid)
	if text := nodeText(page.root); !strings.Contains(text, "14:35") {
		w.t.Errorf("the meeting of %s has not moved: %s", organizer.Address, text)
	}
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

// checkSendingOnBehalfWaits verifies that the right cannot be given while a released office, which would ignore it, is a member.
func (w *workload) checkSendingOnBehalfWaits(manager, assistant demo.User) {
	err := w.allowSendingOnBehalf(manager, assistant)
	if text := fmt.Sprint(err); !strings.Contains(text, "Not all changes were saved") || !strings.Contains(text, "Update hq") {
		w.t.Errorf("sending on behalf was not refused by name: %v", err)
	}
}

// checkExternalReply verifies that an outsider gets a user's automatic reply, and nothing of the text for colleagues.
func (w *workload) checkExternalReply(u demo.User, external, internal string) {
	sender, err := w.FromOutside(Friend, "hq")
	w.must(err)
	defer sender.Close()
	w.must(sender.Send(NewID(), u.Address))

	w.eventually("the outsider gets the automatic reply", func() error {
		files, err := filepath.Glob(filepath.Join(w.State().Outside.MailDir, "*.eml"))
		w.must(err)
		for _, file := range files {
			text, err := os.ReadFile(file)
			w.must(err)
			if strings.Contains(string(text), internal) {
				w.t.Errorf("an outsider got the text for colleagues: %s", text)
			}
			if strings.Contains(string(text), external) {
				return nil
			}
		}
		return errors.New("it has not arrived")
	})
}

// assistBesideRelease updates plzen alone, uses the features for meetings and absences there, and rolls it back.
func assistBesideRelease(t *testing.T, old, current string) {
	t.Parallel()
	w := &workload{Mesh: upRelease(t, old), t: t}
	updated := w.User("plzen", 1)
	released := w.User("hq", 1)
	w.replace("plzen", current)
	w.agree(30*time.Second, three...)

	w.negotiateBesideRelease(updated, released)
	w.negotiateBesideRelease(released, updated)
	w.checkSendingOnBehalfWaits(updated, released)

	w.typed("plzen", "", "user", "set", updated.Address, "--vacation", "Back soon", "--vacation-colleagues", "In hospital")
	w.replace("plzen", old)
	w.agree(30*time.Second, three...)
	w.checkExternalReply(updated, "Back soon", "In hospital")
}
