package simtest

import (
	"net/netip"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

func (l *lifecycle) turnOnLDAP() {
	l.must(api.ChangeSettings.Do(Ctx(), l.admin(), apitypes.SettingsChange{LDAPAddressBook: new(true)}))
}

// checkLDAP checks that every office lists the current addresses. Eva searches if she can sign in, and otherwise Olga.
func (l *lifecycle) checkLDAP() {
	want := []string{l.at("all"), l.at("sales"), l.at("room"), l.address(l.list)}
	if l.disasters != nil {
		for _, local := range l.disasters.listed {
			want = append(want, l.at(local))
		}
	}
	for _, a := range l.accounts {
		if !a.isDeleted && !a.isOffboarded {
			want = append(want, l.address(a))
		}
	}
	user := l.eva
	if !user.canSignIn() {
		user = l.olga
	}
	for _, office := range l.officesExcept() {
		c, err := l.w.bindLDAP(netip.MustParseAddr("192.0.2.1"), office, l.address(user), testPassword)
		l.must(err)
		got, err := searchLDAP(c, "(mail=*)")
		c.Close()
		l.must(err)
		l.compare("the LDAP address book at "+office, got, want)
	}
}
