package ical

import (
	"regexp"
	"slices"
	"strings"
	"time"

	"posthouse/freebusy"
)

// Outlook and Exchange state some facts in properties of their own (MS-OXCICAL section 2.1.3.1.1.20). They are rewritten
// in the standard's terms, which all other code and all CalDAV clients read.
const (
	// BusyStatus is how the writer's calendar shows the time, and IntendedStatus how the organizer wants the guests' to.
	BusyStatus     = "X-MICROSOFT-CDO-BUSYSTATUS"
	IntendedStatus = "X-MICROSOFT-CDO-INTENDEDSTATUS"
)

// IsFree reports whether an event leaves its time available (RFC 5545 section 3.8.2.7).
func (c *Component) IsFree() bool { return c.has("TRANSP", "TRANSPARENT") || c.isFreeByStatus() }

// isFreeByStatus reports whether only Outlook's status makes an event free. In a meeting, that status may be the organizer's, and
// must not free a room.
func (c *Component) isFreeByStatus() bool {
	return c.Get("TRANSP") == nil && c.Get("ORGANIZER") == nil && c.has(BusyStatus, "FREE")
}

func (c *Component) has(name, value string) bool {
	return strings.EqualFold(strings.TrimSpace(c.Value(name)), value)
}

// AdoptBusyStatus makes the events of c transparent that Outlook shows as free. If the previous version, which may be nil,
// had that status already, a client has changed only TRANSP, and the outdated status is removed instead.
func (c *Component) AdoptBusyStatus(previous *Component) {
	isShownAsFree := func(e *Component) bool { return e.has(BusyStatus, "FREE") }
	isOutdated := previous != nil && slices.ContainsFunc(previous.Sub, isShownAsFree)
	hadOnlyStatus := previous != nil && slices.ContainsFunc(previous.Sub, (*Component).isFreeByStatus)
	for _, e := range c.Sub {
		switch {
		case !isShownAsFree(e) || e.has("TRANSP", "TRANSPARENT"):
		case isOutdated && (!hadOnlyStatus || e.Get("TRANSP") != nil):
			e.Del(BusyStatus, IntendedStatus)
		default:
			e.Set("TRANSP", "TRANSPARENT")
		}
	}
}

// adoptAllDayFlags gives dates to the events of c that are marked as all-day events and last from midnight to midnight.
// The mark is ignored on other events, because a client that moves an event leaves it.
func (c *Component) adoptAllDayFlags() {
	for _, e := range c.Sub {
		if !e.has("X-MICROSOFT-CDO-ALLDAYEVENT", "TRUE") && !e.has("X-MICROSOFT-MSNCALENDAR-ALLDAYEVENT", "TRUE") {
			continue
		}
		start, ok := c.Stamp(e.Get("DTSTART"), time.UTC)
		if !ok || start.Date {
			continue
		}
		end := freebusy.Wall(start.Add(c.Length(e, time.UTC)), start.Zone)
		length := end.Sub(start.Wall)
		days := length.Round(24 * time.Hour)

		// In UTC, the writer's midnight is at an unknown hour. A rule would then name other days than the dates.
		isInUnknownZone := strings.HasSuffix(e.Value("DTSTART"), "Z") && e.Get("RRULE") == nil
		isMidnightToMidnight := timeOfDay(start.Wall) == 0 && length == days
		isWholeDays := isMidnightToMidnight || isInUnknownZone && (length-days).Abs() <= time.Hour
		if days > 0 && isWholeDays {
			c.makeAllDay(e, start, days)
		}
	}
}

var untilInUTC = regexp.MustCompile(`UNTIL=\d{8}T\d{6}Z`)

// makeAllDay rewrites the times of e as dates, and so the times that refer to the dates of a series.
func (c *Component) makeAllDay(e *Component, start Stamp, length time.Duration) {
	days := Days(time.UTC)
	first := start.Wall.Add(-time.Second).Round(24 * time.Hour) // noon belongs to the same day, as in Series.dayOf
	e.Set("DTSTART", days.Write(first), days.Params...)
	e.Set("DTEND", days.Write(first.Add(length)), days.Params...)
	e.Del("DURATION")

	series := c.Series(time.UTC)
	if series.event != e {
		return
	}
	for _, event := range c.Sub {
		for i, p := range event.Props {
			if p.Name == "EXDATE" || p.Name == "RECURRENCE-ID" {
				event.Props[i] = series.asDates(p)
			}
		}
	}
	if rule := e.Value("RRULE"); rule != "" {
		e.Set("RRULE", untilInUTC.ReplaceAllStringFunc(rule, func(part string) string {
			until, _ := time.Parse("UNTIL="+utcFormat, part) // an invalid time ends the series at its start
			return "UNTIL=" + days.Write(freebusy.Wall(until, start.Zone))
		}))
	}
}

// asDates returns an EXDATE or RECURRENCE-ID of an all-day series with values of type DATE.
func (s *Series) asDates(p *Property) *Property {
	days := Days(time.UTC)
	var values []string
	for _, date := range s.Stamps(s.object, p) {
		values = append(values, days.Write(date.Wall))
	}
	dates := &Property{Name: p.Name, Params: days.Params, Value: strings.Join(values, ",")}
	dates.SetParam("RANGE", p.Param("RANGE"))
	return dates
}
