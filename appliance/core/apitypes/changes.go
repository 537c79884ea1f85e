package apitypes

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// The replicated state describes a change with its internal setting names, because all offices must
// store the same text, whichever version they run. This file turns that text into wording for users.

// ChangeLabel defines how a change to a company setting or user attribute is described in the admin
// console.
type ChangeLabel struct {
	// Key is the internal name of the setting or attribute that the label describes. It is the name used
	// in the company configuration's change descriptions, or in its maps of values, secrets or attributes.
	// A Key that ends with a dot is a prefix, and the text after it names the subject of the change, such
	// as an office.
	Key string
	// Name is the display name of the setting or attribute, as used in "Changed the …". If it is empty,
	// that sentence is omitted because the change is automatic or another line describes it.
	Name string
	// Sentences holds format strings to use instead of "Changed the …", keyed by the new value. Three keys
	// are special: "none" (the value was removed), "set" (it was set for the first time) and "*" (any
	// other value). The arguments are the subject of the change, if any, and then the new value. An
	// argument formatted with %v is translated.
	Sentences map[string]string
}

// SettingLabels holds the labels for company settings. A setting.Key needs one only to replace or omit the default
// sentence, which quotes its name: Changed the setting “census on”.
var SettingLabels = []ChangeLabel{
	{"largest message", "maximum message size", map[string]string{"*": "The maximum message size is now %s"}},
	{"smarthost", "smart host", map[string]string{"*": "External mail is now sent through %s", "none": "External mail is now sent directly"}},
	{"client name", "shared host name", map[string]string{"*": "The shared host name is now %s"}},
	{"mesh name", "company name", nil},
	{"postmaster", "postmaster", map[string]string{"*": "Alerts are now sent to %s"}},
	{"quota", "default mailbox quota", map[string]string{"*": "The default mailbox quota is now %s",
		"none": "Removed the default mailbox quota"}},
	{"take-back time", "master failback delay", nil},
	{"accepted-risks", "", nil}, // each change has its own entry
	{"access.rules.", "access rules", nil},
	{"admin.role.", "", map[string]string{"mesh": "%s is now a company administrator",
		"domain": "%s is now a domain administrator", "auditor": "%s is now an auditor",
		"*": "%s is now an office administrator", "none": "%s is now a company administrator"}},
	{"admin.factors.", "", nil},
	{"alerts.webhook", "alert webhook", nil},
	{"api-tokens.", "", nil}, // each change has its own entry
	{"twins.", "", nil},      // a choice has its own entry
	{"two-factor.key", "", nil},
	{"two-factor", "two-factor policy", map[string]string{"none": "Turned off two-factor authentication",
		"optional": "Two-factor authentication is now optional", "required": "Two-factor authentication is now required everywhere",
		"external": "Two-factor authentication is now required outside the offices' networks"}},
	{"two-factor.deadline", "grace period for two-factor authentication", nil},
	{"two-factor.deadline.external", "", nil},
	{"admins-from", "networks allowed for administrator sign-in", map[string]string{"anywhere": "Administrators can now sign in from anywhere",
		"*": "Administrators can now also sign in from %s", "none": "Administrators can now sign in only from office networks"}},
	{"archive.days", "archive retention period", map[string]string{"*": "The archive retention period is now %s days"}},
	{"archive.on", "archive", map[string]string{"yes": "Turned on archiving", "none": "Turned off archiving"}},
	{"archive.outside", "archive scope", map[string]string{"yes": "Only external mail is now archived"}},
	{"backup.bucket", "backup bucket", nil},
	{"backup.credentials", "credentials for the backup bucket", nil},
	{"backup.folder", "", nil},
	{"backup.keep", "restore points", map[string]string{"off": "Backups no longer keep restore points",
		"*": "Backups now keep daily, weekly and monthly restore points: %s"}},
	{"backup.key", "backup key", nil},
	{"backup.place", "backup destination", map[string]string{"none": "Turned off backups"}},
	{"backup.restored.", "", nil},
	{"backup.to", "", nil},
	{"certificates.acme", "certificates", map[string]string{"letsencrypt": "Certificates are now issued by Let's Encrypt",
		"*": "Certificates are now issued by %s", "none": "Certificates are now issued by the company's own certificate authority"}},
	{"certificates.common", "", nil},
	{"certificates.public", "", nil},
	{"copy-limits", "", nil}, // each change has its own entry
	{"devices.rsa-key-exchange", "devices that may use RSA key exchange", nil},
	{"directory.", "directories", nil},
	{"dkim.", "DKIM keys", nil},
	{"domain.catch-all.", "routing for unknown addresses", map[string]string{"*": "Mail for unknown addresses at %s is now delivered to %s",
		"none": "Removed the catch-all address for %s"}},
	{"domain.dkim.", "DKIM keys", nil},
	{"domain.footer.", "footer", map[string]string{"": "Changed the footer for %s", "none": "Removed the footer for %s"}},
	{"domain.footer-part.", "", nil},
	{"domain.merged.", "", nil},
	{"domain.outgoing-limit.", "size limit for external mail", map[string]string{
		"*": "The size limit for external mail from %s is now %s bytes", "none": "Removed the size limit for external mail from %s"}},
	{"domain.unknown-to.", "routing for unknown addresses",
		map[string]string{"*": "Mail for unknown addresses at %s is now relayed to the server %s",
			"none": "Mail for unknown addresses at %s is no longer relayed to another server"}},
	{"external-forwarding", "external forwarding setting", map[string]string{"forbid": "External forwarding is now forbidden",
		"none": "External forwarding is now allowed"}},
	{"failover.deleted.", "", nil},
	{"filter.allow", "networks exempt from spam filtering", nil},
	{"filter.attachments", "blocked attachment types", map[string]string{"*": "These attachment types are now blocked: %s",
		"none": "All attachment types are now accepted"}},
	{"filter.block", "networks whose mail is rejected", nil},
	{"filter.check", "filter", map[string]string{"yes": "Turned on spam and virus filtering",
		"no": "Turned off spam and virus filtering", "none": "Turned off spam and virus filtering"}},
	{"filter.encrypted-archives", "action for encrypted archives", map[string]string{
		"quarantine": "Encrypted archive attachments are now quarantined",
		"none":       "Encrypted archive attachments are now delivered"}},
	{"filter.inspect-zip", "zip file inspection", map[string]string{"yes": "Turned on the inspection of zip files",
		"none": "Turned off the inspection of zip files"}},
	{"filter.junk-score", "spam threshold for the Junk folder", nil},
	{"filter.senders.", "sender lists", nil},
	{"filter.spam-score", "score for definite spam", nil},
	{"filter.hourly", "hourly limit for external recipients", nil},
	{"filter.spam", "action for definite spam", map[string]string{"refuse": "Definite spam is now rejected",
		"quarantine": "Definite spam is now quarantined"}},
	{"filter.when-down", "action for filter outages", map[string]string{
		"defer": "Incoming mail is now deferred while the filter is not responding",
		"pass":  "Incoming mail is now accepted unchecked while the filter is not responding"}},
	{"firststeps.aside.", "", nil},
	{"firststeps.offices", "", nil},
	{"group.everybody.", "dynamic groups", map[string]string{"all": "A group now includes all users in the company",
		"*": "A group now includes all users at one office", "none": "A group's members are now managed manually"}},
	{"language", "language for system messages", map[string]string{"en": "System messages are now sent in English",
		"cs": "System messages are now sent in Czech", "de": "System messages are now sent in German"}},
	{"ldap-address-book", "LDAP address book setting", map[string]string{"on": "Turned on the LDAP address book",
		"none": "Turned off the LDAP address book"}},
	{"logo", "", map[string]string{"set": "Changed the company logo", "*": "Changed the company logo",
		"none": "Removed the company logo"}},
	{"maintenance.", "", map[string]string{"set": "Started maintenance at the office %s", "none": "Ended maintenance at the office %s"}},
	{"merge.", "", nil}, // the merge has its own entries
	{"mta-sts", "MTA-STS policy", map[string]string{"enforce": "MTA-STS now requires verified TLS for incoming mail",
		"testing": "MTA-STS now requests verified TLS for incoming mail (testing mode)",
		"none":    "MTA-STS no longer requests verified TLS for incoming mail"}},
	{"mx.", "", nil}, // which the line of the office says
	{"newcomers.", "defaults for new users", nil},
	{"office.name.", "office name", map[string]string{"*": "The display name for %s is now %s"}},
	{"office.relays", "relay servers", nil},
	{"office.successor.", "", nil}, // the replacement has its own entry
	{"oldserver", "old mail server", nil},
	{"oldserver.accepted", "cutover checklist", nil},
	{"oldserver.credential", "password for the old server", nil},
	{"oldserver.cutover", "cutover status", nil},
	{"oldserver.migration", "old mail server", nil},
	{"oldserver.paused", "", map[string]string{"*": "Paused the nightly imports", "none": "Resumed the nightly imports"}},
	{"oldserver.password", "password for the old server", nil},
	{"outbound.", "route for external mail", map[string]string{"direct": "External mail from %s is now sent directly",
		"none": "Users at %s can no longer send external mail", "master": "External mail from %s is now sent through the master"}},
	{"push.key", "", nil},
	{"pop3", "POP3 setting", map[string]string{"on": "Turned on POP3", "none": "Turned off POP3"}},
	{"recall", "message recall setting", map[string]string{"off": "Turned off message recall", "none": "Turned on message recall"}},
	{"replica.", "replica placement", nil},
	{"replica.lost.", "", nil}, // the failover has its own entry
	{"replicas", "replicas", map[string]string{"on": "Turned on replicas", "none": "Turned off replicas"}},
	{"retention", "", nil}, // retention rules have their own entries
	{"retention.domains", "", nil},
	{"routes.", "", nil}, // routes have their own entries
	{"shared.turning", "", nil},
	{"smarthost.password", "smart host password", nil},
	{"smarthost.user", "smart host user name", nil},
	{"srs", "", nil},
	{"sso.ca", "CA certificate for single sign-on", nil},
	{"sso.client", "client ID for single sign-on", nil},
	{"sso.epoch", "", nil},
	{"sso.issuer", "single sign-on provider", map[string]string{"*": "Single sign-on now uses %s", "none": "Turned off single sign-on"}},
	{"sso.label", "sign-in button label", nil},
	{"reputation", "", map[string]string{"*": "Turned on reputation monitoring", "none": "Turned off reputation monitoring"}},
	{"reputation.lists", "DNS blocklists", nil},
	{"sso.secret", "client secret for single sign-on", nil},
	{"sso.trust-addresses", "setting for trusting the sign-in provider's email addresses", nil},
	{"sso.trust-second-factor", "setting for trusting the sign-in provider's second factor", nil},
	{"sso.trust-unverified-addresses", "sign-in provider whose unverified addresses are trusted", nil},
	{"stolen.", "", map[string]string{"set": "%s was reported stolen"}},
	{"time-zone", "time zone", map[string]string{"*": "The time zone is now %s", "none": "Each office now uses the time zone of its machine"}},
	{"updates.hour", "automatic update time", map[string]string{"*": "Updates are now installed automatically at %s:00",
		"none": "Turned off automatic updates"}},
	{"updates.since", "", nil},
	{"updates.stopped", "", nil},
}

// UserLabels holds the labels for attributes of users, rooms and shared mailboxes.
var UserLabels = []ChangeLabel{
	{"address", "address", nil},
	{"aliases", "aliases", nil},
	{"name", "name", nil},
	{"send-as addresses", "send-as addresses", nil},
	{"log-in", "sign-in status", map[string]string{"off": "%s can no longer sign in", "on": "%s can sign in again"}},
	{"quota", "mailbox quota", map[string]string{"*": "The mailbox quota for %s is now %s",
		"none": "The mailbox for %s now uses the default quota"}},
	{"administrator", "", map[string]string{"set": "%s is now an administrator", "none": "%s is no longer an administrator"}},
	{"calendar.hidden", "address book visibility", map[string]string{"yes": "%s is now hidden from the address book",
		"none": "%s is listed in the address book again"}},
	{"calendar.titles", "calendar visibility", map[string]string{"yes": "Colleagues can now see %s's event titles",
		"none": "Colleagues can now see only %s's availability"}},
	{"delete.on", "mailbox deletion date", map[string]string{"*": "The mailbox for %s will be deleted on %v",
		"none": "Canceled the scheduled deletion of the mailbox for %s"}},
	{"deleted.owned", "", nil},
	{"directory.dn", "", nil},
	{"directory.dn.before", "", nil},
	{"directory.entry", "", nil},
	{"directory.former", "", nil},
	{"directory.login", "", nil},
	{"directory.off", "", nil},
	{"failover.from", "", nil},
	{"leave.answer", "", nil},
	{"leave.chosen", "", nil},
	{"leave.on", "last working day", map[string]string{"*": "%s leaves the company on %v",
		"none": "%s is no longer scheduled to leave the company"}},
	{"left.mail", "", nil},
	{"left", "", map[string]string{"set": "%s has left the company", "none": "%s has returned to the company"}},
	{"signin.apps", "", nil},
	{"signin.factors", "", nil},
	{"list.mobile", "mobile number", nil},
	{"list.phone", "phone number", nil},
	{"list.place", "office location", nil},
	{"list.title", "job title", nil},
	{"mailinglist", "", map[string]string{"set": "%s is now a mailing list"}},
	{"mailinglist.policy", "posting policy", map[string]string{"anyone": "Anyone can now post to %s",
		"members": "Members can now post to %s", "moderated": "Posts to %s now need approval"}},
	{"mailinglist.prefix", "subject prefix", nil},
	{"mailinglist.subscription", "subscription setting", map[string]string{"anyone": "Anyone can now subscribe to %s",
		"colleagues": "Colleagues can now subscribe to %s", "closed": "Only administrators can now add members to %s"}},
	{"oldserver.import", "nightly import", nil},
	{"oldserver.login", "old server user name", nil},
	{"outgoing-limit", "size limit for external mail", map[string]string{"*": "The size limit for external mail from %s is now %s bytes",
		"-1": "Removed the size limit for external mail from %s", "none": "%s now has the domain's size limit for external mail"}},
	{"password.link", "", map[string]string{"set": "%s now has a password setup link", "*": "%s now has a new password setup link"}},
	{"password.stolen", "", nil},
	{"push.choice", "", nil},
	{"push.device.", "", nil},
	{"retention", "", nil},
	{"room.capacity", "capacity", nil},
	{"room.group", "booking permissions", nil},
	{"room.horizon", "booking window", nil},
	{"room.type", "resource type", nil},
	{"shared", "", map[string]string{"set": "%s is now a shared mailbox"}},
	{"shared.folders", "", nil}, // which the office notes with the names
	{"shared.members", "mailbox members", nil},
	{"shared.readers", "read-only members", nil},
}

// change is one of those that a line tells.
type change struct {
	name     ChangeLabel
	about    string // "" for nothing, or for what is not there any more
	was, is  string // "none" for no value, "" for one that is not known
	readable bool   // for people
}

var (
	ofCompany = regexp.MustCompile(`^Changed (.+) in the settings$`)
	ofPerson  = regexp.MustCompile(`^Changed (.+) of user (\S+)$`)
	ofOffice  = regexp.MustCompile(`^office name \S+: `)
	listedKey = regexp.MustCompile(`, | and (?:\d+ others$)?`)
	state     = regexp.MustCompile(` \(now (on|off)\)$`)
	anID      = regexp.MustCompile(`\b[0-9a-f]{16,}\b`)
)

// Describe returns the event in wording for users. lines holds the sentences, and may be empty because
// automatic changes are omitted. details holds any old and new values that the sentences do not
// mention. e.Text is left unchanged, because API clients rely on its wording.
func (e Event) Describe() (lines, details []string) {
	names, listed, person := SettingLabels, "", ""
	if m := ofCompany.FindStringSubmatch(e.Text); m != nil {
		listed = m[1]
	} else if m := ofPerson.FindStringSubmatch(e.Text); m != nil {
		names, listed, person = UserLabels, m[1], m[2]
	} else {
		for _, d := range e.Details { // the line names the office
			details = append(details, ofOffice.ReplaceAllString(d, "name: "))
		}
		return []string{e.Text}, details
	}
	var changed []string
	all := changesOf(names, listed, e.Details)
	left := slices.ContainsFunc(all, func(c change) bool { return c.name.Key == "left" })
	for _, c := range all {
		if c.name.Key == "leave.on" && left { // the day has come
			continue
		}
		if person != "" {
			c.about = person
		}
		if line := c.sentence(); line != "" {
			if !slices.Contains(lines, line) {
				lines = append(lines, line)
			}
			continue
		}
		if c.name.Name == "" || slices.Contains(changed, c.name.Name) {
			continue
		}
		if c.name.Key != "" || person != "" {
			changed = append(changed, c.name.Name)
		} else if line := fmt.Sprintf("Changed the setting “%s”", c.name.Name); !slices.Contains(lines, line) {
			lines = append(lines, line)
		}
		if c.readable {
			details = append(details, c.name.Name+": "+c.was+" → "+c.is)
		}
	}
	if len(changed) > 0 {
		line := "Changed the " + changed[0]
		if n := len(changed) - 1; n > 0 {
			line = "Changed the " + strings.Join(changed[:n], ", ") + " and " + changed[n]
		}
		if person != "" {
			line += " of " + person
		}
		lines = append(lines, line)
	}
	return lines, details
}

// changesOf reads what has changed in the details of an event, or else in its text.
func changesOf(names []ChangeLabel, listed string, details []string) (out []change) {
	for _, d := range details {
		key, value, _ := strings.Cut(d, ": ")
		key = strings.TrimSuffix(strings.TrimSuffix(strings.TrimPrefix(key, "secret "), " added"), " removed")
		c := named(names, key)
		switch c.was, c.is, c.readable = strings.Cut(value, " → "); {
		case c.readable:
			c.readable = !anID.MatchString(value)
		case value == "set":
			c.was, c.is = "none", ""
		case value == "removed":
			c.was, c.is = "", "none"
		default:
			c.was, c.is = "", ""
		}
		out = append(out, c)
	}
	if out != nil {
		return out
	}
	for _, key := range listedKey.Split(listed, -1) {
		key = strings.TrimPrefix(key, "the secret ")
		now := state.FindStringSubmatch(key)
		if key = state.ReplaceAllString(key, ""); key == "" {
			continue
		}
		c := named(names, key)
		if now != nil {
			c.is = now[1]
		}
		out = append(out, c)
	}
	return out
}

// named finds the name of a key, whose dots the domain state writes as spaces.
func named(names []ChangeLabel, key string) (c change) {
	words := strings.ReplaceAll(key, ".", " ")
	c.name = ChangeLabel{Name: key} // it has no label in this version
	longest := 0
	for _, n := range names {
		k := strings.ReplaceAll(n.Key, ".", " ")
		about, ok := strings.CutPrefix(words+" ", k)
		if ok = ok && (strings.HasSuffix(k, " ") || about == " "); ok && len(k) > longest {
			c.name, longest = n, len(k)
			c.about = strings.TrimPrefix(key[min(len(k), len(key)):], "of ")
		}
	}
	return c
}

// sentence returns the one for the new value, or "".
func (c change) sentence() string {
	text := c.name.Sentences[c.is]
	if text == "" && c.was == "none" {
		text = c.name.Sentences["set"]
	}
	if text == "" && c.is != "none" && c.was != "" {
		text = c.name.Sentences["*"]
	}
	var gaps []any
	if c.about != "" {
		gaps = append(gaps, c.about)
	}
	if c.readable && (c.about != "" || !strings.HasSuffix(c.name.Key, ".")) {
		gaps = append(gaps, FormatDate(c.is))
	}
	n := strings.Count(text, "%")
	if n > len(gaps) {
		return ""
	}
	return fmt.Sprintf(text, gaps[:n]...)
}
