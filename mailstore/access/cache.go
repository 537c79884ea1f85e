package access

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"sync"
	"time"

	"posthouse/mesh"
)

const (
	// watchAfterUse is how long a mailbox stays watched after a user's last request.
	watchAfterUse = 5 * time.Minute
	// watchPeriod limits one request of a watch. The home checks the user's permissions for each.
	watchPeriod                    = time.Minute
	firstWatchRetry, maxWatchRetry = time.Second, 15 * time.Second
	// listPatience is how long a folder list that is known to be missing or outdated is waited for.
	listPatience = 2 * time.Second

	maxCacheBytes = 32 << 20 // of all snapshots
	// maxListBytes is more than mailstore allows a folder list to take.
	maxListBytes = 4 << 20
	// Each user has a list of their own, so those that exceed shortListBytes share a limit.
	shortListBytes, maxLongListsBytes = 32 << 10, 128 << 20
)

var errListTooLarge = errors.New("the folder list exceeds 4 MiB, or all long lists exceed 128 MiB")

// Cache lets web pages show mailboxes at other offices with few round trips. For each user and mailbox, it holds the
// folder list and the snapshot of the last page (see Prefetch), and watches the mailbox while the user is active. The
// zero value is ready for Run. It is safe for concurrent use.
type Cache struct {
	watches sync.WaitGroup

	mu             sync.Mutex
	ctx            context.Context // of Run; nil unless it is running
	entries        map[cacheKey]*cacheEntry
	bytes          int // of all snapshots
	longListsBytes int
}

type cacheKey struct {
	user    mesh.ID
	mailbox mesh.MailboxID
}

// cacheEntry is guarded by Cache.mu.
type cacheEntry struct {
	c      *Cache
	open   func(context.Context) (Mail, error)
	rights string

	folders       []Folder
	longListBytes int           // 0 for a short list
	state         uint64        // the fingerprint of folders; 0 if they were never listed
	changed       chan struct{} // closed and replaced when a list arrives or is no longer due
	// isCurrent is set while the watch has no sign of a change since folders were listed.
	isCurrent bool
	dueBy     time.Time // callers wait for a new list until then
	writes    int       // counts the user's changes, and those of the user's rights

	last       *snapshot
	lastState  uint64
	lastWrites int // marks change no folder, so the state does not reflect all writes
	lastBytes  int

	usedAt  time.Time
	waiters int
	restart func() // cancels the watch's current step; nil unless the mailbox is watched
}

// Run lets the cache watch mailboxes until ctx is done.
func (c *Cache) Run(ctx context.Context) error {
	c.mu.Lock()
	c.ctx = ctx
	c.mu.Unlock()
	<-ctx.Done()
	c.mu.Lock()
	c.ctx = nil
	c.mu.Unlock()
	c.watches.Wait()
	return nil
}

// Mount returns m, a mailbox at another office, with the cache in front of it, for one request of a user. m.Open must return
// a new Client each time. rights describes the user's permissions: when it changes, all that was cached is dropped.
func (c *Cache) Mount(user mesh.ID, rights string, m MountedMailbox) MountedMailbox {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ctx == nil {
		return m
	}
	if c.entries == nil {
		c.entries = map[cacheKey]*cacheEntry{}
	}
	e, isKnown := c.entries[cacheKey{user, m.Mailbox}]
	if !isKnown {
		e = &cacheEntry{c: c, changed: make(chan struct{})}
		c.entries[cacheKey{user, m.Mailbox}] = e
	}
	if e.open = m.Open; !isKnown || e.rights != rights {
		e.rights = rights
		e.dropFolders()
		if !m.IsPartial {
			e.folders = []Folder{{Name: inbox}}
		}
		e.dropSnapshot()
		e.outdate(true)
	}
	p, open := &prefetched{entry: e}, m.Open
	m.prefetched, m.Folders = p, e.listFolders
	m.Open = func(ctx context.Context) (Mail, error) {
		mail, err := open(ctx)
		client, isRemote := mail.(*Client)
		if !isRemote { // it has just moved here
			return mail, err
		}
		client.onWrite = func(err error) {
			p.current.Store(nil)
			c.mu.Lock()
			defer c.mu.Unlock()
			e.outdate(err == nil)
		}
		return &cachedMail{client, p}, nil
	}
	return m
}

// outdate records a change that the watch may not have seen, and optionally has callers wait for its effect.
func (e *cacheEntry) outdate(isAwaited bool) {
	e.writes++
	if e.isCurrent = false; e.restart != nil {
		e.restart()
		if isAwaited {
			e.dueBy = time.Now().Add(listPatience)
		}
	} else if isAwaited {
		e.state = 0 // see use
	}
}

// use starts the watch, or extends it. Callers then wait for the first list, but not for a newer one.
func (e *cacheEntry) use() {
	e.usedAt = time.Now()
	if ctx := e.c.ctx; e.restart == nil && ctx != nil {
		if e.state == 0 {
			e.dueBy = time.Now().Add(listPatience)
		}
		e.restart = func() {}
		e.c.watches.Go(func() { e.watch(ctx) })
	}
}

func (e *cacheEntry) notify() {
	e.dueBy = time.Time{}
	close(e.changed)
	e.changed = make(chan struct{})
}

func (e *cacheEntry) setFolders(folders []Folder) error {
	size := 0
	for _, f := range folders {
		size += len(f.Name) + len(f.Use) + len(f.Shared) + 128
		for _, l := range f.Labels {
			size += len(l.Keyword) + len(l.Name) + 48
		}
	}
	if size <= shortListBytes {
		size = 0
	}
	c, growth := e.c, size-e.longListBytes
	if size <= maxListBytes && c.longListsBytes+growth > maxLongListsBytes {
		for _, other := range c.entries {
			if other.restart == nil && other.longListBytes > 0 {
				other.dropFolders()
			}
		}
	}
	if size > maxListBytes || c.longListsBytes+growth > maxLongListsBytes {
		return errListTooLarge
	}
	c.longListsBytes += growth
	e.folders, e.longListBytes, e.isCurrent = folders, size, true
	e.state, _ = fingerprint(folders, nil)
	e.notify()
	return nil
}

func (e *cacheEntry) dropFolders() {
	e.c.longListsBytes -= e.longListBytes
	e.folders, e.longListBytes, e.state = nil, 0, 0
}

func (e *cacheEntry) dropSnapshot() {
	e.c.bytes -= e.lastBytes
	e.last, e.lastBytes = nil, 0
}

// watch alternately lists the folders and waits for a change, until the mailbox is no longer in use.
func (e *cacheEntry) watch(ctx context.Context) {
	mu := &e.c.mu
	mu.Lock()
	defer mu.Unlock()
	var pause time.Duration
	retry := firstWatchRetry
	for ctx.Err() == nil && (e.waiters > 0 || time.Since(e.usedAt) < watchAfterUse) {
		step, cancel := context.WithTimeout(ctx, watchPeriod)
		e.restart = cancel
		open, isCurrent, state := e.open, e.isCurrent, e.state
		mu.Unlock()
		folders, err := watchStep(step, open, pause, isCurrent, state)
		mu.Lock()
		isObsolete := step.Err() != nil
		cancel()
		pause = 0
		switch {
		case isObsolete:
			continue
		case err == nil && isCurrent:
			e.isCurrent = false
			continue
		case err == nil:
			err = e.setFolders(folders)
		}
		if err != nil {
			e.isCurrent = false
			e.dropSnapshot()
			// The first request after an outage can use a connection that no longer exists, so callers wait for a second one.
			if retry > firstWatchRetry {
				pause = retry
				e.notify()
			}
			retry = min(2*retry, maxWatchRetry)
		} else {
			retry = firstWatchRetry
		}
	}
	e.restart, e.isCurrent = nil, false
	e.dropSnapshot()
	e.notify()
}

// watchStep pauses, and then waits until the mailbox leaves the given state or, unless isCurrent is set, lists its folders.
func watchStep(ctx context.Context, open func(context.Context) (Mail, error), pause time.Duration, isCurrent bool, state uint64,
) ([]Folder, error) {
	select {
	case <-time.After(pause):
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	mail, err := open(ctx)
	if err != nil {
		return nil, err
	}
	if !isCurrent {
		return mail.Folders(ctx)
	}
	_, err = mail.Wait(ctx, state)
	return nil, err
}

// listFolders implements MountedMailbox.Folders.
func (e *cacheEntry) listFolders(ctx context.Context) []Folder {
	e.c.mu.Lock()
	e.use()
	changed, patience := e.changed, time.Until(e.dueBy)
	e.c.mu.Unlock()
	if patience > 0 {
		select {
		case <-changed:
		case <-time.After(patience):
		case <-ctx.Done():
		}
	}
	e.c.mu.Lock()
	defer e.c.mu.Unlock()
	return slices.Clone(e.folders)
}

// Wait blocks until the cached folder list changes. An unreachable mailbox is treated as unchanged. See Mail.Wait.
func (m *cachedMail) Wait(ctx context.Context, seen uint64) (uint64, error) {
	e := m.entry
	e.c.mu.Lock()
	defer e.c.mu.Unlock()
	e.use()
	e.waiters++
	defer func() { e.waiters--; e.usedAt = time.Now() }()
	for max(e.state, 1) == seen && ctx.Err() == nil {
		changed := e.changed
		e.c.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
		}
		e.c.mu.Lock()
	}
	return max(e.state, 1), context.Cause(ctx)
}

// lastSnapshot returns the snapshot of the user's last page or nil, and whether the mailbox still has the state that it shows.
func (e *cacheEntry) lastSnapshot() (s *snapshot, isAccurate bool) {
	e.c.mu.Lock()
	defer e.c.mu.Unlock()
	return e.last, e.last != nil && e.isCurrent && e.lastState == e.state && e.lastWrites == e.writes
}

// beginView precedes the request for a snapshot. Without a snapshot, the page needs the watch's list.
func (e *cacheEntry) beginView() (writes int) {
	e.c.mu.Lock()
	defer e.c.mu.Unlock()
	if e.restart == nil {
		e.dueBy = time.Now().Add(listPatience)
	}
	e.use()
	return e.writes
}

// endView takes over the folder list of a snapshot, and stores the snapshot if it is that of a page.
func (e *cacheEntry) endView(s *snapshot, writes int, isPage bool) {
	encoded, err := json.Marshal(s) // what was received can be far smaller than what it was decoded to
	c := e.c
	c.mu.Lock()
	defer c.mu.Unlock()
	wasCurrent, previous := e.isCurrent, e.state
	if err != nil || writes != e.writes || e.restart == nil || e.setFolders(s.Folders) != nil {
		return
	}
	if !wasCurrent || previous != e.state {
		e.restart() // if the snapshot is older than what the watch has seen, the next step finds out
	}
	if !isPage || len(encoded) > maxCacheBytes/4 {
		return
	}
	e.dropSnapshot()
	for c.bytes+len(encoded) > maxCacheBytes {
		var oldest *cacheEntry
		for _, other := range c.entries {
			if other.last != nil && (oldest == nil || other.usedAt.Before(oldest.usedAt)) {
				oldest = other
			}
		}
		oldest.dropSnapshot()
	}
	e.last, e.lastState, e.lastWrites, e.lastBytes = s, e.state, writes, len(encoded)
	c.bytes += len(encoded)
}
