package ui

import (
	"cmp"
	"context"
	"errors"
	"net/http"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// changeChosen applies one action to all selected users, and reports the number of users.
func (s *Server) changeChosen(ctx context.Context, r *http.Request) (done, error) {
	who, d := r.PostForm["who"], done{Back: "/people"}
	if len(who) == 0 {
		return d, apitypes.Errorf(apitypes.Usage, "people.nobody", "Select users in the table first.")
	}
	change := func(c apitypes.UserChange) func(context.Context, string) error {
		return func(ctx context.Context, address string) error {
			c.Address = address
			return api.ChangeUser.Do(ctx, s.node, c)
		}
	}
	var each func(context.Context, string) error
	var one, several string // the result message, in singular and plural
	yes, no := true, false
	switch r.PostFormValue("do") {
	case "disable":
		each, one, several = change(apitypes.UserChange{Disabled: &yes}), "user can no longer sign in", "users can no longer sign in"
	case "enable":
		each, one, several = change(apitypes.UserChange{Disabled: &no}), "user can sign in", "users can sign in"
	case "quota":
		quota, err := megabytes(r, "quota")
		if err == nil && quota == nil {
			err = apitypes.Errorf(apitypes.Usage, "settings.number", "Enter the mailbox quota in megabytes, or 0 for the default.")
		}
		if err != nil {
			return d, err
		}
		each, one, several = change(apitypes.UserChange{Quota: quota}), "mailbox has the new quota", "mailboxes have the new quota"
	case "group":
		group := r.PostFormValue("group")
		each = func(ctx context.Context, address string) error {
			return api.ChangeMembers.Do(ctx, s.node, apitypes.MembersChange{Group: group, Add: []string{address}})
		}
		one, several = "user is now in "+group, "users are now in "+group
	case "delete":
		err := s.confirmDeleting(ctx, who)
		if err == nil && r.Form.Get(successorField) != "" {
			err = s.confirmDeleting(ctx, who) // fails if the successor is among the users to delete
		}
		if err != nil {
			return d, err
		}
		each, one, several = func(ctx context.Context, address string) error { return api.DeleteUser.Do(ctx, s.node, address) },
			"user was deleted and can be restored for 30 days", "users were deleted and can be restored for 30 days"
	default:
		return s.move(ctx, r)
	}
	ctx = api.WithConfirmer(ctx, nil)
	var wrong []string
	for _, address := range who {
		if err := each(ctx, address); err != nil {
			wrong = append(wrong, address+": "+s.explain(err).Text)
		}
	}
	said := apitypes.Pluralize(len(who)-len(wrong), one, several) + "."
	if len(wrong) > 0 {
		d.Text, d.Lines = said+" The action failed for "+apitypes.Pluralize(len(wrong), "user", "users")+":", wrong
		return d, nil
	}
	d.Message = said
	return d, nil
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
	asked.Text = "Mail to these users will be rejected, and they will not be able to sign in. Their mailboxes are kept for 30 days."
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
