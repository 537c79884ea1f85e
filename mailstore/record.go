package mailstore

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/fxamacker/cbor/v2"

	"posthouse/mailstore/log"
	"posthouse/mesh"
	"posthouse/transport"
)

// The log records of mailboxes. DESIGN.md describes them, and testdata/v1 has one of each. Keys are never reused.

const recordVersion = 1

// deliverRecord is KindDeliver: a message for one or more mailboxes. The body is in this record or in Source.
type deliverRecord struct {
	Version   uint8               `cbor:"1,keyasint"`
	ID        transport.MessageID `cbor:"2,keyasint"`
	LegSeq    uint64              `cbor:"3,keyasint,omitempty"`
	Source    *log.Ref            `cbor:"4,keyasint,omitempty"`
	Prefix    []byte              `cbor:"5,keyasint,omitempty"` // prepended to the body
	Cuts      []cut               `cbor:"6,keyasint,omitempty"` // omitted from the body
	Size      int64               `cbor:"7,keyasint"`           // as served
	Time      int64               `cbor:"8,keyasint"`           // Unix seconds, by this node's clock
	Structure []byte              `cbor:"9,keyasint"`           // mime.Structure in its stored form, of the body alone
	Copies    []placed            `cbor:"10,keyasint"`
	Trace     int                 `cbor:"11,keyasint,omitempty"` // Received fields in Prefix
	// Received replaces Time as the date of the copies. Time still decides how long the delivery is remembered.
	Received int64 `cbor:"12,keyasint,omitempty"`
}

type placed struct {
	_       struct{} `cbor:",toarray"`
	Mailbox mesh.MailboxID
	Folder  uint32
	UID     UID
	ModSeq  ModSeq
}

// cut is the bytes [From, To) of a body.
type cut struct {
	_        struct{} `cbor:",toarray"`
	From, To int64
}

// contentRecord is KindContent: a body that replicas share. Older versions ignore it, and compaction may remove it from
// the record. ID and Mailbox are the halves of SharedBodies.key.
type contentRecord struct {
	Version uint8               `cbor:"1,keyasint"`
	ID      transport.MessageID `cbor:"2,keyasint"`
	Mailbox mesh.MailboxID      `cbor:"3,keyasint"`
	Time    int64               `cbor:"4,keyasint"` // Unix seconds
}

// appendRecord is KindAppend: one message with its body into one folder.
type appendRecord struct {
	Version   uint8          `cbor:"1,keyasint"`
	Mailbox   mesh.MailboxID `cbor:"2,keyasint"`
	Folder    uint32         `cbor:"3,keyasint"`
	UID       UID            `cbor:"4,keyasint"`
	ModSeq    ModSeq         `cbor:"5,keyasint"`
	System    bits           `cbor:"6,keyasint,omitempty"`
	Keywords  []string       `cbor:"7,keyasint,omitempty"`
	Size      int64          `cbor:"8,keyasint"`
	Time      int64          `cbor:"9,keyasint"` // internal date, Unix seconds
	Structure []byte         `cbor:"10,keyasint"`
	Created   ModSeq         `cbor:"11,keyasint,omitempty"` // the ModSeq of its arrival, if different
	// Deleted is the DeletedMessage.Key of a deleted message that arrived with its mailbox. Folder is
	// then 0, which does not exist, so older versions skip the record.
	Deleted []byte `cbor:"12,keyasint,omitempty"`
}

// appendedPart is what a reader of the message needs of an appendRecord. Skipping the other fields is faster than decoding them.
type appendedPart struct {
	Version   uint8  `cbor:"1,keyasint"`
	Structure []byte `cbor:"10,keyasint"`
}

// flagsRecord is KindFlags. UIDs are packed by packUIDs, here and below.
type flagsRecord struct {
	Version        uint8          `cbor:"1,keyasint"`
	Mailbox        mesh.MailboxID `cbor:"2,keyasint"`
	Folder         uint32         `cbor:"3,keyasint"`
	ModSeq         ModSeq         `cbor:"4,keyasint"`
	Op             FlagOp         `cbor:"5,keyasint"`
	System         bits           `cbor:"6,keyasint,omitempty"`
	Keywords       []string       `cbor:"7,keyasint,omitempty"`
	UIDs           []byte         `cbor:"8,keyasint"`
	UnchangedSince ModSeq         `cbor:"9,keyasint,omitempty"`
	Exact          bool           `cbor:"10,keyasint,omitempty"` // the messages get ModSeq even if their flags do not change
}

// expungeRecord is KindExpunge. Without Force, it removes only messages that have \Deleted when it is applied.
type expungeRecord struct {
	Version uint8          `cbor:"1,keyasint"`
	Mailbox mesh.MailboxID `cbor:"2,keyasint"`
	Folder  uint32         `cbor:"3,keyasint"`
	ModSeq  ModSeq         `cbor:"4,keyasint"`
	UIDs    []byte         `cbor:"5,keyasint"`
	Force   bool           `cbor:"6,keyasint,omitempty"`
	// Day is when a user deleted the messages, in days since 1970. If it is set, they are recoverable.
	Day uint32 `cbor:"7,keyasint,omitempty"`
	// Forget holds the keys of deleted messages that can no longer be restored. Folder is then 0,
	// which does not exist, so older versions skip the record.
	Forget [][]byte `cbor:"8,keyasint,omitempty"`
	// IsHeld keeps the rows of expired messages. It is recorded because a replay cannot ask Options.Held.
	IsHeld bool `cbor:"9,keyasint,omitempty"`
	// Keep holds the keys of rows that are copied to deleted messages whose DeletedMessage.Key starts with KeepAs. Folder is 0.
	Keep   [][]byte `cbor:"10,keyasint,omitempty"`
	KeepAs []byte   `cbor:"11,keyasint,omitempty"`
}

// copyRecord is KindCopy. The nth of UIDs gets the UID First + n in To, even if earlier ones no longer exist.
type copyRecord struct {
	Version  uint8          `cbor:"1,keyasint"`
	Mailbox  mesh.MailboxID `cbor:"2,keyasint"`
	From     uint32         `cbor:"3,keyasint"`
	To       uint32         `cbor:"4,keyasint"`
	First    UID            `cbor:"5,keyasint"`
	ToModSeq ModSeq         `cbor:"6,keyasint"`
	UIDs     []byte         `cbor:"7,keyasint"`
	// Move and FromModSeq are set together, to remove the originals.
	Move       bool   `cbor:"8,keyasint,omitempty"`
	FromModSeq ModSeq `cbor:"9,keyasint,omitempty"`
	// Deleted replaces UIDs when deleted messages are recovered. It has the suffixes of their row keys.
	Deleted [][]byte `cbor:"10,keyasint,omitempty"`
}

// What a folderRecord or mailboxRecord does.
const (
	opCreate      = 1
	opDelete      = 2
	opRename      = 3
	opSubscribe   = 4
	opUnsubscribe = 5
	opRenew       = 6
	opShape       = 7
)

// folderRecord is KindFolder.
type folderRecord struct {
	Version uint8          `cbor:"1,keyasint"`
	Mailbox mesh.MailboxID `cbor:"2,keyasint"`
	Op      uint8          `cbor:"3,keyasint"`
	New     []newFolder    `cbor:"4,keyasint,omitempty"` // created first, parents before children
	Folder  uint32         `cbor:"5,keyasint,omitempty"` // of opDelete
	From    string         `cbor:"6,keyasint,omitempty"` // of opRename: the old name; children are renamed too
	Name    string         `cbor:"7,keyasint,omitempty"` // the new name for opRename, or the name of a subscription

	// For opShape: the mailbox's complete folders and subscriptions.
	All        []shapedFolder `cbor:"8,keyasint,omitempty"`
	Subscribed []string       `cbor:"9,keyasint,omitempty"`
	Counter    uint32         `cbor:"10,keyasint,omitempty"`
	// Base replaces the mailbox's base, so that a replica keeps its home's epoch after its own store was renewed.
	Base *uint32 `cbor:"11,keyasint,omitempty"`
}

type shapedFolder struct {
	_       struct{} `cbor:",toarray"`
	ID      uint32
	Name    string
	Use     SpecialUse
	UIDNext UID
	ModSeq  ModSeq
}

type newFolder struct {
	_    struct{} `cbor:",toarray"`
	ID   uint32
	Name string
	Use  SpecialUse
}

// mailboxRecord is KindMailbox. opRenew is for all mailboxes and has no Mailbox.
type mailboxRecord struct {
	Version   uint8          `cbor:"1,keyasint"`
	Op        uint8          `cbor:"2,keyasint"`
	Mailbox   mesh.MailboxID `cbor:"3,keyasint"`
	New       []newFolder    `cbor:"4,keyasint,omitempty"`
	Subscribe []string       `cbor:"5,keyasint,omitempty"`
	Epoch     uint32         `cbor:"6,keyasint,omitempty"`
}

// Delivered is the exported part of a KindDeliver record. The queue uses it to end its local leg.
type Delivered struct {
	ID        transport.MessageID
	LegSeq    uint64           // 0: no leg of this node
	Mailboxes []mesh.MailboxID // each has its copy
}

// deliveredPart is what Delivered needs of a deliverRecord.
type deliveredPart struct {
	Version uint8               `cbor:"1,keyasint"`
	ID      transport.MessageID `cbor:"2,keyasint"`
	LegSeq  uint64              `cbor:"3,keyasint"`
	Copies  []placed            `cbor:"10,keyasint"`
}

// DecodeDelivered reads the Meta of a KindDeliver record.
func DecodeDelivered(meta []byte) (Delivered, error) {
	var r deliveredPart
	if err := decode(meta, &r); err != nil {
		return Delivered{}, err
	}
	return r.delivered(), nil
}

// ReadDelivered is DecodeDelivered for a record that may have been decoded already.
func ReadDelivered(rec log.Record) (Delivered, error) {
	if r, ok := rec.Decoded.(*deliverRecord); ok {
		return deliveredPart{ID: r.ID, LegSeq: r.LegSeq, Copies: r.Copies}.delivered(), nil
	}
	return DecodeDelivered(rec.Meta)
}

func (r deliveredPart) delivered() Delivered {
	d := Delivered{ID: r.ID, LegSeq: r.LegSeq, Mailboxes: make([]mesh.MailboxID, len(r.Copies))}
	for i, c := range r.Copies {
		d.Mailboxes[i] = c.Mailbox
	}
	return d
}

// maxRecordElements is the longest list in a record. Applying a record with a longer one would stop the store.
const maxRecordElements = 1 << 16

var encMode, decMode = codec()

func codec() (cbor.EncMode, cbor.DecMode) {
	enc, err := cbor.EncOptions{}.EncMode()
	if err != nil {
		panic(err)
	}
	dec, err := cbor.DecOptions{
		MaxNestedLevels:  8,
		MaxArrayElements: maxRecordElements,
		MaxMapPairs:      64,
		UTF8:             cbor.UTF8DecodeInvalid, // releases before 1.6 can write such a keyword
	}.DecMode()
	if err != nil {
		panic(err)
	}
	return enc, dec
}

// encode cannot fail, because CBOR can represent all of the types above.
func encode(v any) []byte {
	b, err := encMode.Marshal(v)
	if err != nil {
		panic(fmt.Sprintf("encode %T: %v", v, err))
	}
	return b
}

// record is implemented by all record types.
type record interface{ version() uint8 }

func (r *deliveredPart) version() uint8 { return r.Version }
func (r *appendedPart) version() uint8  { return r.Version }
func (r *deliverRecord) version() uint8 { return r.Version }
func (r *contentRecord) version() uint8 { return r.Version }
func (r *appendRecord) version() uint8  { return r.Version }
func (r *flagsRecord) version() uint8   { return r.Version }
func (r *expungeRecord) version() uint8 { return r.Version }
func (r *copyRecord) version() uint8    { return r.Version }
func (r *folderRecord) version() uint8  { return r.Version }
func (r *mailboxRecord) version() uint8 { return r.Version }

// Most records concern one mailbox.
func (r *appendRecord) mailbox() mesh.MailboxID  { return r.Mailbox }
func (r *flagsRecord) mailbox() mesh.MailboxID   { return r.Mailbox }
func (r *expungeRecord) mailbox() mesh.MailboxID { return r.Mailbox }
func (r *copyRecord) mailbox() mesh.MailboxID    { return r.Mailbox }
func (r *folderRecord) mailbox() mesh.MailboxID  { return r.Mailbox }

func decode(meta []byte, r record) error {
	if err := decMode.Unmarshal(meta, r); err != nil {
		return fmt.Errorf("decode record: %w", err)
	}
	if v := r.version(); v != recordVersion {
		return fmt.Errorf("record version %d is unknown: it was written by a newer Posthouse", v)
	}
	return nil
}

// packUIDs encodes ascending UIDs as pairs of uvarints: the gap from the end of the previous run, and the run length
// minus one.
func packUIDs(uids []UID) []byte {
	b := make([]byte, 0, 16)
	end := UID(0)
	for i := 0; i < len(uids); {
		j := i + 1
		for j < len(uids) && uids[j] == uids[j-1]+1 {
			j++
		}
		b = binary.AppendUvarint(b, uint64(uids[i]-end))
		b = binary.AppendUvarint(b, uint64(j-i-1))
		end, i = uids[j-1], j
	}
	return b
}

// unpackUIDs reads at most perRecord UIDs.
func unpackUIDs(b []byte) ([]UID, error) {
	var uids []UID
	end := uint64(0)
	for len(b) > 0 {
		gap, n := binary.Uvarint(b)
		if n <= 0 {
			return nil, errUIDs
		}
		more, m := binary.Uvarint(b[n:])
		if m <= 0 || more >= perRecord || len(uids)+int(more) >= perRecord || gap == 0 || gap > 1<<32 || end+gap+more >= 1<<32 {
			return nil, errUIDs
		}
		b, uids = b[n+m:], slices.Grow(uids, int(more)+1)
		for u := end + gap; u <= end+gap+more; u++ {
			uids = append(uids, UID(u))
		}
		end += gap + more
	}
	return uids, nil
}

var errUIDs = fmt.Errorf("decode record: UIDs: %w", log.ErrDamaged)

// sortedUnique returns uids sorted and without duplicates. It does not modify the argument.
func sortedUnique(uids []UID) []UID {
	if slices.IsSorted(uids) && !hasDuplicates(uids) {
		return uids
	}
	uids = slices.Clone(uids)
	slices.Sort(uids)
	return slices.Compact(uids)
}

func hasDuplicates(sorted []UID) bool {
	for i := 1; i < len(sorted); i++ {
		if sorted[i] == sorted[i-1] {
			return true
		}
	}
	return false
}
