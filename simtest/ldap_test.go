package simtest

import (
	"context"
	"crypto/tls"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-ldap/ldap/v3"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/users/ldapd"
)

func newLDAPClient(conn net.Conn) *ldap.Conn {
	c := ldap.NewConn(tls.Client(conn, clientTLS), true)
	c.Start()
	return c
}

// ldapSignIn is an entry of mailListeners. It reports success as IMAP does.
func ldapSignIn(c *lineClient, user, password string) string {
	client := newLDAPClient(c.conn)
	defer client.Close()
	if err := client.Bind(user, password); err != nil {
		return err.Error()
	}
	return "a OK"
}

// bindLDAP opens a session at an office.
func (w *World) bindLDAP(from netip.Addr, office, name, password string) (*ldap.Conn, error) {
	conn, err := w.dial(context.Background(), netip.AddrPortFrom(from, 50000), w.Office(office).cfg.Listen.LDAPS)
	if err != nil {
		return nil, err
	}
	c := newLDAPClient(conn)
	if err := c.Bind(name, password); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// searchLDAP returns the addresses of the entries that match.
func searchLDAP(c *ldap.Conn, filter string) (addresses []string, err error) {
	r, err := c.Search(&ldap.SearchRequest{BaseDN: ldapd.BaseDN, Scope: ldap.ScopeSingleLevel, Filter: filter, Attributes: []string{"mail"}})
	if err != nil {
		return nil, err
	}
	for _, e := range r.Entries {
		addresses = append(addresses, e.GetAttributeValue("mail"))
	}
	return addresses, nil
}

// TestLDAPAddressBook follows a user of praha who uses the address book at the branch-only office plzen.
func TestLDAPAddressBook(t *testing.T) {
	appPasswordStory(t, false, func(t *testing.T, w *World) {
		const user, colleague = "praha@" + Domain, "hq@" + Domain
		admin := w.Office("hq").API()
		change := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
			w.Until("all offices know the change", time.Minute, w.Equal)
		}
		bind := func(office, name, password string) *ldap.Conn {
			t.Helper()
			c, err := w.bindLDAP(remoteClient, office, name, password)
			if err != nil {
				t.Fatalf("%s at %s: %v", name, office, err)
			}
			t.Cleanup(func() { c.Close() })
			return c
		}
		expectRefusal := func(password string, code uint16) {
			t.Helper()
			if _, err := w.bindLDAP(remoteClient, "plzen", user, password); !ldap.IsErrorWithCode(err, code) {
				t.Errorf("got %v, want the code %d", err, code)
			}
		}
		expectFound := func(c *ldap.Conn, want ...string) {
			t.Helper()
			if got, err := searchLDAP(c, "(cn=*dvorak*)"); err != nil || !slices.Equal(got, want) {
				t.Errorf("found %q, %v; want %q", got, err, want)
			}
		}
		expectEnd := func(why string, c *ldap.Conn) { w.Until("the session ends after "+why, 5*time.Second, c.IsClosing) }
		isOpen := func() bool {
			conn, err := w.dial(Ctx(), netip.AddrPortFrom(remoteClient, 50000), w.Office("plzen").cfg.Listen.LDAPS)
			return err == nil && conn.Close() == nil
		}

		if isOpen() {
			t.Fatal("the port is open by default")
		}
		change(api.ChangeSettings.Do(Ctx(), admin, apitypes.SettingsChange{LDAPAddressBook: new(true)}))
		change(api.ChangeUser.Do(Ctx(), admin, apitypes.UserChange{Address: colleague, Name: new("Jana Dvořáková")}))
		main := bind("plzen", user, testPassword)
		expectFound(main, colleague)
		expectFound(bind("hq", "praha", testPassword), colleague)
		expectFound(bind("praha", "mail="+user+","+ldapd.BaseDN, testPassword), colleague)
		change(api.ChangeUser.Do(Ctx(), admin, apitypes.UserChange{Address: colleague, Hidden: new(true)}))
		expectFound(main)
		change(api.ChangeUser.Do(Ctx(), admin, apitypes.UserChange{Address: colleague, Hidden: new(false)}))

		began := time.Now()
		for range 3 {
			expectRefusal("wrong", ldap.LDAPResultInvalidCredentials)
		}
		if took := time.Since(began); took < (1+2+4)*time.Second {
			t.Errorf("three guesses took only %v", took)
		}
		history, err := api.SearchSignIns.Call(Ctx(), admin, apitypes.SignInSearch{Account: user, Protocol: "ldap"})
		var outcomes []apitypes.SignInOutcome
		for _, s := range history.SignIns {
			outcomes = append(outcomes, s.Outcome)
		}
		if slices.Sort(outcomes); err != nil || len(slices.Compact(outcomes)) != 2 {
			t.Errorf("the history lacks the successes or the failures: %+v, %v", history, err)
		}

		scanner := newAppPassword(t, w, "praha", "Scanner")
		revoked := bind("plzen", user, scanner.Password)
		change(api.RevokeAppPassword.Do(Ctx(), admin, apitypes.AppPasswordRevocation{Address: user, All: true}))
		expectEnd("the revocation", revoked)
		expectFound(main, colleague)
		change(api.ChangeUser.Do(Ctx(), admin, apitypes.UserChange{Address: user, Disabled: new(true)}))
		expectEnd("the user was disabled", main)
		expectRefusal(testPassword, ldap.LDAPResultInvalidCredentials)
		change(api.ChangeUser.Do(Ctx(), admin, apitypes.UserChange{Address: user, Disabled: new(false)}))

		denied := bind("plzen", "plzen@"+Domain, testPassword)
		change(api.AddAccessRule.Do(Ctx(), admin, apitypes.NewAccessRule{Action: apitypes.AccessDeny,
			When: apitypes.AccessConditions{Users: []string{"plzen@" + Domain}, Protocols: []string{"ldap"}}}))
		expectEnd("an access rule", denied)
		if _, err := w.bindLDAP(remoteClient, "hq", "plzen", testPassword); err == nil || !strings.Contains(err.Error(), "access rules") {
			t.Errorf("despite the access rule: %v", err)
		}

		// A branch-only office can check an app password by itself, but not another office's main password.
		const newPassword = "a new long password"
		change(api.ChangeUser.Do(Ctx(), admin, apitypes.UserChange{Address: user, Password: new(newPassword)}))
		laptop := newAppPassword(t, w, "praha", "Laptop")
		w.Cut("plzen").FromAll()
		expectRefusal(newPassword, ldap.LDAPResultUnavailable)
		last := bind("plzen", user, laptop.Password)
		expectFound(last, colleague)

		w.HealAll()
		change(api.ChangeSettings.Do(Ctx(), admin, apitypes.SettingsChange{LDAPAddressBook: new(false)}))
		if expectEnd("the setting was turned off", last); isOpen() {
			t.Error("the port is still open")
		}
	})
}
