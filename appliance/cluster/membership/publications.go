package membership

import (
	"context"
	"net"

	"posthouse/appliance/core/part"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/gossip"
	"posthouse/mesh/publish"
	"posthouse/transport/link"
)

// Digests in gossip: how this node's publication stands.
const (
	digestEpoch  = "pub-epoch"
	digestNumber = "pub"
)

// NewPublisher reads what this node publishes, and its copies of what others do.
func (cl *Cluster) NewPublisher(rows publish.Rows, kinds map[string]publish.Audience) (*publish.Publisher, error) {
	return publish.New(publish.Deps{
		// another one when rows may have been lost that others have seen
		Self: cl.id(), Rows: rows, Kinds: kinds, Epoch: func() uint64 {
			epoch, err := cl.Store.Rows().Epoch()
			if err != nil {
				cl.logger("publish").Error("could not read the row store's epoch", "err", err)
			}
			return epoch
		}, Changed: cl.Peers.PublishTags,
		Dial: func(ctx context.Context, to mesh.NodeID, service string) (net.Conn, error) {
			return cl.Link.Dial(ctx, to, service, link.Bulk)
		},
		Candidate: cl.IsCandidate,
		Revoked:   func(id mesh.NodeID) bool { x, ok := cl.state.Node(id); return ok && !x.Member() },
		Now:       cl.Now, Name: cl.state.NodeName, Logger: cl.logger("publish"),
	})
}

// PublishPart keeps copies of what the other nodes publish, and gives them ours.
func (cl *Cluster) PublishPart() part.Part {
	return part.Part{
		Name: "publish",
		Services: []part.Service{{Name: publish.Service, RegisterEarly: true, Serve: func(ctx context.Context, c *link.Conn) error {
			return cl.Store.Publisher().Serve(ctx, c.Peer(), c)
		}}},
		OnPeerUp: func(mesh.NodeID) { cl.Store.Publisher().Retry() },
		OnChange: func(c domain.Change) {
			if c.Parts&domain.Nodes != 0 {
				cl.Store.Publisher().Retry() // somebody was revoked, or became a candidate
			}
		},
		Run: []func(context.Context) error{func(ctx context.Context) error { return cl.Store.Publisher().Run(ctx) }},
	}
}

// observePublication tells the publisher what gossip says of another node.
func (cl *Cluster) observePublication(e gossip.Event) {
	if e.Status != gossip.Alive {
		cl.Store.Publisher().Lost(e.Node)
	} else if number, told := e.Tags.Digests[digestNumber]; told {
		cl.Store.Publisher().Heard(e.Node, e.Tags.Digests[digestEpoch], number)
	}
}
