package schedule

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"posthouse/freebusy"
	"posthouse/freebusy/ical"
)

const petra = "petra@else.net"

// externalMessage returns an external organizer's message about event 1, which claims that jan@x has accepted.
func externalMessage(method string, sequence int, lines string) string {
	return fmt.Sprintf("BEGIN:VCALENDAR\nMETHOD:%s\nBEGIN:VEVENT\nUID:1\nSEQUENCE:%d\nDTSTAMP:202612%02dT080000Z\n"+
		"ORGANIZER;SCHEDULE-AGENT=NONE:mailto:%s\nATTENDEE;PARTSTAT=ACCEPTED;X-POSTHOUSE-REPLIED=20300101T000000Z:mailto:jan@x\n"+
		"X-MICROSOFT-CDO-BUSYSTATUS:OOF\n%s\nBEGIN:VALARM\nEND:VALARM\nEND:VEVENT\nEND:VCALENDAR\n",
		method, sequence, sequence+1, petra, lines)
}

// arrives delivers an external organizer's message to jan@x.
func (w *company) arrives(text, from string) Received {
	w.t.Helper()
	m, err := ical.Parse([]byte(text))
	if err != nil {
		w.t.Fatal(err)
	}
	c, old := w.calendar("jan@x"), w.objects["jan@x"]["1"]
	c.Seen = w.seen["jan@x1"]
	r := c.ReceiveOutside(old, m, is(from))
	if r.Object != nil {
		w.store("jan@x", "1", r.Object)
	} else if r.Applied {
		w.remember("jan@x", "1", m)
	}
	return r
}

func TestExternalOrganizerMessagesInAnyOrder(t *testing.T) {
	invited, moved := externalMessage("REQUEST", 0, monday), externalMessage("REQUEST", 1, later)
	cancelled := externalMessage("CANCEL", 2, monday)
	weekly := externalMessage("REQUEST", 0, series)
	const ofSecond = "RECURRENCE-ID;TZID=Europe/Prague:20270118T100000\n"
	for name, x := range map[string]struct {
		letters []string
		want    string
	}{
		"an invitation":                            {[]string{invited}, "NEEDS-ACTION at 10"},
		"a repeated one":                           {[]string{invited, invited}, "NEEDS-ACTION at 10"},
		"a new time":                               {[]string{invited, moved}, "NEEDS-ACTION at 15"},
		"a new time, and then the old one":         {[]string{moved, invited}, "NEEDS-ACTION at 15"},
		"a cancellation":                           {[]string{invited, moved, cancelled}, "CANCELLED at 15"},
		"a cancellation that comes first":          {[]string{cancelled, invited, moved}, "gone"},
		"a cancellation, and what came before it":  {[]string{invited, cancelled, moved, invited}, "CANCELLED at 10"},
		"invited again":                            {[]string{invited, cancelled, externalMessage("REQUEST", 3, later)}, "NEEDS-ACTION at 15"},
		"invited again, and nothing else has come": {[]string{cancelled, externalMessage("REQUEST", 3, later)}, "NEEDS-ACTION at 15"},
		"a date is cancelled before the series came": {[]string{externalMessage("CANCEL", 1, ofSecond), weekly},
			"NEEDS-ACTION at 10, " + second + " CANCELLED at 10"},
		"a date is moved before the series came": {[]string{externalMessage("REQUEST", 1, ofSecond+secondLater), weekly},
			"NEEDS-ACTION at 10, " + second + " NEEDS-ACTION at 15"},
		"the series is new, and so are its dates": {
			[]string{weekly, externalMessage("REQUEST", 1, ofSecond+secondLater), externalMessage("REQUEST", 2, series)}, "NEEDS-ACTION at 10"},
		"without a time": {[]string{externalMessage("REQUEST", 0, "")}, "gone"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newCompany(t)
			for _, l := range x.letters {
				if r := w.arrives(l, petra); !r.Applied && x.want != "gone" {
					t.Errorf("not taken: %s", l)
				}
			}
			var got []string
			if o := w.objects["jan@x"]["1"]; o != nil {
				all := strings.Split(w.shows("jan@x", "1", "jan@x"), ", ")
				d := w.calendar("jan@x").dates(o)
				for i, k := range d.keys() {
					s, _ := o.Stamp(d[k].Get("DTSTART"), prague)
					got = append(got, fmt.Sprintf("%s at %d", all[i], s.Time.In(prague).Hour()))
				}
			}
			if s := strings.Join(got, ", "); s != x.want && (x.want != "gone" || s != "") {
				t.Errorf("%q, want %q", s, x.want)
			}
		})
	}
}

func TestExternalInvitationAndCancellationAuthorization(t *testing.T) {
	invited := externalMessage("REQUEST", 0, monday)
	ofAnother := event("RECURRENCE-ID:"+second+"\n"+secondAt, "jan@x")
	for name, x := range map[string]struct{ text, from string }{
		"somebody else":                     {invited, "other@else.net"},
		"in the name of a colleague":        {strings.ReplaceAll(invited, petra, "eva@x"), "eva@x"},
		"in the own name":                   {strings.ReplaceAll(invited, petra, "jan@x"), "jan@x"},
		"somebody who is not asked":         {strings.ReplaceAll(invited, "jan@x", "ota@x"), petra},
		"a date in the name of another one": {strings.Replace(invited, "END:VCALENDAR", ofAnother+"END:VCALENDAR", 1), petra},
		"a rule in many words":              {externalMessage("REQUEST", 0, series+"\nRRULE:FREQ=DAILY"), petra},
		"a rule for the following dates":    {externalMessage("REQUEST", 0, series+"\nRECURRENCE-ID;RANGE=THISANDFUTURE:"+second), petra},
		"a cancelled date for others":       {strings.ReplaceAll(externalMessage("CANCEL", 1, "RECURRENCE-ID:"+second), "jan@x", "ota@x"), petra},
	} {
		w := newCompany(t)
		if r := w.arrives(x.text, x.from); r.Applied || r.Object != nil {
			t.Errorf("%s: %+v", name, r)
		}
	}

	w := newCompany(t)
	w.arrives(invited, petra)
	for _, l := range []string{externalMessage("CANCEL", 1, monday), externalMessage("REQUEST", 1, later)} {
		if r := w.arrives(strings.ReplaceAll(l, petra, "other@else.net"), "other@else.net"); r.Applied {
			t.Errorf("another organiser changes it: %s", l)
		}
	}
	w.check("jan@x", "1", "jan@x", "NEEDS-ACTION")

	w = newCompany(t)
	w.must(w.put("eva@x", "1", event(monday, "jan@x")))
	if r := w.arrives(externalMessage("CANCEL", 9, monday), petra); r.Applied {
		t.Error("a colleague's meeting is cancelled from outside")
	}
	w.check("jan@x", "1", "jan@x", "NEEDS-ACTION")
}

func TestReplyToExternalOrganizer(t *testing.T) {
	w := newCompany(t)
	r := w.arrives(externalMessage("REQUEST", 0, monday), petra)
	busy := func() freebusy.Type {
		t.Helper()
		l, err := w.objects["jan@x"]["1"].Busy(w.now, prague, is("jan@x"))
		if err != nil || len(l) != 1 {
			t.Fatal(l, err)
		}
		return l[0].Type
	}
	if busy() != freebusy.Tentative || !r.Inbox || len(r.Object.Events()[0].Sub) > 0 {
		t.Errorf("before the answer: %s\n%s", busy(), r.Object.Bytes())
	}
	accepted := strings.Replace(string(w.objects["jan@x"]["1"].Bytes()), "NEEDS-ACTION", "ACCEPTED", 1)
	_, accepted, _ = strings.Cut(accepted, "BEGIN:VEVENT")
	accepted, _, _ = strings.Cut(accepted, "END:VCALENDAR")
	w.must(w.put("jan@x", "1", "BEGIN:VEVENT"+accepted))
	if want := []string{"REPLY " + petra}; !slices.Equal(w.outbox, want) || busy() != freebusy.Taken {
		t.Errorf("sent %q, %s", w.outbox, busy())
	}
	w.arrives(externalMessage("REQUEST", 1, monday+"\nLOCATION:Lake"), petra) // the response remains valid while the time is unchanged
	w.check("jan@x", "1", "jan@x", "ACCEPTED")
	w.arrives(externalMessage("REQUEST", 2, later), petra)
	w.check("jan@x", "1", "jan@x", "NEEDS-ACTION")

	w = newCompany(t)
	w.arrives(externalMessage("REQUEST", 0, series), petra)
	w.mails("jan@x", "0", "20270104T100000Z", "RECURRENCE-ID:"+second+"\n", "DECLINED")
	for i, title := range []string{"Lake", "Wood"} {
		w.arrives(externalMessage("REQUEST", i+1, series+"\nSUMMARY:"+title), petra)
		w.check("jan@x", "1", "jan@x", "NEEDS-ACTION, "+second+" DECLINED")
		if n := strings.Count(string(w.objects["jan@x"]["1"].Bytes()), title); n != 2 {
			t.Errorf("%d parts have the title %s", n, title)
		}
	}
	w.arrives(externalMessage("REQUEST", 3, later+"\nRRULE:FREQ=WEEKLY;COUNT=4"), petra)
	w.check("jan@x", "1", "jan@x", "NEEDS-ACTION")
	w.must(w.put("jan@x", "1", "")) // an event that the owner has deleted does not reappear
	w.arrives(externalMessage("REQUEST", 2, later), petra)
	w.arrives(externalMessage("CANCEL", 3, "RECURRENCE-ID:"+second), petra)
	w.check("jan@x", "1", "jan@x", "gone")
}
