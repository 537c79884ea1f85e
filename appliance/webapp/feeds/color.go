package feeds

import (
	"slices"
	"strconv"
	"strings"

	"posthouse/appliance/webapp/calendar"
	"posthouse/freebusy/ical"
	"posthouse/mailstore/calendars"
)

// colorIndex returns the index of a calendar's color on the pages.
func colorIndex(c calendars.Collection) int {
	return calendar.Nearest(c.Props[calendar.ColourProperty])
}

// colorAt returns the color with the index from a form, or "".
func colorAt(number string) string {
	if i, err := strconv.Atoi(number); err == nil && i >= 0 && i < len(calendar.Colours) {
		return calendar.Colours[i].Ink
	}
	return ""
}

// fileColor returns the color that a file specifies, or "".
func fileColor(file *ical.Component) string {
	is := strings.TrimSpace(file.Value("X-APPLE-CALENDAR-COLOR"))
	if len(is) != 7 || is[0] != '#' {
		return ""
	}
	return is + "FF"
}

// unusedColor returns a color that no other subscription has, if there is one. The first colors are for users' own calendars.
func unusedColor(cs []calendars.Collection) string {
	var used []int
	for _, c := range cs {
		if c.Feed != nil {
			used = append(used, colorIndex(c))
		}
	}
	all := calendar.Colours
	for i := range all {
		if n := (i + 5) % len(all); !slices.Contains(used, n) {
			return all[n].Ink
		}
	}
	return all[len(cs)%len(all)].Ink
}
