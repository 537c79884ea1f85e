package mailstore

import (
	"context"
	"fmt"
	"iter"
	"slices"

	"posthouse/mailstore/log"
)

// FlagChange describes a change of flags.
type FlagChange struct {
	UIDs  []UID // messages that do not exist are ignored
	Op    FlagOp
	Flags []Flag
	// UnchangedSince, unless it is 0, excludes messages with a larger ModSeq (RFC 7162 section 3.1.3).
	UnchangedSince ModSeq
	WantsInfos     bool // see FlagResult.Infos
	// AllowsExcess accepts keywords beyond the folder's MaxKeywords, instead of returning ErrTooMany. A message still gets no more
	// than MaxKeywords; see Store.OnOmittedKeyword.
	AllowsExcess bool
}

// FlagResult is the outcome of ChangeFlags.
type FlagResult struct {
	Found int // number of messages that exist, including those in Modified
	// Infos has the new state of the messages that exist and are not in Modified, by UID. It is nil unless WantsInfos is set.
	Infos []Info
	// First to Last are the ModSeqs of the change. No other change has any of them. Both are 0 if nothing had to be written.
	First, Last ModSeq
	// Modified are the messages that UnchangedSince excluded, in ascending order.
	Modified []UID
	// Overtaken are the changed messages whose previous change the caller had not seen, in ascending order.
	Overtaken []UID
}

// SetFlags changes the flags of those messages that exist. Once that is on disk, it returns their new Infos in
// ascending UID order. If unchangedSince > 0, messages with a higher ModSeq are skipped and returned in modified (RFC
// 7162 section 3.1.3). A message whose flags do not change keeps its ModSeq.
func (f *Folder) SetFlags(ctx context.Context, uids []UID, op FlagOp, flags []Flag, unchangedSince ModSeq) (changed []Info, modified []UID,
	err error) {
	r, err := f.ChangeFlags(ctx, FlagChange{UIDs: uids, Op: op, Flags: flags, UnchangedSince: unchangedSince, WantsInfos: true}, maxModSeq)
	return r.Infos, r.Modified, err
}

// ChangeFlags is SetFlags for callers that follow the folder by ModSeq, or do not need the new state of each message. seen is
// the ModSeq up to which the caller knows the folder; see FlagResult.Overtaken.
func (f *Folder) ChangeFlags(ctx context.Context, c FlagChange, seen ModSeq) (FlagResult, error) {
	out := &flagOutcome{seen: seen, wantsInfos: c.WantsInfos}
	if err := f.changeFlags(ctx, c, out); err != nil {
		return FlagResult{}, err
	}
	return out.FlagResult, nil
}

const maxModSeq = ^ModSeq(0)

// flagOutcome is where Apply reports a change of flags to the caller that waits for it.
type flagOutcome struct {
	FlagResult
	seen       ModSeq
	wantsInfos bool
}

func (f *Folder) changeFlags(ctx context.Context, c FlagChange, out *flagOutcome) error {
	if c.Op < FlagsSet || c.Op > FlagsRemove {
		return fmt.Errorf("flag operation %d is unknown", c.Op)
	}
	sys, words, err := splitFlags(c.Flags)
	if err != nil {
		return err
	}
	uids := sortedUnique(c.UIDs)
	if err := f.mb.mayChange(ctx); err != nil {
		return err
	}
	if err := f.mb.s.j.AdmitRemoval(ctx, 256); err != nil {
		return err
	}
	if err := f.lockLoaded(); err != nil {
		return err
	}
	existing := make([]UID, 0, min(len(uids), len(f.msgs)))
	isNoOp := true
	arg := sys | f.keywords.known(words)
	hasNewKeyword := c.Op != FlagsRemove && len(f.keywords.words(arg)) < len(words)
	for m := range f.each(uids) {
		existing = append(existing, m.uid)
		isExcluded := c.UnchangedSince > 0 && m.mod > c.UnchangedSince
		isNoOp = isNoOp && (isExcluded || !hasNewKeyword && m.excess.isEmpty() && c.Op.combine(m.flags, arg) == m.flags)

		mayOverflow := !c.AllowsExcess && (len(f.excessNames) > 0 || !m.excess.isEmpty())
		if mayOverflow && len(c.Op.combineWords(f.keywords.keywordsOf(m), words)) > MaxKeywords {
			f.mb.mu.Unlock()
			return ErrTooMany
		}
	}
	if out.wantsInfos && len(existing) > 0 {
		out.Infos = make([]Info, 0, len(existing))
	}
	if len(existing) == 0 || isNoOp && f.pending == 0 {
		f.applyFlags(&flagsRecord{UnchangedSince: c.UnchangedSince}, existing, 0, out, nil)
		f.mb.mu.Unlock()
		return nil
	}
	if c.Op != FlagsRemove {
		if err := f.checkKeywords(words); err != nil && !c.AllowsExcess {
			f.mb.mu.Unlock()
			return err
		}
	}
	res := &result{flags: out}
	var entries []log.Entry
	var effects []*recordEffect
	out.First = f.nextMod
	for part := range slices.Chunk(existing, perRecord) {
		out.Last = f.reserveMod()
		entries = append(entries, log.Entry{Kind: log.KindFlags, Meta: encode(&flagsRecord{
			Version: recordVersion, Mailbox: f.mb.id, Folder: f.id, ModSeq: out.Last,
			Op: c.Op, System: sys, Keywords: words, UIDs: packUIDs(part), UnchangedSince: c.UnchangedSince,
		})})
		effects = append(effects, &recordEffect{folders: [2]*Folder{f}, result: res})
	}
	if err := f.mb.commit(ctx, entries, effects); err != nil {
		return fmt.Errorf("set flags in %s: %w", f.mb.id, err)
	}
	if res.gone {
		return ErrNoFolder
	}
	return nil
}

// each yields the messages with the given ascending UIDs. It searches only where it finds a gap. f is loaded.
func (f *Folder) each(uids []UID) iter.Seq[*msg] {
	return func(yield func(*msg) bool) {
		next := 0
		for _, uid := range uids {
			if next == len(f.msgs) || f.msgs[next].uid != uid {
				var ok bool
				if next, ok = f.find(uid); !ok {
					continue
				}
			}
			if !yield(&f.msgs[next]) {
				return
			}
			next++
		}
	}
}

// applyFlags changes those of uids that exist. out is nil if nobody waits. If b is nil, it only fills in out.
func (f *Folder) applyFlags(r *flagsRecord, uids []UID, arg bits, out *flagOutcome, b *batch) {
	if out == nil {
		out = &flagOutcome{seen: maxModSeq}
	}
	rows := messageRows{folder: f, batch: b, expected: len(uids)}
	lacksBits := len(f.keywords.without(r.Keywords)) > 0 && r.Op != FlagsRemove
	for m := range f.each(uids) {
		out.Found++
		if r.UnchangedSince > 0 && m.mod > r.UnchangedSince {
			out.Modified = append(out.Modified, m.uid)
			continue
		}

		flags, extra := r.Op.combine(m.flags, arg), m.excess
		if b != nil && (lacksBits || !extra.isEmpty()) {
			words := r.Op.combineWords(f.keywords.keywordsOf(m), r.Keywords)
			if f.hasFlags(m, flags, words) { // another order, or a bit that has become free, is no change
				flags = m.flags
			} else {
				flags, extra = f.represent(flags, words, b)
			}
		}
		if (flags != m.flags || extra != m.excess || r.Exact) && b != nil {
			if m.mod > out.seen {
				out.Overtaken = append(out.Overtaken, m.uid)
			}
			f.count(m, -1)
			m.flags, m.excess, m.mod = flags, extra, r.ModSeq
			f.count(m, 1)
			f.note(m)
			rows.put(m)
		}
		if out.wantsInfos {
			out.Infos = append(out.Infos, f.info(m))
		}
	}
	if b != nil {
		f.advance(r.ModSeq)
		b.folder(f)
	}
}

// messageRows puts the rows of many messages of one folder into a batch, with one allocation for many rows.
type messageRows struct {
	folder   *Folder
	batch    *batch
	expected int // number of rows that may still come
	free     []byte
}

const (
	typicalMessageRow = 64  // bytes of key and value; a longer row only costs another allocation
	rowsPerAllocation = 256 // bounds the waste if few of the expected rows come
)

func (w *messageRows) put(m *msg) {
	if cap(w.free) < typicalMessageRow {
		n := min(max(w.expected, 1), rowsPerAllocation)
		w.free = make([]byte, 0, n*typicalMessageRow)
		w.batch.Grow(w.expected + 1) // the folder's row follows
	}
	w.expected--
	b := appendMessageKey(w.free, w.folder.mb.id, w.folder.id, m.uid)
	keySize := len(b)
	b = m.appendRow(b)
	w.batch.Put(b[:keySize:keySize], b[keySize:len(b):len(b)])
	w.free = b[len(b):]
}
