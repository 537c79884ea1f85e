package appliance

import (
	"net/netip"
	"testing"
	"time"

	"posthouse/appliance/core/apitypes"
)

func TestSignInClearsOnlyTheDelayForItsOwnPassword(t *testing.T) {
	n, _ := running(t, t.TempDir())
	request := apitypes.InitRequest{Domain: "company.test", AdminPassword: "correct horse", MailPassword: "unrelated tulip ladder"}
	if _, err := n.members.Init(t.Context(), request); err != nil {
		t.Fatal(err)
	}
	from, now := netip.MustParseAddr("203.0.113.7"), time.Now()
	n.logins.failures.Failed(from, "admin", now)
	n.logins.AdminFailures.Failed(from, "admin", now)
	if _, err := n.logins.imapLogin(t.Context(), "admin", request.MailPassword, from); err != nil {
		t.Fatal(err)
	}
	mailbox, admin := n.logins.failures.Failed(from, "admin", now), n.logins.AdminFailures.Failed(from, "admin", now)
	if mailbox != time.Second || admin != 2*time.Second {
		t.Errorf("the next wrong password waits %v for the mailbox and %v for the administrator", mailbox, admin)
	}
}
