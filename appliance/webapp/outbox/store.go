package outbox

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/fxamacker/cbor/v2"

	"posthouse/appliance/core/part"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/users/portal"
	"posthouse/appliance/users/references/binding"
	"posthouse/mailstore/access"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/transport"
)

// chunkBytes is the size of the rows that hold a message's content. Readers accept any size. A chunk should fit into one
// transaction of the view (1.8 MiB with the default memtable), because the view writes a larger record twice.
const chunkBytes = 1536 << 10

// outboxRows are the messages that are scheduled or in their undo period, and for 8 days the outcome of sending.
var outboxRows = setting.MailboxRow{Name: "outbox/"}

// Declared lists what the package stores.
var Declared = setting.Declare(outboxRows)

// RowPrefix returns the prefix of the keys under which a mailbox's outbox is stored in the key-value store.
func RowPrefix(m mesh.MailboxID) string { return outboxRows.Key(m) }

func entriesPrefix(m mesh.MailboxID) string { return RowPrefix(m) + "entry/" }
func contentPrefix(m mesh.MailboxID) string { return RowPrefix(m) + "content/" }

// entryID identifies an entry.
type entryID struct {
	mailbox mesh.MailboxID
	name    string // hash of the draft's ID, which may be any text
}

func newEntryID(m mesh.MailboxID, draftID string) entryID {
	hash := sha256.Sum256([]byte(draftID))
	return entryID{m, fmt.Sprintf("%x", hash[:16])}
}

func (id entryID) key() string { return entriesPrefix(id.mailbox) + id.name }

// queueID returns the ID under which a revision of the draft is submitted. It must not change between
// versions, or a message that is in flight during an update could be sent twice.
func (id entryID) queueID(revision uint64) (queueID transport.MessageID) {
	hash := sha256.Sum256(fmt.Appendf(nil, "outbox\x00%s\x00%s\x00%d", id.mailbox, id.name, revision))
	copy(queueID[:], hash[:])
	return queueID
}

// entry is the stored state of a message. The numbers are its CBOR keys.
type entry struct {
	id entryID

	Message  Message  `cbor:"1,keyasint"`
	State    State    `cbor:"2,keyasint"`
	Tasks    followUp `cbor:"3,keyasint,omitempty"` // what remains to be done, apart from submission
	AddedMs  int64    `cbor:"4,keyasint"`           // Unix time
	DueMs    int64    `cbor:"5,keyasint"`           // Unix time
	Origin   origin   `cbor:"6,keyasint"`
	Chunks   int      `cbor:"7,keyasint,omitempty"`
	External int      `cbor:"8,keyasint,omitempty"` // recipients that count against the hourly limit
	Answers  string   `cbor:"9,keyasint,omitempty"` // Message.Answers as text
	Reason   string   `cbor:"10,keyasint,omitempty"`
	// MayHaveLeft is set for a Failed message that came out of a backup or a replica.
	MayHaveLeft bool  `cbor:"11,keyasint,omitempty"`
	SentMs      int64 `cbor:"12,keyasint,omitempty"` // Unix time
	// LegacyDraft is the draft of a message that Adopt or SendForClient queued, as the text of an
	// access.Ref. The outbox removes and restores such a draft itself.
	LegacyDraft string `cbor:"13,keyasint,omitempty"`
	// Forwards is Message.Forwards as text.
	Forwards []string `cbor:"14,keyasint,omitempty"`
	// SizeBytes is the size of the content.
	SizeBytes int64 `cbor:"15,keyasint,omitempty"`

	// IsScheduled is set while the entry is Waiting for a time that its author chose.
	IsScheduled bool `cbor:"16,keyasint,omitempty"`
	// DateMs is the Unix time for the Date field: first the scheduled time, and then that of the latest
	// submission. It is 0 unless the message was scheduled.
	DateMs int64 `cbor:"17,keyasint,omitempty"`
	// HasCopy is set once ScheduledFolder has had a copy. From then on, its absence cancels the message.
	HasCopy bool `cbor:"18,keyasint,omitempty"`
	// IsCopyRemoved is set for an entry that became Undone in that way. It has no draft.
	IsCopyRemoved bool `cbor:"19,keyasint,omitempty"`
	// Successor is the store to which a move was about to take the entry. It may send it, too.
	Successor *origin `cbor:"20,keyasint,omitempty"`
	// Bindings says whom the company addresses in the envelope stood for when the message was scheduled.
	Bindings map[string]binding.Binding `cbor:"21,keyasint,omitempty"`
	// Renamed maps those that had changed at the latest submission, in lower case, to their replacements.
	Renamed map[string]string `cbor:"22,keyasint,omitempty"`
	// OmitsCopy is set if the client wants no copy in Sent.
	OmitsCopy bool `cbor:"23,keyasint,omitempty"`
	// PasswordVersion is the author's, as this office knew it when it accepted the message. Releases before 1.7 record none.
	PasswordVersion uint64 `cbor:"24,keyasint,omitempty"`
	// IsReleased is set for a Waiting entry at a former home, which has not sent it and never will.
	IsReleased bool `cbor:"25,keyasint,omitempty"`

	// isCopyMissing is set while it is certain that no attempt has saved the copy in Sent.
	isCopyMissing bool
}

// origin identifies the history of the store in which an entry was created. Only there does the
// queue know whether the message has left.
type origin struct {
	Office mesh.NodeID `cbor:"1,keyasint"`
	Epoch  uint64      `cbor:"2,keyasint"` // see rows.Store.Epoch
	// QueueID differs from the entry's if the row was restored into another mailbox.
	QueueID transport.MessageID `cbor:"3,keyasint"`
}

func (o *Outbox) currentOrigin(e *entry) (origin, error) {
	epoch, err := o.h.Store.Rows().Epoch()
	return origin{o.h.Offices.Self(), epoch, e.id.queueID(e.Message.Revision)}, err
}

// isOwn reports whether this office's queue would know if a waiting entry had left.
func (o *Outbox) isOwn(e *entry) (bool, error) {
	current, err := o.currentOrigin(e)
	return err == nil && (e.Origin == current || e.Successor != nil && *e.Successor == current), err
}

func (o *Outbox) newEntry(who portal.User, m Message, due time.Time) (e *entry, err error) {
	e = &entry{id: newEntryID(who.Mailbox, m.DraftID), Message: m, State: Waiting, Tasks: removeDraft, AddedMs: o.h.Now().UnixMilli(),
		DueMs: due.UnixMilli(), External: o.d.Queue.CountExternal(who, m.From, m.To)}
	if m.Answers != (access.Ref{}) {
		e.Answers = m.Answers.String()
	}
	for _, original := range m.Forwards {
		e.Forwards = append(e.Forwards, original.String())
	}
	author, _ := o.d.User(who.Mailbox)
	e.PasswordVersion = author.PasswordVersion
	e.Origin, err = o.currentOrigin(e)
	return e, err
}

func (e *entry) due() time.Time { return time.UnixMilli(e.DueMs).UTC() }

func (e *entry) status() Status {
	return Status{State: e.State, Revision: e.Message.Revision, Due: e.due(), Reason: e.Reason, IsScheduled: e.IsScheduled}
}

func (e *entry) wasScheduled() bool { return e.DateMs != 0 }

// isFinished reports whether the entry only remains to recognize repeated requests.
func (e *entry) isFinished() bool { return e.State != Waiting && e.Tasks == 0 }

// keptFor returns how long a finished entry is kept.
func (e *entry) keptFor() time.Duration {
	if e.Reason == errTakenOver.Text {
		return takenOverRetention
	}
	return retention
}

// contentKey returns the key of a row that belongs to the entry's revision.
func (e *entry) contentKey(name string) string {
	return fmt.Sprintf("%s%s/%d/%s", contentPrefix(e.id.mailbox), e.id.name, e.Message.Revision, name)
}

func (e *entry) chunkKey(i int) string { return e.contentKey(fmt.Sprintf("%04d", i)) }
func (e *entry) draftDataKey() string  { return e.contentKey("draft") }

// load returns an entry, or nil if there is none.
func (o *Outbox) load(id entryID) (*entry, error) {
	value, err := o.h.Store.Rows().Get(id.key())
	if err != nil || value == nil {
		return nil, err
	}
	return decode(id, value)
}

func decode(id entryID, value []byte) (*entry, error) {
	e := &entry{id: id}
	if err := decodeCBOR(value, e); err != nil {
		return nil, fmt.Errorf("decode %s: %w", id.key(), err)
	}
	return e, nil
}

// decodeCBOR accepts text that is not valid UTF-8, which a subject or a draft ID from a form can be.
func decodeCBOR(value []byte, v any) error {
	mode, err := cbor.DecOptions{UTF8: cbor.UTF8DecodeInvalid}.DecMode()
	if err != nil {
		return err
	}
	return mode.Unmarshal(value, v)
}

// list returns a mailbox's entries. One that cannot be decoded is logged and left alone.
func (o *Outbox) list(r rows.Reader, m mesh.MailboxID) (entries []*entry, err error) {
	prefix := entriesPrefix(m)
	err = r.Scan(prefix, func(key string, value []byte) bool {
		if e, err := decode(entryID{m, key[len(prefix):]}, value); err != nil {
			o.h.Log.Warn("cannot decode outbox entry", "mailbox", m.String(), "err", err)
		} else {
			entries = append(entries, e)
		}
		return true
	})
	return entries, err
}

func (o *Outbox) update(ctx context.Context, m mesh.MailboxID, f func(*rows.Tx) error) error {
	return o.h.Store.Rows().Update(ctx, part.SettingsRows(m), f)
}

// store writes a new entry with its content, and replaces any earlier one for the draft. The last
// chunk shares a transaction with the entry and with a call of admit, so a small message costs one
// write. The caller holds the entry's lock.
func (o *Outbox) store(ctx context.Context, e *entry, content io.Reader, admit func(*rows.Tx) error) (err error) {
	defer func() {
		if err != nil && e.Chunks > 0 {
			// If this fails too, the next sweep deletes the chunks.
			err = errors.Join(err, o.deleteUnusedContent(context.WithoutCancel(ctx), e.id))
		}
	}()
	for {
		var chunk bytes.Buffer
		_, err := io.CopyN(&chunk, content, chunkBytes)
		isLast := err == io.EOF
		if err != nil && !isLast {
			return fmt.Errorf("read message: %w", err)
		}
		e.Chunks++
		e.SizeBytes += int64(chunk.Len())
		err = o.update(ctx, e.id.mailbox, func(t *rows.Tx) error {
			t.Put(e.chunkKey(e.Chunks-1), chunk.Bytes())
			if !isLast {
				return nil
			}
			if err := admit(t); err != nil {
				return err
			}
			t.Put(e.draftDataKey(), bytes.Clone(e.Message.DraftData))
			return put(t, e)
		})
		if errors.Is(err, rows.ErrHeld) {
			return asRefusal(errMoving)
		} else if err != nil || isLast {
			return err
		}
	}
}

// save writes a changed entry. A finished one loses its content and its envelope.
func (o *Outbox) save(ctx context.Context, e *entry) error {
	err := o.update(ctx, e.id.mailbox, func(t *rows.Tx) error {
		t.Removal() // Undo and the cleanup must work on a full disk
		if !e.isFinished() {
			return put(t, e)
		}
		if err := deleteContent(t, e.id, nil); err != nil {
			return err
		}
		return put(t, &entry{id: e.id, Message: Message{Revision: e.Message.Revision}, State: e.State, DueMs: e.DueMs, Reason: e.Reason,
			MayHaveLeft: e.MayHaveLeft, IsCopyRemoved: e.IsCopyRemoved})
	})
	if err == nil {
		o.track(e)
	}
	return err
}

func put(t *rows.Tx, e *entry) error {
	value, err := cbor.Marshal(e)
	if err == nil {
		t.Put(e.id.key(), value)
	}
	return err
}

// deleteUnusedContent deletes the content rows of a draft that its entry does not need. The caller
// holds the entry's lock.
func (o *Outbox) deleteUnusedContent(ctx context.Context, id entryID) error {
	return o.update(ctx, id.mailbox, func(t *rows.Tx) error {
		e, err := o.load(id)
		if err != nil {
			return err
		}
		if e != nil && e.isFinished() {
			e = nil
		}
		return deleteContent(t, id, e)
	})
}

// deleteContent deletes the content rows of a draft, except those of keep, which may be nil.
func deleteContent(t *rows.Tx, id entryID, keep *entry) error {
	return t.Scan(contentPrefix(id.mailbox)+id.name+"/", func(key string, _ []byte) bool {
		if keep == nil || !strings.HasPrefix(key, keep.contentKey("")) {
			t.Delete(key)
		}
		return true
	})
}

// message returns the entry's message as it was passed to Add.
func (o *Outbox) message(e *entry) (_ *Message, err error) {
	m := e.Message
	if e.Answers != "" {
		if m.Answers, err = access.ParseRef(e.Answers); err != nil {
			return nil, err
		}
	}
	m.Forwards = make([]access.Ref, len(e.Forwards))
	for i, text := range e.Forwards {
		if m.Forwards[i], err = access.ParseRef(text); err != nil {
			return nil, err
		}
	}
	m.DraftData, err = o.h.Store.Rows().Get(e.draftDataKey())
	return &m, err
}

// errContentMissing means that an entry was restored from a backup without all of its content.
var errContentMissing = errors.New("content of outbox entry is missing")

// contentReader reads an entry's content, one chunk at a time.
type contentReader struct {
	rows  *rows.Store
	entry *entry
	next  int
	rest  []byte
}

func (o *Outbox) content(e *entry) io.Reader { return &contentReader{rows: o.h.Store.Rows(), entry: e} }

// Read implements io.Reader: it reads the message's stored chunks in order, and fails if one is missing.
func (r *contentReader) Read(p []byte) (int, error) {
	for len(r.rest) == 0 {
		if r.next == r.entry.Chunks {
			return 0, io.EOF
		}
		chunk, err := r.rows.Get(r.entry.chunkKey(r.next))
		if err != nil {
			return 0, err
		} else if chunk == nil {
			return 0, errContentMissing
		}
		r.rest = chunk
		r.next++
	}
	n := copy(p, r.rest)
	r.rest = r.rest[n:]
	return n, nil
}
