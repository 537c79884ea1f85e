package relay

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/fxamacker/cbor/v2"

	"posthouse/mesh"
	"posthouse/transport"
)

// preamble starts a stream: "PHR" and the version. Each frame after it consists of its kind (1 byte), the payload
// length (4 bytes, big endian) and the payload, which is message data for frameData and CBOR otherwise.
const preamble = "PHR\x01"

// frameHead is the bytes of a frame before its payload.
const frameHead = 5

// The kinds of frames. Never reuse a number.
const (
	frameLeg       = 1  // client: a message for the server's mailboxes; its data follows
	frameOffer     = 2  // client: an external message for a gateway; its data follows
	frameData      = 3  // client: data of the last announced message
	frameAsk       = 4  // client: request for the outcome of an offered message
	frameClose     = 5  // client: no more requests; finish and close
	frameResults   = 16 // server: response to frameLeg, frameOffer or frameAsk
	frameKeepAlive = 17 // server: still working
)

// Limits on input from a peer.
const (
	maxFrame = 4 << 20                 // bytes of a CBOR payload: 10,000 recipients
	maxData  = 64 << 10                // bytes of a frameData
	maxRcpts = 10000                   // recipients of a frame
	maxBody  = MaxMessageBytes + 1<<20 // bytes of a message, including the header fields that offices add
)

// MaxMessageBytes is the size of the largest message that can be relayed between offices.
const MaxMessageBytes = 128 << 20

// legFrame is the payload of frameLeg and frameOffer.
type legFrame struct {
	N        uint64                `cbor:"1,keyasint"` // request number
	Envelope transport.Envelope    `cbor:"2,keyasint"`
	Rcpts    []transport.Recipient `cbor:"3,keyasint"`
	Size     int64                 `cbor:"4,keyasint"`
	// StateIndex is Offer.StateIndex.
	StateIndex uint64 `cbor:"5,keyasint,omitempty"`
}

type askFrame struct {
	N    uint64              `cbor:"1,keyasint"`
	ID   transport.MessageID `cbor:"2,keyasint"`
	Keys []string            `cbor:"3,keyasint"` // Recipient.Key
}

type resultsFrame struct {
	N       uint64             `cbor:"1,keyasint"`
	Results []transport.Result `cbor:"2,keyasint"`
}

// errProtocol is wrapped by errors for input that a correct peer never sends.
var errProtocol = errors.New("relay protocol")

var encMode, decMode = codec()

func codec() (cbor.EncMode, cbor.DecMode) {
	enc, err := cbor.EncOptions{Time: cbor.TimeRFC3339Nano}.EncMode()
	if err != nil {
		panic(err)
	}
	dec, err := cbor.DecOptions{
		MaxArrayElements: maxRcpts + 16, MaxMapPairs: 64, MaxNestedLevels: 8,
		IndefLength: cbor.IndefLengthForbidden, TagsMd: cbor.TagsAllowed, DupMapKey: cbor.DupMapKeyEnforcedAPF,
	}.DecMode()
	if err != nil {
		panic(err)
	}
	return enc, dec
}

// appendFrame appends a frame with a CBOR payload.
func appendFrame(b []byte, kind byte, v any) ([]byte, error) {
	p, err := encMode.Marshal(v)
	if err != nil {
		return nil, err
	}
	if len(p) > maxFrame {
		return nil, fmt.Errorf("%w: frame of %d bytes", errProtocol, len(p))
	}
	return append(appendHead(b, kind, len(p)), p...), nil
}

func appendHead(b []byte, kind byte, n int) []byte {
	return binary.BigEndian.AppendUint32(append(b, kind), uint32(n))
}

// readFrame reads one frame into buf, which grows as data arrives and is never sized by the announced length alone.
func readFrame(r io.Reader, buf []byte) (kind byte, payload []byte, err error) {
	var h [frameHead]byte
	if _, err := io.ReadFull(r, h[:]); err != nil {
		return 0, buf, err
	}
	kind = h[0]
	n, most := int64(binary.BigEndian.Uint32(h[1:])), int64(maxFrame)
	if kind == frameData {
		most = maxData
	}
	if n > most {
		return 0, buf, fmt.Errorf("%w: frame of %d bytes", errProtocol, n)
	}
	buf = buf[:0]
	for int64(len(buf)) < n {
		step := min(n-int64(len(buf)), 64<<10)
		at := len(buf)
		buf = slices.Grow(buf, int(step))[:at+int(step)]
		if _, err := io.ReadFull(r, buf[at:]); err != nil {
			return 0, buf, noEOF(err)
		}
	}
	return kind, buf, nil
}

func noEOF(err error) error {
	if err == io.EOF {
		return io.ErrUnexpectedEOF
	}
	return err
}

func decode(p []byte, v any) error {
	if err := decMode.Unmarshal(p, v); err != nil {
		return fmt.Errorf("%w: %w", errProtocol, err)
	}
	return nil
}

// maxHops limits the number of transfers of a message between nodes.
const maxHops = 25

// check validates a message that peer has announced. It trusts the peer only about what that peer can know.
func (f *legFrame) check(peer mesh.NodeID, offer bool, member func(mesh.NodeID) bool) *transport.Fault {
	e := &f.Envelope
	bad := func(why string) *transport.Fault {
		return &transport.Fault{Code: 554, Enhanced: "5.5.0", Text: "message rejected between offices: " + why}
	}
	switch {
	case e.ID.IsZero():
		return bad("missing message ID")
	case e.Hops < 0 || e.Origin < transport.OriginOutside || e.Origin > transport.OriginLocal:
		return bad("invalid envelope")
	case e.Hops >= maxHops:
		return &transport.Fault{Code: 554, Enhanced: "5.4.6", Text: "routing loop between offices"}
	case e.Hops == 0 && e.EntryNode != peer:
		return bad("the entry office does not match the sending office")
	case len(e.From) > mesh.MaxPathLen || len(e.List) > mesh.MaxPathLen:
		return bad("sender address too long")
	}
	if e.From != "" {
		if _, err := mesh.ParseAddress(e.From); err != nil {
			return bad("invalid sender address")
		}
	}
	seen := make(map[string]bool, len(f.Rcpts))
	for i := range f.Rcpts {
		r := &f.Rcpts[i]
		if k := r.Key(); seen[k] {
			return bad("duplicate recipient")
		} else {
			seen[k] = true
		}
		if r.Mailbox.IsZero() != offer {
			return bad("wrong recipient type for this destination")
		}
		if _, err := mesh.ParseAddress(r.Address); err != nil && offer {
			return bad("invalid recipient address")
		}
	}
	// This comes last because it is temporary: a newly joined office may be in the sender's copy of the domain state
	// before it is in ours.
	if !member(e.EntryNode) {
		return &transport.Fault{Code: 451, Enhanced: "4.3.2", Text: "the office that first accepted the message is not yet known to this office"}
	}
	return nil
}
