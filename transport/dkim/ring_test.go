package dkim

import (
	"testing"
	"time"
)

func TestKeyRotationOverlaps(t *testing.T) {
	now := time.Date(2026, 12, 17, 12, 0, 0, 0, time.UTC)
	var ring []Public
	add := func() { ring = append(ring, Public{Name: NextName(ring), Made: now}) }
	advance := func(published bool) {
		changed, gone := Advance(ring, now, published)
		var left []Public
	next:
		for _, p := range ring {
			for _, name := range gone {
				if p.Name == name {
					continue next
				}
			}
			for _, c := range changed {
				if c.Name == p.Name {
					p = c
				}
			}
			text, err := p.Text()
			if err != nil {
				t.Fatal(err)
			}
			if p, err = ParsePublic(p.Name, text); err != nil {
				t.Fatal(err)
			}
			left = append(left, p)
		}
		ring = left
	}
	want := func(signing string, all int) {
		t.Helper()
		if p, _ := Signing(ring); p.Name != signing || len(ring) != all {
			t.Fatalf("%q signs, want %q; %+v", p.Name, signing, ring)
		}
	}
	add()
	advance(false)
	want("", 1)
	advance(true)
	want("ph1", 1)
	add()
	advance(false)
	want("ph1", 2)
	add() // a third pair, before the second is published
	advance(true)
	want("ph3", 3)
	now = now.Add(Overlap)
	advance(true)
	want("ph3", 3)
	now = now.Add(time.Hour)
	advance(true)
	want("ph3", 1)
	if NextName(ring) != "ph4" {
		t.Error("a name comes twice")
	}
}
