package schedule

import (
	"strings"
	"testing"
	"time"

	"posthouse/freebusy/ical"
)

const externalGuest = "ola@out.test"

// repliesFromOutside applies the external guest's response to the dates that lines name.
func (w *company) repliesFromOutside(lines, response string) {
	w.t.Helper()
	w.now = w.now.Add(time.Minute)
	reply, err := ical.Parse([]byte("BEGIN:VCALENDAR\nMETHOD:REPLY\n" +
		event(lines+"\nDTSTAMP:"+ical.UTC(w.now), externalGuest+" PARTSTAT="+response) + "END:VCALENDAR\n"))
	w.must(err)
	r := w.calendar("eva@x").Receive(w.objects["eva@x"]["1"], reply, is(externalGuest), false, false)
	if r.Object == nil {
		w.t.Fatal("the reply is not applied")
	}
	w.store("eva@x", "1", r.Object)
}

// externalResponses returns the initial of the external guest's response to each date.
func (w *company) externalResponses() (initials string) {
	occurrences, err := w.objects["eva@x"]["1"].Occurrences(w.now, w.now.AddDate(1, 0, 0), prague)
	w.must(err)
	for _, x := range occurrences {
		initials += partstat(attendee(x.Event, externalGuest))[:1]
	}
	return initials
}

func TestReturningDateIsNotAcceptedForAnExternalGuest(t *testing.T) {
	whole := event(series, externalGuest)
	histories := map[string]struct {
		play func(*company)
		want string
	}{
		"refusal": {func(w *company) { w.repliesFromOutside("RECURRENCE-ID:"+second+"\n"+secondAt, "DECLINED") }, "ADAA"},
		"refusal of the following": {func(w *company) {
			w.repliesFromOutside("RECURRENCE-ID;RANGE=THISANDFUTURE:"+second+"\n"+secondAt, "DECLINED")
		}, "ADDD"},
		"no response": {func(w *company) { w.must(w.put("eva@x", "1", whole+date2(secondLater, externalGuest))) }, "ANAA"},
	}
	removals := map[string]string{
		"shortened": strings.Replace(series, "COUNT=4", "COUNT=1", 1),
		"canceled":  series + secondOut,
	}
	for name, history := range histories {
		for how, without := range removals {
			t.Run(name+"/"+how, func(t *testing.T) {
				w := newCompany(t)
				w.must(w.put("eva@x", "1", whole))
				w.repliesFromOutside(series, "ACCEPTED")
				history.play(w)

				w.must(w.put("eva@x", "1", event(without, externalGuest)))
				w.must(w.put("eva@x", "1", event(without+"\nLOCATION:Roof", externalGuest)))
				w.must(w.put("eva@x", "1", whole))
				if got := w.externalResponses(); got != history.want {
					t.Errorf("the responses are %s, want %s", got, history.want)
				}
			})
		}
	}
}

func TestRecordsOfResponsesAreNeitherReadFromOthersNorSent(t *testing.T) {
	const forged = absentParam + "=" + second + "/DECLINED"
	w := newCompany(t)
	w.must(w.put("eva@x", "1", event(series, externalGuest+" "+forged, "jan@x")))
	w.repliesFromOutside(series, "ACCEPTED;"+forged)
	w.must(w.put("eva@x", "1", event(series+"\nLOCATION:Roof", externalGuest+" "+forged, "jan@x")))
	if got := w.externalResponses(); got != "AAAA" {
		t.Errorf("the responses are %s", got)
	}

	w.repliesFromOutside("RECURRENCE-ID:"+second+"\n"+secondAt, "DECLINED")
	w.must(w.put("eva@x", "1", event(series+secondOut+"\nLOCATION:Hall", externalGuest, "jan@x")))
	for who, want := range map[string]bool{"eva@x": true, "jan@x": false} {
		if got := attendee(w.objects[who]["1"].Events()[0], externalGuest).Param(absentParam) != ""; got != want {
			t.Errorf("%s has a record: %t", who, got)
		}
	}
}

func TestOutsiderCannotUseOurProperties(t *testing.T) {
	w := newCompany(t)
	w.arrives(externalMessage("REQUEST", 0, series+"\n"+refusedProperty+":"+second), petra)
	w.arrives(externalMessage("REQUEST", 1, series), petra)
	w.check("jan@x", "1", "jan@x", "NEEDS-ACTION")

	cancellation := strings.Replace(externalMessage("CANCEL", 2, series), "METHOD:", movedProperty+":2\nMETHOD:", 1)
	if r := w.arrives(cancellation, petra); r.Remove || !r.Inbox {
		t.Errorf("the cancellation is silent: %+v", r)
	}
	w.check("jan@x", "1", "jan@x", "CANCELLED")
}

func TestRecordedRefusalsAreBounded(t *testing.T) {
	w := newCompany(t)
	w.must(w.put("eva@x", "1", event(series, "jan@x")))
	for i := range 4 * maxRefusals {
		recordRefusal(w.objects["jan@x"]["1"].Events()[0], nthMonday(10+i/2))
	}
	w.must(w.put("eva@x", "1", event(series+"\nLOCATION:Roof", "jan@x")))

	records := w.objects["jan@x"]["1"].Events()[0].All(refusedProperty)
	if len(records) != maxRefusals || records[1].Value != ical.UTC(nthMonday(11)) {
		t.Errorf("the copy has %d records", len(records))
	}
}
