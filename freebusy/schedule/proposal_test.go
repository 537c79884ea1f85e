package schedule_test

import (
	"strings"
	"testing"
	"time"

	"posthouse/freebusy"
	"posthouse/freebusy/ical"
	"posthouse/freebusy/schedule"
)

const (
	proposalSeries = "BEGIN:VCALENDAR\nBEGIN:VEVENT\nUID:u\nSEQUENCE:1\nORGANIZER:mailto:eva@x\nATTENDEE:mailto:jan@x\n" +
		"ATTENDEE:mailto:ida@x\nDTSTART:20270201T090000Z\nDURATION:PT1H\nRRULE:FREQ=WEEKLY\nEND:VEVENT\nEND:VCALENDAR\n"
	secondDate = "RECURRENCE-ID:20270208T090000Z\n"
)

func proposalCalendar(address string) *schedule.Calendar {
	return &schedule.Calendar{Address: address, Mine: func(a string) bool { return a == address }, Ours: func(string) bool { return true },
		Zone: time.UTC, Now: time.Date(2027, 1, 4, 9, 0, 0, 0, time.UTC)}
}

func counterText(lines string) []byte {
	return []byte("BEGIN:VCALENDAR\nMETHOD:COUNTER\nBEGIN:VEVENT\nUID:u\nATTENDEE:mailto:jan@x\n" + lines + "\nEND:VEVENT\nEND:VCALENDAR\n")
}

var counterStates = map[string]schedule.ProposalState{
	secondDate + "DTSTART:20270208T100000Z\nDURATION:PT1H":                     schedule.ProposalOpen,
	secondDate + "DTSTART:20270208T090000Z\nDURATION:PT1H":                     schedule.ProposalAccepted,
	secondDate + "DTSTART:20260208T090000Z\nDURATION:PT1H":                     schedule.ProposalPast,
	"RECURRENCE-ID:20270209T090000Z\nDTSTART:20270209T100000Z":                 schedule.ProposalUnknown,
	"DTSTART:20270201T230000Z\nDURATION:P1D\nX-MICROSOFT-CDO-ALLDAYEVENT:TRUE": schedule.ProposalOpen,
}

func TestProposalStates(t *testing.T) {
	stored, _ := ical.Parse([]byte(proposalSeries))
	for lines, want := range counterStates {
		msg, _ := ical.Parse(counterText(lines))
		p := proposalCalendar("eva@x").Proposal(stored, msg, "jan@x")
		if p.State != want || p.IsForSeries == strings.HasPrefix(lines, "RECURRENCE-ID") || p.IsOutdated != (p.Current != nil) {
			t.Errorf("%q: %+v, want %s", lines, p, want)
		}
		if strings.Contains(lines, "ALLDAY") && (!p.Proposed.AllDay || ical.UTC(p.Proposed.Start) != "20270202T000000Z") {
			t.Errorf("a whole day in Prague became %+v", p.Proposed)
		}
		if p := proposalCalendar("ida@x").Proposal(stored, msg, "jan@x"); p.State != schedule.ProposalUnknown {
			t.Errorf("%q: another guest sees %s", lines, p.State)
		}
	}
}

func TestProposeWritesWhatOutlookExpects(t *testing.T) {
	object, _ := ical.Parse([]byte(strings.Replace(proposalSeries, "RRULE:FREQ=WEEKLY\n", "", 1)))
	event := object.Events()[0]
	start := time.Date(2027, 2, 2, 14, 0, 0, 0, time.UTC)
	to := freebusy.Interval{Start: start, End: start.Add(time.Hour)}
	m, _ := proposalCalendar("jan@x").Propose(object, event, to)
	text := string(m.Data.Bytes())
	for part, want := range map[string]bool{"METHOD:COUNTER": true, "SEQUENCE:1": true, "DTSTART:20270202T140000Z": true,
		"DTEND:20270202T150000Z": true, "X-MS-OLK-ORIGINALEND:20270201T100000Z": true, "jan@x": true, "ida@x": false, "DURATION": false} {
		if strings.Contains(text, part) != want {
			t.Errorf("has %s is %t:\n%s", part, !want, text)
		}
	}
	event.Set("X-MICROSOFT-DISALLOW-COUNTER", "TRUE")
	if _, ok := proposalCalendar("jan@x").Propose(object, event, to); ok {
		t.Error("the organizer has forbidden proposals")
	}
}

func TestApplyResponseCannotBookARoom(t *testing.T) {
	c := proposalCalendar("eva@x")
	c.IsResource = func(address string) bool { return address == "ida@x" }
	stored, _ := ical.Parse([]byte(proposalSeries))

	for guest, want := range map[string]bool{"jan@x": true, "ida@x": false} {
		reply, _ := ical.Parse([]byte("BEGIN:VCALENDAR\nMETHOD:REPLY\nBEGIN:VEVENT\nUID:u\nSEQUENCE:1\n" + secondDate +
			"ATTENDEE;PARTSTAT=ACCEPTED;X-RESPONSE-COMMENT=\"R&amp\\;D\":mailto:" + guest + "\nEND:VEVENT\nEND:VCALENDAR\n"))
		object := c.ApplyResponse(stored, reply).Object
		if (object != nil) != want {
			t.Fatalf("%s: applied is %t", guest, !want)
		}
		if want && schedule.CommentBy(object.Events()[1].Get("ATTENDEE")) != "R&D" {
			t.Errorf("Google's comment is not recorded:\n%s", object.Bytes())
		}
	}
}

func FuzzProposal(f *testing.F) {
	for lines := range counterStates {
		f.Add(counterText(lines))
	}
	f.Add(counterText("DTSTART:x"))
	f.Add([]byte("BEGIN:VCALENDAR\nMETHOD:COUNTER\nEND:VCALENDAR\n"))
	f.Fuzz(func(t *testing.T, data []byte) {
		msg, err := ical.Parse(data)
		if err != nil {
			return
		}
		stored, _ := ical.Parse([]byte(proposalSeries))
		before := string(stored.Bytes())
		schedule.ReplyInProposal(msg)
		p := proposalCalendar("eva@x").Proposal(stored, msg, "stranger@y")
		if p != nil && p.State == schedule.ProposalOpen || string(stored.Bytes()) != before {
			t.Errorf("a stranger's proposal is open or has changed the meeting: %+v", p)
		}
	})
}
