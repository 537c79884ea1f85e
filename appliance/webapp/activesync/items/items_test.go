package items

import (
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/webapp/activesync/wbxml"
	"posthouse/appliance/webapp/contacts/card"
	"posthouse/freebusy"
	"posthouse/freebusy/ical"
	"posthouse/freebusy/recurrence"
	"posthouse/simtest/phonetest"
)

func converter(version Version, zone string) *Converter {
	location, _ := freebusy.Zone(zone)
	return &Converter{Version: version, Address: "eva@c.test", Zone: location, IsOwn: func(a string) bool { return a == "eva@c.test" },
		Now: time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC), Bodies: []BodyPreference{{Type: PlainBody, MaxBytes: 10}}}
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

const richEvent = `BEGIN:VCALENDAR
BEGIN:VEVENT
UID:u
DTSTAMP:20270101T000000Z
SUMMARY;LANGUAGE=cs:Porada
DESCRIPTION:Longer than the phone wants
LOCATION:Hall
DTSTART;TZID=Europe/Prague:20270104T090000
DTEND;TZID=Europe/Prague:20270104T100000
RRULE:FREQ=WEEKLY;UNTIL=20271231T225959Z
EXDATE;TZID=Europe/Prague:20270111T090000
CATEGORIES:b,a\,c
ATTACH:https://c.test/agenda
ORGANIZER;CN=Eva:mailto:eva@c.test
ATTENDEE;ROLE=CHAIR;PARTSTAT=ACCEPTED:mailto:jan@c.test
BEGIN:VALARM
ACTION:DISPLAY
TRIGGER:-P1D
END:VALARM
BEGIN:VALARM
ACTION:AUDIO
TRIGGER:-PT5M
END:VALARM
END:VEVENT
BEGIN:VEVENT
UID:u
SUMMARY:Moved
ORGANIZER;CN=Eva:mailto:eva@c.test
RECURRENCE-ID;TZID=Europe/Prague:20270118T090000
DTSTART:20270119T090000Z
END:VEVENT
END:VCALENDAR
`

const richCard = `BEGIN:VCARD
VERSION:3.0
UID:u
FN:Dr. J. Kolb
N:Kolb;Jitka;M.;Dr.;
ORG:Kolb;Sales;East
EMAIL;TYPE=WORK:a@k.test
EMAIL:b@k.test
EMAIL:c@k.test
EMAIL:d@k.test
TEL;TYPE=CELL,PREF:1
TEL;TYPE=CELL:2
item1.TEL:3
item1.X-ABLabel:Boat
ADR;TYPE=WORK:Box 1;;Main 1;Brno;;60200;
BDAY;X-APPLE-OMIT-YEAR=1604:1604-04-12
NOTE:Longer than the phone wants
X-SOCIALPROFILE:kolb
END:VCARD
`

// difference returns the lines that only the old or only the new text has.
func difference(before string, after []byte) string {
	old := strings.Split(before, "\n")
	current := strings.Split(strings.ReplaceAll(string(after), "\r\n ", ""), "\r\n")
	var changes []string
	for _, line := range slices.Concat(old, current) {
		if !slices.Contains(current, line) {
			changes = append(changes, "-"+line)
		} else if !slices.Contains(old, line) {
			changes = append(changes, "+"+line)
		}
	}
	return strings.Join(changes, " ")
}

func edit(t *testing.T, item *wbxml.Node, fields string) *wbxml.Node {
	phonetest.Merge(item, phonetest.Parse(t, "<Item>"+fields+"</>"))
	return item
}

func TestEditingOneFieldOfAnEventChangesNoOther(t *testing.T) {
	const prague = ";TZID=Europe/Prague:202701"
	for fields, want := range map[string]string{
		"":                                "",
		"<Subject>a;\nb</>":               `-SUMMARY;LANGUAGE=cs:Porada +SUMMARY:a\;\nb`,
		"<Location/>":                     "-LOCATION:Hall",
		"<Reminder>30</>":                 "-TRIGGER:-P1D +TRIGGER:-PT30M",
		"<Sensitivity>2</>":               "+CLASS:PRIVATE",
		"<BusyStatus>0</>":                "+X-MICROSOFT-CDO-BUSYSTATUS:FREE +TRANSP:TRANSPARENT",
		"<Categories><Category>x</></>":   `-CATEGORIES:b,a\,c +CATEGORIES:x`,
		"<Body><Type>1</><Data>New</></>": "-DESCRIPTION:Longer than the phone wants +DESCRIPTION:Newn the phone wants",
		"<EndTime>20270104T100000Z</>": strings.ReplaceAll("-DTEND@04T100000 -DTSTART:20270119T090000Z "+
			"+DTEND@04T110000 +DTSTART@19T090000 +DTEND@19T110000", "@", prague),
		"<Timezone>" + encodeZone(time.UTC, time.Now()) + "</>":                          "",
		"<Attendees><Attendee><Email>JAN@c.test</></><Attendee><Email>o@c.test</></></>": "+ATTENDEE;RSVP=TRUE:mailto:o@c.test",

		"<Attachments><Add><Content>x</></></>":    "+ATTACH;ENCODING=BASE64;VALUE=BINARY:eA==",
		"<Recurrence><Type>1</><DayOfWeek>2</></>": "-RRULE:FREQ=WEEKLY;UNTIL=20271231T225959Z +RRULE:FREQ=WEEKLY;BYDAY=MO",
		"<StartTime>20270104T070000Z</>": strings.ReplaceAll("-DTSTART@04T090000 -EXDATE@11T090000 -RECURRENCE-ID@18T090000 "+
			"-DTSTART:20270119T090000Z +DTSTART@04T080000 +EXDATE@11T080000 +RECURRENCE-ID@18T080000 +DTSTART@19T080000 +DTEND@19T100000",
			"@", prague),
	} {
		for _, version := range []Version{V140, V141, V161} {
			event, err := converter(version, "America/New_York").ParseEvent([]byte(richEvent))
			must(t, err)
			item, baseline, err := event.Render(time.Time{})
			must(t, err)
			if version >= V160 {
				edit(t, item, "<Exceptions/>")
			}
			must(t, event.Apply(edit(t, item, fields), time.Time{}, baseline))
			if got := difference(richEvent, event.Bytes()); got != want {
				t.Errorf("%d %s:\n got %s\nwant %s", version, fields, got, want)
			}
		}
	}
}

func TestEditKeepsAnotherClientsChanges(t *testing.T) {
	c := converter(V141, "Europe/Prague")
	seen, _ := c.ParseEvent([]byte(richEvent))
	item, baseline, _ := seen.Render(time.Time{})
	newer := strings.Replace(richEvent, "LOCATION:Hall", "LOCATION:Roof\nATTENDEE:mailto:new@c.test", 1)
	event, _ := c.ParseEvent([]byte(newer))
	must(t, event.Apply(edit(t, item, "<Attendees/>"), time.Time{}, baseline))
	if got := difference(newer, event.Bytes()); got != "-ATTENDEE;ROLE=CHAIR;PARTSTAT=ACCEPTED:mailto:jan@c.test" {
		t.Error(got)
	}
}

func TestEditingOneFieldOfAContactChangesNoOther(t *testing.T) {
	for fields, want := range map[string]string{
		"<FileAs>Kolb, J.</><Picture/>":            "",
		`<Email1Address>"A" &lt;a@k.test></>`:      "",
		"<Email2Address/>":                         "-EMAIL:b@k.test",
		"<MobilePhoneNumber>9</>":                  "-TEL;TYPE=CELL,PREF:1 +TEL;TYPE=CELL,PREF:9",
		"<Business2PhoneNumber>9</>":               "-item1.TEL:3 +item1.TEL:9",
		"<HomePhoneNumber>9</>":                    "+TEL;TYPE=HOME:9",
		"<MiddleName>N.</>":                        "-N:Kolb;Jitka;M.;Dr.; +N:Kolb;Jitka;N.;Dr.;",
		"<Department>IT</>":                        "-ORG:Kolb;Sales;East +ORG:Kolb;IT;East",
		"<BusinessAddressCity>Zlin</>":             "-ADR;TYPE=WORK:Box 1;;Main 1;Brno;;60200; +ADR;TYPE=WORK:Box 1;;Main 1;Zlin;;60200;",
		"<HomeAddressCity>Zlin</>":                 "+ADR;TYPE=HOME:;;;Zlin;;;",
		"<NickName>J\nEND:VCARD</>":                `+NICKNAME:J\nEND:VCARD`,
		"<Anniversary>2010-06-30T22:00:00.000Z</>": "+ANNIVERSARY:20100701",
		"<Picture>R0lGODlhAQABAAAAACw=</>":         "+PHOTO;ENCODING=b;TYPE=GIF:R0lGODlhAQABAAAAACw=",
	} {
		c := converter(V141, "Europe/Prague")
		stored, err := card.Read([]byte(richCard))
		must(t, err)
		item, baseline := c.RenderContact(stored)
		must(t, c.ApplyContact(stored, edit(t, item, fields), baseline))
		if got := difference(richCard, stored.Bytes()); got != want {
			t.Errorf("%s:\n got %s\nwant %s", fields, got, want)
		}
	}
}

func TestOnlySupportedFieldsAreClearedByOmission(t *testing.T) {
	c := converter(V141, "UTC")
	c.Supported = []string{"Email1Address"}
	stored, _ := card.Read([]byte(richCard))
	_, baseline := c.RenderContact(stored)
	must(t, c.ApplyContact(stored, wbxml.New("Item"), baseline))
	if got := difference(richCard, stored.Bytes()); got != "-EMAIL;TYPE=WORK:a@k.test" {
		t.Error(got)
	}
}

func TestSeriesKeepsItsLocalTimeAcrossDaylightSaving(t *testing.T) {
	period := func(month, week, hour uint16, bias int32) freebusy.ZonePeriod {
		return freebusy.ZonePeriod{Month: month, Day: week, Hour: hour, Bias: bias}
	}
	for name, record := range map[string]freebusy.ZoneRecord{
		"Europe/Prague":       {Bias: -60, Standard: period(10, 5, 3, 0), Daylight: period(3, 5, 2, -60)},
		"Europe/Dublin":       {Bias: 0, Standard: period(10, 5, 2, 0), Daylight: period(3, 5, 1, -60)},
		"America/Los_Angeles": {Bias: 480, Standard: period(11, 1, 2, 0), Daylight: period(3, 2, 2, -60)},
		"Australia/Sydney":    {Bias: -600, Standard: period(4, 1, 3, 0), Daylight: period(10, 1, 2, -60)},
		"Asia/Kolkata":        {Bias: -330},
	} {
		zone, _ := freebusy.Zone(name)
		start := time.Date(2027, 1, 4, 9, 0, 0, 0, zone)
		data, _ := binary.Append(nil, binary.LittleEndian, record)
		item := edit(t, wbxml.New("Item"), fmt.Sprintf("<Timezone>%s</><StartTime>%s</><Recurrence><Type>0</></>",
			base64.StdEncoding.EncodeToString(data), ical.UTC(start)))
		event := converter(V141, "Asia/Tokyo").NewEvent("u")
		must(t, event.Apply(item, time.Time{}, Baseline{}))
		dates := event.Dates(start, start.AddDate(2, 0, 0))
		if len(dates) < 730 || slices.ContainsFunc(dates, func(date time.Time) bool { return date.In(zone).Hour() != 9 }) {
			t.Errorf("%s: %d dates of\n%s", name, len(dates), event.Bytes())
		}

		var sent freebusy.ZoneRecord
		data, _ = base64.StdEncoding.DecodeString(encodeZone(zone, start))
		_, err := binary.Decode(data, binary.LittleEndian, &sent)
		clear(sent.Standard.Name[:])
		clear(sent.Daylight.Name[:])
		if err != nil || len(data) != 172 || sent != record {
			t.Errorf("%s is sent as %+v, %v", name, sent, err)
		}
	}
}

func TestRecurrencePatterns(t *testing.T) {
	for text, want := range map[string]string{
		"FREQ=DAILY;INTERVAL=3":                         "Type0 Interval3",
		"FREQ=DAILY;BYDAY=MO,TU,WE,TH,FR":               "Type1 Interval1 DayOfWeek62",
		"FREQ=MONTHLY":                                  "Type2 Interval1 DayOfMonth4 CalendarType1",
		"FREQ=MONTHLY;BYDAY=1MO":                        "Type3 Interval1 WeekOfMonth1 DayOfWeek2 CalendarType1",
		"FREQ=MONTHLY;BYMONTHDAY=-1":                    "Type3 Interval1 WeekOfMonth5 DayOfWeek127 CalendarType1",
		"FREQ=MONTHLY;BYDAY=MO,TU,WE,TH,FR;BYSETPOS=-1": "Type3 Interval1 WeekOfMonth5 DayOfWeek62 CalendarType1",
		"FREQ=YEARLY":                                   "Type5 Interval1 DayOfMonth4 MonthOfYear1 CalendarType1",
		"FREQ=YEARLY;BYMONTH=1;BYDAY=-1MO":              "Type6 Interval1 WeekOfMonth5 DayOfWeek2 MonthOfYear1 CalendarType1",
		"FREQ=MONTHLY;BYMONTHDAY=4,18":                  "",
		"FREQ=MONTHLY;BYDAY=-2MO":                       "",
		"FREQ=MONTHLY;BYMONTHDAY=31":                    "",
		"FREQ=HOURLY":                                   "",
	} {
		rule, err := recurrence.Parse(text)
		must(t, err)
		var got []string
		for _, n := range renderPattern(rule, time.Date(2027, 1, 4, 9, 0, 0, 0, time.UTC)).Elements() {
			got = append(got, n.Name+n.Value)
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s: %v", text, got)
		}
	}
}

func FuzzApply(f *testing.F) {
	c := converter(V141, "Europe/Prague")
	event, _ := c.ParseEvent([]byte(richEvent))
	stored, _ := card.Read([]byte(richCard))
	eventItem, eventFields, _ := event.Render(time.Time{})
	contactItem, contactFields := c.RenderContact(stored)
	for _, item := range []*wbxml.Node{eventItem, contactItem} {
		data, err := wbxml.Encode(wbxml.New("AirSync:ApplicationData", item.Qualified()...))
		must(f, err)
		f.Add(string(data), richEvent)
	}
	f.Fuzz(func(t *testing.T, document, eventText string) {
		item, err := wbxml.Decode(document)
		if err != nil {
			return
		}
		stored, _ := card.Read([]byte(richCard))
		if c.ApplyContact(stored, item, maps.Clone(contactFields)) == nil {
			_, err := ical.ParseCard(stored.Bytes())
			must(t, err)
		}
		event, err := c.ParseEvent([]byte(eventText))
		if err != nil {
			return
		}
		event.IsOneItem()
		event.RenderRequest()
		if event.Apply(item, time.Time{}, maps.Clone(eventFields)) == nil && eventText == richEvent {
			_, err := ical.Parse(event.Bytes())
			must(t, err)
		}
	})
}
