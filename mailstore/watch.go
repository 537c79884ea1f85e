package mailstore

import "sync"

// signals calls all watchers from one goroutine, which runs only while calls are due.
type signals struct {
	mu   sync.Mutex
	due  []*watcher
	busy bool
	wg   sync.WaitGroup
}

type watcher struct {
	notify func()
	due    bool // it is in signals.due
	ended  bool
}

// Watch calls notify after each change to the folder, including its removal, from another goroutine and without locks.
// Several changes may result in one call. notify must not block. stop ends the watch, but does not wait for a running
// call.
func (f *Folder) Watch(notify func()) (stop func()) { return f.mb.watch(&f.watchers, notify) }

// Watch is Folder.Watch for all folders, and for changes to the set of folders.
func (mb *Mailbox) Watch(notify func()) (stop func()) { return mb.watch(&mb.watchers, notify) }

func (mb *Mailbox) watch(all *map[*watcher]struct{}, notify func()) (stop func()) {
	w := &watcher{notify: notify}
	mb.mu.Lock()
	if *all == nil {
		*all = map[*watcher]struct{}{}
	}
	(*all)[w] = struct{}{}
	mb.mu.Unlock()
	return func() {
		mb.mu.Lock()
		delete(*all, w)
		mb.mu.Unlock()
		s := &mb.s.signals
		s.mu.Lock()
		w.ended = true
		s.mu.Unlock()
	}
}

// signal schedules calls of the watchers. Their mailbox is locked.
func (s *signals) signal(watchers map[*watcher]struct{}) {
	if len(watchers) == 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for w := range watchers {
		if !w.due {
			w.due = true
			s.due = append(s.due, w)
		}
	}
	if !s.busy && len(s.due) > 0 {
		s.busy = true
		s.wg.Go(s.run)
	}
}

func (s *signals) run() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.due) > 0 {
		due := s.due
		s.due = nil
		for _, w := range due {
			w.due = false
			if w.ended {
				continue
			}
			s.mu.Unlock()
			w.notify()
			s.mu.Lock()
		}
	}
	s.busy = false
}
