package logs

import (
	"log/slog"
	"math"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"posthouse/mailstore/log"
)

// The entries that mark the bounds of a run. They are stored, so the messages must not change.
const (
	markPart            = "node"
	started             = "Posthouse started"
	startedAfterFailure = "Posthouse started after an unexpected stop"
	stopped             = "Posthouse stopped"
	crashed             = "Posthouse crashed"
	couldNotRead        = "could not read the warnings and errors from before the start"
	couldNotSave        = "could not save the warnings and errors for the next start"
)

const (
	writePause = 100 * time.Millisecond // lets a flood of warnings share writes
	retryPause = time.Minute
	stopWait   = time.Second // for the last write, because the disk may hang
)

// Keeper carries a Buffer's warnings and errors from one start to the next. Only its own goroutine uses the disk, so a
// disk that hangs or is full delays neither logging nor the node.
type Keeper struct {
	buffer    *Buffer
	file      file
	saved     int64 // the sequence number of the last entry in the file
	isFailing bool

	stopping, done chan struct{}
}

// Keep adds the entries that are stored in dataDir to b, marks the start, and stores new entries until Stop is called.
// It returns at once.
func Keep(b *Buffer, disk log.FS, dataDir, version string) *Keeper {
	k := &Keeper{buffer: b, file: file{disk: disk, path: filepath.Join(dataDir, fileName)}, saved: startSequence - 1,
		stopping: make(chan struct{}), done: make(chan struct{})}
	go k.run(version)
	return k
}

// Stop marks the stop, with the error that caused it or nil, and stores the remaining entries. If the disk hangs, Stop
// returns after a second, and the goroutine ends when the write does.
func (k *Keeper) Stop(cause error) {
	mark := entry{level: slog.LevelInfo, part: markPart, message: stopped}
	if cause != nil {
		mark.level = slog.LevelError
		mark.details = errorDetails(cause)
	}
	k.buffer.add(mark)
	close(k.stopping)
	select {
	case <-k.done:
	case <-time.After(stopWait):
	}
}

func (k *Keeper) run(version string) {
	defer close(k.done)
	k.load(version)
	for isLast := false; ; isLast = k.wait() {
		k.save()
		if isLast {
			return
		}
	}
}

func (k *Keeper) load(version string) {
	earlier, err := k.file.read()
	if err != nil {
		k.buffer.add(entry{level: slog.LevelWarn, part: "logs", message: couldNotRead, details: errorDetails(err)})
	}
	mark := entry{level: slog.LevelInfo, part: markPart, message: started, details: sanitize("version="+version, maxDetailsBytes)}
	if !endsWithStop(earlier) {
		mark.level = slog.LevelWarn
		mark.message = startedAfterFailure
	}
	k.buffer.prepend(collapseStartLoops(earlier), mark)
}

// endsWithStop reports whether the last run in entries, if there is one, has marked its stop.
func endsWithStop(entries []entry) bool {
	for _, e := range slices.Backward(entries) {
		if e.isMark() {
			return e.message == stopped
		}
	}
	return len(entries) == 0
}

func (e entry) isMark() bool {
	return e.part == markPart && slices.Contains([]string{started, startedAfterFailure, stopped, crashed}, e.message)
}

// wait returns when the next write is due, and reports whether it is the last.
func (k *Keeper) wait() (isLast bool) {
	pause := writePause
	if k.isFailing {
		pause = retryPause
	}
	select {
	case <-k.stopping:
		return true
	case <-time.After(pause):
	}
	if k.isFailing {
		return false
	}
	select {
	case <-k.stopping:
		return true
	case <-k.buffer.changed:
		return false
	}
}

func (k *Keeper) save() {
	entries := k.buffer.durableAfter(k.saved)
	if len(entries) == 0 {
		return
	}
	var err error
	if k.file.hasRoomFor(entries) {
		err = k.file.append(entries)
	} else {
		entries = k.buffer.durableAfter(math.MinInt64)
		err = k.file.replace(entries)
	}
	if err == nil {
		k.saved = entries[len(entries)-1].sequence
	} else if !k.isFailing {
		k.buffer.add(entry{level: slog.LevelWarn, part: "logs", message: couldNotSave, details: errorDetails(err)})
	}
	k.isFailing = err != nil
}

func errorDetails(err error) string {
	return sanitize("err="+strconv.Quote(err.Error()), maxDetailsBytes)
}
