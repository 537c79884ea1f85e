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
	"io"

	"github.com/fxamacker/cbor/v2"

	"posthouse/mailstore"
	"posthouse/mailstore/journal"
	"posthouse/mailstore/log"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/transport"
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
	Replica   *mailstore.Position
	Untrusted mesh.NodeID // the office whose removals from that replica are safeguarded, or 0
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
	Deleted  []int        `cbor:"4,keyasint,omitempty"` // indexes in plan.Deleted
	// AcceptsDeleted is always set. Without it, 1.6 reports the deleted messages as left behind.
	AcceptsDeleted bool `cbor:"5,keyasint,omitempty"`
	// AcceptsRowPages confirms plan.HasRowPages. Without it, 1.6 ends the move.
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
	// Origin lets a later handover recognize the message, if a relay has sent it again.
	Origin *transport.MessageID `cbor:"9,keyasint,omitempty"`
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
// destination verifies that its copy is complete.
func Send(ctx context.Context, d Deps, c *Conn, m mesh.MailboxID, last bool, tell Progress) error {
	mb, err := d.Store.Mailbox(m)
	if err != nil {
		return err
	}
	st, err := mb.State()
	if err != nil {
		return err
	}
	p := plan{Last: last, State: *st}
	_, p.Bytes = mb.Usage()
	if p.Rows, err = d.Rows.AppendNames(nil, d.RowPrefixes(m)...); err != nil {
		return err
	}
	deleted, err := mb.Retained()
	if err != nil {
		return err
	}
	p.Deleted, p.DeletedBytes = deletedKeys(deleted), deletedBytes(deleted)

	names := p.Rows
	err = c.Write(&p)
	if errors.Is(err, ErrFrameSize) {
		p.Rows, p.HasRowPages = nil, true
		err = c.Write(&p)
	}
	if err != nil {
		return err
	}
	var l lack
	if err := c.Read(&l); err != nil {
		return err
	}
	if l.Error != "" {
		return &Refusal{l.Error}
	}
	if deleted, err = requestedDeleted(deleted, l.Deleted); err != nil {
		return err
	}
	err = sendAll(ctx, d, c, mb, &p, &l, deleted, tell)
	if log.IsDamage(err) { // the peer is waiting for the message, so it will not answer
		return err
	}
	if err == nil {
		err = c.Write(&item{})
	}
	if err == nil && p.HasRowPages {
		err = d.Rows.SendPages(c, names)
	}
	var a answer // the peer may have said why it stopped reading
	if bad := c.Read(&a); bad == nil && a.Error != "" {
		return &Refusal{a.Error}
	} else if err == nil {
		err = bad
	}
	return err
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
			place := item{Folder: x.Folder}
			if origin, err := f.Origin(uid); err == nil { // otherwise it has just been expunged
				place.Origin = &origin.ID
			}
			if err := sendMessage(c, place, msg); err != nil {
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

// sendMessage completes an item, and sends it with the message.
func sendMessage(c *Conn, x item, m *mailstore.Message) error {
	r, err := m.Body.Open()
	if err != nil {
		return err
	}
	defer r.Close()
	x.UID = m.Info.UID
	x.Received = m.Info.Received.Unix()
	x.Size = m.Body.Size()
	return sendBody(c, &x, r)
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
