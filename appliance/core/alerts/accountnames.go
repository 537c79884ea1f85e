package alerts

// This file lists the values of Condition.Name that concern accounts and their security. See names.go for the conventions.

// User accounts. Package users/accounts raises these alerts.
const (
	// MailboxAbandoned reports that a mailbox still receives mail although all users who had access
	// to it have left the company.
	MailboxAbandoned = "mailbox.unread"
)

// Mail settings. Package webapp/mailsettings raises these alerts.
const (
	// ForwardingPaused reports the accounts that were disabled before an update, and whose external forwarding it has paused.
	ForwardingPaused = "forwarding.paused"
)

// Stolen machines. Package security/theft raises these alerts.
const (
	// PasswordsExposed reports that an office's server was stolen and that some users still have a
	// password that the thief could crack.
	PasswordsExposed = "office.stolen"
	// CredentialsExposed reports that an office's server was stolen and that a credential on it, such
	// as the password for a smart host, has not been replaced.
	CredentialsExposed = "office.stolen-credentials"
)

// Password guessing. Package users/login raises these alerts.
const (
	// PasswordGuessed reports that a client entered an account's correct password after many wrong ones.
	PasswordGuessed = "password.guessed"
	// PasswordGuessing reports that many different wrong passwords were recently tried for some accounts.
	PasswordGuessing = "password.guessing"
)

// LDAP directories that supply users and groups. Package users/ldapsync raises these alerts.
const (
	// DirectoryUnavailable reports that this office cannot check passwords with a directory and
	// uses cached passwords instead.
	DirectoryUnavailable = "directory.away"
	// DirectorySyncFailed reports that users and groups could not be synced from a directory.
	DirectorySyncFailed = "directory.unread"
	// DirectoryRightMissing reports that the bind account cannot read whether a directory's users are disabled.
	DirectoryRightMissing = "directory.rights"
	// DirectoryCAExpiring reports that the stored CA certificate of a directory expires soon or has expired.
	DirectoryCAExpiring = "directory.ca"
	// DirectoryRemovalsPending reports that unusually many users and groups have disappeared from a
	// directory, so the sync leaves them unchanged until an administrator confirms their removal.
	DirectoryRemovalsPending = "directory.gone"
)

// Rules that restrict sign-ins. Package security/accessrules raises these alerts.
const (
	// AccessRulesUnreadable reports that this office cannot read some access rules and refuses the
	// sign-ins that they might allow.
	AccessRulesUnreadable = "access.unreadable"
	// AccessRulesDangling reports that access rules refer to a group, office or mail domain that no
	// longer exists.
	AccessRulesDangling = "access.dangling"
)

// Sign-in security. Package security/sso raises those that start with SSO, and security/factors/policy
// raises the others.
const (
	// TwoFactorDeadline reports that two-factor authentication becomes mandatory within a week and
	// that some users have not set it up.
	TwoFactorDeadline = "two-factor.deadline"
	// APITokenExpiring reports that the API token whose ID is the subject expires soon.
	APITokenExpiring = "api-token.expiring"
	// SSOClientRejected reports that single sign-on fails because the identity provider rejects the
	// configured client ID or secret.
	SSOClientRejected = "sso.client"
	// SSORedirectPending reports that the redirect URI for the branch's name in the alert's Subject has not been confirmed.
	SSORedirectPending = "sso.redirect"
	// DKIMUnsigned reports that outgoing mail is not signed, because this office cannot read the keys.
	DKIMUnsigned = "dkim.unsigned"
	// DKIMUnconfirmed reports that new DKIM keys wait, because an internal DNS zone hides whether they are published.
	DKIMUnconfirmed = "dkim.unconfirmed"
	// SSOCAExpiring reports that the stored CA certificate of the identity provider expires soon or has expired.
	SSOCAExpiring = "sso.ca"
	// SSOAddressUnverified reports that a user's first single sign-on was refused because the identity
	// provider does not mark the address as verified.
	SSOAddressUnverified = "sso.unverified"
)
