package policy

import (
	"context"
	"strings"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/security/signin"
)

// census sorts the accounts by how a change of the policy affects them.
type census struct {
	enrolled int
	missing  []string // accounts that have not enrolled
	// enrolledClients and missingClients are the users without an app password who have and have not enrolled.
	enrolledClients, missingClients []string
}

func takeCensus(all []apitypes.TwoFactorAccount) (c census) {
	for _, a := range all {
		clients := &c.enrolledClients
		if a.IsEnrolled {
			c.enrolled++
		} else {
			c.missing, clients = append(c.missing, a.Account), &c.missingClients
		}
		if !a.IsAdministrator && a.AppPasswords == 0 {
			*clients = append(*clients, a.Account)
		}
	}
	return c
}

// ConfirmChange returns the confirmation that an administrator sees before the two-factor settings
// in r are applied. It is the zero value if the change affects no one.
func (s *Service) ConfirmChange(ctx context.Context, r apitypes.SettingsChange) (q apitypes.Confirmation, err error) {
	if r.TwoFactor == nil && r.TwoFactorGraceDays == nil {
		return q, nil
	}
	old, now := signin.PolicyOf(s.state), s.h.Company.Now()
	p, err := requested(ctx, s.state, r, now)
	if err != nil {
		return q, err
	}
	who := apitypes.ActorFromContext(ctx)
	all := s.list(who)
	c := takeCensus(all)
	isStricter := strictness(p.Mode) > strictness(old.Mode)
	switch {
	case p.Mode == signin.Off && old.Mode != signin.Off && c.enrolled > 0:
		const rest = " a second factor, but a password alone will be enough to sign in to any account."
		return apitypes.Confirmation{Text: apitypes.Pluralize(c.enrolled, "account has"+rest, "accounts have"+rest),
			Lines:       []string{"The second factors are kept, and apply again if you turn two-factor authentication back on."},
			ActionLabel: "Turn off two-factor authentication"}, nil
	case p.Mode == signin.Optional && isStricter && c.enrolled > 0:
		q.Text = "Accounts that have a second factor will again need it to sign in."
	case !isMandatory(p.Mode), !isStricter && (r.TwoFactorGraceDays == nil || len(c.missing) == 0):
		return q, nil
	case p.Mode == signin.External:
		q.Text = "All users and administrators will need a second factor outside the offices' networks."
	default:
		q.Text = "All users and administrators will need a second factor."
	}
	q.ActionLabel = "Change two-factor authentication"
	if isMandatory(p.Mode) && len(c.missing) > 0 {
		q = s.describeMissing(q, p, c)
	}
	// Accounts with a factor notice a change only if they did not need it everywhere before.
	isNewForEnrolled := isStricter && old.Mode != signin.Optional
	if isNewForEnrolled && len(c.enrolledClients) > 0 {
		q = q.WithLine("Mail clients will stop working immediately for enrolled users who have no app password: %v.",
			apitypes.FormatList(c.enrolledClients))
	}
	if p.Mode == signin.External {
		q.Lines = append(q.Lines, "Inside the offices' networks, a password alone is still sufficient.")
	}
	for _, a := range all {
		if a.IsAdministrator && who.Account != "" && strings.EqualFold(a.Account, who.Name) {
			q.Lines = append(q.Lines, describeCaller(p, a.IsEnrolled, isNewForEnrolled)...)
		}
	}
	return q, nil
}

// describeMissing adds to q what a mandatory policy means for the accounts that have not enrolled.
func (s *Service) describeMissing(q apitypes.Confirmation, p signin.Policy, c census) apitypes.Confirmation {
	names, clients := apitypes.FormatList(c.missing), apitypes.FormatList(c.missingClients)
	q = q.WithLine("Not enrolled yet (%d of %d): %v.", len(c.missing), len(c.missing)+c.enrolled, names)
	if p.Deadline.IsZero() {
		q = q.WithLine("There is no grace period: these users must enroll at their next sign-in.")
		if clients != "" {
			q = q.WithLine("Mail clients will stop working immediately for users who have no app password: %v.", clients)
		}
		return q
	}
	day := s.formatDay(p.Deadline)
	q = q.WithLine("These users can sign in with a password until %v, and will be asked by email to enroll.", day)
	if clients != "" {
		q = q.WithLine("On %v, mail clients will stop working for users who still have no app password: %v.", day, clients)
	}
	if !p.ExternalDeadline.IsZero() {
		q = q.WithLine("The grace period applies only inside the offices' networks. Outside them, nothing changes.")
	}
	return q
}

func describeCaller(p signin.Policy, isEnrolled, isNewForEnrolled bool) []string {
	switch {
	case isEnrolled && isNewForEnrolled:
		return []string{"You may have to sign in again with your own second factor."}
	case isEnrolled || !isMandatory(p.Mode):
		return nil
	case p.Deadline.IsZero():
		return []string{"You have not set up two-factor authentication for your own account. Wherever a second factor is required, " +
			"you will be signed out and must enroll to continue, and scripts that use your password will stop working."}
	}
	return []string{"You have not set up two-factor authentication for your own account. " +
		"Scripts that use your password will stop working when you enroll, or when the grace period ends."}
}
