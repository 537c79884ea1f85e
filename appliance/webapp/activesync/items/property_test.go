package items

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	gocmp "github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"posthouse/appliance/webapp/activesync/wbxml"
	"posthouse/appliance/webapp/contacts/card"
	"posthouse/freebusy"
	"posthouse/freebusy/ical"
	"posthouse/freebusy/schedule"
	"posthouse/simtest/phonetest"
)

func oneOf[T any](t *rapid.T, label string, values ...T) T {
	return rapid.SampledFrom(values).Draw(t, label)
}

func someOf(t *rapid.T, lines ...string) []string {
	return slices.DeleteFunc(lines, func(line string) bool { return !rapid.Bool().Draw(t, line) })
}

func check(t *rapid.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// forPersonalities checks a property for both clients in several zones. -rapid.checks sets the number of cases.
func forPersonalities(t *testing.T, property func(*rapid.T, *Converter, phonetest.Personality)) {
	rapid.Check(t, func(t *rapid.T) {
		userZone := oneOf(t, "user's zone", "Europe/Prague", "America/Los_Angeles", "Pacific/Auckland")
		phoneZone, _ := freebusy.Zone(strings.Replace(userZone, "Prague", oneOf(t, "travel", "Prague", "London"), 1))
		property(t, converter(V141, userZone), phonetest.Android{Zone: phoneZone})
		property(t, converter(V161, userZone), phonetest.IOS{Zone: phoneZone})
	})
}

// upload applies a command, and repeats it as the sync engine does after lost responses. It returns the new baseline.
func upload(t *rapid.T, b Baseline, apply func(Baseline)) Baseline {
	for range oneOf(t, "lost responses", 0, 1, 2) {
		after := maps.Clone(b)
		apply(after)
		b = b.Either(after)
	}
	apply(b)
	return b
}

func drawDetails(t *rapid.T, organizer string) string {
	lines := someOf(t, "SUMMARY;LANGUAGE=cs:Porada", "LOCATION:Hall GEO:1;2", "CONFERENCE:https://v.test/1", "ATTACH:https://c.test/a",
		"DESCRIPTION:Longer-than-the-phone-wants X-ALT-DESC:Rich", `CATEGORIES:b,a\\c`, "CLASS:CONFIDENTIAL", "COLOR:red")
	lines = append(lines, oneOf(t, "status", "", "TRANSP:TRANSPARENT", ical.BusyStatus+":OOF", ical.BusyStatus+":TENTATIVE"))
	if organizer != "" {
		lines = append(lines, "ORGANIZER:mailto:"+organizer, "ATTENDEE;PARTSTAT=ACCEPTED:mailto:eva@c.test")
		lines = append(lines, someOf(t, "ATTENDEE;PARTSTAT=ACCEPTED:mailto:jan@c.test", "ATTENDEE;ROLE=OPT-PARTICIPANT:mailto:ola@out.test",
			"ATTENDEE;CUTYPE=ROOM:mailto:room@c.test", "ATTENDEE;ROLE=CHAIR;PARTSTAT=DECLINED:mailto:Max@out.test")...)
	}
	for _, trigger := range someOf(t, "-P1D", "PT0S", "-PT5M") {
		lines = append(lines, "BEGIN:VALARM ACTION:DISPLAY TRIGGER:"+trigger+" END:VALARM")
	}
	return " " + strings.Join(lines, " ")
}

// drawEvent returns an event or a series that starts on Sunday, February 28, some weeks before the clocks change.
func drawEvent(t *rapid.T, c *Converter) string {
	zone, _ := freebusy.Zone(oneOf(t, "zone", c.Zone.String(), "UTC"))
	hour := oneOf(t, "hour", 10, 0, 16, 19) // 0 is all day
	if hour == 0 {
		zone = c.Zone
	}
	stamp := func(at time.Time) string {
		switch {
		case hour == 0:
			return ";VALUE=DATE:" + at.In(zone).Format(compactDate)
		case zone.String() == "UTC":
			return ":" + ical.UTC(at)
		}
		return ";TZID=" + zone.String() + at.In(zone).Format(":20060102T150405")
	}
	times := func(at time.Time) string {
		if hour == 0 {
			return " DTSTART" + stamp(at)
		}
		return " DTSTART" + stamp(at) + " DURATION:PT1H"
	}

	start := time.Date(2027, 2, 28, hour, 0, 0, 0, c.Zone).In(zone)
	organizer := oneOf(t, "organizer", "eva@c.test", "", "boss@out.test")
	main := times(start) + drawDetails(t, organizer)
	rule := oneOf(t, "rule", "DAILY", "", "DAILY;INTERVAL=3", "WEEKLY", "WEEKLY;INTERVAL=2;BYDAY=SA,SU,MO;WKST=SU", "MONTHLY",
		"MONTHLY;BYMONTHDAY=-1", "MONTHLY;BYDAY=4SU", "MONTHLY;BYDAY=SA,SU;BYSETPOS=-1", "YEARLY", "YEARLY;BYMONTH=2;BYDAY=-1SU")
	if rule == "" || start.Day() != 28 && strings.Contains(rule, "LY;BY") {
		return eventOf(main)
	}

	main += " RRULE:FREQ=" + rule
	dates := occurrencesOf(t, c, eventOf(main+";COUNT=6"))
	last := dates[5].Start
	ends := []string{";COUNT=6", ";UNTIL=" + last.In(zone).Format(compactDate)}
	if hour != 0 {
		ends = append(ends, ";UNTIL="+ical.UTC(last), ";UNTIL="+ical.UTC(last.Add(-time.Second)))
	}
	if strings.HasPrefix(rule, "YEARLY") { // other rules would have too many dates to compare
		ends = append(ends, "")
	}

	components := []string{main + oneOf(t, "end", ends...)}
	for _, date := range dates[1:4] {
		switch oneOf(t, "exception", "none", "changed", "deleted") {
		case "changed":
			moved := date.Start.Add(oneOf(t, "shift", 0, 2*time.Hour))
			components = append(components, "RECURRENCE-ID"+stamp(date.Start)+times(moved)+drawDetails(t, organizer))
		case "deleted":
			components[0] += " EXDATE" + stamp(date.Start)
		}
	}
	return eventOf(components...)
}

func parseObject(t *rapid.T, text string) *ical.Component {
	object, err := ical.Parse([]byte(text))
	check(t, err)
	return object
}

func occurrencesOf(t *rapid.T, c *Converter, text string) []ical.Occurrence {
	all, err := parseObject(t, text).Occurrences(c.Now, c.Now.AddDate(7, 0, 0), c.Zone)
	check(t, err)
	slices.SortFunc(all, func(a, b ical.Occurrence) int { return a.ID.Compare(b.ID) })
	return all
}

// facts is all that is stored about an occurrence, by property. An attendee is under the address.
type facts map[string]string

func factsOf(o ical.Occurrence) facts {
	f := facts{"start": ical.UTC(o.Start), "end": ical.UTC(o.End), "all day": fmt.Sprint(o.AllDay)}
	for _, p := range o.Event.Props {
		switch p.Name {
		case "DTSTAMP", "DTSTART", "DTEND", "DURATION", "RECURRENCE-ID", "EXDATE", "RRULE":
		case "ATTENDEE":
			f[ical.Address(p)] += fmt.Sprint(p.Params)
		default:
			f[p.Name] += strings.TrimPrefix(fmt.Sprint(p.Params), "[]") + p.Value
		}
	}
	for i, alarm := range o.Event.Sub {
		f[fmt.Sprint("alarm", i)] = alarm.Value("TRIGGER")
	}
	return f
}

// eventEdit is a user's change of one field.
type eventEdit struct {
	field  *wbxml.Node
	want   facts         // "" removes a fact
	shift  time.Duration // of the start
	guest  string        // who is invited or removed
	method string        // of the messages that it calls for
}

func drawEdit(t *rapid.T, target *wbxml.Node, event *Event, step int) eventEdit {
	text := fmt.Sprint("new", step)
	edits := map[string]eventEdit{
		"nothing":  {},
		"title":    {field: wbxml.Text("Subject", text), want: facts{"SUMMARY": text}},
		"note":     {field: wbxml.New("Body", wbxml.Text("Data", text)), want: facts{"DESCRIPTION": text, "X-ALT-DESC": ""}},
		"privacy":  {field: wbxml.Int("Sensitivity", 2), want: facts{"CLASS": "PRIVATE"}},
		"reminder": {field: wbxml.Int("Reminder", 40+step), want: facts{"alarm0": fmt.Sprintf("-PT%dM", 40+step)}},
	}
	if target.Name == "Exception" {
		edits["delete"] = eventEdit{field: wbxml.Bool("Deleted", true), method: "CANCEL"}
	}

	if !event.IsInvitation() {
		edits["place"] = eventEdit{field: wbxml.Text("Location", text), want: facts{"LOCATION": text, "GEO": ""}, method: "REQUEST"}
		edits["no place"] = eventEdit{field: wbxml.New("Location"), want: facts{"LOCATION": "", "GEO": ""}, method: "REQUEST"}
	}
	if !event.IsInvitation() && !event.start(event.main).Date {
		const shift = 20 * time.Minute
		start := ParseTime(target.Text("StartTime")).Add(shift)
		edits["start"] = eventEdit{field: wbxml.Text("StartTime", ical.UTC(start)), shift: shift, method: "REQUEST"}
	}

	// Android does not let the user edit the guests of an exception that it has downloaded.
	guests := target.Find("Attendees").Elements()
	if len(guests) > 0 && !event.IsInvitation() && (target.Name != "Exception" || event.c.Version >= V160) {
		address := text + "@out.test"
		list := wbxml.New("Attendees", guests...).Add(wbxml.New("Attendee", wbxml.Text("Email", address)))
		edits["invite"] = eventEdit{field: list, want: facts{address: "[{RSVP [TRUE]}]"}, guest: address, method: "REQUEST"}

		address = guests[0].Text("Email")
		edits["remove"] = eventEdit{field: wbxml.New("Attendees", guests[1:]...), want: facts{address: ""}, guest: address, method: "CANCEL"}
	}
	return edits[oneOf(t, "edit", slices.Sorted(maps.Keys(edits))...)]
}

// applyCommand returns a stored event after a phone's Change or Delete.
func applyCommand(c *Converter, text string, command *wbxml.Node, b Baseline) (string, error) {
	event, err := c.ParseEvent([]byte(text))
	if err != nil {
		return "", err
	}

	item := cmp.Or(command.Find("ApplicationData"), wbxml.New("Exception", wbxml.Bool("Deleted", true)))
	if command.Has("InstanceId") {
		err = event.ApplyException(item, ParseTime(command.Text("InstanceId")), b)
	} else {
		err = event.Apply(item, time.Time{}, b)
	}
	return string(event.Bytes()), err
}

// checkDates compares all occurrences. id is that of the edited one, or zero for the whole event.
func (e eventEdit) checkDates(t *rapid.T, before, after []ical.Occurrence, id time.Time) {
	if e.method == "CANCEL" && e.guest == "" {
		before = slices.DeleteFunc(before, func(o ical.Occurrence) bool { return o.ID.Equal(id) })
	}
	if len(after) != len(before) {
		t.Fatalf("%d dates, want %d", len(after), len(before))
	}

	for i, o := range before {
		got := factsOf(after[i])
		want := factsOf(o)
		switch {
		case o.ID.Equal(id), id.IsZero() && o.Event.Get("RECURRENCE-ID") == nil:
			const unseen = "n-the-phone-wants"
			keepsUnseen := e.want["DESCRIPTION"] != "" && strings.HasSuffix(want["DESCRIPTION"], unseen)
			maps.Copy(want, e.want)
			if keepsUnseen {
				want["DESCRIPTION"] += unseen
			}
			want["start"] = ical.UTC(o.Start.Add(e.shift))
		case id.IsZero() && got[e.guest] == e.want[e.guest]: // an exception may follow the guests of its series
			want[e.guest] = e.want[e.guest]
		}

		if id.IsZero() && e.shift != 0 && o.Event.Get("RECURRENCE-ID") != nil { // the new time is that of the exceptions too
			want["start"] = ical.UTC(o.ID.Add(e.shift))
			want["end"] = ical.UTC(o.ID.Add(time.Hour))
		}

		maps.DeleteFunc(want, func(_, value string) bool { return value == "" })
		if !maps.Equal(got, want) {
			t.Fatalf("%v (-want +got):\n%s", o.Start, gocmp.Diff(want, got))
		}
	}
}

func (e eventEdit) checkMessages(t *rapid.T, c *Converter, before, after *ical.Component) {
	isColleague := func(address string) bool { return strings.HasSuffix(address, "@c.test") }
	calendar := &schedule.Calendar{Address: c.Address, Mine: c.IsOwn, Ours: isColleague, Zone: c.Zone, Now: c.Now}
	if !calendar.IsOrganizer(before) {
		replies, err := calendar.Attend(before, after)
		if err != nil || len(replies) > 0 && e.method != "CANCEL" {
			t.Fatalf("%d replies, %v", len(replies), err)
		}
		return
	}

	for _, m := range calendar.Organize(before, after) {
		isCalledFor := m.To == e.guest || e.guest == "" && m.Method == e.method

		// A guest of single dates must drop their old recurrence IDs when the series moves.
		isGuest := func(p *ical.Property) bool { return ical.Address(p) == m.To }
		hasNewIDs := e.shift != 0 && !slices.ContainsFunc(before.Events()[0].All("ATTENDEE"), isGuest)
		if !m.Quiet && !isCalledFor && !hasNewIDs {
			t.Fatalf("%s gets:\n%s", m.To, m.Data.Bytes())
		}
	}
}

func TestPhonesEditOneFieldOfAnyEvent(t *testing.T) {
	forPersonalities(t, func(t *rapid.T, c *Converter, who phonetest.Personality) {
		text := drawEvent(t, c)
		event, err := c.ParseEvent([]byte(text))
		check(t, err)
		item, b, err := event.Render(time.Time{})
		check(t, err)
		held := who.HoldEvent(item)

		for step := range 2 { // the second edit comes before the phone downloads the result of the first
			before := text
			dates := occurrencesOf(t, c, before)
			id := oneOf(t, "date", time.Time{}, dates[rapid.IntRange(0, len(dates)-1).Draw(t, "index")].ID)
			target := held
			if !id.IsZero() && dates[0].AllDay && c.Version >= V160 {
				target = phonetest.Exception(held, freebusy.Wall(id, c.Zone))
			} else if !id.IsZero() {
				target = phonetest.Exception(held, id)
			}

			e := drawEdit(t, target, event, step)
			phonetest.Merge(target, wbxml.New("Edit", e.field))
			command := who.ReturnEvent(held, target)
			b = upload(t, b, func(b Baseline) {
				text, err = applyCommand(c, text, command, b)
				check(t, err)
			})

			t.Log(before, command, text)
			e.checkDates(t, dates, occurrencesOf(t, c, text), id)
			e.checkMessages(t, c, parseObject(t, before), parseObject(t, text))

			// The phone's exceptions have their old recurrence IDs until the download.
			if id.IsZero() && e.shift != 0 {
				break
			}
		}
	})
}

func TestPhonesEditOneFieldOfAnyContact(t *testing.T) {
	forPersonalities(t, func(t *rapid.T, c *Converter, who phonetest.Personality) {
		// Each editable value is unique and ends in "_". A line that has only one can be deleted.
		lines := someOf(t, "ORG:firm_;sales_;East", "TITLE:buyer_", "X-PHONETIC-ORG:Yomi", "X-OFFICE:office_", "NICKNAME:nick_",
			"EMAIL;TYPE=WORK:a@k_", "EMAIL;TYPE=HOME:b@k_", "EMAIL:c@k_", "EMAIL;TYPE=PREF:d@k_", "URL:web_", "URL:second",
			"TEL;TYPE=CELL,PREF:1_", "TEL;TYPE=CELL:2_", "TEL;TYPE=WORK:3_", "TEL;TYPE=WORK,PREF:4_", "TEL;TYPE=HOME:5_", "TEL:6_",
			"TEL;TYPE=FAX:7_", "TEL;TYPE=VOICE:8_", "TEL;TYPE=HOME,VOICE:9_", "ADR;TYPE=WORK:Box;;main_;brno_;;60200;",
			"ADR;TYPE=WORK:;;side_;zlin_;;1;", "ADR;TYPE=HOME:;;;praha_;;2;", "ADR:;;lane_;;;3;", "CATEGORIES:b,a", "X-CHILDREN:Ada",
			"NOTE:Longer than the phone wants", "ANNIVERSARY:20100701", "X-SOCIALPROFILE:kolb")
		lines = append(lines, oneOf(t, "birthday", "BDAY:1985-01-12", "BDAY:1985-07-12", "BDAY;X-APPLE-OMIT-YEAR=1604:1604-04-12"))
		want := "BEGIN:VCARD\nVERSION:3.0\nUID:u\nFN:J. Kolb\nN:Kolb;Jitka;middle_;dr_;\n" + strings.Join(lines, "\n") + "\nEND:VCARD\n"

		stored, err := card.Read([]byte(want))
		check(t, err)
		c.Supported = who.Supported()
		item, b := c.RenderContact(stored)
		held := who.HoldContact(item)

		for step := range 2 {
			editable := slices.DeleteFunc(slices.Clone(held.Children), func(n *wbxml.Node) bool { return !strings.HasSuffix(n.Value, "_") })
			field := editable[rapid.IntRange(0, len(editable)-1).Draw(t, "field")]
			line := slices.IndexFunc(lines, func(line string) bool { return strings.HasSuffix(line, ":"+field.Value) })
			value := fmt.Sprint("new", step)
			if line >= 0 && rapid.Bool().Draw(t, "deletes") {
				want = strings.Replace(want, lines[line]+"\n", "", 1)
				value = ""
			}
			want = strings.Replace(want, field.Value, value, 1)
			field.Value = value

			returned := who.ReturnContact(held).Find("ApplicationData")
			b = upload(t, b, func(b Baseline) { check(t, c.ApplyContact(stored, returned, b)) })
			if got := difference(want, stored.Bytes()); got != "" {
				t.Fatalf("editing %s: %s\n%s", field, got, returned)
			}
		}
	})
}
