package listadmin

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/mailflow/mailinglists"
	"posthouse/mailstore/access"
	"posthouse/mesh/textsearch"
)

// maxNamed is the number of addresses that an audit entry or a confirmation names.
const maxNamed = 5

func (s *Service) searchMembers(ctx context.Context, l mailinglists.List, q apitypes.ListMemberSearch) (apitypes.ListMemberPage, error) {
	members, err := s.lists.Records(ctx, l)
	if err != nil {
		return apitypes.ListMemberPage{}, err
	}
	return selectMembers(members, q), nil
}

func selectMembers(members []mailinglists.Member, q apitypes.ListMemberSearch) apitypes.ListMemberPage {
	page := apitypes.ListMemberPage{Members: []apitypes.ListMember{}}
	words := textsearch.Words(q.Text, access.Fold)
	for _, m := range members {
		isMatch := words.Matches(m.Address, m.Name)
		isOptOut := m.State == mailinglists.MemberUnsubscribed
		if isOptOut {
			page.Unsubscribed++
		}
		if !isMatch || isOptOut != q.Unsubscribed || q.SuspendedOnly && m.State != mailinglists.MemberSuspended {
			continue
		}
		if page.Matches++; page.Matches > q.Offset && (q.Limit <= 0 || len(page.Members) < q.Limit) {
			page.Members = append(page.Members, apitypes.ListMember{Address: m.Address, Name: m.Name, IsGroup: m.IsGroup,
				State: string(m.State), Since: m.Since, LastError: m.LastError})
		}
	}
	return page
}

// distinctAddresses returns the addresses of a request without blanks and repetitions.
func distinctAddresses(q apitypes.ListAddresses) (addresses []string, err error) {
	seen := map[string]bool{"": true}
	for _, address := range q.Addresses {
		address = strings.TrimSpace(address)
		if key := strings.ToLower(address); !seen[key] {
			seen[key], addresses = true, append(addresses, address)
		}
	}
	if len(addresses)+len(q.Unsubscribed) == 0 {
		return nil, apitypes.Errorf(apitypes.Usage, "list.addresses", "Enter at least one address.")
	}
	if len(addresses) > mailinglists.MaxRecords { // those who have unsubscribed do not count as members
		return nil, apitypes.Errorf(apitypes.Conflict, "list.full", "A mailing list can have at most %d members.", mailinglists.MaxMembers)
	}
	return addresses, nil
}

// abbreviate names the first addresses and counts the rest, in a form that needs no translation.
func abbreviate(addresses []string) string {
	if len(addresses) <= maxNamed {
		return strings.Join(addresses, ", ")
	}
	return fmt.Sprintf("%s (+%d)", strings.Join(addresses[:maxNamed], ", "), len(addresses)-maxNamed)
}

func (s *Service) addMembers(ctx context.Context, l mailinglists.List, q apitypes.ListAddresses) (apitypes.ListMemberResult, error) {
	addresses, err := distinctAddresses(q)
	if err != nil {
		return apitypes.ListMemberResult{}, err
	}
	result, err := s.lists.AddMembers(ctx, l, addresses, q.Unsubscribed...)
	if err != nil {
		return apitypes.ListMemberResult{}, err
	}
	if result.Changed > 0 {
		added := slices.DeleteFunc(addresses, func(a string) bool { return slices.Contains(result.Unsubscribed, a) })
		s.logAuditFailure(s.h.Company.RecordAudit(ctx, fmt.Sprintf("Added to the mailing list %s: %s", l.Address, abbreviate(added))))
	}
	if result.Recorded > 0 {
		s.logAuditFailure(s.h.Company.RecordAudit(ctx,
			fmt.Sprintf("Imported unsubscribed addresses into the mailing list %s: %d", l.Address, result.Recorded)))
	}
	return result, nil
}

func (s *Service) removeMembers(ctx context.Context, l mailinglists.List, q apitypes.ListAddresses) (apitypes.ListMemberResult, error) {
	addresses, err := distinctAddresses(q)
	if err == nil {
		err = s.lists.RemoveMembers(ctx, l, addresses)
	}
	if err != nil {
		return apitypes.ListMemberResult{}, err
	}
	s.logAuditFailure(s.h.Company.RecordAudit(ctx, fmt.Sprintf("Removed from the mailing list %s: %s", l.Address, abbreviate(addresses))))
	return apitypes.ListMemberResult{Changed: len(addresses)}, nil
}

func (s *Service) confirmRemoval(_ context.Context, q apitypes.ListAddresses) (apitypes.Confirmation, error) {
	l, err := s.lists.Find(q.List)
	if err != nil {
		return apitypes.Confirmation{}, err
	}
	addresses, err := distinctAddresses(q)
	if err != nil {
		return apitypes.Confirmation{}, err
	}
	return apitypes.Confirmf("These members will no longer receive the posts of %s:", l.Address).WithLine("%s", abbreviate(addresses)).
		WithAction("Remove from the list"), nil
}

func (s *Service) resumeMembers(ctx context.Context, l mailinglists.List, q apitypes.ListAddresses) (apitypes.ListMemberResult, error) {
	addresses, err := distinctAddresses(q)
	if err == nil {
		err = s.lists.ResumeMembers(ctx, l, addresses)
	}
	if err != nil {
		return apitypes.ListMemberResult{}, err
	}
	s.logAuditFailure(s.h.Company.RecordAudit(ctx,
		fmt.Sprintf("Resumed delivery of the mailing list %s: %s", l.Address, abbreviate(addresses))))
	return apitypes.ListMemberResult{Changed: len(addresses)}, nil
}

func (s *Service) resubscribe(ctx context.Context, l mailinglists.List, q apitypes.ListAddresses) (apitypes.ListMemberResult, error) {
	_, err := s.confirmResubscription(ctx, q) // checks the request
	if err == nil {
		err = s.lists.Resubscribe(ctx, l, q.Addresses[0])
	}
	if err != nil {
		return apitypes.ListMemberResult{}, err
	}
	s.logAuditFailure(s.h.Company.RecordAudit(ctx,
		fmt.Sprintf("Resubscribed %s, who had unsubscribed, to the mailing list %s", q.Addresses[0], l.Address)))
	return apitypes.ListMemberResult{Changed: 1}, nil
}

func (s *Service) confirmResubscription(_ context.Context, q apitypes.ListAddresses) (apitypes.Confirmation, error) {
	if len(q.Addresses) != 1 {
		return apitypes.Confirmation{}, apitypes.Errorf(apitypes.Usage, "list.addresses", "Enter exactly one address.")
	}
	return apitypes.Confirmf("%s will receive the posts of %s again despite having unsubscribed. Continue only at this person's request.",
		q.Addresses[0], q.List).WithAction("Resubscribe"), nil
}

// erase leaves the addresses out of the audit log, which would otherwise keep them.
func (s *Service) erase(ctx context.Context, l mailinglists.List, q apitypes.ListAddresses) (apitypes.ListMemberResult, error) {
	addresses, err := distinctAddresses(q)
	if err == nil {
		err = s.lists.EraseOptOuts(ctx, l, addresses)
	}
	if err != nil {
		return apitypes.ListMemberResult{}, err
	}
	s.logAuditFailure(s.h.Company.RecordAudit(ctx,
		fmt.Sprintf("Erased records of unsubscribed addresses from the mailing list %s: %d", l.Address, len(addresses))))
	return apitypes.ListMemberResult{Changed: len(addresses)}, nil
}

func (s *Service) confirmErasure(_ context.Context, q apitypes.ListAddresses) (apitypes.Confirmation, error) {
	return apitypes.Confirmf("%s will forget that these addresses have unsubscribed, so an import or a restore can add them again:", q.List).
		WithLine("%s", abbreviate(q.Addresses)).WithAction("Erase the record"), nil
}
