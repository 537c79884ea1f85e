package ui

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
)

// bulkAction is an action for several users.
type bulkAction struct {
	each func(ctx context.Context, address string) error
	// together, if not nil, changes all users with one command. If it fails, each finds out for whom.
	together     func(ctx context.Context) error
	one, several string // the result message after the number of users; "" if the page shows the progress
	harm         string // what to confirm, translated; "" for a harmless action
}

// changeChosen applies one action to the selected users or to all who match the search, and reports the result.
func (s *Server) changeChosen(ctx context.Context, r *http.Request) (done, error) {
	d, isAll := done{Back: listURL("/people", r.PostForm)}, r.PostFormValue("all") != ""
	users, err := s.listedUsers(ctx)
	if err != nil {
		return d, err
	}
	if isAll { // a confirmation then submits the users that it counted, even if others match by that time
		users = keepMatchingUsers(users, r.PostFormValue("q"))
		r.PostForm.Del("all")
		r.PostForm.Del("who")
		for _, u := range users {
			r.PostForm.Add("who", u.Address)
		}
	} else {
		users = slices.DeleteFunc(users, func(u apitypes.User) bool { return !slices.Contains(r.PostForm["who"], u.Address) })
	}
	who, l := r.PostForm["who"], i18n.FromContext(ctx)
	if len(who) == 0 {
		return d, apitypes.Errorf(apitypes.Usage, "people.nobody", "Select users in the table first.")
	}
	a, err := s.bulkAction(ctx, r, who, users)
	if err == nil && r.PostFormValue("do") != "delete" && (isAll || a.harm != "") {
		text := cmp.Or(a.harm, l.T("The change applies to all users who match the search, including those on other pages."))
		err = api.RequestConfirmation(ctx,
			apitypes.Confirmation{Text: text, Lines: who, ActionLabel: l.Count(len(who), "Change %d user|Change %d users")})
	}
	if err != nil {
		return d, err
	}
	ctx = api.WithConfirmer(ctx, nil)
	var failures []string
	if a.together == nil || a.together(ctx) != nil {
		for _, address := range who {
			if err := a.each(ctx, address); err != nil && len(who) == 1 && a.one == "" {
				return d, err // scripts rely on the status of a single move
			} else if err != nil {
				failures = append(failures, address+": "+l.Render(s.explain(err).TextPhrase()))
			}
		}
	}
	if d.Quiet = a.one == ""; !d.Quiet {
		d.Message = apitypes.Pluralize(len(who)-len(failures), a.one, a.several) + "."
	}
	if len(failures) > 0 {
		d.Text = strings.TrimSpace(d.Message + " The action failed for " + apitypes.Pluralize(len(failures), "user", "users") + ":")
		d.Lines = failures
	}
	return d, nil
}

// bulkAction returns the action of the button that was pressed. users are those of who that exist.
func (s *Server) bulkAction(ctx context.Context, r *http.Request, who []string, users []apitypes.User) (a bulkAction, err error) {
	l, do := i18n.FromContext(ctx).WithOfficeNames(s.displayName), r.PostFormValue("do")
	change := func(c apitypes.UserChange, one, several string) bulkAction {
		return bulkAction{one: one, several: several, each: func(ctx context.Context, address string) error {
			c.Address = address
			return api.ChangeUser.Do(ctx, s.node, c)
		}}
	}
	switch do {
	case "disable":
		a = change(apitypes.UserChange{Disabled: new(true)}, "user can no longer sign in", "users can no longer sign in")
		a.harm = l.T("These users will not be able to sign in. Their mail is still delivered.") + " " +
			l.T("Their rules and their forwarding to external addresses are paused.")
	case "enable":
		a = change(apitypes.UserChange{Disabled: new(false)}, "user can sign in", "users can sign in")
		if left := slices.DeleteFunc(users, func(u apitypes.User) bool { return u.OffboardedAt.IsZero() }); len(left) > 0 {
			a.harm = l.T("Enabling sign-in undoes the offboarding of those who have left the company: %d of %d.", len(left), len(who))
		}
	case "hide":
		a = change(apitypes.UserChange{Hidden: new(true)}, "user is hidden from the address book", "users are hidden from the address book")
	case "show":
		a = change(apitypes.UserChange{Hidden: new(false)}, "user is listed in the address book", "users are listed in the address book")
	case "quota":
		quota, err := megabytes(r, "quota")
		if err != nil || quota == nil {
			return a, cmp.Or[error](err, apitypes.Errorf(apitypes.Usage, "settings.number",
				"Enter the mailbox quota in megabytes, or 0 for the default."))
		}
		a = change(apitypes.UserChange{Quota: quota}, "mailbox has the new quota", "mailboxes have the new quota")
		full := slices.DeleteFunc(users, func(u apitypes.User) bool { return *quota == 0 || u.UsedBytes == nil || *u.UsedBytes < *quota })
		if len(full) > 0 {
			a.harm = l.T("Mailboxes that are already larger than this quota will stop receiving mail: %d of %d.", len(full), len(who))
		}
	case "sign-out":
		a.each = func(ctx context.Context, address string) error { return api.SignOutEverywhere.Do(ctx, s.node, address) }
		a.one, a.several = "user was signed out everywhere", "users were signed out everywhere"
		a.harm = l.T("These users will be signed out everywhere. They can sign in again.")
	case "group", "ungroup":
		a = s.bulkMembership(l, r.PostFormValue("group"), who, do == "group")
	case "delete":
		if err = s.confirmDeleting(ctx, who); err == nil && r.Form.Get(successorField) != "" {
			err = s.confirmDeleting(ctx, who) // fails if the successor is among the users to delete
		}
		a.each = func(ctx context.Context, address string) error { return api.DeleteUser.Do(ctx, s.node, address) }
		a.one, a.several = "user was deleted and can be restored for 30 days", "users were deleted and can be restored for 30 days"
	default:
		to := r.PostFormValue("to")
		a.each = func(ctx context.Context, address string) error {
			return api.MoveMailbox.Do(ctx, s.node, apitypes.MoveRequest{User: address, To: to})
		}
		a.harm = l.T("These mailboxes will be moved to the office %s. Their users can keep working.", l.Office(to))
	}
	return a, err
}

// bulkMembership returns the action that adds users to a group or removes them from it.
func (s *Server) bulkMembership(l *i18n.Language, group string, who []string, isAdding bool) bulkAction {
	change := func(ctx context.Context, addresses ...string) error {
		if isAdding {
			return api.ChangeMembers.Do(ctx, s.node, apitypes.MembersChange{Group: group, Add: addresses})
		}
		return api.ChangeMembers.Do(ctx, s.node, apitypes.MembersChange{Group: group, Remove: addresses})
	}
	a := bulkAction{one: "user is now in " + group, several: "users are now in " + group,
		together: func(ctx context.Context) error { return change(ctx, who...) },
		each: func(ctx context.Context, address string) error {
			err := change(ctx, address)
			if e, ok := errors.AsType[*apitypes.Error](err); ok && !isAdding && e.Code == "group.member" { // was not a member
				return nil
			}
			return err
		}}
	if !isAdding {
		a.one, a.several = "user is no longer in "+group, "users are no longer in "+group
		a.harm = l.T("These users will no longer receive mail for %s, and will lose the access that the group gives them.", group)
	}
	return a
}

// confirmDeleting shows one confirmation for all selected users. Once it is accepted, it confirms
// each deletion, which hands over that user's responsibilities. It returns another error only if
// none of the users can be deleted.
func (s *Server) confirmDeleting(ctx context.Context, who []string) (err error) {
	canDeleteAny := false
	for _, address := range who {
		err = api.DeleteUser.Confirm(ctx, s.node, address)
		if asked, ok := errors.AsType[*question](err); ok {
			s.describeDeletions(ctx, asked, who)
			return asked
		}
		canDeleteAny = canDeleteAny || err == nil
	}
	if canDeleteAny {
		return nil
	}
	return err
}

// describeDeletions extends the confirmation for one user to all selected users.
func (s *Server) describeDeletions(ctx context.Context, asked *question, who []string) {
	asked.Text = "Mail to these users will be rejected, and they will not be able to sign in. Their mailboxes can be restored for 30 days."
	asked.ActionLabel, asked.Lines = "Delete "+apitypes.Pluralize(len(who), "user", "users"), nil
	for _, a := range who {
		q, err := api.DeleteUser.FetchConfirmation(ctx, s.node, a)
		if err != nil {
			asked.Lines = append(asked.Lines, a+" will not be deleted: "+s.explain(err).Text)
			continue
		}
		asked.Lines = append(append(asked.Lines, a), q.Lines...)
		asked.HandoverFrom = cmp.Or(asked.HandoverFrom, q.HandoverFrom)
	}
}
