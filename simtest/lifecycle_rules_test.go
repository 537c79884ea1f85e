package simtest

import (
	"net/url"
	"strings"
	"testing"
	"time"
)

const (
	ruleJobPage = "/me/rules?job=last"
	// listProbe is part of the subject, and so of the body, of the messages that Eva's list rule flags.
	listProbe = "digest"
	listField = "List-Id: <talk." + outsideDomain + ">\r\n"
)

// addRule saves a new rule of a user.
func (l *lifecycle) addRule(user *account, form url.Values) {
	form.Set("seen", l.find(`name="seen" value="(\w+)"`, l.page(user, "/me/rules/edit")))
	form.Set("n", "-1")
	form.Set("do", "save")
	l.submitForm(user, "/me/rules/edit", form)
}

// waitForRuleJob waits until the page of Eva's job shows a text, and returns the job's ID.
func (l *lifecycle) waitForRuleJob(text string) (id string) {
	l.w.Until("Eva's rule job shows "+text, time.Minute, func() bool { return strings.Contains(l.page(l.eva, ruleJobPage), text) })
	return l.find(`name="job" value="(\d+)"`, l.page(l.eva, ruleJobPage))
}

// addListRule gives Eva a rule with body and list conditions, and applies it to an existing message.
func (l *lifecycle) addListRule() {
	eva, subject := l.imap(l.eva), testSubject+"old-"+listProbe
	defer eva.Close()
	l.appendMail(eva, "Lists", listField+text(customerAddress, l.address(l.eva), subject))
	l.addRule(l.eva, url.Values{"what": {"body", "list"}, "text": {listProbe, "<talk."}, "flag": {"on"}, "forward": {accountantAddress},
		"label": {labelKeyword}})
	seen := l.find(`name="seen" value="(\w+)"`, l.page(l.eva, "/me/rules?apply=1"))
	l.submitForm(l.eva, "/me/rules/change", url.Values{"do": {"count"}, "n": {"1"}, "seen": {seen}, "folder": {"Lists"}})
	l.submitForm(l.eva, "/me/rules/change", url.Values{"do": {"confirm"}, "job": {l.waitForRuleJob("Matching messages: 1 of 1")}})
	l.waitForRuleJob("1 message flagged")
	l.eva.store("Lists", subject+` \Flagged `+labelKeyword) // and the model expects no forwarded copy
}

// probeListRule sends Eva one message that her list rule matches.
func (l *lifecycle) probeListRule() {
	if !l.eva.canSignIn() {
		return
	}
	to, subject := l.address(l.eva), l.newSubject(listProbe)
	if code := l.send("hq", nil, customerAddress, to, listField+bulkText(customerAddress, to, subject)); code != 250 {
		l.t.Errorf("list mail for Eva is refused: %d", code)
	}
	l.eva.store("INBOX", subject+` \Flagged `+labelKeyword)
	l.wantOutside = append(l.wantOutside, delivery{subject, privateAddress}, delivery{subject, accountantAddress})
}

func TestLifecycleInterruptedRuleJobContinuesAtTheNewHome(t *testing.T) {
	runLifecycle(t, 0, func(l *lifecycle) {
		home, job := l.w.Office(l.eva.home), l.waitForRuleJob("1 message flagged")
		undo := url.Values{"do": {"undo"}, "job": {job}}
		home.SlowDisk(2 * time.Second) // the form post returns before the job has made its first change
		l.submitForm(l.eva, "/me/rules/change", undo)
		home.Kill()
		home.SlowDisk(0)
		home.Start()
		l.settle()
		l.waitForRuleJob("Interrupted by a server restart")
		l.moveEva()
		l.waitForRuleJob("Interrupted by a server restart")
		l.submitForm(l.eva, "/me/rules/change", undo)
		l.waitForRuleJob("The changes to 1 message were undone.")
		l.eva.mail["Lists"] = []string{testSubject + "old-" + listProbe}
		l.checkMail()
	})
}
