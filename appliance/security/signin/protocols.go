package signin

import (
	"cmp"
	"strings"

	"posthouse/appliance/core/i18n"
)

// Protocol is the service that a client signs in to. The values are stored and sent between offices.
type Protocol string

// Protocol values.
const (
	// IMAP covers mail clients that read mail over IMAP.
	IMAP Protocol = "imap"
	// Submission covers mail clients that send mail over SMTP.
	Submission Protocol = "submission"
	// POP3 covers mail clients that download mail over POP3.
	POP3 Protocol = "pop3"
	// LDAP covers the address book that Posthouse serves over LDAP. It is unrelated to the
	// company's own LDAP directory.
	LDAP Protocol = "ldap"
	// DAV covers CalDAV, CardDAV and free/busy requests.
	DAV Protocol = "dav"
	// ActiveSync covers phones that synchronize over Exchange ActiveSync.
	ActiveSync Protocol = "activesync"
	// Web covers the webmail, the calendar and all other pages for users.
	Web Protocol = "web"
	// Admin covers the admin console and the API on the HTTPS port.
	Admin Protocol = "admin"
	// PasswordCheck is a pseudo-protocol for forms that only verify the main password. It grants no
	// access: a session that follows must still pass the Gate.
	PasswordCheck Protocol = "password-check"
)

// protocolInfo is a row of the table of protocols.
type protocolInfo struct {
	name           Protocol
	label          string
	labelInRule    string // follows "via" in an access rule; "" if it is the label
	isForClients   bool
	isForBrowsers  bool // its labels are translated
	hasConnections bool
}

// protocols declares every protocol that grants access. Stored access rules have one bit for each row, so do not reorder the
// rows. The eight bits are used up: another row needs a new format in package accessrules.
var protocols = []protocolInfo{
	{name: IMAP, label: "IMAP", isForClients: true, hasConnections: true},
	{name: Submission, label: "SMTP", isForClients: true, hasConnections: true},
	{name: DAV, label: "CalDAV/CardDAV", labelInRule: "DAV", isForClients: true},
	{name: Web, label: i18n.Text("Webmail§protocol"), labelInRule: i18n.Text("webmail§after via"), isForBrowsers: true, hasConnections: true},
	{name: Admin, label: i18n.Text("Admin console§protocol"), labelInRule: i18n.Text("the admin console§after via"), isForBrowsers: true},
	{name: POP3, label: "POP3", isForClients: true, hasConnections: true},
	{name: LDAP, label: "LDAP", isForClients: true, hasConnections: true},
	{name: ActiveSync, label: "ActiveSync", isForClients: true, hasConnections: true},
}

// ProtocolNames returns the names of the protocols that grant access, in an order that never changes.
func ProtocolNames() []string { return ProtocolNamesWhere(Protocol.IsKnown) }

// ProtocolNamesWhere returns those of ProtocolNames that meet a condition.
func ProtocolNamesWhere(matches func(Protocol) bool) (names []string) {
	for _, row := range protocols {
		if matches(row.name) {
			names = append(names, string(row.name))
		}
	}
	return names
}

// info returns the row of p. An unknown protocol has only its name as a label.
func (p Protocol) info() protocolInfo {
	for _, row := range protocols {
		if row.name == p {
			return row
		}
	}
	return protocolInfo{label: string(p)}
}

// IsKnown reports whether p is one of ProtocolNames.
func (p Protocol) IsKnown() bool { return p.info().name != "" }

// IsForClients reports whether p is used by mail and calendar clients, and therefore accepts app passwords.
func (p Protocol) IsForClients() bool { return p.info().isForClients }

// HasConnections reports whether the sessions of p appear in the list of open connections.
func (p Protocol) HasConnections() bool { return p.info().hasConnections }

// LabelInRule returns the name of p as it follows "via" in the description of an access rule.
func (p Protocol) LabelInRule(l *i18n.Language) string {
	row := p.info()
	return row.translate(l, cmp.Or(row.labelInRule, row.label))
}

// ProtocolLabels returns the names by which users know the protocols, separated by commas.
func ProtocolLabels(l *i18n.Language, names ...string) string {
	labels := make([]string, len(names))
	for i, name := range names {
		row := Protocol(name).info()
		labels[i] = row.translate(l, row.label)
	}
	return strings.Join(labels, ", ")
}

func (row protocolInfo) translate(l *i18n.Language, label string) string {
	if row.isForBrowsers {
		return l.T(label)
	}
	return label
}
