package signin

import (
	"strings"
	"testing"

	"posthouse/appliance/core/i18n"
)

func TestProtocolTable(t *testing.T) {
	join := func(names []string) string { return strings.Join(names, " ") }

	for _, c := range []struct{ name, got, want string }{
		{"the bits of stored access rules", join(ProtocolNames()), "imap submission dav web admin pop3 ldap activesync"},
		{"app passwords", join(ProtocolNamesWhere(Protocol.IsForClients)), "imap submission dav pop3 ldap activesync"},
		{"connections", join(ProtocolNamesWhere(Protocol.HasConnections)), "imap submission web pop3 ldap activesync"},
		{"labels", ProtocolLabels(i18n.CLIEnglish, "submission", "admin", "jmap"), "SMTP, Admin console, jmap"},
		{"label in a rule", Admin.LabelInRule(i18n.CLIEnglish), "the admin console"},
	} {
		if c.got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, c.got, c.want)
		}
	}

	for _, p := range []Protocol{"", "jmap", PasswordCheck} {
		if p.IsKnown() || p.IsForClients() {
			t.Errorf("%q counts as a protocol that grants access", p)
		}
	}
}
