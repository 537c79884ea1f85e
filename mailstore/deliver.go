package mailstore

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"posthouse/mailstore/journal"
	"posthouse/mailstore/log"
	"posthouse/mailstore/mime"
	"posthouse/mesh"
	"posthouse/mesh/panics"
	"posthouse/transport"
)

// Delivery is one message for one or more mailboxes of this node.
type Delivery struct {
	Envelope transport.Envelope
	// Rcpts must have Mailbox set. A mailbox gets at most one copy per Envelope.ID, however often it is delivered.
	Rcpts []transport.Recipient
	// Places has the destination of each recipient's copy; nil: INBOX for all.
	Places []Place
	// Exactly one of these is set: Source for a message that is already in the log (the queue's ACCEPT record), or
	// Draft for one that is stored with this delivery.
	Source log.Ref
	Draft  *log.Draft
	// Structure is the parsed body. It is not modified.
	Structure *mime.Structure
	// LegSeq is the queue's leg that this delivery ends, or 0.
	LegSeq uint64
	// Trace holds this hop's header fields, such as Received, with CRLF line ends. They precede the message's own. It
	// may be empty.
	Trace []byte
	// IgnoresQuota delivers the message to full mailboxes too. It is for small notices.
	IgnoresQuota bool
}

// Place determines where and how one recipient's copy is stored.
type Place struct {
	// Use selects a folder, such as `\Junk`. If it is "" or no folder has it, the copy goes to INBOX.
	Use SpecialUse
	// Folders overrides Use: each of them that exists gets a copy. If none exists, Use applies.
	Folders []string
	// Flags are the initial flags. Keywords are accepted as with FlagChange.AllowsExcess.
	Flags []Flag
	// Done means that the message was already processed, so no copy is stored.
	Done bool
	// Refusal, if not nil, is the recipient's result, and no copy is stored. Other recipients are not affected.
	Refusal *transport.Fault
}

// IsDefault reports whether p is the default: the message goes to INBOX without flags.
func (p *Place) IsDefault() bool {
	return p.Use == "" && len(p.Folders) == 0 && len(p.Flags) == 0 && !p.Done && p.Refusal == nil
}

func (d *Delivery) place(rcpt int) Place {
	if rcpt < len(d.Places) {
		return d.Places[rcpt]
	}
	return Place{}
}

// Deliver stores the message in each recipient's mailbox, and returns one result per recipient once it is on disk and
// visible: Delivered (also for a repeat), Deferred 4.2.2 if over quota, Failed 5.2.3 if the message alone exceeds the
// quota, or Moved if the mailbox is not here. All copies are written atomically. A mailbox assigns UIDs in the order of
// the calls.
func (s *Store) Deliver(ctx context.Context, d *Delivery) ([]transport.Result, error) {
	p, err := s.StartDelivery(ctx, d)
	if err != nil {
		return nil, err
	}
	return p.Applied(ctx)
}

// Pending is a delivery that has its place in the log, but must not be acknowledged yet.
type Pending struct {
	s       *Store
	results []transport.Result
	ticket  *journal.Ticket // nil: nothing was written
	repeats []repeat        // duplicates of deliveries in progress
	in      []pendingCopy   // the recipients that get a copy
	after   []pendingRecord // initial flags and additional copies
	undo    sync.Once
}

// pendingRecord is a record that follows the DELIVER records in their group.
type pendingRecord struct {
	mb    *Mailbox
	entry log.Entry
	act   *recordEffect
}

type repeat struct {
	rcpt  int
	claim *claim
}

// StartDelivery is the first half of Deliver. It fixes the delivery's place in the log without waiting for the disk, so
// consecutive deliveries keep their order and share a sync. It blocks only on the log's backpressure. After an error,
// nothing was written and the caller still owns the draft.
func (s *Store) StartDelivery(ctx context.Context, d *Delivery) (*Pending, error) {
	body, err := s.bodyOf(d)
	if err != nil {
		return nil, err
	}
	structure, err := d.Structure.MarshalBinary()
	if err != nil {
		return nil, fmt.Errorf("structure of message %s: %w", d.Envelope.ID, err)
	}
	rec := deliverRecord{
		Version: recordVersion, ID: d.Envelope.ID, LegSeq: d.LegSeq,
		Prefix: append(returnPath(d.Envelope.From), d.Trace...), Time: s.opt.Now().Unix(),
		Structure: structure, Trace: countReceived(d.Trace), Received: d.Envelope.ReceivedUnix,
	}
	if d.Draft == nil {
		rec.Source = new(d.Source)
	}
	switch root := d.Structure.Root; {
	case root == nil:
		rec.Size = compose(body, rec.Prefix, nil).Size()
	case d.Structure.Clean: // nothing to cut and the size is known, so the body is not read
		rec.Size = int64(len(rec.Prefix)) + root.End
	default:
		h, err := readHeader(body, root.Body)
		if err != nil {
			return nil, fmt.Errorf("read header of message %s: %w", d.Envelope.ID, err)
		}
		rec.Cuts = foreignReturnPaths(h, int64(len(h)) == root.Body)
		rec.Size = compose(body, rec.Prefix, rec.Cuts).Size()
	}
	admit := int64(len(rec.Structure)) + 512
	if d.Draft != nil {
		admit += d.Draft.Size()
	}
	if err := s.j.Admit(ctx, admit); err != nil {
		return nil, err
	}

	p := &Pending{s: s, results: make([]transport.Result, len(d.Rcpts))}
	todo, err := s.claimAll(d, p)
	if err != nil {
		return nil, err
	}
	s.reserve(d, &rec, todo, p)
	for _, r := range p.repeats {
		<-r.claim.decided // its owner decides without waiting for other claims
		if r.claim.ticket == nil && !r.claim.before {
			p.results[r.rcpt] = resultAgain
		}
	}
	return p, nil
}

func (s *Store) bodyOf(d *Delivery) (transport.Body, error) {
	switch {
	case d.Envelope.ID.IsZero():
		return nil, errors.New("delivery without a message id")
	case d.Structure == nil:
		return nil, errors.New("delivery without a structure")
	case len(d.Trace) > 0 && (!bytes.HasSuffix(d.Trace, []byte("\r\n")) || bytes.Contains(d.Trace, []byte("\r\n\r\n"))):
		return nil, errors.New("delivery with trace fields that do not end as a line")
	case d.Draft != nil && d.Source.IsZero():
		return d.Draft, nil
	case d.Draft == nil && !d.Source.IsZero():
		return s.j.Body(d.Source), nil
	}
	return nil, errors.New("delivery wants one of draft and source")
}

func countReceived(trace []byte) (n int) {
	for line := range bytes.Lines(trace) {
		if name, _, ok := bytes.Cut(line, []byte(":")); ok && bytes.EqualFold(name, []byte("Received")) {
			n++
		}
	}
	return n
}

// pendingCopy is a recipient that may get a copy.
type pendingCopy struct {
	rcpt   int
	mb     *Mailbox
	claim  *claim
	quota  int64
	folder *Folder // that gets the copy
	act    *recordEffect
}

// placed returns the folder for a copy, or nil if the mailbox is gone, and the folders for additional copies. mb.mu is
// held.
func (mb *Mailbox) placed(p Place) (found *Folder, more []*Folder) {
	for _, name := range p.Folders {
		name, err := FolderName(name)
		f := mb.names[name]
		if err == nil && f != nil && !f.removing && !slices.Contains(more, f) {
			more = append(more, f)
		}
	}
	if len(more) > 0 {
		return more[0], more[1:]
	}
	found = mb.folders[inboxID]
	if p.Use != "" {
		for _, f := range mb.folders {
			if f.use == p.Use && !f.removed && !f.removing && (found.use != p.Use || f.id < found.id) {
				found = f
			}
		}
	}
	return found, nil
}

// finish adds the records that set a copy's flags and copy it to more folders. Like a user's copies, those may exceed
// the quota. mb.mu is held.
func (p *Pending) finish(mb *Mailbox, f *Folder, uid UID, flags []Flag, more []*Folder) {
	add := func(entries []log.Entry, acts []*recordEffect) {
		for i := range entries {
			p.after = append(p.after, pendingRecord{mb, entries[i], acts[i]})
		}
	}
	if sys, words, err := splitFlags(flags); err == nil && len(flags) > 0 {
		add([]log.Entry{{Kind: log.KindFlags, Meta: encode(&flagsRecord{
			Version: recordVersion, Mailbox: mb.id, Folder: f.id, ModSeq: f.reserveMod(), Op: FlagsAdd, System: sys, Keywords: words,
			UIDs: packUIDs([]UID{uid}),
		})}}, []*recordEffect{{folders: [2]*Folder{f}}})
	}
	for _, to := range more {
		if uint64(to.nextUID) < 1<<32-2 {
			add(f.copy([]UID{uid}, &target{id: to.id, folder: to, next: to.nextUID, mod: to.nextMod}, false, nil))
		}
	}
}

// claimAll claims the recipients whose mailbox is here and has not had the message, and returns them ordered by
// mailbox. It sets the results of the others.
func (s *Store) claimAll(d *Delivery, p *Pending) (list []pendingCopy, err error) {
	defer panics.Abort()
	abandon := func() {
		for _, t := range list {
			s.claims.abandon(t.claim)
		}
	}
	mine := make(map[*Mailbox]*claim, len(d.Rcpts))
	for i := range d.Rcpts {
		id := d.Rcpts[i].Mailbox
		mb, err := s.resident(id)
		if err != nil {
			abandon()
			return nil, err
		}
		if id.IsZero() || !mb.isPresent() {
			p.results[i] = s.moved(id)
			continue
		}
		if refusal := d.place(i).Refusal; refusal != nil {
			p.results[i] = refusal.Result("")
			continue
		}
		p.results[i] = resultDelivered
		if d.place(i).Done {
			continue
		}
		if c := mine[mb]; c != nil { // listed twice
			p.repeats = append(p.repeats, repeat{i, c})
			continue
		}
		c, first := s.claims.claim(claimKey{d.Envelope.ID, id})
		if !first {
			p.repeats = append(p.repeats, repeat{i, c})
			continue
		}
		before, err := s.wasDelivered(c.key)
		if err != nil {
			s.claims.abandon(c)
			abandon()
			return nil, err
		}
		if before { // even if the mailbox has moved since: the earlier reply was lost
			s.claims.drop(c)
			continue
		}
		if s.livesElsewhere(id) {
			s.claims.abandon(c)
			p.results[i] = s.moved(id)
			continue
		}
		mine[mb] = c
		t := pendingCopy{rcpt: i, mb: mb, claim: c}
		if !d.IgnoresQuota {
			t.quota = mb.Quota()
		}
		list = append(list, t)
	}
	slices.SortFunc(list, func(a, b pendingCopy) int { return bytes.Compare(a.mb.id[:], b.mb.id[:]) })
	return list, nil
}

var (
	resultDelivered = transport.Result{Outcome: transport.Delivered, Code: 250, Enhanced: "2.1.5", Text: "Delivered"}
	resultFull      = transport.Result{Outcome: transport.Deferred, Code: 452, Enhanced: "4.2.2", Text: "Mailbox full"}
	resultMany      = transport.Result{Outcome: transport.Deferred, Code: 452, Enhanced: "4.5.3", Text: "Too many recipients at once"}
	resultAgain     = transport.Result{Outcome: transport.Deferred, Code: 451, Enhanced: "4.3.0",
		Text: "Another delivery of this message failed, try again"}
)

// livesElsewhere reports whether a mailbox has another home, or none because its user was deleted. The sender then
// routes the message again, and bounces it if there is no recipient.
func (s *Store) livesElsewhere(id mesh.MailboxID) bool {
	if s.opt.Home == nil {
		return false
	}
	home, _ := s.opt.Home(id)
	return home != s.opt.Self
}

func (s *Store) moved(id mesh.MailboxID) transport.Result {
	r := transport.Result{Outcome: transport.Moved, Code: 451, Enhanced: "4.4.0", Text: "Mailbox is not hosted at this office"}
	if s.opt.Home != nil {
		r.Home, r.Version = s.opt.Home(id)
	}
	if s.Held(id) {
		r.Text = "Mailbox is being moved to another office, try again in a moment"
	}
	return r
}

// reserve assigns each mailbox's UID and appends the records. It holds all mailbox locks at once, taken in ID order, so
// that UID order matches log order in every mailbox.
func (s *Store) reserve(d *Delivery, rec *deliverRecord, list []pendingCopy, p *Pending) {
	defer panics.Abort()
	for _, t := range list {
		t.mb.mu.Lock()
	}
	var entries []log.Entry
	for _, t := range list {
		place := d.place(t.rcpt)
		f, more := t.mb.placed(place)
		switch {
		case f == nil || t.mb.removing || s.Held(t.mb.id) || s.livesElsewhere(t.mb.id): // changed since claimAll
			p.results[t.rcpt] = s.moved(t.mb.id)
		case len(p.in) >= copiesPerRecord && d.Draft != nil:
			p.results[t.rcpt] = resultMany
		case t.quota > 0 && rec.Size > t.quota:
			p.results[t.rcpt] = transport.Result{Outcome: transport.Failed, Code: 552, Enhanced: "5.2.3",
				Text: fmt.Sprintf("The message is larger than the mailbox quota of %d MB", t.quota>>20)}
		case !t.mb.room(rec.Size, t.quota):
			p.results[t.rcpt] = resultFull
			if s.refused.add(t.mb.id, rec.Size, t.mb.isFull(t.quota)) {
				s.opt.FullChanged()
			}
		default:
			uid, err := f.reserveUIDs(1)
			if err != nil {
				p.results[t.rcpt] = resultFull
				break
			}
			rec.Copies = append(rec.Copies, placed{Mailbox: t.mb.id, Folder: f.id, UID: uid, ModSeq: f.reserveMod()})
			t.folder = f
			p.in = append(p.in, t)
			p.finish(t.mb, f, uid, place.Flags, more)
			continue
		}
		s.claims.abandon(t.claim)
	}
	for part := range slices.Chunk(rec.Copies, copiesPerRecord) {
		r := *rec
		r.Copies = part
		entries = append(entries, log.Entry{Kind: log.KindDeliver, Meta: encode(&r), Body: d.Draft, Decoded: &r})
	}
	delivering := len(entries)
	for _, r := range p.after {
		entries = append(entries, r.entry)
	}
	if len(entries) > 0 {
		write := s.j.Append
		if d.Draft == nil {
			write = s.j.AppendBehind // the message was acknowledged when it was accepted
		}
		p.ticket = write(entries...)
		for i := range p.in {
			t := &p.in[i]
			t.act = &recordEffect{reserved: rec.Size, folders: [2]*Folder{t.folder}}
			t.mb.addPending(p.ticket.First()+uint64(i/copiesPerRecord), t.act)
			t.mb.lastDelivery = p.ticket
			s.claims.reserved(t.claim, p.ticket)
		}
		for i, r := range p.after {
			r.mb.addPending(p.ticket.First()+uint64(delivering+i), r.act)
		}
	}
	for _, t := range list {
		t.mb.mu.Unlock()
	}
	if len(entries) == 0 && d.Draft != nil {
		d.Draft.Discard()
	}
}

// withdraw undoes the reservations of a delivery that the log refused for lack of space. The UIDs are never used.
func (p *Pending) withdraw() {
	for i, t := range p.in {
		t.mb.mu.Lock()
		t.mb.undoRecord(p.ticket.First()+uint64(i/copiesPerRecord), t.act)
		t.mb.mu.Unlock()
		p.s.claims.withdraw(t.claim)
	}
	behind := uint64((len(p.in) + copiesPerRecord - 1) / copiesPerRecord)
	for i, r := range p.after {
		r.mb.mu.Lock()
		r.mb.undoRecord(p.ticket.First()+behind+uint64(i), r.act)
		r.mb.mu.Unlock()
	}
}

// Known returns the results that are known at the start. Delivered must not be reported before Synced; the others are
// final.
func (p *Pending) Known() []transport.Result { return slices.Clone(p.results) }

// Synced waits until the delivery is on disk and may be acknowledged. The messages may become visible a moment later.
func (p *Pending) Synced(ctx context.Context) ([]transport.Result, error) {
	return p.wait(ctx, (*journal.Ticket).Synced)
}

// Applied waits until the delivery is on disk and visible.
func (p *Pending) Applied(ctx context.Context) ([]transport.Result, error) {
	return p.wait(ctx, (*journal.Ticket).Applied)
}

func (p *Pending) wait(ctx context.Context, how func(*journal.Ticket, context.Context) error) ([]transport.Result, error) {
	if p.ticket != nil {
		if err := how(p.ticket, ctx); err != nil {
			p.undo.Do(func() { p.s.undoIfRefused(ctx, p.ticket, p.withdraw) })
			return nil, err
		}
	}
	results := slices.Clone(p.results)
	for _, r := range p.repeats {
		if r.claim.ticket != nil {
			if err := how(r.claim.ticket, ctx); err != nil {
				return nil, err
			}
		}
	}
	return results, nil
}

// Delivered reports whether that message is or was in that mailbox.
func (s *Store) Delivered(id transport.MessageID, m mesh.MailboxID) (bool, error) {
	k := claimKey{id, m}
	if s.claims.has(k) {
		return true, nil
	}
	return s.wasDelivered(k)
}

// HasStored is like Delivered, but ignores a delivery that is still in progress and may fail.
func (s *Store) HasStored(id transport.MessageID, m mesh.MailboxID) (bool, error) {
	return s.wasDelivered(claimKey{id, m})
}

func (s *Store) wasDelivered(k claimKey) (bool, error) {
	_, ok, err := s.j.View().Get(dedupeKey(k))
	return ok, err
}

// claims tracks each delivery from the check for a duplicate until its row is in the view, so that concurrent
// duplicates never both write.
type claims struct {
	mu      sync.Mutex
	byKey   map[claimKey]*claim
	applied []claimKey // by the last record: the view may lack the rows
}

type claim struct {
	key     claimKey
	decided chan struct{} // closed when the owner has decided, after it sets ticket or before, if either
	ticket  *journal.Ticket
	before  bool // the message was delivered earlier
}

// claim returns the claim of k and whether the caller now owns it. The owner must call reserved, drop or abandon.
func (c *claims) claim(k claimKey) (cl *claim, mine bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if cl := c.byKey[k]; cl != nil {
		return cl, false
	}
	cl = &claim{key: k, decided: make(chan struct{})}
	c.byKey[k] = cl
	return cl, true
}

// has reports whether the delivery of k has been appended to the log.
func (c *claims) has(k claimKey) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	cl := c.byKey[k]
	return cl != nil && cl.ticket != nil
}

func (c *claims) reserved(cl *claim, t *journal.Ticket) {
	c.mu.Lock()
	cl.ticket = t
	c.mu.Unlock()
	close(cl.decided)
}

// drop ends the claim of a message that was delivered earlier.
func (c *claims) drop(cl *claim) { cl.before = true; c.abandon(cl) }

func (c *claims) abandon(cl *claim) { c.withdraw(cl); close(cl.decided) }

// withdraw removes a claim, so that the next delivery of its key counts as the first.
func (c *claims) withdraw(cl *claim) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byKey[cl.key] == cl {
		delete(c.byKey, cl.key)
	}
}

// settle removes the claims of the previous record, whose rows are now in the view.
func (c *claims) settle() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, k := range c.applied {
		delete(c.byKey, k)
	}
	c.applied = c.applied[:0]
}

func (c *claims) apply(k claimKey) { c.mu.Lock(); c.applied = append(c.applied, k); c.mu.Unlock() }

const secondsPerDay = 24 * 60 * 60

func (s *Store) applyDeliver(rec log.Record, r *deliverRecord, b *batch) error {
	day := uint32(max(r.Time, 0) / secondsPerDay)
	for _, c := range r.Copies {
		err := s.with(c.Mailbox, b, func(mb *Mailbox, _ *result) error {
			f := mb.folders[c.Folder]
			if f == nil {
				s.changed(mb.id, Event{delivered: r.ID, day: day})
				return nil
			}
			m := msg{uid: c.UID, mod: c.ModSeq, created: c.ModSeq, size: r.Size, received: cmp.Or(r.Received, r.Time)}
			m.setRef(rec.Ref)
			if r.Source != nil {
				m.source = r.Source.Seq
			}
			f.add(&m, b)
			s.changed(mb.id, Event{delivered: r.ID, day: day, folder: f.id, msg: m})
			return nil
		})
		if err != nil {
			return err
		}
		k := claimKey{r.ID, c.Mailbox}
		s.claims.apply(k)
		b.Put(dedupeKey(k), []byte{rowVersion})
		b.Put(dayKey(day, k), []byte{rowVersion})
	}
	return s.purge(s.j.View(), day, b)
}
