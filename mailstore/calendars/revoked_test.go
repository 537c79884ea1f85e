package calendars_test

import (
	"fmt"
	"testing"
	"time"

	"posthouse/freebusy/ical"
	"posthouse/mailstore/calendars"
)

// A room may change its response several times within one batch while offices compare their bookings.
func TestTheLastReplyOfABatchCounts(t *testing.T) {
	for count := 2; count <= 7; count++ {
		c := newCompany(t)
		c.write("e", "e", roomRequest("e", "eva@x", ten, ""))
		room := calendars.Sender{Address: "room@x", Is: func(a string) bool { return a == "room@x" }, IsCalendar: true}
		var want string
		for i := range count {
			want = []string{"DECLINED", "ACCEPTED"}[i%2]
			reply, err := ical.Parse(fmt.Appendf(nil, "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nMETHOD:REPLY\r\nBEGIN:VEVENT\r\nUID:e\r\nDTSTAMP:%s\r\n"+
				"ORGANIZER:mailto:eva@x\r\nATTENDEE;PARTSTAT=%s:mailto:room@x\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n",
				ical.UTC(c.now.Add(time.Duration(i)*time.Second)), want))
			c.ok(err)
			_, err = c.store.Invite(t.Context(), mailboxOf("e"), reply, room, true, false)
			c.ok(err)
		}
		c.ok(c.store.WriteNews(t.Context()))
		if got := participant(c.event("e"), "room@x").Param("PARTSTAT"); got != want {
			t.Errorf("after %d replies the organizer has %s, want %s", count, got, want)
		}
	}
}

func TestReleasingABookingRevokesAnAcceptanceOnItsWay(t *testing.T) {
	r := &recovery{company: newCompany(t)}
	deliver := func() { // without writing the batch
		r.ok(r.store.Send(t.Context()))
		queue := r.queue
		r.queue = nil
		for _, m := range queue {
			r.deliver(m, true)
		}
	}
	lose := r.backUp("e")
	r.book("e", ten, "")
	handOver := r.backUp("e")
	lose()
	r.write("j", "j", roomRequest("j", r.primary["j"], ten, ""))
	deliver() // the room declines
	c, sources := r.ask(false)
	_, err := c.Apply(t.Context(), sources) // it releases the lost meeting and accepts
	r.ok(err)
	deliver()
	handOver()
	r.apply(r.ask(false))
	r.wantTimes(t, "e 11/10")
}
