package signin

import (
	"posthouse/appliance/core/setting"
	"posthouse/mesh/domain"
)

var (
	// ProviderLabelKey holds the single sign-on provider's name, as shown on the button "Sign in with …".
	ProviderLabelKey = setting.Key[string]{Name: "sso.label", Codec: setting.Text,
		Label: setting.Label{Name: "sign-in button label"}}
	// ProviderEpochKey holds a random value. Each single sign-on session stores the epoch in which it began, so replacing or removing
	// the value ends all of those sessions.
	ProviderEpochKey = setting.Key[string]{Name: "sso.epoch", Codec: setting.Text,
		Label:     setting.Label{Name: "single sign-on sessions", IsSecondary: true},
		MergeNote: "The company's single sign-on will be offered to the new users."}
)

// ProviderLabel returns the name of the single sign-on provider, or "" if single sign-on is off.
func ProviderLabel(state *domain.Machine) string { return ProviderLabelKey.Get(state) }

// ProviderEpoch returns a random value that belongs to the identity provider's settings, or "" if
// single sign-on is off. Replacing the value ends all sessions that began with single sign-on.
func ProviderEpoch(state *domain.Machine) string { return ProviderEpochKey.Get(state) }
