package accessrules

import (
	"slices"
	"strings"
	"testing"

	"posthouse/appliance/core/setting"
)

func TestRulesCoverPOP3AndLDAP(t *testing.T) {
	for _, row := range []struct {
		action, when, except string
		// covered is what the rule applies to, and stored the same according to the document alone.
		covered, stored string
	}{
		{"deny", "", "", "imap submission dav web pop3 ldap", "imap submission dav web"},
		{"deny", "", "imap web", "submission dav pop3 ldap", "submission dav"},
		{"deny", "", "pop3", "imap submission dav web ldap", "imap submission dav web"},
		{"deny", "imap", "", "imap pop3 ldap", "imap"},
		{"deny", "imap", "ldap", "imap pop3", "imap"},
		{"deny", "dav", "", "dav ldap", "dav"},
		{"deny", "submission web", "", "submission web", "submission web"},
		{"deny", "pop3", "", "pop3", ""},
		{"deny", "ldap web", "", "web ldap", "web"},
		{"allow", "imap dav", "", "imap dav", "imap dav"},
		{"allow", "pop3 ldap", "", "pop3 ldap", ""},
	} {
		c := newCompany(t)
		added := c.add(newRule{Action: row.action, When: when{Protocols: strings.Fields(row.when)},
			Except: when{Protocols: strings.Fields(row.except)}})
		if row.action == "allow" {
			c.deny(when{}, when{})
		}
		for _, p := range list("imap", "submission", "dav", "web", "pop3", "ldap") {
			c.expect(slices.Contains(strings.Fields(row.covered), p) == (row.action == "allow"), "protocol="+p)
		}
		if got := c.current().export(0); got.Description != added.Description {
			t.Errorf("%+v was stored as %q", row, got.Description)
		}
		stored := decodeDocument(c.state.Settings().Values[documentKey.Name+"0"]).rules[0]
		got := strings.Join((stored.protocols() & documentProtocols).names(protocolNames), " ")
		if stored.isUnreadable || got != row.stored {
			t.Errorf("%+v: the document applies the rule to %q; unreadable: %v", row, got, stored.isUnreadable)
		}
	}
}

func TestStoredProtocolsArePinned(t *testing.T) {
	d := &document{rules: []rule{{storedRule: storedRule{ID: 7}, when: conditions{Protocols: pop3Protocol}}}}
	values, err := d.encode()
	if err != nil || values["access.rules.protocols"] != "[AAAAByAA]" {
		t.Fatalf("got %q, %v", values["access.rules.protocols"], err)
	}
	// An early release has changed the rule and left the other value alone.
	d.rules[0].when.Protocols = webProtocol
	edited, _ := d.encode()
	edited[protocolsKey.Name] = values[protocolsKey.Name]
	if got := decodeDocument(storedText(setting.Pending(edited))).rules[0].protocols(); got != webProtocol {
		t.Errorf("after an early release's edit, the rule covers %07b", got)
	}
	if edited[protocolsKey.Name] = "[damaged]"; !decodeDocument(storedText(setting.Pending(edited))).isDamaged {
		t.Error("a damaged value is ignored")
	}
}
