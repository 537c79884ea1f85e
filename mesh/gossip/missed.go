package gossip

import (
	"maps"
	"math/rand/v2"
	"slices"

	"github.com/hashicorp/serf/serf"

	"posthouse/mesh"
)

const (
	maxMissed      = 1024
	missedAttempts = 3 // the peer that is asked may have missed the node too
)

// askForMissed asks a peer about the nodes that were announced before their admission was known here. An announcement is not repeated,
// so a node without a direct connection would look unreachable for up to two minutes.
func (g *Gossip) askForMissed(sf *serf.Serf) {
	if peer, ok := g.nextToAsk(); ok {
		g.join(sf, peer)
	}
}

// nextToAsk returns a random connected peer if a missed node is now admitted, and counts the attempt.
func (g *Gossip) nextToAsk() (peer mesh.NodeID, isDue bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.up) == 0 {
		return 0, false
	}

	for id, attempts := range g.missed {
		if attempts > 0 && g.admitted[id] && !g.up[id] {
			g.missed[id]--
			isDue = true
		}
	}
	if !isDue {
		return 0, false
	}

	peers := slices.Collect(maps.Keys(g.up))
	return peers[rand.N(len(peers))], true
}
