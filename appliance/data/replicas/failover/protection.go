package failover

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/placement"
	"posthouse/appliance/data/backup"
	"posthouse/appliance/data/replicas"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

const (
	// totalsAgePerOffice is how long the offices' totals are reused, for each office. It keeps the traffic of a polling
	// page the same for any number of offices.
	totalsAgePerOffice = 6 * time.Second
	// totalsTimeout keeps a page quick while an office has just stopped responding.
	totalsTimeout = 2 * time.Second
)

// totals holds the offices' responses to api.OfficeCopies. It is not modified.
type totals struct {
	at time.Time
	// situation describes what makes the totals obsolete at once: the offices that are down, the drills and the settings.
	situation string
	offices   map[string]apitypes.OfficeCopies
}

// hasBackupKeeperOf reports whether the office that would store the backup of x has responded.
func (t *totals) hasBackupKeeperOf(state *domain.Machine, x *domain.Node) bool {
	keeper, exists := backup.OfficeKeeperOf(state, x.ID)
	if !exists {
		return false
	}
	_, hasResponded := t.offices[keeper.Name]
	return hasResponded
}

// describeCopies implements api.OfficeCopies.
func (s *Service) describeCopies(ctx context.Context) (c apitypes.OfficeCopies, err error) {
	if err := s.Lifecycle.CheckStarted(); err != nil {
		return c, err
	}
	seen := map[replicas.State]bool{}
	for _, r := range s.Replicator.Outgoing() {
		c.Own.Mailboxes++
		if seen[r.State] = true; r.IsComplete && !r.IsDamaged {
			c.Own.LagSeconds = max(c.Own.LagSeconds, seconds(r.Lag))
		} else {
			c.Own.Incomplete++
		}
	}
	switch {
	case seen[replicas.Diverged]:
		c.Own.Replicas = apitypes.ReplicasDiverged
	case seen[replicas.NoRoom]:
		c.Own.Replicas = apitypes.ReplicasNoRoom
	case c.Own.Incomplete > 0:
		c.Own.Replicas = apitypes.ReplicasCopying
	default:
		c.Own.Replicas = apitypes.ReplicasReplicating
	}
	backups, err := s.BackupStatus(ctx)
	c.Own.BackupAt = backups.At
	c.Own.IsBackupUnknown = backups.IsUnknown
	c.Own.IsBackupMissing = backups.IsMissing
	c.Own.BackupTo = backups.To
	c.Own.NewBytes = backups.NewBytes
	c.Own.Continuous = backups.Continuous
	c.Bucket = backups.Bucket
	state := s.Company.State()
	stored := map[mesh.NodeID]*apitypes.StoredCopies{}
	down := map[mesh.NodeID]bool{}
	for _, x := range state.Members() {
		stored[x.ID] = &apitypes.StoredCopies{Office: x.Name}
		down[x.ID] = s.isDown(x)
	}
	for _, r := range s.Replicator.Stored() {
		if u, ok := state.UserByMailbox(r.Mailbox); ok && u.Deleted == 0 && r.IsComplete && down[u.Home] {
			stored[u.Home].Replicas++
			stored[u.Home].AgeSeconds = max(stored[u.Home].AgeSeconds, seconds(r.Age))
		}
	}
	for _, b := range backups.Stored { // also of offices that are up, because the caller may not reach them
		if d := stored[b.Node]; d != nil && b.At.After(d.BackupAt) {
			d.BackupAt = b.At
			d.ContinuousAt = b.ContinuousAt
		}
	}
	for d := range maps.Values(stored) {
		if d.Replicas > 0 || !d.BackupAt.IsZero() {
			c.Stored = append(c.Stored, *d)
		}
	}
	return c, err
}

// backupCheckedAt returns the time of the last drill at an office's destination, which is another office or a folder there,
// if the drill found backups and all were intact. Only master candidates have the reports of other offices.
func (s *Service) backupCheckedAt(office mesh.NodeID, destination string) time.Time {
	keeper := office
	if x, ok := s.Company.State().NodeByName(destination); ok {
		keeper = x.ID
	}
	if d := s.reportOf(keeper).Drill; d != nil && d.BackupFiles > 0 && d.DamagedBackups == 0 {
		return d.At
	}
	return time.Time{}
}

// currentTotals returns the cached totals, or asks the offices if they are obsolete.
func (s *Service) currentTotals(ctx context.Context) (*totals, error) {
	state := s.Company.State()
	members := state.Members()
	t := &totals{at: time.Now(), situation: fmt.Sprint(replicas.IsEnabled(state), s.HasBackups()), offices: map[string]apitypes.OfficeCopies{}}
	isSettling := false
	for _, x := range members {
		t.situation += fmt.Sprint(" ", x.ID, s.isDown(x))
		if d := s.reportOf(x.ID).Drill; d != nil {
			t.situation += d.At.String()
		}
		m, _ := s.Offices.View().Member(x.ID)
		isSettling = isSettling || s.isDown(x) && s.Now().Sub(m.Since) < 15*time.Second
	}
	t.situation += fmt.Sprint(isSettling) // the offices that store its copies may notice an outage later than this one
	if old := s.totals.Load(); old != nil && old.situation == t.situation &&
		time.Since(old.at) < totalsAgePerOffice*time.Duration(len(members)) {
		return old, nil
	}
	_, err := api.CallAll(ctx, s.Offices, totalsTimeout, api.OfficeCopies.Call, s.describeCopies,
		func(office string, c apitypes.OfficeCopies) { t.offices[office] = c })
	if err == nil && ctx.Err() == nil {
		s.totals.Store(t)
	}
	return t, err
}

// describeProtection implements api.Protection.
func (s *Service) describeProtection(ctx context.Context) (apitypes.Protection, error) {
	state := s.Company.State()
	t := new(totals)
	if replicas.IsEnabled(state) || s.HasBackups() {
		var err error
		if t, err = s.currentTotals(ctx); err != nil {
			return apitypes.Protection{}, err
		}
	}
	out := apitypes.Protection{HasBackups: s.HasBackups() && api.IsAllowed(apitypes.ActorFromContext(ctx).Role, api.Backup)}
	if url := backup.BucketURL(state); url != "" && out.HasBackups {
		out.Bucket = &apitypes.BucketStatus{URL: url}
	}
	folder := backup.DestinationOf(state).Folder
	for _, x := range placement.Offices(state) {
		if x.ID != s.Offices.Self() && s.Company.CheckCanAdminister() != nil {
			continue
		}
		own, hasResponded := t.offices[x.Name]
		p := apitypes.OfficeProtection{Office: x.Name, Replicas: own.Own.Replicas, Mailboxes: max(own.Own.Mailboxes, 0),
			Incomplete: max(own.Own.Incomplete, 0), LagSeconds: max(own.Own.LagSeconds, 0), BackupAt: own.Own.BackupAt,
			BackupTo: shorten(own.Own.BackupTo), IsBackupMissing: own.Own.IsBackupMissing, NewBytes: max(own.Own.NewBytes, 0)}
		if c := own.Own.Continuous; c != nil {
			p.Continuous = &apitypes.ContinuousBackup{
				To:           shorten(c.To),
				BehindSince:  c.BehindSince,
				WaitingBytes: max(c.WaitingBytes, 0),
				Error:        shorten(c.Error),
			}
		}
		p.HasNoCopy = s.copiesOf(x) != hasCopy
		p.IsRiskAccepted = isRiskAccepted(state, x.ID)
		if own.Bucket != nil && out.Bucket != nil && x.Candidate() {
			out.Bucket = own.Bucket
		}
		place := replicas.PlacementOf(state, x.ID).Office
		if !hasResponded {
			_, p.Mailboxes = state.UserCount(x.ID)
			s.addStored(&p, t)

			_, hasKeeperResponded := t.offices[state.NodeName(place)]
			p.IsReplicaUnknown = replicas.IsEnabled(state) && place != 0 && !hasKeeperResponded && p.ReplicatedUntil.IsZero()
		}
		if p.BackupTo != "" {
			p.BackupCheckedAt = s.backupCheckedAt(x.ID, p.BackupTo)
		}
		if out.HasBackups && p.BackupAt.IsZero() {
			p.IsBackupUnknown = own.Own.IsBackupUnknown || !hasResponded && !t.hasBackupKeeperOf(state, x)
		}
		switch {
		case !replicas.IsEnabled(state):
			p.Replicas, p.Incomplete = apitypes.ReplicasOff, p.Mailboxes
		case s.isDown(x):
			p.Replicas = apitypes.ReplicasHomeDown
		case !slices.Contains([]apitypes.ReplicaState{apitypes.ReplicasDiverged, apitypes.ReplicasNoRoom, apitypes.ReplicasCopying,
			apitypes.ReplicasReplicating}, p.Replicas):
			p.Replicas, p.Incomplete = apitypes.ReplicasUnknown, 0
		case place == 0:
			p.Replicas = apitypes.ReplicasUnplaced
		case !s.Offices.IsReachable(place):
			p.Replicas = apitypes.ReplicasInterrupted
		}
		r := s.reportOf(x.ID)
		if r.Drill != nil {
			p.VerifiedAt = r.Drill.VerifiedAt
		}
		if p.IsBackupLocal = folder != "" && r.LocalFolder == folder; !out.HasBackups {
			p.BackupAt, p.IsBackupLocal = time.Time{}, false
			p.BackupTo, p.BackupCheckedAt = "", time.Time{}
			p.IsBackupMissing, p.NewBytes, p.Continuous = false, 0, nil
		}
		out.Offices = append(out.Offices, p)
	}
	return out, nil
}

// addStored describes the copies of an office that did not respond, from what the master candidates store.
func (s *Service) addStored(p *apitypes.OfficeProtection, t *totals) {
	p.Incomplete = p.Mailboxes
	for name, c := range t.offices {
		keeper, ok := s.Company.State().NodeByName(name)
		i := slices.IndexFunc(c.Stored, func(d apitypes.StoredCopies) bool { return d.Office == p.Office })
		if !ok || i < 0 {
			continue
		}
		d := c.Stored[i]
		if lacking := max(p.Mailboxes-d.Replicas, 0); lacking < p.Incomplete && keeper.Candidate() { // see survey.add
			p.Incomplete, p.ReplicatedUntil = lacking, s.Now().Add(-time.Since(t.at)-time.Duration(d.AgeSeconds)*time.Second)
		}
		if d.BackupAt.After(p.BackupAt) {
			p.BackupAt, p.BackupTo = d.BackupAt, name
		}
		if d.ContinuousAt.After(p.BackupAt) {
			p.Continuous = &apitypes.ContinuousBackup{To: name, BehindSince: d.ContinuousAt}
		}
	}
}
