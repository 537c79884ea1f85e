package failover

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n/phrase"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/core/task"
	"posthouse/appliance/data/replicas"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// This file is the master's side of automatic failover.

const (
	// watchInterval is how often the master looks at the offices, and a home at its replicas.
	watchInterval = 5 * time.Second
	// recheckInterval is the pause after an obstacle, because each check asks all offices.
	recheckInterval = 30 * time.Second
	// reconnectTime is how long the offices get to reconnect after the master's own line has returned.
	reconnectTime = 3 * time.Minute
	// maxCurrentLag is the lag up to which replicas count as current.
	maxCurrentLag = time.Minute
	// stableTime is how long an office must stay reachable before its next outage no longer counts as a relapse.
	stableTime = 3 * time.Minute
)

// lastAutomatic holds the ID of the office that was last failed over automatically, until an administrator acknowledges it
// or its users are back.
var lastAutomatic = setting.Key[string]{Name: "replica.unacknowledged", Codec: setting.Text, IsReserved: true,
	Label: setting.Label{Name: "failover status", IsSecondary: true}}

// outage is an office's unreachability as this master has seen it. Its times are monotonic.
type outage struct {
	began, nextCheck time.Time
	// ended is when the office was reachable again, or zero. Such an outage is kept for stableTime.
	ended time.Time
	// firstBegan is the start of the first outage of a series, and relapses counts those that have followed it.
	firstBegan time.Time
	relapses   int
	// obstacle says why the office was not failed over when it was due, or is nil.
	obstacle *phrase.Message
}

// continued returns the outage of an office that is unreachable now. o is what was known before, or the zero value.
func (o outage) continued() outage {
	now := time.Now()
	switch {
	case o.firstBegan.IsZero():
		return outage{began: now, firstBegan: now}
	case !o.ended.IsZero():
		return outage{began: now, firstBegan: o.firstBegan, relapses: o.relapses + 1}
	}
	return o
}

// isRelapsing reports whether the office has kept returning briefly for longer than the delay of its failover.
func (o outage) isRelapsing(delay time.Duration) bool {
	isDue := o.ended.IsZero() && time.Since(o.began) >= delay
	return o.relapses >= 2 && time.Since(o.firstBegan) >= delay && !isDue
}

// watch is the task that runs at every office while any has automatic failover.
func (s *Service) watch(ctx context.Context) (time.Duration, error) {
	ctx = apitypes.WithActor(ctx, apitypes.Actor{Name: domain.SystemActor(s.Offices.Name()), Role: apitypes.CompanyAdmin})
	state := s.Company.State()
	chosen := slices.DeleteFunc(state.Members(), func(x *domain.Node) bool { return AutomaticDelay(state, x.ID) == 0 })
	err := s.reportCurrency(ctx)

	outages := map[mesh.NodeID]outage{}
	if s.Offices.Master() == s.Offices.Self() {
		err = errors.Join(err, s.endAutomatic(ctx))
		for _, x := range chosen {
			s.mu.Lock()
			o, isKnown := s.outages[x.ID]
			s.mu.Unlock()

			switch {
			case !hostsUsers(state, x.ID):
			case s.isDown(x):
				o, followErr := s.follow(ctx, x, o.continued())
				outages[x.ID] = o
				err = errors.Join(err, followErr)
			case isKnown && o.ended.IsZero():
				outages[x.ID] = outage{ended: time.Now(), firstBegan: o.firstBegan, relapses: o.relapses}
			case isKnown && time.Since(o.ended) < stableTime:
				outages[x.ID] = o
			}
		}
	}
	s.mu.Lock()
	s.outages = outages
	s.mu.Unlock()

	if len(chosen) == 0 && lastAutomatic.Get(state) == "" {
		return task.UntilWoken, err
	}
	return watchInterval, err
}

// reportCurrency publishes whether this office's replicas are current. The master needs that when the office is gone.
func (s *Service) reportCurrency(ctx context.Context) error {
	self := s.Offices.Self()
	wereCurrent := s.reportOf(self).AreCurrent
	allowedLag := maxCurrentLag
	if !wereCurrent && time.Since(s.started) < 2*maxCurrentLag { // a start forgets how old the backlog is
		allowedLag = 0
	}

	isBehind := func(r replicas.Outgoing) bool {
		isKnown := r.State != replicas.Connecting || s.Offices.IsReachable(r.Office)
		return !isKnown || r.Lag > allowedLag
	}
	areCurrent := AutomaticDelay(s.Company.State(), self) > 0 && !slices.ContainsFunc(s.Replicator.Outgoing(), isBehind)
	if areCurrent == wereCurrent {
		return nil
	}

	err := s.updateReport(ctx, func(r *report) { r.AreCurrent = areCurrent })
	if err != nil && s.Store.Journal().Full() { // that has its own alert
		return nil
	}
	return err
}

// follow continues the outage of an office, and fails it over if that is due and safe.
func (s *Service) follow(ctx context.Context, x *domain.Node, o outage) (outage, error) {
	state := s.Company.State()
	delay := AutomaticDelay(state, x.ID)
	isBegun := lastAutomatic.Get(state) == x.ID.String() && replicas.IsLost(state, x.ID) // by an earlier master, perhaps
	isDue := isBegun || time.Since(o.began) >= delay
	if !s.isLineUp(ctx) {
		o.nextCheck = time.Now().Add(min(delay, reconnectTime))
		if isDue {
			o.obstacle = phrase.New("The master's own Internet connection may have failed.")
		}
	}
	if !isDue || time.Now().Before(o.nextCheck) {
		return o, nil
	}

	var err error
	o.obstacle, err = s.failOverIfSafe(ctx, x, time.Since(o.began))
	o.nextCheck = time.Now().Add(recheckInterval)
	if replicas.IsLost(s.Company.State(), x.ID) { // the failover has settled the series, even if a new user has stayed behind
		o.firstBegan, o.relapses = o.began, 0
	}
	return o, err
}

// hostsUsers reports whether an office has anything to fail over automatically. Rooms alone are no reason for that.
func hostsUsers(state *domain.Machine, office mesh.NodeID) bool {
	return slices.ContainsFunc(hostedAt(state, office), func(u *domain.User) bool { return !isRoom(u) })
}

// failOverIfSafe returns the obstacle if it has left users at the office.
func (s *Service) failOverIfSafe(ctx context.Context, x *domain.Node, downFor time.Duration) (*phrase.Message, error) {
	if obstacle := s.knownObstacle(x); obstacle != nil {
		return obstacle, nil
	}
	if witness := s.findWitness(ctx, x); witness != "" {
		return phrase.New("%s still reaches it.", witness), nil
	}
	v, err := s.survey(ctx)
	if err != nil {
		return nil, err
	}
	p := s.newPlan(x, v)
	if obstacle := s.planObstacle(p, v, downFor); obstacle != nil || !p.isDown || len(p.moves) == 0 {
		return obstacle, nil
	}

	if err := lastAutomatic.Set(ctx, s.Company, x.ID.String()); err != nil {
		return phrase.For(apitypes.FormatSentence(err.Error())), nil
	}
	s.Log.Warn("failing an office over automatically", "peer", x.Name, "unreachable_for", downFor.Round(time.Second))
	result, err := s.execute(ctx, apitypes.FailoverRequest{Office: x.Name}, p, v)
	switch {
	case err != nil:
		return phrase.For(apitypes.FormatSentence(err.Error())), nil
	case len(result.Failed) > 0:
		return phrase.For(result.Failed[0]), nil
	}
	return nil, nil
}

// knownObstacle returns an obstacle that needs no request to other offices, or nil.
func (s *Service) knownObstacle(x *domain.Node) *phrase.Message {
	member, _ := s.Offices.View().Member(x.ID)
	last, hasLast := s.unacknowledged()
	switch {
	case member.Maintenance:
		return phrase.New("It is in maintenance.")
	case s.IsRestarting(x.ID):
		return phrase.New("It is being updated or restarted.")
	case s.HasTwin(x):
		return phrase.New("Two machines have claimed to be this office.")
	case hasLast && last.ID != x.ID:
		return phrase.New("The automatic failover of %s has not been acknowledged.", last.Name)
	case !s.reportOf(x.ID).AreCurrent:
		return notCurrent()
	}
	return nil
}

func notCurrent() *phrase.Message {
	return phrase.New("Its replicas were not known to be current at the last contact.")
}

// officesBehind returns the offices with automatic failover whose last report here did not call their replicas current.
func (s *Service) officesBehind() (names []string) {
	state := s.Company.State()
	for _, x := range state.Members() {
		if AutomaticDelay(state, x.ID) > 0 && !s.reportOf(x.ID).AreCurrent {
			names = append(names, x.Name)
		}
	}
	return names
}

// findWitness returns the name of an office that reaches x, or "".
func (s *Service) findWitness(ctx context.Context, x *domain.Node) string {
	witnesses := make(chan string, len(s.Company.State().Nodes()))
	s.Offices.CallOthers(ctx, api.OfficeTimeout, func(ctx context.Context, office string, c *api.Client) error {
		status, err := api.Status.Call(ctx, c)
		reaches := slices.ContainsFunc(status.Members, func(m apitypes.Member) bool {
			return m.Name == x.Name && m.State == string(mesh.Serving)
		})
		if err == nil && reaches {
			witnesses <- office
		}
		return err
	})

	select {
	case name := <-witnesses:
		return name
	default:
		return ""
	}
}

// planObstacle returns what is wrong with the replicas, or nil.
func (s *Service) planObstacle(p *plan, v *survey, downFor time.Duration) *phrase.Message {
	// A user who was added around the outage has no mail there yet, and must not keep all others waiting.
	newSince := s.Now().Add(-downFor - maxCurrentLag)
	isEstablished := func(u *domain.User) bool { return u.Created.Std().Before(newSince) }
	switch {
	case slices.Contains(v.behind, p.home.Name): // this master may have been off when the office reported that
		return notCurrent()
	case slices.ContainsFunc(p.staying, isEstablished), len(p.staying) > 0 && len(p.moves) == 0:
		return phrase.New("No reachable office has a complete replica of %s.", p.staying[0].Address)
	case slices.ContainsFunc(p.moves, func(m move) bool { return len(v.diverged(m.user)) > 0 }):
		return phrase.New("Some of its mailboxes and their replicas have diverged.")
	case len(p.full) > 0:
		return phrase.New("The disk at the office %s is full or almost full.", p.full[0])
	}
	return nil
}

// unacknowledged returns the office whose automatic failover is unacknowledged.
func (s *Service) unacknowledged() (*domain.Node, bool) {
	state := s.Company.State()
	id, err := mesh.ParseNodeID(lastAutomatic.Get(state))
	if err != nil {
		return nil, false
	}
	return state.Node(id)
}

// endAutomatic forgets the last automatic failover once the office is back and has all of its users.
func (s *Service) endAutomatic(ctx context.Context) error {
	last, hasLast := s.unacknowledged()
	if !hasLast || last.Member() && s.isDown(last) || len(failedOverFrom(s.Company.State(), last.ID)) > 0 {
		return nil
	}
	return s.AcknowledgeAutomatic(ctx)
}

// AcknowledgeAutomatic ends the alert alerts.FailedOver, which allows the next automatic failover.
func (s *Service) AcknowledgeAutomatic(ctx context.Context) error {
	return lastAutomatic.Set(ctx, s.Company, "")
}

func (s *Service) automaticConditions(add func(alerts.Condition)) {
	state := s.Company.State()
	if last, hasLast := s.unacknowledged(); hasLast {
		add(s.failedOver(last))
	}

	s.mu.Lock()
	outages := maps.Clone(s.outages)
	s.mu.Unlock()
	for _, x := range state.Members() {
		switch {
		case AutomaticDelay(state, x.ID) == 0, !hostsUsers(state, x.ID):
		case outages[x.ID].obstacle != nil:
			add(alerts.Warningf(alerts.FailoverBlocked, x.Name, "%s is unreachable, but is not failed over automatically. %v", x.Name,
				outages[x.ID].obstacle).WithNext("If the office is lost, recover it: posthouse recover %s.", x.Name))
		case outages[x.ID].isRelapsing(AutomaticDelay(state, x.ID)):
			add(alerts.Warningf(alerts.FailoverBlocked, x.Name, "%s is not failed over automatically, because it keeps returning briefly.", x.Name).
				WithNext("If its machine keeps restarting, switch it off."))
		case s.Offices.Master() == s.Offices.Self() && s.IsDiskHung(x.ID):
			add(alerts.Warningf(alerts.FailoverBlocked, x.Name, "%s is not failed over automatically, because it still responds.", x.Name).
				WithNext("If its disk does not recover, switch the machine off."))
		}
	}
}

func (s *Service) failedOver(x *domain.Node) alerts.Condition {
	state := s.Company.State()
	acknowledge := phrase.New("No other office is failed over automatically until you acknowledge this alert.")
	away := failedOverFrom(state, x.ID)
	if len(away) == 0 {
		return alerts.Warningf(alerts.FailedOver, x.Name, "The automatic failover of %s has begun.", x.Name).WithNext("%v", acknowledge)
	}

	to, _ := state.Node(away[0].Home)
	c := alerts.Warningf(alerts.FailedOver, x.Name, "%s was unreachable, so its users were failed over to %s automatically.", x.Name, to.Name)
	moveBack := phrase.New("To move the users back, run: posthouse recover %s.", x.Name)
	if !s.isDown(x) {
		return c.WithNext("%v %v", moveBack, acknowledge)
	}
	return c.WithNext("%v %v %v", phrase.For(strings.Join(s.DNSSteps(x, to), " ")), moveBack, acknowledge)
}

// DescribeClientSteps returns the office at which the users of a lost one would continue, and the DNSSteps for that. It
// returns "" if there is none.
func (s *Service) DescribeClientSteps(lost *domain.Node) (office string, steps []string) {
	state := s.Company.State()
	to, exists := state.Node(replicas.PlacementOf(state, lost.ID).Office)
	if !exists {
		return "", nil
	}
	return to.Name, s.DNSSteps(lost, to)
}
