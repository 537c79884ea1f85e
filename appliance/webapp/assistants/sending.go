package assistants

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/peer"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/users/accounts"
	"posthouse/appliance/users/sharing"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// sendingChange concerns one assistant, so that a home with an outdated state cannot bring back another one's right.
type sendingChange struct {
	Assistant mesh.ID `json:"assistant"`
	IsAllowed bool    `json:"allowed"`
}

// sendingCall has a master candidate store a change for the user on whose behalf it is called.
var sendingCall = peer.Call[sendingChange, peer.None]{
	Path:          "/offices/assistants/sending",
	From:          peer.ForUser,
	MaxBytes:      1 << 10,
	Timeout:       30 * time.Second,
	FailureStatus: http.StatusUnprocessableEntity,
}

// CheckSending returns a user-facing error if users cannot let anyone new send on their behalf.
func CheckSending(state *domain.Machine) error {
	if sharing.IsOnBehalfOff.Get(state) {
		return apitypes.Errorf(apitypes.Denied, "assistant.forbidden", "Your company does not allow sending on behalf of a colleague.")
	}
	return nil
}

// requestSending returns once this office has applied the change.
func (s *Service) requestSending(ctx context.Context, manager *domain.User, q sendingChange) error {
	if s.h.Offices.IsCandidate(s.h.Offices.Self()) {
		return s.storeSending(apitypes.WithActor(ctx, apitypes.Actor{Name: manager.Address}), manager.ID, q)
	}

	_, err := sendingCall.As(manager.Address).Do(ctx, s.h.Offices, s.h.Offices.Master(), q)
	if err == nil {
		return s.h.Company.WaitUntilCaughtUp(ctx)
	}
	if refusal, ok := errors.AsType[*peer.StatusError](err); ok && refusal.Status == sendingCall.FailureStatus {
		return &apitypes.Error{Kind: apitypes.Conflict, Code: "assistant.refused", Text: refusal.Text}
	}
	s.h.Log.Info("master did not record sending on behalf", "user", manager.Address, "err", err)
	return apitypes.Errorf(apitypes.Unavailable, "assistant.master", "The master is unreachable.")
}

func (s *Service) serveSending(ctx context.Context, from peer.Caller, q sendingChange) (peer.None, error) {
	manager, exists := s.state.Login(from.User)
	if !exists || !accounts.IsPerson(manager) || manager.Disabled && q.IsAllowed {
		return peer.None{}, peer.ErrForbidden
	}
	return peer.None{}, s.storeSending(ctx, manager.ID, q)
}

// storeSending changes the attribute at a master candidate. It also drops deleted users, whom the manager cannot see.
func (s *Service) storeSending(ctx context.Context, managerID mesh.ID, q sendingChange) error {
	return setting.EditUser(ctx, s.h.Company, managerID, func(manager *domain.User, changes map[string]string) error {
		ids := slices.DeleteFunc(sharing.AssistantsOf(manager), func(id mesh.ID) bool {
			_, exists := s.state.User(id)
			return !exists || id == q.Assistant
		})

		if q.IsAllowed {
			if err := CheckSending(s.state); err != nil {
				return err
			}
			assistant, exists := s.state.User(q.Assistant)
			if !exists || !CanAssist(assistant, manager) {
				return errCannotAssist
			}
			ids = append(ids, q.Assistant)
		}

		changes[sharing.OnBehalfAttribute.Name] = sharing.FormatIDs(ids)
		return nil
	})
}

func (s *Service) references() (all []part.Reference) {
	for _, manager := range sharing.Managers(s.state) {
		for _, id := range sharing.AssistantsOf(manager) {
			assistant, isKnown := s.state.UserOrDeleted(id)
			if !isKnown {
				continue
			}

			r := part.Reference{HolderID: manager.ID, TargetID: id}
			r.Kind = apitypes.RefSendOnBehalf
			r.ID = id.String()
			r.CanRemove = true
			r.Paused = manager.Disabled || assistant.Disabled
			r.Blocked = sharing.IsOnBehalfOff.Get(s.state)
			all = append(all, r)
		}
	}
	return all
}

func (s *Service) removeReference(ctx context.Context, r part.Reference) error {
	return s.storeSending(ctx, r.HolderID, sendingChange{Assistant: r.TargetID})
}
