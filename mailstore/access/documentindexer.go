package access

import (
	"cmp"
	"context"
	"crypto/sha256"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"posthouse/mailstore"
	"posthouse/mailstore/mime/display"
	"posthouse/mailstore/mime/searchtext"
	"posthouse/mailstore/words"
	"posthouse/mesh"
)

const (
	// The remaining documents of a message are left out once it has reached one of these limits.
	maxDocuments        = 100
	maxMessageTextBytes = 8 << 20
	maxMessageTime      = time.Minute

	// documentBatch is the number of messages whose words are written at a time.
	documentBatch = 1000
	// documentRetry is the delay after an error, and the longest rest.
	documentRetry = time.Minute
	// documentRestPerArrival makes the indexer nearly idle from ten messages a second on, which may be all that a slow machine accepts.
	documentRestPerArrival = 100 * time.Millisecond
)

// DocumentDeps holds the dependencies of a DocumentIndexer.
type DocumentDeps struct {
	// Extract returns the text of a file, or "" if it has none. After an error, it is called again later.
	Extract func(context.Context, io.ReadSeeker) (string, error)
	// IsOn reports whether attachments are to be searched. If not, their text is deleted.
	IsOn func() bool
	// Changed receives a value when the result of IsOn may have changed.
	Changed <-chan struct{}
}

// DocumentIndexer stores and indexes the text of this office's attachments. It runs beside the Indexer, which a slow file
// therefore never delays.
type DocumentIndexer struct {
	d     DocumentDeps
	main  *Indexer // for its store and its logger
	index words.Documents
	wake  chan struct{}

	cleaning *cleaning

	arrived  atomic.Int64 // as in Indexer
	failures atomic.Int64 // errors of Extract since the last indexed message

	mu      sync.Mutex
	waiting []mailstore.Stored // the latest arrivals
	recent  []mailstore.Stored // those of them that were not extracted ahead of todo
	missed  bool               // some messages are in neither waiting nor todo

	todo      []mailstore.Stored // the next messages, in the order of their records
	isBacklog bool               // todo comes from a scan of the store
	workStart time.Time
	last      extracted // saves the work for the other mailboxes of a record
}

// extracted is the result for the message in a record.
type extracted struct {
	record uint64
	list   []words.Document
}

// NewDocumentIndexer returns a DocumentIndexer for the mail and the database of main. It must be called before the store's
// journal is started.
func NewDocumentIndexer(main *Indexer, d DocumentDeps) *DocumentIndexer {
	x := &DocumentIndexer{d: d, main: main, index: main.index.Documents(), wake: make(chan struct{}, 1), missed: true}
	x.cleaning = newCleaning()
	x.index.YieldCPU = x.pause
	main.mail.OnStored(x.enqueue)
	return x
}

// IsFailing reports whether a document waits because the extraction has failed repeatedly.
func (x *DocumentIndexer) IsFailing() bool { return x.failures.Load() > 1 }

func (x *DocumentIndexer) enqueue(s mailstore.Stored) {
	x.arrived.Add(1 + s.Size/bytesPerArrival)

	x.mu.Lock()
	if len(x.waiting) == maxWaiting {
		x.waiting, x.recent, x.missed = nil, nil, true
	}
	x.waiting = append(x.waiting, s)
	x.recent = append(x.recent, s)
	x.mu.Unlock()

	select {
	case x.wake <- struct{}{}:
	default:
	}
}

// Run keeps the index up to date until ctx is canceled.
func (x *DocumentIndexer) Run(ctx context.Context) error {
	nextClean := time.Now()
	wasFailing := false
	for ctx.Err() == nil {
		hasMore, err := x.step(ctx)
		if !time.Now().Before(nextClean) || x.cleaning.isRequested() { // also during a backlog or a failure
			cleanErr := x.cleaning.run(x.main.mail, func() error { return x.index.Clean(ctx, x.main.mail.Records) })
			if cleanErr == nil {
				nextClean = time.Now().Add(cleanEvery)
			}
			err = cmp.Or(err, cleanErr)
		}
		if err != nil && !wasFailing && ctx.Err() == nil {
			x.main.log.Warn("failed to index attachments", "err", err)
		}
		wasFailing = err != nil

		switch {
		case err != nil:
			x.sleep(ctx, documentRetry, nil)
		case hasMore:
		case x.sleep(ctx, time.Until(nextClean), x.wake):
			x.sleep(ctx, batchDelay, nil)
		}
	}
	return nil
}

// sleep waits for d, a change of the setting or a call of Clean. It returns true if it received from wake before that.
func (x *DocumentIndexer) sleep(ctx context.Context, d time.Duration, wake <-chan struct{}) bool {
	select {
	case <-wake:
		return true
	case <-time.After(d):
	case <-x.d.Changed:
	case <-x.cleaning.asked:
	case <-ctx.Done():
	}
	return false
}

// pause rests as long as the work took, including the extractor's, and up to busyRestFactor times as long while mail arrives.
func (x *DocumentIndexer) pause(ctx context.Context) {
	worked := time.Since(x.workStart)
	if worked < workSlice {
		return
	}

	forArrivals := time.Duration(0)
	for rested := time.Duration(0); ctx.Err() == nil; { // mail that arrives during the rest extends it
		forArrivals += time.Duration(x.arrived.Swap(0)) * documentRestPerArrival
		due := max(min(worked, maxRest), min(forArrivals, busyRestFactor*worked, documentRetry))
		if due <= rested {
			break
		}
		mesh.Sleep(ctx, due-rested)
		rested = due
	}
	x.workStart = time.Now()
}

// step indexes one batch of messages.
func (x *DocumentIndexer) step(ctx context.Context) (hasMore bool, err error) {
	x.workStart = time.Now()
	x.last = extracted{} // its texts may have been removed since
	if !x.d.IsOn() {
		x.mu.Lock()
		x.waiting, x.recent, x.missed = nil, nil, true
		x.mu.Unlock()
		x.todo = nil
		x.failures.Store(0)
		return false, x.index.Clear(ctx)
	}

	position, err := x.index.Position()
	if err == nil && position == 0 {
		err = x.index.Clear(ctx)
	}
	if err == nil && len(x.todo) == 0 {
		err = x.refill(position)
	}
	if err != nil || len(x.todo) == 0 {
		return x.isBacklog, err
	}

	err = x.addBatch(ctx, position)
	return len(x.todo) > 0 || x.isBacklog, err
}

// refill takes the next messages from the arrivals or, if some were missed, from the store.
func (x *DocumentIndexer) refill(position uint64) (err error) {
	x.mu.Lock()
	x.isBacklog, x.missed = x.missed, false
	if !x.isBacklog {
		x.todo, x.waiting, x.recent = x.waiting, nil, nil
	}
	x.mu.Unlock()
	if !x.isBacklog {
		return nil
	}

	x.todo, err = x.main.mail.StoredAfter(max(position, 1)-1, maxWaiting)
	if err != nil || len(x.todo) >= maxWaiting {
		x.mu.Lock()
		x.missed = true
		x.mu.Unlock()
	}
	return err
}

// addBatch indexes the start of x.todo. It keeps what it has done before an error.
func (x *DocumentIndexer) addBatch(ctx context.Context, position uint64) (err error) {
	b := x.index.NewBatch()
	done := 0
	for _, s := range x.todo[:min(len(x.todo), documentBatch)] {
		if b.MemoryBytes() >= batchBytes || !x.d.IsOn() {
			break
		}
		if s.Record.Seq >= position { // the record at the position may have mailboxes that were not added
			if err = x.addMessage(ctx, b, s); err != nil {
				break
			}
			position = s.Record.Seq
			x.failures.Store(0)
		}
		done++
	}
	if done == 0 {
		return err
	}

	if err := x.index.Add(ctx, b, position); err != nil {
		return err
	}
	x.todo = x.todo[done:]
	return err
}

func (x *DocumentIndexer) addMessage(ctx context.Context, b *words.Batch, s mailstore.Stored) error {
	// Words must be added in order, but searches also read stored texts. New mail thus need not wait for a backlog.
	if arrival, ok := x.nextArrival(); ok {
		if _, err := x.storeDocuments(ctx, arrival); err != nil {
			return err
		}
	}

	list, err := x.storeDocuments(ctx, s)
	if err != nil || len(list) == 0 {
		return err
	}
	m := b.AddMessage(s.Mailbox, s.Record.Seq)
	if m == nil {
		return nil // a copy in another folder was already added
	}

	for _, document := range list {
		text, ok, _ := x.index.Text(document.Digest)
		if !ok {
			m.MarkIncomplete()
		}
		m.Begin(words.KindBody)
		m.Write(searchtext.AppendFolded(nil, text))
		m.End()
	}
	return nil
}

// nextArrival takes the newest arrival first, because an import may have brought thousands before it.
func (x *DocumentIndexer) nextArrival() (s mailstore.Stored, ok bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if len(x.recent) == 0 {
		return s, false
	}

	s = x.recent[len(x.recent)-1]
	x.recent = x.recent[:len(x.recent)-1]
	return s, true
}

// storeDocuments returns the documents of a message that have text, and extracts them if necessary.
func (x *DocumentIndexer) storeDocuments(ctx context.Context, s mailstore.Stored) ([]words.Document, error) {
	x.pause(ctx)
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	msg, err := x.main.content(s)
	if err != nil || !mayHaveDocuments(msg.Structure.Root) {
		return nil, nil // an unreadable message was deleted, or gets a new record when it is repaired
	}

	record := s.Record.Seq
	list, isStored, err := x.index.List(s.Mailbox, record)
	if err != nil || isStored {
		return list, err
	}
	if x.last.record != record {
		if list, err = x.extractMessage(ctx, s, msg); err != nil {
			return nil, err
		}
		x.last = extracted{record, list}
	}
	return x.last.list, x.index.PutList(ctx, s.Mailbox, record, x.last.list)
}

func (x *DocumentIndexer) extractMessage(ctx context.Context, s mailstore.Stored, msg *mailstore.Message) ([]words.Document, error) {
	raw, err := msg.Body.Open()
	if err != nil {
		return nil, nil
	}
	defer raw.Close()
	var parts []*display.Part
	x.main.catch(s, func() { parts = findDocuments(msg, raw) })

	var list []words.Document
	textBytes := 0
	deadline := time.Now().Add(maxMessageTime)
	for _, p := range parts {
		if textBytes >= maxMessageTextBytes || time.Now().After(deadline) {
			break
		}
		digest, text, err := x.extractPart(ctx, p)
		if err != nil {
			return nil, err
		}
		if len(text) > 0 {
			list = append(list, words.Document{Name: p.Name, Digest: digest})
			textBytes += len(text)
		}
	}
	return list, nil
}

// extractPart stores the text of a file, unless another message has the same file. An unreadable part has no text.
func (x *DocumentIndexer) extractPart(ctx context.Context, p *display.Part) (digest words.Digest, text []byte, err error) {
	file, err := p.Open()
	if err != nil {
		return digest, nil, nil
	}
	defer file.Close()
	hash := sha256.New()
	if _, err := io.Copy(hash, file); err != nil {
		return digest, nil, nil
	}

	digest = words.Digest(hash.Sum(nil))
	text, isStored, err := x.index.Text(digest)
	if err != nil || isStored {
		return digest, text, err
	}

	if _, err := file.Seek(0, io.SeekStart); err != nil {
		return digest, nil, nil
	}
	content, err := x.d.Extract(ctx, file)
	if err != nil {
		x.failures.Add(1)
		return digest, nil, err
	}

	text = nil
	for word := range strings.FieldsSeq(content) { // a phrase may span lines
		text = append(append(text, word...), ' ')
	}
	return digest, text, x.index.PutText(ctx, digest, text)
}
