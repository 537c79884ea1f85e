// Package listadmin implements the API operations for mailing lists. Settings are domain state and change at any
// office. Operations on members and held posts are routed to the list's home, which records them in the audit log.
package listadmin

import (
	"context"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/mailflow/mailinglists"
	"posthouse/mesh/domain"
)

// Users manages the records of users, which include mailing lists.
type Users interface {
	// TargetAddress returns the address of a user or group, or "" if it was deleted.
	TargetAddress(domain.Target) string
	// DeleteUser deletes a user or mailing list, which can then be restored for a limited time.
	DeleteUser(ctx context.Context, address string) error
}

// Deps holds the dependencies of a Service.
type Deps struct {
	Lists *mailinglists.Service // manages the lists, their members and their posts
	Users Users
}

// Service implements the API operations on mailing lists. It is safe for concurrent use.
type Service struct {
	h     part.Host
	d     Deps
	lists *mailinglists.Service
}

// New returns a Service that administers the mailing lists in d.Lists.
func New(h part.Host, d Deps) *Service { return &Service{h: h, d: d, lists: d.Lists} }

// Part returns the operations to register with the node.
func (s *Service) Part() part.Part {
	address := func(address string) string { return address }
	membersList := func(q apitypes.ListAddresses) string { return q.List }
	return part.Part{Name: "listadmin", Ops: []api.Route{
		api.MailingLists.Handle(s.all),
		api.ShowMailingList.Handle(s.show),
		api.OfficeListCounts.Handle(s.countAtHome),
		api.CreateMailingList.Handle(s.create),
		api.ChangeMailingList.HandleWithConfirmation(s.confirmChange, s.change),
		api.DeleteMailingList.HandleWithConfirmation(s.confirmDeletion, s.delete),

		api.ListMembers.Handle(atHome(s, api.ListMembers, func(q apitypes.ListMemberSearch) string { return q.List }, s.searchMembers)),
		api.AddListMembers.Handle(atHome(s, api.AddListMembers, membersList, s.addMembers)),
		api.RemoveListMembers.HandleWithConfirmation(s.confirmRemoval, atHome(s, api.RemoveListMembers, membersList, s.removeMembers)),
		api.ResumeListMembers.Handle(atHome(s, api.ResumeListMembers, membersList, s.resumeMembers)),
		api.ResubscribeListMember.HandleWithConfirmation(s.confirmResubscription,
			atHome(s, api.ResubscribeListMember, membersList, s.resubscribe)),
		api.EraseListRecords.HandleWithConfirmation(s.confirmErasure, atHome(s, api.EraseListRecords, membersList, s.erase)),

		api.HeldPosts.Handle(atHome(s, api.HeldPosts, address,
			func(ctx context.Context, l mailinglists.List, _ string) ([]apitypes.HeldPost, error) {
				return s.Held(ctx, l)
			})),
		api.ShowHeldPost.Handle(s.showPost),
		api.ApprovePost.HandleWithConfirmation(s.confirmApproval,
			atHome(s, api.ApprovePost, func(q apitypes.HeldPostRef) string { return q.List }, s.approveAsAdmin)),
		api.RejectPost.HandleWithConfirmation(s.confirmRejection,
			atHome(s, api.RejectPost, func(q apitypes.PostRejection) string { return q.List }, s.rejectAsAdmin)),
	}}
}

// atHome returns a handler that runs op at the home of the list that listOf names, where it calls local.
func atHome[Q, R any](s *Service, op api.Op[Q, R], listOf func(Q) string,
	local func(context.Context, mailinglists.List, Q) (R, error)) func(context.Context, Q) (R, error) {
	return api.RouteToHome(op, s.h.Offices, listOf, func(ctx context.Context, q Q) (result R, err error) {
		l, err := s.lists.Find(listOf(q))
		if err != nil {
			return result, err
		}
		return local(ctx, l, q)
	})
}

// logAuditFailure reports a missing audit entry. The change has been made, so the operation still succeeds.
func (s *Service) logAuditFailure(err error) {
	if err != nil {
		s.h.Log.Warn("cannot record a change to a mailing list in the audit log", "err", err)
	}
}

// describe returns the settings of l, without counts.
func (s *Service) describe(l mailinglists.List) apitypes.MailingList {
	out := apitypes.MailingList{Address: l.Address, Name: l.Name, Home: s.h.Company.State().NodeName(l.Home), Policy: string(l.Policy),
		Subscription: string(l.Subscription), SubjectPrefix: l.SubjectPrefix, Moderators: []string{},
		HasUnsubscribeFooter: l.HasUnsubscribeFooter}
	for _, id := range l.Moderators {
		if address := s.d.Users.TargetAddress(domain.Target{ID: id}); address != "" {
			out.Moderators = append(out.Moderators, address)
		}
	}
	if l.Subscription != mailinglists.SubscriptionClosed {
		out.SubscribeURL = s.lists.SubscribeURL(l)
	}
	return out
}

// countAtHome is like countLocal, but routes a request for one list. At the home, routing also waits for a list that was just created.
func (s *Service) countAtHome(ctx context.Context, address string) (map[string]apitypes.ListCounts, error) {
	if address == "" {
		return s.countLocal(ctx, "")
	}
	return api.RouteToHome(api.OfficeListCounts, s.h.Offices, func(address string) string { return address }, s.countLocal)(ctx, address)
}

// countLocal returns the counts of the list with the given address, or with "" of all lists, by ID. It leaves out
// those that are hosted elsewhere or cannot be read.
func (s *Service) countLocal(ctx context.Context, address string) (map[string]apitypes.ListCounts, error) {
	all := map[string]apitypes.ListCounts{}
	for _, l := range s.lists.Lists() {
		if address != "" && l.Address != address || s.h.Company.State().NodeName(l.Home) != s.h.Offices.Name() {
			continue
		}
		if counts, err := s.count(ctx, l); err != nil {
			s.h.Log.Info("cannot count the members of a mailing list", "mailbox", l.Address, "err", err)
		} else {
			all[l.ID.String()] = counts
		}
	}
	return all, nil
}

func (s *Service) count(ctx context.Context, l mailinglists.List) (apitypes.ListCounts, error) {
	members, err := s.lists.Members(ctx, l)
	if err != nil {
		return apitypes.ListCounts{}, err
	}
	held, err := s.lists.Held(ctx, l)
	return apitypes.ListCounts{Members: len(members), Suspended: countIn(members, mailinglists.MemberSuspended), Held: len(held)}, err
}

func countIn(members []mailinglists.Member, state mailinglists.MemberState) (n int) {
	for _, m := range members {
		if m.State == state {
			n++
		}
	}
	return n
}

func (s *Service) all(ctx context.Context) ([]apitypes.MailingList, error) {
	lists, out := s.lists.Lists(), []apitypes.MailingList{}
	for _, l := range lists {
		out = append(out, s.describe(l))
	}
	if len(lists) == 0 {
		return out, nil
	}
	_, err := api.CallAll(ctx, s.h.Offices, api.OfficeTimeout,
		func(ctx context.Context, c *api.Client) (map[string]apitypes.ListCounts, error) {
			return api.OfficeListCounts.Call(ctx, c, "")
		},
		func(ctx context.Context) (map[string]apitypes.ListCounts, error) { return s.countLocal(ctx, "") },
		func(office string, reported map[string]apitypes.ListCounts) {
			for i, l := range lists {
				if counts, ok := reported[l.ID.String()]; ok && out[i].Home == office { // an office is trusted only about its own lists
					out[i].Counts = &counts
				}
			}
		})
	return out, err
}

// show succeeds without counts if the home is unreachable.
func (s *Service) show(ctx context.Context, address string) (apitypes.MailingList, error) {
	l, err := s.lists.Find(address)
	if err != nil {
		return apitypes.MailingList{}, err
	}
	out := s.describe(l)
	reported, err := s.countAtHome(ctx, l.Address)
	if counts, ok := reported[l.ID.String()]; err == nil && ok {
		out.Counts = &counts
	}
	return out, nil
}

func settingsOf(c apitypes.MailingListChange) mailinglists.Settings {
	return mailinglists.Settings{Name: c.Name, Policy: (*mailinglists.Policy)(c.Policy), BaseModerators: c.BaseModerators,
		Subscription: (*mailinglists.Subscription)(c.Subscription), SubjectPrefix: c.SubjectPrefix, Moderators: c.Moderators,
		HasUnsubscribeFooter: c.HasUnsubscribeFooter}
}

func (s *Service) create(ctx context.Context, c apitypes.MailingListChange) (apitypes.MailingList, error) {
	settings, home := settingsOf(c), ""
	if c.Policy == nil && c.Moderators != nil && len(*c.Moderators) > 0 { // so that a reply to a newsletter does not reach all readers
		settings.Policy = new(mailinglists.PolicyModerated)
	}
	if c.Home != nil {
		home = *c.Home
	}
	l, err := s.lists.Create(ctx, c.Address, home, settings)
	if err != nil {
		return apitypes.MailingList{}, err
	}
	return s.describe(l), nil
}

// findToChange returns the list that c names, unless c would change its home.
func (s *Service) findToChange(c apitypes.MailingListChange) (mailinglists.List, error) {
	l, err := s.lists.Find(c.Address)
	if err != nil {
		return l, err
	}
	if home := s.h.Company.State().NodeName(l.Home); c.Home != nil && *c.Home != home {
		return l, apitypes.Errorf(apitypes.Usage, "list.move", "%s is hosted at %s. To change its home office, move the mailbox.",
			l.Address, home).WithNext("posthouse move %s --to %s", l.Address, *c.Home)
	}
	return l, nil
}

func (s *Service) change(ctx context.Context, c apitypes.MailingListChange) (apitypes.MailingList, error) {
	l, err := s.findToChange(c)
	if err == nil {
		l, err = s.lists.Change(ctx, c.Address, settingsOf(c))
	}
	if err != nil {
		return apitypes.MailingList{}, err
	}
	return s.describe(l), nil
}

func (s *Service) confirmChange(_ context.Context, c apitypes.MailingListChange) (apitypes.Confirmation, error) {
	l, err := s.findToChange(c)
	if err != nil || c.Policy == nil || *c.Policy != string(mailinglists.PolicyAnyone) || l.Policy == mailinglists.PolicyAnyone {
		return apitypes.Confirmation{}, err
	}
	return apitypes.Confirmf("Anyone on the Internet will be able to send mail to all members of %s without approval.", l.Address).
		WithAction("Let anyone post"), nil
}

func (s *Service) delete(ctx context.Context, address string) (apitypes.MailingList, error) {
	l, err := s.lists.Find(address)
	if err != nil {
		return apitypes.MailingList{}, err
	}
	return s.describe(l), s.d.Users.DeleteUser(ctx, l.Address)
}

func (s *Service) confirmDeletion(ctx context.Context, address string) (apitypes.Confirmation, error) {
	l, err := s.show(ctx, address)
	if err != nil {
		return apitypes.Confirmation{}, err
	}
	q := apitypes.Confirmf("%s will no longer accept posts. You can restore it with its members and archive for 30 days.", l.Address).
		WithAction("Delete the mailing list").WithSuccess("Deleted the mailing list %s.", l.Address)
	if l.Counts == nil {
		return q.WithLine("%s is not responding, so the number of members is unknown.", l.Home), nil
	}
	return q.WithLine("Members: %d. Held posts: %d.", l.Counts.Members, l.Counts.Held), nil
}
