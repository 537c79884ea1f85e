package repair

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/klauspost/reedsolomon"
)

// The first byte of this package's packets. QUIC's have one of the top two bits set (RFC 9000 section 17).
const (
	kindParity = 0x30
	kindReport = 0x31
)

const (
	// A group survives the loss of any groupParity of its packets. At 1% loss, one group in 30,000 does not.
	groupPackets = 32
	groupParity  = 4

	maxPacketBytes = 1200
	idBytes        = 4
	tokenBytes     = 8
	headerBytes    = 3 + tokenBytes
	lengthBytes    = 2
)

// token is a random value that a report must repeat, so that only someone on the path can forge one.
type token [tokenBytes]byte

// parity is a decoded parity packet.
type parity struct {
	index int
	token token
	ids   []byte // of the group's packets
	shard []byte
}

func (p parity) encode() []byte {
	header := []byte{kindParity, byte(p.index), byte(len(p.ids) / idBytes)}
	return slices.Concat(header, p.token[:], p.ids, p.shard)
}

func decodeParity(packet []byte) (p parity, ok bool) {
	if len(packet) < headerBytes {
		return p, false
	}
	index := int(packet[1])
	count := int(packet[2])
	idsEnd := headerBytes + count*idBytes
	longest := len(packet) - idsEnd - lengthBytes
	if index >= groupParity || count > groupPackets || longest <= idBytes || longest > maxPacketBytes {
		return p, false
	}
	return parity{index: index, token: token(packet[3:]), ids: packet[headerBytes:idsEnd], shard: packet[idsEnd:]}, true
}

// newShards returns all shards of a group. Each packet's has its length, the packet and zeros; that of a nil packet is empty.
func newShards(packets [][]byte, size int) [][]byte {
	buffer := make([]byte, size*(groupPackets+groupParity))
	shards := slices.Collect(slices.Chunk(buffer, size))
	for i, packet := range packets {
		binary.BigEndian.PutUint16(shards[i], uint16(len(packet)))
		copy(shards[i][lengthBytes:], packet)
		if packet == nil {
			shards[i] = shards[i][:0]
		}
	}
	return shards
}

// encodeGroup returns the parity packets for up to groupPackets packets. A smaller group gets fewer.
func encodeGroup(code reedsolomon.Encoder, t token, packets [][]byte) (encoded [][]byte) {
	var ids []byte
	longest := 0
	for _, packet := range packets {
		id := idOf(packet)
		ids = append(ids, id[:]...)
		longest = max(longest, len(packet))
	}
	shards := newShards(packets, lengthBytes+longest)
	if code.Encode(shards) != nil {
		return nil // QUIC retransmits
	}
	for i := range min(groupParity, 2+len(packets)/8) {
		p := parity{index: i, token: t, ids: ids, shard: shards[groupPackets+i]}
		encoded = append(encoded, p.encode())
	}
	return encoded
}

// decoder collects the parity of the latest group. A group's parity packets are sent in order.
type decoder struct {
	ids    []byte
	shards [groupParity][]byte
	isDone bool
}

// add returns the packets of p's group that are not in received, once there is enough parity.
func (d *decoder) add(code reedsolomon.Encoder, p parity, received *history) (rebuilt [][]byte) {
	if !bytes.Equal(d.ids, p.ids) {
		*d = decoder{ids: bytes.Clone(p.ids)}
	}
	if d.isDone {
		return nil
	}
	var packets [][]byte
	var missing []int
	for id := range slices.Chunk(p.ids, idBytes) {
		packet := received.find(packetID(id))
		if packet == nil {
			missing = append(missing, len(packets))
		}
		if len(missing) > groupParity {
			return nil
		}
		packets = append(packets, packet)
	}
	if len(missing) == 0 {
		d.isDone = true
		return nil
	}
	d.shards[p.index] = bytes.Clone(p.shard)
	shards := newShards(packets, len(p.shard))
	copy(shards[groupPackets:], d.shards[:])
	if code.ReconstructData(shards) != nil {
		return nil // too little parity so far
	}
	d.isDone = true
	for _, i := range missing {
		length := int(binary.BigEndian.Uint16(shards[i]))
		packet := shards[i][lengthBytes:]
		packet = packet[:min(length, len(packet))]
		if isRepairable(packet) && idOf(packet) == packetID(p.ids[i*idBytes:]) {
			rebuilt = append(rebuilt, packet)
		}
	}
	return rebuilt
}
