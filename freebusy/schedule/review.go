package schedule

import (
	"cmp"
	"slices"
	"strings"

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

func (c *Calendar) review(r Room, bookings []Booking, limit int, rankOf func(Booking) int64) map[int]Answer {
	taken := c.newTimeline(bookings, freebusy.Interval{Start: c.Now, End: c.Now.Add(Checked + alternativesWithin)})
	var order []int
	ranks, confirmed := make([]int64, len(bookings)), make([]string, len(bookings))
	for i, b := range bookings {
		if ranks[i] = rankOf(b); ranks[i] == singleRank {
			confirmed[i] = c.lastReply(b.Object)
		}
		if ranks[i] != blockRank {
			order = append(order, i)
		}
	}
	slices.SortStableFunc(order, func(a, b int) int {
		return cmp.Or(cmp.Compare(ranks[a], ranks[b]), cmp.Compare(confirmed[a], confirmed[b]))
	})
	for rank, i := range order { // no two are equal from here on
		for _, s := range taken.byBooking[i] {
			s.rank = int64(rank)
		}
	}
	answers := map[int]Answer{}
	for rank, i := range order {
		if len(answers) == limit {
			break
		}
		own := taken.byBooking[i]
		if !slices.ContainsFunc(own, func(s *slot) bool {
			return s.Start.Before(c.Now.Add(Checked)) &&
				slices.ContainsFunc(taken.overlapping(s.Interval), func(other *slot) bool { return other.rank < s.rank })
		}) {
			continue
		}
		d := c.newDecision(r, bookings[i], bookings[i].Object.Clone(), bookings[i].Ledger.clone())
		d.taken, d.rank = taken, int64(rank)
		d.decide(nil)
		if len(d.replies) == 0 {
			continue
		}
		answers[i] = d.answer()
		kept := c.takenTimes(d.object, freebusy.Interval{Start: c.Now, End: c.Now.Add(Checked + alternativesWithin)})
		for _, s := range own {
			s.isReleased = !slices.ContainsFunc(kept, func(i freebusy.Interval) bool { return keyOf(i) == keyOf(s.Interval) })
		}
	}
	return answers
}

// Ranks of the bookings that are not series. A series ranks by Ledger.Order.
const (
	blockRank  = -2
	singleRank = -1
)

// rank orders bookings that overlap: the lowest keeps the time.
func (c *Calendar) rank(b Booking) int64 {
	events := b.Object.Events()
	switch {
	case slices.ContainsFunc(events, func(e *ical.Component) bool { return e.Get("ORGANIZER") == nil || c.invited(e) == nil }),
		c.lastReply(b.Object) == "":
		return blockRank
	case !IsRecurring(b.Object):
		return singleRank
	}
	return b.Ledger.Order
}

// lastReply returns the DTSTAMP of the room's latest reply to an object, which may be nil, or "" if there is none.
func (c *Calendar) lastReply(o *ical.Component) (stamp string) {
	for _, e := range orEmpty(o).Events() {
		stamp = max(stamp, c.invited(e).Param(replied))
	}
	return stamp
}

// IsRecurring reports whether an object is a series or has dates of one.
func IsRecurring(o *ical.Component) bool {
	return slices.ContainsFunc(o.Events(), func(e *ical.Component) bool {
		return e.Get("RRULE") != nil || e.Get("RDATE") != nil || e.Get("RECURRENCE-ID") != nil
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
func (c *Calendar) takenTimes(o *ical.Component, period freebusy.Interval) (times []freebusy.Interval) {
	list, _ := o.Occurrences(period.Start, period.End, c.Zone) // only a block can have a rule that is not expanded
	occupies := map[*ical.Component]bool{}
	for _, e := range o.Events() {
		occupies[e] = e.Name == "VEVENT" && !isCanceled(e) && !strings.EqualFold(e.Value("TRANSP"), "TRANSPARENT") &&
			partstat(c.invited(e)) != "DECLINED"
	}
	for _, x := range list {
		if occupies[x.Event] && x.End.After(x.Start) {
			times = append(times, x.Interval)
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
func (t timeline) overlapping(i freebusy.Interval) (slots []*slot) {
	first, last := t.days(i)
	for day := first; day <= last; day++ {
		for _, s := range t.byDay[day] {
			if begins, _ := t.days(s.Interval); day == max(first, begins) && !s.isReleased && s.Overlaps(i) {
				slots = append(slots, s)
			}
		}
	}
	slices.SortFunc(slots, func(a, b *slot) int { return a.Start.Compare(b.Start) })
	return slots
}
