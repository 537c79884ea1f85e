// Package apitokens implements the operations that list, create and revoke administrators' API tokens, and limits what
// a token may do. Package credentials stores the tokens, and package login verifies them.
package apitokens

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/security/credentials"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

const (
	maxPerAdmin = 10
	// warningPeriod is the remaining validity at which a token raises an alert.
	warningPeriod = 14 * 24 * time.Hour
)

// Deps holds the dependencies of a Service.
type Deps struct {
	// SessionActor returns the identity of a session that an administrator would start now.
	SessionActor func(*domain.Admin) apitypes.Actor
	// LastUses returns the last use of an administrator's tokens by ID, and the offices that did not respond.
	LastUses func(ctx context.Context, admin mesh.ID) (map[string]*apitypes.CredentialUse, []string)
	// Notify sends a message to the owner of an account. It translates subject and text from English.
	Notify func(ctx context.Context, account credentials.Account, subject, text string) error
}

// Service manages API tokens. It is safe for concurrent use.
type Service struct {
	h     part.Host
	d     Deps
	state *domain.Machine
}

// New returns the Service of a node.
func New(h part.Host, d Deps) *Service { return &Service{h, d, h.Company.State()} }

// Part returns the operations and alerts.
func (s *Service) Part() part.Part {
	return part.Part{Name: "apitokens", Ops: []api.Route{api.APITokens.Handle(s.list), api.CreateAPIToken.Handle(s.create),
		api.RevokeAPIToken.HandleWithConfirmation(s.confirmRevocation, api.NoResult(s.revoke))}, Conditions: s.conditions}
}

// conditions warns, at the master, of tokens that expire soon. For a short-lived token, the period is the last tenth of its life.
func (s *Service) conditions(now time.Time, add func(alerts.Condition)) {
	if s.h.Offices.Master() != s.h.Offices.Self() {
		return
	}

	admins := s.state.Admins()
	for _, t := range credentials.Tokens(s.state) {
		expires := time.Unix(t.Expires, 0).In(now.Location())
		life := expires.Sub(time.Unix(t.Created, 0))
		since := expires.Add(-min(warningPeriod, life/10))
		owner := slices.IndexFunc(admins, func(a *domain.Admin) bool { return a.ID == t.Admin })
		if owner < 0 || now.Before(since) || t.IsExpired(now) {
			continue
		}

		alert := alerts.Warningf(alerts.APITokenExpiring, t.ID, "The API token “%s” of %s expires on %s.",
			t.Name, admins[owner].Name, expires.Format("2 January"))
		add(alert.WithNext("Create a new token for the program that uses it, then revoke this one.").WithSince(since))
	}
}

// CheckRequest is an api.Guard that keeps a token from creating or changing administrators' credentials. Another
// administrator's password would do as well as its own to obtain a token that outlives it.
func CheckRequest(ctx context.Context, o api.Operation, request any) error {
	isRefused := false
	switch o {
	case api.CreateAPIToken, api.ChangeOwnPassword, api.CreateAdministrator, api.ChangeAdministrator:
		isRefused = true
	case api.ResetTwoFactor:
		isRefused = request.(*apitypes.TwoFactorReset).Administrator != ""
	}
	if isRefused && apitypes.ActorFromContext(ctx).IsToken() {
		return apitypes.Errorf(apitypes.Denied, "denied.token", "An API token cannot create or change administrators or their credentials.")
	}
	return nil
}

// managedAdmin returns the named administrator if the caller may manage that account's tokens.
func (s *Service) managedAdmin(ctx context.Context, name string) (*domain.Admin, error) {
	if err := s.h.Company.CheckCanAdminister(); err != nil {
		return nil, err
	}
	who := apitypes.ActorFromContext(ctx)
	a, ok := s.state.Admin(name)
	switch {
	case who.Role != apitypes.CompanyAdmin && (!ok || a.Name != who.AdminName()):
		return nil, apitypes.Errorf(apitypes.Denied, "denied", "Only a company administrator can manage the API tokens of another account.")
	case !ok:
		return nil, apitypes.Errorf(apitypes.NotFound, "admin.unknown", "Administrator %s does not exist.", name)
	}
	return a, nil
}

func (s *Service) describe(a *domain.Admin, t credentials.Token) apitypes.APIToken {
	return apitypes.APIToken{ID: t.ID, Administrator: a.Name, Name: t.Name, Created: time.Unix(t.Created, 0).UTC(),
		Expires: time.Unix(t.Expires, 0).UTC(), IsExpired: t.IsExpired(s.h.Now())}
}

func (s *Service) list(ctx context.Context, q apitypes.APITokenQuery) (apitypes.APITokenList, error) {
	out, admins := apitypes.APITokenList{Tokens: []apitypes.APIToken{}}, s.state.Admins()
	if who := apitypes.ActorFromContext(ctx); q.Administrator == "" && who.Role != apitypes.CompanyAdmin {
		q.Administrator = who.AdminName()
	}
	if q.Administrator != "" {
		a, err := s.managedAdmin(ctx, q.Administrator)
		if err != nil {
			return out, err
		}
		admins = []*domain.Admin{a}
	} else if err := s.h.Company.CheckCanAdminister(); err != nil {
		return out, err
	}
	uses := map[mesh.ID]map[string]*apitypes.CredentialUse{}
	for _, t := range credentials.Tokens(s.state) {
		i := slices.IndexFunc(admins, func(a *domain.Admin) bool { return a.ID == t.Admin })
		if i < 0 {
			continue
		}
		if _, isKnown := uses[t.Admin]; !isKnown {
			var unreachable []string
			uses[t.Admin], unreachable = s.d.LastUses(ctx, t.Admin)
			out.Unreachable = slices.Compact(slices.Sorted(slices.Values(append(out.Unreachable, unreachable...))))
		}
		x := s.describe(admins[i], t)
		x.LastUsed = uses[t.Admin][t.ID]
		out.Tokens = append(out.Tokens, x)
	}
	return out, nil
}

// checkCreation returns the administrator who gets a token, as the master knows the account now.
func (s *Service) checkCreation(ctx context.Context, r apitypes.APITokenRequest) (*domain.Admin, error) {
	switch {
	case credentials.CheckName(r.Name) != nil:
		return nil, apitypes.Errorf(apitypes.Usage, "api-token.name", "Enter a name for the token, on one line and of at most 80 bytes.")
	case *r.Days < 1 || *r.Days > apitypes.MaxAPITokenDays:
		return nil, apitypes.Errorf(apitypes.Usage, "api-token.days", "An API token must be valid for 1 to %d days.", apitypes.MaxAPITokenDays)
	}
	// A token that is bound to an outdated password would never work.
	if err := s.h.Company.WaitUntilCaughtUp(ctx); err != nil {
		return nil, err
	}
	a, err := s.managedAdmin(ctx, r.Administrator)
	if err != nil {
		return nil, err
	}
	switch who, owner := apitypes.ActorFromContext(ctx), s.d.SessionActor(a); {
	case who.Valid != nil && !who.Valid():
		return nil, apitypes.Errorf(apitypes.Denied, "login", "Sign in again.")
	case !owner.Valid():
		return nil, apitypes.Errorf(apitypes.Conflict, "login.closed", "This administrator account is disabled because its mailbox is disabled.")
	case owner.PasswordChangeReason != "":
		return nil, apitypes.Errorf(apitypes.Conflict, "api-token.password", "%s must replace the initial password first.", a.Name)
	}
	return a, nil
}

func (s *Service) create(ctx context.Context, r apitypes.APITokenRequest) (apitypes.NewAPIToken, error) {
	if r.Name = strings.TrimSpace(r.Name); r.Days == nil {
		r.Days = new(apitypes.DefaultAPITokenDays)
	}
	a, err := s.checkCreation(ctx, r)
	if err != nil {
		return apitypes.NewAPIToken{}, err
	}
	now := s.h.Now()
	token, text, err := credentials.NewToken(s.h.Env.Random, s.state, a, r.Name, now, now.AddDate(0, 0, *r.Days))
	if err == nil {
		err = credentials.EditTokens(ctx, s.h.Company, func(all []credentials.Token) ([]credentials.Token, error) { return add(all, token, now) })
	}
	if err != nil {
		return apitypes.NewAPIToken{}, err
	}
	s.audit(ctx, fmt.Sprintf("Created the API token “%s” for %s", token.Name, a.Name))
	notice := fmt.Sprintf("%s created the API token “%s” for the administrator account %s. If you did not expect this, revoke it "+
		"in the admin console.", s.h.Company.ActorName(ctx), token.Name, a.Name)
	if err := s.d.Notify(ctx, token.Account(), "New API token", notice); err != nil {
		s.h.Log.Warn("cannot send the message about a new API token", "user", a.Name, "err", err)
	}
	return apitypes.NewAPIToken{APIToken: s.describe(a, token), Token: text}, nil
}

// add returns all with a new token, which may replace an expired one of the same name.
func add(all []credentials.Token, token credentials.Token, now time.Time) ([]credentials.Token, error) {
	isNamesake := func(t credentials.Token) bool { return t.Admin == token.Admin && strings.EqualFold(t.Name, token.Name) }
	all = slices.DeleteFunc(all, func(t credentials.Token) bool { return isNamesake(t) && t.IsExpired(now) })
	owned := 0
	for _, t := range all {
		if isNamesake(t) || t.ID == token.ID {
			return nil, apitypes.Errorf(apitypes.Conflict, "api-token.exists", "An API token named “%s” already exists.", t.Name)
		} else if t.Admin == token.Admin {
			owned++
		}
	}
	if owned >= maxPerAdmin || len(all) >= credentials.MaxTokens {
		return nil, apitypes.Errorf(apitypes.Conflict, "api-token.too-many",
			"An administrator can have at most %d API tokens, and the company %d. Revoke one first.", maxPerAdmin, credentials.MaxTokens)
	}
	return append(all, token), nil
}

// find returns the administrator's token with the given name.
func find(all []credentials.Token, a *domain.Admin, name string) (int, error) {
	i := slices.IndexFunc(all, func(t credentials.Token) bool {
		return t.Admin == a.ID && strings.EqualFold(t.Name, strings.TrimSpace(name))
	})
	if i < 0 {
		return i, apitypes.Errorf(apitypes.NotFound, "api-token.unknown", "%s has no API token “%s”.", a.Name, name)
	}
	return i, nil
}

func (s *Service) confirmRevocation(ctx context.Context, r apitypes.APITokenRef) (apitypes.Confirmation, error) {
	a, err := s.managedAdmin(ctx, r.Administrator)
	if err == nil {
		_, err = find(credentials.Tokens(s.state), a, r.Name)
	}
	if err != nil {
		return apitypes.Confirmation{}, err
	}
	return apitypes.Confirmf("Scripts that use the API token “%s” of %s will stop working.", r.Name, a.Name).
		WithAction("Revoke API token"), nil
}

func (s *Service) revoke(ctx context.Context, r apitypes.APITokenRef) error {
	a, err := s.managedAdmin(ctx, r.Administrator)
	if err != nil {
		return err
	}
	err = credentials.EditTokens(ctx, s.h.Company, func(all []credentials.Token) ([]credentials.Token, error) {
		i, err := find(all, a, r.Name)
		if err != nil {
			return nil, err
		}
		r.Name = all[i].Name
		return slices.Delete(all, i, i+1), nil
	})
	if err == nil {
		s.audit(ctx, fmt.Sprintf("Revoked the API token “%s” of %s", r.Name, a.Name))
	}
	return err
}

// audit records a change that has been committed, so a failure is only logged.
func (s *Service) audit(ctx context.Context, text string) {
	if err := s.h.Company.RecordAudit(ctx, text); err != nil {
		s.h.Log.Warn("cannot record a change of API tokens in the audit log", "err", err)
	}
}
