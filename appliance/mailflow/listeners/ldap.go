package listeners

import (
	"context"
	"errors"
	"net/netip"
	"strings"

	"posthouse/appliance/core/listener"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/security/signin"
	"posthouse/appliance/users/ldapd"
	"posthouse/appliance/users/login"
	"posthouse/mailstore/davd"
	"posthouse/mesh"
)

// LDAP turns the LDAP address book on.
var LDAP = setting.Key[bool]{Name: "ldap-address-book", Codec: setting.Flag("on"),
	Label: setting.Label{Name: "LDAP address book setting", Sentences: map[string]string{
		"on": "Turned on the LDAP address book", "none": "Turned off the LDAP address book"}}}

// Declared lists what the package stores.
var Declared = setting.Declare(LDAP, POP3, GreetingDelay, uniqueIDRows)

// LDAPPart serves the company address list over LDAP while the setting is on.
func (s *Service) LDAPPart(addressList func() []davd.Principal) part.Part {
	server := ldapd.New(ldapd.Deps{LogIn: s.ldapLogin, AddressList: addressList, Revision: s.state.Applied, TLS: s.d.TLS(),
		OnHandshake: s.d.ObserveTLS("LDAP"), Log: s.d.Logger("ldapd")})
	return part.Part{Name: "LDAP address book", Run: []func(context.Context) error{
		func(ctx context.Context) error {
			return s.serveWhileOn(ctx, LDAP,
				listener.Port{Protocol: "LDAP", ConfigKey: "listen.ldaps", Address: s.h.Config.Listen.LDAPS, Serve: server.Serve})
		},
		// A session does not depend on the user's home, so it continues after a move.
		func(ctx context.Context) error { return s.endSessions(ctx, func(mesh.ID) {}, server.Recheck) },
	}}
}

// ldapLogin implements ldapd.Deps.LogIn.
func (s *Service) ldapLogin(ctx context.Context, name, password string, from netip.Addr) (ldapd.Account, error) {
	l, err := s.d.Logins.LogInThrottled(ctx, signin.Request{Name: name, Password: password, Protocol: signin.LDAP, From: from})
	if errors.Is(err, login.ErrIncorrect) {
		return ldapd.Account{}, ldapd.ErrBadCredentials
	} else if err != nil {
		return ldapd.Account{}, err
	}
	return ldapd.Account{User: l.User.ID, Address: strings.ToLower(l.User.Address), IsStillAllowed: l.IsStillAllowed,
		Track: s.d.Track(signin.LDAP, l.User.ID, from, 0)}, nil
}
