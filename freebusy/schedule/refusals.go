package schedule

import (
	"slices"
	"time"

	"posthouse/freebusy/ical"
)

// The organizer's event may not know that a guest has declined a date: the reply may be in transit, and other servers do not send it
// back. The functions here keep such a date from inheriting the guest's acceptance of the series.

// refusedProperty is, in a guest's series, the start of a declined date that the copy no longer has: the guest has deleted it, or
// the organizer has moved it to another part of the series.
const refusedProperty = "X-POSTHOUSE-REFUSED"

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
	return slices.DeleteFunc(all, func(r refusal) bool {
		_, isPresent := present[r.start.Unix()]
		return !r.start.After(c.Now) || r.isAbsent && isPresent // the owner has restored it
	})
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
		setResponse(c.invited(override), "DECLINED")
		if r.isAbsent && c.Ours(organizerOf(series)) {
			unreported[ical.UTC(occurrence.ID)] = override
		}
	}
	return unreported
}
