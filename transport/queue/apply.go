package queue

import (
	"fmt"
	"slices"
	"sort"

	"posthouse/mailstore/kv"
	"posthouse/mailstore/log"
	"posthouse/transport"
)

// edit collects the changes that one record makes to the view.
type edit struct {
	q    *Queue
	b    *kv.Batch
	seq  uint64 // of the record
	rows map[legID]*edited
	seen map[string]*seenRow // rows that this record wrote; nil if deleted
}

type edited struct {
	old Counts
	had bool
	row *row
}

// Apply implements journal.Engine.
func (q *Queue) Apply(rec log.Record, b *kv.Batch, live bool) error {
	defer clear(q.edited)
	e := &edit{q: q, b: b, seq: rec.Seq, rows: q.edited, seen: map[string]*seenRow{}}
	q.mu.Lock()
	if err := q.load(); err != nil {
		q.mu.Unlock()
		return err
	}
	q.mu.Unlock()
	var err error
	switch rec.Kind {
	case log.KindAccept:
		var meta *acceptMeta
		if meta, err = acceptMetaOf(rec); err == nil {
			err = e.accept(rec, meta)
			e.commit(live, meta, nil)
		}
	case log.KindLeg:
		var m legMeta
		if err = decMode.Unmarshal(rec.Meta, &m); err == nil {
			name := legID{m.Dest, m.Seq}
			err = e.leg(&m, live)
			e.commit(live, nil, &name)
		}
	case log.KindDeliver:
		var d Delivered
		if d, err = q.d.Decode(rec); err == nil && d.LegSeq != 0 {
			err = e.deliver(&d)
			e.commit(live, nil, nil)
		}
	}
	if err != nil {
		return fmt.Errorf("queue: %w", err)
	}
	return nil
}

func acceptMetaOf(rec log.Record) (*acceptMeta, error) {
	if m, ok := rec.Decoded.(*acceptMeta); ok {
		return m, nil
	}
	m := new(acceptMeta)
	return m, decMode.Unmarshal(rec.Meta, m)
}

// lock acquires q.mu and loads the counts from the view. Exported methods that read legs use it, because Run may not
// have started yet. The lock is held even after an error.
func (q *Queue) lock() error {
	q.mu.Lock()
	if err := q.load(); err != nil {
		return fmt.Errorf("read queue: %w", err)
	}
	return nil
}

// load reads the clock and the counts from the view, on its first call only. The caller holds q.mu.
func (q *Queue) load() error {
	if q.loaded {
		return nil
	}
	if v, ok, err := q.j.View().Get([]byte(keyClock)); err != nil {
		return err
	} else if ok {
		var s stamp
		if err := decMode.Unmarshal(v, &s); err != nil {
			return err
		}
		q.clock.observe(s)
		q.savedClock = s.Q
	}
	var bad error
	err := q.j.View().Scan([]byte(preLeg), nil, func(k, v []byte) bool {
		key, seq, ok := parseLegKey(k)
		h, _, err := decodeHead(v)
		if !ok || err != nil {
			bad = errRow
			return false
		}
		d := q.dests[key]
		if d == nil {
			d = q.newDest(key)
			q.dests[key] = d
		}
		d.rows++
		d.bytes += h.size
		d.counts.plus(h.counts, 1)
		d.queued += h.counts.queuedLegs()
		q.quarantined.set(legID{key, seq}, h.counts.queuedLegs() == 0 && h.dueReports == 0)
		q.indexReports(legID{key, seq}, h.dueReports)
		return true
	})
	if err == nil {
		err = bad
	}
	q.loaded = err == nil
	return err
}

// indexReports records whether a leg has a report due. The caller holds q.mu.
func (q *Queue) indexReports(n legID, o reportSet) {
	if o != 0 {
		q.reportsDue[n] = struct{}{}
	} else {
		delete(q.reportsDue, n)
	}
}

// row returns a modifiable copy of a leg's row, or nil if there is none.
func (e *edit) row(n legID) (*row, error) {
	if x, ok := e.rows[n]; ok {
		return x.row, nil
	}
	e.q.mu.Lock()
	var r *row
	if d := e.q.dests[n.dest]; d != nil {
		if l := d.bySeq[n.seq]; l != nil {
			r = l.row.clone()
		}
	}
	e.q.mu.Unlock()
	if r == nil {
		var err error
		if r, err = e.q.getRow(n.dest, n.seq); err != nil || r == nil {
			return nil, err
		}
	}
	e.rows[n] = &edited{old: r.counts(), had: true, row: r}
	return r, nil
}

func (e *edit) accept(rec log.Record, m *acceptMeta) error {
	e.clock(m.Stamp)
	var msg msgRow
	msg.V, msg.Ref = version, rec.Ref
	fresh := func() *row {
		return &row{Ref: rec.Ref, ID: m.Envelope.ID, From: m.Envelope.From, Origin: m.Envelope.Origin, Size: rec.BodySize,
			Accepted: m.Stamp.Q, Wall: m.Stamp.W, OfferedBy: m.OfferedBy, Proven: m.Envelope.Proven, Original: m.Envelope.Original,
			Unverified: m.Envelope.Unverified}
	}
	n := 0
	if m.Once && m.OfferedBy == 0 { // a report, or a message from the webmail
		k := seenKey(m.Envelope.ID, "")
		if s, err := e.lookup(k); err != nil || s != nil {
			return err
		}
		e.remember(k, &seenRow{V: version, State: Done}, m.Stamp)
	}
	for _, l := range m.Legs {
		r := fresh()
		for _, rc := range l.Rcpts {
			x := rcpt{N: n, R: rc, State: Waiting, Delayed: rc.Delayed}
			if len(m.Held) > 0 && slices.Contains(m.Held, rc.Key()) {
				x.State, x.ThrottledUser = Held, m.Throttled
			}
			if rec.Compacted { // its outcome was lost with the view, so an administrator decides
				x.State, x.ThrottledUser = Held, ""
			}
			if m.IsCopy && x.State == Held {
				x.Last.Text = TextTakenOver
			}
			if m.Quarantine != "" && !slices.Contains(m.Released, rc.Key()) {
				x.State, x.Last.Text = Quarantined, m.Quarantine
			}
			r.holdIfUnverified(l.Dest, &x)
			n++
			if m.OfferedBy != 0 {
				k := offeredKey(m.OfferedBy, m.Envelope.ID, rc.Key())
				if s, err := e.lookup(k); err != nil {
					return err
				} else if s != nil {
					continue
				}
				e.remember(k, &seenRow{V: version, State: x.State}, m.Stamp)
			}
			if err := e.updateFate(r, &x, l.Dest, l.Dest, m.Stamp); err != nil {
				return err
			}
			r.Rcpts = append(r.Rcpts, x)
		}
		if len(r.Rcpts) > 0 {
			e.rows[legID{l.Dest, rec.Seq}] = &edited{row: r}
			msg.Dests = append(msg.Dests, l.Dest)
		}
	}
	if len(m.Expands) > 0 {
		r := fresh()
		for _, x := range m.Expands {
			r.Rcpts = append(r.Rcpts, rcpt{N: n, R: x.Rcpt, State: Done, DueReports: expansionReport(m, x),
				Last: transport.Result{Outcome: transport.Relayed, Enhanced: "2.1.5", Text: "expanded"}})
			n++
		}
		if !r.ended() {
			e.rows[legID{transport.Destination{}, rec.Seq}] = &edited{row: r}
			msg.Dests = append(msg.Dests, transport.Destination{})
		}
	}
	if len(msg.Dests) == 0 {
		return nil
	}
	e.rows[legID{msg.Dests[0], rec.Seq}].row.isOnlyLeg = len(msg.Dests) == 1
	return e.putMsg(rec.Seq, &msg)
}

func expansionReport(m *acceptMeta, x expandedRcpt) reportSet {
	if m.Envelope.From == "" || m.Envelope.Origin == transport.OriginOutside && !m.Envelope.Proven {
		return 0
	}
	if x.List {
		return reportDelivered
	}
	return reportExpanded
}

func (e *edit) putMsg(seq uint64, m *msgRow) error {
	if len(m.Dests) == 0 {
		e.b.Delete(msgKey(seq))
		return nil
	}
	v, err := encMode.Marshal(m)
	if err != nil {
		return err
	}
	e.put(seq, msgKey(seq), v)
	return nil
}

// put writes a row of the message that record seq accepted.
func (e *edit) put(seq uint64, key, value []byte) {
	if seq == e.seq { // most messages are delivered before this is on disk
		e.b.Insert(key, value)
	} else {
		e.b.Put(key, value)
	}
}

// leg applies the changes of a LEG record, moving rerouted recipients to their new legs.
func (e *edit) leg(m *legMeta, live bool) error {
	e.clock(m.Stamp)
	name := legID{m.Dest, m.Seq}
	r, err := e.row(name)
	if err != nil || r == nil {
		return err // the leg has already ended
	}
	for _, c := range m.Changes {
		i := slices.IndexFunc(r.Rcpts, func(x rcpt) bool { return x.N == c.N })
		if i < 0 {
			continue // already rerouted or ended
		}
		x := &r.Rcpts[i]
		was, hadFailed := x.State, x.Last.Outcome == transport.Failed
		c.apply(x)
		if live && e.q.d.Bounced != nil && r.OfferedBy == 0 && !hadFailed && x.Last.Outcome == transport.Failed {
			e.q.d.Bounced()
		}

		to := m.Dest
		if c.To != nil {
			to = *c.To
		}
		r.holdIfUnverified(to, x)
		if r.OfferedBy != 0 && !isReturned(m.Dest) { // the seenRow of a returned recipient belongs to a later offer
			if err := e.updateSeen(r, x, to); err != nil {
				return err
			}
		}
		if err := e.updateFate(r, x, m.Dest, to, m.Stamp); err != nil {
			return err
		}
		if c.To == nil || was == Done {
			continue
		}
		moved := *x
		r.Rcpts = slices.Delete(r.Rcpts, i, i+1)
		if err := e.move(r, moved, m.Seq, *c.To); err != nil {
			return err
		}
	}
	return nil
}

// move adds a recipient to the same message's leg for another destination.
func (e *edit) move(from *row, x rcpt, seq uint64, to transport.Destination) error {
	from.isOnlyLeg = false
	name := legID{to, seq}
	r, err := e.row(name)
	if err != nil {
		return err
	}
	if r == nil {
		r = from.clone()
		r.Rcpts, r.more = nil, 0
		if r.OfferedBy != 0 && to == anyGateway() { // see Policy.takeOver
			r.TakenOverFrom = r.OfferedBy
			r.OfferedBy = 0
		}
		e.rows[name] = &edited{row: r}
	}
	r.Rcpts = append(r.Rcpts, x)
	sort.Slice(r.Rcpts, func(i, j int) bool { return r.Rcpts[i].N < r.Rcpts[j].N })
	return nil
}

// deliver ends the recipients of a local leg whose mailboxes received the message.
func (e *edit) deliver(d *Delivered) error {
	r, err := e.row(legID{transport.Destination{Scope: transport.ScopeLocal}, d.LegSeq})
	if err != nil || r == nil || r.ID != d.ID {
		return err
	}
	res := transport.Result{Outcome: transport.Delivered, Code: 250, Enhanced: "2.0.0", Text: "delivered to the mailbox"}
	for i := range r.Rcpts {
		x := &r.Rcpts[i]
		if x.State == Done || !slices.Contains(d.Mailboxes, x.R.Mailbox) {
			continue
		}
		c := change{N: x.N, State: Done, AddReports: e.q.policy.success(r, x, &res), Last: &res}
		c.apply(x)
	}
	return nil
}

// commit writes the edited rows and updates the in-memory state. done, if not nil, is the leg whose LEG record this is;
// it has one pending record fewer.
func (e *edit) commit(live bool, meta *acceptMeta, done *legID) {
	q := e.q
	q.mu.Lock()
	defer q.mu.Unlock()
	if done != nil {
		if q.busy[*done]--; q.busy[*done] <= 0 {
			delete(q.busy, *done)
			q.legIdle(*done)
		}
		if _, ok := e.rows[*done]; !ok { // it ended before this record
			if d := q.dests[done.dest]; d != nil {
				d.signal()
				q.recheck(d)
			}
		}
	}
	q.appliedSeq = e.seq
	clear(q.lastRows)
	for _, n := range e.names() {
		x := e.rows[n]
		q.watcher.noteMessage(n.seq)
		d := q.dests[n.dest]
		if d == nil {
			d = q.newDest(n.dest)
			d.scanned = live // a new destination has no other rows to scan
			q.dests[n.dest] = d
		}
		now := x.row.counts()
		gone := x.row.ended()
		d.counts.plus(x.old, -1)
		if x.had {
			d.rows--
			d.bytes -= x.row.Size
		}
		var o reportSet
		if gone {
			q.deleteRow(e.b, n.dest, n.seq, x.row)
			q.lastRows[n] = nil
		} else {
			if err := e.putRow(n.dest, n.seq, x.row); err != nil {
				q.d.Logger.Error("queue row", "err", err) // cannot happen for these types
			}
			d.counts.plus(now, 1)
			d.rows++
			d.bytes += x.row.Size
			q.lastRows[n] = x.row
			o = x.row.dueReports()
		}
		d.queued += now.queuedLegs() - x.old.queuedLegs()
		q.quarantined.set(n, !gone && now.queuedLegs() == 0 && o == 0)
		q.indexReports(n, o)
		if o != 0 {
			q.poke(q.maintenance)
		}
		q.updateWindow(d, n.seq, x, gone, live, meta)
		if live && isReturned(n.dest) && !x.had {
			q.d.OnReturn()
		}
		if live && meta != nil && meta.Routes != q.routes && now.Waiting > 0 {
			q.rerouteSoonLocked(n) // routes changed between routing and now
		}
		if x.had && gone && x.row.isOnlyLeg {
			e.b.Delete(msgKey(n.seq))
		} else if x.had && gone || !x.had && e.seq != n.seq {
			e.relink(n, gone)
		}
	}
}

// names returns the legs that the record changes, ordered by destination.
func (e *edit) names() []legID {
	names := make([]legID, 0, len(e.rows))
	for n := range e.rows {
		names = append(names, n)
	}
	if len(names) > 1 {
		slices.SortFunc(names, func(a, b legID) int { return slices.Compare(destKey(a.dest), destKey(b.dest)) })
	}
	return names
}

// relink updates the list of destinations in the message's row.
func (e *edit) relink(n legID, gone bool) {
	v, ok, err := e.q.j.View().Get(msgKey(n.seq))
	var m msgRow
	if err != nil || !ok || decMode.Unmarshal(v, &m) != nil {
		return // the list is only an index
	}
	m.Dests = slices.DeleteFunc(m.Dests, func(d transport.Destination) bool {
		if x, ok := e.rows[legID{d, n.seq}]; ok {
			return x.row.ended()
		}
		return false
	})
	for _, o := range e.names() {
		if x := e.rows[o]; o.seq == n.seq && !x.row.ended() && !slices.Contains(m.Dests, o.dest) {
			m.Dests = append(m.Dests, o.dest)
		}
	}
	_ = e.putMsg(n.seq, &m)
}

// updateWindow updates the window of d after a row has changed. The caller holds q.mu.
func (q *Queue) updateWindow(d *dest, seq uint64, x *edited, gone, live bool, meta *acceptMeta) {
	if !live {
		return
	}
	if d.filling { // the scan may have read an older version of this row
		d.changed[seq] = struct{}{}
	}
	now := q.clock.now()
	l := d.bySeq[seq]
	switch {
	case l != nil && gone:
		q.remove(d, l)
	case l != nil:
		l.row = x.row
		if l.inFlight == nil && q.busy[legID{d.key, seq}] == 0 {
			l.carried = nil
			d.noteDue(x.row, now)
			if len(d.ready(x.row, now)) == 0 {
				q.remove(d, l)
			}
		}
	case gone || x.row.counts().Waiting == 0:
	case x.had: // may have become due
		d.rescan = true
	case d.filling:
		if d.added == 0 || seq < d.added {
			d.added = seq
		}
	case seq <= d.cursor:
		d.rescan = true
	case !d.scanned:
	case q.full(d):
		d.scanned = false
	default:
		d.cursor = seq
		d.noteDue(x.row, now)
		if len(d.ready(x.row, now)) == 0 {
			break
		}
		l := &leg{seq: seq, row: x.row}
		if inMesh(d.key) {
			l.meta = meta
		}
		q.insert(d, l)
	}
	d.signal()
	if !d.running {
		q.recheck(d)
	}
}
