package logs

import (
	"log/slog"
	"slices"
	"strings"
	"time"
)

// startsOmitted is the entry that replaces the middle of a start loop. It is stored, so the message must not change.
const startsOmitted = "Posthouse kept restarting; identical starts are omitted"

// maxLoopPeriod is the longest time between two starts of a loop. It allows for a start that systemd ends after 90 seconds.
const maxLoopPeriod = 2 * time.Minute

// collapseStartLoops keeps only the first and the last of identical runs that follow each other closely. They would
// otherwise displace the entries from before the loop, which may name its cause.
func collapseStartLoops(entries []entry) []entry {
	var kept []entry
	runs := splitRuns(entries)
	for i, current := range runs {
		isInner := i > 0 && i < len(runs)-1
		if !isInner || !isRepeated(runs[i-1], current) || !isRepeated(current, runs[i+1]) {
			kept = append(kept, current...)
		} else if !endsWithOmission(kept) {
			kept = append(kept, entry{at: current[0].at, level: slog.LevelWarn, part: markPart, message: startsOmitted})
		}
	}
	return kept
}

// splitRuns splits entries before each start. No run is empty.
func splitRuns(entries []entry) (runs [][]entry) {
	for _, e := range entries {
		isStart := e.part == markPart && (e.message == started || e.message == startedAfterFailure)
		if isStart || len(runs) == 0 {
			runs = append(runs, nil)
		}
		runs[len(runs)-1] = append(runs[len(runs)-1], e)
	}
	return runs
}

func endsWithOmission(entries []entry) bool {
	last := entries[len(entries)-1]
	return last.part == markPart && last.message == startsOmitted
}

// isRepeated reports whether the run next repeats the run previous in a loop.
func isRepeated(previous, next []entry) bool {
	if endsWithOmission(previous) { // the omitted runs have filled the time between the two
		previous = previous[:len(previous)-1]
	} else if next[0].at.Sub(previous[0].at).Abs() > maxLoopPeriod {
		return false
	}
	return slices.EqualFunc(previous, next, func(a, b entry) bool {
		return a.level == b.level && a.part == b.part && a.message == b.message && a.stableDetails() == b.stableDetails()
	})
}

// stableDetails returns the details without the stack trace of a crash, whose addresses differ each time.
func (e entry) stableDetails() string {
	if e.message != crashed {
		return e.details
	}
	cause, _, _ := strings.Cut(e.details, " goroutine ")
	return cause
}
