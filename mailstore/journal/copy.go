package journal

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"posthouse/mailstore/log"
)

// ErrBusy is returned by Tidy and Copy while either is running, and by a Tidy that Copy has stopped.
var ErrBusy = errors.New("the mail store is being compacted or copied")

// Copy calls f with the names of the log files that hold everything so far. They are not changed or removed while f
// runs. Copy stops a running Tidy, unless the disk is full.
func (j *Journal) Copy(ctx context.Context, f func(names []string) error) error {
	if err := j.turn.beginCopy(ctx, !j.view.Full()); err != nil {
		return err
	}
	defer j.turn.endCopy()

	// A damaged record cannot be replayed, so only the view knows its effect.
	if slices.ContainsFunc(j.Conditions(), func(c Condition) bool { return c.Name == CondDamaged }) {
		if err := j.Checkpoint(ctx, func(int) error { return ctx.Err() }); err != nil {
			return err
		}
	}
	if err := j.closeSegment(ctx); err != nil {
		return fmt.Errorf("close the log's segment: %w", err)
	}
	names, err := j.lg.Files()
	if err != nil {
		return err
	}
	return f(names)
}

// closeSegment returns once all records so far are in complete segments. Only a record can begin the next segment, so it
// writes an empty one, which every release ignores.
func (j *Journal) closeSegment(ctx context.Context) error {
	last := j.Applied()
	for last > j.closedAt {
		j.lg.Roll()
		if err := j.Append(log.Entry{Kind: log.KindContent}).Applied(ctx); err != nil {
			return err
		}
		segments := j.lg.Segments()
		if n := len(segments); n > 0 && segments[n-1].Last >= last { // a full disk may have refused the new segment
			j.closedAt = last
			if j.Applied() == last+1 { // the empty record needs no copy
				j.closedAt++
			}
		}
	}
	return nil
}

// turn lets one Tidy or one Copy run at a time.
type turn struct {
	mu        sync.Mutex
	isCopying bool
	stopTidy  context.CancelCauseFunc // nil unless Tidy runs
	tidyEnded chan struct{}
}

func (t *turn) beginTidy(ctx context.Context) (_ context.Context, end func(), _ error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.isCopying || t.stopTidy != nil {
		return nil, nil, ErrBusy
	}

	ctx, t.stopTidy = context.WithCancelCause(ctx)
	t.tidyEnded = make(chan struct{})
	return ctx, func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.stopTidy(nil)
		t.stopTidy = nil
		close(t.tidyEnded)
	}, nil
}

func (t *turn) beginCopy(ctx context.Context, mayStopTidy bool) error {
	t.mu.Lock()
	stop, ended := t.stopTidy, t.tidyEnded
	if t.isCopying || stop != nil && !mayStopTidy {
		t.mu.Unlock()
		return ErrBusy
	}
	t.isCopying = true
	t.mu.Unlock()
	if stop == nil {
		return nil
	}

	stop(ErrBusy)
	select {
	case <-ended:
		return nil
	case <-ctx.Done():
		t.endCopy()
		return context.Cause(ctx)
	}
}

func (t *turn) endCopy() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.isCopying = false
}
