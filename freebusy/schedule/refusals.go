package schedule

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"posthouse/freebusy/ical"
)

// The organizer's event may not know that a guest has declined a date: the reply may be in transit, and other servers do not send it
// back. The functions here keep such a date from inheriting the guest's acceptance of the series.

// refusedProperty is, in a guest's series, the start of a declined date that the copy no longer has: the guest has deleted it, or
// the organizer has moved it to another part of the series.
const refusedProperty = "X-POSTHOUSE-REFUSED"

// maxRefusals bounds the records of absent dates for one guest. The earliest are kept.
const maxRefusals = 500

// isAttending reports whether an attendee, who may be nil, has accepted at least tentatively.
func isAttending(attendee *ical.Property) bool {
	return partstat(attendee) == "ACCEPTED" || partstat(attendee) == "TENTATIVE"
}

// recordRefusal notes in series that the owner has declined the date that starts then.
func recordRefusal(series *ical.Component, start time.Time) {
	series.Add(&ical.Property{Name: refusedProperty, Value: ical.UTC(start)})
}

// refusal is an upcoming date that the owner has declined singly.
type refusal struct {
	start    time.Time
	isAbsent bool // it is not among the dates of the owner's copy that take place
}

// refusals returns the refusals in the owner's copy of a meeting, which may be nil.
func (c *Calendar) refusals(object *ical.Component) (all []refusal) {
	for _, event := range orEmpty(object).Events() {
		if !isOverride(event) {
			for _, p := range event.All(refusedProperty) {
				start, _ := object.Stamp(p, c.Zone)
				all = append(all, refusal{start: start.Time, isAbsent: true})
			}
		} else if partstat(c.invited(event)) == "DECLINED" {
			start, _ := object.Stamp(event.Get("DTSTART"), c.Zone)
			all = append(all, refusal{start: start.Time, isAbsent: isCanceled(event)})
		}
	}

	present := c.occurrencesAt(object, all)
	all = slices.DeleteFunc(all, func(r refusal) bool {
		_, isPresent := present[r.start.Unix()]
		return !r.start.After(c.Now) || r.isAbsent && isPresent // the owner has restored it
	})
	slices.SortStableFunc(all, func(a, b refusal) int { return a.start.Compare(b.start) })
	all = slices.CompactFunc(all, func(a, b refusal) bool { return a.start.Equal(b.start) })
	return all[:min(len(all), maxRefusals)]
}

// occurrencesAt returns, by their start, the dates of object that take place from now until the last refusal.
func (c *Calendar) occurrencesAt(object *ical.Component, refusals []refusal) map[int64]ical.Occurrence {
	if len(refusals) == 0 {
		return nil
	}
	last := slices.MaxFunc(refusals, func(a, b refusal) int { return a.start.Compare(b.start) })
	occurrences, _ := object.Occurrences(c.Now, last.start.Add(time.Second), c.Zone) // dates that are unknown keep their record

	byStart := map[int64]ical.Occurrence{}
	for _, occurrence := range occurrences {
		if !isCanceled(occurrence.Event) && !occurrence.ID.IsZero() {
			byStart[occurrence.Start.Unix()] = occurrence
		}
	}
	return byStart
}

// keepRefusals declines the dates of object, the owner's new copy, that are refused, unless the organizer asks about them again.
// It returns those whose refusal the organizer may not get otherwise.
func (c *Calendar) keepRefusals(object *ical.Component, refusals []refusal) (unreported dates) {
	series := c.dates(object).series()
	if series == nil {
		return nil
	}
	series.Del(refusedProperty)

	unreported = dates{}
	present := c.occurrencesAt(object, refusals)
	for _, r := range refusals {
		occurrence, isPresent := present[r.start.Unix()]
		if !isPresent {
			recordRefusal(series, r.start)
			continue
		}
		me := c.invited(occurrence.Event)
		isAskedAgain := isOverride(occurrence.Event) && !isAttending(me)
		if me == nil || partstat(me) == "DECLINED" || isAskedAgain {
			continue
		}

		override := object.Detach(occurrence.ID, c.Zone)
		override.Del(refusedProperty) // copied from the series
		setResponse(c.invited(override), "DECLINED")
		if r.isAbsent && c.Ours(organizerOf(series)) {
			unreported[ical.UTC(occurrence.ID)] = override
		}
	}
	return unreported
}

// absentParam lists, on a guest of the organizer's series, the refusals and missing responses for dates that the series no longer has.
// Each is ID/PARTSTAT, followed by a slash if it covers the later dates. Only the stored version is read.
const absentParam = "X-POSTHOUSE-ABSENT"

// keepAbsentResponses records in the prepared newObject the responses to the dates that it loses, and restores those whose dates are back.
func (c *Calendar) keepAbsentResponses(oldObject *ical.Component, oldDates dates, newObject, series *ical.Component) {
	newDates := c.dates(newObject)
	lost := slices.DeleteFunc(oldDates.keys(), func(date string) bool { return newDates[date] != nil || c.hasOccurrence(newObject, date) })
	for _, guest := range series.All("ATTENDEE") {
		address := ical.Address(guest)
		records := strings.Fields(c.attendee(oldDates.series(), address).Param(absentParam))
		for _, date := range lost {
			if own := c.attendee(oldDates[date], address); !isAttending(own) && partstat(own) != partstat(guest) {
				records = append(records, c.absentRecord(oldObject, oldDates[date], own))
			}
		}
		for _, event := range orEmpty(c.Rejoined).Events() {
			if own := c.attendee(event, address); partstat(own) == "DECLINED" {
				records = append(records, c.absentRecord(c.Rejoined, event, own))
			}
		}
		if c.isServerScheduledGuest(guest) && !c.isResource(guest) {
			slices.Sort(records)
			records = slices.DeleteFunc(records, func(record string) bool { return c.settleRecord(newObject, series, address, record) })
			guest.SetParam(absentParam, strings.Join(records[:min(len(records), maxRefusals)], " "))
		}
	}
}

// absentRecord returns the entry of absentParam for a guest's response to an event of object.
func (c *Calendar) absentRecord(object, event *ical.Component, guest *ical.Property) string {
	start, _ := object.Stamp(event.Get("DTSTART"), c.Zone)
	date := cmp.Or(c.date(object, event), ical.UTC(start.Time))
	record := date + "/NEEDS-ACTION"
	if partstat(guest) == "DECLINED" && date == ical.UTC(start.Time) { // a moved date was refused for another time
		record = date + "/DECLINED"
	}
	if !isOverride(event) || event.IsRange() {
		record += "/"
	}
	return record
}

// settleRecord restores a guest's recorded response if object has its date. It reports whether the record is no longer needed.
func (c *Calendar) settleRecord(object, series *ical.Component, address, record string) bool {
	date, rest, _ := strings.Cut(record, "/")
	response, isRange := strings.CutSuffix(rest, "/")
	id, _ := object.Stamp(&ical.Property{Value: date}, c.Zone)
	if !c.hasOccurrence(object, date) {
		return !isRange && id.Before(c.Now)
	}
	if guest := c.attendee(object.Detach(id.Time, c.Zone), address); guest != nil && partstat(guest) != "DECLINED" {
		setResponse(guest, response)
	}
	if later := object.Single(series, ical.Stamp{Time: id.Time, Zone: c.Zone}); isRange && c.attendee(later, address) != nil {
		later.SetRange(true)
		setResponse(c.attendee(later, address), response)
		object.Sub = append(object.Sub, later)
		object.RestartRange(id.Add(time.Second), c.Zone) // the first date keeps its own override
		removeEvent(object, later)
	}
	return true
}
