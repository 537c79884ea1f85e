package mailinglists

import (
	"context"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/mesh/domain"
)

// maxReviewed is the number of members that a report names for one list.
const maxReviewed = 100

// Review names the members of a list at any office, for the report after a restore or a revert. It returns none if u is
// not a list.
func (s *Service) Review(ctx context.Context, u *domain.User) (apitypes.ReviewedList, error) {
	l, ok := ListOf(u)
	if !ok {
		return apitypes.ReviewedList{}, nil
	}
	addresses, err := s.memberAddresses(ctx, l)
	var external, internal []string
	for _, address := range addresses {
		if s.d.Users.ResolveTarget(address).ID.IsZero() {
			external = append(external, address)
		} else {
			internal = append(internal, address)
		}
	}
	named := min(len(addresses), maxReviewed)
	return apitypes.ReviewedList{Address: l.Address, Members: append(external, internal...)[:named], Omitted: len(addresses) - named}, err
}

func (s *Service) memberAddresses(ctx context.Context, l List) (addresses []string, err error) {
	if l.Home == s.h.Offices.Self() {
		members, err := s.Members(ctx, l)
		for _, m := range members {
			addresses = append(addresses, m.Address)
		}
		return addresses, err
	}
	_, err = s.h.Offices.CallHome(ctx, l.Address, func(ctx context.Context, c *api.Client) error {
		page, err := api.ListMembers.Call(ctx, c, apitypes.ListMemberSearch{List: l.Address})
		for _, m := range page.Members {
			addresses = append(addresses, m.Address)
		}
		return err
	})
	return addresses, err
}
