package accessrules

import (
	"cmp"
	"context"
	"net/netip"
	"strings"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/security/credentials"
	"posthouse/appliance/security/signin"
)

// test implements api.TestAccess. It counts no hit.
func (s *Service) test(_ context.Context, q apitypes.AccessTest) (v apitypes.AccessVerdict, err error) {
	set := s.current()
	a, err := s.parseTest(set, q)
	if err != nil {
		return v, err
	}
	if v.At, err = parseMoment(q.At, s.h.Now().In(set.zone)); err != nil {
		return v, err
	}
	isRouter := s.isDistrustedRouter(a)
	i, isAllowed := set.decide(set.subjectOf(a, isRouter, v.At))
	if i >= 0 {
		v.Rule = new(set.export(i))
	}
	if u, ok := set.state.User(a.Account.ID); ok && u.Disabled {
		v.Refusals = append(v.Refusals, "Sign-in is disabled for this user.")
	}
	if a.Account.IsAdmin && !s.reachesConsole(a) {
		v.Refusals = append(v.Refusals, "The company's settings do not allow administrators to sign in from this address.")
	}
	isOfficeNetwork := vouchesFor(set.offices, a.From, isRouter)
	requirement := signin.PolicyOf(set.state).Requirement(a.Account.Factors(set.state).IsEnrolled(), isOfficeNetwork, v.At)
	v.NeedsSecondFactor = a.Method != signin.AppPassword && a.Factor == "" && requirement.NeedsFactor()
	switch {
	case v.NeedsSecondFactor && a.Protocol.IsForClients():
		v.Refusals = append(v.Refusals, "The main password is not accepted here because of two-factor authentication. "+
			"The client needs an app password.")
	case v.NeedsSecondFactor:
		v.Refusals = append(v.Refusals, "The two-factor policy requires a second factor for this sign-in.")
	}
	v.Allowed = isAllowed && len(v.Refusals) == 0
	return v, nil
}

// reachesConsole reports whether the company's settings let administrators sign in from an attempt's address.
func (s *Service) reachesConsole(a signin.Attempt) bool {
	if s.isDistrustedRouter(a) {
		return s.d.AdminNetworks().Lists(a.From)
	}
	return s.d.AdminNetworks().Allows(a.From)
}

func (s *Service) parseTest(set *ruleSet, q apitypes.AccessTest) (a signin.Attempt, err error) {
	protocol, err := parseProtocol(strings.TrimSpace(q.Protocol))
	if err != nil {
		return a, err
	}
	a.Protocol = signin.Protocol(protocol.names(protocolNames)[0])
	credential, err := parseCredential(cmp.Or(strings.TrimSpace(q.Credential), "password"))
	if err != nil {
		return a, err
	}
	a.Proof = map[flags]signin.Proof{passwordAlone: {Method: signin.Password}, appPassword: {Method: signin.AppPassword},
		secondFactor: {Method: signin.Password, Factor: signin.Code}, singleSignOn: {Method: signin.SingleSignOn}}[credential]
	if credential != passwordAlone && (credential == appPassword) != (protocol&clientProtocols != 0) {
		return a, apitypes.Errorf(apitypes.Usage, "access.credential",
			"App passwords work only for IMAP, POP3, SMTP, DAV, ActiveSync and LDAP. Second factors and single sign-on work only for web pages.")
	}
	if a.From, err = netip.ParseAddr(strings.TrimSpace(q.From)); err != nil {
		return a, apitypes.Errorf(apitypes.Usage, "access.address", "%q is not an IP address such as 203.0.113.7.", q.From)
	}
	a.From = normalize(a.From)
	name := strings.TrimSpace(q.User)
	if protocol == adminProtocol {
		admin, ok := set.state.Admin(strings.TrimPrefix(name, adminPrefix))
		if !ok {
			return a, apitypes.Errorf(apitypes.NotFound, "admin.unknown", "Administrator %s does not exist.", name)
		}
		a.Account, a.Via = credentials.Account{ID: admin.ID, IsAdmin: true}, s.h.Offices.Self()
	} else {
		u, ok := set.state.Login(name)
		if !ok {
			return a, apitypes.Errorf(apitypes.NotFound, "user.unknown", "User %s does not exist.", name)
		}
		a.Account, a.Via = credentials.Account{ID: u.ID}, u.Home
	}
	if q.Office != "" {
		a.Via, err = findOffice(set.state, q.Office)
	}
	return a, err
}
