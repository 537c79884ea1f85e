package items

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"image"
	"image/png"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/webapp/activesync/wbxml"
	"posthouse/appliance/webapp/contacts/card"
	"posthouse/freebusy/ical"
	"posthouse/simtest/phonetest"
)

const (
	timed    = "SUMMARY:Old DTSTART:20270104T100000Z DTEND:20270104T110000Z "
	meeting  = "ORGANIZER:mailto:eva@c.test ATTENDEE:mailto:jan@c.test "
	optional = "ATTENDEE;ROLE=OPT-PARTICIPANT:mailto:ola@c.test "
	moved    = "RECURRENCE-ID:20270105T100000Z DTSTART:20270105T120000Z "
	renamed  = "-SUMMARY:Old +SUMMARY:New"
)

// editOnAndroid returns what changes in a stored event when Android edits its item.
func editOnAndroid(t *testing.T, c *Converter, text string, item *wbxml.Node, b Baseline, fields string) string {
	t.Helper()
	android := phonetest.Android{Zone: c.Zone}
	held := edit(t, android.HoldEvent(item), fields)
	after, err := applyCommand(c, text, android.ReturnEvent(held, held), b)
	must(t, err)
	return difference(text, []byte(after))
}

func TestAndroidsLossesAreNoEdits(t *testing.T) {
	crowd := ""
	for i := range 50 {
		crowd += fmt.Sprintf("ATTENDEE:mailto:%d@c.test ", i)
	}

	for name, text := range map[string]string{
		"last date":      eventOf(timed + "RRULE:FREQ=DAILY;UNTIL=20270107T100000Z"),
		"last day":       eventOf(timed + "RRULE:FREQ=MONTHLY;BYMONTHDAY=-1"),
		"week start":     eventOf(timed + "RRULE:FREQ=WEEKLY;INTERVAL=2;BYDAY=SU,MO;WKST=SU"),
		"extra guest":    eventOf(timed+meeting+"RRULE:FREQ=DAILY", moved+meeting+optional),
		"optional guest": eventOf(timed + meeting + optional),
		"many guests":    eventOf(timed + meeting + crowd),
		"out of office":  eventOf(timed + ical.BusyStatus + ":OOF"),
	} {
		for _, version := range []Version{V140, V141} {
			c := converter(version, "Europe/Prague")
			_, item, b := render(t, c, text)
			if got := editOnAndroid(t, c, text, item, b, "<Subject>New</>"); got != renamed {
				t.Errorf("%d, %s: %s", version, name, got)
			}
		}
	}
}

func TestAndroidsEditsOfASeriesApply(t *testing.T) {
	const rule = "RRULE:FREQ=DAILY;UNTIL=20270107T100000Z"
	const jan, added = "-ATTENDEE:mailto:jan@c.test", "+ATTENDEE;RSVP=TRUE:mailto:new@c.test"
	text := eventOf(timed+meeting+rule, moved+meeting)
	for fields, want := range map[string]string{
		"<Recurrence><Type>0</><Until>20270108T100000Z</></>": "-" + rule + " +RRULE:FREQ=DAILY;UNTIL=20270108T225959Z",
		"<Attendees/>": jan + " " + jan,
		"<Attendees><Attendee><Email>jan@c.test</></><Attendee><Email>new@c.test</></></>": added + " " + added,
	} {
		c := converter(V141, "Europe/Prague")
		_, item, b := render(t, c, text)
		if got := editOnAndroid(t, c, text, item, b, fields); got != want {
			t.Errorf("%s: %s", fields, got)
		}
	}
}

func TestOnlyExactClientsMakeTheLastOptionalGuestRequired(t *testing.T) {
	for device, version := range map[string]Version{"TbSync": V140, "iPhone": V161, "Android": V161} {
		c := converter(version, "UTC")
		c.DeviceType = device
		event, item, b := render(t, c, eventOf(timed+meeting+optional))
		edit(t, item.Find("Attendees").Children[1], "<AttendeeType>1</>")
		must(t, event.Apply(item, time.Time{}, b))
		if bytes.Contains(event.Bytes(), []byte("OPT-PARTICIPANT")) != (device == "Android") {
			t.Errorf("%s:\n%s", device, event.Bytes())
		}
	}
}

func TestNewSeriesHasTheDatesThatAndroidShows(t *testing.T) {
	for _, zone := range []string{"Europe/Prague", "America/Los_Angeles", "Pacific/Auckland"} {
		for _, hour := range []int{0, 1, 10, 16, 23} {
			for rule, want := range map[string]string{
				"<Type>0</><Until>20270202T000000Z</>":                  "0131 0201 0202 ",
				"<Type>3</><DayOfWeek>127</><Until>20270331T000000Z</>": "0131 0228 0331 ",
			} {
				c := converter(V141, zone)
				start := time.Date(2027, 1, 31, hour, 0, 0, 0, c.Zone)
				item := wbxml.New("Item", wbxml.Bool("AllDayEvent", hour == 0), wbxml.Text("StartTime", FormatTime(start)))
				event := c.NewEvent("u")
				must(t, event.Apply(edit(t, item, "<Recurrence>"+rule+"</>"), time.Time{}, Baseline{}))

				got := ""
				for _, date := range event.Dates(c.Now, c.Now.AddDate(1, 0, 0)) {
					got += date.In(c.Zone).Format("0102 ")
				}
				if got != want {
					t.Errorf("%v, %s: %s", start, rule, got)
				}
			}
		}
	}
}

// The items and baselines have the form of release 1.4.
func TestAndroidEditsWhatAnOlderReleaseSent(t *testing.T) {
	for _, x := range []struct{ lines, item, start, end, until string }{
		{timed, "<StartTime>20270104T100000Z</><EndTime>20270104T110000Z</><Recurrence><Type>0</><Until>20270107T095959Z</></>",
			"20270104T100000Z", "20270104T110000Z", "20270107T095959Z"},
		{"SUMMARY:Old DTSTART;VALUE=DATE:20270104", "<Timezone/><AllDayEvent>1</><StartTime>20270103T230000Z</><EndTime>20270104T230000Z</>" +
			"<Recurrence><Type>0</><Until>20270106T230000Z</></>", "20270104", "20270105", "20270107"},
	} {
		rule := "FREQ=DAILY;UNTIL=" + x.until
		b := Baseline{"Subject": checksum("Old"), "StartTime": checksum(x.start), "EndTime": checksum(x.end), "Recurrence": checksum(rule)}
		item := edit(t, wbxml.New("Item"), x.item)
		c := converter(V141, "Europe/Prague")
		if got := editOnAndroid(t, c, eventOf(x.lines+" RRULE:"+rule), item, b, "<Subject>New</>"); got != renamed {
			t.Error(got)
		}
	}
}

func TestPartialElementsChangeOnlyWhatTheyHave(t *testing.T) {
	text := eventOf(timed + "DESCRIPTION:Agenda RRULE:FREQ=DAILY;COUNT=3")
	for fields, want := range map[string]string{
		"<Attachments><Add><DisplayName>a.pdf</></></>": "",
		"<Body><Type>1</></>":                           "",
		"<Body><Type>1</><Data/></>":                    "-DESCRIPTION:Agenda",
		"<Recurrence><Occurrences>4</></>":              "-RRULE:FREQ=DAILY;COUNT=3 +RRULE:FREQ=DAILY;COUNT=4",
	} {
		event, _, b := render(t, converter(V161, "UTC"), text)
		must(t, event.Apply(edit(t, wbxml.New("Item"), fields), time.Time{}, b))
		if got := difference(text, event.Bytes()); got != want {
			t.Errorf("%s: %s", fields, got)
		}
	}
}

func TestRepeatedCommandRemovesOnlyOneAlarm(t *testing.T) {
	event, item, before := render(t, converter(V161, "UTC"), richEvent)
	after := maps.Clone(before)
	must(t, event.Apply(edit(t, item, "<Reminder/>"), time.Time{}, after))
	must(t, event.Apply(item, time.Time{}, before.Either(after)))
	if got := difference(richEvent, event.Bytes()); got != "-ACTION:DISPLAY -TRIGGER:-P1D" {
		t.Error(got)
	}
}

func TestLunarSeriesIsRefused(t *testing.T) {
	event, item, b := render(t, converter(V161, "UTC"), eventOf(timed))
	edit(t, item, "<Recurrence><Type>5</><CalendarType>15</></>")
	if err := event.Apply(item, time.Time{}, b); !errors.Is(err, ErrInvalid) {
		t.Error(err)
	}
}

func TestCallLinkIsShownButNotStoredInTheNote(t *testing.T) {
	const link = "https://v.test/1?a&b"
	text := eventOf(timed + "DESCRIPTION:Agenda CONFERENCE:" + link)
	for version, kind := range map[Version]int{V140: PlainBody, V141: PlainBody, V161: HTMLBody} {
		c := converter(version, "UTC")
		c.Bodies = []BodyPreference{{Type: kind, MaxBytes: 1000}}
		event, item, b := render(t, c, text)
		if !strings.Contains(ReadText(item.Find("Body")), link) || (item.Text("OnlineMeetingExternalLink") == link) != (version >= V141) {
			t.Errorf("%d: %s", version, item)
		}

		note := item.Find("Body", "Data")
		note.Value = strings.Replace(note.Value, "Agenda", "Minutes", 1)
		must(t, event.Apply(item, time.Time{}, b))
		if got := difference(text, event.Bytes()); got != "-DESCRIPTION:Agenda +DESCRIPTION:Minutes" {
			t.Errorf("%d: %s", version, got)
		}
	}
}

// noisyPhoto returns an image above maxPictureBytes, with a bright square at an offset.
func noisyPhoto(t *testing.T, offsetPixels int) []byte {
	m := image.NewGray(image.Rect(0, 0, 480, 200))
	square := image.Rect(offsetPixels, 50, offsetPixels+100, 150)
	random := rand.New(rand.NewPCG(1, 1))
	for i := range m.Pix {
		m.Pix[i] = uint8(random.IntN(32))
		if image.Pt(i%m.Stride, i/m.Stride).In(square) {
			m.Pix[i] += 150
		}
	}

	var file bytes.Buffer
	must(t, png.Encode(&file, m))
	return file.Bytes()
}

func TestLargePhotoIsReducedAndTheOriginalStays(t *testing.T) {
	original := noisyPhoto(t, 100)
	other := noisyPhoto(t, 120)
	for _, who := range []phonetest.Personality{phonetest.Android{}, phonetest.IOS{Zone: time.UTC}} {
		for _, replacedBy := range []string{"nobody", "the phone", "another client"} {
			c := converter(V141, "UTC")
			stored, _ := card.Read([]byte(richCard))
			stored.SetPhoto(original)
			item, b := c.RenderContact(stored)
			if size := len(item.Text("Picture")); size == 0 || size > 48<<10 || len(original) <= maxPictureBytes {
				t.Fatalf("%d bytes are sent as %d", len(original), size)
			}

			held := edit(t, who.HoldContact(item), "<JobTitle>Buyer</>")
			want := other
			switch replacedBy {
			case "the phone":
				edit(t, held, "<Picture>"+base64.StdEncoding.EncodeToString(other)+"</>")
			case "another client":
				stored.SetPhoto(other)
			default:
				want = original
			}

			must(t, c.ApplyContact(stored, who.ReturnContact(held).Find("ApplicationData"), b))
			if got, _ := stored.Photo(); !bytes.Equal(got, want) {
				t.Errorf("%T, replaced by %s: the wrong photo of %d bytes", who, replacedBy, len(got))
			}
		}
	}
}
