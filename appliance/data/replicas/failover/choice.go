package failover

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/placement"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/data/replicas"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// This file is the administrator's choice of automatic failover, and the advice on it.

const (
	minDelay = time.Minute
	maxDelay = 24 * time.Hour
	// localUseTimeout keeps a page quick while an office has just stopped responding.
	localUseTimeout = 2 * time.Second
)

// automaticDelays holds the time after which an unreachable office is failed over automatically, such as "10m".
var automaticDelays = setting.Key[string]{Name: "replica.automatic.", Codec: setting.Text, Owner: setting.Office,
	Label: setting.Label{Name: "automatic failover"}}

// AutomaticDelay returns the time after which an unreachable office is failed over, or 0 if that needs an administrator.
func AutomaticDelay(state *domain.Machine, office mesh.NodeID) time.Duration {
	delay, err := time.ParseDuration(automaticDelays.For(office.String()).Get(state))
	if err != nil || !replicas.IsEnabled(state) {
		return 0
	}
	return max(delay, minDelay)
}

// parseDelay returns the stored form of a delay, which is "" for off.
func parseDelay(text string) (string, error) {
	text = strings.NewReplacer(" ", "", "min", "m").Replace(strings.ToLower(text))
	if text == "off" {
		return "", nil
	}
	delay, err := time.ParseDuration(text)
	if err != nil || delay < minDelay || delay > maxDelay || delay%time.Minute != 0 {
		return "", apitypes.Errorf(apitypes.Usage, "failover.delay", "The delay must be whole minutes from 1m to 24h, such as 10m, or off.")
	}
	return fmt.Sprintf("%dm", delay/time.Minute), nil
}

// setAutomatic implements api.SetAutoFailover.
func (s *Service) setAutomatic(ctx context.Context, r apitypes.AutoFailoverChange) (choice apitypes.AutoFailover, err error) {
	if err := s.Company.CheckCanAdminister(); err != nil {
		return choice, err
	}
	x, err := placement.ByName(s.Company, r.Office)
	if err != nil {
		return choice, err
	}
	delay, err := parseDelay(r.Delay)
	if err != nil {
		return choice, err
	}

	state := s.Company.State()
	if delay != "" {
		if err := s.checkEnabled(); err != nil {
			return choice, err
		}
	}
	if key := automaticDelays.For(x.ID.String()); key.Get(state) != delay {
		if err := key.Set(ctx, s.Company, delay); err != nil {
			return choice, err
		}
	}
	return s.describeChoice(x, s.localUse(ctx, x.Name)), nil
}

// listAutomatic implements api.AutoFailovers.
func (s *Service) listAutomatic(ctx context.Context) ([]apitypes.AutoFailover, error) {
	if err := s.checkEnabled(); err != nil {
		return nil, err
	}
	use := s.localUse(ctx, "")
	all := []apitypes.AutoFailover{}
	for _, x := range placement.Offices(s.Company.State()) {
		all = append(all, s.describeChoice(x, use))
	}
	return all, nil
}

// localUse returns how the users of the named office, or of all, connect. It omits what is not known in time.
func (s *Service) localUse(ctx context.Context, office string) []apitypes.OfficeLocalUse {
	ctx, cancel := context.WithTimeout(ctx, localUseTimeout)
	defer cancel()
	report, err := s.LocalUse(ctx, apitypes.LocalUseRequest{Office: office, AllowCached: true})
	if err != nil {
		s.Log.Debug("cannot tell whether users connect locally", "err", err)
	}
	return report.Offices
}

func (s *Service) describeChoice(x *domain.Node, use []apitypes.OfficeLocalUse) apitypes.AutoFailover {
	state := s.Company.State()
	place := replicas.PlacementOf(state, x.ID).Office
	isUsedFromOutside := slices.ContainsFunc(use, func(u apitypes.OfficeLocalUse) bool {
		return u.Office == x.Name && u.LocalUsers == 0 && u.RemoteUsers+u.DetouredUsers > 0
	})

	var advice string
	isRecommended := false
	switch {
	case place == 0:
		advice = "It cannot work yet, because this office has no replicas."
	case !s.keepsMajorityWithout(x.ID):
		advice = "It cannot work yet: no master is elected without this office until there are three master candidates."
	case s.IsBesideReplicas(x.ID):
		isRecommended = true
		advice = fmt.Sprintf("Recommended: the replicas are at %s, on the same network, so a cut line does not look like a dead machine.",
			state.NodeName(place))
	case isUsedFromOutside:
		isRecommended = true
		advice = "Recommended: all of its users connect from outside, so none of them keeps working behind a cut line."
	default:
		advice = "A cut line looks like a dead machine. After a mistaken failover, the users keep their mail and their work, " +
			"but they depend on the line until you move them back, which copies their mailboxes again."
	}
	return apitypes.AutoFailover{
		Office:        x.Name,
		DelaySeconds:  seconds(AutomaticDelay(state, x.ID)),
		IsRecommended: isRecommended,
		Advice:        advice,
	}
}

// keepsMajorityWithout reports whether the other offices can have a master.
func (s *Service) keepsMajorityWithout(office mesh.NodeID) bool {
	voters, others := 0, 0
	for _, m := range s.Offices.View().Members {
		if m.Role == mesh.RoleMember {
			continue
		}
		voters++
		if m.ID != office {
			others++
		}
	}
	return others > voters/2
}

// IsBesideReplicas reports whether an office shares its network with the one that stores its replicas.
func (s *Service) IsBesideReplicas(office mesh.NodeID) bool {
	return s.areAtOneSite(office, replicas.PlacementOf(s.Company.State(), office).Office)
}
