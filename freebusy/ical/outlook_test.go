package ical

import (
	"strings"
	"testing"
)

func TestMidnightNamesTheOnlyDateOfADay(t *testing.T) {
	const (
		weekly = "DTSTART;TZID=Europe/Prague:20270203T100000\nRRULE:FREQ=WEEKLY;COUNT=3\n"
		moved  = nextEvent + "DTSTART:20270210T130000Z\n"
	)
	for _, test := range []struct{ lines, want string }{
		{weekly + "EXDATE;TZID=Europe/Prague:20270210T000000", "03.10 17.10"},
		{weekly + "EXDATE:20270209T230000Z", "03.10 17.10"},
		{weekly + "EXDATE:20270210T000000Z", "03.10 17.10"},
		{weekly + "EXDATE:20270211T000000Z", "03.10 10.10 17.10"},
		{weekly + "RDATE:20270210T000000\nEXDATE:20270210T000000", "03.10 10.10 17.10"},
		{weekly + moved + "RECURRENCE-ID;TZID=Europe/Prague:20270210T000000", "03.10 10.14 17.10"},
		{"DTSTART:20270203T090000\nRRULE:FREQ=DAILY;BYHOUR=9,15;COUNT=2\nEXDATE:20270203T000000", "03.09 03.15"},
		{"DTSTART;TZID=America/New_York:20270203T190000\nRRULE:FREQ=DAILY;COUNT=3\nEXDATE:20270205T000000Z", "04.01 06.01"},
	} {
		if got := pragueTimes(t, eventData(test.lines), dayAndHour); got != test.want {
			t.Errorf("%s\ngot %s, want %s", test.lines, got, test.want)
		}
	}
}

func TestAllDayFlag(t *testing.T) {
	const (
		flag    = "X-MICROSOFT-CDO-ALLDAYEVENT:TRUE\n"
		newYork = "DTSTART;TZID=America/New_York:20270203T000000\nDTEND;TZID=America/New_York:20270204T000000\n"
		tokyo   = "DTSTART;TZID=Asia/Tokyo:20270203T000000\nDURATION:P1D\nRRULE:FREQ=WEEKLY;UNTIL=20270216T150000Z\n"
	)
	for _, test := range []struct{ lines, want string }{
		{flag + newYork, "03.00-00"},
		{newYork, "03.06-06"},
		{flag + "DTSTART:20270203T050000Z\nDTEND:20270204T050000Z", "03.00-00"},
		{flag + "DTSTART:20270203T100000\nDTEND:20270203T110000", "03.10-11"},
		{flag + tokyo + "EXDATE;TZID=Asia/Tokyo:20270210T000000", "03.00-00 17.00-00"},
		{
			flag + tokyo + nextEvent + "RECURRENCE-ID;TZID=Asia/Tokyo:20270210T000000\n" + flag + "DTSTART:20270210T150000Z\nDURATION:P1D",
			"03.00-00 11.00-00 17.00-00",
		},
	} {
		if got := pragueTimes(t, eventData(test.lines), dayAndHours); got != test.want {
			t.Errorf("%s\ngot %s, want %s", test.lines, got, test.want)
		}
	}
}

func TestFreeStatusOfAnImportAndOfALaterEdit(t *testing.T) {
	for _, transparency := range []string{"", "\nTRANSP:OPAQUE"} {
		data := eventData("DTSTART:20270203T100000Z\nX-MICROSOFT-CDO-BUSYSTATUS:FREE" + transparency)
		file, err := ReadFile(data)
		if err != nil {
			t.Fatal(err)
		}
		var imported *Component
		for entry := range file.Entries() {
			imported = entry.Object
		}
		if !imported.Events()[0].IsFree() {
			t.Errorf("the import is busy:\n%s", imported.Bytes())
		}

		edited, _ := Parse(data) // a client has changed only TRANSP
		edited.AdoptBusyStatus(imported)
		if edited.Events()[0].IsFree() || strings.Contains(string(edited.Bytes()), "FREE") {
			t.Errorf("the edit is free:\n%s", edited.Bytes())
		}
	}
}

func TestFreeStatusOfAStoredEvent(t *testing.T) {
	parse := func(lines string) *Component {
		object, err := Parse(eventData("DTSTART:20270203T100000Z\nX-MICROSOFT-CDO-BUSYSTATUS:FREE" + lines))
		if err != nil {
			t.Fatal(err)
		}
		return object
	}
	stored := parse("")
	if !stored.Events()[0].IsFree() {
		t.Error("the stored event is busy")
	}
	if parse("\nORGANIZER:mailto:eva@x").Events()[0].IsFree() {
		t.Error("the organizer's status frees a room's booking")
	}

	for edit, wantFree := range map[string]bool{"\nSUMMARY:New": true, "\nTRANSP:OPAQUE": false} {
		edited := parse(edit)
		edited.AdoptBusyStatus(stored)
		if got := edited.Events()[0].IsFree(); got != wantFree {
			t.Errorf("after adding %q, IsFree is %t", edit, got)
		}
	}
}
