package membership

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"posthouse/appliance/cluster/join"
	"posthouse/appliance/cluster/record"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/data/backup"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/identity"
)

// This file stores an office's identity in its backup, and resumes service on the empty machine to which that backup is
// restored. Package data/restore performs the restore.

// DescribeOffice returns the part of a backup that describes this office.
func (r *Recovery) DescribeOffice() (*backup.Office, error) {
	cl := r.cl
	e := cl.Elections.Election()
	self, known := cl.state.Node(cl.id())
	if e == nil || !known {
		return nil, errors.New("this office does not belong to a company yet")
	}
	key, err := cl.Env.Files.Read(cl.KeyFile())
	if err != nil {
		return nil, err
	}
	now := cl.Record.Get()
	rec := record.Record{Version: now.Version, Node: cl.id(), BootCount: now.BootCount, Member: true, Domain: now.Domain, Host: self.Host,
		Names: record.Names{Name: self.Name, CompanyHost: self.Host}, Restored: true}
	o := backup.Office{NodeKey: key, Lineages: e.State().Lineages}
	if o.NodeRecord, err = rec.Encode(); err != nil {
		return nil, err
	}
	var state bytes.Buffer
	if _, err := cl.state.Snapshot().WriteTo(&state); err != nil {
		return nil, err
	}
	o.State = state.Bytes()
	return &o, nil
}

// IsEmpty implements restore.Machine: it reports whether this node does not belong to a company yet.
func (r *Recovery) IsEmpty() bool { return !r.cl.Record.Get().Member && !r.cl.state.Founded() }

// Restart implements restore.Machine: it makes Node.Run return a *RestartError, so that the
// process starts a new Node.
func (r *Recovery) Restart() { r.cl.d.Restart(join.Intent{}) }

// CheckCanRestore implements restore.Machine: it returns an error if a backup of office cannot
// be restored onto this node, because the node has already been set up or its configuration sets a
// different host name.
func (r *Recovery) CheckCanRestore(office *domain.Node) error {
	if err := r.checkFresh(); err != nil {
		return err
	}
	if r.cl.Config.HasExplicitHost() && !matchesHost(r.cl.Config.Host, office.Host) {
		return apitypes.Errorf(apitypes.Conflict, "backup.host",
			"The office in the backup has the host name %s, but this server's configuration sets the host %q.", office.Host, r.cl.Config.Host).
			WithNext("Set the old host name in the configuration, restart Posthouse, and try again.")
	}
	return nil
}

func (r *Recovery) checkFresh() error {
	if phase := *r.cl.Peers.Phase.Load(); phase != mesh.Fresh {
		return apitypes.Errorf(apitypes.Conflict, "mesh.member",
			"An office can be restored only on a server that does not belong to a company (current state: %s).", phase)
	}
	return r.cl.Members.checkNotPending()
}

// matchesHost reports whether a configured host name is the company's, or the single label that it was completed from.
func matchesHost(configured, host string) bool {
	label, _, _ := strings.Cut(host, ".")
	return strings.EqualFold(configured, host) || strings.EqualFold(configured, label)
}

// CheckNotRunning implements restore.Machine: it returns an error if the office to be restored
// still responds at one of its old addresses.
func (r *Recovery) CheckNotRunning(ctx context.Context, office *domain.Node) error {
	for _, at := range append(slices.Clone(office.Addresses), office.Host) {
		if _, code, err := r.cl.Members.NewJoiner(join.Intent{}).Probe(ctx, at); err == nil && code == identity.KeyCode(office.Key) {
			return apitypes.Errorf(apitypes.Conflict, "backup.runs",
				"The office %s is still running at %s. An office must not run on two servers at once.", office.Name, at).
				WithNext("To replace that server, first stop Posthouse on it permanently. To recover a user's missing mail, restore only that user " +
					"there instead.")
		}
	}
	return nil
}

// Responds implements restore.Machine: it reports whether any other machine responds at an office's addresses.
func (r *Recovery) Responds(ctx context.Context, office *domain.Node) bool {
	return slices.ContainsFunc(append(slices.Clone(office.Addresses), office.Host), func(at string) bool {
		_, code, err := r.cl.Members.NewJoiner(join.Intent{}).Probe(ctx, at)
		return err == nil && code != identity.KeyCode(r.cl.Key.Hash())
	})
}

// IntroductionCommand implements restore.Machine: it returns the command that makes another member accept this node's key.
func (r *Recovery) IntroductionCommand() string {
	cl := r.cl
	at := cl.Config.Host
	if port := cl.Peers.MeshPort(cl.id()); port != join.DefaultPort {
		at = net.JoinHostPort(at, port)
	}
	return fmt.Sprintf("posthouse join %s --code %s", at, identity.KeyCode(cl.Key.Hash()))
}

// DisownMarksAfterRestore must be called before the link opens, so that no peer has seen a mark that it changes.
func (r *Recovery) DisownMarksAfterRestore(ctx context.Context) error {
	if !r.cl.Record.Get().Restored {
		return nil
	}
	return r.Trail.Disown(ctx)
}

// ResumeAfterRestore must be called before the node serves. It does nothing unless the node was restored from a backup.
// Such a node has forgotten the UIDs that it assigned and the mail that it sent after the backup was made. Other
// offices detect that too; see rollback.go.
func (r *Recovery) ResumeAfterRestore(ctx context.Context) error {
	cl := r.cl
	if !cl.Record.Get().Restored {
		return nil
	}
	if err := cl.d.Queue.HoldOutbound(ctx); err != nil {
		return err
	}
	epoch, _ := r.claimEpoch(ctx, 0) // a restore must not depend on a destination that accepts writes
	if err := errors.Join(cl.Store.Mail().RenewTo(ctx, epoch), cl.Store.Rows().Renew(ctx)); err != nil {
		return err
	}
	// A node with other members follows them. If they are all lost, an administrator promotes it. No branch follows a new key
	// before an administrator has accepted it there, so that promotion needs no confirmation here.
	hasNewKey := cl.d.Restores.IsRestoredAfterTheft() && len(cl.candidates()) == 1
	if len(cl.state.Members()) == 1 || hasNewKey {
		p, err := r.beginLineage(ctx, cl.Elections.Election())
		if err == nil {
			_, err = cl.Propose(ctx, &domain.Promote{Lineage: p.Lineage.ID, Generation: p.Lineage.Generation, Fork: p.Lineage.Fork})
		}
		if err != nil {
			return err
		}
	}
	cl.Log.Warn("this office was restored from a backup", "people", len(cl.state.Users()), "offices", len(cl.state.Members()))
	return cl.Record.Update(func(r *record.Record) { r.Restored = false })
}
