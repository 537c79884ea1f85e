package schedule

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"posthouse/freebusy/ical"
	"posthouse/simtest/need"
)

// occurrences lists the times in a user's copy of event 1.
func (w *company) occurrences(who string) (out []string) {
	list, err := w.objects[who]["1"].Occurrences(start, start.AddDate(9, 0, 0), prague)
	w.must(err)
	for _, x := range list {
		out = append(out, ical.UTC(x.Start)+"/"+ical.UTC(x.End))
	}
	slices.Sort(out)
	return out
}

// responses lists the distinct responses of an attendee in the organizer's copy of event 1.
func (w *company) responses(of string) string {
	var all []string
	for _, e := range w.objects["eva@x"]["1"].Events() {
		all = append(all, partstat(attendee(e, of)))
	}
	slices.Sort(all)
	return strings.Join(slices.Compact(all), " ")
}

// checkRewrite has first the attendee and then the organizer save a meeting in another form.
func checkRewrite(t *testing.T, original, rewritten, verdict string) error {
	answered := func(text, answer string) string { return strings.ReplaceAll(text, "@ANSWER@", answer) }
	w := newCompany(t)
	w.must(w.put("eva@x", "1", answered(original, "NEEDS-ACTION")))
	err := w.put("jan@x", "1", answered(rewritten, "ACCEPTED"))
	switch {
	case verdict == "different" && !errors.Is(err, ErrNotYours), verdict != "different" && err != nil:
		return fmt.Errorf("the attendee's write returns %v", err)
	case verdict == "equal" && w.responses("jan@x") != "ACCEPTED":
		return fmt.Errorf("the organizer sees %s", w.responses("jan@x"))
	case verdict == "equal" && !slices.Equal(w.occurrences("jan@x"), w.occurrences("eva@x")):
		return fmt.Errorf("the attendee has other dates:\n%s", w.objects["jan@x"]["1"].Bytes())
	}

	w = newCompany(t)
	w.must(w.put("eva@x", "1", answered(original, "NEEDS-ACTION")))
	w.must(w.put("jan@x", "1", answered(original, "ACCEPTED")))
	w.hold, w.outbox = true, nil
	w.must(w.put("eva@x", "1", answered(rewritten, "NEEDS-ACTION")))
	if verdict != "equal" {
		if len(w.held) == 0 || len(w.outbox) == 0 {
			return errors.New("the organizer's change sends no mail")
		}
		return nil
	}
	if len(w.held)+len(w.outbox) > 0 || w.responses("jan@x") != "ACCEPTED" {
		return fmt.Errorf("the organizer's rewrite sends %d messages and leaves %s", len(w.held)+len(w.outbox), w.responses("jan@x"))
	}
	w.hold = false
	w.must(w.put("jan@x", "1", answered(original, "TENTATIVE")))
	if w.responses("jan@x") != "TENTATIVE" {
		return fmt.Errorf("after a later reply, the organizer sees %s", w.responses("jan@x"))
	}
	return nil
}

// TestPartRewritesAgreeWithDateutil checks random rewrites of random series. POSTHOUSE_CASES and POSTHOUSE_SEED select a longer run.
func TestPartRewritesAgreeWithDateutil(t *testing.T) {
	const python = "/usr/bin/python3"
	need.PythonModules(t, "dateutil")
	seed := cmp.Or(os.Getenv("POSTHOUSE_SEED"), "1")
	command := exec.Command(python, "testdata/rewrites.py", seed, cmp.Or(os.Getenv("POSTHOUSE_CASES"), "150"))
	command.Stderr = os.Stderr
	out, err := command.Output()
	if err != nil {
		t.Fatal(err)
	}
	var cases []struct{ Original, Rewritten, Verdict string }
	if err := json.Unmarshal(out, &cases); err != nil {
		t.Fatal(err)
	}
	verdicts := map[string]int{}
	for i, c := range cases {
		verdicts[c.Verdict]++
		if err := checkRewrite(t, c.Original, c.Rewritten, c.Verdict); err != nil {
			t.Errorf("seed %s, case %d, %s: %v\n%s\nrewritten as\n%s", seed, i, c.Verdict, err, c.Original, c.Rewritten)
		}
	}
	if t.Log(verdicts); min(verdicts["equal"], verdicts["different"]) <= len(cases)/5 {
		t.Error("one verdict is too rare to be tested")
	}
}

func TestAttendeeMayCopyTheRuleIntoAnOverride(t *testing.T) {
	w := newCompany(t)
	w.must(w.put("eva@x", "1", event(series, "jan@x")+date2(secondLater, "jan@x")))
	const accepted = "jan@x PARTSTAT=ACCEPTED"
	w.must(w.put("jan@x", "1", event(series, accepted)+date2(secondLater+"\nRRULE:FREQ=WEEKLY;COUNT=4", accepted)))
	w.check("eva@x", "1", "jan@x", "ACCEPTED 2.0, "+second+" ACCEPTED 2.0")
}

func TestAttendeeCannotChangeDates(t *testing.T) {
	const daily = monday + "\nRRULE:FREQ=DAILY;COUNT="
	const stray = "RECURRENCE-ID:20270119T090000Z\nDTSTART:20270119T090000Z\nDURATION:PT1H"
	for name, c := range map[string]struct{ original, written string }{
		"moves one date":          {series, event(series, "jan@x") + date2(secondLater, "jan@x")},
		"adds an override":        {series, event(series, "jan@x") + event(stray, "jan@x")},
		"extends a long series":   {daily + "600", event(daily+"601", "jan@x")},
		"ignores daylight saving": {daily + "100", event("DTSTART:20270111T090000Z\nDURATION:PT1H\nRRULE:FREQ=DAILY;COUNT=100", "jan@x")},
	} {
		w := newCompany(t)
		w.must(w.put("eva@x", "1", event(c.original, "jan@x")))
		if err := w.put("jan@x", "1", c.written); !errors.Is(err, ErrNotYours) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestOrganizerWhoDropsAnOverrideKeepsItsResponse(t *testing.T) {
	w := newCompany(t)
	w.must(w.put("eva@x", "1", event(series, "jan@x")))
	w.must(w.put("jan@x", "1", event(series+"\nEXDATE;VALUE=DATE:20270118", "jan@x PARTSTAT=ACCEPTED")))
	w.hold = true
	w.must(w.put("eva@x", "1", event(series, "jan@x")))
	w.check("eva@x", "1", "jan@x", "ACCEPTED 2.0, "+second+" DECLINED 2.0")
	if len(w.held) > 0 {
		t.Errorf("%d messages were sent", len(w.held))
	}
}

func TestReplyCountsInAnyForm(t *testing.T) {
	for lines, want := range map[string]string{
		`ATTENDEE;CN="Jan \"Honza\" Novak";PARTSTAT=ACCEPTED:mailto:jan@x`:           "ACCEPTED 2.0",
		"ATTENDEE;PARTSTAT=DECLINED:mailto:jan@x\nRECURRENCE-ID;VALUE=DATE:20270118": "NEEDS-ACTION 1.0, " + second + " DECLINED 2.0",
	} {
		w := newCompany(t)
		w.must(w.put("eva@x", "1", event(series, "jan@x")))
		m, err := ical.Parse([]byte("BEGIN:VCALENDAR\nMETHOD:REPLY\nBEGIN:VEVENT\nUID:1\nDTSTAMP:20270105T100000Z\nORGANIZER:mailto:eva@x\n" +
			lines + "\nEND:VEVENT\nEND:VCALENDAR\n"))
		w.must(err)
		w.deliver(mail{"jan@x", Message{To: "eva@x", Data: m}})
		w.check("eva@x", "1", "jan@x", want)
	}
}

func TestMessageAboutOneDateFindsItsOccurrence(t *testing.T) {
	const byDate = "RECURRENCE-ID;VALUE=DATE:20270118\n"
	w := newCompany(t)
	w.arrives(externalMessage("REQUEST", 0, series), petra)
	w.arrives(externalMessage("REQUEST", 1, byDate+secondLater+"\nRRULE:FREQ=WEEKLY;COUNT=4"), petra)
	if got := w.occurrences("jan@x"); len(got) != 4 || got[1] != "20270118T140000Z/20270118T150000Z" {
		t.Errorf("after the move: %v", got)
	}
	w.arrives(externalMessage("CANCEL", 2, byDate+secondLater), petra)
	w.check("jan@x", "1", "jan@x", "NEEDS-ACTION, "+second+" CANCELLED")

	w = newCompany(t)
	w.must(w.put("eva@x", "1", event(series, "jan@x")))
	w.hold = true
	w.must(w.put("eva@x", "1", event(series, "jan@x")+event(byDate+secondLater, "jan@x")))
	if len(w.held) != 1 || w.held[0].Data.Events()[0].Value("RECURRENCE-ID") != second {
		t.Errorf("the guest is not told which occurrence moved: %v", w.held)
	}
}
