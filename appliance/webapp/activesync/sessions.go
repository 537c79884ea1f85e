package activesync

import (
	"context"
	"crypto/sha256"
	"maps"
	"slices"
	"sync"
	"time"

	"posthouse/appliance/webapp/activesync/wbxml"
	"posthouse/mesh"
)

const (
	// maxWaiting is how many of an office's 2,000 HTTPS connections waiting devices may hold.
	maxWaiting = 1500
	// manyWaiting is the number from which the garbage collector may no longer double the memory that they hold.
	manyWaiting = 300
	// maxLargeRequests is how many requests of one user may hold a whole message, in memory or in a spool.
	maxLargeRequests = 2
	// maxAccepted bounds the remembered credentials. Forgetting them costs each device one request.
	maxAccepted = 50_000
	// maxTurnWait leaves time to respond before Gmail gives up, after 30 seconds.
	maxTurnWait = 15 * time.Second
)

// session is what the home remembers about a device between requests. Losing it costs the device one request.
type session struct {
	large chan struct{} // shared by the user's devices; see request.reserveMemory

	// Guarded by sessions.mu.
	lastUsed time.Time
	waiter   *waiter

	// turn holds a token while a request uses the device's snapshots or the following fields.
	turn chan struct{}
	// current has, for each folder, the sync key and stamp at which the device was found to be up to date.
	current     map[string]string
	pingFolders []string
	pingSeconds int
	idleSync    *wbxml.Node // the last Sync request, if it got an empty response
}

// waiter is a waiting request.
type waiter struct{ woken, replaced chan struct{} }

func (w *waiter) wake() {
	select {
	case w.woken <- struct{}{}:
	default:
	}
}

// sessions holds the state that is only in memory. The zero value is ready to use.
type sessions struct {
	mu        sync.Mutex
	byMailbox map[string]map[string]*session
	accepted  map[[sha256.Size]byte]bool // credentials that the users' homes have accepted; they grant nothing
}

func (all *sessions) get(m mesh.MailboxID, device string) *session {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.byMailbox == nil {
		all.byMailbox = map[string]map[string]*session{}
	}
	own := all.byMailbox[m.String()]
	if own == nil {
		own = map[string]*session{}
		all.byMailbox[m.String()] = own
	}
	if own[device] == nil {
		s := &session{large: make(chan struct{}, maxLargeRequests), turn: make(chan struct{}, 1), current: map[string]string{}}
		for id, other := range own {
			s.large = other.large
			if time.Since(other.lastUsed) > 2*maxWaitSeconds*time.Second {
				delete(own, id)
			}
		}
		own[device] = s
	}
	own[device].lastUsed = time.Now()
	return own[device]
}

// newWaiter ends the wait of a device's previous request, whose connection is probably dead.
func (all *sessions) newWaiter(s *session) *waiter {
	all.mu.Lock()
	defer all.mu.Unlock()
	if s.waiter != nil {
		close(s.waiter.replaced)
	}
	s.waiter = &waiter{woken: make(chan struct{}, 1), replaced: make(chan struct{})}
	return s.waiter
}

func (all *sessions) wake(mailbox string) {
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, s := range all.byMailbox[mailbox] {
		if s.waiter != nil {
			s.waiter.wake()
		}
	}
}

func (all *sessions) wakeAll() {
	all.mu.Lock()
	mailboxes := slices.Collect(maps.Keys(all.byMailbox))
	all.mu.Unlock()
	for _, m := range mailboxes {
		all.wake(m)
	}
}

func (all *sessions) isAccepted(credentials [sha256.Size]byte) bool {
	all.mu.Lock()
	defer all.mu.Unlock()
	return all.accepted[credentials]
}

func (all *sessions) setAccepted(credentials [sha256.Size]byte, isAccepted bool) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if !isAccepted {
		delete(all.accepted, credentials)
		return
	}
	if all.accepted == nil || len(all.accepted) >= maxAccepted {
		all.accepted = map[[sha256.Size]byte]bool{}
	}
	all.accepted[credentials] = true
}

func acquire(ctx context.Context, tokens chan struct{}) error {
	select {
	case tokens <- struct{}{}:
		return nil
	case <-time.After(maxTurnWait):
		return errBusy
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// inTurn runs f with the current folders, while no other request of the device uses its state.
func (r *request) inTurn(f func(folders) (*wbxml.Node, error)) (*wbxml.Node, error) {
	if err := acquire(r.ctx, r.session.turn); err != nil {
		return nil, err
	}
	defer func() { <-r.session.turn }()
	all, err := r.listFolders()
	if err != nil {
		return nil, err
	}
	r.drafts = nil
	return f(all)
}
