package maintenance

import (
	"context"
	"fmt"
	"slices"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/diskstate"
	"posthouse/appliance/data/replicas"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// confirmDrain returns the confirmation for api.DrainNode.
func (s *Service) confirmDrain(_ context.Context, name string) (apitypes.Confirmation, error) {
	x, err := s.office(name)
	state := s.h.Company.State()
	if err != nil || IsOn(state, x.ID) {
		return apitypes.Confirmation{}, err
	}
	v := s.d.CurrentView()
	c := apitypes.Confirmf("%s will hand over its work to the other offices and defer new mail from the Internet. The office's alerts are "+
		"silenced until you end the maintenance. The office's users can keep working until its server is switched off.", x.Name)
	c.ActionLabel = "Start maintenance"
	c.Lines = append(warnings(v, state.Members(), x, x.MX && !s.hasOtherMX(v, x.ID)), replicaWarnings(state, x)...)
	canLock := func(office *domain.Node) bool { return diskstate.CanLock(state, office.ID) }
	c.Lines = append(c.Lines, lockWarnings(v, state.Members(), x, canLock)...)
	return c, nil
}

// lockWarnings says how switching x off can lock an encrypted office.
func lockWarnings(v *mesh.View, members []*domain.Node, x *domain.Node, canLock func(*domain.Node) bool) []string {
	office, _ := v.Member(x.ID)
	switch {
	case canLock(x):
		return []string{fmt.Sprintf("%s is encrypted, and stays locked if it starts without the master or at a new public address.", x.Name)}
	case slices.ContainsFunc(members, canLock) && !electionWithout(v, members, office).canKeepMajority:
		return []string{fmt.Sprintf("While %s is off, an encrypted office that restarts needs its recovery key.", x.Name)}
	}
	return nil
}

// replicaWarnings names the offices whose replicas are stored at x.
func replicaWarnings(state *domain.Machine, x *domain.Node) (lines []string) {
	for _, home := range state.Members() {
		if replicas.IsEnabled(state) && replicas.PlacementOf(state, home.ID).Office == x.ID {
			lines = append(lines, fmt.Sprintf("While %s is off, the office %s cannot fail over, because its replicas are stored there.",
				x.Name, home.Name))
		}
	}
	return lines
}

// warnings lists what the company loses by draining x and switching it off.
func warnings(v *mesh.View, members []*domain.Node, x *domain.Node, isOnlyMX bool) (lines []string) {
	if len(members) == 1 {
		return []string{fmt.Sprintf("%s is the only office, so there is no office to take over its work. "+
			"No mail will arrive from the Internet until the maintenance ends; senders usually keep trying for five days.", x.Name)}
	}
	office, _ := v.Member(x.ID)
	if office.State != mesh.Serving {
		lines = append(lines, fmt.Sprintf("%s is off or unreachable, so it cannot hand over its work to other offices until it is back online.",
			x.Name))
	}
	if e := electionWithout(v, members, office); e.isOnlyCandidate {
		lines = append(lines, onlyCandidateText(x.Name))
	} else if !e.canKeepMajority {
		lines = append(lines, lostMajorityText(x.Name))
	}
	if isOnlyMX {
		lines = append(lines, fmt.Sprintf("%s is the only reachable office with an MX record. "+
			"No mail will arrive from the Internet until the maintenance ends; senders usually keep trying for five days.", x.Name))
	}
	canSend := func(m mesh.Member) bool { return m.ID != x.ID && m.Gateway && !m.Offline && isAvailable(m) }
	if office.Gateway && !slices.ContainsFunc(v.Members, canSend) {
		lines = append(lines, fmt.Sprintf("%s is the only office that can send mail to the Internet. "+
			"The office keeps sending mail while it is on; while it is off, external mail is queued.", x.Name))
	}
	return lines
}
