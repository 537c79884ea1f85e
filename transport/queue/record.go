package queue

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/fxamacker/cbor/v2"

	"posthouse/mailstore/kv"
	"posthouse/mailstore/log"
	"posthouse/mailstore/mime"
	"posthouse/mesh"
	"posthouse/transport"
)

// version is the first field of every record and row of this package.
const version = 1

// stamp is the time at which a record was written, in queue time and by this node's wall clock.
type stamp struct {
	Q time.Duration `cbor:"1,keyasint"`
	W int64         `cbor:"2,keyasint"` // Unix seconds
}

// acceptMeta is the meta of KindAccept; the body is the message.
type acceptMeta struct {
	V         uint8              `cbor:"1,keyasint"`
	Envelope  transport.Envelope `cbor:"2,keyasint"`
	Legs      []acceptLeg        `cbor:"3,keyasint"`
	Structure *mime.Structure    `cbor:"4,keyasint"`
	Stamp     stamp              `cbor:"5,keyasint"`
	// Once is set if the ID may recur (a report, or a message that another node offered). Recipients already known under
	// it are omitted when the record is applied.
	Once       bool           `cbor:"6,keyasint,omitempty"`
	OfferedBy  mesh.NodeID    `cbor:"7,keyasint,omitempty"` // the origin, if this gateway sends for another node
	Expands    []expandedRcpt `cbor:"8,keyasint,omitempty"`
	Quarantine string         `cbor:"9,keyasint,omitempty"`  // transport.Verdict.Quarantine
	Held       []string       `cbor:"10,keyasint,omitempty"` // Message.Held
	Released   []string       `cbor:"11,keyasint,omitempty"` // Transfer.Released
	IsCopy     bool           `cbor:"12,keyasint,omitempty"` // accepted by TakeOver
	Throttled  string         `cbor:"13,keyasint,omitempty"` // Message.ThrottledUser

	Routes uint64 `cbor:"-"` // Queue.Routes when the message was routed
}

type acceptLeg struct {
	Dest  transport.Destination `cbor:"1,keyasint"`
	Rcpts []transport.Recipient `cbor:"2,keyasint"`
}

// expandedRcpt is a report that is due at acceptance.
type expandedRcpt struct {
	Rcpt transport.Recipient `cbor:"1,keyasint"`
	List bool                `cbor:"2,keyasint,omitempty"`
}

// legMeta is the meta of KindLeg.
type legMeta struct {
	V       uint8                 `cbor:"1,keyasint"`
	Seq     uint64                `cbor:"2,keyasint"`
	Dest    transport.Destination `cbor:"3,keyasint"`
	Stamp   stamp                 `cbor:"4,keyasint"`
	Changes []change              `cbor:"5,keyasint"`
}

// row is one leg in the view.
type row struct {
	Ref      log.Ref             `cbor:"1,keyasint"` // of the ACCEPT record
	ID       transport.MessageID `cbor:"2,keyasint"`
	From     string              `cbor:"3,keyasint"`
	Origin   transport.Origin    `cbor:"4,keyasint"`
	Size     int64               `cbor:"5,keyasint"`
	Accepted time.Duration       `cbor:"6,keyasint"` // queue time
	Wall     int64               `cbor:"7,keyasint"` // the same in Unix seconds
	// OfferedBy is the origin for which this gateway sends the message, or 0. The origin keeps the message and generates
	// the reports.
	OfferedBy mesh.NodeID `cbor:"8,keyasint,omitempty"`
	Rcpts     []rcpt      `cbor:"9,keyasint"`            // by N
	Proven    bool        `cbor:"10,keyasint,omitempty"` // transport.Verdict.Proven
	// Original is transport.Envelope.Original.
	Original transport.MessageID `cbor:"11,keyasint,omitzero"`
	// TakenOverFrom is the former OfferedBy of a returned message that this gateway has made its own, or 0.
	TakenOverFrom mesh.NodeID `cbor:"12,keyasint,omitempty"`
	// Unverified is transport.Envelope.Unverified.
	Unverified transport.UnverifiedSender `cbor:"13,keyasint,omitzero"`

	more      int  // continuation rows in the view
	isOnlyLeg bool // the message is known to have no other leg; false in a row that was read from the view
}

// clone returns a copy that shares no mutable data.
func (r *row) clone() *row {
	c := *r
	c.Rcpts = append([]rcpt(nil), r.Rcpts...)
	return &c
}

// unproven reports whether the sender may be forged.
func (r *row) unproven() bool { return r.Origin == transport.OriginOutside && !r.Proven }

func (r *row) counts() (c Counts) {
	for i := range r.Rcpts {
		c.add(r.Rcpts[i].State, 1)
	}
	c.countMessage()
	return c
}

func (r *row) dueReports() (o reportSet) {
	for i := range r.Rcpts {
		o |= r.Rcpts[i].DueReports
	}
	return o
}

func (r *row) ended() bool {
	for i := range r.Rcpts {
		if !r.Rcpts[i].ended() {
			return false
		}
	}
	return true
}

const never = time.Duration(math.MaxInt64)

// head is the start of a leg row, which scans read without decoding the CBOR that follows:
//
//	version, due reports, continuation rows (1 byte each), next tick, size (8 bytes each, big
//	endian), three counts as uvarints: waiting, held, undeliverable.
type head struct {
	dueReports reportSet
	tick       time.Duration
	size       int64
	counts     Counts
}

var errRow = errors.New("queue row is not one of ours")

func (q *Queue) encodeRow(dest transport.Destination, r *row) ([]byte, error) {
	c := r.counts()
	b := make([]byte, 0, 256)
	b = append(b, version, byte(r.dueReports()), 0)
	b = binary.BigEndian.AppendUint64(b, uint64(q.policy.nextTick(dest, r)))
	b = binary.BigEndian.AppendUint64(b, uint64(r.Size))
	for _, n := range []int{c.Waiting, c.Held, c.Undeliverable} {
		b = binary.AppendUvarint(b, uint64(n))
	}
	body, err := encMode.Marshal(r)
	if err != nil {
		return nil, err
	}
	return append(b, body...), nil
}

// chunk is the maximum size of one value of a row. A leg with thousands of recipients continues in further rows.
const chunk = kv.MaxValue - 1<<10

func (e *edit) putRow(dest transport.Destination, seq uint64, r *row) error {
	v, err := e.q.encodeRow(dest, r)
	if err != nil {
		return err
	}
	more := (len(v) - 1) / chunk
	v[2] = byte(more)
	for i := more; i > 0; i-- {
		e.put(seq, moreKey(dest, seq, i), v[i*chunk:min(len(v), (i+1)*chunk)])
	}
	e.put(seq, legKey(dest, seq), v[:min(len(v), chunk):min(len(v), chunk)])
	for i := more + 1; i <= r.more; i++ {
		e.b.Delete(moreKey(dest, seq, i))
	}
	r.more = more
	return nil
}

func (q *Queue) deleteRow(b *kv.Batch, dest transport.Destination, seq uint64, r *row) {
	b.Delete(legKey(dest, seq))
	for i := 1; i <= r.more; i++ {
		b.Delete(moreKey(dest, seq, i))
	}
}

// readRow decodes the value of a leg row and its continuation rows. It must not be called during a Scan.
func (q *Queue) readRow(dest transport.Destination, seq uint64, v []byte) (*row, error) {
	if len(v) < 3 {
		return nil, errRow
	}
	more := int(v[2])
	if more > 0 {
		v = slices.Clone(v)
		for i := 1; i <= more; i++ {
			w, ok, err := q.j.View().Get(moreKey(dest, seq, i))
			if err != nil {
				return nil, err
			}
			if !ok {
				return nil, errRow
			}
			v = append(v, w...)
		}
	}
	_, rest, err := decodeHead(v)
	if err != nil {
		return nil, err
	}
	r := &row{more: more}
	if err := decMode.Unmarshal(rest, r); err != nil {
		return nil, fmt.Errorf("queue row: %w", err)
	}
	return r, nil
}

// getRow reads a leg row. It returns nil if there is none.
func (q *Queue) getRow(dest transport.Destination, seq uint64) (*row, error) {
	v, ok, err := q.j.View().Get(legKey(dest, seq))
	if err != nil || !ok {
		return nil, err
	}
	return q.readRow(dest, seq, v)
}

var encMode, decMode = codec()

func codec() (cbor.EncMode, cbor.DecMode) {
	// RFC 3339 keeps the zone of a Date field and fractions of a second.
	enc, err := cbor.EncOptions{Time: cbor.TimeRFC3339Nano}.EncMode()
	if err != nil {
		panic(err)
	}
	dec, err := cbor.DecOptions{
		MaxNestedLevels: 4*mime.MaxDepth + 32,   // each MIME part adds two: its own array and that of its children
		UTF8:            cbor.UTF8DecodeInvalid, // the encoder does not check it, and a refused record would stop the store
	}.DecMode()
	if err != nil {
		panic(err)
	}
	return enc, dec
}

func decodeHead(b []byte) (h head, rest []byte, err error) {
	if len(b) < 19 || b[0] != version {
		return h, nil, errRow
	}
	h.dueReports = reportSet(b[1])
	h.tick = time.Duration(binary.BigEndian.Uint64(b[3:]))
	h.size = int64(binary.BigEndian.Uint64(b[11:]))
	b = b[19:]
	for _, p := range []*int{&h.counts.Waiting, &h.counts.Held, &h.counts.Undeliverable} {
		n, l := binary.Uvarint(b)
		if l <= 0 {
			return h, nil, errRow
		}
		*p, b = int(n), b[l:]
	}
	h.counts.countMessage()
	return h, b, nil
}

// Keys of the view. All start with "q/", and numbers are big endian.
//
//	q/l DEST 00 SEQ    a leg (DEST: scope, node, domain)
//	q/k DEST 00 SEQ I  the continuation of a leg with thousands of recipients
//	q/m SEQ            a message: the destinations where it has legs
//	q/s ID HASH        a known ID: a message accepted with Once, or a recipient offered to this gateway or by this node
//	q/x DAY KEY        the expiry of a q/s row
//	q/c                the queue's clock
const (
	preLeg    = "q/l"
	preMore   = "q/k"
	preMsg    = "q/m"
	preSeen   = "q/s"
	preExpire = "q/x"
	keyClock  = "q/c"
)

func destKey(d transport.Destination) []byte {
	b := append([]byte(preLeg), byte(d.Scope))
	b = binary.BigEndian.AppendUint64(b, uint64(d.Node))
	b = append(b, d.Domain...)
	return append(b, 0)
}

func legKey(d transport.Destination, seq uint64) []byte {
	return binary.BigEndian.AppendUint64(destKey(d), seq)
}

func moreKey(d transport.Destination, seq uint64, i int) []byte {
	k := append(legKey(d, seq), byte(i))
	copy(k, preMore)
	return k
}

// parseLegKey is the inverse of legKey.
func parseLegKey(k []byte) (d transport.Destination, seq uint64, ok bool) {
	k = k[len(preLeg):]
	if len(k) < 18 {
		return d, 0, false
	}
	d.Scope = transport.Scope(k[0])
	d.Node = mesh.NodeID(binary.BigEndian.Uint64(k[1:]))
	d.Domain = string(k[9 : len(k)-9])
	return d, binary.BigEndian.Uint64(k[len(k)-8:]), true
}

func msgKey(seq uint64) []byte { return binary.BigEndian.AppendUint64([]byte(preMsg), seq) }

// msgRow lists where a message has legs.
type msgRow struct {
	V     uint8                   `cbor:"1,keyasint"`
	Ref   log.Ref                 `cbor:"2,keyasint"`
	Dests []transport.Destination `cbor:"3,keyasint"`
}

// seenRow is the deduplication state of an ID, stored for seenFor.
type seenRow struct {
	V     uint8            `cbor:"1,keyasint"`
	State State            `cbor:"2,keyasint"`
	Last  transport.Result `cbor:"3,keyasint"`
}

// seenFor is how long IDs are stored, which is longer than any leg is retried.
const seenFor = 100 * day

func lastReplyOr(r *transport.Result, reason string) string {
	switch {
	case r.Text != "":
		return r.Text
	case reason != "":
		return reason
	}
	return "nothing"
}

func days(d time.Duration) string { return fmt.Sprintf("%d days", int(d/day)) }

// Accepted describes the message in a KindAccept record.
type Accepted struct {
	Envelope transport.Envelope
	To       []string // addresses, after expanding aliases and groups
	Subject  string
	Outside  bool // a recipient is external
	// Mailboxes are those of the recipients in the company.
	Mailboxes []mesh.MailboxID
	// OfferedBy is the origin for which this gateway sends the message, or 0 if the message entered here.
	OfferedBy mesh.NodeID
	// IsCopy is set if the message entered at another node, whose waiting mail this node has taken over.
	IsCopy bool
}

// DecodeAccepted decodes the meta of a KindAccept record, for the archive.
func DecodeAccepted(meta []byte) (a Accepted, err error) {
	var m acceptMeta
	if err := decMode.Unmarshal(meta, &m); err != nil {
		return a, fmt.Errorf("record of a message: %w", err)
	}
	a = Accepted{Envelope: m.Envelope, OfferedBy: m.OfferedBy, IsCopy: m.IsCopy}
	if m.Structure != nil {
		a.Subject = m.Structure.Envelope.Subject
	}
	for _, l := range m.Legs {
		a.Outside = a.Outside || l.Dest.Scope == transport.ScopeOutside || l.Dest.Scope == transport.ScopeGateway
		for _, r := range l.Rcpts {
			a.To = append(a.To, r.Address)
			if !r.Mailbox.IsZero() {
				a.Mailboxes = append(a.Mailboxes, r.Mailbox)
			}
		}
	}
	return a, nil
}
