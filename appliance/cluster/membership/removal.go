package membership

import (
	"context"
	"errors"
	"slices"
	"time"

	"posthouse/appliance/cluster/diskrules"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/placement"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// leaveLimit is how long a node may take to hand off its remaining data.
const leaveLimit = 20 * time.Second

// Handover is implemented and documented by backup.Handover.
type Handover interface {
	Collect(ctx context.Context, closing mesh.NodeID) error
	RemovalBlocker(ctx context.Context, closing mesh.NodeID) (string, error)
}

// RemoveNode waits for a node that hosts no mailboxes to hand off its remaining data, and then
// removes the node from the mesh. It implements api.RemoveNode.
func (ms *Members) RemoveNode(ctx context.Context, name string) error {
	return ms.remove(ctx, name, false)
}

// removeWithoutBackups implements api.RemoveNodeWithoutBackups.
func (ms *Members) removeWithoutBackups(ctx context.Context, name string) error {
	return ms.remove(ctx, name, true)
}

func (ms *Members) remove(ctx context.Context, name string, givesUpBackups bool) error {
	cl := ms.cl
	if err := cl.CheckCanAdminister(); err != nil {
		return err
	}
	x, err := cl.Company.NodeByName(name)
	if err != nil {
		return err
	}
	if err := diskrules.CheckRole(cl.state, x, false); err != nil {
		return err
	}
	if x.ID == cl.id() {
		others := cl.OtherCandidates()
		if len(others) == 0 {
			return apitypes.Errorf(apitypes.Unavailable, "node.alone", "No other master candidate is reachable.")
		}
		if _, hosted := cl.state.UserCount(x.ID); hosted == 0 && !givesUpBackups { // the other candidate may run 1.6
			if err := ms.Handover.Collect(ctx, x.ID); err != nil {
				return err
			}
		}
		err := ms.forwardRemoval(ctx, others[0], x, givesUpBackups)
		// The removal closes the connection before the response arrives.
		if _, isRefused := errors.AsType[*apitypes.Error](err); err != nil && !isRefused &&
			pollUntil(context.WithoutCancel(ctx), api.OfficeTimeout, cl.Peers.IsRevoked) {
			return nil
		}
		return err
	}
	heir := cl.id() // gets the mailboxes of deleted users
	if cl.state.IsRelay(heir) {
		if heir = 0; slices.ContainsFunc(cl.state.DeletedUsers(domain.TimeOf(cl.Now())), func(u *domain.User) bool { return u.Home == x.ID }) {
			return ms.removeAtOffice(ctx, x, givesUpBackups)
		}
	}
	if !cl.Peers.IsReachable(x.ID) {
		return apitypes.Errorf(apitypes.Unavailable, "node.away",
			"%s is unreachable and may still have queued mail, which must be delivered before you continue.", x.Name).
			WithNext("If the office is permanently lost, revoke its access: posthouse office revoke %s.", x.Name)
	}
	if left, err := api.Quarantine.Call(ctx, cl.Offices.APIClient(ctx, x)); err != nil {
		return err
	} else if len(left) > 0 {
		return apitypes.Errorf(apitypes.Conflict, "node.quarantine", "%s in quarantine at %s would be lost.",
			apitypes.Pluralize(len(left), "message", "messages"), x.Name).
			WithNext("Release any messages that are still needed (posthouse quarantine list), then run: posthouse quarantine remove "+
				"--all --office %s.", x.Name)
	}
	var who []string
	for _, u := range cl.state.Users() {
		if u.Home == x.ID {
			who = append(who, u.Address)
		}
	}
	if len(who) > 0 {
		return apitypes.Errorf(apitypes.Conflict, "node.home", "%s at %s: %s.",
			apitypes.Pluralize(len(who), "mailbox is still hosted", "mailboxes are still hosted"), x.Name, apitypes.FormatList(who)).
			WithNext("Move the mailboxes first: posthouse office remove %s --move-to OFFICE.", x.Name)
	}
	if err := cl.d.Moves.CollectDeleted(ctx, x); err != nil {
		return err
	}
	if !givesUpBackups {
		if err := ms.Handover.Collect(ctx, x.ID); err != nil {
			return err
		}
	}

	limited, cancel := context.WithTimeout(ctx, leaveLimit)
	defer cancel()
	for still := ""; ; {
		what, err := ms.removalBlocker(limited, x)
		if err == nil && what == "" && !givesUpBackups {
			what, err = ms.Handover.RemovalBlocker(limited, x.ID)
		}
		if err == nil && what == "" {
			if err := ms.withdraw(ctx, x); err != nil {
				return err
			}
			// Rehome assigns the deleted users to this office, which now has copies of their mailboxes.
			if _, err := cl.Propose(ctx, &domain.RevokeNode{Node: x.ID, Left: true, Rehome: heir}); err != nil {
				return err
			}
			cl.d.Moves.AdoptDeleted(ctx)
			return nil
		}
		if err == nil {
			still = "it still has " + what
		} else if still == "" {
			still = "it did not report whether it has any remaining data"
		}
		if !mesh.Sleep(limited, 200*time.Millisecond) {
			if _, err := cl.Ask(ctx, x.ID, Call{Method: callLeave}); err != nil {
				cl.Log.Warn("could not cancel the removal of an office; it rejects mail for one minute", "peer", x.Name, "err", err)
			}
			return apitypes.Errorf(apitypes.Unavailable, "node.queue", "%s cannot be removed yet: %s.", x.Name, still).
				WithNext("Try again when the office has handed off its remaining data; see posthouse queue list.")
		}
	}
}

// forwardRemoval has another candidate remove x.
func (ms *Members) forwardRemoval(ctx context.Context, to, x *domain.Node, givesUpBackups bool) error {
	const handoverLevel = 9 // an earlier release always gives up the backups
	return api.RemovalOf(givesUpBackups && to.Level >= handoverLevel).Do(ctx, ms.cl.Offices.APIClient(ctx, to), x.Name)
}

// removeAtOffice has another office remove x, because a relay server cannot take over the mailboxes of x's deleted users.
func (ms *Members) removeAtOffice(ctx context.Context, x *domain.Node, givesUpBackups bool) error {
	for _, other := range ms.cl.OtherCandidates() {
		if other.ID != x.ID && placement.CanKeepCopies(ms.cl.state, other) {
			return ms.forwardRemoval(ctx, other, x, givesUpBackups)
		}
	}
	return apitypes.Errorf(apitypes.Unavailable, "node.alone",
		"No other office that is a master candidate is running to host the mailboxes.").
		WithNext("Start one, or add an office as a master candidate.")
}

// removalBlocker asks x, and then every other reachable node, which data would be lost if x left.
func (ms *Members) removalBlocker(ctx context.Context, x *domain.Node) (string, error) {
	cl := ms.cl
	c := Call{Method: callLeave, Node: x.ID}
	if what, err := cl.Ask(ctx, x.ID, c); err != nil || len(what) > 0 {
		return string(what), err
	}
	for _, other := range cl.state.Members() {
		if other.ID == x.ID || !cl.Peers.IsReachable(other.ID) {
			continue
		}
		what, err := "", error(nil)
		if other.ID == cl.id() {
			what, err = cl.d.Parts.RemovalBlocker(ctx, x.ID)
		} else {
			var b []byte
			b, err = cl.Ask(ctx, other.ID, c)
			what = string(b)
		}
		if err != nil || what != "" {
			return what, err
		}
	}
	return "", nil
}
