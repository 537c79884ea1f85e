package apitypes

import (
	"time"

	"posthouse/appliance/core/i18n/phrase"
)

// PlannedRestart is a restart of an office that Posthouse itself has started.
type PlannedRestart struct {
	// IsUpdate is true if the restart is part of an update.
	IsUpdate bool `json:"update,omitempty"`
	// OrderedBy is the administrator who ordered the restart of this one server, if any.
	OrderedBy string `json:"ordered_by,omitempty"`
	// Due is the time after which the office's absence is an outage.
	Due time.Time `json:"due"`
}

// Describe returns a sentence about the restart of an office while it lasts.
func (r *PlannedRestart) Describe(office string) *phrase.Message {
	switch {
	case r.IsUpdate:
		return phrase.New("%s is restarting for an update.", office)
	case r.OrderedBy != "":
		return phrase.New("%s is restarting, as ordered by %s.", office, r.OrderedBy)
	}
	return phrase.New("%s is restarting as planned.", office)
}
