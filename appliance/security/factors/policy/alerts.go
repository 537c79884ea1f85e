package policy

import (
	"net/netip"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n/phrase"
	"posthouse/appliance/security/credentials"
	"posthouse/appliance/security/signin"
	"posthouse/appliance/users/passwords"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// noticeLead is how long before the deadline administrators see who has not enrolled.
const noticeLead = 7 * 24 * time.Hour

func (s *Service) alertDeadline(now time.Time, add func(alerts.Condition)) {
	p := signin.PolicyOf(s.state)
	if !isMandatory(p.Mode) || !now.Before(p.Deadline) || p.Deadline.Sub(now) > noticeLead {
		return
	}
	if c := takeCensus(s.list(apitypes.Actor{Role: apitypes.CompanyAdmin})); len(c.missing) > 0 {
		missing := apitypes.Pluralize(len(c.missing), "account has not set up two-factor authentication.",
			"accounts have not set up two-factor authentication.")
		add(alerts.Noticef(alerts.TwoFactorDeadline, "", "The grace period for two-factor authentication ends on %v. %v", s.formatDay(p.Deadline),
			missing).WithNext("To list them: posthouse user two-factor list --missing").WithSince(p.Deadline.Add(-noticeLead)))
	}
}

// featuresInUse names the features in use that an office below signin.RequiredLevel does not enforce.
func (s *Service) featuresInUse() (names []string) {
	if signin.PolicyOf(s.state).Mode != signin.Off {
		names = append(names, "two-factor authentication")
	}
	users := s.state.Users()
	if slices.ContainsFunc(users, func(u *domain.User) bool { return !u.Disabled && credentials.AppPasswordsAttribute.Of(u) != "" }) {
		names = append(names, "app passwords")
	}
	if slices.ContainsFunc(users, func(u *domain.User) bool { return !u.Disabled && credentials.FactorsOf(u).NotBefore != 0 }) {
		names = append(names, "signing out everywhere")
	}
	if s.d.IsForwardingForbidden() {
		names = append(names, "the ban on external forwarding")
	}
	if s.d.HasAccessRules() {
		names = append(names, "access rules")
	}
	if signin.ProviderEpoch(s.state) != "" {
		names = append(names, "single sign-on")
	}
	return names
}

// describeOlder names every feature; apitypes.FormatList would shorten the list.
func describeOlder(office string, features []string) *phrase.Message {
	last := len(features) - 1
	list := features[last]
	if last > 0 {
		list = strings.Join(features[:last], ", ") + " and " + list
	}
	return phrase.New("%s runs an older version of Posthouse that does not enforce the following: %v.", office, list)
}

// CheckOffice returns an error if the named office is too old to enforce a security feature that
// the company uses. Such an office must not join the company or be allowed to become the master.
// The level argument is the office's feature level (see domain.Level).
func (s *Service) CheckOffice(name string, level uint32) error {
	if level >= signin.RequiredLevel {
		return nil
	}
	names := s.featuresInUse()
	if len(names) == 0 {
		return nil
	}
	return apitypes.Errorf(apitypes.Conflict, "security.older", "%v", describeOlder(name, names)).WithNext("Update %s first.", name)
}

// CheckJoin returns a refusal, with a code of the join protocol, if a node with the given name and domain.Level may not join at all.
// admin is the administrator whose password the node has proved, or ""; needsApproval reports that this password is not enough.
func (s *Service) CheckJoin(key mesh.KeyHash, name string, level uint32, admin string,
	from netip.Addr) (needsApproval bool, refusal *apitypes.Error) {
	if _, isMember := s.state.NodeByKey(key); !isMember && s.CheckOffice(name, level) != nil {
		return false, &apitypes.Error{Kind: apitypes.Conflict, Code: "join.version",
			Text: "This office runs an older version of Posthouse that would not enforce the company's sign-in security."}
	}
	a, ok := s.state.Admin(admin)
	if !ok {
		return admin != "", nil
	}
	attempt := signin.Attempt{Account: credentials.Account{ID: a.ID, IsAdmin: true}, Protocol: signin.Admin, From: from,
		Proof: signin.Proof{Method: signin.Password}}
	if !s.d.Gate.Rules.Allows(attempt) {
		s.d.Gate.Record(attempt, passwords.AccessDenied)
		return false, &apitypes.Error{Kind: apitypes.Denied, Code: "join.refused",
			Text: "An access rule does not allow this administrator to sign in from here."}
	}
	return signin.PolicyOf(s.state).Mode != signin.Off, nil
}
