package simtest

import (
	"net/url"
	"strings"
)

// labelKeyword is added by Eva's list rule.
const labelKeyword = "Talk"

// createLabels has Eva name a label in her own mailbox, and in the shared one at another office.
func (l *lifecycle) createLabels() {
	for mailbox, name := range map[string]string{"INBOX": "Evin štítek", l.sharedInbox(): "共有"} {
		l.submitForm(l.eva, "/webmail/act", url.Values{"do": {"savelabel"}, "in": {mailbox}, "keyword": {labelKeyword}, "name": {name}})
	}
}

func (l *lifecycle) sharedInbox() string {
	local, _, _ := strings.Cut(l.address(l.info), "@")
	return "Shared/" + local
}

// checkLabels checks that Eva finds her message by its label's name, and that Olga sees the shared label.
func (l *lifecycle) checkLabels() {
	if l.eva.canSignIn() && !strings.Contains(l.page(l.eva, "/webmail?find=label:evin-stitek"), "old-"+listProbe) {
		l.t.Error("Eva does not find her message by its label")
	}
	if !strings.Contains(l.page(l.olga, "/webmail?in="+l.sharedInbox()), "共有") {
		l.t.Error("Olga does not see the shared mailbox's label")
	}
}
