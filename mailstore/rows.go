package mailstore

import (
	"encoding/binary"
	"errors"
	"fmt"

	"posthouse/mailstore/log"
	"posthouse/mesh"
	"posthouse/transport"
)

// The view's rows for mailboxes, described in DESIGN.md. All keys start with "m". Numbers in keys are big-endian, so
// that rows sort by them. Values are a version byte and varints.

const rowVersion = 1

var errRow = errors.New("row of the view is malformed")

func boxKey(m mesh.MailboxID) []byte { return append([]byte("mB"), m[:]...) }

func folderKey(m mesh.MailboxID, id uint32) []byte {
	return binary.BigEndian.AppendUint32(append(append(make([]byte, 0, 22), "mF"...), m[:]...), id)
}

func messagePrefix(m mesh.MailboxID, folder uint32) []byte {
	return binary.BigEndian.AppendUint32(append(append(make([]byte, 0, 26), "mM"...), m[:]...), folder)
}

func messageKey(m mesh.MailboxID, folder uint32, uid UID) []byte {
	return appendMessageKey(make([]byte, 0, 26), m, folder, uid)
}

func appendMessageKey(b []byte, m mesh.MailboxID, folder uint32, uid UID) []byte {
	b = binary.BigEndian.AppendUint32(append(append(b, "mM"...), m[:]...), folder)
	return binary.BigEndian.AppendUint32(b, uint32(uid))
}

func tombPrefix(m mesh.MailboxID, folder uint32) []byte {
	return binary.BigEndian.AppendUint32(append(append(make([]byte, 0, 30), "mX"...), m[:]...), folder)
}

func tombKey(m mesh.MailboxID, folder uint32, mod ModSeq) []byte {
	return binary.BigEndian.AppendUint64(tombPrefix(m, folder), uint64(mod))
}

func dedupeKey(c claimKey) []byte {
	return append(append(append(make([]byte, 0, 34), "md"...), c.id[:]...), c.mailbox[:]...)
}

func dayKey(day uint32, c claimKey) []byte {
	k := binary.BigEndian.AppendUint32(append(make([]byte, 0, 38), "me"...), day)
	return append(append(k, c.id[:]...), c.mailbox[:]...)
}

// parseDayKey is the inverse of dayKey.
func parseDayKey(k []byte) (day uint32, c claimKey, err error) {
	if len(k) != 38 {
		return 0, c, errRow
	}
	copy(c.id[:], k[6:])
	copy(c.mailbox[:], k[22:])
	return binary.BigEndian.Uint32(k[2:]), c, nil
}

var (
	epochKey  = []byte("mR")
	dayPrefix = []byte("me")
)

// claimKey identifies the delivery of a message to a mailbox.
type claimKey struct {
	id      transport.MessageID
	mailbox mesh.MailboxID
}

// msg is one message of a folder in memory: 88 bytes.
type msg struct {
	uid      UID
	crc      uint32
	mod      ModSeq
	created  ModSeq // the ModSeq of its arrival
	flags    bits
	excess   excess
	size     int64
	received int64 // Unix seconds
	segment  uint64
	offset   int64
	seq      uint64 // of the record that holds structure and body
	source   uint64 // seq of the record that holds the body; 0: the same
}

func (m *msg) ref() log.Ref {
	return log.Ref{Segment: m.segment, Offset: m.offset, Seq: m.seq, CRC: m.crc}
}

func (m *msg) setRef(r log.Ref) {
	m.segment, m.offset, m.seq, m.crc = r.Segment, r.Offset, r.Seq, r.CRC
}

func (m *msg) row() []byte { return m.appendRow(make([]byte, 0, 64)) }

func (m *msg) appendRow(b []byte) []byte {
	b = append(b, rowVersion)
	b = binary.AppendUvarint(b, uint64(m.mod))
	b = binary.AppendUvarint(b, uint64(m.mod-m.created))
	b = binary.AppendUvarint(b, uint64(m.flags))
	b = binary.AppendUvarint(b, uint64(m.size))
	b = binary.AppendVarint(b, m.received)
	b = binary.AppendUvarint(b, m.segment)
	b = binary.AppendUvarint(b, uint64(m.offset))
	b = binary.AppendUvarint(b, m.seq)
	b = binary.LittleEndian.AppendUint32(b, m.crc)
	if m.source != 0 || !m.excess.isEmpty() {
		b = binary.AppendUvarint(b, m.seq-m.source)
	}
	if !m.excess.isEmpty() {
		b = appendStrings(b, m.excess.words())
	}
	return b
}

func (m *msg) parse(uid UID, row []byte) error {
	r := rowReader{b: row}
	r.version()
	m.uid = uid
	m.mod = ModSeq(r.uint())
	m.created = m.mod - ModSeq(r.uint())
	m.flags = bits(r.uint())
	m.size = int64(r.uint())
	m.received = r.int()
	m.segment = r.uint()
	m.offset = int64(r.uint())
	m.seq = r.uint()
	if len(r.b) < 4 {
		return fmt.Errorf("message row: %w", errRow)
	}
	m.crc = binary.LittleEndian.Uint32(r.b)
	r.b = r.b[4:]
	m.source = 0
	if len(r.b) > 0 {
		m.source = m.seq - r.uint()
	}
	m.excess = excess{}
	if len(r.b) > 0 {
		m.excess = newExcess(r.strings())
	}
	if r.bad {
		return fmt.Errorf("message row: %w", errRow)
	}
	return nil
}

// rowReader reads a row's fields. It sets bad at the first missing one.
type rowReader struct {
	b   []byte
	bad bool
}

func (r *rowReader) version() {
	if len(r.b) == 0 || r.b[0] != rowVersion {
		r.bad = true
		return
	}
	r.b = r.b[1:]
}

func (r *rowReader) uint() uint64 {
	v, n := binary.Uvarint(r.b)
	if n <= 0 {
		r.bad, r.b = true, nil
		return 0
	}
	r.b = r.b[n:]
	return v
}

func (r *rowReader) int() int64 {
	v, n := binary.Varint(r.b)
	if n <= 0 {
		r.bad, r.b = true, nil
		return 0
	}
	r.b = r.b[n:]
	return v
}

func (r *rowReader) string() string {
	n := r.uint()
	if n > uint64(len(r.b)) {
		r.bad, r.b = true, nil
		return ""
	}
	s := string(r.b[:n])
	r.b = r.b[n:]
	return s
}

func appendString(b []byte, s string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

// strings reads what appendStrings wrote. More than maxExcessNames, the longest list in a row, are an error.
func (r *rowReader) strings() (list []string) {
	n := r.uint()
	r.bad = r.bad || n > maxExcessNames
	for ; n > 0 && !r.bad; n-- {
		list = append(list, r.string())
	}
	return list
}

func appendStrings(b []byte, list []string) []byte {
	b = binary.AppendUvarint(b, uint64(len(list)))
	for _, s := range list {
		b = appendString(b, s)
	}
	return b
}

// row encodes the folder without its messages.
func (f *Folder) row() []byte {
	b := make([]byte, 0, 96)
	b = append(b, rowVersion)
	b = appendString(b, f.name)
	b = appendString(b, string(f.use))
	b = binary.AppendUvarint(b, uint64(f.uidNext))
	b = binary.AppendUvarint(b, uint64(f.mod))
	b = binary.AppendUvarint(b, uint64(f.forgottenUpTo))
	b = binary.AppendUvarint(b, uint64(f.messages))
	b = binary.AppendUvarint(b, uint64(f.unseen))
	b = binary.AppendUvarint(b, uint64(f.deleted))
	b = binary.AppendUvarint(b, uint64(f.size))
	b = appendStrings(b, f.keywords)
	if len(f.excessNames) > 0 {
		b = appendStrings(b, f.excessNames)
	}
	return b
}

func (f *Folder) parse(row []byte) error {
	r := rowReader{b: row}
	r.version()
	f.name = r.string()
	f.use = SpecialUse(r.string())
	f.uidNext = UID(r.uint())
	f.mod = ModSeq(r.uint())
	f.forgottenUpTo = ModSeq(r.uint())
	f.messages = uint32(r.uint())
	f.unseen = uint32(r.uint())
	f.deleted = uint32(r.uint())
	f.size = int64(r.uint())
	f.keywords = r.strings()
	if len(r.b) > 0 {
		f.excessNames = r.strings()
	}
	f.nextUID, f.nextMod = f.uidNext, f.mod+1
	if r.bad || len(f.keywords) > MaxKeywords {
		return fmt.Errorf("folder row: %w", errRow)
	}
	return nil
}

// row encodes the mailbox without its folders.
func (mb *Mailbox) row() []byte {
	b := append(make([]byte, 0, 64), rowVersion)
	b = binary.AppendUvarint(b, uint64(mb.counter))
	b = binary.AppendUvarint(b, uint64(mb.base))
	b = binary.AppendUvarint(b, uint64(len(mb.subscribed)))
	for _, n := range sortedNames(mb.subscribed) {
		b = appendString(b, n)
	}
	return b
}

func (mb *Mailbox) parse(row []byte) error {
	r := rowReader{b: row}
	r.version()
	mb.counter = uint32(r.uint())
	mb.base = uint32(r.uint())
	for n := r.uint(); n > 0 && !r.bad; n-- {
		mb.subscribed[r.string()] = struct{}{}
	}
	if r.bad {
		return fmt.Errorf("mailbox row: %w", errRow)
	}
	return nil
}

// run is UIDs lo..hi that one record expunged. They were created at created,
// created+step, and so on: step is 0 or 1.
type run struct {
	lo, hi  UID
	created ModSeq
	step    ModSeq
}

// expunged is what one record expunged.
type expunged struct {
	mod  ModSeq
	runs []run
}

// add adds a message to the runs. UIDs must be added in ascending order.
func (t *expunged) add(uid UID, created ModSeq) {
	if n := len(t.runs); n > 0 {
		r := &t.runs[n-1]
		if uid == r.hi+1 {
			if r.lo == r.hi && (created == r.created || created == r.created+1) {
				r.step = created - r.created
			}
			if created == r.created+ModSeq(uid-r.lo)*r.step {
				r.hi = uid
				return
			}
		}
	}
	t.runs = append(t.runs, run{lo: uid, hi: uid, created: created})
}

// since appends the UIDs that existed at that ModSeq.
func (t *expunged) since(since ModSeq, uids []UID) []UID {
	for _, r := range t.runs {
		for u := r.lo; ; u++ {
			if r.created+ModSeq(u-r.lo)*r.step > since {
				break // later UIDs were created later still
			}
			uids = append(uids, u)
			if u == r.hi {
				break
			}
		}
	}
	return uids
}

func (t *expunged) row() []byte {
	b := append(make([]byte, 0, 16), rowVersion)
	end := UID(0)
	for _, r := range t.runs {
		b = binary.AppendUvarint(b, uint64(r.lo-end))
		b = binary.AppendUvarint(b, uint64(r.hi-r.lo)<<1|uint64(r.step))
		b = binary.AppendUvarint(b, uint64(r.created))
		end = r.hi
	}
	return b
}

func (t *expunged) parse(mod ModSeq, row []byte) error {
	r := rowReader{b: row}
	r.version()
	t.mod = mod
	end := UID(0)
	for len(r.b) > 0 && !r.bad {
		lo := end + UID(r.uint())
		n := r.uint()
		t.runs = append(t.runs, run{lo: lo, hi: lo + UID(n>>1), created: ModSeq(r.uint()), step: ModSeq(n & 1)})
		end = lo + UID(n>>1)
	}
	if r.bad {
		return fmt.Errorf("expunge row: %w", errRow)
	}
	return nil
}
