// Package withdrawal holds the mail that a user has submitted at an office that did not know yet that her access was
// withdrawn. That office decides once it has caught up. Until then, the offices that know defer the mail.
package withdrawal

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"posthouse/appliance/core/part"
	"posthouse/appliance/core/task"
	"posthouse/appliance/users/accounts"
	"posthouse/mesh/domain"
	"posthouse/transport"
	"posthouse/transport/queue"
)

// Stamp records in a submitted message what this office knows about its author.
func (o *Holder) Stamp(env *transport.Envelope) {
	state := o.h.Company.State()
	if env.Origin != transport.OriginSubmission || env.StateIndex != 0 {
		return
	}
	index, _ := state.Applied()
	if u, exists := state.Login(env.Login); exists {
		env.StateIndex = index
		env.CredVersion = u.CredVersion
	}
}

// FollowsWithdrawal reports whether the author had been disabled, deleted or given another password when the entry office,
// which did not know that, took the message. It is false again once a disabled or deleted author is back. It is also true
// for all mail from before the author's account was secured.
func FollowsWithdrawal(state *domain.Machine, env *transport.Envelope) bool {
	if env.StateIndex == 0 || env.Login == "" || !env.Original.IsZero() {
		return false
	}
	u, exists := state.Login(env.Login)
	if exists && !u.Disabled && u.CredVersion <= env.CredVersion {
		return false
	}
	if exists {
		if order, isSecured := accounts.SecuringOf(u); isSecured && env.CredVersion < order.CredVersion {
			return true
		}
	}

	// The journal has the address at the time of each change, so after a rename or a deletion anyone's withdrawal counts.
	address := ""
	if exists && u.Address == env.Login {
		address = u.Address
	}
	missed, isComplete := state.CommandsSince(env.StateIndex)
	return !isComplete || slices.ContainsFunc(missed, func(e domain.Entry) bool {
		return e.WithdrawsAccess(address) && e.At.Std().Before(env.EntryTime)
	})
}

// CheckRelayed returns the reply to a message from an office that has applied the changes up to senderIndex, or nil.
func (o *Holder) CheckRelayed(env *transport.Envelope, senderIndex uint64) *transport.Fault {
	state := o.h.Company.State()
	index, _ := state.Applied()
	isBehind := senderIndex < index
	if isBehind && FollowsWithdrawal(state, env) {
		return errWithdrawn
	}
	return nil
}

var errWithdrawn = transport.Faultf(450, "4.7.1", "The message was submitted after its author's access had been withdrawn")

// Holder puts this office's messages on hold. It is safe for concurrent use.
type Holder struct {
	h            part.Host
	waitForState func(context.Context) error
	awaitsHold   func(*transport.Leg) bool
	found        task.Signal

	mu sync.Mutex
	// pending has the authors of the messages that are to be held.
	pending map[queue.ID]string
}

// NewHolder returns a Holder. waitForState gives an office that has just reconnected time to catch up, and fails only if its
// context ends. awaitsHold reports whether a leg is from a secured account whose mail this office is about to hold.
func NewHolder(h part.Host, waitForState func(context.Context) error, awaitsHold func(*transport.Leg) bool) *Holder {
	return &Holder{h: h, waitForState: waitForState, awaitsHold: awaitsHold, pending: map[queue.ID]string{}}
}

// Part returns the task that holds the messages which Guard has found.
func (o *Holder) Part() part.Part {
	return part.Part{Name: "withdrawal", Tasks: []task.Task{{Name: "hold after withdrawn access", Wake: &o.found, Step: o.hold}}}
}

func (o *Holder) hold(ctx context.Context) (time.Duration, error) {
	o.mu.Lock()
	authors := maps.Clone(o.pending)
	o.mu.Unlock()
	held, err := o.h.Store.Queue().Hold(ctx, slices.Sorted(maps.Keys(authors))...)
	if err != nil {
		return 0, err
	}

	o.mu.Lock()
	for id := range authors {
		delete(o.pending, id)
	}
	o.mu.Unlock()
	if held == 0 {
		return task.UntilWoken, nil
	}

	for _, author := range slices.Compact(slices.Sorted(maps.Values(authors))) {
		if err := o.notify(ctx, author); err != nil {
			o.h.Log.Warn("cannot tell the postmaster about held mail", "user", author, "err", err)
		}
	}
	return task.UntilWoken, nil
}

func (o *Holder) notify(ctx context.Context, author string) error {
	text := fmt.Sprintf("%s submitted mail at %s before that office had learned that the user's access was withdrawn.",
		author, o.h.Offices.Name())
	const next = "The mail is on hold. Review it with posthouse queue list, then release or delete it."
	return o.h.Notify.Send(ctx, "", "Mail is on hold", text+"\n\n"+next+"\n")
}

// isUndecided reports whether a user has submitted a leg at this office, and no administrator has released it.
func (o *Holder) isUndecided(leg *transport.Leg) bool {
	return leg.Envelope.StateIndex != 0 && leg.Envelope.EntryNode == o.h.Offices.Self() && !leg.WasReleased
}

// Permit returns an error if a leg must not leave for a host that has just been reached. The line to the Internet may
// return seconds before the changes that this office has missed, and the leg may have passed Guard during the outage.
func (o *Holder) Permit(ctx context.Context, leg *transport.Leg) error {
	isFromUser := leg.Envelope.StateIndex != 0 || !leg.Envelope.Original.IsZero()
	if !isFromUser || leg.WasReleased {
		return nil
	}
	if err := o.waitForState(ctx); err != nil {
		return err
	}

	if o.mustWait(leg) {
		o.found.Notify()
		return errWithdrawn
	}
	if o.awaitsHold(leg) {
		return errWithdrawn
	}
	return nil
}

// mustWait reports whether a leg is to be held, and arranges that.
func (o *Holder) mustWait(leg *transport.Leg) bool {
	state := o.h.Company.State()
	env := &leg.Envelope
	if !o.isUndecided(leg) || !FollowsWithdrawal(state, env) {
		return false
	}

	o.mu.Lock()
	defer o.mu.Unlock()
	o.pending[queue.ID(leg.Seq)] = env.Login
	return true
}

// Guard returns a carrier that passes c only the mail that need not be held.
func (o *Holder) Guard(c transport.Carrier) transport.Carrier { return guardedCarrier{c, o} }

type guardedCarrier struct {
	transport.Carrier
	o *Holder
}

// Carry implements transport.Carrier.
func (c guardedCarrier) Carry(ctx context.Context, dest transport.Destination, src transport.Source) error {
	return c.Carrier.Carry(ctx, dest, guardedSource{src, c.o})
}

type guardedSource struct {
	transport.Source
	o *Holder
}

// Next implements transport.Source.
func (s guardedSource) Next(ctx context.Context) (*transport.Leg, error) {
	for {
		leg, err := s.Source.Next(ctx)
		if err != nil {
			return nil, err
		}
		if leg.Dest.Scope == transport.ScopeGateway && s.o.isUndecided(leg) { // the gateway may have been cut off too
			if err := s.o.waitForState(ctx); err != nil {
				return nil, err
			}
		}
		if !s.o.mustWait(leg) {
			return leg, nil
		}

		deferral := errWithdrawn.Result(s.o.h.Offices.Name())
		s.Finish(leg, slices.Repeat([]transport.Result{deferral}, len(leg.Rcpts)))
		s.o.found.Notify()
	}
}
