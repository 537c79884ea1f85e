package appliance

import (
	"context"
	"time"

	"posthouse/mesh/domain"
	"posthouse/mesh/identity"
)

// keyring is this node's key for what the domain state holds sealed.
func (n *Node) keyring() identity.Keyring { return identity.Keyring{Key: n.key, Node: n.id} }

// SecretsPart has passwords sealed to the nodes that may read them.
func (el *elections) SecretsPart() Part {
	return Part{
		Name: "secrets",
		OnChange: func(c domain.Change) {
			if c.Parts&(domain.Nodes|domain.Users|domain.Admins|domain.Secrets) != 0 {
				poke(el.reseal)
			}
		},
		Run: []func(context.Context) error{el.keepSealed},
	}
}

// keepSealed puts right what is sealed to the wrong nodes, as far as this node
// is the one to do it. The command that changed a home or the candidates mostly
// did so itself; what is left is: more users than go into one command, commands
// that were under way together, and a mesh that was promoted on a node which
// could not open everything.
func (el *elections) keepSealed(ctx context.Context) error {
	n := el.n
	actor := "posthouse on " + n.cfg.Name
	for {
		var again <-chan time.Time
		if e := n.elections.Election(); e != nil {
			if master := e.State().Master; master != 0 {
				r, err := n.state.Mend(master)
				if err == nil && r != nil {
					_, err = n.proposeAs(ctx, actor, r)
					again = time.After(time.Second) // there may be more
				}
				if err != nil && ctx.Err() == nil {
					n.logger("secrets").Warn("could not reseal secrets", "err", err)
					again = time.After(10 * time.Second)
				}
			}
		}
		select {
		case <-el.reseal:
		case <-again:
		case <-ctx.Done():
			return nil
		}
	}
}
