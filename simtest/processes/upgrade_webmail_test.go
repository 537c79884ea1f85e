package processes

import (
	"encoding/base64"
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"
)

// Only plzen is updated, and a user there creates a label, a note and a meeting with a file. They must survive a rollback.
func TestPartWebmailWorksBesideAnOlderOffice(t *testing.T) {
	t.Parallel()
	old := latestRelease(t).program(t)
	current := Binary(t)
	w := &workload{Mesh: upRelease(t, old), t: t}
	user := w.User("plzen", 1)
	guest := w.User("hq", 1)
	replace := func(program string) {
		w.replace("plzen", program)
		w.agree(30*time.Second, three...)
	}
	replace(current)

	web := w.signInToWebmail(t, user, "hq") // through the older office
	wantTexts := func(page webPage, texts ...string) {
		t.Helper()
		for _, text := range texts {
			if !strings.Contains(nodeText(page.root), text) {
				t.Errorf("%s lacks %q: %s", page.url, text, nodeText(page.root))
			}
		}
	}

	w.append(t, user, "INBOX", 1)
	web.post("/webmail/act", url.Values{"do": {"newlabel"}, "name": {"Work"}, "all": {fmt.Sprint(time.Now().Unix())}})
	web.post("/webmail/act", url.Values{"do": {"savelabel"}, "keyword": {"$label2"}, "name": {"Účty"}})
	web.post("/calendar/task?view=notes", url.Values{"text": {"Door code"}})

	day := time.Now().AddDate(0, 0, 3).Format(time.DateOnly)
	event := url.Values{"do": {"save"}, "title": {"Budget"}, "day": {day}, "last": {day}, "from": {"10:00"}, "to": {"11:00"},
		"guest": {guest.Address}, "call": {"meet.jit.si/budget"},
		"upload": {base64.StdEncoding.EncodeToString(make([]byte, 500<<10)) + " agenda.bin"}}
	web.post("/calendar/event", event)

	invited := &workloadUser{User: &guest, name: guest.Address, web: w.signInToWebmail(t, guest, "hq")}
	wantTexts(w.openMessage(invited, "INBOX", "Invitation: Budget"), "agenda.bin", "meet.jit.si")
	wantTexts(invited.web.get("/calendar?day="+day), "Budget")

	replace(old)
	wantTexts(w.signInToWebmail(t, user, "plzen").get("/calendar?day="+day), "Budget")

	replace(current)
	web = w.signInToWebmail(t, user, "plzen")
	wantTexts(web.get("/webmail?find=label:ucty"), "old 0", "Účty")
	wantTexts(web.get("/calendar?view=notes"), "Door code")
}
