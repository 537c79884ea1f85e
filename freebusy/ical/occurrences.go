package ical

import (
	"bytes"
	"cmp"
	"slices"
	"strings"
	"time"

	"posthouse/freebusy"
)

// Occurrence is one instance of an event.
type Occurrence struct {
	freebusy.Interval
	AllDay bool
	// Event is the component that describes the occurrence: the series, its override, or an earlier one that IsRange.
	Event *Component
	// ID is the recurrence ID: the start that the series gives this occurrence, even if it was moved. It is zero for an
	// event that does not recur.
	ID time.Time
}

// maxOccurrences bounds what Occurrences returns: 13 months of every hour.
const maxOccurrences = 10_000

// Stamp is a date or time of calendar data.
type Stamp struct {
	time.Time
	// Wall is the wall-clock time in Zone, as if it were UTC.
	Wall time.Time
	Zone *time.Location
	Date bool // a whole day
}

// The formats of RFC 5545 sections 3.3.4 and 3.3.5.
const (
	utcFormat  = "20060102T150405Z"
	wallFormat = "20060102T150405"
	dateFormat = "20060102"
)

// UTC formats a time as an iCalendar UTC value.
func UTC(t time.Time) string { return t.UTC().Format(utcFormat) }

// Stamps returns the dates or times of a property as they are written, and the start of a period. Times without a
// zone are in home. For EXDATE, RDATE and RECURRENCE-ID, use SeriesStamps.
func (c *Component) Stamps(p *Property, home *time.Location) (out []Stamp) {
	if p == nil {
		return nil
	}
	zone := home
	if id := p.zoneID(); id != "" {
		zone = c.Zone(id, home)
	}
	for v := range strings.SplitSeq(p.Value, ",") {
		v, _, _ = strings.Cut(strings.TrimSpace(v), "/")
		s := Stamp{Zone: zone}
		var err error
		if s.Time, err = time.Parse(utcFormat, v); err == nil {
			s.Wall, s.Zone = s.Time, time.UTC
		} else if s.Wall, err = time.Parse(wallFormat, v); err == nil {
			s.Time = freebusy.At(s.Wall, zone)
		} else if s.Wall, err = time.Parse(dateFormat, v); err == nil {
			s.Time, s.Zone, s.Date = freebusy.At(s.Wall, home), home, true
		} else {
			continue
		}
		if y := s.Wall.Year(); y >= 1600 && y < 9000 {
			out = append(out, s)
		}
	}
	return out
}

// Stamp returns the first of Stamps.
func (c *Component) Stamp(p *Property, home *time.Location) (Stamp, bool) {
	if l := c.Stamps(p, home); len(l) > 0 {
		return l[0], true
	}
	return Stamp{}, false
}

// span is the length of an event: calendar days, which a change of the clocks makes longer or shorter, plus an
// exact time (RFC 5545 section 3.3.6).
type span struct {
	days int
	time time.Duration
}

func (c *Component) span(e *Component, start Stamp, home *time.Location) span {
	end, ok := c.Stamp(e.Get("DTEND"), home)
	if !ok {
		end, ok = c.Stamp(e.Get("DUE"), home)
	}
	switch {
	case ok && start.Date:
		return span{days: max(1, int(end.Wall.Sub(start.Wall)/(24*time.Hour)))}
	case ok:
		return span{time: max(0, end.Time.Sub(start.Time))}
	}
	if start.Date {
		return span{days: max(1, int(duration(e.Value("DURATION"))/(24*time.Hour)))}
	}
	return durationSpan(e.Value("DURATION"))
}

// durationSpan returns the span of a duration value, which is empty if the value is invalid or negative.
func durationSpan(value string) span {
	d := duration(value)
	if d <= 0 {
		return span{}
	}
	datePart, _, _ := strings.Cut(value, "T")
	days := duration(datePart) / (24 * time.Hour)
	return span{days: int(days), time: d - days*24*time.Hour}
}

// duration parses a value such as P1DT2H (RFC 5545 section 3.3.6). It returns 0 for an invalid one.
func duration(s string) (d time.Duration) {
	negative := strings.HasPrefix(s, "-")
	s = strings.TrimLeft(s, "+-")
	n := 0
	for _, r := range s {
		switch {
		case r >= '0' && r <= '9':
			if n = n*10 + int(r-'0'); n > 100_000 {
				return 0
			}
			continue
		case r == 'W':
			d += time.Duration(n) * 7 * 24 * time.Hour
		case r == 'D':
			d += time.Duration(n) * 24 * time.Hour
		case r == 'H':
			d += time.Duration(n) * time.Hour
		case r == 'M':
			d += time.Duration(n) * time.Minute
		case r == 'S':
			d += time.Duration(n) * time.Second
		}
		n = 0
	}
	if negative {
		return -d
	}
	return d
}

func (s span) from(start Stamp, home *time.Location) freebusy.Interval {
	if start.Date {
		return freebusy.Interval{Start: start.Time, End: freebusy.At(start.Wall.AddDate(0, 0, s.days), home)}
	}
	end := start.Time
	if s.days > 0 {
		end = freebusy.At(start.Wall.AddDate(0, 0, s.days), start.Zone)
	}
	return freebusy.Interval{Start: start.Time, End: end.Add(s.time)}
}

// touches reports whether i matches the time range w. An event without length matches at its start (RFC 4791 section 9.9).
func touches(i, w freebusy.Interval) bool {
	return i.Overlaps(w) || i.Start.Equal(i.End) && !i.Start.Before(w.Start) && i.Start.Before(w.End)
}

// maxAdvance is how much earlier a range may make its dates. It bounds how far beyond a period a rule is expanded.
const maxAdvance = 5 * freebusy.Known

// Occurrences returns the occurrences of a calendar object between from and to, sorted by their start. An override
// appears at its own time; with RANGE=THISANDFUTURE, it also moves and describes the later dates. home is the zone of dates
// and of times without a zone; nil means UTC. If the error is freebusy.ErrRule, the returned occurrences are correct
// but incomplete.
func (c *Component) Occurrences(from, to time.Time, home *time.Location) (out []Occurrence, err error) {
	if home == nil {
		home = time.UTC
	}
	w := freebusy.Interval{Start: from, End: to}
	own := c.Series(home)
	replaced := map[int64]bool{}
	var series []*Series
	for _, e := range c.Events() {
		id, isOverride := own.ID(c, e)
		start, hasStart := c.begins(e, home)
		if isOverride {
			replaced[id.Unix()] = true
		}
		switch {
		case !hasStart:
		case !isOverride:
			series = append(series, &Series{object: c, event: e, start: start, home: home})
		default:
			if i := c.span(e, start, home).from(start, home); touches(i, w) {
				out = append(out, Occurrence{Interval: i, AllDay: start.Date, Event: e, ID: id.Time})
			}
		}
	}

	ranges := own.ranges()
	for _, s := range series {
		regular, ruleErr := s.occurrences(w, replaced, ranges, maxOccurrences-len(out))
		out = append(out, regular...)
		err = cmp.Or(ruleErr, err)
	}
	slices.SortStableFunc(out, func(a, b Occurrence) int { return a.Start.Compare(b.Start) })
	return out, err
}

// occurrences returns the occurrences in w whose recurrence IDs are not replaced. Rules are expanded until there are limit of them.
func (s *Series) occurrences(w freebusy.Interval, replaced map[int64]bool, ranges dateRanges, limit int) (out []Occurrence, err error) {
	isRecurring := s.event.Get("RRULE") != nil || s.event.Get("RDATE") != nil
	usualLength := s.object.span(s.event, s.start, s.home)
	periods := s.periods()
	skipped := s.excluded()
	advance := ranges.advance()
	end := w.End.Add(min(advance, maxAdvance))

	err = s.each(func(id Stamp) bool {
		if skipped[id.Unix()] || replaced[id.Unix()] {
			return id.Before(end)
		}
		event, start, length := s.event, id, cmp.Or(periods[id.Unix()], usualLength)
		if r, ok := ranges.before(id.Time); ok {
			event, start, length = r.event, r.move(id), r.length
		}
		if i := length.from(start, s.home); touches(i, w) {
			occurrence := Occurrence{Interval: i, AllDay: start.Date, Event: event}
			if isRecurring {
				occurrence.ID = id.Time
			}
			out = append(out, occurrence)
			skipped[id.Unix()] = true
		}
		return id.Before(end) && len(out) < limit
	})
	if advance > maxAdvance {
		err = freebusy.ErrRule
	}
	return out, err
}

// IsOutside reports whether an object is a single event that certainly lies outside w. It reads only DTSTART and
// DTEND, so that most events of a large calendar need not be parsed; false is inconclusive.
func IsOutside(data []byte, w freebusy.Interval) bool {
	i := bytes.Index(data, []byte("\nBEGIN:VEVENT"))
	if i < 0 || bytes.Count(data, []byte("BEGIN:VEVENT")) > 1 || bytes.Contains(data[i:], []byte("\nR")) &&
		(bytes.Contains(data[i:], []byte("\nRRULE")) || bytes.Contains(data[i:], []byte("\nRDATE"))) {
		return false
	}
	start, ok1 := dayIn(data[i:], "\nDTSTART")
	end, ok2 := dayIn(data[i:], "\nDTEND")
	const zones = 48 * time.Hour // more than the difference between any two zones
	return ok1 && ok2 && (start.Add(-zones).After(w.End) || end.Add(24*time.Hour+zones).Before(w.Start))
}

// Lacks reports whether an object may have a component of a kind without a property. It reads only the beginnings of
// lines, so that most completed tasks need not be parsed.
func Lacks(data []byte, kind, property string) bool {
	_, data, ok := bytes.Cut(data, []byte("\nBEGIN:"+kind))
	if !ok || bytes.Contains(data, []byte("\nBEGIN:"+kind)) {
		return true
	}
	own, _, _ := bytes.Cut(data, []byte("\nBEGIN:")) // an alarm has properties of its own
	return !bytes.Contains(own, []byte("\n"+property+":")) && !bytes.Contains(own, []byte("\n"+property+";"))
}

// dayIn returns the date in the only property of that name.
func dayIn(data []byte, name string) (time.Time, bool) {
	_, line, ok := bytes.Cut(data, []byte(name))
	if !ok || bytes.Contains(line, []byte(name)) {
		return time.Time{}, false
	}
	line, _, _ = bytes.Cut(line, []byte("\n"))
	line = line[bytes.LastIndexByte(line, ':')+1:]
	if len(line) < len(dateFormat) {
		return time.Time{}, false
	}
	t, err := time.Parse(dateFormat, string(line[:len(dateFormat)]))
	return t, err == nil
}

// begins returns when an event begins, or when a task without a start is due.
func (c *Component) begins(e *Component, home *time.Location) (Stamp, bool) {
	if s, ok := c.Stamp(e.Get("DTSTART"), home); ok {
		return s, true
	}
	return c.Stamp(e.Get("DUE"), home)
}

// Busy returns the times at which the events of c occupy a user, from one month before now to a year after. me
// reports whether an address is the user's; declined events do not count. If a rule is not expanded, it also returns
// that error, and the whole period must count as busy.
func (c *Component) Busy(now time.Time, home *time.Location, me func(address string) bool) (out []freebusy.Busy, err error) {
	list, err := c.Occurrences(now.Add(-freebusy.Past), now.Add(freebusy.Known), home)
	for _, o := range list {
		if o.Event.Name != "VEVENT" {
			continue
		}
		if t, busy := o.Event.busyType(me); busy {
			b := freebusy.Busy{Interval: o.Interval, Type: t}
			if !c.IsPrivate(o.Event) {
				b.Title = o.Event.Text("SUMMARY")
			}
			out = append(out, b)
		}
	}
	return out, err
}

func (c *Component) busyType(me func(string) bool) (freebusy.Type, bool) {
	status := strings.ToUpper(c.Value("STATUS"))
	if c.IsFree() || status == "CANCELLED" {
		return "", false
	}
	if c.has(BusyStatus, "OOF") {
		return freebusy.Unavailable, true
	}
	for _, a := range c.All("ATTENDEE") {
		if me == nil || !me(Address(a)) {
			continue
		}
		switch strings.ToUpper(a.Param("PARTSTAT")) {
		case "DECLINED", "DELEGATED":
			return "", false
		case "TENTATIVE", "NEEDS-ACTION", "":
			return freebusy.Tentative, true
		}
	}
	if status == "TENTATIVE" {
		return freebusy.Tentative, true
	}
	return freebusy.Taken, true
}

// Address returns the mail address of an ORGANIZER or ATTENDEE in lower case, or
// "" when it has none.
func Address(p *Property) string {
	if p == nil {
		return ""
	}
	v := strings.TrimSpace(p.Value)
	if len(v) > 7 && strings.EqualFold(v[:7], "mailto:") {
		return strings.ToLower(v[7:])
	}
	if e := p.Param("EMAIL"); e != "" { // Apple writes its own principals as the value
		return strings.ToLower(e)
	}
	return ""
}

// Person reports whether an ATTENDEE is a person rather than a room or equipment (RFC 5545 section 3.2.3).
func Person(p *Property) bool {
	kind := strings.ToUpper(p.Param("CUTYPE"))
	return kind != "ROOM" && kind != "RESOURCE"
}

// Length returns the length of an event of c, or of its first occurrence. The days of an all-day event count 24 hours.
func (c *Component) Length(e *Component, home *time.Location) time.Duration {
	s, ok := c.begins(e, home)
	if !ok {
		return 0
	}
	d := c.span(e, s, home)
	if s.Date {
		return time.Duration(d.days) * 24 * time.Hour
	}
	return d.from(s, home).End.Sub(s.Time)
}

// Single returns an override for one occurrence that repeats the values of its series, or of the range of c that began
// before it. date.Zone is the zone of dates and of times without a zone.
func (c *Component) Single(series *Component, date Stamp) *Component {
	home := date.Zone
	first, _ := c.Stamp(series.Get("DTSTART"), home)
	idClock, ok := c.ClockOf(series, home)
	if !ok {
		return withoutRecurrence(series)
	}
	s := &Series{object: c, event: series, start: first, home: home}
	id := Stamp{Time: date.Time, Wall: idClock.Wall(date.Time), Zone: first.Zone, Date: first.Date}
	period, isPeriod := s.periods()[id.Unix()]
	source, start, length := series, id, cmp.Or(period, c.span(series, first, home))
	if r, ok := s.ranges().before(id.Time); ok {
		source, start, length = r.event, r.move(id), r.length
	}

	clock, ok := c.ClockOf(source, home)
	if !ok {
		clock = idClock
	}
	e := withoutRecurrence(source)
	e.Set("RECURRENCE-ID", idClock.Write(id.Wall), idClock.Params...)
	e.Set("DTSTART", clock.Write(freebusy.Wall(start.Time, clock.Zone)), clock.Params...)
	if isPeriod || source.Get("DTEND") != nil || source.Get("DURATION") != nil {
		e.Set("DTEND", clock.Write(clock.Wall(length.from(start, home).End)), clock.Params...)
	}
	return e
}

func withoutRecurrence(series *Component) *Component {
	e := series.Clone()
	e.OmitContent()
	e.Del("RRULE", "RDATE", "EXRULE", "EXDATE", "RECURRENCE-ID", "DURATION")
	return e
}
