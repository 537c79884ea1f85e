package gossip_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"

	"posthouse/mesh"
	"posthouse/mesh/gossip"
)

// announce gives the node tags that are as long as those of the other nodes.
func (n *node) announce(t *testing.T, number uint64) {
	t.Helper()
	tags := gossip.Tags{Version: "1.0", State: mesh.Serving, Boot: 1, Digests: map[string]uint64{"pub": 1000 + number}}
	if err := n.SetTags(tags); err != nil {
		t.Fatal(err)
	}
}

// isHeard reports whether a peer has the node's current digest. From there, it spreads by chance.
func (w *world) isHeard(n *node) bool {
	isCurrent := func(m gossip.Member) bool { return m.Node == n.id && m.Tags.Digests["pub"] == n.Tags().Digests["pub"] }
	return slices.ContainsFunc(w.nodes, func(peer *node) bool { return peer != n && slices.ContainsFunc(peer.Members(), isCurrent) })
}

func TestSimultaneousAnnouncementsAreAllSent(t *testing.T) {
	overMemory(t, 3, func(t *testing.T, w *world) {
		w.until("all are alive", 10*time.Second, w.allAlive)
		random := rand.New(rand.NewPCG(1, 2))
		number := uint64(0)
		for round := range 300 {
			for range 6 {
				number++
				w.nodes[random.IntN(len(w.nodes))].announce(t, number)
				time.Sleep(time.Duration(random.IntN(400)) * time.Millisecond)
			}
			for _, n := range w.nodes {
				w.until(fmt.Sprintf("node %v is heard in round %d", n.id, round), 10*time.Second, func() bool { return w.isHeard(n) })
			}
		}
	})
}

// Two nodes need more time for a broadcast than Serf waits for it.
func TestAnAnnouncementThatWasSentIsNotRepeated(t *testing.T) {
	overMemory(t, 2, func(t *testing.T, w *world) {
		w.until("all are alive", 10*time.Second, w.allAlive)
		sender := w.nodes[0]
		sent := &sender.network.(*memNet).announcements
		for number := range uint64(10) {
			before := sent.Load()
			sender.announce(t, number)
			time.Sleep(time.Minute)
			if packets := sent.Load() - before; packets != 4 {
				t.Fatalf("%d packets carried the tags, want the 4 of one broadcast", packets)
			}
		}
	})
}

// namedBroadcast replaces an earlier one of the same name, as the announcements of one node do.
type namedBroadcast string

func (b namedBroadcast) Invalidates(other memberlist.Broadcast) bool { return b == other }
func (b namedBroadcast) Name() string                                { return string(b) }
func (b namedBroadcast) Message() []byte                             { return []byte(b) }
func (b namedBroadcast) Finished()                                   {}

func TestMemberlistStillDropsBroadcasts(t *testing.T) {
	queue := memberlist.TransmitLimitedQueue{RetransmitMult: 4, NumNodes: func() int { return 3 }}
	for _, b := range []namedBroadcast{"a", "a", "a", "b"} {
		queue.QueueBroadcast(b)
	}
	if queue.NumQueued() != 1 {
		t.Error("memberlist keeps both broadcasts now, so an announcement no longer needs to be repeated")
	}
}
