package outlook

import (
	"encoding/binary"
	"errors"
	"strings"
	"testing"

	"posthouse/freebusy/ical"
	"posthouse/mailstore/mime"
	"posthouse/mailstore/mime/tnef"
	build "posthouse/mailstore/mime/tnef/tneftest"
)

var winmailEnvelope = &mime.Envelope{
	Date:    utc("2007-03-01 08:00"),
	Subject: "Review",
	From:    []mime.Address{{Name: "Jitka", Mailbox: "jitka", Host: "example.net"}},
	To:      []mime.Address{{Mailbox: "Anna", Host: "company.test"}, {Mailbox: "Bo", Host: mime.MissingDomain}},
	Cc:      []mime.Address{{Mailbox: "ida", Host: "example.net"}},
}

func meetingProperties(class, start string, more ...[]byte) []byte {
	return build.Message(append(more, build.String(0x001a, class), build.InAppointment(build.Time(0x820d, utc(start))))...)
}

func winmail(class string, more ...[]byte) []byte {
	return build.Stream(meetingProperties(class, "2007-03-26 17:00", more...))
}

// winmailSeries has a changed date with a text of its own, and guests with and without an Internet address.
func winmailSeries(pattern []byte) []byte {
	changed := build.Stream(meetingProperties("IPM.OLE.CLASS", "2007-04-16 18:00", build.String(0x1000, "Other agenda")))
	return build.Stream(
		meetingProperties("IPM.Schedule.Meeting.Request", "2007-03-26 17:00", build.InAppointment(build.Int(0x8217, 3)),
			build.InAppointment(build.Int(0x8201, 4)), build.String(0x5d02, "boss@example.net"),
			build.InAppointment(build.Property(0x0102, 0x8216, pattern)),
			build.InAppointment(build.Property(0x0102, 0x8260, unhex(zoneExample)))),
		build.Recipients([][]byte{build.String(0x3003, "/o=Firm/cn=left")}, [][]byte{build.String(0x39fe, "max@example.net")}),
		build.File("", nil, build.Int(0x7ffd, 2), build.Embedded(changed)), build.File("a.txt", []byte("abc")))
}

func TestMeetingsInWinmail(t *testing.T) {
	for name, test := range map[string]struct {
		data []byte
		want []string
	}{
		"a request": {winmail("IPM.Schedule.Meeting.Request"), []string{"METHOD:REQUEST", "SUMMARY:Review", "DTSTART:20070326T170000Z",
			"DTSTAMP:20070301T080000Z", "ORGANIZER;CN=Jitka:mailto:jitka@example.net", "RSVP=TRUE:mailto:anna@company.test",
			"ROLE=OPT-PARTICIPANT:mailto:ida@example.net", "!bo@"}},
		"a cancellation with the older class": {winmail("IPM.Microsoft Schedule.MtgCncl", build.InAppointment(build.Int(0x8201, 2))),
			[]string{"METHOD:CANCEL", "SEQUENCE:2"}},
		"a response": {winmail("IPM.Schedule.Meeting.Resp.Neg", build.String(0x1000, "Away")), []string{"METHOD:REPLY", "COMMENT:Away",
			"ORGANIZER:mailto:anna@company.test", "PARTSTAT=DECLINED:mailto:jitka@example.net", "!ida@"}},
		"an appointment": {winmail("IPM.Appointment"), []string{"METHOD:PUBLISH", "!ATTENDEE"}},
		"a series": {winmailSeries(unhex(changedExample)), []string{
			"RRULE:FREQ=WEEKLY", "RECURRENCE-ID", "DESCRIPTION:Other agenda", "SEQUENCE:4",
			"ORGANIZER:mailto:boss@example.net", "mailto:max@example.net", "mailto:anna@", "!jitka@", "!invalid:", "!ATTACH"}},
	} {
		t.Run(name, func(t *testing.T) {
			object, err := ConvertWinmail(test.data, winmailEnvelope)
			if object == nil || !tnef.MayBeMeeting(test.data) {
				t.Fatal("no meeting:", err)
			}
			expect(t, strings.ReplaceAll(string(object.Bytes()), "\r\n ", ""), test.want...)
		})
	}
}

// Otherwise, a small message could repeat one long list of guests thousands of times.
func TestDetailsOfAChangedDateAreUsedOnce(t *testing.T) {
	const count, firstOriginalStart = 20, 0x0cbc98f8
	start, _, _ := strings.Cut(changedExample, "01003499BC0C")
	pattern := binary.LittleEndian.AppendUint16(unhex(start), count)
	for week := range uint32(count) {
		pattern = append(pattern, unhex("3499BC0C5299BC0C")...) // all move to the same time
		pattern = binary.LittleEndian.AppendUint32(pattern, firstOriginalStart+week*7*minutesPerDay)
		pattern = append(pattern, 0, 0)
	}

	object, err := ConvertWinmail(winmailSeries(pattern), winmailEnvelope)
	if err != nil {
		t.Fatal(err)
	}
	if copies := strings.Count(string(object.Bytes()), "Other agenda"); copies != 1 || len(object.Events()) != 1+count {
		t.Errorf("%d of %d events have the details", copies, len(object.Events()))
	}
}

func TestWinmailFromNamesWithUnquotedCommas(t *testing.T) {
	var envelope mime.Envelope
	envelope.From, _ = mime.ParseAddresses([]byte("Horka, Jitka <jitka@example.net>"), mime.MaxAddresses)
	envelope.To, _ = mime.ParseAddresses([]byte("Nova, Anna <anna@company.test>"), mime.MaxAddresses)
	object, err := ConvertWinmail(winmail("IPM.Schedule.Meeting.Resp.Neg"), &envelope)
	if err != nil {
		t.Fatal(err)
	}
	expect(t, strings.ReplaceAll(string(object.Bytes()), "\r\n ", ""), `ORGANIZER;CN="Nova, Anna":mailto:anna@company.test`,
		`CN="Horka, Jitka";PARTSTAT=DECLINED:mailto:jitka@example.net`)
}

func TestWinmailWithoutAUsableMeeting(t *testing.T) {
	if object, err := ConvertWinmail(winmail("IPM.Note"), winmailEnvelope); object != nil || err != nil {
		t.Errorf("ordinary mail gives %v, %v", object, err)
	}
	for name, data := range map[string][]byte{
		"no start":       build.Stream(build.Message(build.String(0x001a, "IPM.Schedule.Meeting.Request"))),
		"a damaged rule": winmail("IPM.Schedule.Meeting.Request", build.InAppointment(build.Property(0x0102, 0x8216, []byte{1}))),
	} {
		if _, err := ConvertWinmail(data, winmailEnvelope); !errors.Is(err, ical.ErrInvalid) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func FuzzWinmail(f *testing.F) {
	f.Add(winmailSeries(unhex(changedExample)))
	f.Add(winmail("IPM.Schedule.Meeting.Resp.Pos"))
	f.Fuzz(func(t *testing.T, data []byte) {
		object, _ := ConvertWinmail(data, winmailEnvelope)
		if object == nil || len(object.Bytes()) > ical.MaxSize {
			return
		}
		if _, err := ical.Parse(object.Bytes()); err != nil {
			t.Error(err)
		}
	})
}
