// Package archive keeps a tamper-evident record of mail: the full content of every message that a
// node accepted, and the hash of every message from another office. Records are numbered and
// hash-chained, so Verify detects changed, removed and reordered records.
//
// The archive follows the message log, which retains records until they are archived, so a crash
// leaves no gap and delivery never waits for the archive. Master candidates keep copies of the
// files (copies.go). An office that has lost records gets them back from there (restart.go). An
// Indexer builds the search index (index.go). synced.go tells torn writes from damage. A search can select
// one user's records (person.go), among them the items that a legal hold has copied from a mailbox (held.go).
package archive

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/fxamacker/cbor/v2"

	"posthouse/mailstore/journal"
	"posthouse/mailstore/kv"
	"posthouse/mailstore/log"
	"posthouse/mailstore/mime"
	"posthouse/mesh"
	"posthouse/mesh/iolock"
	"posthouse/mesh/panics"
	"posthouse/transport"
)

// Record is one entry of an archive.
type Record struct {
	Number  uint64   `cbor:"1,keyasint"`
	At      int64    `cbor:"2,keyasint"` // Unix seconds
	Kind    string   `cbor:"3,keyasint"`
	Message string   `cbor:"4,keyasint,omitempty"` // ID, in hex
	From    string   `cbor:"5,keyasint,omitempty"`
	To      []string `cbor:"6,keyasint,omitempty"`
	Subject string   `cbor:"7,keyasint,omitempty"`
	Login   string   `cbor:"8,keyasint,omitempty"` // the authenticated user
	Client  string   `cbor:"9,keyasint,omitempty"` // the client's IP address
	// Hash is the SHA-256 of the message body without the header, which is the same at every office.
	Hash []byte `cbor:"10,keyasint,omitempty"`
	Size int64  `cbor:"11,keyasint,omitempty"`

	// Records from before 1.6 lack these three. They precede Text, so that an envelopeReader finds them.
	Senders   []mesh.MailboxID `cbor:"16,keyasint,omitempty"` // of Login, and of From unless the sender is external
	Mailboxes []mesh.MailboxID `cbor:"17,keyasint,omitempty"` // of the recipients in the company, or the one that is held
	Held      *Held            `cbor:"18,keyasint,omitempty"`

	Text []byte `cbor:"12,keyasint,omitempty"` // deflated
	Seq  uint64 `cbor:"13,keyasint,omitempty"` // of the message log
	Note string `cbor:"14,keyasint,omitempty"` // for Reading, the search; for Unreadable, the error
	// MovedFrom is the chained hash that the record had in an earlier chain, if it was moved from there; see fork.go.
	MovedFrom []byte `cbor:"15,keyasint,omitempty"`
}

// The kinds of records.
const (
	Taken   = "taken"   // a message entered the mesh here; the record has its content
	Passed  = "passed"  // a message came from another office
	Reading = "reading" // a user read the archive
	// Unreadable is a message that could not be read from the message log. The record has its known metadata.
	Unreadable = "unreadable"
	Restarted  = "restarted" // the first record of a new chain; see restart.go
)

// Message is the metadata of a message in the log.
type Message struct {
	ID       transport.MessageID
	Envelope transport.Envelope
	To       []string
	Subject  string
	Outside  bool // its sender or a recipient is external
	Here     bool // it entered the mesh here
	// Senders and Mailboxes are those of a Record.
	Senders, Mailboxes []mesh.MailboxID
}

// Settings holds the company's archive settings.
type Settings struct {
	On          bool
	OutsideOnly bool          // internal mail is not archived
	Keep        time.Duration // retention; 0 means forever
}

// Deps holds the dependencies of an Archive.
type Deps struct {
	Journal *journal.Journal
	FS      log.FS
	Dir     string
	// Decode decodes a record of the message log. ok is false if it is not a message.
	Decode   func(log.Record) (m Message, ok bool, err error)
	Settings func() Settings
	Now      func() time.Time
	// TrustedNow is the time by which records expire. The default is Now.
	TrustedNow func() time.Time
	// Epoch returns a number that is 0 until the office loses data, and then rises to at least the Unix time with each
	// loss. Optional.
	Epoch func() (uint64, error)
	// Unreadable is called for each record of that kind. Optional.
	Unreadable func(*Record)
	Log        *slog.Logger
}

// Archive is a node's mail archive. It is safe for concurrent use.
type Archive struct {
	d    Deps
	poke chan struct{}
	on   *bool  // used by Apply: the cached onKey row, or nil
	pack Packer // used by Run
	// newest is the last record that Apply has seen. Its row becomes readable slightly later.
	newest atomic.Uint64
	// oldest is a record below which Run has found no row. A scan that began earlier would step over all deleted rows.
	oldest atomic.Uint64
	// Used by Run: the message that could not be read and the number of tries, and the time and retention of the last
	// expiry.
	failing   uint64
	tries     int
	expired   time.Time
	expiredBy time.Duration

	mu    iolock.Mutex // held while a record is written
	ended bool         // Run has ended
	file  log.File
	first uint64 // number of the file's first record
	at    int64  // end of file
	next  uint64
	last  [sha256.Size]byte // of the last record
	seq   uint64            // last archived record of the message log
	until time.Time
	since time.Time // of the file's first record
	// skipped is the number of unused record numbers below next, or nil if it must be counted again.
	skipped *uint64
	marked  mark // as last stored for the open file
	// syncErr is set if a sync has failed during the current batch. Its records may be lost, so the batch must start again.
	syncErr error
}

const (
	fileSize  = 64 << 20 // bytes after which a new file begins
	batch     = 100
	maxRecord = 1 << 30
	maxFields = 1 << 20 // part of maxRecord reserved for fields other than Text
	header    = 8 + 8 + sha256.Size
)

var magic = []byte("PHARCH1\n")

// Rows of the view: "aO" exists while the archive is on, and "aT" plus a sequence number holds the Ref of each log
// record that is not archived yet.
var (
	onKey   = []byte("aO")
	todoKey = []byte("aT")
)

type event struct {
	Version uint8  `cbor:"1,keyasint"`
	On      *bool  `cbor:"2,keyasint,omitempty"`
	Done    uint64 `cbor:"3,keyasint,omitempty"` // all records up to this one are archived
}

// New returns a node's archive. It must be called before the journal is started.
func New(d Deps) *Archive {
	if d.Log == nil {
		d.Log = slog.New(slog.DiscardHandler)
	}
	if d.TrustedNow == nil {
		d.TrustedNow = d.Now
	}
	a := &Archive{d: d, poke: make(chan struct{}, 1)}
	d.Journal.Register(a, log.KindAccept, log.KindDeliver, log.KindArchive)
	return a
}

// Apply implements journal.Engine.
func (a *Archive) Apply(r log.Record, b *kv.Batch, _ bool) error {
	if r.Kind != log.KindArchive {
		if a.on == nil {
			row, ok, err := a.d.Journal.View().Get(onKey)
			if err != nil {
				return err
			}
			on := ok && len(row) > 0
			a.on = &on
		}
		if !*a.on || r.BodySize == 0 || r.Compacted {
			return nil
		}
		ref, err := cbor.Marshal(r.Ref)
		if err == nil {
			b.Put(key(r.Seq), ref)
			a.newest.Store(r.Seq)
			a.wake()
		}
		return err
	}
	var e event
	if err := cbor.Unmarshal(r.Meta, &e); err != nil {
		return fmt.Errorf("record of the archive: %w", err)
	}
	if e.On != nil {
		a.on = e.On
	}
	if e.On != nil && *e.On {
		b.Put(slices.Clone(onKey), []byte{1})
	} else if e.On != nil {
		b.Delete(slices.Clone(onKey))
	}
	if e.Done == 0 {
		return nil
	}
	return a.d.Journal.View().Scan(todoKey, key(a.oldest.Load()), func(k, _ []byte) bool {
		if binary.BigEndian.Uint64(k[len(todoKey):]) > e.Done {
			return false
		}
		b.Delete(slices.Clone(k))
		return true
	})
}

func key(seq uint64) []byte { return binary.BigEndian.AppendUint64(slices.Clone(todoKey), seq) }

// Live implements journal.Keeper. The log retains the records that are not archived yet.
func (a *Archive) Live(mark func(seq uint64, size int64)) error {
	return a.d.Journal.View().Scan(todoKey, nil, func(k, _ []byte) bool {
		mark(binary.BigEndian.Uint64(k[len(todoKey):]), 0)
		return true
	})
}

// Lasting implements journal.Keeper.
func (a *Archive) Lasting(log.Kind) bool { return false }

func (a *Archive) wake() {
	select {
	case a.poke <- struct{}{}:
	default:
	}
}

// retryDelay is the pause after archiving has failed.
const retryDelay = 10 * time.Second

// Run archives messages from the log until ctx ends.
func (a *Archive) Run(ctx context.Context) error {
	defer a.close()
	if _, _, err := a.synced(); err != nil { // removes a torn tail even if nothing is archived any more
		a.d.Log.Warn("archive", "err", err)
	}
	for {
		pause := time.Hour // rechecks the settings and expires old files
		if err := a.follow(ctx); err != nil && ctx.Err() == nil {
			a.d.Log.Warn("archive", "err", err)
			pause = retryDelay
		}
		t := time.NewTimer(pause)
		select {
		case <-a.poke:
		case <-t.C:
		case <-ctx.Done():
			t.Stop()
			return nil
		}
		t.Stop()
	}
}

// Changed notifies the archive that the settings may have changed.
func (a *Archive) Changed() { a.wake() }

// AwaitSettings returns when the log says whether archiving is on as the settings do, or when ctx ends. Messages that
// are accepted from then on are treated accordingly.
func (a *Archive) AwaitSettings(ctx context.Context) {
	for ctx.Err() == nil {
		if _, on, err := a.d.Journal.View().Get(onKey); err != nil || on == a.d.Settings().On {
			return
		}
		time.Sleep(time.Millisecond)
	}
}

// follow archives all outstanding records of the log.
func (a *Archive) follow(ctx context.Context) error {
	set := a.d.Settings()
	_, on, err := a.d.Journal.View().Get(onKey)
	if err != nil {
		return err
	}
	if on != set.On {
		if err := a.appendEvent(ctx, event{On: &set.On}); err != nil {
			return err
		}
	}
	if now := a.d.Now(); set.Keep > 0 && (set.Keep != a.expiredBy || now.Sub(a.expired).Abs() >= expireEvery) {
		// An unreadable old file must not prevent archiving new mail.
		if err := errors.Join(a.rotate(set.Keep), Expire(a.d.FS, a.d.Dir, set.Keep, a.d.TrustedNow(), false)); err != nil {
			a.d.Log.Warn("remove old records of the archive", "err", err)
		}
		a.expired, a.expiredBy = now, set.Keep
		a.recount()
	}
	for ctx.Err() == nil {
		for a.d.Journal.Applied() < a.newest.Load() {
			select {
			case <-time.After(time.Millisecond):
			case <-ctx.Done():
				return nil
			case <-a.d.Journal.Done():
				return a.d.Journal.Err()
			}
		}
		var refs []log.Ref
		var bad error
		if err := a.d.Journal.View().Scan(todoKey, key(a.oldest.Load()), func(_, v []byte) bool {
			var r log.Ref
			bad = cbor.Unmarshal(v, &r)
			refs = append(refs, r)
			return bad == nil && len(refs) < batch
		}); err != nil || bad != nil || len(refs) == 0 {
			return errors.Join(err, bad)
		}
		a.oldest.Store(refs[0].Seq)

		// On a busy node this loop never ends, so every batch uses the current settings.
		set = a.d.Settings()
		a.mu.Lock()
		a.syncErr = nil
		a.mu.Unlock()
		for _, r := range refs {
			if err := a.take(r, set); err != nil {
				return err
			}
		}
		a.mu.Lock()
		if err = a.syncErr; err == nil {
			err = a.commit()
		}
		a.mu.Unlock()
		if err != nil {
			return err
		}
		if err := a.appendEvent(ctx, event{Done: refs[len(refs)-1].Seq}); err != nil {
			return err
		}
	}
	return nil
}

func (a *Archive) appendEvent(ctx context.Context, e event) error {
	e.Version = 1
	b, err := cbor.Marshal(e)
	if err != nil {
		return err
	}
	if err := a.d.Journal.Admit(ctx, 64); err != nil {
		return err
	}
	return a.d.Journal.Append(log.Entry{Kind: log.KindArchive, Meta: b}).Applied(context.WithoutCancel(ctx))
}

// maxTries is the number of attempts to read a message. One whose data is damaged is tried only once.
const maxTries = 3

// take archives one record of the log. A message that cannot be read is archived as Unreadable, so that it does not
// block later ones, which the log would have to retain.
func (a *Archive) take(ref log.Ref, set Settings) error {
	x := &Record{At: a.d.Now().Unix(), Kind: Passed, Seq: ref.Seq}
	var ok bool
	err := panics.Catch(a.d.Log, "mail archive", func() (err error) { ok, err = a.load(x, ref, set); return err })
	if err != nil {
		err = fmt.Errorf("read message %d: %w", ref.Seq, err)
		if a.failing != ref.Seq {
			a.failing, a.tries = ref.Seq, 0
		}
		a.tries++
		if a.d.Journal.Err() != nil || a.tries < maxTries && !errors.Is(err, log.ErrDamaged) {
			return err
		}
		x.Kind, x.Note, x.Text, x.Hash = Unreadable, err.Error(), nil, nil
		a.d.Log.Error("a message is archived as unreadable", "msg_id", x.Message, "err", err)
	} else if !ok {
		return nil
	}
	if err := a.write(x); err != nil {
		return err
	}
	if x.Kind == Unreadable && a.d.Unreadable != nil {
		a.d.Unreadable(x)
	}
	return nil
}

// load fills x from a record of the log. ok is false if the record is not to be archived. After an error, x holds what
// was read so far.
func (a *Archive) load(x *Record, ref log.Ref, set Settings) (ok bool, err error) {
	r, err := a.d.Journal.Record(ref)
	if err != nil {
		return false, err
	}
	m, ok, err := a.d.Decode(r)
	if err != nil || !ok || set.OutsideOnly && !m.Outside {
		return false, err
	}
	x.Message, x.From, x.To, x.Subject, x.Size = m.ID.String(), m.Envelope.From, m.To, m.Subject, r.BodySize
	x.Login, x.Client = m.Envelope.Login, m.Envelope.ClientAddr
	if m.Here {
		x.Senders = m.Senders
		x.Mailboxes = m.Mailboxes
	}
	text, err := a.d.Journal.Body(ref).Open()
	if err != nil {
		return false, err
	}
	defer text.Close()
	head, _, err := mime.ReadHeader(text, r.BodySize)
	if err != nil {
		return false, err
	}

	below := sha256.New()
	content := io.MultiReader(io.LimitReader(text, int64(len(head))), io.TeeReader(text, below))
	if m.Here {
		x.Kind = Taken
		x.Text, err = a.pack.Pack(content)
	} else {
		_, err = io.Copy(io.Discard, content)
	}
	if err != nil {
		return false, err
	}
	x.Hash = below.Sum(nil)
	return true, nil
}

// RecordAccess records that a user has read the archive.
func (a *Archive) RecordAccess(who, what string) error {
	return a.Add(&Record{At: a.d.Now().Unix(), Kind: Reading, Login: who, Note: what})
}

// Progress is the progress of an archive.
type Progress struct {
	Records uint64    // total ever written
	Until   time.Time // time of the last record
	Waiting int       // messages in the log that are not archived yet
}

// Progress returns the archive's progress.
func (a *Archive) Progress() (s Progress, err error) {
	a.mu.Lock()
	if a.d.Settings().On {
		err = a.open()
	}
	if err == nil && a.next > 0 {
		s.Records, err = a.count()
		s.Until = a.until
	}
	a.mu.Unlock()
	if err == nil {
		err = a.d.Journal.View().Scan(todoKey, nil, func(_, _ []byte) bool { s.Waiting++; return true })
	}
	return s, err
}

// expireEvery is how often old records are removed.
const expireEvery = time.Hour

// Expire removes the files in dir whose records are all older than keep. The last file stays unless ended is set,
// because the archive continues in it.
func Expire(fs log.FS, dir string, keep time.Duration, now time.Time, ended bool) error {
	names, err := files(fs, dir)
	if err != nil {
		return err
	}
	for i, name := range names {
		if i == len(names)-1 && !ended {
			return nil
		}
		name = filepath.Join(dir, name)
		if young, err := youngerThan(fs, name, now.Add(-keep)); err != nil || young {
			return err
		}
		if err := fs.Remove(name); err != nil {
			return err
		}
	}
	return nil
}

// youngerThan reports whether a file has a record that is dated after t. After a clock was set back, that need not be the last.
func youngerThan(fs log.FS, name string, t time.Time) (bool, error) {
	var hasRecords, hasDate bool
	isYoung, err := searchBackward(fs, name, func(x *Record) bool {
		hasRecords = true
		hasDate = hasDate || x != nil
		return x != nil && time.Unix(x.At, 0).After(t)
	})
	return isYoung || hasRecords && !hasDate, err // a file without a readable date stays
}

func files(fs log.FS, dir string) (names []string, err error) {
	all, err := fs.ReadDir(dir)
	if err != nil {
		if _, missing := fs.Stat(dir); missing != nil {
			return nil, nil
		}
		return nil, err
	}
	for _, f := range all {
		if strings.HasSuffix(f.Name, ".arc") && !f.Dir {
			names = append(names, f.Name)
		}
	}
	slices.Sort(names)
	return names, nil
}
