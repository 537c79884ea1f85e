package apitypes

import (
	"cmp"
	"fmt"
	"time"
)

// Device is a printer, scanner or similar device that may send mail without signing in.
type Device struct {
	// Name identifies the device.
	Name    string `json:"name"`
	Network string `json:"from"` // IP address or network that the device connects from, such as 10.1.0.0/24
	Sender  string `json:"as"`   // the only sender address that the device may use
	// AllowsRSAKeyExchange is true if connections from the device's network may use RSA key exchange, which lacks forward
	// secrecy. A request that omits it leaves it unchanged.
	AllowsRSAKeyExchange *bool `json:"rsa_key_exchange,omitempty"`
	// Office is the only office that accepts the device's mail, and is omitted if all do. A request that omits it leaves it
	// unchanged. A private address needs one, unless the company has a single office.
	Office string `json:"office,omitempty"`
}

// Settings holds the company-wide settings.
type Settings struct {
	MaxMessageBytes int64  `json:"max_message"` // maximum message size in bytes
	Quota           int64  `json:"quota"`       // default mailbox quota in bytes; 0 for unlimited
	Smarthost       string `json:"smarthost"`   // host or host:port that relays all external mail; empty for direct delivery
	// MTASTS is the MTA-STS policy mode (RFC 8461), which asks other mail servers to deliver only
	// over verified TLS: "enforce", "testing" or "none".
	MTASTS string `json:"mta_sts"`
	// DANE is true if mail that is sent directly goes only to servers that match their TLSA records, if they have any (RFC 7672).
	DANE bool `json:"dane"`
	// DANEExempt lists the recipient domains to which DANE does not apply, separated by commas.
	DANEExempt string `json:"dane_exempt"`
	// SmarthostUser is the user name for the smart host. It is omitted if no authentication is
	// used.
	SmarthostUser string `json:"smarthost_user,omitempty"`
	ClientName    string `json:"client_name"` // shared host name for mail clients; if empty, each office's own host name is used
	Postmaster    string `json:"postmaster"`  // user or group that receives mail to postmaster@ and abuse@
	// ACME selects the CA that issues certificates for mail clients and browsers: "letsencrypt",
	// the HTTPS URL of an ACME directory, or an empty string for the company's own CA.
	ACME string `json:"acme"`
	// TimeZone is the company's time zone, such as "Europe/Prague". It applies to generated text,
	// to working hours, and to events that have no time zone of their own. If it is empty, each
	// office uses the time zone of its machine.
	TimeZone string `json:"time_zone"`
	// Language is the language of alerts and other system messages: "en", "cs" or "de". An empty
	// string means English. Users who have chosen a language receive messages in that language.
	Language string `json:"language"`
	// AdminsFrom lists the IP addresses and networks from which administrators may open the admin
	// console, in addition to the offices' local networks. It is a comma-separated list, or
	// "anywhere".
	AdminsFrom string `json:"admins_from"`
	// TrustRouter is true if the address of an office's router counts as local for sign-ins, the admin console and devices. It is
	// false in a new company.
	TrustRouter bool `json:"trust_router"`
	// Recall is true if users can recall a message from colleagues who have not read it, within an
	// hour of sending. It is true by default.
	Recall bool `json:"recall"`
	// SendOnBehalf is true if users can let an assistant send mail on their behalf. It is true by default.
	SendOnBehalf bool `json:"send_on_behalf"`
	// GreetingDelaySeconds is how long other mail servers wait for the SMTP greeting. Those that send first are rejected.
	GreetingDelaySeconds int `json:"greeting_delay_seconds"`
	// OutageAccess is true if users can read their replicas in the webmail while their office is unreachable.
	OutageAccess bool `json:"outage_access"`
	// AttachmentSearch is true if searches cover the text of PDF and Office files, and Office files have a preview. It is true by default.
	AttachmentSearch bool `json:"attachment_search"`
	// LDAPAddressBook is true if every office serves the company address list over LDAP.
	LDAPAddressBook bool `json:"ldap_address_book"`
	// WebProxy is the proxy for the master candidates' outgoing HTTP calls, without its user name and password.
	WebProxy string `json:"web_proxy,omitempty"`
	// ActiveSync is true if phones can use Exchange ActiveSync, which is experimental. It is false by default.
	ActiveSync bool `json:"activesync"`
	// PhoneScreenLock is true if a phone must have a screen lock to use ActiveSync.
	PhoneScreenLock bool `json:"phone_screen_lock"`
	// POP3 is true if users can fetch their inbox by POP3. It is false by default.
	POP3 bool `json:"pop3"`
	// ExternalForwarding is "allow" (the default) or "forbid". If it is "forbid", no mailbox
	// automatically forwards mail to an external address, either directly or through an alias or
	// group.
	ExternalForwarding string `json:"external_forwarding"`
	// TwoFactor says when a sign-in needs a second factor: "off" (never), "optional" (if the account has
	// set one up), "external" (also for any sign-in from outside the offices' networks) or "required"
	// (always).
	TwoFactor string `json:"two_factor"`
	// TwoFactorDeadline is the end of the grace period in which accounts must set up a second
	// factor. It is omitted if there is no grace period.
	TwoFactorDeadline time.Time `json:"two_factor_deadline,omitzero"`
	// MailServers holds the server settings to enter in a mail client.
	MailServers MailServers `json:"mail_servers"`
	// LocalDNS is the record to add to the DNS server of the responding office's local network. It
	// is omitted if the office's local address is unknown.
	LocalDNS *LocalDNSRecord `json:"inside,omitempty"`
}

// MailServers holds the server settings for mail clients. All ports use implicit TLS, and the user
// name is the email address.
type MailServers struct {
	// Host is the host name for both IMAP and message submission.
	Host string `json:"host"`
	// IMAPPort is the TCP port for IMAP.
	IMAPPort int `json:"imap_port"`
	// SubmissionPort is the TCP port for sending mail (SMTP submission).
	SubmissionPort int `json:"submission_port"`
	// LDAPPort is the TCP port of the LDAP address book. It is omitted while the LDAP address book
	// is off.
	LDAPPort int `json:"ldap_port,omitempty"`
	// LDAPBase is the search base of the LDAP address book. It is omitted while the LDAP address
	// book is off.
	LDAPBase string `json:"ldap_base,omitempty"`
	// POP3Port is the TCP port for POP3. It is omitted while POP3 is off.
	POP3Port int `json:"pop3_port,omitempty"`
	// HTTPSPort is the TCP port of the webmail and the calendars. Versions before 1.6 omit it.
	HTTPSPort int `json:"https_port,omitempty"`
}

// WebmailURL returns the address of the webmail for a user.
func (m MailServers) WebmailURL(u User) string {
	host := cmp.Or(u.Server, m.Host)
	if m.HTTPSPort != 0 && m.HTTPSPort != 443 {
		host = fmt.Sprintf("%s:%d", host, m.HTTPSPort)
	}
	return "https://" + host + "/webmail"
}

// SettingsChange updates the company-wide settings. Omitted (nil) fields are left unchanged.
type SettingsChange struct {
	// MaxMessageBytes is the maximum message size in bytes.
	MaxMessageBytes *int64 `json:"max_message,omitempty"`
	// Quota is the default mailbox quota in bytes, or 0 for unlimited.
	Quota *int64 `json:"quota,omitempty"`
	// MTASTS is the MTA-STS policy mode (RFC 8461): "enforce", "testing" or "none".
	MTASTS *string `json:"mta_sts,omitempty"`
	// DANE turns DANE for outgoing mail on or off. Turning it on fails unless every master candidate's resolver validates DNSSEC.
	DANE *bool `json:"dane,omitempty"`
	// DANEExempt replaces the recipient domains to which DANE does not apply, separated by commas.
	DANEExempt *string `json:"dane_exempt,omitempty"`
	// Smarthost is the host or host:port that relays all external mail, or an empty string for
	// direct delivery. Changing it clears the credentials of the previous smart host.
	Smarthost *string `json:"smarthost,omitempty"`
	// SmarthostUser is the user name for the smart host.
	SmarthostUser *string `json:"smarthost_user,omitempty"`
	// SmarthostPassword is the password for the smart host. It is never returned.
	SmarthostPassword *string `json:"smarthost_password,omitempty"`
	// ClientName is the shared host name for mail clients. With an empty string, each office's own
	// host name is used.
	ClientName *string `json:"client_name,omitempty"`
	// Postmaster is the address of the user or group that receives mail to postmaster@ and abuse@.
	Postmaster *string `json:"postmaster,omitempty"`
	// ACME selects the CA that issues certificates: "letsencrypt", the HTTPS URL of an ACME
	// directory, or an empty string for the company's own CA.
	ACME *string `json:"acme,omitempty"`
	// TimeZone is the company's time zone, such as "Europe/Prague". With an empty string, each
	// office uses the time zone of its machine.
	TimeZone *string `json:"time_zone,omitempty"`
	// Language is the language of alerts and other system messages: "en", "cs" or "de".
	Language *string `json:"language,omitempty"`
	// AdminsFrom lists the IP addresses and networks from which administrators may open the admin
	// console, in addition to the offices' local networks. It is a comma-separated list, or
	// "anywhere".
	AdminsFrom *string `json:"admins_from,omitempty"`
	// BaseAdminsFrom is the list in AdminsFrom as you last read it. If it is set, concurrent additions and removals are preserved.
	BaseAdminsFrom []string `json:"seen_admins_from,omitzero"`
	// TrustRouter sets whether the address of an office's router counts as local for sign-ins, the admin console and devices.
	TrustRouter *bool `json:"trust_router,omitempty"`
	// ReplaceFreeBusyURLs gives every user's free/busy URL for Outlook a new secret.
	ReplaceFreeBusyURLs bool `json:"replace_free_busy_urls,omitempty"`
	// Recall turns message recall on or off. Messages that were already recalled stay recalled.
	Recall *bool `json:"recall,omitempty"`
	// SendOnBehalf allows or forbids sending on behalf of a colleague. The permissions that users have given stay stored.
	SendOnBehalf *bool `json:"send_on_behalf,omitempty"`
	// GreetingDelaySeconds is from 0, the default, to 25.
	GreetingDelaySeconds *int `json:"greeting_delay_seconds,omitempty"`
	// OutageAccess allows or forbids reading replicas in the webmail. It has an effect only while replicas are on.
	OutageAccess *bool `json:"outage_access,omitempty"`
	// AttachmentSearch turns the search in attachments and the preview of Office files on or off. Off deletes the extracted text.
	AttachmentSearch *bool `json:"attachment_search,omitempty"`
	// LDAPAddressBook turns the LDAP address book on or off. Turning it off ends all LDAP sessions.
	LDAPAddressBook *bool `json:"ldap_address_book,omitempty"`
	// WebProxy is the URL of the proxy for the backup bucket, the webhook and the heartbeat. An empty string removes it.
	WebProxy *string `json:"web_proxy,omitempty"`
	// ActiveSync turns Exchange ActiveSync on or off. Microsoft licenses patents for this protocol.
	ActiveSync *bool `json:"activesync,omitempty"`
	// PhoneScreenLock sets whether a phone must have a screen lock to use ActiveSync.
	PhoneScreenLock *bool `json:"phone_screen_lock,omitempty"`
	// POP3 turns POP3 on or off. Turning it off ends the open sessions.
	POP3 *bool `json:"pop3,omitempty"`
	// ExternalForwarding sets whether mailboxes may automatically forward mail to external
	// addresses: "allow" or "forbid". Only company administrators may change it.
	ExternalForwarding *string `json:"external_forwarding,omitempty"`
	// TwoFactor sets when a sign-in needs a second factor: "off" (never), "optional" (if the account has
	// set one up), "external" (also for any sign-in from outside the offices' networks) or "required"
	// (always). Only company administrators may change it.
	TwoFactor *string `json:"two_factor,omitempty"`
	// TwoFactorGraceDays is the grace period for setting up a second factor, from 0 to 365 days from now.
	// Until it ends, accounts without one can sign in with only a password. If it is omitted and TwoFactor
	// is tightened to "external" or "required", the period is 14 days.
	TwoFactorGraceDays *int `json:"two_factor_grace_days,omitempty"`
}
