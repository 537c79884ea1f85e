// Package olderoffices raises an alert for each office of the previous release that ignores a setting that the company uses. It reads
// the levels from the settings' declarations, so a new feature needs no code of its own.
package olderoffices

import (
	"maps"
	"slices"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/i18n/phrase"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/setting"
	"posthouse/mesh/domain"
)

// Part returns the alerts.
func Part(h part.Host) part.Part {
	return part.Part{Name: "older offices", Conditions: func(_ time.Time, add func(alerts.Condition)) {
		for _, x := range h.Company.State().Members() {
			if x.Level >= domain.Level || x.Version == "" { // an approved office has not reported its version yet
				continue
			}
			if names := ignoredSettings(h, x.Level); len(names) > 0 {
				add(alerts.Warningf(alerts.SettingsIgnored, x.Name, "%s runs an older version of Posthouse, which ignores these settings: %v.",
					x.Name, joinNames(names)).WithNext("Update Posthouse at the office %s, or revoke its access.", x.Name))
			}
		}
	}}
}

// ignoredSettings returns the sorted labels of the stored values, secrets and user attributes that need more than a level.
func ignoredSettings(h part.Host, level uint32) []string {
	labels := map[string]bool{}
	add := func(kind setting.Kind, key string) {
		if d, _, _ := h.Declared.Find(kind, key); d.Level > level {
			labels[d.Label.Name] = true
		}
	}

	state := h.Company.State()
	for kind, key := range setting.Stored(state) {
		add(kind, key)
	}
	keys := map[string]bool{}
	for _, u := range state.Users() {
		for key := range setting.EveryAttribute(u) {
			keys[key] = true
		}
	}
	for key := range keys {
		add(setting.KindAttribute, key)
	}
	return slices.Sorted(maps.Keys(labels))
}

// joinNames returns a list whose items are translated one by one.
func joinNames(names []string) *phrase.Message {
	list := phrase.For(names[0])
	for _, name := range names[1:] {
		list = phrase.New("%v, %v", list, phrase.For(name))
	}
	return list
}
