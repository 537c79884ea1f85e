package mailboxmove

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"sync"

	"posthouse/appliance/cluster/twins"
	"posthouse/appliance/core/takeover"
	"posthouse/mailstore"
	"posthouse/mailstore/move"
	"posthouse/mesh"
	"posthouse/transport"
	"posthouse/transport/link"
	"posthouse/transport/queue"
)

// The machine that was not chosen for an office is no member. It sends each mailbox to a candidate's join endpoint, and
// the candidate passes the stream on to the user's home. Its queue goes to the chosen machine in the same way. See
// "Twins" in appliance/cluster/DESIGN.md.

// recoverableSeconds is how long a mailbox recognizes a deleted message by its content. Nobody knows when the machines
// went apart, so a message that only one has counts as deleted if it predates the choice by more than that.
const recoverableSeconds = 14 * 24 * 3600

// noSharedPosition is a position that no mailbox continues, so that all messages are compared.
func noSharedPosition() mailstore.Position { return mailstore.Position{Counter: math.MaxUint32} }

// HandOverAsTwin sends this machine's queue and mailboxes, each on a stream from open. It deletes nothing, and leaves the
// finished mailboxes read-only. After an error, the next call sends the rest.
func (v *Mover) HandOverAsTwin(ctx context.Context, open func() (io.ReadWriteCloser, error)) error {
	send := func(q moveQuestion, transfer func(io.ReadWriter, *moveReply) error) error {
		s, err := open()
		if err != nil {
			return err
		}
		defer s.Close()
		defer context.AfterFunc(ctx, func() { s.Close() })()
		var reply moveReply
		if err := errors.Join(move.Write(s, &q), move.Read(s, &reply)); err != nil {
			return err
		}
		if reply.Error != "" {
			return &move.Refusal{Text: reply.Error}
		}
		return transfer(s, &reply)
	}
	// The queue goes first, because it may still deliver to the mailboxes.
	failure := send(moveQuestion{Kind: askTwinQueue}, func(s io.ReadWriter, _ *moveReply) error { return v.sendQueue(ctx, move.NewConn(s)) })
	for _, u := range v.Company.State().Users() {
		_, isSent := v.sentAsTwin.Load(u.Mailbox)
		if isSent || !v.Store.Mail().Has(u.Mailbox) || v.IsIncomingCopy(u.Mailbox) || ctx.Err() != nil {
			continue
		}
		err := send(moveQuestion{Kind: askTwinMailbox, Mailbox: u.Mailbox}, func(s io.ReadWriter, reply *moveReply) error {
			box, err := v.Store.Mail().Mailbox(u.Mailbox)
			if err != nil || reply.Takeover == nil { // the user has been deleted
				return err
			}
			if _, err := v.sendOld(ctx, move.NewConn(s), box, reply, func(int, int64, int64) {}); err != nil {
				return err
			}
			return v.Outbox.SendUnsent(s, u.Mailbox)
		})
		if err != nil {
			v.Release(u.Mailbox)
			failure = cmp.Or(failure, fmt.Errorf("%s: %w", u.Address, err))
			continue
		}
		v.sentAsTwin.Store(u.Mailbox, true)
	}
	return cmp.Or(failure, ctx.Err())
}

// sendQueue sends each message and waits for its confirmation.
func (v *Mover) sendQueue(ctx context.Context, c *move.Conn) error {
	err := v.Store.Queue().Export(ctx, func(t *queue.Transfer, body transport.Body) error {
		content, err := body.Open()
		if err != nil {
			return err
		}
		defer content.Close()
		if err := errors.Join(c.Write(t), c.WriteBody(content)); err != nil {
			return err
		}
		var reply moveReply
		if err := c.Read(&reply); err != nil || reply.Error == "" {
			return err
		}
		return &move.Refusal{Text: reply.Error}
	})
	if err != nil {
		return fmt.Errorf("transfer the queue: %w", err)
	}
	return nil
}

// ServeTwin passes a stream of HandOverAsTwin on to the office that takes its mail. The caller has checked that it comes
// from a machine with the former key of office.
func (v *Mover) ServeTwin(ctx context.Context, office mesh.NodeID, twin io.ReadWriteCloser) error {
	defer context.AfterFunc(ctx, func() { twin.Close() })()
	var q moveQuestion
	if err := move.Read(twin, &q); err != nil {
		return nil // it has only asked about the choice
	}
	if q.Kind != askTwinMailbox && q.Kind != askTwinQueue {
		return move.Write(twin, &moveReply{Error: "unknown request"})
	}
	q.Home = office
	to := office
	if u, ok := v.Company.State().UserByMailbox(q.Mailbox); ok && u.Deleted == 0 {
		to = u.Home
	}
	if to == v.Offices.Self() {
		return v.takeFromTwin(ctx, twin, q)
	}
	s, err := v.dial(ctx, to, link.Bulk)
	if err != nil {
		return errors.Join(err, move.Write(twin, &moveReply{Error: v.Company.State().NodeName(to) + " is unreachable"}))
	}
	defer s.Close()
	defer endWith(ctx, s)()
	if err := move.Write(s, &q); err != nil {
		return err
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	defer twin.Close()
	wg.Go(func() {
		io.Copy(s, twin) // the ends report errors
		s.CloseWrite()
	})
	io.Copy(twin, s)
	return nil
}

// takeFromTwin receives a stream of HandOverAsTwin. The sender awaits an answer after each stage, so no buffer holds part of the next.
func (v *Mover) takeFromTwin(ctx context.Context, s io.ReadWriter, q moveQuestion) error {
	state := v.Company.State()
	c := move.NewConn(s)
	refuse := func(err error) error { return errors.Join(err, c.Write(&moveReply{Error: err.Error()})) }
	choice := twins.Setting(q.Home).Get(state)
	if choice.Stage != twins.Accepted {
		return refuse(errors.New("the recovery is not known at the receiving office yet"))
	}
	if q.Kind == askTwinQueue && q.Home == v.Offices.Self() {
		return v.takeQueue(ctx, c)
	}
	u, ok := state.UserByMailbox(q.Mailbox)
	isTrusted := q.Home == v.Offices.Self() || v.Offices.IsCandidate(q.Home)
	switch {
	case !ok:
		return refuse(errors.New("the user is unknown at that office"))
	case u.Deleted != 0:
		return c.Write(&moveReply{})
	case u.Home != v.Offices.Self():
		return refuse(errHomesDiffer)
	case !isTrusted && !slices.Contains(u.Before, q.Home):
		return refuse(errNotFormerHome)
	}
	v.merging.Lock()
	defer v.merging.Unlock()
	box, end, err := v.beginMerge(ctx, u.Mailbox, 0)
	if err != nil {
		return refuse(err)
	}
	defer end()
	// Version names the rows with the handover's progress. A time is far above the home versions that name the others.
	record := takeover.Record{From: q.Home, Version: uint64(choice.At), AsOf: choice.At - recoverableSeconds, Position: noSharedPosition()}
	if err := c.Write(&moveReply{Takeover: &record}); err != nil {
		return err
	}
	if err := v.acceptHandover(ctx, c, box, &separation{Record: record}); err != nil {
		return err
	}
	return v.Outbox.ReceiveUnsent(ctx, s, q.Home, isTrusted)
}

// takeQueue receives what sendQueue sends, until the stream ends.
func (v *Mover) takeQueue(ctx context.Context, c *move.Conn) error {
	for {
		if err := c.Write(&moveReply{}); err != nil {
			return err
		}
		var t queue.Transfer
		if err := c.Read(&t); err != nil {
			return nil // the sender knows whether it has finished
		}
		if err := v.takeQueued(ctx, c, &t); err != nil {
			return errors.Join(err, c.Write(&moveReply{Error: err.Error()}))
		}
	}
}

func (v *Mover) takeQueued(ctx context.Context, c *move.Conn, t *queue.Transfer) error {
	if err := v.Store.Journal().Admit(ctx, t.SizeBytes); err != nil {
		return errors.Join(err, c.ReadBody(io.Discard, t.SizeBytes)) // the sender reads a refusal only after it has written
	}
	body := v.Store.Journal().NewDraft()
	defer body.Discard()
	if err := c.ReadBody(body, t.SizeBytes); err != nil {
		return err
	}
	if err := body.Seal(ctx); err != nil {
		return err
	}
	return v.Store.Queue().Import(ctx, t, body)
}
