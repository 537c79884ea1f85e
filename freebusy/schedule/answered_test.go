package schedule

import (
	"strings"
	"testing"

	"posthouse/freebusy/ical"
)

// mails sends a user's reply by mail, and applies it to that user's calendar.
func (w *company) mails(who, sequence, stamp, lines, answer string) (changed bool) {
	w.t.Helper()
	m, err := ical.Parse([]byte("BEGIN:VCALENDAR\nMETHOD:REPLY\nBEGIN:VEVENT\nUID:1\nORGANIZER:mailto:eva@x\nSEQUENCE:" + sequence +
		"\nDTSTAMP:" + stamp + "\n" + lines + "ATTENDEE;PARTSTAT=" + answer + ":mailto:" + who + "\nEND:VEVENT\nEND:VCALENDAR\n"))
	if err != nil {
		w.t.Fatal(err)
	}
	who = mainAddress(who)
	o := w.calendar(who).Answered(w.objects[who]["1"], m)
	if o != nil {
		w.store(who, "1", o)
	}
	return o != nil
}

func TestReplyByMailUpdatesOwnCalendar(t *testing.T) {
	w := newCompany(t)
	const today, tomorrow = "20270104T100000Z", "20270105T100000Z"
	if w.mails("jan@x", "0", today, "", "ACCEPTED") {
		t.Error("an answer makes an event")
	}
	w.must(w.put("eva@x", "1", event(series, "jan@x", "ota@x")))
	if w.mails("eva@x", "0", today, "", "DECLINED") {
		t.Error("the organiser answers")
	}
	w.mails("info@x", "0", today, "", "ACCEPTED") // an alias of jan@x, who is invited
	w.check("jan@x", "1", "jan@x", "ACCEPTED")
	if w.mails("jan@x", "0", today, "", "ACCEPTED") || w.mails("jan@x", "0", "20270103T100000Z", "", "DECLINED") {
		t.Error("the same answer, or one from before, changes something")
	}
	w.mails("jan@x", "0", tomorrow, "RECURRENCE-ID:"+second+"\n", "DECLINED")
	w.check("jan@x", "1", "jan@x", "ACCEPTED, "+second+" DECLINED")
	if w.mails("jan@x", "0", tomorrow, "RECURRENCE-ID:20270119T090000Z\n", "DECLINED") {
		t.Error("a date that there is not is declined")
	}

	// The calendar app later saves the same response, which does not notify the organizer again.
	w.heard("eva@x")
	own := strings.ReplaceAll(string(w.objects["jan@x"]["1"].Bytes()), "\r\n", "\n")
	_, own, _ = strings.Cut(own, "BEGIN:VEVENT")
	own, _, _ = strings.Cut(own, "END:VCALENDAR")
	w.must(w.put("jan@x", "1", "BEGIN:VEVENT"+own))
	w.heard("eva@x")

	w.must(w.put("eva@x", "1", event(later, "jan@x", "ota@x")))
	if w.mails("jan@x", "0", "20270106T100000Z", "", "ACCEPTED") {
		t.Error("an answer to the time before counts")
	}
	w.check("jan@x", "1", "jan@x", "NEEDS-ACTION")
	w.must(w.put("eva@x", "1", ""))
	if w.mails("jan@x", "9", "20270106T100000Z", "", "ACCEPTED") {
		t.Error("a cancelled meeting is accepted")
	}
}
