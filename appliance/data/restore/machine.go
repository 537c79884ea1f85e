package restore

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/takeover"
	"posthouse/appliance/data/backup"
	"posthouse/appliance/data/replicas"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// A replacement backs up its empty mailboxes within minutes, often under the name of the lost machine. The
// newest backup is therefore the right one only if it was made after the lost machine's was restored.

// chooseMachine returns the node ID of the replaced machine whose backup a request needs. If it needs none, or
// selects a machine itself, chooseMachine returns r.Office.
func (rs *Restorer) chooseMachine(ctx context.Context, r apitypes.RestoreRequest) (string, error) {
	machines, lost := rs.machinesFor(ctx, r)
	if _, err := mesh.ParseNodeID(r.Office); err == nil || len(machines) < 2 || len(lost) == 0 {
		return r.Office, nil
	}
	list := rs.listPoints(ctx, machines, r, r.From == "")
	points := list.points
	if r.AsOf != "" {
		points, _ = list.onOrBefore(r.AsOf, rs.Company.TimeZone())
	}
	if len(points) == 0 {
		return r.Office, nil // the restore reports this
	}
	newest := points[0]
	var pending, restored, absent []string
	for _, x := range lost {
		switch at, isPending := backup.RestoreOf(rs.Company.State(), x.ID); {
		case !isPending && !newest.at.Before(at), r.AsOf != "" && newest.at.Before(time.UnixMilli(int64(x.Admitted))):
		case !slices.ContainsFunc(points, func(p restorePoint) bool { return p.of == x.ID }):
			absent = append(absent, x.ID.String())
		case isPending:
			pending = append(pending, x.ID.String())
		default:
			restored = append(restored, x.ID.String())
		}
	}
	if len(pending) == 0 {
		pending = restored
	}
	switch {
	case len(pending) == 1:
		return pending[0], nil
	case len(pending) > 1:
		return "", apitypes.Errorf(apitypes.Usage, "backup.which",
			"Several replaced machines have a backup: %s.", apitypes.FormatList(pending)).
			WithNext("Specify a machine ID instead of the office name.")
	case len(absent) > 0 && (r.User == "" || len(list.unreachable) > 0): // if that backup is gone, users still need their newer mail
		return "", list.withUnreachable(apitypes.Errorf(apitypes.NotFound, "backup.none",
			"No backup of the replaced machine %s was found.", absent[0]).
			WithNext("Specify its backup folder, or select the newer backup by its machine ID, %s.", newest.of))
	}
	return r.Office, nil
}

// machinesFor returns the machines whose backups a request can mean, and those among them whose users were
// given empty mailboxes.
func (rs *Restorer) machinesFor(ctx context.Context, r apitypes.RestoreRequest) (machines []mesh.NodeID, lost []*domain.Node) {
	state := rs.Company.State()
	u, hasUser := state.Login(r.User)
	for _, deleted := range state.DeletedUsers(0) {
		if !hasUser && strings.EqualFold(deleted.Address, r.User) {
			u, hasUser = deleted, true
		}
	}
	if r.Office == "" && r.User == "" && r.From != "" {
		if _, only, err := rs.findFrom(ctx, r); err == nil { // otherwise the restore reports the error
			r.Office = only.Office
		}
	}
	for _, x := range state.Nodes() {
		if r.Office != "" && !strings.EqualFold(x.Name, r.Office) ||
			r.Office == "" && (!hasUser || x.ID != u.Home && !rs.isReplacedBy(x.ID, u.Home)) {
			continue
		}
		machines = append(machines, x.ID)
		if hasUser && (!slices.Contains(u.Before, x.ID) || r.Office == "" && u.OwnNode() == x.ID && !rs.startedEmpty(u)) {
			continue // the user was never there, or continued from a replica
		}
		if at, isPending := backup.RestoreOf(state, x.ID); !x.Member() && (isPending || !at.IsZero()) {
			lost = append(lost, x)
		}
	}
	return machines, lost
}

// startedEmpty reports whether a local mailbox has replaced a lost one and has not been restored. An unreadable mark
// counts as set, because a restore only adds what is missing.
func (rs *Restorer) startedEmpty(u *domain.User) bool {
	e, err := readEmptyStart(rs.Store.Rows(), u.Mailbox)
	return e != nil || err != nil
}

// needsBackup reports whether a recovery restores a user's mailbox here. Restoring any other would only bring back the mail
// that its user has deleted since the backup.
func (rs *Restorer) needsBackup(ctx context.Context, u *domain.User, src keptBackup) (bool, error) {
	if u.Home != rs.Offices.Self() {
		return rs.branchOnly(u.Home) && rs.isReplacedBy(src.of, u.Home), nil
	}
	if _, err := rs.EnsureMailbox(ctx, u.Mailbox); err != nil {
		return false, err
	}
	taken, err := takeover.LastFrom(rs.Store.Rows(), u.Mailbox, src.of)
	return rs.startedEmpty(u) || taken != nil && taken.AsOf < src.asOf().Add(-replicas.StaleMargin).Unix(), err
}

// isReplacedBy reports whether an office took over a lost machine's users or its name.
func (rs *Restorer) isReplacedBy(lost, by mesh.NodeID) bool {
	x, ok := rs.Company.State().Node(lost)
	return ok && (x.ReplacedBy == by || strings.EqualFold(x.Name, rs.Company.State().NodeName(by)))
}

// markRestored makes later restores use the replacement's own backups. A failure is only logged, because the
// mail is back and repeating the restore does no harm.
func (rs *Restorer) markRestored(ctx context.Context, lost mesh.NodeID) {
	if _, isPending := backup.RestoreOf(rs.Company.State(), lost); !isPending {
		return
	}
	if _, err := rs.Company.Propose(ctx, backup.MarkRestored(lost, rs.Company.Now())); err != nil {
		rs.Log.Warn("could not record the restore of a replaced machine", "node_id", lost.String(), "err", err)
	}
}

// releaseNewer lets a rolled-back office replace a backup that has been restored completely. A failure is only logged,
// because the office's alert remains.
func (rs *Restorer) releaseNewer(ctx context.Context, src keptBackup) {
	if x, ok := rs.Company.State().Node(src.of); !ok || !x.Member() {
		return
	}
	if err := rs.Backups.ReleaseNewer(ctx, src.of, latest(src.kept.At, src.changes.SentAt())); err != nil {
		rs.Log.Warn("could not tell an office that its backup was restored", "peer", src.kept.Office, "err", err)
	}
}

// selector returns the argument of the restore command that selects a backup.
func (rs *Restorer) selector(src keptBackup) string {
	return cmp.Or(backup.MachineOf(rs.Company.State(), src.of), src.kept.Office)
}
