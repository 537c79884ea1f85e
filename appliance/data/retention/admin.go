package retention

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/users/accounts"
	"posthouse/mesh/domain"
)

// editTimeout covers an election and two round trips to the master.
const editTimeout = 30 * time.Second

// edit is a checked change of one rule.
type edit struct {
	rules         rules
	scope         scope
	before, after chain
}

// isStricter reports whether the edit enables or shortens a period.
func (e edit) isStricter() bool {
	return e.after.term(trash).isStricter(e.before.term(trash)) || e.after.term(junk).isStricter(e.before.term(junk))
}

func (s *Service) resolve(rs rules, names apitypes.RetentionScope) (scope, error) {
	switch {
	case names.Domain != "" && names.User != "":
		return scope{}, apitypes.Errorf(apitypes.Usage, "retention.scope", "Specify a domain or a user, not both.")
	case names.Domain != "":
		d, ok := rs.state.LocalDomain(names.Domain)
		if !ok {
			return scope{}, apitypes.Errorf(apitypes.NotFound, "domain.unknown", "%s is not one of the company's mail domains.", names.Domain)
		}
		return scope{level: domainLevel, domain: d}, nil
	case names.User != "":
		if u, ok := rs.state.Login(names.User); ok {
			if _, isRoom := accounts.RoomOf(u); !isRoom {
				return rs.userScope(u), nil
			}
		}
		return scope{}, apitypes.Errorf(apitypes.NotFound, "user.unknown", "User %s does not exist.", names.User)
	}
	return scope{}, nil
}

// plan checks a request and the caller's right to make it, and works out the new rule.
func (s *Service) plan(ctx context.Context, c apitypes.RetentionChange) (e edit, err error) {
	e.rules = readRules(s.h.Company.State())
	if e.scope, err = s.resolve(e.rules, c.RetentionScope); err != nil {
		return e, err
	}
	if e.scope.user != nil {
		err = s.h.Company.CheckUserAccess(ctx, e.scope.user)
	} else if apitypes.ActorFromContext(ctx).Role == apitypes.OfficeAdmin {
		err = apitypes.Errorf(apitypes.Denied, "denied", "An office administrator can manage only the retention rules of that office's users.")
	}
	if err != nil {
		return e, err
	}
	e.before = e.rules.chain(e.scope)
	e.after = e.before
	for k, period := range [kindCount]apitypes.RetentionPeriod{c.Trash, c.Junk} {
		own := &e.after[e.scope.level][k]
		switch {
		case period == "":
			continue
		case !period.IsValid():
			return e, apitypes.Errorf(apitypes.Usage, "retention.period",
				"The retention period must be a number of days (1d to %dd), “keep” or “inherit”.", apitypes.MaxRetentionDays)
		case period == apitypes.RetentionInherit:
			own.period = ""
		default:
			own.period = period
		}
		if e.before.term(kind(k)).days == 0 && e.after.term(kind(k)).days > 0 {
			const limit = 1e10 // keeps the stored text short, whatever the clock shows
			own.start = max(own.start+1, s.h.Company.Now().Unix()) % limit
		}
	}
	return e, nil
}

// prepare plans a change and returns the command that makes it.
func (s *Service) prepare(ctx context.Context, c apitypes.RetentionChange) (edit, domain.Body, error) {
	if err := s.h.Company.CheckCanAdminister(); err != nil {
		return edit{}, nil, err
	}
	if c.Trash == "" && c.Junk == "" {
		return edit{}, nil, apitypes.Errorf(apitypes.Usage, "retention.empty", "Specify a retention period for Trash, Junk or both.")
	}
	e, err := s.plan(ctx, c)
	if err != nil {
		return e, nil, err
	}
	r := e.after[e.scope.level]
	switch e.scope.level {
	case userLevel:
		return e, ruleAttribute.Command(e.scope.user.ID, r.String()), nil
	case domainLevel:
		e.rules.domains[e.scope.domain.ID] = r
		value, fits := e.rules.formatDomains()
		if !fits {
			return e, nil, apitypes.Errorf(apitypes.Conflict, "retention.domains",
				"At most %d domains can have their own retention rule. Remove another domain's rule first.", maxDomainRules)
		}
		return e, domainsKey.Command(value), nil
	}
	return e, ruleKey.Command(r.String()), nil
}

// change implements api.ChangeRetention.
func (s *Service) change(ctx context.Context, c apitypes.RetentionChange) (r apitypes.RetentionRule, err error) {
	if _, _, err := s.prepare(ctx, c); err != nil { // a refusal needs no master
		return r, err
	}
	ctx, cancel := context.WithTimeout(ctx, editTimeout)
	defer cancel()
	r, err = s.commit(ctx, c)
	if _, isForUser := errors.AsType[*apitypes.Error](err); err != nil && !isForUser {
		s.h.Log.Info("the master did not confirm a change of a retention rule", "err", err)
		err = apitypes.Errorf(apitypes.Unavailable, "retention.unavailable",
			"The master did not confirm the change. Check the retention rules and try again.")
	}
	return r, err
}

// commit makes a change. It first catches up, because the new rule depends on inherited ones, which the write's condition omits.
func (s *Service) commit(ctx context.Context, c apitypes.RetentionChange) (r apitypes.RetentionRule, err error) {
	if err := s.h.Company.WaitUntilCaughtUp(ctx); err != nil {
		return r, err
	}
	var e edit
	if _, err := s.h.Company.Update(ctx, func() (command domain.Body, err error) {
		if e, command, err = s.prepare(ctx, c); err != nil || e.after == e.before {
			return nil, err
		}
		return command, nil
	}); err != nil {
		return r, err
	}
	if r = s.describe(e.scope, e.after); e.after == e.before {
		return r, nil
	}
	text := "Changed the company's retention rule."
	if name := r.Domain + r.User; name != "" {
		text = "Changed the retention rule for " + name + "."
	}
	if err := s.h.Company.RecordAudit(ctx, text+" "+r.Describe()); err != nil {
		s.h.Log.Warn("cannot record a change of a retention rule in the audit log", "err", err)
	}
	return r, nil
}

func (s *Service) describe(sc scope, c chain) apitypes.RetentionRule {
	own := c[sc.level]
	r := apitypes.RetentionRule{TrashDays: c.term(trash).days, JunkDays: c.term(junk).days}
	unset := apitypes.RetentionInherit
	switch sc.level {
	case companyLevel:
		unset = apitypes.RetentionKeep
	case domainLevel:
		r.Domain = sc.domain.Name
	case userLevel:
		r.User, r.IsPaused = sc.user.Address, s.isPaused(sc.user)
	}
	r.Trash, r.Junk = cmp.Or(own[trash].period, unset), cmp.Or(own[junk].period, unset)
	return r
}

// list implements api.Retention. An office administrator sees the users and the run of one office.
func (s *Service) list(ctx context.Context) (out apitypes.Retention, err error) {
	if err := s.h.Company.CheckCanAdminister(); err != nil {
		return out, err
	}
	rs, actor := readRules(s.h.Company.State()), apitypes.ActorFromContext(ctx)
	scopes := []scope{{}}
	for _, d := range rs.state.LocalDomains() {
		scopes = append(scopes, scope{level: domainLevel, domain: d})
	}
	for _, u := range rs.state.Users() {
		if ruleAttribute.Of(u) != "" && actor.CanManageOffice(rs.state.OfficeOf(u)) {
			scopes = append(scopes, rs.userScope(u))
		}
	}
	for _, sc := range scopes {
		if c := rs.chain(sc); sc.level == companyLevel || c[sc.level].hasPeriod() {
			out.Rules = append(out.Rules, s.describe(sc, c))
		}
	}
	slices.SortFunc(out.Rules, func(a, b apitypes.RetentionRule) int {
		return cmp.Or(cmp.Compare(a.User, b.User), cmp.Compare(a.Domain, b.Domain))
	})
	isHidden := func(office string) bool {
		return actor.Role == apitypes.OfficeAdmin && office != rs.state.NodeName(actor.Office)
	}
	out.Runs = []apitypes.RetentionRun{}
	out.Unreachable, err = api.CallAll(ctx, s.h.Offices, api.OfficeTimeout, api.OfficeRetentionRun.Call, s.lastRun,
		func(office string, r apitypes.RetentionRun) {
			if r.Office = office; !r.At.IsZero() && !isHidden(office) {
				out.Runs = append(out.Runs, r)
			}
		})
	out.Unreachable = slices.DeleteFunc(out.Unreachable, isHidden)
	slices.SortFunc(out.Runs, func(a, b apitypes.RetentionRun) int { return cmp.Compare(a.Office, b.Office) })
	return out, err
}
