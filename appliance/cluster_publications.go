package appliance

import (
	"cmp"
	"context"
	"net"
	"strings"

	"posthouse/appliance/admin/audit"
	"posthouse/appliance/data/failover"
	"posthouse/appliance/monitor/status"
	"posthouse/appliance/webapp/logo"
	"posthouse/appliance/webapp/userdata"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/gossip"
	"posthouse/mesh/publish"
	"posthouse/transport/link"
)

// publications has the kinds of pieces that nodes publish, and who may have them.
var publications = map[string]publish.Audience{
	userdata.BusyKind: publish.Members, userdata.ShareKind: publish.Members, status.PublicationKind: publish.Members,
	reachKind:                 publish.Members,
	logo.PublicationKind:      publish.Members,
	failover.PublicationKind:  publish.Candidates,
	userdata.EndedSessionKind: publish.Members, audit.PublicationKind: publish.Candidates,
}

// Digests in gossip: how this node's publication stands.
const (
	digestEpoch  = "pub-epoch"
	digestNumber = "pub"
)

// buildPublisher reads what this node publishes, and its copies of what others do.
func buildPublisher(n *Node) (err error) {
	n.publisher, err = publish.New(publish.Deps{
		// another one when rows may have been lost that others have seen
		Self: n.id, Rows: publicationRows{n.rows}, Kinds: publications, Epoch: func() uint64 {
			epoch, err := n.rows.Epoch()
			if err != nil {
				n.logger("publish").Error("could not read the row store's epoch", "err", err)
			}
			return epoch
		}, Changed: n.peers.PublishTags,
		Dial: func(ctx context.Context, to mesh.NodeID, service string) (net.Conn, error) {
			return n.link.Dial(ctx, to, service, link.Bulk)
		},
		Candidate: n.candidate,
		Revoked:   func(id mesh.NodeID) bool { x, ok := n.state.Node(id); return ok && !x.Member() },
		Now:       n.now, Name: n.nodeName, Logger: n.logger("publish"),
	})
	return err
}

// publishPart keeps copies of what the other nodes publish, and gives them ours.
func publishPart(n *Node) Part {
	return Part{
		Name: "publish",
		Services: []Service{{Name: publish.Service, RegisterEarly: true, Serve: func(ctx context.Context, c *link.Conn) error {
			return n.publisher.Serve(ctx, c.Peer(), c)
		}}},
		OnPeerUp: func(mesh.NodeID) { n.publisher.Retry() },
		OnChange: func(c domain.Change) {
			if c.Parts&domain.Nodes != 0 {
				n.publisher.Retry() // somebody was revoked, or became a candidate
			}
		},
		Run: []func(context.Context) error{func(ctx context.Context) error { return n.publisher.Run(ctx) }},
	}
}

// Publisher returns the component that holds the data this node publishes to other nodes, along
// with cached copies of the data they publish. The result is valid only while the node is running.
func (n *Node) Publisher() *publish.Publisher { return n.publisher }

// heardPublication tells the publisher what gossip says of another node.
func heardPublication(n *Node, e gossip.Event) {
	if e.Status != gossip.Alive {
		n.publisher.Lost(e.Node)
	} else if number, told := e.Tags.Digests[digestNumber]; told {
		n.publisher.Heard(e.Node, e.Tags.Digests[digestEpoch], number)
	}
}

// publicationRows implements publish.Rows.
type publicationRows struct{ *rows.Store }

const publicationKey = "publish/"

// Get implements publish.Rows: it returns the value stored under key, or nil if there is none.
func (r publicationRows) Get(key string) ([]byte, error) { return r.Store.Get(publicationKey + key) }

// Scan implements publish.Rows: it calls each for every key that starts with prefix, and stops at
// the first error.
func (r publicationRows) Scan(prefix string, each func(key string, value []byte) error) (err error) {
	failed := r.Store.Scan(publicationKey+prefix, func(key string, value []byte) bool {
		err = each(strings.TrimPrefix(key, publicationKey), value)
		return err == nil
	})
	return cmp.Or(err, failed)
}

// Update implements publish.Rows: it stores all changed values atomically. A nil value deletes its key.
func (r publicationRows) Update(ctx context.Context, changed map[string][]byte) error {
	space := publicationKey
	for key := range changed {
		space += key // any of them: a row has one writer, and nothing is read
		break
	}
	return r.Store.Update(ctx, space, func(t *rows.Tx) error {
		for key, value := range changed {
			if strings.HasSuffix(key, "/"+audit.PublicationName) {
				t.Removal() // whoever makes room on a full disk is recorded too
			}
			if value == nil {
				t.Delete(publicationKey + key)
			} else {
				t.Put(publicationKey+key, value)
			}
		}
		return nil
	})
}
