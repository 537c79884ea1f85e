package journal

import (
	"time"

	"posthouse/transport"
)

// Full reports whether no new work should start, because the disk is below its floor or has just refused a record. Work
// in progress is still written if it fits. After Full has returned true, Options.Space reports when there is space
// again.
func (j *Journal) Full() bool {
	if j.view.Full() {
		j.noteShort()
	}
	return j.full.Load()
}

// refuse notes the lack of space and returns the error for Admit.
func (j *Journal) refuse() error {
	j.noteShort()
	return transport.ErrNoSpace
}

// refusedByLog is called by the log's writer.
func (j *Journal) refusedByLog() {
	j.refusals.Add(1)
	j.noteShort()
}

func (j *Journal) noteShort() {
	j.full.Store(true)
	select {
	case j.short <- struct{}{}:
	default:
	}
}

// A full disk is checked every spacePoll. If statfs reports space but writes keep failing, as with a file system quota,
// the interval doubles up to maxSpacePoll.
const (
	spacePoll    = time.Second
	maxSpacePoll = 5 * time.Second
)

// watchSpace reports when the disk becomes full and when it has space again. It sleeps until a write is refused.
func (j *Journal) watchSpace() {
	wait, last := spacePoll, time.Time{}
	for {
		select {
		case <-j.short:
		case <-j.done:
			return
		}
		if !j.full.Load() {
			continue // the refusal predates the last report of space
		}
		if wait = min(2*wait, maxSpacePoll); last.IsZero() || time.Since(last) > 4*maxSpacePoll || j.view.Full() {
			wait = spacePoll
		}
		if j.space != nil {
			j.space(true)
		}
		for {
			had := j.refusals.Load()
			t := time.NewTimer(wait)
			select {
			case <-t.C:
			case <-j.done:
				t.Stop()
				return
			}
			if !j.view.Full() && j.refusals.Load() == had {
				break
			}
		}
		// A refusal after this point starts another iteration.
		j.full.Store(false)
		last = time.Now()
		if j.space != nil {
			j.space(false)
		}
	}
}

// FreeBytes returns the space that the disk has left above its floor.
func (j *Journal) FreeBytes() (int64, error) { return j.view.Free() }
