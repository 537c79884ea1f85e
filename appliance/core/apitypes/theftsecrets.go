package apitypes

import "posthouse/appliance/core/i18n/phrase"

// ExposedSecret is a password or key on a stolen machine that Posthouse cannot make useless by itself. It never contains the secret.
type ExposedSecret struct {
	// Kind is "old-server-password", "old-server-application", "directory", "sso", "bucket", "smarthost", "webhook", "blocklists",
	// "dkim", "ca", "former-ca", "permanent-keys", "removed", "join-token", "certificates" or "calendar-urls".
	// More kinds may be added.
	Kind string `json:"kind"`
	// Name is the server, directory or token that the secret belongs to, if any.
	Name string `json:"name,omitempty"`
	// Advice explains in English what to do.
	Advice string `json:"do"`
	// IsPending is true if the secret is known not to have been saved again or revoked in Posthouse since the theft was reported.
	IsPending bool `json:"pending,omitempty"`
}

// The values of ExposedSecret.Kind.
const (
	SecretOldServerPassword    = "old-server-password"    // the master password of the import
	SecretOldServerApplication = "old-server-application" // the Microsoft 365 or Google credential of the import
	SecretDirectory            = "directory"              // an LDAP bind password
	SecretSingleSignOn         = "sso"                    // the OpenID Connect client secret
	SecretBucket               = "bucket"                 // the access key of the backup bucket
	SecretSmarthost            = "smarthost"              // a route's password or client secret
	SecretWebhook              = "webhook"                // the URL of the alert webhook
	SecretBlocklists           = "blocklists"             // keys in the names of DNS blocklists
	SecretDKIM                 = "dkim"                   // the previous DKIM keys
	SecretCA                   = "ca"                     // the key of the company's CA
	SecretFormerCA             = "former-ca"              // the key of a CA that has been replaced since the theft
	SecretPermanentKeys        = "permanent-keys"         // the SRS and VAPID keys
	SecretRemoved              = "removed"                // credentials that remain in the log of the domain state
	SecretJoinToken            = "join-token"             // a reusable join token
	SecretCertificates         = "certificates"           // the keys of uploaded, configured and ACME certificates
	SecretCalendarURLs         = "calendar-urls"          // the URLs of users' calendar subscriptions
)

// Advice that several secrets share.
const (
	BucketAdvice = "The thief can delete the backups in %s. " +
		"Revoke the bucket's access key at the provider now, and enter a new one in Posthouse."
	SmarthostAdvice     = "Change the password or client secret for the smart host %s, both at the provider and in Posthouse."
	WebhookAdvice       = "Revoke the URL of the alert webhook at %s, and enter a new one in Posthouse."
	PermanentKeysAdvice = "The keys for push notifications and for the return addresses of forwarded mail cannot be replaced. " +
		"They open no mailbox, but watch for forged notifications and bounces."
)

// NewExposedSecret returns a secret with the advice for its kind. Secrets in the settings declare their own advice.
func NewExposedSecret(kind, name string) ExposedSecret {
	return ExposedSecret{Kind: kind, Name: name, Advice: secretAdvice(kind, name).String()}
}

func secretAdvice(kind, name string) *phrase.Message {
	switch kind {
	case SecretBucket:
		return phrase.New(BucketAdvice, name)
	case SecretSmarthost:
		return phrase.New(SmarthostAdvice, name)
	case SecretWebhook:
		return phrase.New(WebhookAdvice, name)
	case SecretCA:
		return phrase.New("The key of the company's CA lets the thief impersonate your servers. " +
			"After the theft report, replace the CA under Security > Certificate, or with: posthouse certificate new-ca")
	case SecretFormerCA:
		return phrase.New("The company's CA has been replaced. Remove the former one from all devices, because the thief has its key.")
	case SecretRemoved:
		return phrase.New("The disk may also contain credentials that were removed from Posthouse, such as those of a finished migration. " +
			"Revoke any that still work.")
	case SecretJoinToken:
		return phrase.New("The machine joined with a token that is still valid. Revoke it: posthouse token remove %s", name)
	case SecretCertificates:
		return phrase.New("If the machine had an uploaded or configured certificate, or one from a public CA, ask the issuer to revoke it. " +
			"Wherever else an uploaded or configured certificate is used, install one with a new key.")
	case SecretCalendarURLs:
		return phrase.New("Ask the users whose mailboxes were on the disk to reset the private URLs of their subscribed calendars.")
	}
	panic("unknown kind of secret: " + kind)
}
