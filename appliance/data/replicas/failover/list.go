package failover

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/placement"
	"posthouse/appliance/data/replicas"
	"posthouse/appliance/users/accounts"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// list implements api.Replicas.
func (s *Service) list(ctx context.Context) (apitypes.Replicas, error) {
	v, err := s.survey(ctx)
	if err != nil {
		return apitypes.Replicas{}, err
	}
	state := s.Company.State()
	list := apitypes.Replicas{On: replicas.IsEnabled(state), Offices: []apitypes.ReplicaStatus{}}
	for _, x := range homes(state) {
		if !state.IsRelay(x.ID) && (x.ID == s.Offices.Self() || s.Company.CheckCanAdminister() == nil) {
			list.Offices = append(list.Offices, s.statusOf(x, v))
		}
	}
	slices.SortStableFunc(list.Offices, func(a, b apitypes.ReplicaStatus) int { return strings.Compare(a.Office, b.Office) })
	return list, nil
}

// statusOf describes the replicas of an office's mailboxes. It uses the office's own view if the office
// responded, and otherwise that of the offices that store the replicas.
func (s *Service) statusOf(x *domain.Node, v *survey) apitypes.ReplicaStatus {
	state := s.Company.State()
	users, home := hostedAt(state, x.ID), v.offices[x.ID]
	st := apitypes.ReplicaStatus{Office: x.Name, State: apitypes.ReplicasOff, Mailboxes: len(users), Drill: s.reportOf(x.ID).Drill,
		FailedOver: addresses(failedOverFrom(state, x.ID))}
	st.HasNoCopy, st.IsRiskAccepted = s.copiesOf(x) != hasCopy, isRiskAccepted(state, x.ID)
	outgoing := map[mesh.MailboxID]apitypes.OutgoingReplica{}
	if home != nil {
		st.Drill, st.DrillProgress = bounded(home.Drill), home.DrillProgress
		st.Waiting = home.Waiting
		for _, r := range home.Outgoing {
			outgoing[r.Mailbox] = r
		}
	}
	if !replicas.IsEnabled(state) {
		st.Summary = "Replicas are off."
		return st
	}
	place := replicas.PlacementOf(state, x.ID)
	st.AutoFailoverSeconds = seconds(AutomaticDelay(state, x.ID))
	if place.Office != 0 {
		st.At, st.IsChosen = state.NodeName(place.Office), place.IsChosen
	}
	isReachable := s.Offices.IsReachable(place.Office)
	var (
		protected          protection
		hasNoRoom, isFirst bool
	)
	for _, u := range users {
		out, stored := outgoing[u.Mailbox], v.complete(u)
		switch {
		case out.IsDamaged:
			st.Incomplete = append(st.Incomplete, u.Address)
		case out.IsComplete && isReachable:
			protected.add(u, st.At, out.Lag)
		case len(stored) > 0:
			protected.add(u, stored[0].office.Name, stored[0].Age)
		case out.IsComplete: // but at an office that is unreachable
			protected.lag = max(protected.lag, out.Lag)
		default:
			st.Incomplete = append(st.Incomplete, u.Address)
		}
		if out.State == string(replicas.Diverged) || len(v.diverged(u)) > 0 {
			st.Diverged = append(st.Diverged, u.Address)
		}
		if !out.IsComplete {
			isFirst = true
			st.CopiedBytes, st.TotalBytes = st.CopiedBytes+out.SentBytes, st.TotalBytes+out.TotalBytes
		}
		hasNoRoom = hasNoRoom || out.State == string(replicas.NoRoom)
		st.Error = cmp.Or(st.Error, shorten(out.Error))
	}
	st.LagSeconds, st.StoredBytes = seconds(protected.lag), v.storedBytes(users, 0)
	switch {
	case s.isDown(x):
		st.State = apitypes.ReplicasHomeDown
	case home == nil:
		st.State = apitypes.ReplicasUnknown
	case len(st.Diverged) > 0:
		st.State = apitypes.ReplicasDiverged
	case place.Office == 0:
		st.State = apitypes.ReplicasUnplaced
	case !isReachable:
		st.State = apitypes.ReplicasInterrupted
	case hasNoRoom:
		st.State = apitypes.ReplicasNoRoom
	case isFirst:
		st.State = apitypes.ReplicasCopying
		if p := home.FirstCopy; p != nil {
			p.CopiedBytes = max(p.CopiedBytes, v.storedBytes(users, place.Office)) // the home forgets what it sent before a restart
			st.FirstCopy = p.WithEstimate()
		}
	default:
		st.State = apitypes.ReplicasReplicating
	}
	st.CanFailOver = s.Company.CheckCanAdminister() == nil && s.newPlan(x, v).hasWork()
	st.Summary = s.summarize(x, &st, protected)
	return st
}

// protection describes the users who would continue elsewhere if their office were lost.
type protection struct {
	users   int      // including shared mailboxes and mailing lists
	people  int      // the users as the other pages count them
	offices []string // sorted
	lag     time.Duration
}

func (p *protection) add(u *domain.User, office string, lag time.Duration) {
	p.lag = max(p.lag, lag)
	if isRoom(u) {
		return
	}
	p.users++
	if accounts.IsEmployed(u) {
		p.people++
	}
	if i, found := slices.BinarySearch(p.offices, office); !found {
		p.offices = slices.Insert(p.offices, i, office)
	}
}

// summarize says what would happen if an office were lost now, and when that was last verified.
func (s *Service) summarize(x *domain.Node, st *apitypes.ReplicaStatus, p protection) string {
	state := s.Company.State()
	name, users, at := state.OfficeDisplayName(x.Name), countUsers(cmp.Or(p.people, p.users)), apitypes.FormatList(p.offices)
	var text string
	switch {
	case st.Mailboxes == 0:
		text = fmt.Sprintf("%s hosts no mailboxes.", name)
	case st.State == apitypes.ReplicasHomeDown && p.users > 0:
		text = fmt.Sprintf("%s is unreachable. %s would fail over to %s, using replicas that are %s old.", name, users, at,
			formatLag(p.lag))
	case st.State == apitypes.ReplicasHomeDown:
		text = fmt.Sprintf("%s is unreachable, and no reachable office has a replica for its remaining users.", name)
	case st.State == apitypes.ReplicasDiverged:
		return fmt.Sprintf("Some mailboxes at the office %s and their replicas have diverged, so each may have mail that the other lacks.", name)
	case p.users > 0 && p.lag == 0 && (st.Waiting == nil || st.Waiting.Total() > 0):
		text = fmt.Sprintf("If %s were lost now, %s would fail over to %s with all stored mail.", name, users, at)
	case p.users > 0 && p.lag == 0:
		text = fmt.Sprintf("If %s were lost now, %s would fail over to %s and no mail would be missing.", name, users, at)
	case p.users > 0:
		text = fmt.Sprintf("If %s were lost now, %s would fail over to %s and %s of mail would be missing.", name, users, at, formatLag(p.lag))
	case !hasOtherCandidate(state, x.ID):
		return fmt.Sprintf("The users at the office %s have no replica, because there is no other master candidate.", name)
	case st.State == apitypes.ReplicasInterrupted:
		text = fmt.Sprintf("If %s were lost now, its users could not fail over to another office, because %s is unreachable.", name, st.At)
	default:
		text = fmt.Sprintf("If %s were lost now, none of its users could fail over to another office.", name)
	}
	if len(st.Incomplete) > 0 && p.users > 0 {
		text += " " + fmt.Sprintf("Mailboxes without a complete replica: %s.", apitypes.FormatList(st.Incomplete))
	}
	switch {
	case st.Waiting != nil && st.Waiting.Total() > 0:
		text += " " + fmt.Sprintf("In its queue and quarantine, there is no second copy of %s.",
			apitypes.Pluralize(st.Waiting.Total(), "message", "messages"))
	case st.Waiting == nil && p.users > 0 && st.State != apitypes.ReplicasHomeDown:
		text += " " + "Its queue and quarantine have no replica, and their size is unknown."
	}
	switch {
	case st.Mailboxes == 0:
		return text
	case st.Drill == nil || st.Drill.VerifiedAt.IsZero():
		return text + " Not verified yet."
	}
	return text + " " + fmt.Sprintf("Last verified on %s.", formatDay(st.Drill.VerifiedAt, s.Company.Now()))
}

// seconds rounds up, so that a replica that lacks anything is never shown as current.
func seconds(d time.Duration) int64 { return int64((d + time.Second - 1) / time.Second) }

func formatLag(d time.Duration) string {
	return apitypes.FormatDuration(time.Duration(seconds(d)) * time.Second)
}

// formatDay returns a date in now's time zone, with its year if that is not the current one.
func formatDay(t, now time.Time) string {
	if t = t.In(now.Location()); t.Year() != now.Year() {
		return t.Format("2 January 2006")
	}
	return t.Format("2 January")
}

func isRoom(u *domain.User) bool {
	_, is := accounts.RoomOf(u)
	return is
}

func hasOtherCandidate(state *domain.Machine, office mesh.NodeID) bool {
	return slices.ContainsFunc(state.Members(), func(x *domain.Node) bool { return x.ID != office && placement.CanKeepCopies(state, x) })
}

// failedOverFrom returns the users of an office whom a failover has moved to another office.
func failedOverFrom(state *domain.Machine, office mesh.NodeID) []*domain.User {
	return slices.DeleteFunc(state.Users(), func(u *domain.User) bool { return u.Home == office || state.OfficeOf(u) != office })
}

// DivergedDeleted returns the addresses of an office's deleted users whose replicas have diverged. No failover can move those.
func (s *Service) DivergedDeleted(ctx context.Context, office mesh.NodeID) ([]string, error) {
	users := slices.DeleteFunc(s.Company.State().DeletedUsers(domain.TimeOf(s.Company.Now())),
		func(u *domain.User) bool { return u.Home != office })
	if len(users) == 0 {
		return nil, nil
	}
	v, err := s.survey(ctx)
	if err != nil {
		return nil, err
	}
	return addresses(slices.DeleteFunc(users, func(u *domain.User) bool { return len(v.diverged(u)) == 0 })), nil
}
