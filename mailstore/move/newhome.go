package move

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/fxamacker/cbor/v2"

	"posthouse/mailstore"
	"posthouse/mailstore/rows"
	"posthouse/transport"
)

// Handover configures AcceptHandover.
type Handover struct {
	Position mailstore.Position // of the Baseline that the former home was given
	// IsReversed means that the former home is the office that took over at Position, and this mailbox is the original.
	IsReversed bool
	// AcceptsFiling lets the former home change the messages that are untouched since JumpAhead at Position.
	AcceptsFiling bool
	// FolderNames, if not nil, has the names of the folders at Position by ID. The filing then renames and removes folders too.
	FolderNames map[uint32]string
	// IsRenamed, if not nil, reports whether the mailbox has had a message under another ID.
	IsRenamed func(transport.MessageID) bool
	// Key is the row that records the progress of all attempts, and Space its argument to rows.Store.Update.
	Key, Space string
	// Finish is called with the former home's rows once all mail is stored. The former home deletes its
	// mailbox only if Finish succeeds.
	Finish func(old rows.Reader, result HandoverResult) error
}

// HandoverResult describes a handover, including its interrupted attempts.
type HandoverResult struct {
	// Messages were added to folders, and Recoverable ones to the recoverable deleted mail.
	Messages, Recoverable int
	// IsDiverged reports that the former home's data does not continue the replica's, as after a restore.
	IsDiverged bool
	Filing     Filing
}

// handoverProgress is the value of the row Handover.Key.
type handoverProgress struct {
	Messages    int   `cbor:"1,keyasint,omitempty"`
	Recoverable int   `cbor:"2,keyasint,omitempty"`
	Bytes       int64 `cbor:"3,keyasint,omitempty"`
	// Folders holds the former home's IDs of the new folders that were created here.
	Folders []uint32 `cbor:"4,keyasint,omitempty"`
	// Pending holds the messages that were about to be stored and are not counted yet.
	Pending []pendingMessage `cbor:"5,keyasint,omitempty"`
	// IsFiled means that all of the former home's filing is applied. Filing counts what is so far.
	IsFiled bool   `cbor:"6,keyasint,omitempty"`
	Filing  Filing `cbor:"7,keyasint,omitzero"`
}

type pendingMessage struct {
	ID            transport.MessageID `cbor:"1,keyasint"`
	Size          int64               `cbor:"2,keyasint"`
	IsRecoverable bool                `cbor:"3,keyasint,omitempty"`
}

// A handover ignores the quota, because the former home has already accepted the mail. That office may have
// been stolen, so a handover may add at most twice the quota plus handoverSlackBytes.
const handoverSlackBytes = 1 << 30

// cost returns what a message counts against that limit. Every copy counts, and none is free.
func (m *handoverMessage) cost() int64 {
	const minBytes, maxBytes = 512, 1 << 40 // the maximum prevents an overflow
	return min(max(m.Size, minBytes), maxBytes) * int64(max(len(m.Folders), 1))
}

// exceedsLimit reports whether a handover that has added usedBytes may not add more.
func (r *handoverReceiver) exceedsLimit(usedBytes, moreBytes int64) bool {
	quota := r.box.Quota()
	return quota > 0 && moreBytes > 2*quota+handoverSlackBytes-usedBytes
}

var (
	errHandover         = errors.New("the former home office sent an invalid description of the mailbox")
	errHandoverTooLarge = errors.New("the mail at the former home office is far larger than the mailbox quota")
)

// handoverReceiver is one attempt at the new home.
type handoverReceiver struct {
	Deps
	Handover
	box      *mailstore.Mailbox
	plan     handoverPlan
	have     mailstore.Copies
	progress handoverProgress
	// base and theirs are the folders at the takeover and at the former home. Both are empty unless folders follow the filing.
	base, theirs folderTree
}

// AcceptHandover stores what HandOver sends. It skips each message that the mailbox has or had, which it
// recognizes by its ID or, in folders and recoverable deleted mail, by its content.
func AcceptHandover(ctx context.Context, d Deps, c *Conn, box *mailstore.Mailbox, h Handover) error {
	r := handoverReceiver{Deps: d, Handover: h, box: box}
	return c.conclude(r.run(ctx, c))
}

func (r *handoverReceiver) run(ctx context.Context, c *Conn) error {
	if err := c.Read(&r.plan); err != nil {
		return err
	}
	failure := r.start(ctx)
	for {
		var batch handoverBatch
		if err := cmp.Or(c.Read(&batch), failure); err != nil { // the other end reads a refusal only after it has written
			return err
		}
		if len(batch.Messages) == 0 {
			break
		}
		if err := r.receiveBatch(ctx, c, batch.Messages); err != nil {
			return err
		}
	}

	// The mailbox now remembers every delivery of the former home, so no relay adds a copy that the filing would miss.
	if r.plan.HasFiling {
		r.have = mailstore.Copies{} // frees its memory
		if err := r.receiveFiling(ctx, c); err != nil {
			return err
		}
	}
	return r.receiveRows(ctx, c, func(old rows.Reader) error {
		if err := r.save(ctx); err != nil {
			return err
		}
		return r.Finish(old, HandoverResult{
			Messages:    r.progress.Messages,
			Recoverable: r.progress.Recoverable,
			IsDiverged:  r.plan.IsDiverged,
			Filing:      r.progress.Filing,
		})
	})
}

// start loads the progress of earlier attempts, renames folders, and creates the former home's new ones.
func (r *handoverReceiver) start(ctx context.Context) error {
	mayFile := r.AcceptsFiling && !r.plan.IsDiverged
	if len(r.plan.Folders) > mailstore.MaxFolders || r.plan.HasFiling && !mayFile {
		return errHandover
	}
	if r.IsReversed {
		if err := r.box.SkipTakeoverUIDs(ctx, &r.Position); err != nil {
			return err
		}
	}
	stored, err := r.Rows.Get(r.Key)
	if err == nil && stored != nil {
		err = cbor.Unmarshal(stored, &r.progress)
	}
	if err != nil {
		return fmt.Errorf("read the progress of the handover: %w", err)
	}
	if err := errors.Join(r.countPending(), r.have.AddAll(r.box), r.have.AddDeleted(r.box)); err != nil {
		return err
	}
	if err := r.startFolderChanges(ctx); err != nil {
		return err
	}
	for _, f := range r.plan.Folders {
		if f.ID <= r.Position.Counter || slices.Contains(r.progress.Folders, f.ID) || len(r.progress.Folders) >= mailstore.MaxFolders {
			continue
		}
		if _, err := r.folder(ctx, f); err != nil {
			return err
		}
		r.progress.Folders = append(r.progress.Folders, f.ID)
		if err := r.save(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (r *handoverReceiver) save(ctx context.Context) error {
	value, err := cbor.Marshal(&r.progress)
	if err != nil {
		return err
	}
	return r.Rows.Update(ctx, r.Space, func(t *rows.Tx) error { t.Put(r.Key, value); return nil })
}

// countPending counts the pending messages that were stored.
func (r *handoverReceiver) countPending() error {
	for _, m := range r.progress.Pending {
		switch isStored, err := r.Store.Delivered(m.ID, r.box.ID()); {
		case err != nil:
			return err
		case !isStored:
			continue
		case m.IsRecoverable:
			r.progress.Recoverable++
		default:
			r.progress.Messages++
		}
		r.progress.Bytes += m.Size
	}
	r.progress.Pending = nil
	return nil
}

// folder returns the folder that receives the messages of one of the former home's folders, and creates it
// if necessary. If the mailbox has no room for another folder, it returns the inbox.
func (r *handoverReceiver) folder(ctx context.Context, old handoverFolder) (*mailstore.Folder, error) {
	if !r.plan.IsDiverged && old.ID <= r.Position.Counter {
		if f, err := r.box.Numbered(old.ID); err == nil {
			return f, nil
		}
	}
	name := r.localName(old.Name)
	if f, err := r.box.Folder(name); err == nil {
		return f, nil
	}
	use := old.Use
	if use.Folder() == "" {
		use = "" // not one of the standard uses
	}
	for _, f := range r.box.Folders() {
		if use != "" && f.Use == use {
			return r.box.Folder(f.Name)
		}
	}
	f, err := r.box.EnsureFolder(ctx, name, use)
	if errors.Is(err, mailstore.ErrTooMany) {
		return r.box.Folder("INBOX")
	}
	return f, err
}

// trash returns the Trash folder, and creates it if necessary. Like folder, it may return the inbox.
func (r *handoverReceiver) trash(ctx context.Context) (*mailstore.Folder, error) {
	for _, f := range r.box.NumberedFolders() {
		if f.Use() == mailstore.Trash {
			return f, nil
		}
	}
	return r.folder(ctx, handoverFolder{ID: math.MaxUint32, Name: mailstore.Trash.Folder(), Use: mailstore.Trash})
}

// folders is folder for all copies of a message.
func (r *handoverReceiver) folders(ctx context.Context, ids []uint32) (all []*mailstore.Folder, err error) {
	for _, id := range ids {
		i := slices.IndexFunc(r.plan.Folders, func(f handoverFolder) bool { return f.ID == id })
		if i < 0 || len(ids) > len(r.plan.Folders) {
			return nil, errHandover
		}
		f, err := r.folder(ctx, r.plan.Folders[i])
		if err != nil {
			return nil, fmt.Errorf("folder %.100q: %w", r.plan.Folders[i].Name, err)
		}
		if !slices.Contains(all, f) {
			all = append(all, f)
		}
	}
	return all, nil
}

// findMissing returns the indexes of the offered messages that the mailbox never had.
func (r *handoverReceiver) findMissing(offers []handoverMessage) (missing []int, err error) {
	if len(offers) > batchMessages {
		return nil, errHandover
	}
	missing = []int{}
	total := r.progress.Bytes
	for i, m := range offers {
		if m.Size < 0 {
			return nil, errHandover
		}
		isKnown, err := r.Store.Delivered(m.ID, r.box.ID())
		if err != nil {
			return nil, err
		}
		isKnown = isKnown || r.IsRenamed != nil && r.IsRenamed(m.ID)
		if isKnown || r.have.TakeSum(time.Unix(m.Received, 0), m.Size, m.Sum) {
			continue
		}
		if r.exceedsLimit(total, m.cost()) {
			return nil, errHandoverTooLarge
		}
		missing, total = append(missing, i), total+m.cost()
	}
	return missing, nil
}

func (r *handoverReceiver) receiveBatch(ctx context.Context, c *Conn, offers []handoverMessage) error {
	missing, err := r.findMissing(offers)
	if err != nil {
		return err
	}
	if err := c.Write(missing); err != nil {
		return err
	}
	messages, err := r.receiveMessages(ctx, c, len(missing))
	defer discard(messages)
	if err != nil {
		return err
	}
	adoptions := make([]mailstore.Adoption, len(messages))
	for i, m := range messages {
		offer := &offers[missing[i]]
		if m.Draft.Size() != offer.Size {
			return errHandover
		}
		m.Flags = offer.Flags
		adoptions[i] = mailstore.Adoption{AppendMessage: m, ID: offer.ID}
		if adoptions[i].Folders, err = r.folders(ctx, offer.Folders); err != nil {
			return err
		}
		if r.plan.HasFiling && len(offer.Folders) > 0 && hasDeleted(offer.Flags) {
			trash, err := r.trash(ctx)
			if err != nil {
				return err
			}
			adoptions[i].Folders = []*mailstore.Folder{trash}
			adoptions[i].Flags = withoutDeleted(offer.Flags)
		}
		r.progress.Pending = append(r.progress.Pending,
			pendingMessage{ID: offer.ID, Size: offer.cost(), IsRecoverable: len(offer.Folders) == 0})
	}
	if len(adoptions) > 0 {
		if err := r.save(ctx); err != nil {
			return err
		}
		if err := r.box.Adopt(ctx, adoptions); err != nil {
			return err
		}
	}
	if err := r.countPending(); err != nil {
		return err
	}
	return c.Write(&answer{})
}
