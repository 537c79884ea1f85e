package mailstore

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"

	"posthouse/mailstore/journal"
	"posthouse/mailstore/log"
	"posthouse/transport"
)

// After a failover, the new home adopts the messages that only the former home had. Each has an ID that is
// remembered like that of a delivery, so it is stored once, however often and by whichever way it arrives.

// Origin identifies a message across offices. Its copies in other folders have the same Origin.
type Origin struct {
	// ID is that of the delivery if IsDelivery is true. Otherwise it is derived from the log record in
	// which the message was first stored.
	ID         transport.MessageID
	IsDelivery bool
}

// adoptedRecord is the appendRecord of a message that another office stored first: an adopted, moved or replicated one.
type adoptedRecord struct {
	appendRecord
	Origin *transport.MessageID `cbor:"13,keyasint,omitempty"` // the Origin.ID at the former home
}

// Origin returns the origin of a message, or ErrExpunged.
func (f *Folder) Origin(uid UID) (Origin, error) {
	_, ref, err := f.locate(uid)
	if err != nil {
		return Origin{}, err
	}
	return f.mb.origin(ref)
}

// Origin returns the origin of a deleted message.
func (d *DeletedMessage) Origin() (Origin, error) { return d.mb.origin(d.ref) }

// Record returns the number of the record that holds the message, like Info.Record.
func (d *DeletedMessage) Record() uint64 { return d.ref.Seq }

func (mb *Mailbox) origin(ref log.Ref) (Origin, error) {
	rec, err := mb.s.j.Record(ref)
	if err != nil {
		return Origin{}, err
	}
	if rec.Kind == log.KindDeliver {
		delivered, err := DecodeDelivered(rec.Meta)
		return Origin{ID: delivered.ID, IsDelivery: true}, err
	}
	var r adoptedRecord
	if err := decode(rec.Meta, &r); err != nil {
		return Origin{}, err
	}
	if r.Origin != nil {
		return Origin{ID: *r.Origin}, nil
	}
	sum := sha256.Sum256(fmt.Appendf(nil, "origin %s %d %d %d %d", mb.id, ref.Seq, ref.CRC, r.Size, r.Time))
	return Origin{ID: transport.MessageID(sum[:len(transport.MessageID{})])}, nil
}

// AddDeleted makes the recoverable deleted messages of a mailbox known.
func (c *Copies) AddDeleted(mb *Mailbox) error {
	deleted, err := mb.Deleted()
	if err != nil {
		return err
	}
	if c.have == nil {
		c.have = map[stamp][]func() ([32]byte, error){}
	}
	for _, d := range deleted {
		s := stamp{d.Info.Received.Unix(), d.Info.Size}
		c.have[s] = append(c.have[s], func() ([32]byte, error) {
			m, err := d.Message()
			if err != nil {
				return [32]byte{}, err
			}
			return Sum(m.Body)
		})
	}
	return nil
}

// Adoption is a message for Adopt.
type Adoption struct {
	AppendMessage
	// ID is the Origin.ID of the message at the former home.
	ID transport.MessageID
	// Folders each get a copy. If there are none, the message becomes recoverable deleted mail of today.
	Folders []*Folder
}

// adoption is an Adoption whose ID the caller has claimed.
type adoption struct {
	*Adoption
	record adoptedRecord
	claim  *claim
}

// Adopt adds the messages for which Store.Delivered is false, and makes it true in the same write. It ignores the
// quota, and the folders' limit of keywords. When it returns nil, all messages are or were
// in the mailbox. The caller discards the drafts afterward.
func (mb *Mailbox) Adopt(ctx context.Context, messages []Adoption) error {
	all, size := make([]adoption, len(messages)), int64(0)
	for i := range messages {
		m := &messages[i]
		if m.ID.IsZero() {
			return errors.New("a message to adopt has no ID")
		}
		system, keywords, err := splitFlags(m.Flags)
		if err != nil {
			return err
		}
		structure, err := m.Structure.MarshalBinary()
		if err != nil {
			return fmt.Errorf("structure of message %s: %w", m.ID, err)
		}
		record := appendRecord{Version: recordVersion, Mailbox: mb.id, System: system, Keywords: keywords,
			Size: m.Draft.Size(), Time: m.Received.Unix(), Structure: structure}
		all[i] = adoption{Adoption: m, record: adoptedRecord{appendRecord: record, Origin: &m.ID}}
		size += m.Draft.Size() + int64(len(structure)) + 512
	}
	if err := mb.s.j.Admit(ctx, size); err != nil {
		return err
	}
	claimed, others, err := mb.claimAdoptions(all)
	if err == nil && len(claimed) > 0 {
		err = mb.writeAdoptions(ctx, claimed)
	}
	if err != nil {
		return fmt.Errorf("adopt messages in %s: %w", mb.id, err)
	}
	for _, c := range others {
		switch <-c.decided; {
		case c.ticket != nil:
			if err := c.ticket.Applied(ctx); err != nil {
				return err
			}
		case !c.before:
			return fmt.Errorf("a simultaneous delivery of message %s failed", c.key.id)
		}
	}
	return nil
}

// claimAdoptions returns the messages to write, and the claims of those that are being delivered right now.
func (mb *Mailbox) claimAdoptions(all []adoption) (claimed []adoption, others []*claim, err error) {
	for _, a := range all {
		c, isFirst := mb.s.claims.claim(claimKey{a.ID, mb.id})
		if !isFirst {
			others = append(others, c)
			continue
		}
		wasDelivered, err := mb.s.wasDelivered(c.key)
		if wasDelivered {
			mb.s.claims.drop(c)
			continue
		}
		a.claim = c
		claimed = append(claimed, a)
		if err != nil {
			mb.abandonAdoptions(claimed)
			return nil, nil, err
		}
	}
	return claimed, others, nil
}

func (mb *Mailbox) abandonAdoptions(claimed []adoption) {
	for _, a := range claimed {
		mb.s.claims.abandon(a.claim)
	}
}

func (mb *Mailbox) writeAdoptions(ctx context.Context, claimed []adoption) error {
	ticket, effects, err := mb.startAdoptions(claimed)
	if err != nil {
		mb.abandonAdoptions(claimed)
		return err
	}
	for _, a := range claimed {
		mb.s.claims.reserved(a.claim, ticket)
	}
	if err = ticket.Applied(ctx); err != nil {
		mb.s.undoIfRefused(ctx, ticket, func() {
			mb.mu.Lock()
			for i, effect := range effects {
				mb.undoRecord(ticket.First()+uint64(i), effect)
			}
			mb.mu.Unlock()
			for _, a := range claimed {
				mb.s.claims.withdraw(a.claim)
			}
		})
	}
	return err
}

// startAdoptions appends all records in one group, so a message and its ID survive a crash together.
func (mb *Mailbox) startAdoptions(claimed []adoption) (*journal.Ticket, []*recordEffect, error) {
	mb.mu.Lock()
	defer mb.mu.Unlock()
	if !mb.exists || mb.removing || !mb.s.IsWritable(mb.id) {
		return nil, nil, ErrNotHome
	}
	var entries []log.Entry
	var effects []*recordEffect
	for _, a := range claimed {
		added, addedEffects, err := mb.placeAdoption(&a)
		if err != nil {
			return nil, nil, err
		}
		remembered := deliverRecord{Version: recordVersion, ID: a.ID, Time: mb.s.opt.Now().Unix(), Copies: []placed{{Mailbox: mb.id}}}
		entries = append(append(entries, added...), log.Entry{Kind: log.KindDeliver, Meta: encode(&remembered)})
		effects = append(append(effects, addedEffects...), &recordEffect{})
	}
	ticket := mb.s.j.Append(entries...)
	mb.lastChange = ticket
	for i, effect := range effects {
		mb.addPending(ticket.First()+uint64(i), effect)
	}
	return ticket, effects, nil
}

// placeAdoption returns the records that store one message. mb.mu is held.
func (mb *Mailbox) placeAdoption(a *adoption) (entries []log.Entry, effects []*recordEffect, err error) {
	r := &a.record
	if len(a.Folders) == 0 {
		// The ID replaces the folder and the UID, which a message deleted here may have too.
		key := deletedKey(mb.id, mb.s.today(), 0, 0)[len(deletedPrefix(mb.id)):]
		sum := sha256.Sum256(a.ID[:])
		copy(key[4:], sum[:])
		r.Deleted, r.Keywords = adoptedKey(key), nil
		return []log.Entry{{Kind: log.KindAppend, Meta: encode(r), Body: a.Draft}}, []*recordEffect{{}}, nil
	}
	if slices.ContainsFunc(a.Folders, func(f *Folder) bool { return f.removed || f.removing }) {
		return nil, nil, ErrNoFolder
	}
	f := a.Folders[0]
	if r.UID, err = f.reserveUIDs(1); err != nil {
		return nil, nil, err
	}
	r.Folder, r.ModSeq = f.id, f.reserveMod()
	entries = []log.Entry{{Kind: log.KindAppend, Meta: encode(r), Body: a.Draft}}
	effects = []*recordEffect{{reserved: r.Size, folders: [2]*Folder{f}}}
	for _, to := range a.Folders[1:] {
		first, err := to.reserveUIDs(1)
		if err != nil {
			return nil, nil, err
		}
		copies, copyEffects := f.copy([]UID{r.UID}, &target{id: to.id, folder: to, next: first, mod: to.nextMod}, false, nil)
		entries, effects = append(entries, copies...), append(effects, copyEffects...)
	}
	return entries, effects, nil
}
