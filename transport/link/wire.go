package link

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"

	"github.com/fxamacker/cbor/v2"
	"github.com/quic-go/quic-go"

	"posthouse/mesh"
)

// The protocols on the socket (ALPN, RFC 7301), and the one inside a spliced stream.
const (
	alpnMesh   = "posthouse-mesh/1"
	alpnJoin   = "posthouse-join/1"
	alpnSplice = "posthouse-splice/2"
)

// features is the set of optional capabilities that a node announces in each hello.
type features uint64

// allFeatures has the six bits that DESIGN.md lists. Every supported peer has them, but 1.6 uses a capability only if it is announced.
const allFeatures features = 1<<6 - 1

// Codes with which connections are closed.
const (
	codeBye       quic.ApplicationErrorCode = 0 // shutting down, or no longer used
	codeRevoked   quic.ApplicationErrorCode = 1 // the peer is not admitted any more
	codeReplaced  quic.ApplicationErrorCode = 2 // the peer has restarted
	codeDuplicate quic.ApplicationErrorCode = 3 // another connection of the pair is preferred
	codeRefused   quic.ApplicationErrorCode = 4 // the hello was rejected; the reason text explains why
	codeProtocol  quic.ApplicationErrorCode = 5 // invalid input
	codeTooMany   quic.ApplicationErrorCode = 6 // joins, or connections of one peer
	// codeSizeLimited means that the UDP path loses full-size packets, so the receiver should try a tunnel.
	codeSizeLimited quic.ApplicationErrorCode = 7
	codeIsTwin      quic.ApplicationErrorCode = 8 // the sender has learned that another machine uses its key
	codeConfirmed   quic.ApplicationErrorCode = 9 // the sender has stored the hello's Message
)

// Codes with which streams are reset.
const (
	streamClosed    quic.StreamErrorCode = 0 // closed or reset by the service
	streamNoService quic.StreamErrorCode = 1
	streamBusy      quic.StreamErrorCode = 2
	streamNoRoute   quic.StreamErrorCode = 3 // via: not connected to the target
	streamProtocol  quic.StreamErrorCode = 4
	streamRefused   quic.StreamErrorCode = 5 // spliced: the far end does not admit the key
)

const (
	helloVersion = 1
	maxHello     = 1024
	maxLineage   = 64
)

// hello is the first message on a connection's first stream, sent by the dialer and then by the acceptor: a two-byte
// length, then CBOR. Unknown fields are ignored, so that later versions can add some.
type hello struct {
	Version   uint64      `cbor:"1,keyasint"`
	Node      mesh.NodeID `cbor:"2,keyasint"`
	Class     Class       `cbor:"3,keyasint"`
	Nonce     []byte      `cbor:"4,keyasint"` // 16 random bytes of this boot
	Seq       uint64      `cbor:"5,keyasint"` // from the dialer: increases with each connection since it started
	BootCount uint64      `cbor:"6,keyasint"`
	LogEnd    uint64      `cbor:"7,keyasint"`
	Lineage   []byte      `cbor:"8,keyasint"`
	Features  features    `cbor:"9,keyasint,omitempty"`

	// Mark and Seen are those of Facts.
	Mark Mark `cbor:"10,keyasint,omitzero"`
	Seen Mark `cbor:"11,keyasint,omitzero"`
	// Lacks answers the dialer's Seen. The dialer answers the acceptor's with one byte after its hello.
	Lacks bool   `cbor:"12,keyasint,omitempty"`
	Era   uint64 `cbor:"13,keyasint,omitempty"` // differs between two machines with one key; see holdEra
	// IsFenced means that the sender refuses the receiver's key. YourTwins is set if it has itself seen two machines with it.
	IsFenced  bool     `cbor:"14,keyasint,omitempty"`
	YourTwins []string `cbor:"15,keyasint,omitempty"`
	// OwnTwins is set if a third node has seen two machines with the sender's key.
	OwnTwins []string `cbor:"16,keyasint,omitempty"`
	Message  []byte   `cbor:"17,keyasint,omitempty"` // from the acceptor; see SendToTwin
	// Proof is for a peer that has reported twins and is not trusted. It returns those of all the machines in YourProofs.
	Proof      []byte   `cbor:"18,keyasint,omitempty"`
	YourProofs [][]byte `cbor:"19,keyasint,omitempty"`
}

// refuses reports whether the sender will not use the connection.
func (h *hello) refuses() bool { return h.IsFenced || len(h.OwnTwins) > 0 }

// helloDecoding limits the resources that untrusted input can consume.
var helloDecoding = func() cbor.DecMode {
	m, err := cbor.DecOptions{
		MaxNestedLevels: 4, MaxArrayElements: 16, MaxMapPairs: 32,
		DupMapKey: cbor.DupMapKeyEnforcedAPF, IndefLength: cbor.IndefLengthForbidden,
		BinaryUnmarshaler: cbor.BinaryUnmarshalerNone, TextUnmarshaler: cbor.TextUnmarshalerNone,
	}.DecMode()
	if err != nil {
		panic(err) // the options are constants
	}
	return m
}()

func (h *hello) encode() ([]byte, error) {
	body, err := cbor.Marshal(h)
	if err != nil {
		return nil, fmt.Errorf("encode hello: %w", err)
	}
	if len(body) > maxHello {
		return nil, errors.New("encode hello: too large")
	}
	return append(binary.BigEndian.AppendUint16(nil, uint16(len(body))), body...), nil
}

func readHello(r io.Reader) (*hello, error) {
	var size [2]byte
	if _, err := io.ReadFull(r, size[:]); err != nil {
		return nil, fmt.Errorf("read hello: %w", err)
	}
	n := binary.BigEndian.Uint16(size[:])
	if n > maxHello {
		return nil, fmt.Errorf("read hello: %d bytes", n)
	}
	body := make([]byte, n)
	if _, err := io.ReadFull(r, body); err != nil {
		return nil, fmt.Errorf("read hello: %w", err)
	}
	var h hello
	if err := helloDecoding.Unmarshal(body, &h); err != nil {
		return nil, fmt.Errorf("read hello: %w", err)
	}
	switch {
	case h.Version < helloVersion:
		return nil, fmt.Errorf("read hello: version %d", h.Version)
	case h.Node == 0:
		return nil, errors.New("read hello: no node")
	case !h.Class.valid():
		return nil, fmt.Errorf("read hello: class %d", h.Class)
	case len(h.Nonce) != 16:
		return nil, errors.New("read hello: no boot nonce")
	case len(h.Lineage) > maxLineage:
		return nil, errors.New("read hello: lineage too long")
	case !areTwinAddresses(h.YourTwins) || !areTwinAddresses(h.OwnTwins):
		return nil, errors.New("read hello: invalid addresses")
	case !areProofs(h.YourProofs...) || h.Proof != nil && !areProofs(h.Proof):
		return nil, errors.New("read hello: invalid proof")
	}
	return &h, nil
}

// kind is the purpose of a stream.
type kind uint8

const (
	kindService kind = 1 // for the service in name
	kindVia     kind = 2 // forward the rest of this stream to node
	kindSpliced kind = 3 // forwarded from node; TLS follows, with another header inside
	kindPeers   kind = 4 // request for the receiver's connected peers
	// kindCallBack asks the receiver to dial the sender for class, which is not Control.
	kindCallBack kind = 5
	// kindIntroduce asks the receiver to send kindSeenAt to both the sender and node. kindSeenAt asks the receiver to
	// dial node now at the address in name.
	kindIntroduce kind = 6
	kindSeenAt    kind = 7
	// kindEcho asks the receiver to send back the echoBytes that follow.
	kindEcho kind = 8
	// kindMark announces the Mark in name.
	kindMark kind = 9
)

// header opens every stream but the hello's: version, kind, class, node (8 bytes, big
// endian), length of name (1 byte), name.
type header struct {
	kind  kind
	class Class       // of kindService, it may include Compressed
	node  mesh.NodeID // of kindVia, kindSpliced, kindIntroduce and kindSeenAt
	name  string      // of kindService; of kindSeenAt an address and port, as text; of kindMark 16 bytes
}

const (
	headerVersion = 1
	headerFixed   = 12
	maxName       = 64
)

func (h header) encode() []byte {
	b := make([]byte, 0, headerFixed+len(h.name))
	b = append(b, headerVersion, byte(h.kind), byte(h.class))
	b = binary.BigEndian.AppendUint64(b, uint64(h.node))
	return append(append(b, byte(len(h.name))), h.name...)
}

func readHeader(r io.Reader) (h header, err error) {
	var b [headerFixed + maxName]byte
	if _, err := io.ReadFull(r, b[:headerFixed]); err != nil {
		return h, fmt.Errorf("read stream header: %w", err)
	}
	n := int(b[11])
	switch {
	case b[0] != headerVersion:
		return h, fmt.Errorf("read stream header: version %d", b[0])
	case n > maxName:
		return h, fmt.Errorf("read stream header: name of %d bytes", n)
	}
	if _, err := io.ReadFull(r, b[headerFixed:headerFixed+n]); err != nil {
		return h, fmt.Errorf("read stream header: %w", err)
	}
	h = header{kind: kind(b[1]), class: Class(b[2]), node: mesh.NodeID(binary.BigEndian.Uint64(b[3:])),
		name: string(b[headerFixed : headerFixed+n])}
	if !h.class.valid() && !(h.kind == kindService && (h.class &^ Compressed).valid()) {
		return h, fmt.Errorf("read stream header: class %d", h.class)
	}
	var ok bool
	switch h.kind {
	case kindService:
		ok = h.node == 0 && checkName(h.name) == nil
	case kindVia, kindSpliced, kindIntroduce:
		ok = h.node != 0 && n == 0
	case kindPeers, kindEcho:
		ok = h.node == 0 && n == 0
	case kindCallBack:
		ok = h.node == 0 && n == 0 && h.class != Control
	case kindMark:
		ok = h.node == 0 && n == markBytes
	case kindSeenAt:
		at, err := netip.ParseAddrPort(h.name)
		ok = h.node != 0 && err == nil && isPublic(at)
	}
	if !ok {
		return h, fmt.Errorf("read stream header: kind %d makes no sense", h.kind)
	}
	return h, nil
}

// checkName validates a service name such as "relay/1". It allows only characters that are safe to print.
func checkName(name string) error {
	if len(name) == 0 || len(name) > maxName {
		return fmt.Errorf("service name of %d bytes, want 1 to %d", len(name), maxName)
	}
	for _, c := range []byte(name) {
		if !(c >= 'a' && c <= 'z' || c >= '0' && c <= '9' || c == '-' || c == '.' || c == '/') {
			return fmt.Errorf("service name %q: want a-z, 0-9, '-', '.', '/'", name)
		}
	}
	return nil
}

// maxPeerList limits the response to kindPeers, which is a two-byte count followed by eight bytes per node.
const maxPeerList = 1024

func encodePeerList(ids []mesh.NodeID) []byte {
	ids = ids[:min(len(ids), maxPeerList)]
	b := binary.BigEndian.AppendUint16(nil, uint16(len(ids)))
	for _, id := range ids {
		b = binary.BigEndian.AppendUint64(b, uint64(id))
	}
	return b
}

func readPeerList(r io.Reader) ([]mesh.NodeID, error) {
	var size [2]byte
	if _, err := io.ReadFull(r, size[:]); err != nil {
		return nil, fmt.Errorf("read peer list: %w", err)
	}
	n := int(binary.BigEndian.Uint16(size[:]))
	if n > maxPeerList {
		return nil, fmt.Errorf("read peer list: %d peers", n)
	}
	b := make([]byte, 8*n)
	if _, err := io.ReadFull(r, b); err != nil {
		return nil, fmt.Errorf("read peer list: %w", err)
	}
	ids := make([]mesh.NodeID, n)
	for i := range ids {
		ids[i] = mesh.NodeID(binary.BigEndian.Uint64(b[8*i:]))
	}
	return ids, nil
}

// port is the port of synthetic addresses. Nothing listens on it.
const port = 44337

// Addr returns a node's synthetic address, for libraries that need one: a constant unique local IPv6 address (RFC 4193)
// that ends in the node's ID.
func Addr(node mesh.NodeID) net.Addr {
	ip := make(net.IP, net.IPv6len)
	copy(ip, addrPrefix[:])
	binary.BigEndian.PutUint64(ip[8:], uint64(node))
	return &net.TCPAddr{IP: ip, Port: port}
}

var addrPrefix = [8]byte{0xfd, 'p', 'o', 's', 't', 'h', 0, 0}
