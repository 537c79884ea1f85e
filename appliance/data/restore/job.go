package restore

import (
	"context"
	"errors"
	"log/slog"
	"sync"

	"posthouse/appliance/core/apitypes"
	"posthouse/mesh/panics"
)

// job runs long operations one at a time. One request begins an operation, and others poll its state, of type S.
type job[S any] struct {
	progress func(*S) *apitypes.Progress // returns the progress field of S
	log      *slog.Logger
	begun    chan func(context.Context) error

	mu    sync.Mutex
	state S
}

func newJob[S any](log *slog.Logger, progress func(*S) *apitypes.Progress) *job[S] {
	return &job[S]{log: log, progress: progress, begun: make(chan func(context.Context) error, 1)}
}

// begin passes f to run. f reports its progress with step. begin returns false while another operation is running.
func (j *job[S]) begin(step string, f func(context.Context) error) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.progress(&j.state).Running {
		return false
	}
	j.state = *new(S)
	*j.progress(&j.state) = apitypes.Progress{Running: true, Step: step}
	j.begun <- f
	return true
}

func (j *job[S]) step(f func(*S)) { j.mu.Lock(); f(&j.state); j.mu.Unlock() }

// get returns the state of the current or the last operation. Its slices must not be modified.
func (j *job[S]) get() S { j.mu.Lock(); defer j.mu.Unlock(); return j.state }

// run performs the operations until ctx is done.
func (j *job[S]) run(ctx context.Context) error {
	for {
		select {
		case f := <-j.begun:
			err := panics.Catch(j.log, "restore", func() error { return f(ctx) })
			j.step(func(s *S) {
				p := j.progress(s)
				if p.Running, p.Step = false, ""; err != nil {
					p.Error = apitypes.FormatSentence(err.Error())
					if e, ok := errors.AsType[*apitypes.Error](err); ok {
						p.Kind = e.Kind
					}
				}
			})
		case <-ctx.Done():
			return nil
		}
	}
}
