package processes

import (
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"posthouse/appliance/core/api"
	"posthouse/appliance/demo"
)

const (
	absenceText = "Back from the trade fair soon"
	travelLabel = "Travel"
)

// absence follows an automatic reply and a rule's label, of which the release prefers older copies to their main rows.
// The user is at plzen, which is rolled back.
type absence struct {
	*workload
	user demo.User
}

// newAbsence gives a new user a label, and a rule that adds it and a flag. All offices still run the release.
func (w *workload) newAbsence() *absence {
	w.t.Helper()
	u := demo.User{Address: "traveler@company.test", Password: "seven green boats", Home: "plzen"}
	w.typed("hq", u.Password+"\n", "user", "add", u.Address, "--office", u.Home)

	web := w.signInToWebmail(w.t, u, u.Home)
	web.post("/webmail/act", url.Values{"do": {"savelabel"}, "name": {travelLabel}})
	rule := url.Values{"do": {"save"}, "what": {"subject"}, "text": {"ticket"}, "flag": {"on"}, "label": {travelLabel}}
	web.submit(web.get("/me/rules/edit"), "/me/rules/edit", rule)

	a := &absence{workload: w, user: u}
	a.deliverTicket(`\flagged`, strings.ToLower(travelLabel))
	return a
}

// change removes the label, also from the rule, and turns on the automatic reply. plzen runs the current version.
func (a *absence) change() {
	a.t.Helper()
	web := a.signInToWebmail(a.t, a.user, a.user.Home)
	web.submit(web.get("/me/rules/edit?n=0"), "/me/rules/edit", url.Values{"do": {"save"}, "label": {""}})
	web.post("/webmail/act", url.Values{"do": {"deletelabel"}, "keyword": {travelLabel}, "agreed": {"yes"}})
	a.typed("hq", "", "user", "set", a.user.Address, "--vacation", absenceText)
}

// check verifies that the label is still gone, and that the automatic reply is on and answers.
func (a *absence) check() {
	a.t.Helper()
	web := a.signInToWebmail(a.t, a.user, a.user.Home)
	for _, path := range []string{"/webmail?panel=labels", "/me/rules"} {
		if text := nodeText(web.get(path).root); strings.Contains(text, travelLabel) {
			a.t.Errorf("round %d: %s shows the removed label: %s", a.round, path, text)
		}
	}

	rules, err := api.MailRules.Call(a.t.Context(), a.API(a.user.Home), a.user.Address)
	if err != nil || rules.AutoReply != absenceText {
		a.t.Errorf("round %d: the automatic reply is %q: %v", a.round, rules.AutoReply, err)
	}
	a.awaitReply(a.deliverTicket(`\flagged`))
}

// deliverTicket sends a message that matches the rule, and checks its flags. Each round has a new sender, who has had no reply yet.
func (a *absence) deliverTicket(wantFlags ...string) (sender string) {
	a.t.Helper()
	sender = fmt.Sprintf("agency-%d@example.net", a.round)
	subject := fmt.Sprint("ticket ", a.round)
	session, err := a.FromOutside(sender, "hq")
	a.must(err)
	defer session.Close()
	a.must(session.Send(subject, a.user.Address))

	c := a.connect(a.user)
	defer c.Close()
	a.awaitOnce(c, "INBOX", []string{subject})
	flags, _, err := readFolderFlags(c, "INBOX")
	if err != nil || !slices.Equal(flags[subject], wantFlags) {
		a.t.Errorf("%q has the flags %q, want %q: %v", subject, flags[subject], wantFlags, err)
	}
	return sender
}

func (a *absence) awaitReply(sender string) {
	a.t.Helper()
	a.eventually(sender+" gets the automatic reply", func() error {
		files, err := filepath.Glob(filepath.Join(a.State().Outside.MailDir, "*.eml"))
		a.must(err)
		for _, file := range files {
			text, err := os.ReadFile(file)
			a.must(err)
			if strings.Contains(string(text), sender) && strings.Contains(string(text), absenceText) {
				return nil
			}
		}
		return errors.New("it has not arrived")
	})
}
