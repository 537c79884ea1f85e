package election

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"time"
)

func TestChangeOfALargeStateWritesOnlyATail(t *testing.T) {
	bubble(t, func(t *testing.T, w *world) {
		n := w.found(1, inMemory)
		var base []byte
		// check lets the copy catch up, and compares it with the machine.
		check := func(when string, wantsNewBase bool) {
			t.Helper()
			time.Sleep(2 * pollEvery)
			now, err := n.store.load(frozenName)
			if err != nil || bytes.Equal(now, base) == wantsNewBase {
				t.Fatalf("%s: want a new snapshot: %v; error %v", when, wantsNewBase, err)
			}
			base = now
			m := newLedger()
			e := &Election{d: Deps{Machine: m, Storage: n.store}, log: slog.New(slog.DiscardHandler)}
			if err := e.thaw(); err != nil || m.text() != n.m.text() {
				t.Fatalf("%s: the copy differs from the machine; error %v", when, err)
			}
		}
		n.say("small")
		check("a small state", true)
		n.say("%s", strings.Repeat("x", minTailBase))
		check("a large state", true)
		for range 3 {
			n.say("change")
			check("a change", false)
		}
		n.say("%s", strings.Repeat("y", maxTailBytes))
		check("a long tail", true)
		n.say("change")
		check("a change after the new snapshot", false)
		n.shut()
		check("a clean stop", true)
	})
}
