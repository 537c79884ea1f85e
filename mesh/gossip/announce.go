package gossip

import (
	"bytes"
	"net"

	"github.com/hashicorp/serf/serf"
)

// announce broadcasts the tags, and reports whether that must be repeated. memberlist's queue can overwrite a broadcast
// with another of the same length (hashicorp/memberlist#263), and the peers would then wait for a push/pull.
func (g *Gossip) announce(sf *serf.Serf, tr *transport, tags Tags) (isDropped bool) {
	encoded, err := tags.encode()
	if err != nil {
		return false // SetTags has refused such tags
	}
	err = sf.SetTags(encoded)
	if err == nil {
		return false
	}
	g.deps.Log.Debug("tag broadcast delayed", "err", err)

	// With few peers, the transmissions of any broadcast outlast the timeout.
	packet := tr.lastAnnouncement.Load()
	return packet == nil || !bytes.Contains(*packet, sf.Memberlist().LocalNode().Meta)
}

// addressField precedes a node's 16-byte address in its alive message, in MessagePack. No other packet has this field.
const addressField = "\xa4Addr\xb0"

// noteAnnouncement keeps an outgoing packet if it carries this node's own alive message, which has its tags.
func (t *transport) noteAnnouncement(packet []byte) {
	self, ok := t.network.Addr(t.self).(*net.TCPAddr)
	if ok && bytes.Contains(packet, append([]byte(addressField), self.IP...)) {
		t.lastAnnouncement.Store(new(bytes.Clone(packet)))
	}
}
