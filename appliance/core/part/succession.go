package part

import (
	"strings"

	"posthouse/mesh/domain"
)

// Succession collects the changes that pass an office's settings from its lost machine to the one that replaces it.
type Succession struct {
	Old, New *domain.Node
	// Stored holds the current domain.Settings.Values and must not be modified. Changes receives the new values.
	Stored, Changes map[string]string
}

// MoveKey moves the setting whose key is prefix followed by the node ID. A value that New already has is kept.
func (s *Succession) MoveKey(prefix string) {
	s.Move(prefix+s.Old.ID.String(), prefix+s.New.ID.String())
}

// Move moves a setting to another key, unless that has a value, in which case the setting is only removed.
func (s *Succession) Move(from, to string) {
	if s.Stored[from] == "" || from == to {
		return
	}
	if s.Changes[from] = ""; s.Stored[to] == "" {
		s.Changes[to] = s.Stored[from]
	}
}

// ReplaceID replaces the ID of Old with that of New in the values of all settings whose keys start with prefix.
func (s *Succession) ReplaceID(prefix string) {
	for key, value := range s.Stored {
		if strings.HasPrefix(key, prefix) && strings.Contains(value, s.Old.ID.String()) {
			s.Changes[key] = strings.ReplaceAll(value, s.Old.ID.String(), s.New.ID.String())
		}
	}
}
