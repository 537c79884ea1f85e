package outlook

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"time"

	"posthouse/appliance/data/filetransfer/pst"
	"posthouse/freebusy/ical"
)

// event converts an appointment or a meeting, with all dates of its series ([MS-OXOCAL]).
func (c *converter) event(item *pst.Object, uid string) (*ical.Component, error) {
	e := c.component("VEVENT", item, uid)
	object := ical.New("", e)
	setText(e, "LOCATION", oneLine(item.Text(tagLocation)))
	if item.Has(tagBusyStatus) {
		setBusyStatus(e, item.Int(tagBusyStatus))
	}
	setReminder(e, item.Bool(tagHasReminder), item.Int(tagReminderMinutes))
	if isMeeting(item) {
		c.addParticipants(e, item)
	}

	if stored := item.Bytes(tagRecurrence); len(stored) > 0 && !isSingleDate(item) {
		if s, ok := parseSeries(stored, item.CodePage); ok {
			return object, c.repeat(object, item, &s)
		}
		c.lose("", ErrRecurrence)
	}

	start := item.Time(tagStart)
	if start.IsZero() {
		return nil, pst.ErrDamaged
	}
	end := item.Time(tagEnd)
	if end.Before(start) {
		end = start
	}
	zone := c.zoneOf(item, false)
	set := func(name string, t time.Time) {
		if item.Bool(tagIsAllDay) {
			setTime(e, name, ical.Days(zone), dateOf(t, zone))
		} else {
			e.Set(name, ical.UTC(t))
		}
	}
	set("DTSTART", start)
	if end.After(start) {
		set("DTEND", end)
	}
	if isSingleDate(item) {
		set("RECURRENCE-ID", replacedStart(item, zone))
	}
	return object, nil
}

// addFurtherDates adds the other single dates of a series to the first one.
func (c *converter) addFurtherDates(object *ical.Component, uid string, ids []pst.ID) error {
	size := 0
	for _, id := range ids {
		item, _ := c.file.Object(id) // a damaged one has no start
		further, err := c.event(item, uid)
		if err := cmp.Or(c.finish(item), err); err != nil {
			c.lose(titleOf(item), ErrPartial)
			continue
		}

		e := further.Events()[0]
		size += len(e.Bytes())
		if size > ical.MaxSize {
			return pst.ErrTooLarge
		}
		isSameDate := func(other *ical.Component) bool { return other.Value("RECURRENCE-ID") == e.Value("RECURRENCE-ID") }
		if !slices.ContainsFunc(object.Sub, isSameDate) {
			object.Sub = append(object.Sub, e)
		}
	}
	return nil
}

func setBusyStatus(e *ical.Component, status int) {
	name := cmp.Or(choose(status, "FREE", "TENTATIVE", "BUSY", "OOF", "FREE"), "BUSY") // the last is "working elsewhere"
	e.Set("X-MICROSOFT-CDO-BUSYSTATUS", name)
	e.Del("TRANSP")
	if name == "FREE" {
		e.Set("TRANSP", "TRANSPARENT")
	}
}

func setReminder(e *ical.Component, isSet bool, minutes int) {
	const useDefault = 0x5ae980e1
	e.Sub = nil
	switch {
	case !isSet:
	case minutes == useDefault:
		addAlarm(e, "-PT15M")
	case minutes < 0:
		addAlarm(e, fmt.Sprintf("PT%dM", -minutes))
	default:
		addAlarm(e, fmt.Sprintf("-PT%dM", minutes))
	}
}

// repeat adds the times, the rule and the exceptions of a series to its event.
func (c *converter) repeat(object *ical.Component, item *pst.Object, s *series) error {
	e := object.Events()[0]
	zone := c.zoneOf(item, true)
	clockFor := func(isAllDay bool) ical.Clock {
		if isAllDay {
			return ical.Days(zone)
		}
		return object.InZone(zone, s.firstDay.Add(-day))
	}
	clock := clockFor(item.Bool(tagIsAllDay))
	setTime(e, "DTSTART", clock, s.firstDay.Add(s.start))
	setTime(e, "DTEND", clock, s.firstDay.Add(max(s.start, s.end)))

	rule := s.rule(clock)
	if rule == "" {
		c.lose("", ErrRecurrence)
		return nil
	}
	template, err := c.exceptionTemplate(e, len(s.exceptions))
	if err != nil {
		return err
	}
	e.Set("RRULE", rule)

	details := c.exceptionItems(item, clock)
	isListed := map[time.Time]bool{}
	for _, x := range s.exceptions {
		originalDay := x.originalStart.Truncate(day)
		if isListed[originalDay] {
			continue
		}
		isListed[originalDay] = true

		changed := template.Clone()
		ownClock := clockFor(x.number(changesIsAllDay, item.Int(tagIsAllDay)) != 0)
		setTime(changed, "RECURRENCE-ID", clock, originalDay.Add(s.start))
		setTime(changed, "DTSTART", ownClock, x.start)
		setTime(changed, "DTEND", ownClock, x.end)
		x.apply(changed, item)
		if own := details[x.start]; own != nil {
			c.applyDetails(changed, x, own, item)
			delete(details, x.start) // an untrusted item could move thousands of dates to this time
		}
		object.Sub = append(object.Sub, changed)
	}

	for _, removed := range s.removed {
		if !isListed[removed] {
			isListed[removed] = true
			e.Add(&ical.Property{Name: "EXDATE", Params: clock.Params, Value: clock.Write(removed.Add(s.start))})
		}
	}
	object.PackFiles(nil)
	return nil
}

// exceptionTemplate returns what each of count exceptions repeats. It omits the description if that would make the series too large.
func (c *converter) exceptionTemplate(e *ical.Component, count int) (*ical.Component, error) {
	const ownBytes = 200
	template := e.Clone()
	template.OmitContent()
	fits := func() bool { return len(e.Bytes())+count*(len(template.Bytes())+ownBytes) < ical.MaxSize }
	if fits() {
		return template, nil
	}

	template.Del("DESCRIPTION")
	c.lose("", ErrLongSeries)
	if !fits() {
		return nil, pst.ErrTooLarge
	}
	return template, nil
}

func isException(attachment *pst.Object) bool {
	const exceptionFlag = 2
	return attachment.Int(tagAttachmentFlags)&exceptionFlag != 0
}

// exceptionItems returns the attached items with the text, guests and files of the exceptions, by their wall-clock start.
func (c *converter) exceptionItems(item *pst.Object, clock ical.Clock) map[time.Time]*pst.Object {
	items := map[time.Time]*pst.Object{}
	for _, a := range item.Attachments() {
		if !isException(a) {
			continue
		}
		own, err := a.Item()
		if err != nil {
			c.lose("", ErrPartial)
			continue
		}

		items[clock.Wall(own.Time(tagStart))] = own
		local := a.Time(tagExceptionStart) // in the zone of the computer that made the change
		items[local] = cmp.Or(items[local], own)
	}
	return items
}

// number returns a value that the exception may override.
func (x exception) number(bit uint16, inherited int) int {
	if x.changes&bit != 0 {
		return x.numbers[bit]
	}
	return inherited
}

func (x exception) apply(e *ical.Component, series *pst.Object) {
	if text, ok := x.texts[changesSubject]; ok {
		setText(e, "SUMMARY", oneLine(text))
	}
	if text, ok := x.texts[changesLocation]; ok {
		setText(e, "LOCATION", oneLine(text))
	}
	if status, ok := x.numbers[changesBusyStatus]; ok {
		setBusyStatus(e, status)
	}
	if x.numbers[changesMeetingState]&stateCanceled != 0 {
		e.Set("STATUS", "CANCELLED")
	}

	hasReminder := x.number(changesHasReminder, series.Int(tagHasReminder)) != 0
	setReminder(e, hasReminder, x.number(changesReminderMinutes, series.Int(tagReminderMinutes)))
}

func (c *converter) applyDetails(e *ical.Component, x exception, own, series *pst.Object) {
	if text := c.description(own); text != "" || x.changes&changesBody != 0 {
		setText(e, "DESCRIPTION", text)
	}
	if len(own.Attachments()) > 0 {
		e.Del("ATTACH")
		c.addFiles(e, own)
	}
	if isPrivate(own) {
		e.Set("CLASS", "PRIVATE")
	}

	switch {
	case isMeeting(series):
		c.setGuests(e, own.Recipients())
		if isReceived(series) {
			c.setOwnResponse(e, cmp.Or(own.Int(tagResponse), series.Int(tagResponse)))
		}
		e.Set("SEQUENCE", strconv.Itoa(max(0, own.Int(tagSequence), series.Int(tagSequence))))
	case isMeeting(own):
		c.addParticipants(e, own)
	}
}
