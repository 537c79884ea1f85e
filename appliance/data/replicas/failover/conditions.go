package failover

import (
	"slices"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/diskstate"
	"posthouse/appliance/core/metrics"
	"posthouse/appliance/core/placement"
	"posthouse/appliance/data/copyrate"
	"posthouse/appliance/data/replicas"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// maxLag is the lag above which administrators are warned.
const maxLag = time.Hour

func (s *Service) conditions(_ time.Time, add func(alerts.Condition)) {
	state := s.Company.State()
	if !replicas.IsEnabled(state) || s.Lifecycle.CheckStarted() != nil {
		return
	}
	s.ownConditions(add)
	s.deletedConditions(add)
	if s.Company.CheckCanAdminister() == nil {
		s.failoverConditions(add)
		s.automaticConditions(add)
	}
}

// ownConditions reports the problems with the replicas of this office's mailboxes.
func (s *Service) ownConditions(add func(alerts.Condition)) {
	state, self, name := s.Company.State(), s.Offices.Self(), s.Offices.Name()
	// Damaged backups have their own alert.
	if d := s.reportOf(self).Drill; d != nil && len(d.Problems) > max(d.DamagedBackups, 0) {
		add(alerts.Warningf(alerts.ReplicaDrillFailed, "", "The last replica drill found problems. %s", d.Problems[0]).
			WithNext("Fix the cause, then repeat the drill: posthouse replica verify.").WithSince(d.At))
	}
	if _, hosted := state.UserCount(self); hosted == 0 {
		return
	}
	place := replicas.PlacementOf(state, self).Office
	switch {
	case len(placement.Offices(state)) < 2: // copyConditions reports what is at risk
		return
	case !hasOtherCandidate(state, self):
		c := alerts.Noticef(alerts.ReplicaUnplaced, "",
			"The users at the office %s have no replica, because there is no other master candidate.", name).
			WithNext("Add an office as a master candidate.")
		if slices.ContainsFunc(state.Members(), func(x *domain.Node) bool { return x.ID != self && !x.Candidate() }) {
			c = c.WithNext("Make another office a master candidate: posthouse office set OFFICE --candidate.")
		}
		add(c)
		return
	case place == 0 || replicas.IsLost(state, place):
		add(alerts.Warningf(alerts.ReplicaUnplaced, "",
			"The mailboxes at the office %s are not replicated, "+
				"because no other master candidate with enough disk space is available.",
			name).
			WithNext("Check the other master candidates and their free disk space. Replication resumes automatically."))
		return
	}
	var diverged []string
	var hasNoRoom bool
	var lag time.Duration
	for _, r := range s.Replicator.Outgoing() {
		switch {
		case r.State == replicas.Diverged && s.isDeleted(r.Mailbox): // see deletedConditions
		case r.State == replicas.Diverged:
			diverged = append(diverged, s.addressOf(r.Mailbox))
		case r.State == replicas.NoRoom:
			hasNoRoom = true
		case r.State != replicas.Copying || r.Error != "": // a first copy that makes progress may take days
			lag = max(lag, r.Lag)
		}
	}
	at := state.NodeName(place)
	if len(diverged) > 0 {
		slices.Sort(diverged)
		add(alerts.Warningf(alerts.ReplicaDiverged, "",
			"Replication has stopped for %s: the replicas at the office %s may contain mail that is missing from the "+
				"mailboxes, as can happen after a restore.",
			apitypes.FormatList(diverged), at).
			WithNext("To keep that mail, run: posthouse recover %s. To delete it, run: posthouse replica reset %s.", name, name))
	}
	if hasNoRoom {
		add(alerts.Warningf(alerts.ReplicaNoSpace, "", "The replicas of %s are not updated, because %s lacks disk space.", name, at).
			WithNext("Free up disk space at %s, or choose another office: posthouse replica set %s --to OFFICE.", at, name))
	}
	if m, _ := s.Offices.View().Member(place); lag > maxLag && !m.Maintenance {
		c := alerts.Warningf(alerts.ReplicaLagging, "", "The replicas of %s at the office %s are %s behind.", name, at, formatLag(lag)).
			WithNext("Check the connection between the two offices. For details, see posthouse replica status.")
		if limit := copyrate.Between(s.Company, self, place); limit > 0 && s.Offices.IsReachable(place) {
			c = c.WithNext("Copies between the two offices are limited to %s. If the replicas do not catch up, raise the copy limit.",
				apitypes.FormatBitRate(limit))
		}
		add(c)
	}
}

func (s *Service) isDeleted(m mesh.MailboxID) bool {
	u, ok := s.Company.State().UserByMailbox(m)
	return ok && u.Deleted != 0
}

// deletedConditions reports the diverged replicas of this office's deleted users, which can be neither recovered nor reset.
func (s *Service) deletedConditions(add func(alerts.Condition)) {
	var deleted []string
	for _, r := range s.Replicator.Outgoing() {
		if r.State == replicas.Diverged && s.isDeleted(r.Mailbox) {
			deleted = append(deleted, s.addressOf(r.Mailbox))
		}
	}
	name := s.Offices.Name()
	if len(deleted) > 0 {
		slices.Sort(deleted)
		add(alerts.Noticef(alerts.ReplicaDiverged, "deleted",
			"The replicas of these deleted users may contain mail that is missing from their mailboxes: %s.", apitypes.FormatList(deleted)).
			WithNext("To keep that mail, restore the users and then recover the office %s. Otherwise it is removed with their mailboxes.", name))
	}
}

// failoverConditions offers the failover of offices that are down, and the way back once they return.
func (s *Service) failoverConditions(add func(alerts.Condition)) {
	state := s.Company.State()
	waiting, away := map[mesh.NodeID]int{}, map[mesh.NodeID]int{}
	for _, u := range state.Users() {
		if !isRoom(u) {
			waiting[u.Home]++
		}
		if office := state.OfficeOf(u); office != u.Home {
			away[office]++
		}
	}
	for _, x := range state.Nodes() {
		place := replicas.PlacementOf(state, x.ID).Office
		switch {
		case !s.isDown(x) && away[x.ID] > 0:
			add(alerts.Noticef(alerts.OfficeReturned, x.Name,
				"%s is running again. Still hosted at other offices since the failover: %s.", x.Name, countMailboxes(away[x.ID])).
				WithNext("To move the users back, run: posthouse recover %s.", x.Name))
		case diskstate.IsLocked(s.Host, x.ID): // its own alert says how to unlock it, which loses no mail
		case waiting[x.ID] > 0 && place != 0 && !replicas.IsLost(state, x.ID) && s.isDown(x) && s.Offices.IsReachable(place):
			add(offerFailover(x, state.NodeName(place)))
		}
	}
}

func offerFailover(x *domain.Node, at string) alerts.Condition {
	return alerts.Noticef(alerts.FailoverAvailable, x.Name, "%s is unreachable. The office's replicas are stored at %s.", x.Name, at).
		WithNext("If the office is lost, recover it: posthouse recover %s.", x.Name)
}

// Metrics returns the monitoring metrics for this office's replicas, or nil while the office is starting.
func (s *Service) Metrics() []metrics.Metric {
	if s.Lifecycle.CheckStarted() != nil {
		return nil
	}
	var lag, age time.Duration
	var incomplete, bytes int64
	for _, r := range s.Replicator.Outgoing() {
		if r.IsComplete {
			lag = max(lag, r.Lag)
		} else if replicas.IsEnabled(s.Company.State()) {
			incomplete++
		}
	}
	for _, r := range s.Replicator.Stored() {
		if bytes += r.Bytes; r.IsComplete {
			age = max(age, r.Age)
		}
	}
	return []metrics.Metric{
		{Name: "replica_lag_seconds", Help: "Largest lag of the complete replicas of this node's mailboxes.", IsGauge: true,
			Value: lag.Seconds()},
		{Name: "replica_incomplete_mailboxes", Help: "Mailboxes on this node without a complete replica, while replicas are on.", IsGauge: true,
			Value: float64(incomplete)},
		{Name: "replica_stored_age_seconds", Help: "Age of the oldest complete replica stored on this node.", IsGauge: true,
			Value: age.Seconds()},
		{Name: "replica_stored_bytes", Help: "Size of the replicas stored on this node.", IsGauge: true, Value: float64(bytes)},
	}
}
