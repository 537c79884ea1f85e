// Package panics confines a panic to the connection, message or task that caused it, so that one
// bad input cannot stop an office. The log and the replicated state machine must not recover,
// because their state is unknown after a panic; see Abort.
package panics

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"runtime/debug"
)

// ErrRecovered is wrapped by the error that Catch returns after a panic.
var ErrRecovered = errors.New("internal error")

const message = "recovered from a panic"

// Catch calls f and returns its error. If f panics, Catch logs the stack and returns an error that
// wraps ErrRecovered. what is a constant that names the work, such as "SMTP session".
func Catch(log *slog.Logger, what string, f func() error) (err error) {
	defer func() {
		if value := recover(); value != nil {
			Report(log, what, value)
			err = fmt.Errorf("%s: %w", what, ErrRecovered)
		}
	}()
	return f()
}

// Report logs a value that the caller has recovered. It must be called from the deferred function,
// so that the logged stack includes the panic.
func Report(log *slog.Logger, what string, value any) {
	log.Error(message, "in", what, "panic", fmt.Sprint(value), "stack", string(debug.Stack()))
}

// Abort, when deferred, turns a panic into a crash that Catch cannot prevent. It is for code that changes shared state
// under a lock: recovery would leave the lock held or the state half changed, which is worse than a restart.
func Abort() {
	if value := recover(); value != nil {
		go panic(fmt.Sprintf("%v\n\n%s", value, debug.Stack()))
		select {}
	}
}

// Handler reports a panic in next and aborts the response. An http.Server would recover too, but without an alert.
func Handler(log *slog.Logger, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer func() {
			if value := recover(); value != nil {
				if value != http.ErrAbortHandler {
					Report(log, "HTTP request", value)
				}
				panic(http.ErrAbortHandler)
			}
		}()
		next.ServeHTTP(w, r)
	})
}

// Watch returns a handler that passes records to next and calls notify with the name of the work
// for each panic that Catch or Report logs. notify must not block.
func Watch(next slog.Handler, notify func(what string)) slog.Handler { return watcher{next, notify} }

type watcher struct {
	next   slog.Handler
	notify func(what string)
}

func (w watcher) Enabled(ctx context.Context, level slog.Level) bool {
	return level >= slog.LevelError || w.next.Enabled(ctx, level)
}

func (w watcher) Handle(ctx context.Context, r slog.Record) error {
	if r.Message == message {
		r.Attrs(func(what slog.Attr) bool {
			w.notify(what.Value.String())
			return false
		})
	}
	if !w.next.Enabled(ctx, r.Level) {
		return nil
	}
	return w.next.Handle(ctx, r)
}

func (w watcher) WithAttrs(attrs []slog.Attr) slog.Handler {
	return watcher{w.next.WithAttrs(attrs), w.notify}
}

func (w watcher) WithGroup(name string) slog.Handler {
	return watcher{w.next.WithGroup(name), w.notify}
}
