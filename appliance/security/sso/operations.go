package sso

import (
	"context"
	"slices"
	"strings"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/security/credentials"
	"posthouse/appliance/security/sso/provider"
	"posthouse/mesh/domain"
)

// linkedUsers returns the users who are linked to an account at the issuer, or at any issuer if it is "".
func (s *Service) linkedUsers(issuer string) (users []*domain.User) {
	for _, u := range s.state.Users() {
		if id := credentials.FactorsOf(u).Identity; id != nil && (issuer == "" || id.Issuer == issuer) {
			users = append(users, u)
		}
	}
	return users
}

func (s *Service) show(context.Context) (apitypes.SingleSignOn, error) {
	c := s.load()
	hasCA := caKey.IsStored(s.state)
	result := apitypes.SingleSignOn{IsOn: c.isOn(), Issuer: c.Issuer, ClientID: c.ClientID, Label: c.label, HasCA: hasCA,
		TrustsAddresses: c.TrustAddresses, TrustsSecondFactor: c.trustSecondFactor, RedirectURIs: s.redirectURIs(),
		TrustsUnverified: c.TrustUnverified, Links: []apitypes.SingleSignOnLink{}}
	result.SecretExpires = c.secretExpires
	result.PendingRedirectURIs = s.pendingURIs()
	for _, u := range s.linkedUsers(c.Issuer) {
		result.Links = append(result.Links, apitypes.SingleSignOnLink{Address: u.Address, Subject: credentials.FactorsOf(u).Identity.Subject})
	}
	slices.SortFunc(result.Links, func(a, b apitypes.SingleSignOnLink) int { return strings.Compare(a.Address, b.Address) })
	return result, nil
}

// loadForAdministrator returns the complete settings, or an error that says where to administer them.
func (s *Service) loadForAdministrator() (settings, error) {
	if err := s.h.Company.CheckCanAdminister(); err != nil {
		return settings{}, err
	}
	return s.loadWithSecrets()
}

func (s *Service) check(ctx context.Context, c settings) []apitypes.SingleSignOnCheck {
	redirectURI := ""
	if names := s.hostNames(s.h.Offices.Self()); len(names) > 0 {
		redirectURI = s.origin(names[0]) + callbackPath
	}
	return provider.Check(ctx, c.Config, s.d.Network, redirectURI)
}

func (s *Service) test(ctx context.Context, _ api.None) (apitypes.SingleSignOn, error) {
	c, err := s.loadForAdministrator()
	if err != nil {
		return apitypes.SingleSignOn{}, err
	}
	if !c.isOn() {
		return apitypes.SingleSignOn{}, errOff()
	}
	result, err := s.show(ctx)
	result.Checks = s.check(ctx, c)
	return result, err
}

func errOff() error { return apitypes.Errorf(apitypes.Conflict, "sso.off", "Single sign-on is off.") }

// prepare returns the settings before and after a change.
func (s *Service) prepare(change apitypes.SingleSignOnChange) (before, after settings, err error) {
	if before, err = s.loadForAdministrator(); err != nil {
		return before, after, err
	}
	after, err = before.with(change)
	return before, after, err
}

func (s *Service) confirmSet(_ context.Context, change apitypes.SingleSignOnChange) (apitypes.Confirmation, error) {
	before, after, err := s.prepare(change)
	if err != nil {
		return apitypes.Confirmation{}, err
	}
	var lines []string
	if before.isOn() && after.epoch == "" {
		lines = append(lines, "Users who signed in through the provider will be signed out.")
	}
	if before.Issuer == after.Issuer && before.ClientID != after.ClientID {
		lines = append(lines, "Microsoft Entra ID and some other providers use different account IDs for each client ID. "+
			"If linked users cannot sign in afterward, unlink all users.")
	}
	startsTrustingUnverified := after.TrustUnverified && (!before.TrustUnverified || before.Issuer != after.Issuer)
	if startsTrustingUnverified {
		lines = append(lines, "Email addresses will be trusted even if the provider marks them as unverified.")
	}
	if startsTrustingUnverified || after.TrustAddresses && (!before.TrustAddresses || before.Issuer != after.Issuer) {
		lines = append(lines, "Anyone who can set an account's email address at the sign-in provider "+
			"will be able to open the mailbox of a user who is not linked yet.")
	}
	if after.trustSecondFactor && (!before.trustSecondFactor || before.Issuer != after.Issuer) {
		lines = append(lines, "Users who sign in through the provider will not be asked for a second factor here.")
	}
	if lines == nil {
		return apitypes.Confirmation{}, nil
	}
	return apitypes.Confirmation{Text: lines[0], Lines: lines[1:], ActionLabel: "Save single sign-on settings"}, nil
}

func (s *Service) set(ctx context.Context, change apitypes.SingleSignOnChange) (apitypes.SingleSignOn, error) {
	before, c, err := s.prepare(change)
	if err != nil {
		return apitypes.SingleSignOn{}, err
	}
	checks := s.check(ctx, c)
	var failures []string
	code := ""
	for _, x := range checks {
		if x.Result == apitypes.CheckFailed {
			if failures = append(failures, x.Text); code == "" {
				code = "sso.check." + x.Name
			}
		}
	}
	if failures != nil {
		return apitypes.SingleSignOn{}, &apitypes.Error{Kind: apitypes.Conflict, Code: code, Text: strings.Join(failures, " "),
			NextStep: "The settings were not saved."}
	}
	if c.epoch == "" {
		if c.epoch, err = s.randomText(8); err != nil {
			return apitypes.SingleSignOn{}, err
		}
	}
	if err := s.save(ctx, c, &before); err != nil {
		return apitypes.SingleSignOn{}, err
	}
	result, err := s.show(ctx)
	result.Checks = checks
	return result, err
}

func (s *Service) confirmTurnOff(context.Context, api.None) (apitypes.Confirmation, error) {
	c := s.load()
	if err := s.h.Company.CheckCanAdminister(); err != nil || !c.isOn() {
		return apitypes.Confirmation{}, err
	}
	return apitypes.Confirmation{Text: "Users who signed in through the provider will be signed out.",
		Lines: []string{"Users without a password cannot sign in with a browser until you give them one. Their app passwords keep working.",
			"The client secret will be deleted. Users will stay linked, in case you turn single sign-on back on."},
		ActionLabel: "Turn off single sign-on", SuccessMessage: "Single sign-on is off."}, nil
}

func (s *Service) turnOff(ctx context.Context, _ api.None) (apitypes.SingleSignOn, error) {
	err := s.h.Company.CheckCanAdminister()
	if err == nil && s.load().isOn() {
		err = s.save(ctx, settings{}, nil)
	}
	if err != nil {
		return apitypes.SingleSignOn{}, err
	}
	return s.show(ctx)
}

// selectLinked returns the linked users that a request means.
func (s *Service) selectLinked(q apitypes.SingleSignOnUnlink) ([]*domain.User, error) {
	if err := s.h.Company.CheckCanAdminister(); err != nil {
		return nil, err
	}
	u, ok := s.state.Login(q.Address)
	switch {
	case q.All == (q.Address != ""):
		return nil, apitypes.Errorf(apitypes.Usage, "sso.selection", "Specify either one user or all users.")
	case q.All:
		return s.linkedUsers(""), nil
	case !ok:
		return nil, apitypes.Errorf(apitypes.NotFound, "user.unknown", "No user has the address %s.", q.Address)
	case credentials.FactorsOf(u).Identity == nil:
		return nil, apitypes.Errorf(apitypes.Conflict, "sso.unlinked", "%s is not linked to an account at the provider.", u.Address)
	}
	return []*domain.User{u}, nil
}

func (s *Service) confirmUnlink(_ context.Context, q apitypes.SingleSignOnUnlink) (apitypes.Confirmation, error) {
	users, err := s.selectLinked(q)
	if err != nil || len(users) == 0 {
		return apitypes.Confirmation{}, err
	}
	c := apitypes.Confirmf("%s will be unlinked and signed out everywhere.", users[0].Address).WithAction("Unlink user").
		WithLine("The next account that signs in at the provider with a user's verified address will be linked to that mailbox.")
	if len(users) > 1 {
		c = c.WithText("%d users will be unlinked and signed out everywhere.", len(users)).WithAction("Unlink all users")
	}
	return c, nil
}

// unlink returns the number of users that it has unlinked. After an error, it can be repeated.
func (s *Service) unlink(ctx context.Context, q apitypes.SingleSignOnUnlink) (int, error) {
	users, err := s.selectLinked(q)
	for i, u := range users {
		// The formerly linked account must not keep its sessions.
		change := credentials.Change{UnpinIdentity: true, SignOutEverywhere: true}
		if err := s.d.EditCredentials(ctx, credentials.Account{ID: u.ID}, change); err != nil {
			return i, err
		}
	}
	return len(users), err
}
