package archiving

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/apitypes"
)

// offices returns archives of 10 messages each, except the third, which has 2. Their times are hours apart, and some coincide.
func offices() map[string][]apitypes.ArchivedMessage {
	out := map[string][]apitypes.ArchivedMessage{}
	for i := range 22 {
		office := []string{"a", "b"}[i%2]
		if i >= 20 {
			office = "c"
		}
		at := time.Unix(0, 0).Add(time.Duration(i/2) * time.Hour)
		out[office] = append(out[office], apitypes.ArchivedMessage{Office: office, Number: uint64(len(out[office]) + 1), At: at})
	}
	return out
}

// search returns an archive's response.
func search(ms []apitypes.ArchivedMessage, seen uint64, newest bool, most int) []apitypes.ArchivedMessage {
	ms = slices.Clone(ms)
	if newest {
		slices.Reverse(ms)
	}
	ms = slices.DeleteFunc(ms, func(m apitypes.ArchivedMessage) bool {
		return seen > 0 && (m.Number == seen || m.Number < seen != newest)
	})
	return ms[:min(len(ms), most)]
}

func TestEachMessageIsOnOnePageInTheOrderOfTime(t *testing.T) {
	for _, newest := range []bool{false, true} {
		for _, most := range []int{1, 3, 4, 22, 100} {
			var got []apitypes.ArchivedMessage
			pages, place := 0, Cursor{}
			for place != nil {
				f := Results{}
				for id, ms := range offices() {
					f.Add(id, search(ms, place[id], newest, most+1)...)
					f.Add(id, search(ms, place[id], newest, most+1)...) // a second copy
				}
				f.Add("d") // finds nothing
				page, next := f.Page(place, newest, most, most)
				if next != nil {
					var err error
					if next, err = ParseCursor(next.String()); err != nil || len(page) != most {
						t.Fatalf("a page of %d, then more: %v", len(page), err)
					}
				}
				if next != nil && len(search(offices()["a"], next["d"], newest, 1)) > 0 {
					t.Errorf("newest first %v: an archive that has nothing is read again", newest)
				}
				got, place, pages = append(got, page...), next, pages+1
			}
			if !slices.IsSortedFunc(got, func(a, b apitypes.ArchivedMessage) int {
				if newest {
					a, b = b, a
				}
				return a.At.Compare(b.At)
			}) {
				t.Errorf("newest first %v, %d a page: not in order", newest, most)
			}
			seen := map[string]bool{}
			for _, m := range got {
				seen[fmt.Sprint(m.Office, m.Number)] = true
			}
			if len(got) != 22 || len(seen) != 22 || pages != (22+most-1)/most {
				t.Errorf("newest first %v, %d a page: %d messages, %d different, on %d pages", newest, most, len(got), len(seen), pages)
			}
		}
	}
}

// A request without paging gets a fixed number of messages from each office.
func TestWithoutPagingEachArchiveHasItsOwnLimit(t *testing.T) {
	f := Results{}
	for id, ms := range offices() {
		f.Add(id, search(ms, 0, false, 5+1)...)
	}
	page, next := f.Page(nil, false, -1, 5)
	if len(page) != 12 || next["a"] != 5 || next["b"] != 5 || next["c"] <= 2 {
		t.Errorf("%d messages, then %v", len(page), next)
	}
}

func TestAnInvalidCursorIsRefused(t *testing.T) {
	for _, s := range []string{"a", "a=-1", "a=x", "%zz"} {
		if _, err := ParseCursor(s); err == nil || !strings.Contains(err.Error(), "cursor") {
			t.Errorf("%q: %v", s, err)
		}
	}
}
