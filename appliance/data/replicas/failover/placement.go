package failover

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/placement"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/data/replicas"
	storereplica "posthouse/mailstore/replica"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

const (
	// placementInterval is how often an office looks at its local state for work. It sends nothing unless
	// there is some.
	placementInterval = time.Minute
	// These bound the wait between surveys while no office can take some replicas. The first retries are
	// quick, because an office that has just joined may still be starting.
	minRetryInterval = 2 * time.Second
	maxRetryInterval = 30 * time.Minute
)

// site is an office as the placement sees it.
type site struct {
	id    mesh.NodeID
	place replicas.Placement // of its own mailboxes
	// canStore is true for a master candidate that responded and is neither failed over nor in maintenance.
	canStore bool
	// availableBytes is how much it accepts for further replicas.
	availableBytes int64
	// neededBytes returns the additional space that its replicas need at another office.
	neededBytes func(at mesh.NodeID) int64
}

// assign returns the settings that give a place to each office that has none, or whose place is in
// displaced. sites are sorted by name. An office gets the candidate with room that stores the fewest
// other offices' replicas, and among those the next by name, so that candidates form a ring. An office
// for which there is no such candidate keeps its placement.
func assign(sites []site, displaced map[mesh.NodeID]bool) map[string]string {
	values, load := map[string]string{}, map[mesh.NodeID]int{}
	sites = slices.Clone(sites)
	var order []int
	for i, x := range sites {
		if x.place.Office == 0 || displaced[x.id] {
			order = append(order, i)
		} else {
			load[x.place.Office]++
		}
	}
	// Candidates go first, because they have one choice fewer.
	rank := map[bool]int{true: 0, false: 1}
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(rank[sites[a].canStore], rank[sites[b].canStore]) })
	for _, i := range order {
		home := sites[i]
		var best *site
		for step := 1; step < len(sites); step++ {
			x := &sites[(i+step)%len(sites)]
			if x.canStore && x.id != home.place.Office && home.neededBytes(x.id) <= x.availableBytes &&
				(best == nil || load[x.id] < load[best.id]) {
				best = x
			}
		}
		if best != nil {
			load[best.id]++
			best.availableBytes -= home.neededBytes(best.id)
			replicas.PlacementKey(home.id).MustPut(values, replicas.Placement{Office: best.id}.Value())
		}
	}
	return values
}

// sites returns the offices, sorted by name.
func (s *Service) sites(v *survey) (sites []site) {
	state := s.Company.State()
	members := placement.Offices(state)
	slices.SortFunc(members, func(a, b *domain.Node) int { return strings.Compare(a.Name, b.Name) })
	for _, x := range members {
		st := site{id: x.ID, place: replicas.PlacementOf(state, x.ID),
			neededBytes: func(at mesh.NodeID) int64 { return s.neededBytes(v, x.ID, at) }}
		if o := v.offices[x.ID]; o != nil {
			member, _ := s.Offices.View().Member(x.ID)
			st.canStore = x.Candidate() && !replicas.IsLost(state, x.ID) && !member.Maintenance
			st.availableBytes = storereplica.AvailableBytes(o.FreeBytes)
		}
		sites = append(sites, st)
	}
	return sites
}

// neededBytes returns the additional space that the replicas of home need at an office. The size of a
// home that did not respond is unknown and counts as nothing.
func (s *Service) neededBytes(v *survey, home, at mesh.NodeID) int64 {
	var size int64
	if o := v.offices[home]; o != nil {
		size = o.MailBytes + o.MailBytes/4 // for the index, deleted mail and growth
	}
	return max(size-v.storedBytes(hostedAt(s.Company.State(), home), at), 1)
}

// runPlacement keeps this office's report current and, at the master, the placement, until ctx is done.
func (s *Service) runPlacement(ctx context.Context) error {
	// Other offices accept requests only with an actor.
	ctx = apitypes.WithActor(ctx, apitypes.Actor{Name: domain.SystemActor(s.Offices.Name()), Role: apitypes.CompanyAdmin})
	var nextSurvey time.Time
	wait := minRetryInterval
	for {
		pause := placementInterval
		if left := time.Until(nextSurvey); left > 0 {
			pause = min(pause, left)
		}
		select {
		case <-s.changed.C():
			nextSurvey, wait = time.Time{}, minRetryInterval
		case <-time.After(pause):
		case <-ctx.Done():
			return nil
		}
		if s.Lifecycle.CheckStarted() != nil {
			continue
		}
		s.logPlacementError(ctx, s.reportRoom(ctx))
		s.logPlacementError(ctx, s.reportSite(ctx))
		if s.Offices.Master() != s.Offices.Self() {
			continue
		}
		returned := s.returnedOffices(ctx)
		s.logPlacementError(ctx, s.updateSettings(ctx, func() map[string]string { return s.obsoleteSettings(returned) }))
		s.logPlacementError(ctx, s.updateSettings(ctx, s.obsoleteRisks))
		if len(s.displaced()) == 0 {
			nextSurvey, wait = time.Time{}, minRetryInterval
		} else if !time.Now().Before(nextSurvey) {
			s.logPlacementError(ctx, s.placeDisplaced(ctx))
			nextSurvey, wait = time.Now().Add(wait), min(2*wait, maxRetryInterval)
		}
	}
}

func (s *Service) logPlacementError(ctx context.Context, err error) {
	if err != nil && ctx.Err() == nil {
		s.Log.Warn("could not update the placement of replicas", "err", err)
	}
}

// reportRoom publishes whether the office that stores this office's replicas has run out of room.
func (s *Service) reportRoom(ctx context.Context) error {
	var full mesh.NodeID
	for _, r := range s.Replicator.Outgoing() {
		if r.State == replicas.NoRoom {
			full = r.Office
		}
	}
	if full == s.reportOf(s.Offices.Self()).NoRoomAt {
		return nil
	}
	return s.updateReport(ctx, func(r *report) { r.NoRoomAt = full })
}

// displaced returns the offices whose replicas need a place, or a better one. A place that is merely
// unreachable stays, because a cut line must not cause everything to be copied again.
func (s *Service) displaced() map[mesh.NodeID]bool {
	state, offices := s.Company.State(), map[mesh.NodeID]bool{}
	if !replicas.IsEnabled(state) {
		return nil
	}
	for _, x := range placement.Offices(state) {
		p := replicas.PlacementOf(state, x.ID)
		hasAlternative := slices.ContainsFunc(placement.Offices(state), func(o *domain.Node) bool {
			return o.ID != x.ID && o.ID != p.Office && o.Candidate() && !s.isDown(o)
		})
		if hasAlternative && (p.Office == 0 || replicas.IsLost(state, p.Office) || !p.IsChosen && s.reportOf(x.ID).NoRoomAt == p.Office) {
			offices[x.ID] = true
		}
	}
	return offices
}

func (s *Service) placeDisplaced(ctx context.Context) error {
	v, err := s.survey(ctx)
	if err != nil || !replicas.IsEnabled(s.Company.State()) {
		return err
	}
	return s.updateSettings(ctx, func() map[string]string {
		sites := s.sites(v)
		// An office that some home reports as full takes nothing more, so replicas cannot go back and forth.
		for i, x := range sites {
			if slices.ContainsFunc(sites, func(home site) bool { return home.place.Office == x.id && s.reportOf(home.id).NoRoomAt == x.id }) {
				sites[i].canStore = false
			}
		}
		if displaced := s.displaced(); len(displaced) > 0 {
			return assign(sites, displaced)
		}
		return nil
	})
}

// updateSettings stores the values that derive returns, without overwriting a choice that an administrator makes meanwhile.
func (s *Service) updateSettings(ctx context.Context, derive func() map[string]string) error {
	if len(derive()) == 0 {
		return nil // the usual case, which needs no contact with other offices
	}
	return setting.Edit(ctx, s.Company, func(changes map[string]string) error { maps.Copy(changes, derive()); return nil })
}

// placementKeys returns the keys of all placements and failover marks that are set.
func placementKeys(state *domain.Machine) (keys []setting.Key[string]) {
	for _, x := range state.Nodes() {
		for _, key := range []setting.Key[string]{replicas.PlacementKey(x.ID), replicas.LostKey(x.ID)} {
			if key.Get(state) != "" {
				keys = append(keys, key)
			}
		}
	}
	return keys
}

// returnedOffices returns the offices that are marked as lost but respond. A connection is no proof: the office that
// performed the failover may have noticed the outage before this one.
func (s *Service) returnedOffices(ctx context.Context) map[mesh.NodeID]bool {
	state, returned := s.Company.State(), map[mesh.NodeID]bool{}
	for _, x := range state.Members() {
		if replicas.IsLost(state, x.ID) && !s.isDown(x) {
			returned[x.ID] = x.ID == s.Offices.Self() || s.responds(ctx, x)
		}
	}
	return returned
}

// responds reports whether another office answers a request, even with an error.
func (s *Service) responds(ctx context.Context, x *domain.Node) bool {
	ctx, cancel := context.WithTimeout(ctx, api.OfficeTimeout)
	defer cancel()
	_, err := api.Status.Call(ctx, s.Offices.APIClient(ctx, x))
	return err == nil || errors.As(err, new(*apitypes.Error))
}

// obsoleteSettings returns the changes that remove the placements that no longer apply, and the failover marks of
// offices that have returned or were removed.
func (s *Service) obsoleteSettings(returned map[mesh.NodeID]bool) map[string]string {
	state := s.Company.State()
	keys, needed := placementKeys(state), map[string]bool{}
	if len(keys) > 0 && replicas.IsEnabled(state) {
		for _, x := range homes(state) {
			needed[replicas.PlacementKey(x.ID).Name] = replicas.PlacementOf(state, x.ID).Office != 0
			needed[replicas.LostKey(x.ID).Name] = x.Member() && !returned[x.ID]
		}
		for _, x := range state.Nodes() { // a replacement inherits an administrator's choice
			if x.Revoked && state.CurrentOffice(x.ID) == x.ID && replicas.PlacementOf(state, x.ID).IsChosen {
				needed[replicas.PlacementKey(x.ID).Name] = true
			}
		}
	}

	obsolete := map[string]string{}
	for _, key := range keys {
		if !needed[key.Name] {
			key.Remove(obsolete)
		}
	}
	return obsolete
}
