package apitypes

import "time"

// Administrator is an account for managing Posthouse. It has a role and its own password, and may
// be linked to a user.
type Administrator struct {
	// Name is the name that the administrator signs in with.
	Name string `json:"name"`
	// Created is when the account was created.
	Created time.Time `json:"created"`
	// Role is "mesh" (company administrator), "domain" (domain administrator), "office" (office
	// administrator) or "auditor".
	Role   Role   `json:"role"`
	Office string `json:"office,omitempty"` // name of the office that an office administrator manages
	// User is the email address of the linked user. It is omitted if the account is not linked.
	User string `json:"person,omitempty"`
	// UserName is the full name of the linked user.
	UserName string `json:"person_name,omitempty"`
}

// AdministratorChange creates an administrator, or updates the fields that are set.
type AdministratorChange struct {
	// Name is the name that the administrator signs in with.
	Name string `json:"name"`
	// Password is the new password in plain text. In an update, an empty string keeps the current
	// password.
	Password string `json:"password"`
	// Role is "mesh" (company administrator), "domain" (domain administrator), "office" (office
	// administrator) or "auditor". For a new administrator, it defaults to "office" if Office is set and
	// to "mesh" otherwise.
	Role Role `json:"role,omitempty"`
	// Office is the name of the office that an office administrator manages.
	Office string `json:"office,omitempty"`
	// User is the name or email address of the user to link the account to. An empty string removes
	// the link, and omitting the field leaves it unchanged. A new account without a name is named
	// after the user's mailbox.
	User *string `json:"person,omitempty"`
	// MustChangePassword makes the administrator choose a new password before doing anything else. It
	// applies only to an account that is linked to a user.
	MustChangePassword bool `json:"first,omitempty"`
}

// OwnPasswordChange changes the password of the administrator who sends the request.
type OwnPasswordChange struct {
	// Old is the current password.
	Old string `json:"old"`
	// New is the new password, which must differ from the current one.
	New string `json:"new"`
}
