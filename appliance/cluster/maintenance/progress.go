package maintenance

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// answer is an office's response to api.OfficeHandover.
type answer struct {
	apitypes.OfficeHandover
	err error
}

// status implements api.MaintenanceStatus.
func (s *Service) status(ctx context.Context, name string) (apitypes.Maintenance, error) {
	x, err := s.office(name)
	if err != nil {
		return apitypes.Maintenance{}, err
	}
	v := s.d.CurrentView()
	var answers map[mesh.NodeID]answer
	if m, _ := v.Member(x.ID); m.Maintenance && m.State == mesh.Serving {
		answers = s.askOffices(ctx, v, x.Name)
	}
	return progress(s.d.CurrentView(), s.h.Company.State().Members(), x, answers), nil
}

// askOffices collects the share of every reachable office in the handover of the named one.
func (s *Service) askOffices(ctx context.Context, v *mesh.View, name string) map[mesh.NodeID]answer {
	ctx, cancel := context.WithTimeout(ctx, api.OfficeTimeout)
	defer cancel()
	answers := map[mesh.NodeID]answer{}
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, m := range v.Members {
		x, ok := s.h.Company.State().Node(m.ID)
		if !ok || m.State != mesh.Serving {
			continue
		}
		wg.Go(func() {
			var a answer
			if m.ID == v.Self {
				a.OfficeHandover, a.err = s.officeHandover(ctx, name)
			} else {
				a.OfficeHandover, a.err = api.OfficeHandover.Call(ctx, s.h.Offices.APIClient(ctx, x), name)
			}
			mu.Lock()
			defer mu.Unlock()
			answers[m.ID] = a
		})
	}
	wg.Wait()
	return answers
}

// report collects the sentences of a progress report.
type report struct{ apitypes.Maintenance }

func (r *report) pending(format string, args ...any) {
	r.Pending = append(r.Pending, fmt.Sprintf(format, args...))
}

func (r *report) obstacle(format string, args ...any) {
	r.Obstacles = append(r.Obstacles, fmt.Sprintf(format, args...))
}

func (r *report) note(format string, args ...any) {
	r.Notes = append(r.Notes, fmt.Sprintf(format, args...))
}

// progress decides whether x can be switched off.
func progress(v *mesh.View, members []*domain.Node, x *domain.Node, answers map[mesh.NodeID]answer) apitypes.Maintenance {
	office, _ := v.Member(x.ID)
	r := report{apitypes.Maintenance{Office: x.Name, IsOn: office.Maintenance}}
	switch {
	case !office.Maintenance:
		r.Summary = fmt.Sprintf("%s is not in maintenance.", x.Name)
		return r.Maintenance
	case office.State != mesh.Serving:
		r.Summary = fmt.Sprintf("%s is in maintenance and is off or unreachable. Any mail in its queue waits until it returns.", x.Name)
		return r.Maintenance
	}
	r.addElection(v, members, office)
	for _, m := range v.Members {
		a, wasAsked := answers[m.ID]
		switch {
		case m.State != mesh.Serving:
			if x.Candidate() && !m.Maintenance {
				r.note("The unreachable office %s may send some external mail twice if it returns while %s is off.", m.Name, x.Name)
			}
		case !wasAsked || a.err != nil || !a.IsKnown:
			r.pending("Waiting for %s to confirm the maintenance.", m.Name)
		case m.ID == x.ID:
			r.addQueue(v, a.OfficeHandover)
			r.addReplicas(a.OfficeHandover)
		case a.AwaitingOutcome > 0 && office.IsRelieved():
			r.pending("Returning external mail to %s: %s left.", m.Name, messages(a.AwaitingOutcome))
		case a.AwaitingOutcome > 0:
			r.obstacle("No other office can send the external mail from %s: %s. "+
				"Recipients may get this mail twice if the office stays off for hours.",
				m.Name, messages(a.AwaitingOutcome))
		}
	}
	switch {
	case len(r.Pending) > 0:
		r.Summary = fmt.Sprintf("%s is handing over its work to the other offices. Do not switch off the server yet.", x.Name)
	case len(r.Obstacles) > 0:
		r.Summary = fmt.Sprintf("%s is in maintenance, but it is not safe to switch it off.", x.Name)
	default:
		r.IsSafe, r.Summary = true, fmt.Sprintf("It is safe to switch off %s.", x.Name)
	}
	return r.Maintenance
}

func messages(n int) string { return apitypes.Pluralize(n, "message", "messages") }

func (r *report) addElection(v *mesh.View, members []*domain.Node, office mesh.Member) {
	switch e := electionWithout(v, members, office); {
	case e.isOnlyCandidate:
		r.Notes = append(r.Notes, onlyCandidateText(office.Name))
	case !e.canKeepMajority:
		r.Obstacles = append(r.Obstacles, lostMajorityText(office.Name))
	case v.Master == office.ID || v.Master == 0 && office.Role != mesh.RoleMember:
		r.pending("Transferring the master role to another office.")
	case !e.hasMajority:
		r.pending("Transferring the office's vote in master elections to another master candidate.")
	}
}

// addQueue reports the queue of the office in maintenance. It takes office names from v, not from h,
// which may come from a stolen machine.
func (r *report) addQueue(v *mesh.View, h apitypes.OfficeHandover) {
	if h.Moving > 0 {
		r.pending("Transferring queued mail to other offices: %s left.", messages(h.Moving))
	}
	for _, m := range v.Members {
		if n := h.Internal[m.Name]; n > 0 {
			r.note("Mail for %s cannot be delivered now and stays in the queue while the office is off: %s.", m.Name, messages(n))
		}
	}
	if h.External > 0 {
		r.note("External mail that no other office can send stays in the queue while the office is off: %s.", messages(h.External))
	}
	if h.AtGateway > 0 {
		r.note("Another office is still sending %s. Senders are notified of a failed delivery only while their office is running.",
			messages(h.AtGateway))
	}
	if h.Held > 0 {
		r.note("Mail on hold stays at the office: %s.", apitypes.Pluralize(h.Held, "recipient", "recipients"))
	}
}

func (r *report) addReplicas(h apitypes.OfficeHandover) {
	if h.ReplicasBehind > 0 {
		r.pending("Updating replicas: %s left.", apitypes.Pluralize(h.ReplicasBehind, "mailbox", "mailboxes"))
	}
	if h.ReplicasStuck > 0 {
		r.obstacle("Replicas are out of date and cannot be updated: %s. For the reason, run: posthouse replica status.",
			apitypes.Pluralize(h.ReplicasStuck, "mailbox", "mailboxes"))
	}
}

// election describes the election of the master once an office is off. Other offices in maintenance
// count as off, too.
type election struct {
	isOnlyCandidate bool
	// hasMajority reports that the current voters keep a majority.
	hasMajority bool
	// canKeepMajority reports that they do, or will once the office's vote has moved to a candidate without one.
	canKeepMajority bool
}

func electionWithout(v *mesh.View, members []*domain.Node, office mesh.Member) election {
	if office.Role == mesh.RoleMember {
		return election{hasMajority: true, canKeepMajority: true} // it has no vote to lose
	}
	voters, remaining := 0, 0
	for _, m := range v.Members {
		if m.Role != mesh.RoleMember {
			voters++
			if m.ID != office.ID && isAvailable(m) {
				remaining++
			}
		}
	}
	return election{
		isOnlyCandidate: !slices.ContainsFunc(members, func(x *domain.Node) bool { return x.ID != office.ID && x.Candidate() }),
		hasMajority:     remaining > voters/2,
		// An even number of voters lasts only while a vote is moving, and then shrinks by one.
		canKeepMajority: len(successors(v, members, office.ID)) > (voters-1)/2,
	}
}

func onlyCandidateText(office string) string {
	return fmt.Sprintf("%s is the only master candidate. While that office is off, users and settings cannot be changed.", office)
}

func lostMajorityText(office string) string {
	return fmt.Sprintf("Without %s, too few master candidates are in service to elect a master. "+
		"While that office is off, users and settings cannot be changed.", office)
}
