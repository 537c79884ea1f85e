package mailboxmove

import (
	"cmp"
	"context"
	"errors"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/takeover"
	"posthouse/appliance/users/accounts"
	"posthouse/mailstore/move"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport/link"
)

const service = "move/1"

// startingText is the only moveReply.Error after which a move is attempted again. Release 1.6 sends it too.
const startingText = "the office is starting"

// The kinds of requests about a mailbox.
const (
	askCopy     = "copy"     // receive a copy, in rounds on the same stream
	askServes   = "serves"   // has the copy become the mailbox?
	askDrop     = "drop"     // the copy is not needed
	askPoint    = "point"    // propose the mailbox's new home
	askMerge    = "merge"    // receive the mail of the user's former mailbox
	askHas      = "has"      // is the mailbox stored at its home office?
	askHandOver = "handover" // send the mailboxes of all deleted users to the requesting node
	// A candidate passes these on for the machine that was not chosen for the office in Home.
	askTwinMailbox = "twin-mailbox"
	askTwinQueue   = "twin-queue"
)

type moveQuestion struct {
	Kind    string         `cbor:"1,keyasint"`
	Mailbox mesh.MailboxID `cbor:"2,keyasint"`
	Version uint64         `cbor:"3,keyasint,omitempty"` // version of the mailbox's home office assignment, as known to the sender
	Home    mesh.NodeID    `cbor:"4,keyasint,omitempty"`
	// KnowsTakeovers goes with askMerge. Without it, 1.6 ignores a takeover and merges the whole mailbox.
	KnowsTakeovers bool `cbor:"5,keyasint,omitempty"`
	// Takeover goes with askMerge. It is the latest record in the sender's old mailbox, if there is any.
	Takeover *takeover.Record `cbor:"6,keyasint,omitempty"`
}

type moveReply struct {
	Error string `cbor:"1,keyasint,omitempty"`
	// IsServed and HasOtherMailbox are the reply to askServes. IsServed means that the copy has
	// become the live mailbox. HasOtherMailbox means that the node has a different mailbox, which
	// is not a copy of this one.
	IsServed        bool `cbor:"2,keyasint,omitempty"`
	HasOtherMailbox bool `cbor:"3,keyasint,omitempty"`
	// HasMailbox is the reply to askHas, and Handover the reply to askHandOver.
	HasMailbox bool            `cbor:"4,keyasint,omitempty"`
	Handover   *handoverStatus `cbor:"5,keyasint,omitempty"`
	// SendsScheduled and Epoch are the reply to askCopy. 1.6 hands no scheduled messages to an office without the first.
	SendsScheduled bool   `cbor:"6,keyasint,omitempty"`
	Epoch          uint64 `cbor:"7,keyasint,omitempty"` // see rows.Store.Epoch
	// Takeover is the reply to askMerge if a failover separated the two mailboxes. move.HandOver then
	// follows in place of move.Give.
	Takeover *takeover.Record `cbor:"8,keyasint,omitempty"`
	// Filing goes with Takeover. It is apitypes.FilingKept if the sender may describe its users' filing, and otherwise the
	// reason. Without it, 1.6 discards that filing.
	Filing apitypes.FilingOutcome `cbor:"9,keyasint,omitempty"`
}

// point proposes a change of home, through a master candidate if this node is not one.
func (v *Mover) point(ctx context.Context, b *domain.SetHome) error {
	if v.Company.State().Allows(b, v.Offices.Self()) == nil {
		return v.setHome(ctx, b)
	}
	u, ok := v.Company.State().User(b.User)
	if !ok {
		return errors.New("the user no longer exists")
	}
	err := error(apitypes.Errorf(apitypes.Unavailable, "mesh.no-candidate", "No master candidate is reachable."))
	for _, x := range v.Company.State().Members() {
		if x.ID == v.Offices.Self() || !x.Candidate() {
			continue
		}
		if _, err = v.request(ctx, x.ID, moveQuestion{Kind: askPoint, Mailbox: u.Mailbox, Version: b.IfVersion, Home: b.Home}); err == nil {
			break
		}
	}
	return err
}

func (v *Mover) ask(ctx context.Context, to mesh.NodeID, q moveQuestion) (r moveReply, err error) {
	ctx, cancel := context.WithTimeout(ctx, 2*api.OfficeTimeout)
	defer cancel()
	s, err := v.Offices.Dial(ctx, to, service, link.Control)
	if err != nil {
		return r, err
	}
	defer s.Close()
	defer endWith(ctx, s)()
	c := move.NewConn(s)
	if err := errors.Join(c.Write(&q), c.Read(&r)); err != nil {
		return r, cmp.Or(context.Cause(ctx), err)
	}
	return r, nil
}

// request is like ask, but also returns a refusal as an error.
func (v *Mover) request(ctx context.Context, to mesh.NodeID, q moveQuestion) (moveReply, error) {
	r, err := v.ask(ctx, to, q)
	if err == nil && r.Error != "" {
		err = errors.New(r.Error)
	}
	return r, err
}

// serve handles another node's request about a mailbox.
func (v *Mover) serve(ctx context.Context, s *link.Conn) error {
	defer s.Close()
	s.SetStallTimeout(silence)
	defer endWith(ctx, s)()
	c := move.NewConn(s)
	var q moveQuestion
	if err := c.Read(&q); err != nil {
		return err
	}
	if err := v.Lifecycle.CheckStarted(); err != nil {
		return errors.Join(err, c.Write(&moveReply{Error: startingText}))
	}
	if (q.Kind == askTwinMailbox || q.Kind == askTwinQueue) && v.Offices.IsCandidate(s.Peer()) {
		return v.takeFromTwin(ctx, s, q)
	}
	u, ok := v.Company.State().UserByMailbox(q.Mailbox)
	if !ok {
		return c.Write(&moveReply{Error: "the user is unknown at that office"})
	}
	if q.Kind == askCopy || q.Kind == askMerge {
		var stop func()
		ctx, stop = v.watchStalls(ctx, "user", u.Address, "from", v.Company.State().NodeName(s.Peer()))
		defer stop()
		followStream(ctx, s)
	}
	switch q.Kind {
	case askCopy:
		return v.take(ctx, s.Peer(), c, s.Reset, u, q)
	case askServes:
		return c.Write(v.servesCopyFrom(ctx, s.Peer(), u, q.Version))
	case askDrop:
		if err := v.tidyOne(ctx, q.Mailbox); err != nil {
			return errors.Join(err, c.Write(&moveReply{Error: err.Error()}))
		}
		return c.Write(&moveReply{})
	case askPoint: // a home is trusted about its own users
		if u.Home != s.Peer() {
			return c.Write(&moveReply{Error: "the requesting node is not the user's home office"})
		}
		if err := v.setHome(ctx, &domain.SetHome{User: u.ID, Home: q.Home, IfVersion: q.Version}); err != nil {
			return c.Write(&moveReply{Error: err.Error()})
		}
		return c.Write(&moveReply{})
	case askHas:
		has, err := v.hasLocalMailbox(ctx, u)
		if err != nil {
			return errors.Join(err, c.Write(&moveReply{Error: err.Error()}))
		}
		return c.Write(&moveReply{HasMailbox: has})
	case askHandOver:
		if peer, ok := v.Company.State().Node(s.Peer()); !ok || !peer.Member() || !peer.Candidate() {
			return c.Write(&moveReply{Error: "a branch-only office cannot remove an office"})
		}
		return c.Write(&moveReply{Handover: v.handOver(s.Peer())})
	case askMerge:
		return v.merge(ctx, s.Peer(), c, u, q)
	}
	return c.Write(&moveReply{Error: "unknown request"})
}

// setHome proposes b. An abandoned move raises the home version too, which must not change the office of a failed-over user.
func (v *Mover) setHome(ctx context.Context, b *domain.SetHome) error {
	if u, ok := v.Company.State().User(b.User); ok && u.Home == b.Home && u.HomeVersion == b.IfVersion && u.OwnNode() != u.Home {
		if err := accounts.KeepOffice(ctx, v.Company, u); err != nil {
			return err
		}
	}
	_, err := v.Company.Propose(ctx, b)
	return err
}
