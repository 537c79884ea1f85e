package apitypes

import (
	"strings"
	"time"
)

// The lifetime of an API token, in days.
const (
	DefaultAPITokenDays = 365
	MaxAPITokenDays     = 730
)

// APIToken describes a token with which a script calls the API as an administrator.
type APIToken struct {
	// ID is the part of the token between its underscores. It is not secret.
	ID string `json:"id"`
	// Administrator is the name of the account whose current role the token has.
	Administrator string `json:"administrator"`
	// Name is unique among the administrator's tokens.
	Name string `json:"name"`
	// Created is when the token was created.
	Created time.Time `json:"created"`
	// Expires is when the token stops working.
	Expires time.Time `json:"expires"`
	// IsExpired is true after that time.
	IsExpired bool `json:"expired,omitempty"`
	// LastUsed is omitted if the token has not been used in the last 90 days.
	LastUsed *CredentialUse `json:"last_used,omitempty"`
}

// APITokenList lists API tokens, oldest first.
type APITokenList struct {
	// Tokens includes expired tokens.
	Tokens []APIToken `json:"tokens"`
	// Unreachable names the offices that did not respond, so a last use may be out of date.
	Unreachable []string `json:"unreachable,omitempty"`
}

// APITokenQuery selects the API tokens to list.
type APITokenQuery struct {
	// Administrator is an account name. If it is empty, a company administrator gets all tokens, and others get their own.
	Administrator string `json:"administrator,omitempty"`
}

// APITokenRef names an API token.
type APITokenRef struct {
	// Administrator is an account name. Only a company administrator may name another account.
	Administrator string `json:"administrator"`
	// Name is the token's name.
	Name string `json:"name"`
}

// APITokenRequest creates an API token.
type APITokenRequest struct {
	APITokenRef
	// Days is the token's lifetime, from 1 to 730. The default is 365.
	Days *int `json:"days,omitempty"`
}

// NewAPIToken is an API token that has just been created.
type NewAPIToken struct {
	APIToken
	// Token is the value for the header "Authorization: Bearer". It cannot be retrieved again.
	Token string `json:"token"`
}

// tokenMark follows the administrator's name, which has no spaces, in the name of a token's Actor. As part of the name,
// the token reaches the audit log of every office.
const tokenMark = " (token "

// WithToken returns the actor for requests that the administrator's named API token authenticates.
func (a Actor) WithToken(name string) Actor {
	a.Name += tokenMark + name + ")"
	return a
}

// IsToken reports whether an API token has authenticated the caller.
func (a Actor) IsToken() bool { return strings.Contains(a.Name, tokenMark) }

// AdminName returns Name without the name of an API token.
func (a Actor) AdminName() string {
	name, _, _ := strings.Cut(a.Name, tokenMark)
	return name
}
