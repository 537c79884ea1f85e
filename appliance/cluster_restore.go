package appliance

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/data/backup"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/identity"
)

// What an office puts into its backup, for an empty machine that takes its place, and what that
// machine does then. The way between is in moves/lostoffice.go.

// machine implements mailboxmove.Machine.
type machine struct{ n *Node }

// EncodeOffice is what the backup has of this office beside its mail; nil while there is no company.
func (m machine) EncodeOffice() ([]byte, error) {
	n := m.n
	e := n.elections.Election()
	self, known := n.state.Node(n.id)
	if e == nil || !known {
		return nil, nil
	}
	key, err := n.env.Files.Read(filepath.Join(n.cfg.DataDir, "node.key"))
	if err != nil {
		return nil, err
	}
	now := n.record.Get()
	rec := record{Version: now.Version, Node: n.id, BootCount: now.BootCount, Member: true, Domain: now.Domain, Host: self.Host,
		Restored: true}
	o := backup.Office{NodeKey: key, Lineages: e.State().Lineages}
	if o.NodeRecord, err = rec.encode(); err != nil {
		return nil, err
	}
	var state bytes.Buffer
	if _, err := n.state.Snapshot().WriteTo(&state); err != nil {
		return nil, err
	}
	o.State = state.Bytes()
	return o.Encode()
}

// IsEmpty implements mailboxmove.Machine: it reports whether this node does not belong to a company yet.
func (m machine) IsEmpty() bool { return !m.n.record.Get().Member && !m.n.state.Founded() }

// Restart implements mailboxmove.Machine: it makes Node.Run return a *RestartError, so that the
// process starts a new Node.
func (m machine) Restart() { m.n.life.Running.Fail(&RestartError{}) }

// CheckCanRestore implements mailboxmove.Machine: it returns an error if a backup of office cannot
// be restored onto this node, because the node has already been set up or its configuration sets a
// different host name.
func (m machine) CheckCanRestore(office *domain.Node) error {
	if phase := *m.n.peers.Phase.Load(); phase != mesh.Fresh {
		return apitypes.Errorf(apitypes.Conflict, "mesh.member",
			"An office can be restored only on a server that does not belong to a company (current state: %s).", phase)
	}
	if m.n.cfg.HasExplicitHost() && !strings.EqualFold(office.Host, m.n.cfg.Host) {
		return &apitypes.Error{Kind: apitypes.Conflict, Code: "backup.host",
			Text: fmt.Sprintf("The office in the backup has the host name %s, but this server's configuration has host = %q.", office.Host,
				m.n.cfg.Host),
			NextStep: "Set the old host name in the configuration, restart Posthouse, and run the command again."}
	}
	return nil
}

// CheckNotRunning implements mailboxmove.Machine: it returns an error if the office to be restored
// still responds at one of its old addresses.
func (m machine) CheckNotRunning(ctx context.Context, office *domain.Node) error {
	for _, at := range append(slices.Clone(office.Addresses), office.Host) {
		if _, code, err := m.n.members.joiner(false).Probe(ctx, at); err == nil && code == identity.KeyCode(office.Key) {
			return &apitypes.Error{Kind: apitypes.Conflict, Code: "backup.runs",
				Text: fmt.Sprintf("The office %s is still running at %s. An office must not run on two servers at once.", office.Name, at),
				NextStep: "To replace that server, first stop Posthouse on it permanently. To recover a user's missing mail, restore it there with " +
					"--user instead."}
		}
	}
	return nil
}

// ResumeAfterRestore does what a node owes others that has come back from a backup, before it serves:
// it gave out UIDs and sent mail after the backup was made, and has forgotten that. Offices
// that remember it find out more: see rollback.go.
func (r *recovery) ResumeAfterRestore(ctx context.Context) error {
	n := r.n
	if !n.record.Get().Restored {
		return nil
	}
	if err := n.queueAdmin.HoldOutbound(ctx); err != nil {
		return err
	}
	if err := errors.Join(n.store.Renew(ctx), n.rows.Renew(ctx)); err != nil {
		return err
	}
	// With others there it follows them; if all are lost, a person lets it lead.
	if len(n.state.Members()) == 1 {
		p, err := n.elections.Election().Promote(ctx)
		if err == nil {
			_, err = n.propose(ctx, &domain.Promote{Lineage: p.Lineage.ID, Generation: p.Lineage.Generation, Fork: p.Lineage.Fork})
		}
		if err != nil {
			return err
		}
	}
	n.log.Warn("this office was restored from a backup", "people", len(n.state.Users()), "offices", len(n.state.Members()))
	return n.record.Update(func(r *record) { r.Restored = false })
}
