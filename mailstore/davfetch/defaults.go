package davfetch

import (
	"maps"
	"slices"
	"strings"

	"posthouse/mailstore/calendars"
	"posthouse/mailstore/davclient"
)

// chooseDefaults returns the IDs of the default collections that take the user's main collections, by href. known has the
// IDs of the collections that were imported before. No standard marks a main collection, so it is the one with a name that
// servers give to theirs, or else the largest.
func chooseDefaults(lists []*listing, known map[string]string) map[string]string {
	taken := slices.Collect(maps.Values(known))
	best := map[string]*listing{}
	for _, l := range lists {
		id := defaultFor(l.Collection)
		if known[l.Href] != "" || slices.Contains(taken, id) {
			continue
		}
		if other := best[id]; other == nil || hasMainName(l.Collection) && !hasMainName(other.Collection) ||
			hasMainName(l.Collection) == hasMainName(other.Collection) && len(l.items) > len(other.items) {
			best[id] = l
		}
	}
	ids := map[string]string{}
	for id, l := range best {
		// A collection that is added later has a purpose of its own, which its name tells.
		if len(known) == 0 || hasMainName(l.Collection) {
			ids[l.Href] = id
		}
	}
	return ids
}

func defaultFor(c davclient.Collection) string {
	switch {
	case c.Kind == davclient.AddressBook:
		return calendars.DefaultContacts
	case slices.Contains(c.Components, "VTODO") && !slices.Contains(c.Components, "VEVENT"):
		return calendars.DefaultTasks
	case slices.Contains(c.Components, "VJOURNAL") && !slices.Contains(c.Components, "VEVENT"):
		return calendars.DefaultNotes
	}
	return calendars.DefaultCalendar
}

func hasMainName(c davclient.Collection) bool {
	names := []string{"default", "personal", "calendar", "events", "tasks", "notes", "contacts", "addressbook", "address book"}
	return slices.Contains(names, strings.ToLower(baseName(c.Href))) || slices.Contains(names, strings.ToLower(c.Name))
}
