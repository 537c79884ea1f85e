package ical

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"posthouse/freebusy"
)

const weekly = `
BEGIN:VCALENDAR
VERSION:2.0
BEGIN:VEVENT
UID:1
DTSTART;TZID=Europe/Prague:20270111T100000
DTEND;TZID=Europe/Prague:20270111T110000
RRULE:FREQ=WEEKLY;UNTIL=20270208T090000Z
EXDATE;TZID=Europe/Prague:20270118T100000
END:VEVENT
BEGIN:VEVENT
UID:1
RECURRENCE-ID;TZID=Europe/Prague:20270125T100000
DTSTART;TZID=Europe/Prague:20270126T140000
DURATION:PT30M
END:VEVENT
END:VCALENDAR
`

var prague, _ = time.LoadLocation("Europe/Prague")

var window = freebusy.Interval{Start: time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC), End: time.Date(2028, 1, 1, 0, 0, 0, 0, time.UTC)}

// times formats occurrences in Prague time.
func times(t *testing.T, c *Component, w freebusy.Interval) (out []string) {
	t.Helper()
	l, err := c.Occurrences(w.Start, w.End, prague)
	if err != nil {
		t.Fatal(err)
	}
	for _, o := range l {
		out = append(out, o.Start.In(prague).Format("0102 15:04")+"-"+o.End.In(prague).Format("15:04"))
	}
	return out
}

func event(lines string) string {
	return "BEGIN:VCALENDAR\nBEGIN:VEVENT\nUID:1\n" + lines + "\nEND:VEVENT\nEND:VCALENDAR\n"
}

func TestOccurrences(t *testing.T) {
	for name, x := range map[string]struct {
		cal  string
		want []string
	}{
		"a series with one date moved and one removed": {weekly,
			[]string{"0111 10:00-11:00", "0126 14:00-14:30", "0201 10:00-11:00", "0208 10:00-11:00"}},
		"a whole day without a zone": {event("DTSTART;VALUE=DATE:20270401"), []string{"0401 00:00-00:00"}},
		"UTC":                        {event("DTSTART:20270701T080000Z\nDTEND:20270701T090000Z"), []string{"0701 10:00-11:00"}},
		"a Windows name": {event("DTSTART;TZID=Eastern Standard Time:20270701T080000"),
			[]string{"0701 14:00-14:00"}},
		"GNOME's name": {event("DTSTART;TZID=/freeassociation.sourceforge.net/Europe/London:20270701T080000\n" +
			"DURATION:PT1H"), []string{"0701 09:00-10:00"}},
		"dates that are listed": {event("DTSTART:20270701T080000Z\nRDATE:20270703T080000Z,20270705T080000Z/PT1H\n" +
			"DURATION:PT1H"), []string{"0701 10:00-11:00", "0703 10:00-11:00", "0705 10:00-11:00"}},
		"removed dates in one list, in another zone": {event("DTSTART;TZID=Europe/Prague:20270701T100000\nRRULE:FREQ=DAILY;COUNT=4\n" +
			"EXDATE:20270702T080000Z,20270703T080000Z\nDURATION:PT1H"), []string{"0701 10:00-11:00", "0704 10:00-11:00"}},
		"a night that clocks are set back": {event("DTSTART;TZID=Europe/Prague:20271030T023000\nRRULE:FREQ=DAILY;COUNT=3\n" +
			"DURATION:PT30M"), []string{"1030 02:30-03:00", "1031 02:30-02:00", "1101 02:30-03:00"}},
		"a night that has no half past two": {event("DTSTART;TZID=Europe/Prague:20270327T023000\nRRULE:FREQ=DAILY;COUNT=3"),
			[]string{"0327 02:30-02:30", "0328 03:30-03:30", "0329 02:30-02:30"}},
		"a task that is due": {strings.ReplaceAll(event("DUE:20270701T080000Z"), "VEVENT", "VTODO"),
			[]string{"0701 10:00-10:00"}},
		"a zone of its own": {"BEGIN:VCALENDAR\nBEGIN:VTIMEZONE\nTZID:Customized\nBEGIN:STANDARD\nDTSTART:16011028T030000\nTZOFFSETFROM:+0200\n" +
			"TZOFFSETTO:+0100\nEND:STANDARD\nBEGIN:DAYLIGHT\nDTSTART:16010325T020000\nTZOFFSETFROM:+0100\nTZOFFSETTO:+0200\nEND:DAYLIGHT\n" +
			"END:VTIMEZONE\n" +
			"BEGIN:VEVENT\nUID:1\nDTSTART;TZID=Customized:20270701T080000\nEND:VEVENT\nEND:VCALENDAR\n", []string{"0701 08:00-08:00"}},
	} {
		t.Run(name, func(t *testing.T) {
			if diff := cmp.Diff(x.want, times(t, mustParse(t, x.cal), window)); diff != "" {
				t.Error(diff)
			}
		})
	}
}

func TestOccurrencesAtWindowEdges(t *testing.T) {
	c := mustParse(t, event("DTSTART:20270701T080000Z\nDTEND:20270701T100000Z"))
	at := func(h int) time.Time { return time.Date(2027, 7, 1, h, 0, 0, 0, time.UTC) }
	for _, x := range []struct {
		from, to int
		want     int
	}{{8, 10, 1}, {7, 8, 0}, {10, 11, 0}, {9, 12, 1}, {6, 9, 1}} {
		if l, _ := c.Occurrences(at(x.from), at(x.to), nil); len(l) != x.want {
			t.Errorf("%d to %d: %d", x.from, x.to, len(l))
		}
	}
}

func TestRulesThatAreNotExpanded(t *testing.T) {
	for _, r := range []string{"FREQ=HOURLY;INTERVAL=24;BYHOUR=5", "FREQ=SECONDLY", "FREQ=DAILY;BYSETPOS=-283", "FREQ=NEVER",
		"FREQ=DAILY;BYHOUR=1,2,3,4,5;BYMINUTE=1,2,3,4,5;BYSECOND=1,2"} {
		c := mustParse(t, event("DTSTART:20270701T080000Z\nRRULE:"+r))
		l, err := c.Occurrences(window.Start, window.End, nil)
		if !errors.Is(err, freebusy.ErrRule) || len(l) != 1 {
			t.Errorf("%s: %v, %d", r, err, len(l))
		}
	}
}

func TestBusyTimes(t *testing.T) {
	now := window.Start.AddDate(0, 6, 0)
	me := func(a string) bool { return a == "jan@company.test" }
	const at = "DTSTART:20270701T080000Z\nDURATION:PT1H\nORGANIZER:mailto:eva@company.test\n"
	for lines, want := range map[string]freebusy.Type{
		at: freebusy.Taken, at + "TRANSP:TRANSPARENT": "", at + "STATUS:CANCELLED": "", at + "STATUS:TENTATIVE": freebusy.Tentative,
		at + "ATTENDEE;PARTSTAT=ACCEPTED:mailto:Jan@company.test": freebusy.Taken, at + "ATTENDEE;PARTSTAT=DECLINED:mailto:jan@company.test": "",
		at + "ATTENDEE:MAILTO:jan@company.test": freebusy.Tentative, at + "ATTENDEE;PARTSTAT=DECLINED:mailto:eva@company.test": freebusy.Taken,
		at + "X-MICROSOFT-CDO-BUSYSTATUS:OOF": freebusy.Unavailable,
	} {
		l, err := mustParse(t, event(strings.TrimSpace(lines))).Busy(now, prague, me)
		if err != nil || len(l) > 1 || (len(l) == 1) != (want != "") || want != "" && l[0].Type != want {
			t.Errorf("%s: %v, %v", lines, l, err)
		}
	}
}

// zoned returns an event at 08:00 on day, in a zone that lines defines.
func zoned(tzid, param, lines, day string) string {
	return "BEGIN:VCALENDAR\nBEGIN:VTIMEZONE\nTZID:" + tzid + "\n" + lines + "END:VTIMEZONE\n" +
		"BEGIN:VEVENT\nUID:1\nDTSTART;TZID=" + param + ":" + day + "T080000\nEND:VEVENT\nEND:VCALENDAR\n"
}

func observance(name, start, from, to, more string) string {
	return "BEGIN:" + name + "\nDTSTART:" + start + "\nTZOFFSETFROM:" + from + "\nTZOFFSETTO:" + to + "\n" + more + "END:" + name + "\n"
}

func TestUnknownZoneIsBuiltFromVTIMEZONE(t *testing.T) {
	east := observance("STANDARD", "16010101T040000", "+0300", "+0200", "RRULE:FREQ=YEARLY;BYDAY=-1SU;BYMONTH=10\n") +
		observance("DAYLIGHT", "16010101T030000", "+0200", "+0300", "RRULE:FREQ=YEARLY;BYDAY=-1SU;BYMONTH=3\n")
	south := observance("DAYLIGHT", "20081005T020000", "+1000", "+1100", "RRULE:FREQ=YEARLY;BYMONTH=10;BYDAY=1SU\n") +
		observance("STANDARD", "20080406T030000", "+1100", "+1000", "RRULE:FREQ=YEARLY;BYMONTH=4;BYDAY=1SU\n")
	ended := observance("STANDARD", "20001029T030000", "+0300", "+0200", "RRULE:FREQ=YEARLY;BYMONTH=10;BYDAY=-1SU;UNTIL=20141026T000000Z\n") +
		observance("DAYLIGHT", "20010325T020000", "+0200", "+0300", "RRULE:FREQ=YEARLY;BYMONTH=3;BYDAY=-1SU;UNTIL=20140330T000000Z\n") +
		observance("STANDARD", "20160101T000000", "+0200", "+0400", "")
	listed := observance("STANDARD", "20200101T000000", "+0100", "+0100", "RDATE:20270901T000000\n") +
		observance("DAYLIGHT", "20270601T000000", "+0100", "+0500", "")
	odd := observance("STANDARD", "nonsense", "", "+0700", "RRULE:FREQ=SECONDLY;BYDAY=XX\n")
	fixed := func(offset string) string { return observance("STANDARD", "20200101T000000", offset, offset, "") }
	for name, x := range map[string]struct{ cal, want string }{
		"Outlook: cities with commas":       {zoned(`Kyiv\, Riga\, Sofia`, `"Kyiv, Riga, Sofia"`, east, "20270701"), "0701 05:00"},
		"commas without quotes":             {zoned(`Kyiv\, Riga\, Sofia`, `Kyiv, Riga, Sofia`, east, "20270112"), "0112 06:00"},
		"commas escaped on both sides":      {zoned(`Kyiv\, Riga\, Sofia`, `Kyiv\, Riga\, Sofia`, east, "20270112"), "0112 06:00"},
		"a phone: one offset":               {zoned("GMT-9.5", "GMT-9.5", fixed("-0930"), "20270701"), "0701 17:30"},
		"an offset that no country has":     {zoned("Ship", "Ship", fixed("+1015"), "20270701"), "0630 21:45"},
		"the day before clocks are set":     {zoned("K", "K", east, "20270327"), "0327 06:00"},
		"the day on which clocks are set":   {zoned("K", "K", east, "20270328"), "0328 05:00"},
		"summer time in January":            {zoned("S", "S", south, "20270112"), "0111 21:00"},
		"a rule that has ended":             {zoned("E", "E", ended, "20270701"), "0701 04:00"},
		"dates that are listed":             {zoned("L", "L", listed, "20270701"), "0701 03:00"},
		"rules that cannot be read":         {zoned("X", "X", odd, "20270701"), "0701 01:00"},
		"no rules: the zone of the owner":   {zoned("X", "X", "", "20270701"), "0701 06:00"},
		"no offsets: the zone of the owner": {zoned("X", "X", fixed("east"), "20270701"), "0701 06:00"},
	} {
		t.Run(name, func(t *testing.T) {
			l, err := mustParse(t, x.cal).Occurrences(window.Start, window.End, prague)
			if err != nil || len(l) != 1 || l[0].Start.UTC().Format("0102 15:04") != x.want {
				t.Errorf("%v %v, want %s", l, err, x.want)
			}
		})
	}
}

// The rules of real zones, under unknown names, must give the same times as the zone database.
func TestVTIMEZONERulesMatchZoneDatabase(t *testing.T) {
	for real, rules := range map[string]string{
		"Europe/Prague": observance("STANDARD", "16010101T030000", "+0200", "+0100", "RRULE:FREQ=YEARLY;BYDAY=-1SU;BYMONTH=10\n") +
			observance("DAYLIGHT", "16010101T020000", "+0100", "+0200", "RRULE:FREQ=YEARLY;BYDAY=-1SU;BYMONTH=3\n"),
		"America/New_York": observance("DAYLIGHT", "20070311T020000", "-0500", "-0400",
			"RRULE:FREQ=YEARLY;BYMONTH=3;BYMONTHDAY=8,9,10,11,12,13,14;BYDAY=SU\n") +
			observance("STANDARD", "20071104T020000", "-0400", "-0500", "RRULE:FREQ=YEARLY;BYMONTH=11;BYDAY=1SU\n"),
		"Australia/Adelaide": observance("STANDARD", "20080406T030000", "+1030", "+0930", "RRULE:FREQ=YEARLY;BYMONTH=4;BYDAY=1SU\n") +
			observance("DAYLIGHT", "20081005T020000", "+0930", "+1030", "RRULE:FREQ=YEARLY;BYMONTH=10;BYDAY=1SU\n"),
	} {
		want, err := time.LoadLocation(real)
		if err != nil {
			t.Fatal(err)
		}
		got := mustParse(t, zoned("Our office", "Our office", rules, "20270701")).Zone("Our office", nil)
		if got == nil {
			t.Fatalf("%s: no zone", real)
		}
		for at := time.Date(2009, 1, 1, 0, 30, 0, 0, time.UTC); at.Year() < lastYear; at = at.Add(7 * time.Hour) {
			_, a := at.In(want).Zone()
			if _, b := at.In(got).Zone(); a != b {
				t.Errorf("%s at %s: %d seconds, want %d", real, at, b, a)
				break
			}
		}
	}
}

// The cost of zone definitions is bounded, however many a calendar has.
func TestManyZonesAreBounded(t *testing.T) {
	var b strings.Builder
	b.WriteString("BEGIN:VCALENDAR\n")
	never := observance("STANDARD", "19700101T000000", "+0100", "+0200", "RRULE:FREQ=YEARLY;BYMONTH=2;BYMONTHDAY=30\n")
	for i := range 2 * maxZones {
		fmt.Fprintf(&b, "BEGIN:VTIMEZONE\nTZID:Z%d\n%sEND:VTIMEZONE\n", i, strings.Repeat(never, 20))
	}
	b.WriteString("BEGIN:VEVENT\nUID:1\nDTSTART:20270701T080000Z\n")
	for i := range 10_000 {
		fmt.Fprintf(&b, "EXDATE;TZID=Z%d:20270101T000000\n", i)
	}
	c := mustParse(t, b.String()+"END:VEVENT\nEND:VCALENDAR\n")
	if l, err := c.Occurrences(window.Start, window.End, prague); err != nil || len(l) != 1 {
		t.Error(l, err)
	}
	if n := len(c.zones.byID); n != maxZones {
		t.Errorf("%d names were looked up", n)
	}
}

func TestDistantEventIsDetectedWithoutParsing(t *testing.T) {
	day := func(d int) time.Time { return time.Date(2027, 1, d, 0, 0, 0, 0, time.UTC) }
	w := freebusy.Interval{Start: day(11), End: day(18)}
	event := func(lines string) []byte {
		return []byte(strings.ReplaceAll("BEGIN:VCALENDAR\nBEGIN:VTIMEZONE\nBEGIN:STANDARD\nDTSTART:19701025T030000\nRRULE:FREQ=YEARLY\n"+
			"END:STANDARD\nEND:VTIMEZONE\nBEGIN:VEVENT\nUID:1\n"+lines+"\nEND:VEVENT\nEND:VCALENDAR\n", "\n", "\r\n"))
	}
	for lines, want := range map[string]bool{
		"DTSTART:20270101T100000Z\nDTEND:20270101T110000Z":                                true,
		"DTSTART;TZID=\"a:b\":20270301T100000\nDTEND;TZID=\"a:b\":20270301T110000":        true,
		"DTSTART;VALUE=DATE:20270201\nDTEND;VALUE=DATE:20270202":                          true,
		"DTSTART:20270101T100000Z\nDTEND:20270112T110000Z":                                false,
		"DTSTART:20270110T100000Z\nDTEND:20270110T110000Z":                                false, // perhaps in another zone
		"DTSTART:20270101T100000Z\nDTEND:20270101T110000Z\nRRULE:FREQ=DAILY":              false,
		"DTSTART:20270101T100000Z\nDTEND:20270101T110000Z\nRDATE:20270112T100000Z":        false,
		"DTSTART:20270101T100000Z\nDURATION:P20D":                                         false,
		"dtstart:20270101T100000Z\nDTEND:20270101T110000Z":                                false,
		"DTSTART:20270101T100000Z\nDTEND:20270101T110000Z\nEND:VEVENT\nBEGIN:VEVENT\nX:1": false,
	} {
		data := event(lines)
		if got := IsOutside(data, w); got != want {
			t.Errorf("%s: %t", lines, got)
		}
		if c, err := Parse(data); err != nil {
			t.Error(err)
		} else if l, _ := c.Occurrences(w.Start, w.End, nil); want && len(l) > 0 {
			t.Errorf("%s: it is there", lines)
		}
	}
}

func TestCompletedTaskIsDetectedWithoutParsing(t *testing.T) {
	const begin, end = "BEGIN:VCALENDAR\r\nBEGIN:VTODO\r\n", "END:VTODO\r\n"
	for text, want := range map[string]bool{
		begin + "COMPLETED:1\r\n" + end:                                    false,
		begin + "COMPLETED;X=1:1\r\n" + end:                                false,
		begin + "SUMMARY:COMPLETED:1\r\n" + end:                            true,
		begin + "BEGIN:VALARM\r\nCOMPLETED:1\r\nEND:VALARM\r\n" + end:      true,
		begin + "COMPLETED:1\r\n" + end + "BEGIN:VTODO\r\nUID:1\r\n" + end: true, // a date of a series
		"BEGIN:VCALENDAR\r\nBEGIN:VEVENT\r\nCOMPLETED:1\r\nEND:VEVENT\r\n": true,
	} {
		if got := Lacks([]byte(text), "VTODO", "COMPLETED"); got != want {
			t.Errorf("%q: %v", text, got)
		}
	}
}
