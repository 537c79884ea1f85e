package appliance

import (
	"context"
	"errors"
	"net/netip"
	"strings"

	"posthouse/appliance/monitor/connections"
	"posthouse/appliance/security/signin"
	"posthouse/appliance/users/ldapd"
	"posthouse/mesh"
)

// ldapAddressBookPart serves the company address list over LDAP while the setting is on.
func ldapAddressBookPart(n *Node) Part {
	server := ldapd.New(ldapd.Deps{LogIn: n.logins.ldapLogin, AddressList: n.userData.AddressList, Revision: n.state.Applied,
		TLS: n.certs.TLSConfig(), Log: n.logger("ldapd")})
	return Part{Name: "LDAP address book", Run: []func(context.Context) error{
		n.optionalListener("LDAP", "listen.ldaps", n.cfg.Listen.LDAPS, settings{n}.isLDAPOn, server.Serve).Run,
		// A session does not depend on the user's home, so it continues after a move.
		func(ctx context.Context) error { return n.listeners.endSessions(ctx, func(mesh.ID) {}, server.Recheck) },
	}}
}

// ldapLogin implements ldapd.Deps.LogIn.
func (lg *logins) ldapLogin(ctx context.Context, name, password string, from netip.Addr) (ldapd.Account, error) {
	l, err := lg.logInThrottled(ctx, signin.Request{Name: name, Password: password, Protocol: signin.LDAP, From: from})
	if errors.Is(err, errLogin) {
		return ldapd.Account{}, ldapd.ErrBadCredentials
	} else if err != nil {
		return ldapd.Account{}, err
	}
	return ldapd.Account{User: l.user.ID, Address: strings.ToLower(l.user.Address), IsStillAllowed: lg.still(l.user, l.attempt),
		Track: lg.n.connections.Tracker(connections.Connection{Protocol: string(signin.LDAP), User: l.user.ID, Client: from})}, nil
}

func (st settings) isLDAPOn() bool {
	return st.n.state.Settings().Values[ldapd.SettingKey] == ldapd.SettingOn
}

// ldapServer returns the port and the search base for clients, or zero values while the address book is off.
func (st settings) ldapServer() (port int, base string) {
	if !st.isLDAPOn() {
		return 0, ""
	}
	return portOf(st.n.cfg.Listen.LDAPS, 636), ldapd.BaseDN
}

// addLDAPSetting adds a change of the setting to values. The console sends the setting with every change of its form, so
// only a change from off to on needs all offices to be current.
func (st settings) addLDAPSetting(isOn *bool, values map[string]string) error {
	switch {
	case isOn == nil:
	case !*isOn:
		values[ldapd.SettingKey] = "" // removes the key
	default:
		if values[ldapd.SettingKey] = ldapd.SettingOn; !st.isLDAPOn() {
			return signin.CheckListenerLevel(st.n.state)
		}
	}
	return nil
}
