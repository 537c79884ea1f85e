package calendarfiles

import (
	"context"
	"crypto/rand"
	"errors"
	"iter"
	"time"

	"posthouse/appliance/core/i18n"
	"posthouse/freebusy/ical"
	"posthouse/mailstore/calendars"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/mesh/panics"
	"posthouse/transport"
)

const (
	concurrentJobs = 2
	// keepFor is how long a preview can be confirmed, and an import undone.
	keepFor = time.Hour
)

// step is what a job is doing or did last.
type step string

const (
	previewing step = "preview"
	importing  step = "import"
	undoing    step = "undo"
)

// job is a user's current import. Its fields are guarded by Service.mu, but importer belongs to the running step.
type job struct {
	status
	mailbox  mesh.MailboxID
	sources  []source
	targets  []calendars.ImportTarget // for each source
	importer *calendars.Import
	memory   *reservation
	stop     context.CancelFunc
	done     chan struct{} // closed when the step ends
	expiry   *time.Timer
}

// status is what the page shows of a job.
type status struct {
	ID        string
	Step      step
	IsRunning bool
	// Failure is a key of the translation catalogs that says why the step ended early, or "".
	Failure     string
	Done, Total int
	Summary     summary

	Events, Tasks, Notes, Updated int // imported so far
	Reverted, Kept                int // by undo
}

// Changes returns the number of entries that the import has written.
func (s status) Changes() int { return s.Events + s.Tasks + s.Notes + s.Updated }

func (s *Service) newJob(m mesh.MailboxID, sources []source, memory *reservation) *job {
	return &job{status: status{ID: rand.Text()}, mailbox: m, sources: sources, importer: s.h.Store.Calendars().NewImport(m), memory: memory}
}

// discard stops a job and forgets it. It requires s.mu.
func (s *Service) discard(j *job) {
	j.stop()
	if j.expiry != nil {
		j.expiry.Stop()
	}
	j.memory.release()
	delete(s.jobs, j.mailbox)
}

// start makes j the mailbox's job and runs a step of it in the background. It requires s.mu.
func (s *Service) start(j *job, next step, total int, work func(context.Context) error) {
	if j.expiry != nil {
		j.expiry.Stop()
	}
	ctx, stop := context.WithCancel(s.ctx)
	done := make(chan struct{})
	j.Step, j.IsRunning, j.Failure, j.Done, j.Total, j.stop, j.done = next, true, "", 0, total, stop, done
	if s.jobs[j.mailbox] = j; s.ctx.Err() != nil { // Run no longer waits
		s.discard(j)
		close(done)
		return
	}
	s.wg.Go(func() {
		defer close(done)
		defer stop()
		var err error
		select {
		case s.slots <- struct{}{}:
			if s.h.Env.ConserveMemory != nil {
				defer s.h.Env.ConserveMemory()()
			}
			err = panics.Catch(s.h.Log, "calendar import", func() error { return work(ctx) })
			<-s.slots
		case <-ctx.Done():
			err = ctx.Err()
		}
		failure := s.explain(j.mailbox, err)
		s.mu.Lock()
		defer s.mu.Unlock()
		if j.IsRunning, j.Failure = false, failure; next == undoing || next == importing && err == nil {
			j.sources = nil
			j.memory.release()
		}
		if s.jobs[j.mailbox] == j {
			j.expiry = time.AfterFunc(keepFor, func() {
				s.mu.Lock()
				defer s.mu.Unlock()
				if s.jobs[j.mailbox] == j && j.done == done {
					s.discard(j)
				}
			})
		}
	})
}

func (s *Service) explain(m mesh.MailboxID, err error) string {
	switch {
	case err == nil:
		return ""
	case errors.Is(err, context.Canceled):
		return i18n.Text("Stopped at your request.")
	case errors.Is(err, transport.ErrNoSpace), errors.Is(err, calendars.ErrTooMany):
		return i18n.Text("The change could not be saved because the calendar or the disk is full.")
	case errors.Is(err, rows.ErrHeld), errors.Is(err, calendars.ErrNoCollection):
		return i18n.Text("Your mailbox is being moved to another office. Try again in a moment.")
	}
	s.h.Log.Error("calendar import failed", "mailbox", m.String(), "err", err)
	return i18n.Text("Something went wrong. Try again in a moment.")
}

func (s *Service) locked(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

func countEntries(sources []source) (n int) {
	for _, from := range sources {
		n += from.file.Len()
	}
	return n
}

// items yields the entries of a source that can be imported. Before that, it calls visit with each entry and its rejection.
func (s *Service) items(j *job, from source, visit func(ical.Entry, string)) iter.Seq[calendars.MigrationItem] {
	return func(yield func(calendars.MigrationItem) bool) {
		for entry := range from.file.Entries() {
			s.locked(func() { j.Done = min(j.Done+1, j.Total) })
			item, reason := readEntry(entry)
			if visit(entry, reason); reason == "" && !yield(item) {
				return
			}
		}
	}
}

// startPreview requires s.mu, as do startImport and startUndo.
func (s *Service) startPreview(j *job, zone *time.Location, lang *i18n.Language) {
	sources := j.sources
	s.start(j, previewing, countEntries(sources), func(ctx context.Context) error {
		found, previewer := summary{added: make([]addedCounts, len(sources))}, s.h.Store.Calendars().NewImport(j.mailbox)
		for i, from := range sources {
			var current ical.Entry
			items := s.items(j, from, func(entry ical.Entry, reason string) {
				if current = entry; reason != "" {
					found.Unreadable.add(maxProblems, listedEntry{Title: shorten(entry.Title), Reason: reason, File: from.fileName, Line: entry.Line})
				}
			})
			if err := previewer.Preview(ctx, "", items, func(r calendars.ImportResult) {
				found.add(i, from, current, r, zone, lang)
			}); err != nil {
				return err
			}
		}
		s.locked(func() { j.Summary = found })
		return nil
	})
}

func (s *Service) startImport(j *job) {
	sources, targets := j.sources, j.targets
	var full error
	count := func(_ calendars.MigrationItem, r calendars.ImportResult) {
		s.mu.Lock()
		defer s.mu.Unlock()
		switch {
		case r.Reason == calendars.ImportFull:
			full = calendars.ErrTooMany
		case r.Outcome == calendars.ImportChanged:
			j.Updated++
		case r.Outcome == calendars.ImportNew && r.Type == calendars.TaskItem:
			j.Tasks++
		case r.Outcome == calendars.ImportNew && r.Type == calendars.NoteItem:
			j.Notes++
		case r.Outcome == calendars.ImportNew:
			j.Events++
		}
	}
	s.start(j, importing, countEntries(sources), func(ctx context.Context) error {
		for i, from := range sources {
			if err := j.importer.Add(ctx, targets[i], s.items(j, from, func(ical.Entry, string) {}), count); err != nil {
				return err
			}
		}
		return full
	})
}

func (s *Service) startUndo(j *job) {
	s.start(j, undoing, j.importer.Len(), func(ctx context.Context) error {
		return j.importer.Undo(ctx, func(reverted, kept int) {
			s.locked(func() { j.Reverted, j.Kept, j.Done = j.Reverted+reverted, j.Kept+kept, j.Done+reverted+kept })
		})
	})
}
