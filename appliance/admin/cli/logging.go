package cli

import (
	"bufio"
	"context"
	"io"
	"log/slog"
	"sync"
	"time"
)

// lines is a writer that briefly buffers log lines, because a system call for each of a message's two lines would be a
// noticeable part of its cost. A warning or error is written at once, with all earlier lines.
type lines struct {
	mu    sync.Mutex
	w     *bufio.Writer
	timer *time.Timer
	armed bool
}

// linesDelay is the longest time that a line is buffered, and so the most that a kill can lose.
const linesDelay = 50 * time.Millisecond

func newLines(w io.Writer) *lines {
	l := &lines{w: bufio.NewWriterSize(w, 32<<10)}
	l.timer = time.AfterFunc(time.Hour, l.Flush)
	l.timer.Stop()
	return l
}

// Write buffers p and schedules a flush.
func (l *lines) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.armed {
		l.armed = true
		l.timer.Reset(linesDelay)
	}
	return l.w.Write(p)
}

// Flush writes the buffered lines. Write errors are ignored, because the log is the only place to
// report them.
func (l *lines) Flush() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.armed = false
	l.w.Flush()
}

// prompt is a slog.Handler that flushes after what should be seen at once.
type prompt struct {
	slog.Handler
	l *lines
}

// Handle logs a record and flushes the buffer immediately if the record is a warning or an error.
func (h prompt) Handle(ctx context.Context, r slog.Record) error {
	err := h.Handler.Handle(ctx, r)
	if r.Level >= slog.LevelWarn {
		h.l.Flush()
	}
	return err
}

// WithAttrs returns a handler that adds the attributes to each record and shares h's buffer.
func (h prompt) WithAttrs(as []slog.Attr) slog.Handler { return prompt{h.Handler.WithAttrs(as), h.l} }

// WithGroup returns a handler that nests attributes in the named group and shares h's buffer.
func (h prompt) WithGroup(name string) slog.Handler { return prompt{h.Handler.WithGroup(name), h.l} }
