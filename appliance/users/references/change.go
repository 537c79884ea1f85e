package references

import (
	"context"
	"errors"
	"slices"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/users/references/effects"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

var errGone = &apitypes.Error{Kind: apitypes.NotFound, Code: "reference.unknown",
	Text: "This entry no longer exists or has been changed.", NextStep: "Review the current entries and try again."}

// declared returns the declaration of the part that reports a kind of reference.
func (s *Service) declared(kind apitypes.ReferenceKind) (*part.References, error) {
	for _, p := range s.d.Parts() {
		if p.References != nil && slices.Contains(p.References.Kinds, kind) {
			return p.References, nil
		}
	}
	return nil, apitypes.Errorf(apitypes.Usage, "reference.kind", "%q is not a valid reference type.", kind)
}

// withReference looks a reference up and calls local with it. If the reference is in a mailbox at
// another office, it calls remote with a client for that office instead.
func (s *Service) withReference(ctx context.Context, key apitypes.ReferenceKey, remote func(context.Context, *api.Client) error,
	local func(*part.References, part.Reference) error) error {
	decl, err := s.declared(key.Kind)
	if err != nil {
		return err
	}
	var holder mesh.ID
	if key.Holder != "" {
		if holder, _ = s.h.Company.State().AddressOwner(key.Holder); holder.IsZero() {
			return errGone
		}
	}
	var office mesh.NodeID // zero for groups and settings, which an office administrator may not change
	u, isUser := s.h.Company.State().User(holder)
	if isUser {
		office = s.h.Company.State().OfficeOf(u)
	}
	if err := s.h.Company.CheckOfficeAccess(ctx, office); err != nil {
		return err
	}
	matches := func(r part.Reference) bool { return r.Kind == key.Kind && r.ID == key.ID }
	s.index.queries.Lock()
	refs := s.companyTable().byHolder[holder]
	s.index.queries.Unlock()
	if i := slices.IndexFunc(refs, matches); i >= 0 {
		return local(decl, refs[i])
	}
	if !isUser {
		return errGone
	}
	if isLocal, err := s.h.Offices.CallHome(ctx, u.Address, remote); !isLocal {
		return err
	}
	if err := s.h.Lifecycle.CheckStarted(); err != nil {
		return err
	}
	for _, list := range []func(*domain.User) ([]part.Reference, error){decl.InMailbox, decl.SearchMailbox} {
		if list == nil {
			continue
		}
		refs, err := list(u)
		if err != nil {
			return err
		}
		if i := slices.IndexFunc(s.resolve(refs), matches); i >= 0 {
			return local(decl, refs[i])
		}
	}
	return errGone
}

func checkRemovable(r part.Reference) error {
	if !r.CanRemove {
		return apitypes.Errorf(apitypes.Usage, "reference.fixed", "This entry cannot be removed here.")
	}
	return nil
}

// confirmRemove builds the confirmation for api.RemoveReference.
func (s *Service) confirmRemove(ctx context.Context, key apitypes.ReferenceKey) (c apitypes.Confirmation, err error) {
	err = s.withReference(ctx, key, func(ctx context.Context, home *api.Client) (err error) {
		c, err = api.RemoveReference.FetchConfirmation(ctx, home, key)
		return err
	}, func(_ *part.References, r part.Reference) error {
		c = apitypes.Confirmation{Text: r.Describe(), Lines: []string{"This entry will be removed."}, ActionLabel: "Remove",
			SuccessMessage: "The entry was removed."}
		switch r.Kind {
		case apitypes.RefAutoReply:
			c.Lines = []string{"The automatic reply will be turned off."}
		case apitypes.RefRuleCondition:
			c.Lines = []string{"The whole rule will be deleted."}
		case apitypes.RefRoomGroup:
			c.Lines = []string{"All users will be able to book the room."}
		case apitypes.RefMeeting:
			c.Lines = []string{"The meeting will be canceled, its guests will be notified, and its rooms will be released."}
			c.ActionLabel, c.SuccessMessage = "Cancel meeting", "The meeting was canceled."
		}
		return checkRemovable(r)
	})
	c.IsIrreversible = key.Kind == apitypes.RefMeeting || key.Kind == apitypes.RefRuleCondition
	return c, err
}

// remove implements api.RemoveReference.
func (s *Service) remove(ctx context.Context, key apitypes.ReferenceKey) error {
	return s.withReference(ctx, key, func(ctx context.Context, home *api.Client) error {
		return api.RemoveReference.Do(api.WithConfirmer(ctx, nil), home, key)
	}, func(decl *part.References, r part.Reference) error {
		if err := checkRemovable(r); err != nil {
			return err
		}
		return decl.Remove(ctx, r)
	})
}

// successor finds the user who takes something over.
func (s *Service) successor(name string) (*domain.User, error) {
	address, err := s.d.Accounts.ResolveName(name)
	if err != nil {
		return nil, err
	}
	u, ok := s.h.Company.State().Login(address)
	if !ok {
		return nil, apitypes.Errorf(apitypes.NotFound, "user.unknown", "User %s does not exist.", name)
	}
	if !s.d.Accounts.CanTakeOver(u) {
		return nil, apitypes.Errorf(apitypes.Usage, "reference.successor", "%s cannot sign in. Choose an active user.", u.Address)
	}
	return u, nil
}

// transfer implements api.TransferReference.
func (s *Service) transfer(ctx context.Context, t apitypes.ReferenceTransfer) error {
	to, err := s.successor(t.To)
	if err != nil {
		return err
	}
	t.To = to.Address

	if t.Kind == apitypes.RefMeeting && t.Order == "" {
		holder, _ := s.h.Company.State().AddressOwner(t.Holder)
		if t.Order, err = s.d.SignTransfer(t.ID, holder.String(), to.ID.String()); err != nil {
			return err
		}
	}

	return s.withReference(ctx, t.ReferenceKey, func(ctx context.Context, home *api.Client) error {
		if !s.d.NeedsOrders() {
			t.Order = "" // an older office refuses the field
		}
		return api.TransferReference.Do(ctx, home, t)
	}, func(decl *part.References, r part.Reference) error {
		if !r.CanTransfer {
			return apitypes.Errorf(apitypes.Usage, "reference.fixed", "This entry cannot be transferred.")
		}
		if to.ID == r.TargetID {
			return nil
		}
		r.Order = t.Order
		return decl.Transfer(ctx, r, to)
	})
}

// handOver implements api.HandOver. It can be repeated after a failure.
func (s *Service) handOver(ctx context.Context, h apitypes.Handover) (apitypes.ReferenceList, error) {
	done := apitypes.ReferenceList{References: []apitypes.Reference{}}
	list, err := s.List(ctx, apitypes.ReferenceQuery{User: h.From})
	if err != nil {
		return done, err
	}
	to, err := s.successor(h.To)
	if err != nil {
		return done, err
	}
	from, ok := s.h.Company.State().Login(h.From)
	if !ok || from.ID == to.ID {
		return done, apitypes.Errorf(apitypes.Usage, "reference.successor", "Choose a user other than %s.", h.From)
	}
	done.Unreachable = list.Unreachable
	for _, r := range effects.Responsibilities(list, from) {
		if !r.CanTransfer {
			continue
		}
		err := s.transfer(ctx, apitypes.ReferenceTransfer{ReferenceKey: r.ReferenceKey, To: to.Address})
		if errors.Is(err, errGone) {
			continue
		} else if e, ok := errors.AsType[*apitypes.Error](err); ok {
			return done, apitypes.Errorf(e.Kind, e.Code, "%v", e.TextPhrase()).
				WithNext("The handover stopped at this entry: %s", r.Describe())
		} else if err != nil {
			return done, err
		}
		done.References = append(done.References, r)
	}
	return done, nil
}
