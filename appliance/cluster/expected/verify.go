package expected

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/setting"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/identity"
)

const (
	// arrivalLimit is how long a verification waits for the machine, which repeats its request every 2 to 4 seconds.
	arrivalLimit = 10 * time.Second
	arrivalPoll  = 100 * time.Millisecond
)

func (s *Service) unverified() []*domain.Node {
	return slices.DeleteFunc(s.state.Members(), func(x *domain.Node) bool { return !s.state.IsUnverified(x.ID) })
}

// Code returns the comparison code that the company has stored for an unverified office, or "".
func (s *Service) Code(id mesh.NodeID) string {
	for _, item := range codes.Get(s.state) {
		if code, ok := strings.CutPrefix(item, id.String()+":"); ok {
			return code
		}
	}
	return ""
}

// otherCodes returns the stored codes of the unverified offices other than one.
func (s *Service) otherCodes(except mesh.NodeID) []string {
	return slices.DeleteFunc(codes.Get(s.state), func(item string) bool {
		text, _, _ := strings.Cut(item, ":")
		id, err := mesh.ParseNodeID(text)
		return err != nil || id == except || !s.state.IsUnverified(id)
	})
}

func (s *Service) verify(ctx context.Context, r apitypes.OfficeVerification) error {
	if err := s.catchUp(ctx); err != nil {
		return err
	}

	request, hasRequest := s.findRequest(r.Name, r.Code)
	isBranchOnly := s.NeedsEncryption(r.Name) || hasRequest && request.Plain
	if r.Candidate && isBranchOnly {
		return apitypes.ErrJoinsBranchOnly(r.Name)
	}

	var err error
	if x, isMember := s.state.NodeByName(r.Name); isMember {
		err = s.liftRestrictions(ctx, x, r.Code)
	} else {
		err = s.admit(ctx, r.Name, r.Code)
	}
	if err != nil {
		return err
	}

	x, err := s.h.Company.NodeByName(r.Name)
	if err != nil {
		return err
	}
	s.audit(s.h.Company.RecordAudit(ctx, fmt.Sprintf("Compared the code of the office %s", x.Name)))
	if !r.Candidate {
		return nil
	}
	return s.makeCandidate(ctx, x)
}

// admit makes the machine that shows a code a branch-only office, and waits briefly for it to connect.
func (s *Service) admit(ctx context.Context, name, code string) error {
	var err error = apitypes.Errorf(apitypes.Conflict, "expected.code", "No machine that asks to join as %s has this code.", name).
		WithNext("Check for typing errors, and that the machine is still trying to join this company under that name.")
	if p, ok := s.findRequest(name, code); ok {
		err = s.members.Approve(ctx, apitypes.JoinApproval{ID: p.ID.String()})
	}

	if err != nil {
		if e, ok := s.find(name); !ok || s.describe(e).State != apitypes.ExpectedWaiting {
			return err
		}
		// Other requests from its address may have displaced the machine's, so let the code admit its next attempt.
		if err := s.setCode(ctx, name, code); err != nil {
			return err
		}
		defer s.setCode(context.WithoutCancel(ctx), name, "") // a code that remains admits only the confirmed machine
	}

	end := time.Now().Add(arrivalLimit)
	for {
		x, isMember := s.state.NodeByName(name)
		isOver := time.Now().After(end) || !mesh.Sleep(ctx, arrivalPoll)
		if isMember && s.members.HasCode(x.Key, code) && (isOver || s.h.Offices.IsReachable(x.ID)) {
			return nil
		}
		if isOver {
			return err
		}
	}
}

// findRequest returns the open request with a name and a code. The name alone proves nothing, and several machines may use it.
func (s *Service) findRequest(name, code string) (*domain.Pending, bool) {
	now := domain.TimeOf(s.h.Now())
	for _, p := range s.state.JoinRequests() {
		if strings.EqualFold(p.Name, name) && p.StateAt(now) == domain.PendingOpen && s.members.HasCode(p.Key, code) {
			return p, true
		}
	}
	return nil, false
}

func (s *Service) setCode(ctx context.Context, name, code string) error {
	return announcements.Update(ctx, s.h.Company, func(all *[]entry) error {
		if i := slices.IndexFunc(*all, sameName(entry{Name: strings.ToLower(name)})); i >= 0 {
			(*all)[i].Code = code
		}
		return nil
	})
}

// liftRestrictions verifies an office that release 1.6 has admitted before its code was confirmed.
func (s *Service) liftRestrictions(ctx context.Context, x *domain.Node, code string) error {
	return setting.Edit(ctx, s.h.Company, func(changes map[string]string) error {
		if !s.state.IsUnverified(x.ID) {
			return apitypes.Errorf(apitypes.Conflict, "expected.verified", "%s has no code to compare.", x.Name)
		}
		if !identity.SameCode(code, s.Code(x.ID)) && !s.members.HasCode(x.Key, code) {
			return apitypes.Errorf(apitypes.Conflict, "expected.code", "This is not the code of the machine that joined as %s.", x.Name).
				WithNext("Check for typing errors. If the codes differ, another machine has joined: posthouse office revoke %s.", x.Name)
		}
		members := slices.DeleteFunc(verified.Get(s.state), func(item string) bool {
			id, _ := mesh.ParseNodeID(item)
			other, ok := s.state.Node(id)
			return !ok || !other.Member()
		})
		if err := verified.Put(changes, append(members, x.ID.String())); err != nil {
			return err
		}
		return codes.Put(changes, s.otherCodes(x.ID))
	})
}

// makeCandidate is a command of its own after the verification, so a failure or a crash leaves the office branch-only.
func (s *Service) makeCandidate(ctx context.Context, x *domain.Node) error {
	err := s.members.ChangeNode(ctx, apitypes.NodeChange{Name: x.Name, Candidate: new(true)})
	if err == nil {
		return nil
	}

	cause := &apitypes.Error{Kind: apitypes.Unavailable, Text: err.Error()}
	errors.As(err, &cause)
	return apitypes.Errorf(cause.Kind, "expected.role", "The code is correct, but %s is still branch-only. %v", x.Name, cause.TextPhrase()).
		WithNext("To make it a master candidate, run: posthouse office set %s --candidate", x.Name)
}

// conditions reports the unverified offices at a candidate, and each one to itself.
func (s *Service) conditions(_ time.Time, add func(alerts.Condition)) {
	self := s.h.Offices.Self()
	if s.state.IsUnverified(self) {
		add(alerts.Warningf(alerts.OfficeUnverified, s.state.NodeName(self),
			"This office gets no mailboxes until an administrator has compared its code, %s.", s.members.ComparisonCode(self)).
			WithNext("An administrator enters it at the master, under Offices > Add office, or with: posthouse office verify %s CODE.",
				s.state.NodeName(self)))
	}
	if !s.h.Offices.IsCandidate(self) {
		return
	}
	s.encryptionConditions(add)
	waiting := s.unverified()
	if len(waiting) > 3 {
		add(alerts.Warningf(alerts.OfficeUnverified, "", "%d offices get no mailboxes until their codes have been compared.", len(waiting)).
			WithNext("List these offices: posthouse office expect --list."))
		return
	}
	for _, x := range waiting {
		add(alerts.Warningf(alerts.OfficeUnverified, x.Name, "%s gets no mailboxes until its code has been compared.", x.Name).
			WithNext("Read the code from the status at that office, and confirm it: posthouse office verify %s CODE.", x.Name).
			WithSince(x.Admitted.Std()))
	}
}
