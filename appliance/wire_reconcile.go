package appliance

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"posthouse/appliance/cluster/reconcile"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/monitor/alerts"
	"posthouse/appliance/users/ldapsync"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/election"
)

func newReconciler(n *Node) *reconcile.Reconciler {
	name := filepath.Join(n.cfg.DataDir, "reunion.json")
	return reconcile.New(reconcile.Deps{
		State: n.state, Self: func() mesh.NodeID { return n.id }, Logger: n.logger("reunion"),
		LoadPending: func() ([]byte, error) { return n.env.Files.Read(name) },
		SavePending: func(b []byte) error { return n.env.Files.Write(name, b, 0o600) },
		Lineage: func() mesh.ID {
			if e := n.elections.Election(); e != nil {
				return e.State().Authority.Lineage
			}
			return mesh.ID{}
		},
		WaitUntilCaughtUp: n.elections.WaitUntilCaughtUp, OnReapplied: n.elections.settled,
		Propose: func(ctx context.Context, c *domain.Command) error {
			c.Actor = "posthouse on " + n.cfg.Name
			if b, ok := c.Body.(*domain.CreateUser); ok {
				ldapsync.UnlinkDuplicate(&b.User, n.state.Users())
			}
			r, err := n.proposeCommand(ctx, c)
			return cmp.Or(r.Err(), err)
		},
	})
}

// reconcilePart has the people of a side that was given up made again.
func reconcilePart(n *Node) Part {
	return Part{
		Name: "reunion",
		RegisterData: func() {
			if err := n.reconciler.Open(); err != nil {
				n.logger("reunion").Error("users created before another office was promoted may have to be created again", "err", err)
			}
		},
		OnChange:   func(domain.Change) { n.reconciler.NotifyChanged() },
		Conditions: func(_ time.Time, add func(alerts.Condition)) { reunionConditions(n, add) },
		Run:        []func(context.Context) error{n.reconciler.Run},
	}
}

// settled takes commands that hold again off the list of those that were discarded.
func (el *elections) settled(ctx context.Context, commands []mesh.ID) error {
	e := el.Election()
	if e == nil || len(commands) == 0 {
		return nil
	}
	return e.ChangeForked(ctx, func(all []election.Command) []election.Command {
		return slices.DeleteFunc(all, func(c election.Command) bool { return slices.Contains(commands, c.ID) })
	})
}

// reunionConditions name people who cannot come back yet, and the addresses that those who
// came back could not have again.
func reunionConditions(n *Node, add func(alerts.Condition)) {
	if all := n.reconciler.StrandedAddresses(); len(all) > 0 {
		add(alerts.Condition{Name: alerts.UsersMissing, Subject: n.cfg.Name, Severity: alerts.SeverityWarning, Since: n.now(),
			Text: fmt.Sprintf("Users missing since another office was promoted manually: %s. Their mail is still stored at %s.",
				apitypes.FormatList(all), n.cfg.Name),
			NextStep: fmt.Sprintf("Start the server at each office that is still shut down. "+
				"If that does not restore the users, run: posthouse node set %s --can-lead.", n.cfg.Name)})
	}
	for _, t := range n.reconciler.Conflicts() {
		u, ok := n.state.UserByMailbox(t.Mailbox)
		if !ok {
			continue
		}
		add(alerts.Condition{Name: alerts.AddressTaken, Subject: t.Address, Severity: alerts.SeverityWarning, Since: n.now(),
			Text: fmt.Sprintf("%s was assigned to another user while the offices were disconnected. "+
				"The user who had this address at the office %s now has the address %s. No mail was lost.",
				t.Address, n.nodeName(u.Home), u.Address),
			NextStep: fmt.Sprintf("Notify the user. To choose a different address, run: posthouse user rename %s NEW. "+
				"When you are done, run: posthouse mesh forked --done.",
				u.Address)})
	}
}
