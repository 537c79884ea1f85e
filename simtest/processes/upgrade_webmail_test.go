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
	old := program(t, "1.4")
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
	post := func(path string, form url.Values) error {
		_, err := web.request("POST", path, "application/x-www-form-urlencoded", []byte(form.Encode()))
		return err
	}
	wantTexts := func(page webPage, texts ...string) {
		t.Helper()
		for _, text := range texts {
			if !strings.Contains(nodeText(page.root), text) {
				t.Errorf("%s lacks %q: %s", page.url, text, nodeText(page.root))
			}
		}
	}

	w.append(t, user, "INBOX", 1)
	w.must(post("/webmail/act", url.Values{"do": {"newlabel"}, "name": {"Work"}, "all": {fmt.Sprint(time.Now().Unix())}}))
	w.must(post("/webmail/act", url.Values{"do": {"savelabel"}, "keyword": {"$label2"}, "name": {"Účty"}}))
	w.must(post("/calendar/task?view=notes", url.Values{"text": {"Door code"}}))

	day := time.Now().AddDate(0, 0, 3).Format(time.DateOnly)
	event := url.Values{"do": {"save"}, "title": {"Budget"}, "day": {day}, "last": {day}, "from": {"10:00"}, "to": {"11:00"},
		"guest": {guest.Address}, "call": {"meet.jit.si/budget"}, "repeats": {"week"},
		"upload": {base64.StdEncoding.EncodeToString(make([]byte, 500<<10)) + " agenda.bin"}}
	if err := post("/calendar/event", event); !strings.Contains(fmt.Sprint(err), "once all offices are updated") {
		t.Errorf("a series with a file was not refused by name: %.2000v", err)
	}
	event.Del("repeats")
	w.must(post("/calendar/event", event))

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
