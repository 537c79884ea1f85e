package freebusy

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

var prague, _ = time.LoadLocation("Europe/Prague")

func at(day, hour, minute int) time.Time { return time.Date(2027, 1, day, hour, minute, 0, 0, prague) }

func TestMergeJoinsPeriodsOfSameType(t *testing.T) {
	got := Merge([]Busy{
		{Interval{at(11, 12, 0), at(11, 13, 0)}, Taken, ""}, {Interval{at(11, 9, 0), at(11, 11, 0)}, Taken, ""},
		{Interval{at(11, 10, 0), at(11, 10, 30)}, Taken, ""},
		{Interval{at(11, 11, 0), at(11, 12, 0)}, Taken, ""}, {Interval{at(11, 12, 30), at(11, 14, 0)}, Tentative, ""},
		{Interval{at(11, 15, 0), at(11, 15, 0)}, Taken, ""},
	})
	want := []Busy{{Interval{at(11, 9, 0), at(11, 13, 0)}, Taken, ""}, {Interval{at(11, 12, 30), at(11, 14, 0)}, Tentative, ""}}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

func TestSuggestFindsFirstCommonFreeTimes(t *testing.T) {
	busy := [][]Busy{
		{{Interval{at(11, 8, 0), at(11, 12, 15)}, Taken, ""}, {Interval{at(12, 0, 0), at(13, 0, 0)}, Taken, ""}},
		{{Interval{at(11, 14, 0), at(11, 17, 30)}, Tentative, ""}},
	}
	// The 11th is a Monday. The search starts on the Friday before and spans a weekend.
	got := Suggest(busy, Interval{at(8, 16, 40), at(31, 0, 0)}, time.Hour, Office(prague), 5)
	var out []string
	for _, i := range got {
		out = append(out, i.Start.In(prague).Format("2 15:04")+"-"+i.End.In(prague).Format("15:04"))
	}
	if diff := cmp.Diff([]string{"8 17:00-18:00", "11 12:30-13:30", "13 08:00-09:00", "13 09:00-10:00", "13 10:00-11:00"}, out); diff != "" {
		t.Error(diff)
	}
}

func TestEveryWindowsZoneExists(t *testing.T) {
	for w, name := range windows {
		if _, err := time.LoadLocation(name); err != nil {
			t.Errorf("%s: %v", w, err)
		}
	}
	for _, name := range []string{"", "Local", "Nowhere/Else", "/", "../../etc/passwd"} {
		if z, ok := Zone(name); ok {
			t.Errorf("%q is %s", name, z)
		}
	}
}

func TestPackRoundTrip(t *testing.T) {
	list := Merge([]Busy{
		{Interval{at(11, 9, 0).UTC(), at(11, 11, 0).UTC()}, Taken, ""}, {Interval{at(12, 12, 30).UTC(), at(12, 14, 0).UTC()}, Tentative, "Plans"},
		{Interval{at(13, 12, 30).UTC(), at(20, 14, 0).UTC()}, Unavailable, "Plans"},
	})
	all := Interval{at(1, 0, 0), at(31, 0, 0)}
	got, err := Unpack(Pack(list), all)
	if diff := cmp.Diff(list, got); diff != "" || err != nil {
		t.Error(diff, err)
	}
	if got, _ := Unpack(Pack(list), Interval{at(11, 11, 0), at(13, 0, 0)}); len(got) != 1 {
		t.Error(got)
	}
	if got, err := Unpack(Pack(nil), all); len(got) != 0 || err != nil {
		t.Error(got, err)
	}
}

func FuzzUnpack(f *testing.F) {
	w := Interval{at(1, 0, 0), at(31, 0, 0)}
	f.Add(Pack([]Busy{{Interval{at(11, 9, 0), at(11, 11, 0)}, Taken, "a"}, {Interval{at(12, 9, 0), at(12, 11, 0)}, Tentative, ""}}))
	f.Add([]byte{1, 255, 255, 255, 255, 15})
	f.Fuzz(func(t *testing.T, b []byte) {
		l, err := Unpack(b, w)
		for _, x := range l {
			if err == nil && !x.Overlaps(w) {
				t.Error(x)
			}
		}
	})
}
