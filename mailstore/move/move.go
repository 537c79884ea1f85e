// Package move makes an exact copy of a mailbox on another node: folders, UIDs, flags,
// subscriptions, delivery records, recoverable deleted mail and associated rows such as calendars.
//
// Copying proceeds in rounds. In each, the source describes the mailbox, and the destination
// requests and receives what it lacks. A round therefore transfers only the changes since the
// previous one, even after a lost connection. The package does not decide which node hosts the
// mailbox.
package move

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/fxamacker/cbor/v2"

	"posthouse/mailstore"
	"posthouse/mailstore/journal"
	"posthouse/mailstore/log"
	"posthouse/mailstore/mime"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

// Deps are the dependencies of both ends.
type Deps struct {
	Store   *mailstore.Store
	Rows    *rows.Store
	Journal *journal.Journal
	// RowPrefixes returns the key prefixes of a mailbox's rows.
	RowPrefixes func(mesh.MailboxID) []string
	// Replica is the position of the replica that Receive completes, if any. A replica must stay usable, so
	// it accepts only a mailbox that continues it, and loses no message before the last round.
	Replica *mailstore.Position
}

// maxFrame bounds the bytes that one end holds at once. The state of a million messages takes about 10 MB.
const maxFrame = 64 << 20

// ErrFrameSize reports that nothing was written, because the value does not fit in a frame.
var ErrFrameSize = errors.New("the description of the mailbox exceeds 64 MiB")

var decoding = func() cbor.DecMode {
	m, err := cbor.DecOptions{MaxNestedLevels: 8, MaxArrayElements: 1 << 21, MaxMapPairs: 64}.DecMode()
	if err != nil {
		panic(err)
	}
	return m
}()

// Write writes a value with its length before it.
func Write(w io.Writer, v any) error {
	b, err := cbor.Marshal(v)
	if err != nil {
		return err
	}
	if len(b) > maxFrame {
		return ErrFrameSize
	}
	if _, err = w.Write(binary.BigEndian.AppendUint32(nil, uint32(len(b)))); err == nil {
		_, err = w.Write(b)
	}
	return err
}

// Read reads what Write has written.
func Read(r io.Reader, v any) error {
	var head [4]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return err
	}
	n := binary.BigEndian.Uint32(head[:])
	if n > maxFrame {
		return errors.New("a frame is too large")
	}
	var b bytes.Buffer // grows only as data arrives
	if _, err := io.CopyN(&b, r, int64(n)); err != nil {
		return errors.Join(err, io.ErrUnexpectedEOF)
	}
	return decoding.Unmarshal(b.Bytes(), v)
}

// plan is the state that the copy must reach.
type plan struct {
	Last  bool            `cbor:"1,keyasint,omitempty"`
	State mailstore.State `cbor:"2,keyasint"`
	Bytes int64           `cbor:"3,keyasint"` // of all messages
	Rows  []rows.Name     `cbor:"4,keyasint,omitempty"`
	// Deleted holds the keys of the recoverable deleted messages, and DeletedBytes their total size.
	// Older versions neither send nor read these fields.
	Deleted      [][]byte `cbor:"5,keyasint,omitempty"`
	DeletedBytes int64    `cbor:"6,keyasint,omitempty"`
	// HasRowPages replaces Rows if they do not fit. The pages of rows.Store.SendPages then follow the last item.
	HasRowPages bool `cbor:"7,keyasint,omitempty"`
}

// lack lists what the new home is missing.
type lack struct {
	Error    string       `cbor:"1,keyasint,omitempty"`
	Messages []lackFolder `cbor:"2,keyasint,omitempty"`
	Rows     []int        `cbor:"3,keyasint,omitempty"` // indexes in plan.Rows
	// Deleted holds indexes into plan.Deleted. AcceptsDeleted is false if the destination runs an older
	// version.
	Deleted        []int `cbor:"4,keyasint,omitempty"`
	AcceptsDeleted bool  `cbor:"5,keyasint,omitempty"`
	// AcceptsRowPages confirms plan.HasRowPages. An older version would delete its rows at the end of that round.
	AcceptsRowPages bool `cbor:"6,keyasint,omitempty"`
}

type lackFolder struct {
	_      struct{} `cbor:",toarray"`
	Folder uint32
	UIDs   []mailstore.UID
}

// item is a message, which is followed by its body, or a row, or the end of the round.
type item struct {
	Folder   uint32        `cbor:"1,keyasint,omitempty"`
	UID      mailstore.UID `cbor:"2,keyasint,omitempty"`
	Received int64         `cbor:"3,keyasint,omitempty"` // Unix seconds
	Size     int64         `cbor:"4,keyasint,omitempty"`
	Key      string        `cbor:"5,keyasint,omitempty"`
	Value    []byte        `cbor:"6,keyasint,omitempty"`
	// Deleted and Flags replace Folder and UID for a deleted message. Deleted is its key.
	Deleted []byte           `cbor:"7,keyasint,omitempty"`
	Flags   []mailstore.Flag `cbor:"8,keyasint,omitempty"`
}

type answer struct {
	Error string `cbor:"1,keyasint,omitempty"`
}

// Refusal is an error that the new home reported.
type Refusal struct{ Text string }

func (r *Refusal) Error() string { return r.Text }

// Conn is a stream to the other end.
type Conn struct {
	r *bufio.Reader
	w *bufio.Writer
}

// NewConn returns a Conn over c. It writes a message in large pieces, and never together with another message or a
// row, so a stream that compresses each write reveals nothing about one of them through the size of another.
func NewConn(c io.ReadWriter) *Conn {
	return &Conn{bufio.NewReaderSize(c, 64<<10), bufio.NewWriterSize(c, 128<<10)}
}

// Write writes a value and sends it.
func (c *Conn) Write(v any) error { return errors.Join(Write(c.w, v), c.w.Flush()) }

// Read reads a value.
func (c *Conn) Read(v any) error { return Read(c.r, v) }

// WriteBody sends a body whose size the other end knows.
func (c *Conn) WriteBody(body io.Reader) error {
	_, err := io.Copy(c.w, body)
	return errors.Join(err, c.w.Flush())
}

// ReadBody copies what WriteBody has sent to w.
func (c *Conn) ReadBody(w io.Writer, sizeBytes int64) error {
	_, err := io.CopyN(w, c.r, sizeBytes)
	return err
}

// Progress is called with the progress of a round.
type Progress func(messages int, bytes, ofBytes int64)

// Send performs one round at the source. In the last round the mailbox must not change, and the
// destination verifies that its copy is complete. Send returns the number of recoverable deleted
// messages that the destination cannot accept because it runs an older version.
func Send(ctx context.Context, d Deps, c *Conn, m mesh.MailboxID, last bool, tell Progress) (omitted int, err error) {
	mb, err := d.Store.Mailbox(m)
	if err != nil {
		return 0, err
	}
	st, err := mb.State()
	if err != nil {
		return 0, err
	}
	p := plan{Last: last, State: *st}
	_, p.Bytes = mb.Usage()
	if p.Rows, err = d.Rows.AppendNames(nil, d.RowPrefixes(m)...); err != nil {
		return 0, err
	}
	deleted, err := mb.Deleted()
	if err != nil {
		return 0, err
	}
	p.Deleted, p.DeletedBytes = deletedKeys(deleted), deletedBytes(deleted)

	names := p.Rows
	err = c.Write(&p)
	if errors.Is(err, ErrFrameSize) {
		p.Rows, p.HasRowPages = nil, true
		err = c.Write(&p)
	}
	if err != nil {
		return 0, err
	}
	var l lack
	if err := c.Read(&l); err != nil {
		return 0, err
	}
	if l.Error != "" {
		return 0, &Refusal{l.Error}
	}
	if p.HasRowPages && !l.AcceptsRowPages {
		return 0, rows.ErrPagesUnsupported
	}
	if !l.AcceptsDeleted {
		omitted = len(deleted)
	}
	if deleted, err = requestedDeleted(deleted, l.Deleted); err != nil {
		return 0, err
	}
	err = sendAll(ctx, d, c, mb, &p, &l, deleted, tell)
	if log.IsDamage(err) { // the peer is waiting for the message, so it will not answer
		return 0, err
	}
	if err == nil {
		err = c.Write(&item{})
	}
	if err == nil && p.HasRowPages {
		err = d.Rows.SendPages(c, names)
	}
	var a answer // the peer may have said why it stopped reading
	if bad := c.Read(&a); bad == nil && a.Error != "" {
		return 0, &Refusal{a.Error}
	} else if err == nil {
		err = bad
	}
	return omitted, err
}

func sendAll(
	ctx context.Context, d Deps, c *Conn, mb *mailstore.Mailbox, p *plan, l *lack, deleted []mailstore.DeletedMessage, tell Progress,
) error {
	total := deletedBytes(deleted)
	for _, x := range l.Messages {
		if f, err := mb.Numbered(x.Folder); err == nil {
			is, err := f.Infos(x.UIDs)
			if err != nil && !errors.Is(err, mailstore.ErrNoFolder) {
				return err
			}
			for _, i := range is {
				total += i.Size
			}
		}
	}
	n, done := 0, int64(0)
	tell(0, 0, total)
	for _, x := range l.Messages {
		f, err := mb.Numbered(x.Folder)
		if errors.Is(err, mailstore.ErrNoFolder) {
			continue // removed meanwhile
		} else if err != nil {
			return err
		}
		for _, uid := range x.UIDs {
			if err := context.Cause(ctx); err != nil {
				return err
			}
			msg, err := f.Message(uid)
			if errors.Is(err, mailstore.ErrExpunged) || errors.Is(err, mailstore.ErrNoFolder) {
				continue
			} else if err != nil {
				return err
			}
			if err := sendMessage(c, x.Folder, msg); err != nil {
				return err
			}
			n++
			done += msg.Info.Size
			tell(n, done, total)
		}
	}
	for i := range deleted {
		if err := context.Cause(ctx); err != nil {
			return err
		}
		if err := sendDeleted(c, &deleted[i]); err != nil {
			return err
		}
		done += deleted[i].Info.Size
		tell(n, done, total)
	}
	for _, i := range l.Rows {
		if i < 0 || i >= len(p.Rows) {
			return errors.New("the new home asks for a row that there is not")
		}
		v, err := d.Rows.Get(p.Rows[i].Key)
		if err != nil {
			return err
		}
		if v == nil {
			continue // removed meanwhile
		}
		if err := c.Write(&item{Key: p.Rows[i].Key, Value: v}); err != nil {
			return err
		}
	}
	return nil
}

func sendMessage(c *Conn, folder uint32, m *mailstore.Message) error {
	r, err := m.Body.Open()
	if err != nil {
		return err
	}
	defer r.Close()
	return sendBody(c, &item{Folder: folder, UID: m.Info.UID, Received: m.Info.Received.Unix(), Size: m.Body.Size()}, r)
}

// sendBody writes an item followed by the message that it announces.
func sendBody(c *Conn, x *item, body io.Reader) error {
	if err := Write(c.w, x); err != nil {
		return err
	}
	n, err := io.Copy(c.w, body)
	if err == nil && n != x.Size {
		err = io.ErrUnexpectedEOF
	}
	return cmp.Or(err, c.w.Flush())
}

// Limits of one write at the new home.
const (
	batchMessages = 128
	batchBytes    = 4 << 20
	batchRows     = 1 << 20 // bytes
)

// Receive runs one round at the new home. renew is called to remove a local mailbox that is not a copy of the source.
// In the last round, ready is called once the copy is complete and on disk, before the old home is told.
func Receive(ctx context.Context, d Deps, c *Conn, m mesh.MailboxID, renew, ready func() error) (last bool, err error) {
	var p plan
	if err := c.Read(&p); err != nil {
		return false, err
	}
	in, l, err := d.compare(ctx, m, &p)
	if errors.Is(err, mailstore.ErrOtherCopy) {
		if err = renew(); err == nil {
			in, l, err = d.compare(ctx, m, &p)
		}
	}
	if err != nil {
		return false, errors.Join(err, c.Write(&lack{Error: err.Error()}))
	}
	if err := c.Write(l); err != nil {
		return false, err
	}
	// Until the mailbox is held, its folders and delivery IDs are described at different instants.
	if err = d.take(ctx, c, m, in, &p); err == nil && (p.Last || d.Replica == nil) {
		err = in.Finish(ctx, p.Last)
	}
	if err == nil && p.Last && !p.HasRowPages {
		err = d.checkRows(m, &p)
	}
	if err == nil && p.Last {
		err = ready()
	}
	if err != nil {
		return false, errors.Join(err, c.Write(&answer{Error: err.Error()}))
	}
	return p.Last, c.Write(&answer{})
}

func (d *Deps) compare(ctx context.Context, m mesh.MailboxID, p *plan) (*mailstore.Incoming, *lack, error) {
	if d.Replica != nil && !p.State.Continues(d.Replica) {
		return nil, nil, mailstore.ErrOtherCopy
	}
	here := int64(0)
	if mb, err := d.Store.Mailbox(m); err == nil {
		deleted, err := mb.Deleted()
		if err != nil {
			return nil, nil, err
		}
		_, here = mb.Usage()
		here += deletedBytes(deleted)
	}
	free, err := d.Journal.View().Free()
	if err != nil {
		return nil, nil, err
	}
	if need := p.Bytes + p.DeletedBytes - here; need > 0 && need+need/8 > free {
		return nil, nil, fmt.Errorf("not enough disk space at the destination: the mailbox needs %d MB, and %d MB are free", need>>20+1, free>>20)
	}
	in, err := d.Store.Receive(ctx, m, &p.State)
	if err != nil {
		return nil, nil, err
	}
	l := &lack{AcceptsDeleted: true, AcceptsRowPages: p.HasRowPages}
	if l.Deleted, err = in.SyncDeleted(ctx, p.Deleted); err != nil {
		return nil, nil, err
	}
	for _, f := range p.State.Folders {
		uids, err := in.Missing(f.ID)
		if err != nil {
			return nil, nil, err
		}
		if len(uids) > 0 {
			l.Messages = append(l.Messages, lackFolder{Folder: f.ID, UIDs: uids})
		}
	}
	for i, x := range p.Rows {
		if !slices.ContainsFunc(d.RowPrefixes(m), func(p string) bool { return strings.HasPrefix(x.Key, p) }) {
			return nil, nil, fmt.Errorf("a row %.50q does not belong to a mailbox", x.Key)
		}
		v, err := d.Rows.Get(x.Key)
		if err != nil {
			return nil, nil, err
		}
		if !x.Matches(v) {
			l.Rows = append(l.Rows, i)
		}
	}
	return in, l, nil
}

// space returns the rows.Store space for updates at the new home, where nothing else changes the mailbox's rows.
func space(m mesh.MailboxID) string { return "move/" + m.String() }

// take stores the items that arrive until the end of the round.
func (d *Deps) take(ctx context.Context, c *Conn, m mesh.MailboxID, in *mailstore.Incoming, p *plan) error {
	var batch []mailstore.Copied
	var deleted []mailstore.CopiedDeleted
	size := int64(0)
	values, valued := map[string][]byte{}, 0
	drop := func() {
		for _, x := range batch {
			x.Draft.Discard()
		}
		for _, x := range deleted {
			x.Draft.Discard()
		}
		batch, deleted, size = nil, nil, 0
	}
	defer drop()
	write := func() (err error) {
		if len(batch) > 0 {
			err = in.Add(ctx, batch)
		}
		if len(deleted) > 0 && err == nil {
			err = in.AddDeleted(ctx, deleted)
		}
		drop()
		if len(values) > 0 && err == nil {
			err = d.Rows.Update(ctx, space(m), func(t *rows.Tx) error {
				for k, v := range values {
					t.Put(k, v)
				}
				return nil
			})
			values, valued = map[string][]byte{}, 0
		}
		return err
	}
	named := map[string]bool{}
	for _, x := range p.Rows {
		named[x.Key] = true
	}
	for {
		var x item
		if err := c.Read(&x); err != nil {
			return err
		}
		switch {
		case x.Key != "":
			if !named[x.Key] {
				return fmt.Errorf("a row %.50q was not announced", x.Key)
			}
			values[x.Key] = x.Value
			valued += len(x.Value) + len(x.Key)
		case x.Deleted != nil:
			msg, err := d.message(ctx, c.r, &x)
			if err != nil {
				return err
			}
			deleted = append(deleted, mailstore.CopiedDeleted{Key: x.Deleted, Flags: x.Flags, Received: msg.Received, Draft: msg.Draft,
				Structure: msg.Structure})
			size += x.Size
		case x.UID != 0:
			msg, err := d.message(ctx, c.r, &x)
			if err != nil {
				return err
			}
			batch = append(batch, msg)
			size += x.Size
		default:
			if err := write(); err != nil {
				return err
			}
			if p.HasRowPages {
				return d.takeRowPages(ctx, c, m, p.Last)
			}
			return d.Rows.DeleteAll(ctx, space(m), d.RowPrefixes(m), named)
		}
		if len(batch)+len(deleted) >= batchMessages || size >= batchBytes || valued >= batchRows {
			if err := write(); err != nil {
				return err
			}
		}
	}
}

// message reads a message's body, and parses it instead of trusting the peer's structure.
func (d *Deps) message(ctx context.Context, from io.Reader, x *item) (out mailstore.Copied, err error) {
	draft := d.Journal.NewDraft()
	defer func() {
		if err != nil {
			draft.Discard()
		}
	}()
	if x.Size < 0 {
		return out, errors.New("a message of negative size")
	}
	if _, err := io.CopyN(draft, from, x.Size); err != nil {
		return out, err
	}
	if err := draft.Seal(ctx); err != nil {
		return out, err
	}
	r, err := draft.Open()
	if err != nil {
		return out, err
	}
	defer r.Close()
	st, err := mime.Parse(r, draft.Size())
	return mailstore.Copied{Folder: x.Folder, UID: x.UID, Received: time.Unix(x.Received, 0), Draft: draft, Structure: st}, err
}

var errRowsMissing = errors.New("calendars or rules are missing from the copy")

// takeRowPages makes the local rows match those that the source lists in pages.
func (d *Deps) takeRowPages(ctx context.Context, c *Conn, m mesh.MailboxID, isLast bool) error {
	values, size := map[string][]byte{}, 0
	write := func(t *rows.Tx) error {
		for key, value := range values {
			if value == nil {
				t.Delete(key)
			} else {
				t.Put(key, value)
			}
		}
		clear(values)
		size = 0
		return nil
	}

	var writeErr error
	isExact, err := d.Rows.ReceivePages(c, d.RowPrefixes(m), func(key string, value []byte) bool {
		values[key] = value
		size += len(key) + len(value)
		if size >= batchRows {
			writeErr = d.Rows.Update(ctx, space(m), write)
		}
		return writeErr == nil
	})
	if err = cmp.Or(writeErr, err); err != nil {
		return err
	}
	if isLast && !isExact {
		return errRowsMissing
	}
	return d.Rows.Update(ctx, space(m), write)
}

// checkRows checks that the local rows match the plan.
func (d *Deps) checkRows(m mesh.MailboxID, p *plan) error {
	here, err := d.Rows.AppendNames(nil, d.RowPrefixes(m)...)
	if err != nil {
		return err
	}
	if !slices.EqualFunc(here, p.Rows, func(a, b rows.Name) bool { return a.Key == b.Key && bytes.Equal(a.Sum, b.Sum) }) {
		return errRowsMissing
	}
	return nil
}
