package signin

import (
	"slices"
	"time"

	"posthouse/appliance/security/credentials"
	"posthouse/appliance/users/passwords"
	"posthouse/mesh/domain"
)

// Rules are the company's client access rules.
type Rules interface {
	// Allows reports whether the access rules currently allow a sign-in attempt.
	Allows(Attempt) bool
	// Decide reports whether the access rules allow a sign-in attempt. Unlike Allows, it also
	// increments the hit count of the deciding rule.
	Decide(Attempt) bool
	// IsOfficeNetwork reports whether an attempt comes from one of the offices' networks.
	IsOfficeNetwork(Attempt) bool
	// DependsOnTime reports whether any rule has a condition on the time of day.
	DependsOnTime() bool
}

// Gate decides whether an authenticated client may sign in, by applying the two-factor policy and
// the access rules. It is safe for concurrent use.
type Gate struct {
	// State is the company's replicated configuration (users, groups, domains, offices).
	State *domain.Machine
	Now   func() time.Time
	// Rules decides whether the company's client access rules allow an attempt.
	Rules Rules
	// Record adds an attempt to the sign-in history; err is nil if it succeeded. It must not block.
	Record func(a Attempt, err error)
}

// Admit decides whether a new sign-in is allowed. It increments the hit count of the deciding
// access rule and records the outcome in the sign-in history. A refusal is returned as a
// passwords.Restriction.
func (g *Gate) Admit(a Attempt) error {
	err := g.checkProof(a)
	if err == nil && a.Protocol == PasswordCheck {
		return nil
	}
	if err == nil && !g.Rules.Decide(a) {
		err = passwords.AccessDenied
	}
	g.Record(a, err)
	return err
}

// Permit returns nil if an open session may continue. It makes the same checks as Admit, but does
// not update the rules' hit counts or the sign-in history.
func (g *Gate) Permit(a Attempt) error {
	err := g.checkProof(a)
	if err == nil && a.Protocol != PasswordCheck && !g.Rules.Allows(a) {
		return passwords.AccessDenied
	}
	return err
}

func (g *Gate) checkProof(a Attempt) error {
	switch {
	case g.State.IsUnverified(a.Via): // that office would see the password and the session
		return passwords.AccessDenied
	case a.Method == APIToken && a.Protocol == Admin:
		return nil
	case a.Method == AppPassword && !a.Protocol.IsForClients():
		return passwords.MainPasswordRequired
	case a.Method == AppPassword && !g.hasAppPassword(a):
		return passwords.AppPasswordRequired
	case a.Method == AppPassword, a.Factor != "", a.Protocol == PasswordCheck, !g.Requirement(a).NeedsFactor():
		return nil
	case a.Protocol.IsForClients():
		return passwords.AppPasswordRequired
	}
	return passwords.SecondFactorRequired
}

func (g *Gate) hasAppPassword(a Attempt) bool {
	u, ok := g.State.User(a.Account.ID)
	return ok && slices.ContainsFunc(credentials.AppPasswordsOf(u), func(p credentials.AppPassword) bool { return p.ID == a.AppPasswordID })
}

// Requirement returns what the two-factor policy demands of an attempt, whatever its Proof.
func (g *Gate) Requirement(a Attempt) Requirement {
	p := PolicyOf(g.State)
	if p.Mode == Off {
		return NotNeeded
	}
	return p.Requirement(a.Account.Factors(g.State).IsEnrolled(), g.Rules.IsOfficeNetwork(a), g.Now())
}

// DependsOnTime reports whether the passage of time alone can change a decision, because a grace
// period is running or an access rule applies only at certain times.
func (g *Gate) DependsOnTime() bool {
	return g.Now().Before(PolicyOf(g.State).Deadline) || g.Rules.DependsOnTime()
}
