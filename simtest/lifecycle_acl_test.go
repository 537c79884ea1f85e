package simtest

import (
	"strings"

	"github.com/emersion/go-imap/v2"
)

// useIMAPSharing has Eva share Projects with Olga from a mail client. Both then hide a shared folder.
func (l *lifecycle) useIMAPSharing() {
	eva := l.dialIMAP("hq", clientTLS) // not her home
	defer eva.Close()
	l.must(eva.Login(l.address(l.eva), testPassword).Wait())
	l.must(eva.SetACL("Projects", imap.RightsIdentifier(l.address(l.olga)), imap.RightModificationReplace, imap.RightSet("lr")).Wait())
	l.settle()
	l.must(eva.Unsubscribe("Shared/petr/Sales").Wait())
	olga := l.imap(l.olga)
	defer olga.Close()
	l.must(olga.Unsubscribe("Shared/eva/Projects").Wait())
}

// checkIMAPSharing checks the rights and subscriptions that mail clients see.
func (l *lifecycle) checkIMAPSharing() {
	if l.eva.isDeleted {
		return
	}
	projects := "Shared/" + l.eva.local + "/Projects"
	olga := l.imap(l.olga)
	defer olga.Close()
	l.compare("Olga's rights", []string{myRights(olga, projects), myRights(olga, "Shared/info")}, []string{"lr", "lrswiktecd"})
	l.compare("Olga's subscriptions", subscribedAmong(l.t, olga, projects, "Shared/info"), []string{"Shared/info"})
	if l.eva.isOffboarded {
		klara := l.imap(l.klara)
		defer klara.Close()
		l.compare("Klara's subscriptions", subscribedAmong(l.t, klara, projects), []string{projects})
		if got := aclOf(klara, projects); !strings.Contains(got[0], "Only an administrator") {
			l.t.Errorf("Klara reads the ACL of a shared mailbox: %q", got)
		}
		return
	}
	eva := l.imap(l.eva)
	defer eva.Close()
	l.compare("the ACL of Projects", aclOf(eva, "Projects"), []string{l.address(l.eva) + " " + ownerRights, l.address(l.olga) + " lr"})
	l.compare("Eva's subscriptions", subscribedAmong(l.t, eva, "Shared/petr/Sales", "Shared/info"), []string{"Shared/info"})
}
