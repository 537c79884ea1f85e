package repair

import "time"

// historyPackets reaches back to the first loss of a new connection, which QUIC notices a round trip later.
const historyPackets = 512

// packetID is the end of a packet's authentication tag, which is as good as random (RFC 9001 section 5.3).
type packetID [idBytes]byte

func idOf(packet []byte) packetID { return packetID(packet[len(packet)-idBytes:]) }

// history holds copies of the latest packets in one direction.
type history struct {
	entries []entry // a ring
	count   int64   // of all packets so far
}

type entry struct {
	id     packetID
	packet []byte
	sentAt time.Time
}

// isRepairable reports whether a packet has a short header (RFC 9000 section 17.3) and a size that the link sends.
func isRepairable(packet []byte) bool {
	return len(packet) > idBytes && len(packet) <= maxPacketBytes && packet[0]&0xc0 == 0x40
}

func (h *history) add(packet []byte, sentAt time.Time) {
	if !isRepairable(packet) {
		return
	}
	if len(h.entries) < historyPackets {
		h.entries = append(h.entries, entry{})
	}
	e := h.at(h.count)
	*e = entry{id: idOf(packet), packet: append(e.packet[:0], packet...), sentAt: sentAt}
	h.count++
}

func (h *history) at(number int64) *entry { return &h.entries[number%historyPackets] }

func (h *history) oldest() int64 { return h.count - int64(len(h.entries)) }

// find returns a packet, which is valid until the next add, or nil.
func (h *history) find(id packetID) []byte {
	for number := h.count - 1; number >= h.oldest(); number-- {
		if e := h.at(number); e.id == id {
			return e.packet
		}
	}
	return nil
}
