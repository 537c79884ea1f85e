package appliance

import (
	"context"
	"io"
	"slices"
	"sync"
	"time"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/data/takeover"
	"posthouse/appliance/users/references/binding"
	"posthouse/appliance/users/sharing"
	"posthouse/appliance/webapp/outbox"
	"posthouse/appliance/webapp/portal"
	"posthouse/appliance/webapp/userdata"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport"
	"posthouse/transport/intake"
	"posthouse/transport/link"
)

func newOutbox(n *Node) *outbox.Outbox {
	openOwn := func(ctx context.Context, m mesh.MailboxID) (access.Mail, error) {
		own, err := n.mailAccess.OpenLocal(ctx, m)
		if err != nil {
			return nil, err
		}
		return own, nil
	}
	return outbox.New(outbox.Deps{
		Queue: outboxQueue{n, sync.OnceValue(func() *intake.Intake { return n.listeners.IntakeInto(custody{n.lookup, n.queue, true}) })},
		Rows:  func() *rows.Store { return n.rows }, Self: func() mesh.NodeID { return n.id },
		WaitUntilReady: n.company().WaitUntilReady,
		Mailboxes: func() (hosted []mesh.MailboxID) {
			for _, u := range slices.Concat(n.state.Users(), n.state.DeletedUsers(0)) {
				if u.Home == n.id {
					hosted = append(hosted, u.Mailbox)
				}
			}
			return hosted
		},
		User: func(m mesh.MailboxID) (portal.User, bool) {
			u, ok := n.state.UserByMailbox(m)
			if !ok {
				return portal.User{}, false
			}
			return userdata.PortalUser(u), u.Home == n.id
		},
		Open: func(ctx context.Context, who portal.User) (access.Mail, error) {
			if u, ok := n.state.User(who.ID); ok && !u.Disabled {
				return n.sharing.OpenCombined(ctx, who.ID, who.Mailbox)
			}
			return openOwn(ctx, who.Mailbox) // a successor finds the unsent message in Drafts
		},
		OpenOwn: openOwn,
		Account: func(m mesh.MailboxID) outbox.AccountState {
			switch u, ok := n.state.UserByMailbox(m); {
			case !ok || u.Deleted != 0:
				return outbox.Deleted
			case u.Disabled:
				return outbox.Disabled
			}
			return outbox.Enabled
		},
		Bind: func(address string) (binding.Binding, bool) { return binding.Bind(n.state, address) },
		Follow: func(b binding.Binding, address string) string {
			current, _ := b.Follow(n.state, address)
			return current
		},
		MarkAnswered:    markAnswered,
		Language:        func(who portal.User) *i18n.Language { return n.userData.Language(who.Mailbox) },
		MaxMessageBytes: n.company().MaxMessageBytes, Now: n.now, Log: n.logger("outbox"),
	})
}

// withOutbox adds the outbox's rows and background work to the webmail's part.
func withOutbox(n *Node, webmail Part) Part {
	p := webmail
	p.Run = append(p.Run, n.outbox.Run)
	p.MailboxRows = func(m mesh.MailboxID) []string { return append(webmail.MailboxRows(m), outbox.RowPrefix(m)) }
	p.OnTakeover = func(ctx context.Context, m mesh.MailboxID, _ *takeover.Record) error {
		return n.outbox.TakeOver(ctx, m)
	}
	p.Services = append(p.Services, Service{Name: outbox.UnsentService, Serve: func(ctx context.Context, c *link.Conn) error {
		defer c.Close()
		defer limitUnsentStream(ctx, c)()
		return n.outbox.ReceiveUnsent(ctx, c, outbox.Peer{ID: c.Peer(), IsCandidate: n.candidate(c.Peer())})
	}})
	p.OnChange = func(c domain.Change) {
		if webmail.OnChange != nil {
			webmail.OnChange(c)
		}
		if c.Parts&domain.Users != 0 {
			n.outbox.CheckAccounts()
		}
		if c.Parts&domain.Homes != 0 {
			n.outbox.Rescan()
		}
	}
	return p
}

// unsentTimeout leaves time for a full outbox on a slow line.
const unsentTimeout = time.Hour

// limitUnsentStream makes c fail after unsentTimeout or once ctx is done.
func limitUnsentStream(ctx context.Context, c *link.Conn) (stop func() bool) {
	c.SetDeadline(time.Now().Add(unsentTimeout))
	return context.AfterFunc(ctx, func() { c.SetDeadline(time.Unix(1, 0)) })
}

// movingOutbox implements mailboxmove.Outbox. The node creates its outbox after its mover.
type movingOutbox struct{ n *Node }

// HasScheduled implements mailboxmove.Outbox: it reports whether a mailbox has messages that are
// scheduled to be sent later.
func (o movingOutbox) HasScheduled(m mesh.MailboxID) (bool, error) { return o.n.outbox.HasScheduled(m) }

// Drain implements mailboxmove.Outbox: it empties the outbox of a mailbox that is being moved. It
// sends the waiting messages, hands the scheduled ones over to the destination office, and refuses
// new ones until resume is called. epoch is the generation of the destination's key-value store; see
// rows.Store.Epoch.
func (o movingOutbox) Drain(ctx context.Context, m mesh.MailboxID, to mesh.NodeID, epoch uint64) (resume func(), err error) {
	return o.n.outbox.Drain(ctx, m, outbox.Destination{Office: to, Epoch: epoch})
}

// TransferUnsent implements mailboxmove.Outbox: it returns unsent messages that a failover left behind
// at this office to their mailbox. home is the office that now hosts the mailbox.
func (o movingOutbox) TransferUnsent(ctx context.Context, m mesh.MailboxID, home mesh.NodeID) error {
	n := o.n
	if hasUnsent, err := n.outbox.HasUnsent(m); err != nil || !hasUnsent {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, unsentTimeout)
	defer cancel()
	c, err := n.link.Dial(ctx, home, outbox.UnsentService, link.Bulk)
	if err != nil {
		return err
	}
	defer c.Close()
	defer limitUnsentStream(ctx, c)()
	return n.outbox.TransferUnsent(c, m)
}

// MarkRestored implements mailboxmove.Outbox: it adjusts a record from a backup and returns the value
// to store. A scheduled message is marked to return to Drafts instead of being sent, because it may
// have been sent or canceled since the backup. Other records are returned unchanged.
func (movingOutbox) MarkRestored(m mesh.MailboxID, key string, value []byte) ([]byte, error) {
	return outbox.MarkRestored(m, key, value)
}

// Rescan implements mailboxmove.Outbox: it makes the outbox look for messages that were restored
// from a backup. It does not block.
func (o movingOutbox) Rescan() { o.n.outbox.Rescan() }

// markAnswered implements outbox.Deps.MarkAnswered. In a shared mailbox, it also records who answered.
func markAnswered(ctx context.Context, who portal.User, mail access.Mail, id access.ID) error {
	flags := []mailstore.Flag{mailstore.Answered}
	if by := sharing.AnsweredBy.Flag(who.Address); id.SharedNumber != 0 && by != "" {
		flags = append(flags, by)
	}
	return mail.SetFlags(ctx, []access.ID{id}, mailstore.FlagsAdd, flags...)
}

// outboxQueue implements outbox.Queue.
type outboxQueue struct {
	n      *Node
	intake func() *intake.Intake
}

func webmailEnvelope(who portal.User, from string) *transport.Envelope {
	return &transport.Envelope{Origin: transport.OriginSubmission, From: from, Login: who.Address, Helo: "webmail"}
}

func asRecipients(addresses []string) []transport.Recipient {
	rcpts := make([]transport.Recipient, len(addresses))
	for i, address := range addresses {
		rcpts[i].Address = address
	}
	return rcpts
}

// Check implements outbox.Queue: it returns an error if the user may not send mail with the given
// sender and recipient addresses.
func (q outboxQueue) Check(who portal.User, from, to string) error {
	if q.n.peers.IsRevoked() {
		return errRevoked
	}
	if a, err := mesh.ParseAddress(from); err != nil || !sharing.CanSendFrom(q.n.state, who.ID, a) {
		return transport.Faultf(553, "5.7.1", "You are not allowed to send as <%s>", from)
	}
	if fault := q.n.lookup.Routing().Check(webmailEnvelope(who, from), transport.Recipient{Address: to}); fault != nil {
		return fault
	}
	return nil
}

// CountExternal implements outbox.Queue: it returns the number of recipients that count against the
// user's hourly limit on external mail.
func (q outboxQueue) CountExternal(who portal.User, from string, to []string) int {
	return q.n.filter.CountExternal(webmailEnvelope(who, from), asRecipients(to))
}

// CheckHourlyLimit implements outbox.Queue: it returns an error if a message to n external recipients
// would exceed the user's hourly limit. waiting is the number of external recipients in the user's
// unsent messages, which also count.
func (q outboxQueue) CheckHourlyLimit(who portal.User, n, waiting int) error {
	if fault := q.n.filter.CheckHourlyLimit(who.Address, n, waiting); fault != nil {
		return fault
	}
	return nil
}

// Submit implements outbox.Queue: it checks the addresses and queues a webmail message under the
// given ID, as if a mail client had submitted it.
func (q outboxQueue) Submit(ctx context.Context, id transport.MessageID, who portal.User, from string, to []string, text io.Reader) error {
	for _, address := range to {
		if err := q.Check(who, from, address); err != nil {
			return err
		}
	}
	env := webmailEnvelope(who, from)
	env.ID = id
	_, err := q.intake().Accept(ctx, env, asRecipients(to), text)
	return err
}

// HasAccepted implements outbox.Queue: it reports whether a message with the given ID was queued,
// even if it has been delivered since.
func (q outboxQueue) HasAccepted(ctx context.Context, id transport.MessageID) (bool, error) {
	return q.n.queue.HasAccepted(ctx, id)
}

// SavesSentCopy implements outbox.Queue: it reports whether Submit itself saves a sent copy of mail
// from the given address, as it does for a shared mailbox.
func (q outboxQueue) SavesSentCopy(who portal.User, from string) bool {
	return len(sharing.AddSentCopy(q.n.state, webmailEnvelope(who, from), nil)) > 0
}

// Notify implements outbox.Queue: it emails a notice to the user, unless a notice with the same ID
// was already sent.
func (q outboxQueue) Notify(ctx context.Context, id transport.MessageID, who portal.User, subject, text string) error {
	name := q.n.userData.Language(who.Mailbox).T("Posthouse at %s", q.n.cfg.Name)
	return writeOnce(ctx, q.n, id, name, "", who.Address, subject, text)
}
