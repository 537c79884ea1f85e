package calendar

import (
	"slices"
	"strings"

	"posthouse/appliance/webapp/eventtext"
	"posthouse/freebusy/editing"
	"posthouse/freebusy/ical"
)

// This file changes single properties of an event or task. It keeps parameters that the form does not know, and it updates
// or removes the properties in which other clients repeat the changed value.

// lines converts the line breaks of a submitted form to line feeds.
func lines(text string) string { return strings.ReplaceAll(text, "\r\n", "\n") }

// editedText returns the submitted text, or the stored one if only the browser has changed it: a one-line field drops line breaks.
func editedText(submitted, stored string) string {
	submitted = strings.TrimSpace(lines(submitted))
	if submitted == strings.TrimSpace(stored) || submitted == strings.TrimSpace(strings.ReplaceAll(stored, "\n", "")) {
		return stored
	}
	return submitted
}

// formText returns SUMMARY, LOCATION or DESCRIPTION as the form shows it.
func formText(e *ical.Component, name string) string {
	if name == "DESCRIPTION" {
		return lines(eventtext.Description(e).Plain())
	}
	return e.Text(name)
}

// setText sets SUMMARY, LOCATION or DESCRIPTION. An empty text removes the property.
func setText(e *ical.Component, name, text string) {
	old := e.Text(name)
	params := editing.ParamsWithout(e.Get(name), "ALTREP", "VVENUE", "DERIVED", "X-POSTHOUSE-ROOM") // these describe the old text
	if e.SetText(name, text).Params = params; text == "" {
		e.Del(name)
	}
	switch name {
	case "LOCATION":
		e.Del("GEO", "X-APPLE-STRUCTURED-LOCATION", "X-MICROSOFT-LATITUDE", "X-MICROSOFT-LONGITUDE")
		e.Props = slices.DeleteFunc(e.Props, func(p *ical.Property) bool { return strings.HasPrefix(p.Name, "X-MICROSOFT-LOCATION") })
		e.Sub = slices.DeleteFunc(e.Sub, func(x *ical.Component) bool { return x.Name == "VLOCATION" && x.Get("NAME").Text() == old })
		return
	case "DESCRIPTION":
		e.Del("X-ALT-DESC", "STYLED-DESCRIPTION")
	}
	for _, alarm := range editing.Alarms(e) {
		for _, field := range []string{"SUMMARY", "DESCRIPTION"} {
			if p := alarm.Get(field); old != "" && p.Text() == old {
				alarm.SetText(field, text).Params = editing.ParamsWithout(p, "ALTREP")
			}
		}
	}
}

// setFree sets whether the event leaves its time available.
func setFree(e *ical.Component, isFree bool) {
	transparency, status := "", "BUSY"
	if isFree {
		transparency, status = "TRANSPARENT", "FREE"
	}
	editing.SetValue(e, "TRANSP", transparency)
	editing.UpdateExisting(e, status, "X-MICROSOFT-CDO-BUSYSTATUS", "X-MICROSOFT-CDO-INTENDEDSTATUS",
		"X-MICROSOFT-MSNCALENDAR-BUSYSTATUS", "X-MICROSOFT-MSNCALENDAR-INTENDEDSTATUS")
}
