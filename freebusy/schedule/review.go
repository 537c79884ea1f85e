package schedule

import (
	"cmp"
	"slices"

	"posthouse/freebusy"
	"posthouse/freebusy/ical"
)

// Review resolves the conflicts within Checked: those that have come closer since a room's series were booked, and
// those with later blocks. A block never loses, a series loses the date to a single booking or an older series, and of
// two single bookings the one that the room has confirmed first stays. Review returns an answer for each booking that
// changes, by its index, and stops after limit of them.
func (c *Calendar) Review(r Room, bookings []Booking, limit int) map[int]Answer {
	return c.review(r, bookings, limit, c.rank)
}

// ReviewByAge is like Review for a room that has regained bookings. Series rank like single bookings.
func (c *Calendar) ReviewByAge(r Room, bookings []Booking, limit int) map[int]Answer {
	return c.review(r, bookings, limit, func(b Booking) int64 { return min(c.rank(b), singleRank) })
}

func (c *Calendar) review(room Room, bookings []Booking, limit int, rankOf func(Booking) int64) map[int]Answer {
	period := freebusy.Interval{Start: c.Now, End: c.Now.Add(Checked + alternativesWithin)}
	taken := c.newTimeline(bookings, period)
	order := c.reviewOrder(bookings, rankOf)
	for rank, i := range order { // no two are equal from here on
		for _, own := range taken.byBooking[i] {
			own.rank = int64(rank)
		}
	}
	isOutranked := func(own *slot) bool {
		ranksBefore := func(other *slot) bool { return other.rank < own.rank }
		return own.Start.Before(c.Now.Add(Checked)) && slices.ContainsFunc(taken.overlapping(own.Interval), ranksBefore)
	}
	answers := map[int]Answer{}
	for rank, i := range order {
		if len(answers) == limit {
			break
		}
		if !slices.ContainsFunc(taken.byBooking[i], isOutranked) {
			continue
		}
		booking := bookings[i]
		d := c.newDecision(room, booking, booking.Object.Clone(), booking.Ledger.clone())
		d.taken = taken
		d.rank = int64(rank)
		d.decide(nil)
		if len(d.replies) == 0 {
			continue
		}
		answers[i] = d.answer()
		kept := c.takenTimes(d.object, period)
		for _, own := range taken.byBooking[i] {
			own.isReleased = !slices.ContainsFunc(kept, func(at freebusy.Interval) bool { return keyOf(at) == keyOf(own.Interval) })
		}
	}
	return answers
}

// reviewOrder returns the indexes of the bookings other than blocks, beginning with the one that keeps a contested time.
func (c *Calendar) reviewOrder(bookings []Booking, rankOf func(Booking) int64) (order []int) {
	ranks := make([]int64, len(bookings))
	confirmed := make([]string, len(bookings))
	for i, booking := range bookings {
		ranks[i] = rankOf(booking)
		if ranks[i] == singleRank {
			confirmed[i] = c.lastReply(booking.Object)
		}
		if ranks[i] != blockRank {
			order = append(order, i)
		}
	}
	slices.SortStableFunc(order, func(a, b int) int {
		return cmp.Or(cmp.Compare(ranks[a], ranks[b]), cmp.Compare(confirmed[a], confirmed[b]))
	})
	return order
}

// Ranks of the bookings that are not series. A series ranks by Ledger.Order.
const (
	blockRank  = -2
	singleRank = -1
)

// rank orders bookings that overlap: the lowest keeps the time.
func (c *Calendar) rank(booking Booking) int64 {
	isUnrequested := func(event *ical.Component) bool {
		return !isCanceled(event) && (event.Get("ORGANIZER") == nil || c.invited(event) == nil)
	}
	switch {
	case slices.ContainsFunc(booking.Object.Events(), isUnrequested) || c.lastReply(booking.Object) == "":
		return blockRank
	case !IsRecurring(booking.Object):
		return singleRank
	}
	return booking.Ledger.Order
}

// lastReply returns the DTSTAMP of the room's latest reply to an object, which may be nil, or "" if there is none.
func (c *Calendar) lastReply(object *ical.Component) (stamp string) {
	for _, event := range orEmpty(object).Events() {
		stamp = max(stamp, c.invited(event).Param(replied))
	}
	return stamp
}

// IsRecurring reports whether an object is a series or has dates of one.
func IsRecurring(object *ical.Component) bool {
	return slices.ContainsFunc(object.Events(), func(event *ical.Component) bool {
		return event.Get("RRULE") != nil || event.Get("RDATE") != nil || event.Get("RECURRENCE-ID") != nil
	})
}

type timeKey struct{ start, end int64 }

func keyOf(i freebusy.Interval) timeKey { return timeKey{i.Start.Unix(), i.End.Unix()} }

// slot is a time that a booking takes.
type slot struct {
	freebusy.Interval
	rank       int64
	isReleased bool
}

// timeline has the times that a room's bookings take in a period.
type timeline struct {
	period    freebusy.Interval
	byDay     map[int64][]*slot // by each day that they touch, counted from 1970
	byBooking [][]*slot
}

// newTimeline expands the rules of the bookings.
func (c *Calendar) newTimeline(bookings []Booking, period freebusy.Interval) timeline {
	t := timeline{period: period, byDay: map[int64][]*slot{}, byBooking: make([][]*slot, len(bookings))}
	for i, b := range bookings {
		rank := c.rank(b)
		for _, x := range c.takenTimes(b.Object, period) {
			s := &slot{Interval: x, rank: rank}
			t.byBooking[i] = append(t.byBooking[i], s)
			for day, last := t.days(x); day <= last; day++ {
				t.byDay[day] = append(t.byDay[day], s)
			}
		}
	}
	return t
}

// takenTimes returns the times in a period at which an object occupies the room.
func (c *Calendar) takenTimes(object *ical.Component, period freebusy.Interval) (times []freebusy.Interval) {
	occurrences, _ := object.Occurrences(period.Start, period.End, c.Zone) // only a block can have a rule that is not expanded
	occupies := map[*ical.Component]bool{}
	for _, event := range object.Events() {
		isOpaque := event.Name == "VEVENT" && !event.IsFree()
		occupies[event] = isOpaque && !isCanceled(event) && partstat(c.invited(event)) != "DECLINED"
	}
	for _, occurrence := range occurrences {
		if occupies[occurrence.Event] && occurrence.End.After(occurrence.Start) {
			times = append(times, occurrence.Interval)
		}
	}
	return times
}

// days returns the first and last day of the period that an interval touches.
func (t timeline) days(i freebusy.Interval) (first, last int64) {
	const day = 24 * 60 * 60
	return max(i.Start.Unix(), t.period.Start.Unix()) / day, min(i.End.Unix(), t.period.End.Unix()) / day
}

// overlapping returns the slots that share time with an interval, by their start.
func (t timeline) overlapping(interval freebusy.Interval) (slots []*slot) {
	first, last := t.days(interval)
	for day := first; day <= last; day++ {
		for _, s := range t.byDay[day] {
			slotFirst, _ := t.days(s.Interval)
			isFirstSharedDay := day == max(first, slotFirst)
			if isFirstSharedDay && !s.isReleased && s.Overlaps(interval) {
				slots = append(slots, s)
			}
		}
	}
	slices.SortFunc(slots, func(a, b *slot) int { return a.Start.Compare(b.Start) })
	return slots
}
