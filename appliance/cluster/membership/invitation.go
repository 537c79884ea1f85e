package membership

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"posthouse/appliance/cluster/join"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/panics"
)

// invitePause is the time between attempts to dial a node that is to join at join.Incoming.
const invitePause = 2 * time.Second

// invite dials the node at the given addresses in the background, until it has joined with the token or the token is no
// longer valid. A restart ends the attempts.
func (ms *Members) invite(at string, token mesh.ID) {
	cl := ms.cl
	server := ms.newJoinServer()
	admit := server.Admit
	server.Merge, server.AdminVerifier = nil, func(string) string { return "" }
	server.Admit = func(ctx context.Context, key mesh.KeyHash, q *join.Request, from netip.AddrPort, used mesh.ID, _ string) join.Verdict {
		if used != token {
			return join.Verdict{Code: "join.token", Text: "This join token is not recognized."}
		}
		return admit(ctx, key, q, from, token, "")
	}
	cl.Lifecycle.Running.Go("invitation", func(ctx context.Context) error {
		j, log, last := ms.NewJoiner(join.Intent{}), cl.logger("join"), ""
		for ms.isInvitationOpen(token) {
			err := panics.Catch(log, "join request", func() error { return j.Invite(ctx, at, server) })
			if err != nil && err.Error() != last {
				last = err.Error()
				log.Info("the invited server has not joined yet", "at", at, "err", err)
			}
			if !mesh.Sleep(ctx, invitePause) {
				break
			}
		}
		return nil
	})
}

// isInvitationOpen reports whether a token is valid and no node that used it has connected or been revoked. A node that
// was admitted may have missed the response, so it must be able to ask again.
func (ms *Members) isInvitationOpen(token mesh.ID) bool {
	cl := ms.cl
	isDone := func(id mesh.NodeID) bool {
		x, ok := cl.state.Node(id)
		return !ok || !x.Member() || cl.Peers.IsReachable(id)
	}
	return slices.ContainsFunc(cl.state.Tokens(), func(t *domain.Token) bool {
		return t.ID == token && t.Revoked == 0 && cl.Now().Before(t.Expires.Std()) && !slices.ContainsFunc(t.UsedBy, isDone)
	})
}

// awaitInvitation waits until an office whose key expect accepts dials this node.
func (ms *Members) awaitInvitation(ctx context.Context, expect func(mesh.KeyHash) error) (*join.Session, error) {
	l, err := ms.listenForJoins()
	if err != nil {
		return nil, err
	}
	defer l.Close()
	for {
		c, err := l.Accept(ctx)
		if err != nil {
			return nil, err
		}
		if expect(c.Key) == nil {
			return &join.Session{Conn: c, SetDeadline: c.SetDeadline, PeerKey: c.Key, Exporter: c.Exporter, From: meshAddress(c.Addr)}, nil
		}
		c.Close()
	}
}
