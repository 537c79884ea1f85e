package appliance

import (
	"net/http"

	"posthouse/appliance/data/replicas"
	"posthouse/appliance/mailflow/resend"
	"posthouse/mailstore/journal"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/transport"
	"posthouse/transport/route"
)

func newResend(n *Node) *resend.Service {
	return resend.New(resend.Deps{
		Company: resendCompany{recallCompany{offices{n}}}, Journal: func() *journal.Journal { return n.journal },
		Rows: func() *rows.Store { return n.rows }, Queue: func() resend.Queue { return n.queue }, Carrier: n.carriers.carrier,
		PrepareMailbox: n.mailboxes.Prepare,
		Delivered:      func(id transport.MessageID, m mesh.MailboxID) (bool, error) { return n.store.Delivered(id, m) },
		Transport:      func(to mesh.NodeID) http.RoundTripper { return n.userData.Transport(to, "") },
		WaitUntilReady: n.company().WaitUntilReady,
		BeforeResend:   n.recall.WithdrawAgain, Now: n.now, Log: n.logger("resend"),
	})
}

// resendCompany implements resend.Company.
type resendCompany struct{ recallCompany }

// HasReplicas implements resend.Company: it reports whether the company has turned on mailbox replicas.
func (c resendCompany) HasReplicas() bool { return replicas.IsEnabled(c.n.state) }

// IsCurrent implements resend.Company: it reports whether the master has recently confirmed that
// this office's copy of the company configuration is up to date.
func (c resendCompany) IsCurrent() bool { return c.n.elections.StateAge() <= route.CurrentFor }

// Home implements resend.Company: it returns the office that hosts a mailbox and the version number
// of that assignment, or false if the mailbox's user is unknown or deleted.
func (c resendCompany) Home(m mesh.MailboxID) (mesh.NodeID, uint64, bool) { return c.n.deliveryHome(m) }

// Address implements resend.Company: it returns the email address of a mailbox's owner, or false if
// the user is unknown or deleted.
func (c resendCompany) Address(m mesh.MailboxID) (string, bool) {
	u, ok := c.User(m)
	return u.Address, ok
}
