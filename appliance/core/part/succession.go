package part

import (
	"posthouse/appliance/core/setting"
	"posthouse/mesh/domain"
)

// Succession collects the changes that pass an office's settings from its lost machine to the one that replaces it.
type Succession struct {
	Old, New *domain.Node
	// State has the current settings.
	State setting.State
	// Changes receives the new values.
	Changes map[string]string
}
