package appliance

import (
	"context"

	"posthouse/mesh"
)

// AwaitTakeover returns once a mailbox that a failover has assigned to this office is live. If the
// mailbox is still a read-only replica, AwaitTakeover performs the takeover itself. It does nothing for
// a mailbox that is hosted elsewhere or already live. It must not be called from a Part.OnTakeover
// hook.
func (s store) AwaitTakeover(ctx context.Context, m mesh.MailboxID) error {
	if home, version, ok := s.n.state.Home(m); ok && home == s.n.id {
		return s.n.mailboxes.Moves.CompleteArrival(ctx, m, version)
	}
	return nil
}
