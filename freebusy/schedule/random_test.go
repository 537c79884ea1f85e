package schedule

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"posthouse/freebusy"
	"posthouse/freebusy/ical"
)

// Whatever users book, change and cancel, in whatever order the messages arrive, and however much time
// passes: a room never has two events at once, no booking loses a time to another one, and in the end every
// organizer sees as accepted exactly what the room holds.
func TestARoomIsNeverTakenTwice(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		w := newCompany(t)
		w.hold = true
		n := func(what string, max int) int { return rapid.IntRange(0, max).Draw(rt, what) }
		var delivered []mail
		deliver := func(m mail) {
			before := w.owners(rt)
			w.deliver(m)
			delivered = append(delivered, m)
			after := w.owners(rt)
			for at, uid := range before {
				if after[at] != uid && (after[at] != "" || uid != m.Data.Events()[0].Value("UID")) {
					rt.Fatalf("%s lost %s to %q", uid, at, after[at])
				}
			}
		}
		deliverNext := func() {
			i := n("next", len(w.held)-1)
			m := w.held[i]
			w.held = slices.Delete(w.held, i, i+1)
			deliver(m)
		}
		hour := func() time.Time {
			return w.now.Truncate(aDay).AddDate(0, 0, 1+n("day", 2)).Add(time.Duration(9+n("hour", 1)) * time.Hour)
		}
		for range 5 + n("steps", 20) {
			w.now = w.now.Add(time.Duration(n("seconds", 1)) * time.Second)
			who := []string{"eva@x", "jan@x"}[n("who", 1)]
			uid := fmt.Sprint(who[:3], n("uid", 1))
			old := w.objects[who][uid]
			list, _ := orEmpty(old).Occurrences(w.now, w.now.Add(60*aDay), prague)
			switch what := n("what", 11); {
			case what <= 2:
				for i := n("messages", 8); i > 0 && len(w.held) > 0; i-- {
					deliverNext()
				}
				if len(delivered) > 0 {
					deliver(delivered[n("again", len(delivered)-1)])
				}
			case what == 3:
				w.now = w.now.Add([]time.Duration{7, 14, 210, 420}[n("days", 3)] * aDay)
				w.review()
			case what == 4 && old != nil:
				w.must(w.put(who, uid, ""))
			case what == 5 && old != nil:
				w.edit(who, uid, func(_ *ical.Component, all dates) { all[""].SetText("SUMMARY", fmt.Sprint(n("title", 9))) })
			case what >= 6 && what <= 8 && len(list) > 0 && !list[0].ID.IsZero():
				x := list[n("date", min(len(list)-1, 2))]
				w.edit(who, uid, func(o *ical.Component, all dates) {
					date := ical.UTC(x.ID)
					o.Sub = slices.DeleteFunc(o.Sub, func(e *ical.Component) bool { return e == all[date] })
					if what == 6 {
						all[""].Add(&ical.Property{Name: "EXDATE", Value: date})
						return
					}
					e, at := o.Single(all[""], ical.Stamp{Time: x.ID, Zone: prague}), hour()
					e.Set("DTSTART", ical.UTC(at))
					e.Set("DTEND", ical.UTC(at.Add(time.Hour)))
					o.Sub = append(o.Sub, e)
				})
			default:
				rule := []string{"", "WEEKLY", "DAILY;COUNT=4", "MONTHLY", "YEARLY", "WEEKLY;INTERVAL=5", "DAILY;INTERVAL=29"}[n("rule", 6)]
				lines := "DTSTART:" + ical.UTC(hour()) + "\nDURATION:PT" + []string{"1H", "90M"}[n("length", 1)]
				if rule != "" {
					lines += "\nRRULE:FREQ=" + rule
				}
				w.must(w.put(who, uid, strings.NewReplacer("UID:1", "UID:"+uid, "eva@x", who).Replace(event(lines, "room@x"))))
			}
			w.owners(rt)
		}
		for len(w.held) > 0 {
			deliverNext()
		}
		for _, uid := range []string{"eva0", "eva1", "jan0", "jan1"} {
			who := uid[:3] + "@x"
			o := orEmpty(w.objects[who][uid])
			if diff := cmp.Diff(w.taken(uid), w.bookedTimes(who, uid)); diff != "" {
				rt.Fatalf("%s: the room (-) and the organizer (+) disagree:\n%s\n%s", uid, diff, o.Bytes())
			}
			list, _ := o.Occurrences(w.now, w.now.Add(freebusy.Known), prague)
			for _, x := range list {
				if partstat(attendee(x.Event, "room@x")) == "NEEDS-ACTION" {
					rt.Fatalf("the room has not answered for %v:\n%s", x.Start, o.Bytes())
				}
			}
		}
	})
}

// owners returns the UID that holds each half hour of the known year, and fails if there are two.
func (w *company) owners(rt *rapid.T) map[time.Time]string {
	owners := map[time.Time]string{}
	for _, uid := range slices.Sorted(maps.Keys(w.objects["room@x"])) {
		list, _ := w.objects["room@x"][uid].Occurrences(w.now, w.now.Add(freebusy.Known), prague)
		for _, x := range list {
			for at := x.Start.UTC(); at.Before(x.End); at = at.Add(30 * time.Minute) {
				if other := owners[at]; other != "" && other != uid {
					rt.Fatalf("%s and %s both have the room at %s", other, uid, at)
				}
				owners[at] = uid
			}
		}
	}
	return owners
}
