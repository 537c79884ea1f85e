package journal

import (
	"fmt"
	"slices"
	"time"

	"posthouse/mailstore/log"
)

// Condition is a health problem of the store, which the appliance shows to administrators.
type Condition struct {
	Name  string    // one of the constants below
	Text  string    // one sentence for the admin
	Since time.Time // when it was found
}

// The names of conditions.
const (
	CondLogLostEnd  = "store.log-lost-end" // the log has lost synced records
	CondViewOld     = "store.view-old"     // the view is older than the log's mark
	CondDamaged     = "store.damaged"      // the log is corrupt
	CondViewDamaged = "store.view-damaged" // the view is to be rebuilt at the next start
	CondViewWrong   = "store.view-wrong"   // the view's rows are inconsistent
	CondHistoryLost = "store.history-lost" // no view, and no checkpoint to restore it from
	CondViewRebuilt = "store.view-rebuilt" // the view was rebuilt at this start
	CondNoSpace     = "store.no-space"     // the disk is below its floor
	CondScarce      = "store.scarce-space" // the disk will soon be below its floor
	CondStopped     = "store.stopped"      // the journal has failed
)

// maxDamage is the maximum number of conditions for damage. The rest is only logged.
const maxDamage = 100

func (j *Journal) note(name, text string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.conditions = append(j.conditions, Condition{name, text, time.Now().UTC()})
}

// noteOnce is like note, but does nothing if a condition of that name exists.
func (j *Journal) noteOnce(name, text string) {
	j.mu.Lock()
	known := slices.ContainsFunc(j.conditions, func(c Condition) bool { return c.Name == name })
	j.mu.Unlock()
	if !known {
		j.note(name, text)
	}
}

// noteDamaged raises a condition for damage that was found in a part of the log.
func (j *Journal) noteDamaged(what string, err error) {
	text := fmt.Sprintf("%s is damaged: %v", what, err)
	j.mu.Lock()
	known := slices.ContainsFunc(j.conditions, func(c Condition) bool { return c.Text == text })
	j.mu.Unlock()
	if !known {
		j.note(CondDamaged, text)
		j.slog.Error("damage met while tidying", "err", err)
	}
}

// noteDamage raises a condition for each damage in r that has none yet.
func (j *Journal) noteDamage(r log.Report) {
	j.mu.Lock()
	defer j.mu.Unlock()
	known := map[string]bool{}
	for _, c := range j.conditions {
		known[c.Text] = true
	}
	for i, d := range r.Damage {
		if i == maxDamage {
			break
		}
		c := Condition{CondDamaged, "the message log is damaged: " + d.String(), time.Now().UTC()}
		if !known[c.Text] {
			j.conditions = append(j.conditions, c)
			j.slog.Error("message log damaged", "file", d.File, "offset", d.Offset, "what", d.What)
		}
	}
	if n := len(r.Damage) - maxDamage; n > 0 {
		if text := fmt.Sprintf("the message log is damaged in %d more places", n); !known[text] {
			j.conditions = append(j.conditions, Condition{CondDamaged, text, time.Now().UTC()})
		}
	}
}

// Conditions returns the current conditions, oldest first. It may be called at any time after Open, including during
// replay.
func (j *Journal) Conditions() []Condition {
	full := j.view.Full()
	left, scarce := j.view.Scarce()
	j.mu.Lock()
	defer j.mu.Unlock()
	cs := append([]Condition(nil), j.conditions...)
	switch {
	case !full:
		j.fullSince = time.Time{}
	case j.fullSince.IsZero():
		j.fullSince = time.Now().UTC()
	}
	switch {
	case full:
		cs = append(cs, Condition{CondNoSpace, "the disk is nearly full: no mail is accepted until space is freed", j.fullSince})
	case scarce:
		text := fmt.Sprintf("disk space is low: only %d MB more mail can be accepted", left/1e6)
		cs = append(cs, Condition{CondScarce, text, time.Now().UTC()})
	}
	if j.failed != nil && j.failed != ErrClosed {
		cs = append(cs, Condition{CondStopped, "the mail store has stopped: " + j.failed.Error(), time.Now().UTC()})
	}
	return cs
}
