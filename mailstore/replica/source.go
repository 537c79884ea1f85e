package replica

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"time"

	"posthouse/mailstore"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

// Source is the home's side of one mailbox's replica. AddEvent, AddRow, Invalidate and BehindSince are
// safe for concurrent use. The caller serializes the other methods, including Send with one of its rounds.
type Source struct {
	d       Deps
	mailbox mesh.MailboxID
	backlog backlog

	checkpoint Checkpoint // as last reported or reached
	isKnown    bool       // the replica is at checkpoint, as far as this node knows
	hasForked  bool       // the reported checkpoint has a mark that this node lacks
	rowsDigest []byte     // of the replica's rows, if they have not changed since it was reported
}

// NewSource returns a Source whose first round compares the mailbox with whatever the replica has.
// The caller passes it every later change.
func NewSource(d Deps, m mesh.MailboxID) *Source {
	s := &Source{d: d, mailbox: m}
	s.Invalidate()
	return s
}

// AddEvent records a change reported by mailstore.Store.OnChange. It does not block.
func (s *Source) AddEvent(e mailstore.Event) { s.backlog.addEvent(e) }

// AddRow records a change reported by rows.Store.Watch. It does not block.
func (s *Source) AddRow(key string, value []byte) { s.backlog.addRow(key, value) }

// Invalidate makes the next round look for changes that were not reported.
func (s *Source) Invalidate() { s.backlog.invalidate() }

// BehindSince returns when the oldest change that the replica may lack was made, or zero if it lacks none.
func (s *Source) BehindSince() time.Time { return s.backlog.since() }

// Checkpoint returns the replica's last known checkpoint. If isKnown is false, the next round asks for it.
func (s *Source) Checkpoint() (_ Checkpoint, isKnown bool) { return s.checkpoint, s.isKnown }

// Forget makes the next round ask for the checkpoint, as is needed after a lost connection.
func (s *Source) Forget() { s.isKnown = false }

// Round is one step toward a current replica.
type Round struct {
	// Progress, if set, is called with the number of message bytes sent so far.
	Progress func(sent int64)
	// Send sets the following fields. Repaired counts messages and rows that differed although they had
	// not changed.
	Err      error
	Repaired int

	source      *Source
	plan        plan
	batch       *batch
	described   time.Time // when the description of the delta began; zero if there is none
	sent        int64     // bytes of messages
	hasRowPages bool      // see plan.PagedDelta
}

// Bytes estimates how much the round reads and sends.
func (r *Round) Bytes() (n int64) {
	if r.plan.Delta == nil {
		return 0
	}
	since := &r.source.checkpoint.Position
	for i := range r.plan.Delta.Messages {
		if m := &r.plan.Delta.Messages[i]; r.plan.Delta.IsCheck || m.UID >= since.Folder(m.Folder).UIDNext {
			n += m.Size
		}
	}
	for _, x := range r.plan.Rows {
		n += int64(len(x.Value))
	}
	const typicalRowBytes = 512
	return n + int64(len(r.plan.RowList))*typicalRowBytes
}

// MailboxBytes returns the size of the whole mailbox, or 0 if the round has no delta.
func (r *Round) MailboxBytes() int64 { return r.plan.Bytes }

// HasDelta reports whether the round changes the replica, rather than asking for its checkpoint.
func (r *Round) HasDelta() bool { return r.plan.Delta != nil }

// IsPartial reports whether the replica will still lack changes that were made before the round.
func (r *Round) IsPartial() bool { return r.plan.Delta != nil && r.plan.Delta.IsPartial }

// Next prepares the next round, with at most about maxBytes of new messages. version is the mailbox's
// home version. With listsAll, the round also corrects flags, rows and surplus messages.
func (s *Source) Next(ctx context.Context, version uint64, maxBytes int64, listsAll bool) (*Round, error) {
	if !s.isKnown {
		return &Round{source: s, plan: plan{Mailbox: s.mailbox, Version: version, WantsDigest: s.backlog.hasGap()}}, nil
	}
	if s.hasForked {
		return s.divergedRound(version), nil
	}
	mb, err := s.d.Store.Mailbox(s.mailbox)
	if err != nil {
		return nil, err
	}
	// Rows and mail refer to each other, so they should be of the same instant. If the rows never pause,
	// they are older than the mail, and the next round catches up.
	const attempts = 3
	for attempt := 1; ; attempt++ {
		r := &Round{source: s, plan: plan{Mailbox: s.mailbox, Version: version, Round: s.checkpoint.Round}}
		r.described = time.Now()
		d, err := s.describe(ctx, r, mb, mailstore.DeltaOptions{MaxBytes: maxBytes, ListsAll: listsAll})
		switch {
		case errors.Is(err, mailstore.ErrDiverged):
			return s.divergedRound(version), nil
		case err != nil:
			return nil, err
		case d.IsPartial || attempt == attempts || !s.backlog.changedSince(r.batch):
			return s.finishPlan(r, mb, d)
		}
	}
}

// divergedRound returns a round that stops the replica, and ends with an error.
func (s *Source) divergedRound(version uint64) *Round {
	return &Round{source: s, plan: plan{Mailbox: s.mailbox, Version: version, Round: s.checkpoint.Round, IsDiverged: true}}
}

// describe adds the rows to a round and returns its delta.
func (s *Source) describe(ctx context.Context, r *Round, mb *mailstore.Mailbox, o mailstore.DeltaOptions) (*mailstore.Delta, error) {
	var hasRows bool
	r.batch, hasRows = s.backlog.begin()
	if r.batch.hasGap { // a partial round carries no rows, so do not list them yet
		if d, err := mb.Delta(&s.checkpoint.Position, mailstore.DeltaOptions{MaxBytes: o.MaxBytes}); err != nil || d.IsPartial {
			return d, err
		}
	}
	if hasRows || o.ListsAll {
		if err := s.collectRows(ctx, r, o.ListsAll); err != nil {
			return nil, err
		}
	}
	s.backlog.collectEvents(r.batch)
	o.Events, o.LacksEvents = r.batch.events, r.batch.hasGap
	return mb.Delta(&s.checkpoint.Position, o)
}

func (s *Source) finishPlan(r *Round, mb *mailstore.Mailbox, d *mailstore.Delta) (*Round, error) {
	// Once a move holds the mailbox, its last round may already have reached the replica's node.
	if s.d.Store.IsLeaving(s.mailbox) {
		return nil, mailstore.ErrNotHome
	}
	if r.plan.Delta = d; d.IsPartial {
		r.plan.Rows, r.plan.RowList, r.plan.ListsRows = nil, nil, false
	}
	_, r.plan.Bytes = mb.Usage()
	return r, nil
}

// collectRows adds the changed rows to a round, and the list of all rows if changes went unrecorded.
func (s *Source) collectRows(ctx context.Context, r *Round, listsAll bool) error {
	p := &r.plan
	p.ListsRows = listsAll || r.batch.hasGap
	for _, prefix := range s.d.RowPrefixes(s.mailbox) {
		// An empty transaction excludes the others, so that the round carries only whole ones.
		if err := s.d.Rows.Update(ctx, prefix, func(*rows.Tx) (err error) {
			if s.backlog.collectRows(r.batch, prefix); p.ListsRows {
				p.RowList, err = s.d.Rows.AppendNames(p.RowList, prefix)
			}
			return err
		}); err != nil {
			return err
		}
	}
	if p.Rows = r.batch.rows; p.ListsRows && !listsAll && bytes.Equal(digest(p.RowList), s.rowsDigest) {
		p.ListsRows, p.RowList = false, nil
	}
	return nil
}

// Cursor is the place that a comparison has reached. The zero value is the start.
type Cursor struct {
	// Messages and Bytes count what lies before it.
	Messages int
	Bytes    int64

	folder uint32
	uid    mailstore.UID
}

// NextCheck prepares a round that compares about maxBytes of messages by checksum and replaces those that
// differ, and advances the cursor past them. It returns nil at the end. The checkpoint must be known.
func (s *Source) NextCheck(version uint64, at *Cursor, maxBytes int64) (*Round, error) {
	if s.hasForked {
		return s.divergedRound(version), nil
	}
	mb, err := s.d.Store.Mailbox(s.mailbox)
	if err != nil {
		return nil, err
	}
	described := time.Now()
	d, err := mb.CheckDelta(&s.checkpoint.Position, at.folder, at.uid, maxBytes)
	if errors.Is(err, mailstore.ErrDiverged) {
		return s.divergedRound(version), nil
	}
	if err != nil || len(d.Messages) == 0 {
		return nil, err
	}
	r, err := s.finishPlan(&Round{source: s, plan: plan{Mailbox: s.mailbox, Version: version, Round: s.checkpoint.Round}}, mb, d)
	if err != nil {
		return nil, err
	}
	r.described = described
	last := &d.Messages[len(d.Messages)-1]
	*at = Cursor{Messages: at.Messages + len(d.Messages), Bytes: at.Bytes + r.Bytes(), folder: last.Folder, uid: last.UID}
	return r, nil
}

// end records the outcome of a round.
func (r *Round) end(a *answer) {
	s := r.source
	switch r.Err = cmp.Or(r.Err, a.err()); {
	case r.Err != nil:
		s.isKnown, s.rowsDigest = false, nil
	case r.plan.Delta != nil:
		r.Repaired = a.Repaired
		s.checkpoint = s.checkpoint.after(r.plan.Delta)
		if !r.plan.Delta.IsPartial {
			s.rowsDigest = nil
			s.backlog.confirm(r.batch)
		}
	case a.Checkpoint == nil:
		r.Err, s.isKnown = errors.New("the reply has no checkpoint"), false
	default:
		if a.Checkpoint.Round != s.checkpoint.Round || a.WantsRound {
			s.Invalidate()
		}
		s.checkpoint, s.isKnown, s.rowsDigest = *a.Checkpoint, true, a.RowsDigest
		s.checkpoint.Position.ShapeSum = 0 // an interrupted round or a move may have changed the folders
		s.checkMark()
		if s.checkpoint.IsDiverged {
			r.Err, s.isKnown = mailstore.ErrDiverged, false
		}
	}
}

// checkMark looks for a fork in a reported checkpoint. Counters cannot show one, because the mailbox may have grown past them.
func (s *Source) checkMark() {
	s.hasForked = s.checkpoint.Mark != Mark{} && !s.d.History.Contains(s.checkpoint.Mark)
	if !s.hasForked {
		return
	}
	s.Invalidate() // the replica must be stopped even if the mailbox has no changes
	if mb, err := s.d.Store.Mailbox(s.mailbox); err == nil && mb.Epoch() == s.checkpoint.Position.Epoch {
		s.d.History.ReportFork()
	}
}

func (c Checkpoint) after(d *mailstore.Delta) Checkpoint {
	c.Round++
	c.Position = c.Position.After(d)
	if !d.IsPartial {
		c.IsComplete, c.Untrusted = true, 0
	}
	return c
}
