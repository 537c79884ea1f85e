package calendars_test

import (
	"context"
	"errors"
	"os"
	"strings"
	"testing"

	"posthouse/mailstore/calendars"
)

const cardUser = "anna@company.test"

// card returns a calendar part from testdata/cards, with pairs of texts replaced.
func (w *office) card(name string, replacements ...string) []byte {
	w.Helper()
	data, err := os.ReadFile("testdata/cards/" + name + ".ics")
	if err != nil {
		w.Fatal(err)
	}
	return []byte(strings.NewReplacer(replacements...).Replace(strings.ReplaceAll(string(data), "\r", "")))
}

// apply presses the card's button, which must change that many events and send no mail.
func (w *office) apply(data []byte, wantEvents int) (undo func(context.Context) error) {
	w.Helper()
	w.send()
	w.mails = nil
	events, undo, err := w.s.ApplyMessage(w.Context(), people[cardUser], data)
	if w.send(); err != nil || events != wantEvents || len(w.mails) > 0 {
		w.Fatalf("ApplyMessage changed %d events, want %d; sent %d messages; error %v", events, wantEvents, len(w.mails), err)
	}
	if x := w.meeting(cardUser, data); x.CanAdd || x.CanRemove {
		w.Errorf("the button is still offered: %+v", x)
	}
	if _, _, err := w.s.ApplyMessage(w.Context(), people[cardUser], data); !errors.Is(err, calendars.ErrNothingToAnswer) {
		w.Errorf("a repeated request returned %v", err)
	}
	return undo
}

// stored returns the contents of the user's calendar.
func (w *office) stored() (all string) {
	w.Helper()
	if err := w.s.Objects(people[cardUser], "calendar", func(o *calendars.Object) bool { all += string(o.Data); return true }); err != nil {
		w.Fatal(err)
	}
	return all
}

func (w *office) acceptCard(data []byte) {
	w.Helper()
	if _, err := w.s.Reply(w.Context(), people[cardUser], data, "ACCEPTED", ""); err != nil {
		w.Fatal(err)
	}
}

func TestUnverifiedCancellationIsAppliedByHand(t *testing.T) {
	w := newOffice(t)
	cancellation := w.card("invitation-cancelled")
	if x := w.meeting(cardUser, cancellation); x.CanRemove || x.CanAdd {
		t.Errorf("before the invitation was accepted: %+v", x)
	}
	w.acceptCard(w.card("invitation"))
	accepted := w.stored()
	for name, data := range map[string][]byte{
		"the invitation":              w.card("invitation"),
		"another organizer's message": w.card("invitation-cancelled", "petra@", "mallory@"),
		"an older cancellation":       w.card("invitation-cancelled", "SEQUENCE:1", "SEQUENCE:0", "20261225T", "20261224T"),
	} {
		if x := w.meeting(cardUser, data); x.CanRemove || x.CanAdd {
			t.Errorf("%s offers a button: %+v", name, x)
		}
	}
	undo := w.apply(cancellation, 1)
	w.check(cardUser)
	if err := undo(t.Context()); err != nil || w.stored() != accepted {
		t.Errorf("undo returned %v and left:\n%s", err, w.stored())
	}
}

func TestCancellationOfOneDateKeepsSeries(t *testing.T) {
	w := newOffice(t)
	w.acceptCard(w.card("invitation", "SUMMARY", "RRULE:FREQ=WEEKLY\nSUMMARY"))
	w.apply(w.card("invitation-cancelled", "SUMMARY", "RECURRENCE-ID:20270113T120000Z\nSUMMARY", "20270106", "20270113"), 1)
	w.check(cardUser, "w-google ACCEPTED")
	if !strings.Contains(w.stored(), "EXDATE:20270113T120000Z") {
		t.Errorf("the date is still there:\n%s", w.stored())
	}
}

func TestEventIsAddedWithoutInvitation(t *testing.T) {
	const returnTrip = "BEGIN:VEVENT\nUID:back\nSUMMARY:Train to Prague\nDTSTART:20270109T070000Z\nEND:VEVENT\nEND:VCALENDAR"
	for _, test := range []struct {
		name, card   string
		replacements []string
		events       int
	}{
		{"invitation to a list", "invitation-to-list", nil, 1},
		{"ticket", "ticket", nil, 1},
		{"return ticket", "ticket", []string{"END:VCALENDAR", returnTrip}, 2},
		{"bare file", "ticket", []string{"METHOD:PUBLISH\n", "", "UID:w-ticket\n", "", "DTSTAMP:20261225T090000Z\n", ""}, 1},
		{"user named as organizer", "ticket", []string{"petra@example.net", cardUser + "\nATTENDEE:mailto:jan@x"}, 1},
	} {
		t.Run(test.name, func(t *testing.T) {
			w := newOffice(t)
			data := w.card(test.card, test.replacements...)
			if x := w.meeting(cardUser, data); !x.CanAdd || x.Open || x.OtherEvents != test.events-1 {
				t.Fatalf("card: %+v", x)
			}
			undo := w.apply(data, test.events)
			got := w.stored()
			if strings.Count(got, "DTSTART") != test.events || strings.Contains(got, "mailto:") || strings.Contains(got, "METHOD") {
				t.Errorf("calendar:\n%s", got)
			}
			if busy, err := w.s.Busy(people[cardUser], year); err != nil || len(busy) == 0 {
				t.Errorf("busy times: %v, %v", busy, err)
			}
			if err := undo(t.Context()); err != nil || w.stored() != "" || !w.meeting(cardUser, data).CanAdd {
				t.Errorf("undo returned %v and left:\n%s", err, w.stored())
			}
		})
	}
}

func TestAddedEventFollowsLaterMessages(t *testing.T) {
	w := newOffice(t)
	undoAdd := w.apply(w.card("invitation-to-list"), 1)
	w.apply(w.card("invitation-to-list", "SUMMARY", "SEQUENCE:1\nSUMMARY", "20270108", "20270115"), 1)
	if err := undoAdd(t.Context()); err != nil || strings.Count(w.stored(), "DTSTART:20270115") != 1 {
		t.Errorf("a late undo returned %v and left:\n%s", err, w.stored())
	}
	if x := w.meeting(cardUser, w.card("invitation-to-list")); x.CanAdd || !x.HasCopy {
		t.Errorf("the outdated invitation: %+v", x)
	}
	w.apply(w.card("invitation-to-list", "SUMMARY", "SEQUENCE:2\nSUMMARY", "REQUEST", "CANCEL"), 1)
	w.check(cardUser)
}

func TestUnusablePublishedEventHasNoCard(t *testing.T) {
	w := newOffice(t)
	var many strings.Builder
	for i := range 50 {
		many.WriteString("BEGIN:VEVENT\nUID:" + strings.Repeat("x", i+1) + "\nDTSTART:20270109T070000Z\nEND:VEVENT\n")
	}
	for name, data := range map[string][]byte{
		"no start":  w.card("ticket", "DTSTART:20270108T070000Z\n", ""),
		"51 events": w.card("ticket", "END:VCALENDAR", many.String()+"END:VCALENDAR"),
		"a to-do":   w.card("ticket", "VEVENT", "VTODO"),
	} {
		if x, err := w.s.Meeting(people[cardUser], data); x != nil || err != nil {
			t.Errorf("%s: %+v, %v", name, x, err)
		}
	}
}
