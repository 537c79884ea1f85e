package mailstore

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"

	"posthouse/mailstore/log"
	"posthouse/mailstore/mime"
	"posthouse/mesh"
	"posthouse/transport"
)

// SharedBodies stores the offered bodies of one exchange with a home, each once for all replicas from that home. The
// caller passes each Update to Share, calls Add for the bodies that Share returns and then Flush, and only then
// continues the updates. It calls Close after them. Only those updates may run concurrently.
type SharedBodies struct {
	s     *Store
	home  mesh.NodeID
	bySum map[[sha256.Size]byte]*sharedBody // by the sum that the home claims

	pending      []pendingBody
	pendingBytes int64
	err          error // why a body could not be stored
}

// sharedBody is a pinned content record, or zero if the body has not been stored.
type sharedBody struct {
	ref  log.Ref
	size int64
	key  claimKey
}

type pendingBody struct {
	body      *sharedBody
	draft     *log.Draft
	structure []byte
}

// NewSharedBodies returns the SharedBodies for an exchange with an authenticated home.
func (s *Store) NewSharedBodies(home mesh.NodeID) *SharedBodies {
	return &SharedBodies{s: s, home: home, bySum: map[[sha256.Size]byte]*sharedBody{}}
}

// key returns the name under which a body is remembered. It depends on the home, so that an office can refer only to
// what it has sent itself. It has the form of a delivery's key, so that every version lets its rows expire.
func (b *SharedBodies) key(sum [sha256.Size]byte) claimKey {
	key := sha256.Sum256(fmt.Appendf(nil, "body %d %x", uint64(b.home), sum))
	return claimKey{transport.MessageID(key[:16]), mesh.MailboxID(key[16:])}
}

// Share removes the offered messages from u.Missing. It returns the indexes of those whose bodies are neither stored
// nor requested yet, in ascending order.
func (b *SharedBodies) Share(u *Update) (wanted []int) {
	u.bodies = b
	u.Missing = slices.DeleteFunc(u.Missing, func(i int) bool {
		m := &u.d.Messages[i]
		if !u.canShare(m) {
			return false
		}
		body := b.bySum[m.Offer.Sum]
		if body == nil {
			body = &sharedBody{key: b.key(m.Offer.Sum)}
			if b.bySum[m.Offer.Sum] = body; !b.s.pinBody(body) {
				wanted = append(wanted, i)
			}
		}
		u.shared[i] = body
		return true
	})
	return wanted
}

// pinBody looks a body up by its key, and pins it if it is intact.
func (s *Store) pinBody(body *sharedBody) bool {
	var m msg
	row, ok, err := s.j.View().Get(dedupeKey(body.key))
	if err != nil || !ok || m.parse(0, row) != nil || !s.j.Pin(m.ref()) {
		return false
	}
	found := sharedBody{ref: m.ref(), size: m.size, key: body.key}
	if _, err := s.structureOf(&found); err != nil {
		s.j.Unpin(m.ref())
		return false
	}
	*body = found
	return true
}

// structureOf returns a shared body's structure in its stored form. Parsing reads all of the body, and so finds damage.
func (s *Store) structureOf(body *sharedBody) ([]byte, error) {
	key := bodyCacheKey{seq: body.ref.Seq, size: body.size}
	if encoded, ok := s.structures.get(key); ok {
		return encoded, nil
	}
	text, err := s.j.BodyOfSize(body.ref, body.size).Open()
	if err != nil {
		return nil, err
	}
	defer text.Close()
	structure, err := mime.Parse(text, body.size)
	if err != nil {
		return nil, err
	}
	encoded, err := structure.MarshalBinary()
	if err == nil {
		s.structures.put(key, encoded)
	}
	return encoded, err
}

// Add stores the body of a message that Share returned, and takes ownership of the sealed draft. Later exchanges find
// the body by the sum of these bytes, whatever the home has claimed.
func (b *SharedBodies) Add(ctx context.Context, m *DeltaMessage, draft *log.Draft, structure *mime.Structure) {
	sum, sumErr := Sum(draft)
	encoded, err := structure.MarshalBinary()
	if err = cmp.Or(sumErr, err); err != nil {
		draft.Discard()
		b.Fail(err)
		return
	}
	body := b.bySum[m.Offer.Sum]
	body.key = b.key(sum)
	b.pending = append(b.pending, pendingBody{body, draft, encoded})
	if b.pendingBytes += draft.Size() + int64(len(encoded)); len(b.pending) >= updateEntries || b.pendingBytes >= updateBytes {
		b.Flush(ctx)
	}
}

// Fail records why a body is left out. The updates that need a body that is left out fail.
func (b *SharedBodies) Fail(err error) { b.err = cmp.Or(b.err, err) }

// Flush writes the bodies that were added. They must be in the log before a record can name their place.
func (b *SharedBodies) Flush(ctx context.Context) {
	if len(b.pending) == 0 {
		return
	}
	defer b.discardPending()
	var entries []log.Entry
	for _, p := range b.pending {
		r := contentRecord{Version: recordVersion, ID: p.body.key.id, Mailbox: p.body.key.mailbox, Time: b.s.opt.Now().Unix()}
		entries = append(entries, log.Entry{Kind: log.KindContent, Meta: encode(&r), Body: p.draft})
	}
	err := b.s.j.Admit(ctx, b.pendingBytes)
	if err != nil {
		b.Fail(err)
		return
	}
	ticket := b.s.j.Append(entries...)
	if err := ticket.Applied(ctx); err != nil {
		b.Fail(err)
		return
	}
	for i, p := range b.pending {
		b.s.structures.put(bodyCacheKey{seq: ticket.First() + uint64(i), size: p.draft.Size()}, p.structure)
		b.s.pinBody(p.body)
	}
}

func (b *SharedBodies) discardPending() {
	for _, p := range b.pending {
		p.draft.Discard()
	}
	b.pending, b.pendingBytes = nil, 0
}

// Close unpins the bodies, and discards those that were not written.
func (b *SharedBodies) Close() {
	b.discardPending()
	for _, body := range b.bySum {
		if !body.ref.IsZero() {
			b.s.j.Unpin(body.ref)
		}
	}
}

// applyContent remembers a shared body. The rows do not keep the record live.
func (s *Store) applyContent(rec log.Record, b *batch) error {
	if len(rec.Meta) == 0 { // compaction has rewritten it
		return nil
	}
	var r contentRecord
	if err := decode(rec.Meta, &r); err != nil {
		return err
	}
	key, day, m := claimKey{r.ID, r.Mailbox}, uint32(max(r.Time, 0)/secondsPerDay), msg{size: rec.BodySize}
	m.setRef(rec.Ref)
	b.Put(dedupeKey(key), m.row())
	b.Put(dayKey(day, key), []byte{rowVersion})
	s.noteHistory(day)
	return nil
}

// canShare reports whether a DELIVER record can store a missing message.
func (u *Update) canShare(m *DeltaMessage) bool {
	// A repair must not depend on a body that may be damaged. The record's date also ages the delivery history, so only a
	// small difference between the clocks is harmless.
	if m.Offer == nil || m.Offer.Delivered.IsZero() || u.d.IsCheck || m.Received > u.mb.s.opt.Now().Unix()+secondsPerDay {
		return false
	}
	if m.DeletedOn == 0 {
		return true
	}
	// A deleted message passes through its former place, which must exist and be free. It is added before the folder's
	// end, so the folder must stay loaded.
	_, isTaken := slices.BinarySearchFunc(u.d.Messages, m, func(x DeltaMessage, m *DeltaMessage) int {
		return cmp.Or(cmp.Compare(x.DeletedOn, 0), cmp.Compare(x.Folder, m.Folder), cmp.Compare(x.UID, m.UID))
	})
	f, err := u.mb.Numbered(m.Folder)
	if err != nil || isTaken {
		return false
	}
	u.mb.mu.Lock()
	defer u.mb.mu.Unlock()
	return u.keepLoaded(f) == nil
}

// addShared adds a message as a delivery of a shared body, followed by its flags and its deletion, if any.
func (u *Update) addShared(ctx context.Context, m *DeltaMessage, body *sharedBody) error {
	if body.ref.IsZero() {
		return cmp.Or(u.bodies.err, errors.New("the shared body of a message is missing"))
	}
	structure, err := u.mb.s.structureOf(body)
	if err == nil {
		err = u.writeIfFull(ctx) // so that write does not split the following records
	}
	if err != nil {
		return err
	}
	created, mod := cmp.Or(m.Created, m.ModSeq), m.ModSeq
	if m.DeletedOn != 0 {
		mod = u.deletionModSeq(m.Folder)
		created = mod
	}
	u.entries = append(u.entries, log.Entry{Kind: log.KindDeliver, Meta: encode(&deliverRecord{
		Version: recordVersion, ID: m.Offer.Delivered, Source: &body.ref, Size: body.size, Time: m.Received, Structure: structure,
		Copies: []placed{{Mailbox: u.mb.id, Folder: m.Folder, UID: m.UID, ModSeq: created}}})})
	u.size += int64(len(structure))
	u.delivered[m.Offer.Delivered] = true
	if m.System != 0 || len(m.allKeywords()) > 0 || mod != created {
		u.setFlags(m.Folder, []UID{m.UID}, mod, bits(m.System), m.allKeywords())
	}
	if m.DeletedOn != 0 {
		u.entries = append(u.entries, u.mb.s.keepRows(u.mb.id, safeguardMark, u.Untrusted, messageKey(u.mb.id, m.Folder, m.UID))...)
		u.expunge(m.Folder, []UID{m.UID}, mod, m.DeletedOn)
	}
	return nil
}
