package move

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/fxamacker/cbor/v2"

	"posthouse/mailstore"
	"posthouse/mailstore/log"
	"posthouse/mailstore/rows"
	"posthouse/transport"
)

// A user may have received a new mailbox while the old one's node was unreachable, or may have lost mail that a backup
// still has. Give and Merge copy the old mailbox into folders of the new one. After an interruption they start again,
// and send only what is missing.

// Part selects what GivePart sends.
type Part struct {
	// Folder returns the name and special use of a folder's destination, or "" to skip the folder.
	Folder func(mailstore.FolderInfo) (name string, use mailstore.SpecialUse)
	// Message reports whether a message is wanted.
	Message func(*mailstore.Message) bool
	// OmitsRows omits the mailbox's rows, such as calendars.
	OmitsRows bool
	// Delivered is a delivery history for the other end to remember, so that it refuses those messages if they are sent again.
	Delivered []byte
	// Damage, if not nil, collects the damaged messages, which are then skipped.
	Damage *DamageError
}

// DamageError reports that a mailbox was transferred completely, except for damaged messages.
type DamageError struct{ Messages []Damaged }

// Damaged names a message that cannot be read.
type Damaged struct {
	Folder   string
	Received time.Time
}

func (e *DamageError) Error() string { return fmt.Sprintf("damaged messages: %d", len(e.Messages)) }

// note adds a message if err is damage, and reports whether it did.
func (e *DamageError) note(err error, folder string, info *mailstore.Info) bool {
	if e == nil || !log.IsDamage(err) {
		return false
	}
	e.Messages = append(e.Messages, Damaged{folder, info.Received})
	return true
}

func (e *DamageError) orNil() error {
	if len(e.Messages) == 0 {
		return nil
	}
	return e
}

// folderBatch lists some messages of one folder of the old mailbox. An empty batch is the last, and the rows follow it.
type folderBatch struct {
	Folder   string       `cbor:"1,keyasint"`
	Messages []oldMessage `cbor:"2,keyasint,omitempty"`
	// Use is the folder's special use. Merge applies it only if Folder is the whole destination name.
	Use mailstore.SpecialUse `cbor:"3,keyasint,omitempty"`
	// IDs corresponds to Messages, and is zero for one that was not delivered.
	IDs []transport.MessageID `cbor:"4,keyasint,omitempty"`
	// Delivered is Part.Delivered in the last batch.
	Delivered []byte `cbor:"5,keyasint,omitempty"`
}

type oldMessage struct {
	_        struct{} `cbor:",toarray"`
	Received int64    // Unix seconds
	Size     int64
	Sum      [32]byte // SHA-256
	Flags    []mailstore.Flag
}

// Give sends an old mailbox. It returns nil once all of it is on disk at the other end, or a *DamageError if the rest is.
func Give(ctx context.Context, d Deps, c *Conn, mb *mailstore.Mailbox, tell Progress) error {
	var damage DamageError
	_, err := GivePart(ctx, d, c, mb, Part{
		Folder:  func(x mailstore.FolderInfo) (string, mailstore.SpecialUse) { return x.Name, "" },
		Message: func(*mailstore.Message) bool { return true },
		Damage:  &damage,
	}, tell)
	return cmp.Or(err, damage.orNil())
}

// GivePart is Give for a part of a mailbox. It returns how many messages of that part the
// other end had already.
func GivePart(ctx context.Context, d Deps, c *Conn, mb *mailstore.Mailbox, p Part, tell Progress) (there int, err error) {
	n, done, total := 0, int64(0), int64(0)
	var folders []*mailstore.Folder
	var as []folderBatch
	for _, x := range mb.Folders() {
		if x.NoSelect {
			continue
		}
		name, use := p.Folder(x)
		if name == "" {
			continue
		}
		f, err := mb.Folder(x.Name)
		if err != nil {
			return 0, err
		}
		st, err := f.Status()
		if err != nil {
			return 0, err
		}
		total += st.Size
		folders, as = append(folders, f), append(as, folderBatch{Folder: name, Use: use})
	}
	for k, f := range folders {
		_, infos, err := f.List()
		if err != nil {
			return there, err
		}
		for len(infos) > 0 {
			part, texts, size := as[k], []*mailstore.Message(nil), int64(0)
			for len(infos) > 0 && len(texts) < batchMessages && size < batchBytes {
				if err := context.Cause(ctx); err != nil {
					return there, err
				}
				i := infos[0]
				infos = infos[1:]
				m, err := f.Message(i.UID)
				if err == nil && !p.Message(m) {
					done += i.Size
					continue
				}
				var sum [32]byte
				if err == nil {
					sum, err = mailstore.Sum(m.Body)
				}
				if p.Damage.note(err, part.Folder, &i) {
					continue
				} else if err != nil {
					return there, err
				}
				part.Messages = append(part.Messages, oldMessage{Received: i.Received.Unix(), Size: i.Size, Sum: sum, Flags: i.Flags})
				part.IDs = append(part.IDs, deliveryIDOf(f, i.UID))
				texts = append(texts, m)
				size += i.Size
			}
			if len(texts) == 0 {
				continue
			}
			missing, err := c.offer(&part)
			if err != nil {
				return there, err
			}
			for _, k := range missing {
				if k < 0 || k >= len(texts) {
					return there, errors.New("the other end asks for a message that there is not")
				}
				if err := sendMessage(c, item{}, texts[k]); err != nil {
					return there, err
				}
			}
			if err := c.readAnswer(); err != nil {
				return there, err
			}
			n += len(missing)
			there += len(texts) - len(missing)
			done += size
			tell(n, done, total)
		}
	}
	var prefixes []string
	if !p.OmitsRows {
		prefixes = d.RowPrefixes(mb.ID())
	}
	if err := c.Write(&folderBatch{Delivered: p.Delivered}); err != nil {
		return there, err
	}
	return there, d.sendRows(c, prefixes)
}

// deliveryIDOf returns zero if a message was not delivered or its ID cannot be read.
func deliveryIDOf(f *mailstore.Folder, uid mailstore.UID) transport.MessageID {
	origin, err := f.Origin(uid)
	if err != nil || !origin.IsDelivery {
		return transport.MessageID{}
	}
	return origin.ID
}

// sendRows sends all rows with the prefixes, and reads whether the other end has stored them.
func (d *Deps) sendRows(c *Conn, prefixes []string) (err error) {
	for _, prefix := range prefixes {
		err = errors.Join(err, d.Rows.Scan(prefix, func(k string, v []byte) bool {
			err = c.Write(&item{Key: k, Value: v})
			return err == nil
		}))
	}
	if err = errors.Join(err, c.Write(&item{})); err != nil {
		return err
	}
	return c.readAnswer()
}

// offer returns what is missing at the other end, which may refuse.
func (c *Conn) offer(part any) (missing []int, err error) {
	var b cbor.RawMessage
	if err := errors.Join(c.Write(part), c.Read(&b)); err != nil {
		return nil, err
	}
	var a answer
	if decoding.Unmarshal(b, &a) == nil && a.Error != "" {
		return nil, &Refusal{a.Error}
	}
	return missing, decoding.Unmarshal(b, &missing)
}

// readAnswer reads the peer's confirmation that everything sent is on disk.
func (c *Conn) readAnswer() error {
	var a answer
	if err := c.Read(&a); err != nil {
		return err
	}
	if a.Error != "" {
		return &Refusal{a.Error}
	}
	return nil
}

// Merge receives what Give sends. Messages that the mailbox does not have yet go to the folder under and its subfolders
// or, if under is "", to the folders that GivePart names. restore is called with the rows of the old mailbox.
func Merge(ctx context.Context, d Deps, c *Conn, box *mailstore.Mailbox, under string, restore func(rows.Reader) error) error {
	var have holdings
	return c.conclude(d.merge(ctx, c, box, &have, have.AddAll(box), under, restore))
}

// MergeBackup is Merge into the folders that GivePart names. It returns how many of the messages that it left out are in
// Trash or one of its subfolders.
func MergeBackup(ctx context.Context, d Deps, c *Conn, box *mailstore.Mailbox, restore func(rows.Reader) error) (inTrash int, err error) {
	var have holdings
	err = c.conclude(d.merge(ctx, c, box, &have, errors.Join(have.AddAll(box), have.addTrash(box)), "", restore))
	return have.foundInTrash, err
}

// holdings are the messages that a merge leaves out.
type holdings struct {
	mailstore.Copies
	trash        mailstore.Copies // a subset, or empty
	foundInTrash int
}

func (h *holdings) addTrash(box *mailstore.Mailbox) error {
	folders := box.Folders()
	i := slices.IndexFunc(folders, func(x mailstore.FolderInfo) bool { return x.Use == mailstore.Trash })
	if i < 0 {
		return nil
	}

	for _, x := range folders {
		if x.NoSelect || !strings.HasPrefix(x.Name+"/", folders[i].Name+"/") {
			continue
		}
		f, err := box.Folder(x.Name)
		if err == nil {
			err = h.trash.Add(f)
		}
		if err != nil && !errors.Is(err, mailstore.ErrNoFolder) { // removed meanwhile
			return err
		}
	}
	return nil
}

// MergeExceptDeleted is like Merge, but also leaves out the mailbox's recoverable deleted messages.
func MergeExceptDeleted(ctx context.Context, d Deps, c *Conn, box *mailstore.Mailbox, under string, restore func(rows.Reader) error) error {
	var have holdings
	return c.conclude(d.merge(ctx, c, box, &have, errors.Join(have.AddAll(box), have.AddDeleted(box)), under, restore))
}

// conclude reports the outcome of a transfer to the other end, and returns it.
func (c *Conn) conclude(err error) error {
	a := answer{}
	if err != nil {
		a.Error = err.Error()
	}
	return errors.Join(err, c.Write(&a))
}

// merge adds the messages that have does not know. bad is the error from filling have.
func (d *Deps) merge(
	ctx context.Context, c *Conn, box *mailstore.Mailbox, have *holdings, bad error, under string, restore func(rows.Reader) error,
) error {
	deliveries := box.Deliveries()
	for {
		var part folderBatch
		if err := cmp.Or(c.Read(&part), bad); err != nil { // the peer reads a refusal only after it has written
			return err
		}
		if len(part.Messages) == 0 {
			return d.receiveRows(ctx, c, func(old rows.Reader) error {
				if err := box.RememberDeliveries(ctx, part.Delivered); err != nil {
					return err
				}
				return restore(old)
			})
		}
		missing, err := part.findMissing(have, deliveries)
		if err != nil {
			return err
		}
		if err := c.Write(missing); err != nil {
			return err
		}
		if under != "" {
			if part.Use = ""; part.Folder == "INBOX" {
				part.Folder = under
			} else {
				part.Folder = under + "/" + part.Folder
			}
		}
		if err := d.add(ctx, c, box, &part, missing); err != nil {
			return fmt.Errorf("folder %s: %w", part.Folder, err)
		}
		if err := c.Write(&answer{}); err != nil {
			return err
		}
	}
}

// findMissing returns the indexes of the messages that a mailbox has neither with the same content nor from the same delivery.
func (b *folderBatch) findMissing(have *holdings, deliveries *mailstore.Deliveries) ([]int, error) {
	missing := []int{}
	for i, m := range b.Messages {
		received := time.Unix(m.Received, 0)
		if have.TakeSum(received, m.Size, m.Sum) {
			if have.trash.TakeSum(received, m.Size, m.Sum) {
				have.foundInTrash++
			}
			continue
		}
		if i < len(b.IDs) && !b.IDs[i].IsZero() {
			if wasResent, err := deliveries.Take(b.IDs[i], received, m.Sum); err != nil {
				return nil, err
			} else if wasResent {
				continue
			}
		}
		missing = append(missing, i)
	}
	return missing, nil
}

// add reads the missing messages and adds them in one write.
func (d *Deps) add(ctx context.Context, c *Conn, box *mailstore.Mailbox, part *folderBatch, missing []int) error {
	if len(missing) == 0 {
		return nil
	}
	batch, err := d.receiveMessages(ctx, c, len(missing))
	defer discard(batch)
	if err != nil {
		return err
	}
	for i, k := range missing {
		batch[i].Flags = part.Messages[k].Flags
		batch[i].AllowsExcess = true
	}
	f, err := box.EnsureFolder(ctx, part.Folder, part.Use)
	if err != nil {
		return err
	}
	_, _, err = f.Append(ctx, batch)
	return err
}

// receiveMessages reads n messages. The caller discards those that it returns, also with an error.
func (d *Deps) receiveMessages(ctx context.Context, c *Conn, n int) (batch []mailstore.AppendMessage, bad error) {
	for range n {
		var x item
		if err := c.Read(&x); err != nil {
			return batch, err
		}
		text := &io.LimitedReader{R: c.r, N: x.Size}
		if bad == nil {
			bad = d.Journal.Admit(ctx, x.Size)
		}
		var m mailstore.Copied
		if bad == nil {
			m, bad = d.message(ctx, text, &x)
		}
		if bad != nil { // the other end reads the error only after it has written everything
			if _, err := io.Copy(io.Discard, text); err != nil {
				return batch, err
			}
			continue
		}
		batch = append(batch, mailstore.AppendMessage{Draft: m.Draft, Structure: m.Structure, Received: m.Received})
	}
	return batch, bad
}

func discard(batch []mailstore.AppendMessage) {
	for _, m := range batch {
		m.Draft.Discard()
	}
}
