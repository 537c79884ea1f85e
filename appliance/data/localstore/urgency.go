package localstore

import (
	"slices"
	"strings"

	"posthouse/mailstore/rows"
)

// routineRows are the prefixes of the rows that an idle office writes too.
var routineRows = []string{"marks/", "timeline/", "publish/", "clock/", "replica/confirmed", "retention/last-run", "signins/"}

// urgencyOf classifies a row. A mailbox's rows whose names end with "set" have its forwarding and its rules.
func urgencyOf(key string) rows.Urgency {
	switch {
	case strings.HasPrefix(key, "rules/") && strings.HasSuffix(key, "/set"):
		return rows.Urgent
	case slices.ContainsFunc(routineRows, func(prefix string) bool { return strings.HasPrefix(key, prefix) }):
		return rows.Routine
	}
	return rows.Normal
}
