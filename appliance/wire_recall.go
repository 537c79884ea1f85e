package appliance

import (
	"context"
	"io"
	"net/http"
	"slices"
	"sync"

	"posthouse/appliance/mailflow/officemail"
	"posthouse/appliance/mailflow/recall"
	"posthouse/appliance/mailflow/tracking"
	"posthouse/mailstore"
	"posthouse/mailstore/log"
	"posthouse/mailstore/mime"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/transport"
	"posthouse/transport/intake"
	"posthouse/transport/route"
)

func newRecall(n *Node) *recall.Service {
	return recall.New(recall.Deps{
		Company: recallCompany{offices{n}}, Rows: func() *rows.Store { return n.rows }, Mail: func() *mailstore.Store { return n.store },
		PrepareMailbox: n.mailboxes.Prepare,
		NewMessage: func(ctx context.Context, text io.Reader) (*log.Draft, *mime.Structure, error) {
			return officemail.NewDraft(ctx, n.journal, text)
		},
		Transport:      func(to mesh.NodeID) http.RoundTripper { return n.userData.Transport(to, "") },
		WaitUntilReady: n.company().WaitUntilReady,
		Language:       n.userData.Language, Postmaster: n.storage.postmaster,
		OnRecalled: func(id transport.MessageID, original *mime.Envelope, recipient string) {
			n.history.Add(tracking.RecallStep(id, original, recipient))
		},
		Zone: n.company().TimeZone, Now: n.now, Log: n.logger("recall"),
	})
}

// Recall returns the service that recalls messages. It is usable only while the node is running.
func (n *Node) Recall() *recall.Service { return n.recall }

// recallCompany implements recall.Company.
type recallCompany struct{ offices }

// IsRecallEnabled implements recall.Company: it reports whether the company lets users recall sent messages.
func (c recallCompany) IsRecallEnabled() bool {
	return c.n.state.Settings().Values[recall.SettingKey] != recall.SettingOff
}

// User implements recall.Company: it returns the owner of a mailbox, or false if the user is
// unknown or deleted.
func (c recallCompany) User(m mesh.MailboxID) (recall.User, bool) {
	u, ok := c.n.state.UserByMailbox(m)
	if !ok || u.Deleted != 0 {
		return recall.User{}, false
	}
	return recall.User{Address: u.Address, Name: u.Name, Home: u.Home}, true
}

// HostedMailboxes implements recall.Company: it lists the mailboxes that this office hosts.
func (c recallCompany) HostedMailboxes() (hosted []mesh.MailboxID) {
	for _, u := range c.n.state.Users() {
		if u.Home == c.n.id {
			hosted = append(hosted, u.Mailbox)
		}
	}
	return hosted
}

// Offices implements recall.Company: it lists the IDs of all offices, including this one.
func (c recallCompany) Offices() (members []mesh.NodeID) {
	for _, x := range c.n.state.Members() {
		members = append(members, x.ID)
	}
	return members
}

// OfficeName implements recall.Company: it returns an office's display name.
func (c recallCompany) OfficeName(id mesh.NodeID) string { return c.n.state.OfficeName(id) }

// IsCandidate implements recall.Company: it reports whether an office can become the master.
func (c recallCompany) IsCandidate(id mesh.NodeID) bool { return c.n.candidate(id) }

// recallRouter wraps a router so that the messages of signed-in users can be recalled.
type recallRouter struct {
	intake.Router
	n *Node
}

// Route implements intake.Router: it routes a message with the wrapped router. For a signed-in
// user's message, the returned plan also records the recipients, so that the message can be
// recalled.
func (r recallRouter) Route(env *transport.Envelope, rcpts []transport.Recipient) (intake.Plan, *transport.Fault) {
	p, fault := r.Router.Route(env, rcpts)
	if fault != nil || env.Origin != transport.OriginSubmission || env.Login == "" || !r.n.recall.IsEnabled() {
		return p, fault
	}
	u, ok := r.n.state.Login(env.Login)
	if !ok {
		return p, nil
	}
	sent, isListed := recall.Sent{ID: env.ID, Sender: u.Mailbox}, map[mesh.MailboxID]bool{}
	for _, given := range rcpts {
		resolved := r.n.lookup.Resolve(given.Path())
		isExternal := resolved.Kind == route.Outside
		for _, target := range resolved.Targets {
			if target.Mailbox.IsZero() {
				isExternal = true
			} else if !isListed[target.Mailbox] {
				isListed[target.Mailbox], sent.Mailboxes = true, append(sent.Mailboxes, target.Mailbox)
			}
		}
		if isExternal && !slices.Contains(sent.External, given.Address) {
			sent.External = append(sent.External, given.Address)
		}
	}
	return recallPlan{p, r.n, sent}, nil
}

// recallPlan records a message for recalls while it is being accepted, so that both can share a disk sync.
type recallPlan struct {
	intake.Plan
	n    *Node
	sent recall.Sent
}

// Take implements intake.Plan: it queues the message and returns its queue ID. At the same time, it
// records the message so that it can be recalled later. A failure to record it is only logged.
func (p recallPlan) Take(ctx context.Context, env *transport.Envelope, draft *log.Draft, s *mime.Structure,
	quarantine string) (string, error) {
	p.sent.MessageID = s.Envelope.MessageID
	var recordErr error
	var wg sync.WaitGroup
	wg.Go(func() { recordErr = p.n.recall.RecordSent(ctx, p.sent) })
	queued, err := p.Plan.Take(ctx, env, draft, s, quarantine)
	if wg.Wait(); err == nil && recordErr != nil {
		p.n.logger("recall").Warn("cannot record a sent message; it cannot be recalled", "msg_id", env.ID.String(), "err", recordErr)
	}
	return queued, err
}
