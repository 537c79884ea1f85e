package domain

import (
	"regexp"
	"strings"
)

// The journal's texts are hashed, so they never change. Decisions that depend on their wording belong in this file.

// disabledText is how the journal names the change of a user who has been disabled.
const disabledText = "log-in (now off)"

// disabling matches the whole text of an UpdateUser that has disabled a user. It is anchored at both ends, because an attribute's
// key or a quoted address can contain any words.
var disabling = regexp.MustCompile(`^changed (?:(?:address|aliases|name|send-as addresses)(?:, | and ))*` +
	regexp.QuoteMeta(disabledText) + `.* of user ([^ "]+|"(?:[^"\\]|\\.)*"@[^ ]+)$`)

// DisabledUser returns the address, as it was then, of the user whom the command has disabled, or "".
func (e Entry) DisabledUser() string {
	if e.Kind != KindUpdateUser {
		return ""
	}
	if match := disabling.FindStringSubmatch(e.Text); match != nil {
		return match[1]
	}
	return ""
}

// UserWithChanged returns the address, as it was then, of the user of whom the command has changed only the given attribute, or "".
func (e Entry) UserWithChanged(attribute string) string {
	address, ok := strings.CutPrefix(e.Text, "changed "+attribute+" of user ")
	if !ok || e.Kind != KindUpdateUser {
		return ""
	}
	return address
}

// WithdrawsAccess reports whether the command has disabled or deleted the user who had the address then, or set the user's
// password. An empty address stands for any user.
func (e Entry) WithdrawsAccess(address string) bool {
	user := e.DisabledUser()
	if e.Res.Code == OK && e.Kind == KindDeleteUser {
		user = strings.TrimPrefix(e.Text, "deleted user ")
	} else if e.Res.Code == OK && e.Kind == KindSetPassword {
		user = strings.TrimPrefix(e.Text, "set the password of ")
	}
	return user != "" && (address == "" || user == address)
}

// systemActorPrefix is stored in journal entries, join requests and the audit log.
const systemActorPrefix = "posthouse on "

// SystemActor returns the actor of what an office does by itself.
func SystemActor(office string) string { return systemActorPrefix + office }

// IsSystemActor reports whether an actor is an office that acts by itself.
func IsSystemActor(actor string) bool { return strings.HasPrefix(actor, systemActorPrefix) }
