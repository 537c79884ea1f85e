package failover

import (
	"context"
	"fmt"
	"slices"

	"posthouse/appliance/cluster/diskrules"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/placement"
	"posthouse/appliance/data/replicas"
	storereplica "posthouse/mailstore/replica"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// checkEnabled returns an error unless this office may administer replicas and they are on.
func (s *Service) checkEnabled() error {
	if err := s.Company.CheckCanAdminister(); err != nil || replicas.IsEnabled(s.Company.State()) {
		return err
	}
	return &apitypes.Error{Kind: apitypes.Conflict, Code: "replica.off", Text: "Replicas are off.",
		NextStep: "To turn them on, run: posthouse replica on."}
}

// confirmChange returns the confirmation for api.ChangeReplicas.
func (s *Service) confirmChange(_ context.Context, r apitypes.ReplicasChange) (q apitypes.Confirmation, err error) {
	state := s.Company.State()
	if err := s.Company.CheckCanAdminister(); err != nil || r.On || !replicas.IsEnabled(state) {
		return q, err
	}
	if err := diskrules.CheckWithoutReplicas(state); err != nil {
		return q, err
	}
	q = apitypes.Confirmation{Text: "All replicas will be deleted. If an office is then lost, its mail can be recovered only from a backup.",
		ActionLabel: "Turn off replicas", SuccessMessage: "Replicas are off."}
	for _, x := range homes(state) {
		if _, hosted := state.UserCount(x.ID); hosted > 0 && s.isDown(x) {
			q = q.WithLine("%s is unreachable, and the replicas may be the only current copy of its mail.", x.Name)
			q.RequiredInput = x.Name
		}
	}
	return q, nil
}

// change implements api.ChangeReplicas. The placement is part of the same command. To turn replicas off is to decline them.
func (s *Service) change(ctx context.Context, r apitypes.ReplicasChange) (list apitypes.Replicas, err error) {
	if err := s.Company.CheckCanAdminister(); err != nil {
		return list, err
	}
	state := s.Company.State()
	if err := diskrules.CheckWithoutReplicas(state); err != nil && !r.On {
		return list, err
	}
	declined := part.DeclineMark(apitypes.ProtectReplicas)
	if r.On == replicas.IsEnabled(state) && (r.On || declined.IsStored(state)) {
		return s.list(ctx)
	}
	values := map[string]string{}
	replicas.EnabledKey.Remove(values)
	if r.On {
		v, err := s.survey(ctx)
		if err != nil {
			return list, err
		}
		values = assign(s.sites(v), nil)
		replicas.EnabledKey.MustPut(values, "on")
		declined.Remove(values)
	} else {
		declined.MustPut(values, part.Declined)
		for _, key := range placementKeys(state) {
			key.Remove(values)
		}
	}
	if _, err := s.Company.Propose(ctx, &domain.SetSettings{Values: values}); err != nil {
		return list, err
	}
	return s.list(ctx)
}

// place implements api.PlaceReplicas.
func (s *Service) place(ctx context.Context, r apitypes.ReplicaPlacement) (list apitypes.Replicas, err error) {
	if err := s.checkEnabled(); err != nil {
		return list, err
	}
	home, err := placement.ByName(s.Company, r.Office)
	if err != nil {
		return list, err
	}
	state := s.Company.State()
	// An automatic placement starts from the present place, so that nothing is copied without need.
	p := replicas.Placement{Office: replicas.PlacementOf(state, home.ID).Office}
	if r.At != "" {
		at, err := placement.ByName(s.Company, r.At)
		if err == nil {
			err = s.checkPlace(ctx, home, at)
		}
		if err != nil {
			return list, err
		}
		p = replicas.Placement{Office: at.ID, IsChosen: true}
	}
	if key := replicas.PlacementKey(home.ID); key.Get(state) != p.Value() {
		if _, err := s.Company.Propose(ctx, key.Command(p.Value())); err != nil {
			return list, err
		}
		if r.At != "" {
			s.logAuditError(s.Company.RecordAudit(ctx, fmt.Sprintf("The replicas of %s are now stored at %s", home.Name, state.NodeName(p.Office))))
		} else {
			s.logAuditError(s.Company.RecordAudit(ctx, fmt.Sprintf("The replicas of %s are now placed automatically", home.Name)))
		}
	}
	return s.list(ctx)
}

// checkPlace returns an error if an office cannot store the replicas of home.
func (s *Service) checkPlace(ctx context.Context, home, at *domain.Node) error {
	switch {
	case at.ID == home.ID:
		return apitypes.Errorf(apitypes.Usage, "replica.self", "An office cannot store its own replicas. Choose another master candidate.")
	case !at.Candidate():
		return apitypes.Errorf(apitypes.Usage, "replica.branch", "%s is a branch-only office and cannot store replicas.", at.Name)
	}
	v, err := s.survey(ctx)
	if err != nil {
		return err
	}
	if v.offices[at.ID] == nil {
		return notResponding(at.Name)
	}
	need, room := s.neededBytes(v, home.ID, at.ID), storereplica.AvailableBytes(v.offices[at.ID].FreeBytes)
	if need > room {
		return apitypes.Errorf(apitypes.Conflict, "replica.no-room",
			"The replicas of the office %s need %s, but the office %s has room for only %s.", home.Name,
			apitypes.FormatSize(need), at.Name, apitypes.FormatSize(room))
	}
	return nil
}

func notResponding(office string) error {
	return apitypes.Errorf(apitypes.Unavailable, "node.away", "%s is not responding.", office).
		WithNext("Try again when posthouse office list shows the office as serving.")
}

// logAuditError logs a failure to record an action that has already taken effect.
func (s *Service) logAuditError(err error) {
	if err != nil {
		s.Log.Warn("could not write to the audit log", "err", err)
	}
}

// findDiverged returns the diverged replicas of an office's mailboxes by the office that stores them,
// and their addresses. It fails if there are none.
func (s *Service) findDiverged(ctx context.Context, office string) (map[*domain.Node][]apitypes.ReplicaRef, []string, error) {
	if err := s.checkEnabled(); err != nil {
		return nil, nil, err
	}
	home, err := s.Company.NodeByName(office)
	if err != nil {
		return nil, nil, err
	}
	if s.isDown(home) { // the replicas may be all that is left
		return nil, nil, notResponding(home.Name)
	}
	v, err := s.survey(ctx)
	if err != nil {
		return nil, nil, err
	}
	refs, who := map[*domain.Node][]apitypes.ReplicaRef{}, []string(nil)
	for _, u := range hostedAt(s.Company.State(), home.ID) {
		for _, r := range v.stored[u.Mailbox] {
			if r.IsDiverged {
				refs[r.office] = append(refs[r.office], apitypes.ReplicaRef{Mailbox: u.Mailbox, HomeVersion: u.HomeVersion})
				who = append(who, u.Address)
			}
		}
	}
	if len(who) == 0 {
		return nil, nil, apitypes.Errorf(apitypes.Conflict, "replica.not-diverged", "No reachable office has a diverged replica from %s.",
			home.Name)
	}
	return refs, slices.Compact(who), nil
}

// confirmReset returns the confirmation for api.ResetReplicas.
func (s *Service) confirmReset(ctx context.Context, office string) (apitypes.Confirmation, error) {
	_, who, err := s.findDiverged(ctx, office)
	if err != nil {
		return apitypes.Confirmation{}, err
	}
	return apitypes.Confirmation{ActionLabel: "Delete replicas", RequiredInput: office,
		SuccessMessage: "The diverged replicas were deleted and are being copied again."}.
		WithText("The diverged replicas of %s will be deleted and copied again from %s. "+
			"Mail that exists only in these replicas will be lost permanently.", apitypes.FormatList(who), office).
		WithLine("To keep that mail, fail over instead: posthouse office failover %s.", office), nil
}

// reset implements api.ResetReplicas.
func (s *Service) reset(ctx context.Context, office string) (total int, err error) {
	refs, who, err := s.findDiverged(ctx, office)
	if err != nil {
		return 0, err
	}
	text := fmt.Sprintf("Requested the deletion of the diverged replicas of %s", apitypes.FormatList(who))
	if err := s.Company.RecordAudit(ctx, text); err != nil {
		return 0, err
	}
	for at, some := range refs {
		n, err := callAt(ctx, s.Offices, at, api.DiscardOfficeReplicas, s.discardHere, some)
		if total += n; err != nil {
			return total, err
		}
	}
	return total, nil
}

// discardHere implements api.DiscardOfficeReplicas. It skips replicas that are no longer diverged.
func (s *Service) discardHere(ctx context.Context, refs []apitypes.ReplicaRef) (n int, err error) {
	if err := s.Lifecycle.CheckStarted(); err != nil {
		return 0, err
	}
	isDiverged := map[mesh.MailboxID]bool{}
	for _, r := range s.Replicator.Stored() {
		isDiverged[r.Mailbox] = r.IsDiverged
	}
	for _, r := range refs {
		if _, version, _ := s.Company.State().Home(r.Mailbox); !isDiverged[r.Mailbox] || version != r.HomeVersion {
			continue
		}
		if err := s.Replicator.Discard(ctx, r.Mailbox); err != nil {
			return n, fmt.Errorf("delete the replica of %s: %w", r.Mailbox, err)
		}
		n++
	}
	return n, nil
}

// callAt performs an operation at an office, using local if that is this office.
func callAt[Q, R any](ctx context.Context, offices part.Offices, at *domain.Node, op api.Op[Q, R],
	local func(context.Context, Q) (R, error), q Q) (R, error) {
	if at.ID == offices.Self() {
		return local(ctx, q)
	}
	ctx, cancel := context.WithTimeout(ctx, failoverTimeout)
	defer cancel()
	return op.Call(ctx, offices.APIClient(ctx, at), q)
}
