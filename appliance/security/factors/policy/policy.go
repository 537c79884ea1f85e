// Package policy implements the administrator's side of two-factor authentication: the company's setting, the
// list of enrolled accounts, resets, and the alerts and messages about them. Package signin enforces the setting.
package policy

import (
	"context"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/task"
	"posthouse/appliance/security/credentials"
	"posthouse/appliance/security/factors"
	"posthouse/appliance/security/signin"
	"posthouse/appliance/users/accounts"
	"posthouse/appliance/users/sharing"
	"posthouse/mesh/domain"
	"posthouse/transport"
)

// Deps holds the dependencies of a Service.
type Deps struct {
	Accounts *accounts.Accounts
	// Gate applies the access rules to the administrator who lets an office join.
	Gate *signin.Gate
	// Edit changes an account's credentials, such as its app passwords and second factors. The
	// master office applies the change.
	Edit func(context.Context, credentials.Account, credentials.Change) error
	// EnrollmentURL returns the address of the page on which a user sets up a second factor.
	EnrollmentURL func(*domain.User) string
	// SendMail sends a message to a local user. It translates the English subject and text.
	SendMail func(ctx context.Context, id transport.MessageID, to *domain.User, subject, text string) error
}

// Service handles the administrator's operations for two-factor authentication, and emails users
// about deadlines and resets. It is safe for concurrent use.
type Service struct {
	h       part.Host
	d       Deps
	state   *domain.Machine
	changed task.Signal // wakes the task that sends notices
}

// New returns the Service that administers two-factor authentication at this office. It starts no goroutines.
func New(h part.Host, d Deps) *Service {
	return &Service{h: h, d: d, state: h.Company.State()}
}

// Part returns the operations, alerts and background task to register with the node.
func (s *Service) Part() part.Part {
	return part.Part{Name: "two-factor policy",
		Ops: []api.Route{api.TwoFactorStatus.Handle(s.status),
			api.ResetTwoFactor.HandleWithConfirmation(s.confirmReset, api.NoResult(s.reset))},
		OnChange: func(c domain.Change) {
			if c.Parts&(domain.Users|domain.Values) != 0 {
				s.changed.Notify()
			}
		},
		Tasks:      []task.Task{{Name: "two-factor notices", Wake: &s.changed, Step: s.noticeStep}},
		Conditions: s.alertDeadline}
}

// signsIn reports whether u is an enabled user, and not a room or a shared mailbox.
func signsIn(u *domain.User) bool {
	_, isRoom := accounts.RoomOf(u)
	_, isShared := sharing.MailboxOf(u)
	return !u.Disabled && !isRoom && !isShared
}

// list returns the accounts that who may see.
func (s *Service) list(who apitypes.Actor) []apitypes.TwoFactorAccount {
	all := []apitypes.TwoFactorAccount{}
	add := func(account credentials.Account, x apitypes.TwoFactorAccount) {
		f := account.Factors(s.state)
		x.IsEnrolled, x.HasAuthenticator, x.Passkeys = f.IsEnrolled(), f.Authenticator != nil, len(f.Passkeys)
		x.NeedsReset = f.IsUnreadable || f.IsEnrolled() && factors.IsOutdated(s.state, account)
		all = append(all, x)
	}
	if who.Role == apitypes.CompanyAdmin {
		for _, a := range s.state.Admins() {
			add(credentials.Account{ID: a.ID, IsAdmin: true}, apitypes.TwoFactorAccount{Account: a.Name, IsAdministrator: true})
		}
	}
	for _, u := range s.state.Users() {
		if signsIn(u) && who.CanManageOffice(s.state.OfficeOf(u)) {
			add(credentials.Account{ID: u.ID}, apitypes.TwoFactorAccount{Account: u.Address, Name: u.Name, Office: s.state.NodeName(u.Home),
				AppPasswords: len(credentials.AppPasswordsOf(u))})
		}
	}
	return all
}

// status handles api.TwoFactorStatus.
func (s *Service) status(ctx context.Context) (apitypes.TwoFactorStatus, error) {
	p := signin.PolicyOf(s.state)
	return apitypes.TwoFactorStatus{Mode: string(p.Mode), Deadline: p.Deadline, Accounts: s.list(apitypes.ActorFromContext(ctx))}, nil
}

// formatDay returns the date of t in the company's time zone, in a form that pages translate.
func (s *Service) formatDay(t time.Time) string {
	return apitypes.FormatDate(t.In(s.h.Company.Now().Location()).Format(time.DateOnly))
}
