package calendar

import (
	"fmt"
	"math/rand/v2"
	"net/url"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/freebusy/editing"
	"posthouse/freebusy/ical"
	"posthouse/mailstore/calendars"
)

// putObject stores calendar data, as a calendar client would, in the current user's calendar.
func (o *office) putObject(name, data string) {
	o.Helper()
	write := calendars.Write{Mailbox: o.who.Mailbox, Collection: calendars.DefaultCalendar, Name: name, Data: []byte(data)}
	if strings.Contains(data, "BEGIN:VTODO") {
		write.Collection = calendars.DefaultTasks
	}
	if _, err := o.store.Write(o.Context(), write); err != nil {
		o.Fatalf("%v\n%s", err, data)
	}
}

// objectsOf returns the stored object with the given UID, followed by the parts that were split from it.
func (o *office) objectsOf(uid string) (found []*ical.Component) {
	o.Helper()
	if err := o.store.Objects(o.who.Mailbox, "calendar", func(x *calendars.Object) bool {
		if !strings.Contains(string(x.Data), uid) {
			return true
		}
		object, err := ical.Parse(x.Data)
		if err != nil {
			o.Fatal(err)
		}
		if e := object.Events()[0]; e.Value("UID") == uid {
			found = slices.Insert(found, 0, object)
		} else if editing.Related(e, editing.FirstPart) == uid {
			found = append(found, object)
		}
		return true
	}); err != nil {
		o.Fatal(err)
	}
	return found
}

func eventURL(name, date string) string {
	return Path + "/event?" + url.Values{"in": {"calendar"}, "name": {name}, "date": {date}}.Encode()
}

// edit opens a form, replaces the given fields and saves it.
func (o *office) edit(address string, fields url.Values) {
	o.Helper()
	f := form(o.get(address))
	for name, values := range fields {
		f[name] = values
	}
	o.post(Path+"/event", f)
}

// calendarOf wraps the lines of events, which are separated by "---", in an object.
func calendarOf(uid, events string) string {
	data := "BEGIN:VCALENDAR\nVERSION:2.0\nPRODID:test\n"
	for event := range strings.SplitSeq(events, "\n---\n") {
		data += "BEGIN:VEVENT\nUID:" + uid + "\nDTSTAMP:20261101T080000Z\n" + event + "\nEND:VEVENT\n"
	}
	return strings.ReplaceAll(data+"END:VCALENDAR\n", "\n", "\r\n")
}

// contentLines returns the unfolded lines of a component.
func contentLines(c *ical.Component) []string {
	return strings.Split(strings.TrimSuffix(strings.ReplaceAll(string(c.Bytes()), "\r\n ", ""), "\r\n"), "\r\n")
}

// lineDiff returns the lines that only before has, with "-", and then those that only after has, with "+". Order matters.
func lineDiff(before, after []string) []string {
	common := make([][]int, len(before)+1)
	for i := len(before); i >= 0; i-- {
		common[i] = make([]int, len(after)+1)
		for j := len(after) - 1; j >= 0 && i < len(before); j-- {
			if common[i][j] = max(common[i+1][j], common[i][j+1]); before[i] == after[j] {
				common[i][j] = common[i+1][j+1] + 1
			}
		}
	}
	var removed, added []string
	for i, j := 0, 0; i < len(before) || j < len(after); {
		switch {
		case i < len(before) && j < len(after) && before[i] == after[j]:
			i, j = i+1, j+1
		case j == len(after) || i < len(before) && common[i+1][j] >= common[i][j+1]:
			removed, i = append(removed, "-"+before[i]), i+1
		default:
			added, j = append(added, "+"+after[j]), j+1
		}
	}
	return append(removed, added...)
}

const windowsZone = `BEGIN:VTIMEZONE
TZID:Central Europe Standard Time
BEGIN:STANDARD
DTSTART:16010101T030000
TZOFFSETFROM:+0200
TZOFFSETTO:+0100
RRULE:FREQ=YEARLY;INTERVAL=1;BYDAY=-1SU;BYMONTH=10
END:STANDARD
BEGIN:DAYLIGHT
DTSTART:16010101T020000
TZOFFSETFROM:+0100
TZOFFSETTO:+0200
RRULE:FREQ=YEARLY;INTERVAL=1;BYDAY=-1SU;BYMONTH=3
END:DAYLIGHT
END:VTIMEZONE
`

// generatedEvent is an event in the style of another client. It starts on a Tuesday in May 2027.
type generatedEvent struct {
	data     string
	isSeries bool
}

func generateEvent(r *rand.Rand, uid string) generatedEvent {
	pick := func(options ...string) string { return options[r.IntN(len(options))] }
	title := pick(`Site visit`, ` Review\, part 2 `, `Two\nlines`, `<b>Q&A</b> \\ "x"`, "Příliš žluťoučký\tkůň 🐎")
	place := pick(`Hall`, `Mlynska 12\n301 00 Plzen`, `\nRoom 4\; floor 2\n`, strings.Repeat("Long road ", 60))
	note := pick(`Agenda`, `\n\nFirst\n\n  second  \n`, `Call <https://example.net/a?b=1&c=2>\NBye`)
	second := pick("00", "00", "30")
	zone, head, extra, alarms := "", "", "", ""
	switch r.IntN(3) {
	case 0: // Outlook
		zone, head = pick(`;TZID="Central Europe Standard Time"`, ";TZID=Central Europe Standard Time"), windowsZone
		extra = "SUMMARY;LANGUAGE=en-US:" + title + "\nLOCATION;LANGUAGE=en-US:" + place + "\nDESCRIPTION;LANGUAGE=en-US:" + note + `
X-ALT-DESC;FMTTYPE=text/html:<html><body><p>Formatted</p></body></html>
CLASS:` + pick("PUBLIC", "CONFIDENTIAL") + `
PRIORITY:5
TRANSP:OPAQUE
X-MICROSOFT-CDO-BUSYSTATUS:` + pick("BUSY", "OOF") + `
X-MICROSOFT-CDO-ALLDAYEVENT:FALSE
X-MICROSOFT-LOCATIONDISPLAYNAME:` + place + `
X-MICROSOFT-LOCATIONS:[{"DisplayName":"Hall"\,"LocationSource":0}]
`
		alarms = "BEGIN:VALARM\nDESCRIPTION:REMINDER\nTRIGGER;RELATED=START:-PT15M\nACTION:DISPLAY\nEND:VALARM\n"
	case 1: // Google
		zone = pick("", ";TZID=America/New_York")
		extra = "DESCRIPTION:" + pick(note, `<b>Agenda</b><br><ul><li>One &amp\; two</li></ul><a href="https://example.net">Notes</a>`) +
			"\nLOCATION:" + place + "\nSTATUS:CONFIRMED\nSUMMARY:" + title + "\nX-GOOGLE-CONFERENCE:https://meet.google.com/abc-defg-hij\n"
		alarms = "BEGIN:VALARM\nACTION:DISPLAY\nDESCRIPTION:This is an event reminder\nTRIGGER:-P0DT0H10M0S\nEND:VALARM\n" +
			"BEGIN:VALARM\nACTION:EMAIL\nDESCRIPTION:This is an event reminder\nSUMMARY:Alarm notification\nATTENDEE:mailto:eva@x\n" +
			"TRIGGER:-P0DT0H10M0S\nEND:VALARM\n"
	default: // Apple
		zone = ";X-NOTE=kept;TZID=Europe/Prague"
		extra = `LOCATION;ALTREP="https://example.net/map":` + place + "\nSUMMARY:" + title + "\nDESCRIPTION:" + note + `
GEO:49.7;13.3
COLOR:papayawhip
X-APPLE-STRUCTURED-LOCATION;VALUE=URI;X-ADDRESS="Mlynska 12\\nPlzen";X-APPLE-RADIUS=70.5;X-TITLE=Mlynska 12:geo:49.7,13.3
X-APPLE-TRAVEL-ADVISORY-BEHAVIOR:AUTOMATIC
`
		alarms = "BEGIN:VALARM\nACTION:NONE\nTRIGGER;VALUE=DATE-TIME:19760401T005545Z\nX-APPLE-DEFAULT-ALARM:TRUE\nEND:VALARM\n" +
			"BEGIN:VALARM\nX-WR-ALARMUID:1\nACTION:AUDIO\nATTACH;VALUE=URI:Chord\nTRIGGER:-PT7M\nEND:VALARM\n" +
			"BEGIN:VALARM\nACTION:DISPLAY\nDESCRIPTION:" + title + "\nTRIGGER;VALUE=DATE-TIME:20270503T060000Z\nEND:VALARM\n"
	}
	suffix := ""
	if zone == "" {
		suffix = "Z"
	}
	times := "DTSTART" + zone + ":20270504T1000" + second + suffix + "\n" +
		pick("DTEND"+zone+":20270504T1130"+second+suffix+"\n", "DURATION:PT1H30M\n", "DTEND;TZID=Asia/Tokyo:20270505T070000\n", "")
	rule := pick("", "", "RRULE:FREQ=WEEKLY;UNTIL=20271231T225959Z;INTERVAL=1;BYDAY=TU;WKST=SU\n", "RRULE:COUNT=9;FREQ=WEEKLY;BYDAY=TU,TH\n",
		"RRULE:FREQ=MONTHLY;BYDAY=TU;BYSETPOS=1,2,3\n")
	data := "BEGIN:VCALENDAR\nVERSION:2.0\nPRODID:test\nX-WR-CALNAME:Work\n" + head + "BEGIN:VEVENT\nUID:" + uid +
		"\nDTSTAMP:20261101T080000Z\n" + times + rule + extra + "x-unknown;x-flag;x-list=a,\"b:c\":kept\\, as it is\n" + alarms +
		"END:VEVENT\nEND:VCALENDAR\n"
	return generatedEvent{strings.ReplaceAll(data, "\n", "\r\n"), rule != ""}
}

// addDays moves the date at the start of a line's value. A line that is rewritten loses quotation marks that it does not need.
func addDays(line, layout string, days int) string {
	at := strings.LastIndexByte(line, ':') + 1
	t, _ := time.Parse(layout, line[at:at+len(layout)])
	return strings.ReplaceAll(line[:at], `"`, "") + t.AddDate(0, 0, days).Format(layout) + line[at+len(layout):]
}

// expectedLines returns the lines of an event after one field has changed, and the form's values for that change. It works on the
// text of the lines, independently of the code under test.
func expectedLines(before []string, field string, shown url.Values) (want []string, fields url.Values) {
	name := func(line string) string { return line[:strings.IndexAny(line, ";:")] }
	value := func(property string) string {
		_, text, _ := strings.Cut(before[slices.IndexFunc(before, func(l string) bool { return name(l) == property })], ":")
		return text
	}
	isInAlarm := false
	for _, line := range before {
		isInAlarm = isInAlarm || line == "BEGIN:VALARM"
		switch property := name(line); {
		case field == "title" && (property == "SUMMARY" && !isInAlarm || isInAlarm && line == "DESCRIPTION:"+value("SUMMARY")):
			line = line[:strings.IndexByte(line, ':')] + `:New\, text`
		case field == "place" && property == "LOCATION":
			line = strings.Replace(line, `;ALTREP="https://example.net/map"`, "", 1)
			line = line[:strings.IndexByte(line, ':')] + `:New\, text`
		case field == "note" && property == "DESCRIPTION" && !isInAlarm:
			line = line[:strings.IndexByte(line, ':')] + `:New\, text`
		case field == "note" && property == "X-ALT-DESC", field == "place" && (property == "GEO" || strings.Contains(property, "-LOCATION")):
			continue
		case field == "free" && property == "TRANSP":
			line = "TRANSP:TRANSPARENT"
		case field == "free" && property == "X-MICROSOFT-CDO-BUSYSTATUS":
			line = property + ":FREE"
		case field == "free" && line == "BEGIN:VALARM" && !slices.Contains(want, "TRANSP:TRANSPARENT"):
			want = append(want, "TRANSP:TRANSPARENT")
		case field == "reminder" && line == "END:VEVENT":
			title := strings.ReplaceAll(value("SUMMARY"), `\N`, `\n`)
			want = append(want, "BEGIN:VALARM", "ACTION:DISPLAY", "TRIGGER:-P2D", "DESCRIPTION:"+title, "END:VALARM")
		case field == "day" && (property == "DTSTART" || property == "DTEND" || strings.HasPrefix(line, "TRIGGER;VALUE=DATE-TIME:2027")):
			line = addDays(line, "20060102", 7)
		}
		want = append(want, line)
	}
	switch field {
	case "reminder":
		return want, url.Values{field: append(shown[field], "-P2D")}
	case "day":
		fields = url.Values{"day": {addDays(shown.Get("day"), time.DateOnly, 7)}}
		if last := shown.Get("last"); last != "" {
			fields.Set("last", addDays(last, time.DateOnly, 7))
		}
		return want, fields
	}
	return want, url.Values{field: {"New, text"}}
}

func TestEditingChangesOnlyTheEditedField(t *testing.T) {
	var o *office
	cases := 200
	if os.Getenv("POSTHOUSE_LONG") != "" {
		cases = 3000
	}
	for seed := range cases {
		if seed%100 == 0 { // objectsOf reads the whole calendar
			o = newOffice(t)
		}
		r := rand.New(rand.NewPCG(38, uint64(seed)))
		uid := fmt.Sprintf("generated-%d.", seed)
		event := generateEvent(r, uid)
		o.putObject(uid+"ics", event.data)
		before := o.objectsOf(uid)[0]
		occurrences, err := before.Occurrences(now, now.AddDate(1, 0, 0), time.UTC)
		if err != nil {
			t.Fatal(err)
		}
		field := []string{"nothing", "title", "place", "note", "free", "reminder", "day", "drag"}[r.IntN(8)]
		which, date := all, ""
		if event.isSeries {
			if which, date = []scope{one, later, all}[r.IntN(3)], ical.UTC(occurrences[1].Start); field == "day" || field == "drag" {
				field, which = "day", one // moving a series changes its rule, which TestPartMovedSeries checks
			}
		}
		shown := form(o.get(eventURL(uid+"ics", date)))
		original := contentLines(series(before))
		want, fields := expectedLines(original, strings.Replace(field, "drag", "day", 1), shown)
		if fields.Set("scope", string(which)); field == "drag" {
			o.post(Path+"/move", url.Values{"in": {"calendar"}, "name": {uid + "ics"}, "was": shown["day"], "day": fields["day"]})
		} else {
			o.edit(eventURL(uid+"ics", date), fields)
		}

		after := o.objectsOf(uid)
		edited, ignored := series(after[0]), []string(nil)
		if which != all && field != "nothing" {
			// The edited component is a copy of the series that starts on the opened date.
			edited, ignored = after[len(after)-1].Sub[len(after[len(after)-1].Sub)-1], []string{"UID", "RELATED-TO", "RRULE", "RECURRENCE-ID"}
			days := int(occurrences[1].Start.Sub(occurrences[0].Start) / oneDay)
			for i, line := range want {
				if strings.HasPrefix(line, "DTSTART") || strings.HasPrefix(line, "DTEND") {
					want[i] = addDays(line, "20060102", days)
				}
			}
			for _, line := range lineDiff(original, contentLines(series(after[0]))) {
				if which == one || !strings.HasPrefix(line[1:], "RRULE") && !strings.HasPrefix(line, "+RELATED-TO") {
					t.Errorf("seed %d: the other occurrences have changed: %s", seed, line)
				}
			}
		}
		diff := slices.DeleteFunc(lineDiff(want, contentLines(edited)), func(line string) bool {
			return slices.Contains(ignored, line[1:strings.IndexAny(line, ";:")])
		})
		for _, object := range after { // time zones and properties of the calendar
			frame := func(c *ical.Component) []string {
				return contentLines(&ical.Component{Name: c.Name, Props: c.Props, Sub: c.Sub[:len(c.Sub)-len(c.Events())]})
			}
			diff = append(diff, lineDiff(frame(before), frame(object))...)
		}
		if len(diff) > 0 || field == "nothing" && (len(after) > 1 || len(after[0].Events()) > 1) {
			t.Fatalf("seed %d, field %s, scope %s:\n%s\nof\n%s", seed, field, which, strings.Join(diff, "\n"), event.data)
		}
	}
}

func TestLocationKeepsItsLineBreak(t *testing.T) {
	data, err := os.ReadFile("testdata/location-in-two-lines.ics")
	if err != nil {
		t.Fatal(err)
	}
	o := newOffice(t)
	for name, fields := range map[string]url.Values{"as shown": {}, "in one line": {"place": {"Mlynska 12301 00 Plzen"}}} {
		o.putObject("a.ics", string(data))
		before := contentLines(o.objectsOf("b-place-in-two-lines")[0])
		fields.Set("title", "Tour")
		o.edit(eventURL("a.ics", ""), fields)
		diff := lineDiff(before, contentLines(o.objectsOf("b-place-in-two-lines")[0]))
		if !slices.Equal(diff, []string{"-SUMMARY:Site visit", "+SUMMARY:Tour"}) {
			t.Errorf("%s: %q", name, diff)
		}
	}
}

func TestEditsOfOtherClientsEvents(t *testing.T) {
	const (
		start  = "DTSTART;TZID=Europe/Prague:20270504T100000\n"
		weekly = start + "DURATION:PT1H\nSUMMARY:A\nRRULE:FREQ=WEEKLY"
		moved  = "\n---\nRECURRENCE-ID:20270511T080000Z\nDTSTART;TZID=Europe/Prague:20270512T140000\nDURATION:PT1H\nSUMMARY:B"
	)
	o := newOffice(t)
	for i, x := range []struct{ name, event, date, fields, want string }{
		{"all day", start + "DURATION:PT1H\nX-MICROSOFT-CDO-ALLDAYEVENT:FALSE", "", "allday=yes",
			"-DTSTART;TZID=Europe/Prague:20270504T100000 -DURATION:PT1H -X-MICROSOFT-CDO-ALLDAYEVENT:FALSE " +
				"+DTSTART;VALUE=DATE:20270504 +DURATION:P1D +X-MICROSOFT-CDO-ALLDAYEVENT:TRUE"},
		{"a later end", start + "DURATION:PT1H", "", "to=11:45", "-DURATION:PT1H +DURATION:PT105M"},
		{"the repeated hour in fall", "DTSTART:20271031T013000Z\nDTEND:20271031T014500Z", "", "title=A", "+SUMMARY:A"},
		{"a description that exists only as HTML", start + "X-ALT-DESC;FMTTYPE=text/html:<p>Old</p>", "", "note=New",
			"-X-ALT-DESC;FMTTYPE=text/html:<p>Old</p> +DESCRIPTION:New"},
		{"a title for all, from an override", weekly + moved, "20270511T080000Z", "scope=all&title=C",
			"-SUMMARY:A -SUMMARY:B +SUMMARY:C +SUMMARY:C"},
		{"a time for all, from an override", weekly + moved, "20270511T080000Z", "scope=all&from=15:00&to=16:00",
			"-DTSTART;TZID=Europe/Prague:20270504T100000 -RECURRENCE-ID:20270511T080000Z -DTSTART;TZID=Europe/Prague:20270512T140000 " +
				"+DTSTART;TZID=Europe/Prague:20270504T150000 +RECURRENCE-ID;TZID=Europe/Prague:20270511T150000 " +
				"+DTSTART;TZID=Europe/Prague:20270512T150000"},
		{"a new end gives a moved date the hours of the form", weekly + "\nEXDATE:20270518T080000Z" + moved, "", "scope=all&to=12:00",
			"-DURATION:PT1H -DTSTART;TZID=Europe/Prague:20270512T140000 -DURATION:PT1H " +
				"+DURATION:PT2H +DTSTART;TZID=Europe/Prague:20270512T100000 +DURATION:PT2H"},
		{"an added period moves", weekly + "\nRDATE;VALUE=PERIOD:20270507T080000Z/20270507T100000Z", "", "scope=all&from=11:00&to=12:00",
			"-DTSTART;TZID=Europe/Prague:20270504T100000 -RDATE;VALUE=PERIOD:20270507T080000Z/20270507T100000Z " +
				"+DTSTART;TZID=Europe/Prague:20270504T110000 +RDATE;TZID=Europe/Prague;VALUE=PERIOD:20270507T110000/PT2H"},
	} {
		uid := fmt.Sprint("edit-", i)
		o.putObject(uid, calendarOf(uid, x.event))
		before := contentLines(o.objectsOf(uid)[0])
		fields, _ := url.ParseQuery(x.fields)
		o.edit(eventURL(uid, x.date), fields)
		if got := strings.Join(lineDiff(before, contentLines(o.objectsOf(uid)[0])), " "); got != x.want {
			t.Errorf("%s:\ngot  %s\nwant %s", x.name, got, x.want)
		}
	}
}

func TestEditingTaskChangesOnlyTheEditedField(t *testing.T) {
	const due = "DUE;X-NOTE=kept;TZID=Europe/Prague:20270504T100030"
	o := newOffice(t)
	for i, x := range []struct{ task, fields, want string }{
		{due, "priority=1", "+PRIORITY:1"},
		{due, "note=New", "-DESCRIPTION;ALTREP=\"data:text/html,Old\":Old +DESCRIPTION:New"},
		{due, "title=New", `-SUMMARY;LANGUAGE=cs:Two\nlines +SUMMARY;LANGUAGE=cs:New`},
		{due + "\nDTSTART:20270503T060000Z", "due=2027-05-11",
			"-" + due + " -DTSTART:20270503T060000Z +DUE;X-NOTE=kept;TZID=Europe/Prague:20270511T100030 +DTSTART:20270510T060000Z"},
		{"DTSTART:20270504T080000Z\nDURATION:PT2H", "due=2027-05-05", "-DTSTART:20270504T080000Z +DTSTART:20270505T080000Z"},
		{"DTSTART;VALUE=DATE:20270408\nRRULE:FREQ=MONTHLY;BYDAY=TH;BYSETPOS=2\nEXDATE;VALUE=DATE:20270513", "due=2027-04-15",
			"-DTSTART;VALUE=DATE:20270408 -RRULE:FREQ=MONTHLY;BYDAY=TH;BYSETPOS=2 -EXDATE;VALUE=DATE:20270513 " +
				"+DTSTART;VALUE=DATE:20270415 +RRULE:FREQ=MONTHLY;BYDAY=TH;BYSETPOS=3 +EXDATE;VALUE=DATE:20270520"},
	} {
		uid := fmt.Sprint("task-", i)
		task := `SUMMARY;LANGUAGE=cs:Two\nlines` + "\nDESCRIPTION;ALTREP=\"data:text/html,Old\":Old\n" + x.task
		o.putObject(uid, strings.ReplaceAll(calendarOf(uid, task), "VEVENT", "VTODO"))
		stored := func() []string {
			tasks := o.written(calendars.DefaultTasks)
			data := tasks[slices.IndexFunc(tasks, func(data string) bool { return strings.Contains(data, uid) })]
			return strings.Split(strings.ReplaceAll(data, "\r\n ", ""), "\r\n")
		}
		before := stored()
		f := form(strings.Replace(o.get(Path+"/task?in=tasks&name="+uid), `action="/calendar/task"`, `id="event"`, 1))
		fields, _ := url.ParseQuery(x.fields)
		for name, values := range fields {
			f[name] = values
		}
		o.post(Path+"/task", f)
		diff := slices.DeleteFunc(lineDiff(before, stored()), func(line string) bool {
			return strings.HasPrefix(line[1:], "DTSTAMP") || strings.HasPrefix(line[1:], "LAST-MODIFIED")
		})
		if got := strings.Join(diff, " "); got != x.want {
			t.Errorf("%s:\ngot  %s\nwant %s", x.fields, got, x.want)
		}
	}
}
