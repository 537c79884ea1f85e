package access

import (
	"context"
	"io"
	"log/slog"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"posthouse/mailstore"
	"posthouse/mailstore/mime/searchtext"
	"posthouse/mailstore/words"
	"posthouse/mesh"
	"posthouse/mesh/panics"
)

const (
	// batchDelay is how long the indexer waits for more messages, because each batch is a write.
	batchDelay = 20 * time.Second
	// maxWaiting is the number of new messages queued in memory. Beyond it, they are found by scanning
	// the store.
	maxWaiting = 20_000
	// Each scan reads the rows of all messages, so it collects one more for every scanGrowth that earlier scans have found.
	scanGrowth = 8
	// batchBytes is the approximate memory that words may use before they are written.
	batchBytes = 16 << 20
	// threadBatch is the number of messages that are added to the thread index at a time.
	threadBatch = 2000
	// The indexer works for workSlice and then rests restFactor times as long, to yield to other work.
	workSlice  = 5 * time.Millisecond
	restFactor = 3
	// restPerArrival is the rest for each message that arrived since the last rest, up to maxRest, so
	// the indexer is idle during a burst.
	restPerArrival = 10 * time.Millisecond
	maxRest        = 5 * time.Second
	// A large message counts as one more arrival for each bytesPerArrival: a few of them are a burst too.
	bytesPerArrival = 256 << 10
	// maxDelay is how long messages wait for a quiet moment. After that, the indexer rests at most
	// busyRestFactor times as long as it works.
	maxDelay       = 3 * time.Minute
	busyRestFactor = 40
	// cleanEvery is how often the data of deleted messages is removed.
	cleanEvery = 24 * time.Hour
	// retryAfter is the delay after an error, such as a full disk.
	retryAfter = 10 * time.Minute
)

// Indexer adds this office's mail to the full-text and thread indexes. It runs in the background and
// yields to the node's other work. After a restart, it continues where each index left off, even if
// another version of the program ran in the meantime.
type Indexer struct {
	index *words.Index
	mail  *mailstore.Store
	log   *slog.Logger
	wake  chan struct{} // a token: messages have arrived

	cleaning *cleaning

	content func(mailstore.Stored) (*mailstore.Message, error) // mail.Content, except in tests

	mu      sync.Mutex
	waiting []mailstore.Stored
	missed  bool // some stored messages are not in waiting

	arrived atomic.Int64 // arrivals since the last rest

	c         candidate
	workStart time.Time // when the last rest ended
	due       time.Time // when maxDelay ends
	backlog   int       // messages that scans have found since the indexes were last complete
}

// NewIndexer returns an Indexer that keeps index up to date with the given mail store. It must be
// called before the store's journal is started.
func NewIndexer(index *words.Index, mail *mailstore.Store, log *slog.Logger) *Indexer {
	x := &Indexer{index: index, mail: mail, content: mail.Content, log: log, wake: make(chan struct{}, 1), missed: true}
	x.cleaning = newCleaning()
	index.YieldCPU = x.pause
	mail.OnStored(x.enqueue)
	return x
}

func (x *Indexer) enqueue(s mailstore.Stored) {
	x.arrived.Add(1 + s.Size/bytesPerArrival)
	x.mu.Lock()
	if x.missed = x.missed || len(x.waiting) == maxWaiting; !x.missed {
		x.waiting = append(x.waiting, s)
	}
	x.mu.Unlock()
	select {
	case x.wake <- struct{}{}:
	default:
	}
}

// Run keeps the index up to date until ctx is canceled.
func (x *Indexer) Run(ctx context.Context) error {
	clean := time.NewTimer(0)
	defer clean.Stop()
	x.due = time.Now().Add(maxDelay)
	for {
		err := x.CatchUp(ctx)
		if err == nil {
			select {
			case <-x.wake:
				x.due = time.Now().Add(maxDelay)
				err = x.awaitBatch(ctx)
			case <-clean.C:
				err = x.clean(ctx)
				clean.Reset(cleanEvery)
			case <-x.cleaning.asked:
				err = x.clean(ctx)
			case <-ctx.Done():
			}
		}
		if ctx.Err() != nil {
			return nil
		}
		if err != nil {
			x.log.Warn("failed to update the search index; searches will be slow", "err", err)
			mesh.Sleep(ctx, retryAfter)
		}
	}
}

// awaitBatch waits for more messages, but not at the expense of a caller of Clean.
func (x *Indexer) awaitBatch(ctx context.Context) error {
	select {
	case <-x.cleaning.asked:
		return x.clean(ctx)
	case <-time.After(batchDelay):
	case <-ctx.Done():
	}
	return nil
}

// CatchUp indexes all messages that are not yet in the index.
func (x *Indexer) CatchUp(ctx context.Context) error {
	x.workStart = time.Now()
	for {
		x.mu.Lock()
		messages, missed := x.waiting, x.missed
		x.waiting, x.missed = nil, false // new messages are queued again
		x.mu.Unlock()
		// The thread index is completed first, because conversations lack the messages that it does not
		// have, whereas searches only get slower.
		hasMore, err := x.advance(ctx, x.index.ThreadPosition, x.addThreads, messages, missed)
		if err == nil && !hasMore {
			hasMore, err = x.advance(ctx, x.index.Position, x.addWords, messages, missed)
		}
		if !hasMore {
			x.backlog = 0
		}
		if err != nil || hasMore {
			x.mu.Lock()
			x.waiting, x.missed = nil, true
			x.mu.Unlock()
		}
		if err != nil || !missed && len(messages) == 0 {
			return err
		}
	}
}

// advance adds messages to one of the indexes. If some were missed, it instead scans the store for
// the next ones, and reports whether there may be more.
func (x *Indexer) advance(ctx context.Context, position func() (uint64, error),
	add func(context.Context, uint64, []mailstore.Stored) error, messages []mailstore.Stored, missed bool,
) (hasMore bool, err error) {
	most := maxWaiting + x.backlog/scanGrowth
	from, err := position()
	if err == nil && missed {
		messages, err = x.mail.StoredAfter(max(from, 1)-1, most)
		x.backlog += len(messages)
	}
	if err != nil {
		return false, err
	}
	return missed && len(messages) >= most, add(ctx, from, messages)
}

// addThreads adds the messages at or after a position to the thread index. They must be in the order
// of their records.
func (x *Indexer) addThreads(ctx context.Context, position uint64, messages []mailstore.Stored) error {
	var entries []words.ThreadEntry
	var e words.ThreadEntry // of the previous message, whose record may have several mailboxes
	for i, s := range messages {
		record := s.Record.Seq
		if record < position {
			continue
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		x.pause(ctx)
		if e.Record != record {
			e = words.ThreadEntry{}
			x.catch(s, func() { e = x.threadEntry(s) })
		}
		if e.Mailbox = s.Mailbox; e.Record == record {
			entries = append(entries, e)
		}
		if i == len(messages)-1 || len(entries) >= threadBatch && messages[i+1].Record.Seq != record {
			if err := x.index.AddThreads(ctx, entries, record); err != nil {
				return err
			}
			entries = entries[:0]
		}
	}
	return nil
}

// threadEntry reads a message's StableID and links. It returns the zero entry if the message cannot
// be read; requests then read it themselves and report the error.
func (x *Indexer) threadEntry(s mailstore.Stored) words.ThreadEntry {
	msg, err := x.content(s)
	if err != nil {
		return words.ThreadEntry{}
	}
	x.c.begin(nil, nil)
	defer x.c.end()
	x.c.msg = msg
	links, linksErr := x.c.links()
	id, err := computeStableID(s.Received, msg.Body)
	if linksErr != nil || err != nil {
		return words.ThreadEntry{}
	}
	return words.ThreadEntry{Record: s.Record.Seq, StableID: id, Links: links}
}

// addWords adds the messages at or after a position to the word index. They must be in the order of
// their records.
func (x *Indexer) addWords(ctx context.Context, at uint64, messages []mailstore.Stored) error {
	b := words.NewBatch()
	for i, s := range messages {
		record := s.Record.Seq
		if record < at { // the record at the position may have mailboxes that were not added
			continue
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		x.pause(ctx)
		x.catch(s, func() { x.readWords(b, s) })
		if last := i == len(messages)-1; last || b.MemoryBytes() >= batchBytes && messages[i+1].Record.Seq != record {
			if err := x.index.Add(ctx, b, record); err != nil {
				return err
			}
			b = words.NewBatch()
		}
	}
	return nil
}

// catch calls read, and skips the message if read panics. Otherwise the indexer would fail on it again after each restart.
// Writes to the index must stay outside, because its state is unknown after a panic.
func (x *Indexer) catch(s mailstore.Stored, read func()) {
	defer func() {
		if p := recover(); p != nil {
			panics.Report(x.log.With("mailbox", s.Mailbox.String(), "record", s.Record.Seq), "search indexer", p)
		}
	}()
	read()
}

// pause rests if the indexer has worked for workSlice. Every long operation calls it.
func (x *Indexer) pause(ctx context.Context) {
	now := time.Now()
	worked := now.Sub(x.workStart)
	if worked < workSlice {
		return
	}
	extraRest := time.Duration(x.arrived.Swap(0)) * restPerArrival
	if now.After(x.due) {
		extraRest = min(extraRest, busyRestFactor*worked)
	}
	rest := restFactor * worked
	if x.backlog >= maxWaiting && runtime.GOMAXPROCS(0) > 1 {
		rest = 0 // searching that many messages without the index costs users more than one busy core
	}
	mesh.Sleep(ctx, min(max(extraRest, rest), maxRest))
	x.workStart = time.Now()
}

// readWords adds the searchable text of a message to b. An unreadable message is left out, so
// searches read it and report the error.
func (x *Indexer) readWords(b *words.Batch, s mailstore.Stored) {
	msg, err := x.content(s)
	if err != nil {
		return
	}
	c := &x.c
	c.begin(nil, nil)
	defer c.end()
	c.msg = msg
	if err := c.open(); err != nil {
		return
	}
	m := b.AddMessage(s.Mailbox, s.Record.Seq)
	if m == nil {
		return // a copy in another folder was already added
	}
	isComplete := false
	defer func() { // also after a panic
		if !isComplete {
			m.MarkIncomplete()
		}
	}()
	add := func(k words.Kind, s string) bool {
		m.Begin(k)
		c.plain = append(c.plain[:0], s...)
		c.folded = searchtext.AppendFolded(c.folded[:0], c.plain)
		more := m.Write(c.folded)
		m.End()
		return more
	}
	e := &msg.Structure.Envelope
	add(words.KindSubject, e.Subject)
	for _, f := range participantFields {
		for _, a := range *participantsIn(e, f) {
			add(words.KindParticipants, string(searchtext.AppendAddress(nil, &a)))
		}
	}
	err = c.headerTexts(func(s string) bool { return add(words.KindHeader, s) })
	if err == nil {
		_, err = searchtext.Body(c.body, msg.Structure.Root, func(r io.Reader) (more bool, err error) {
			m.Begin(words.KindBody)
			err = c.foldStream(r, func(text []byte) int {
				if more = m.Write(text); !more {
					return -1
				}
				return 0
			})
			m.End()
			return more, err
		})
	}
	isComplete = err == nil && !msg.Structure.Cut
}

// clean removes permanently deleted messages from the indexes.
func (x *Indexer) clean(ctx context.Context) error {
	return x.cleaning.run(x.mail, func() error {
		x.workStart = time.Now()
		if err := x.index.RetainAll(ctx, x.mail.Records); err != nil {
			return err
		}
		return x.index.RetainThreads(ctx, x.mail.Records)
	})
}
