package passwords

import (
	"context"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"
)

// Limits of Failures.
const (
	firstDelay  = time.Second
	longDelay   = 16 * time.Second
	failureLife = 15 * time.Minute
	maxFailures = 16384 // pairs remembered
	// maxNameBytes is how much of a user name is remembered and reported. No address is longer.
	maxNameBytes = 255
)

// A FailureTracker counts recent wrong passwords by client address and user to determine how long
// to delay the next response. It never locks an account. All of a node's listeners share one
// tracker, so an attacker cannot guess faster by using several listeners. Administrators and requests
// from other nodes use separate trackers. It is safe for concurrent use, and the zero value is ready to use.
type FailureTracker struct {
	// OnFailure, if not nil, is called for each failure with the number of consecutive failures for that
	// network and user name.
	OnFailure func(from netip.Addr, user string, times int)

	mu sync.Mutex
	of map[failureKey]failure
}

type failureKey struct {
	from netip.Addr
	user string
}

type failure struct {
	count int
	last  time.Time
}

// ClientNetwork returns the network under which a client's failed sign-ins are counted. For IPv4 it is the
// address itself. For IPv6 it is the /64 prefix, because one customer controls the whole prefix.
func ClientNetwork(a netip.Addr) netip.Addr {
	if a = a.Unmap().WithZone(""); a.Is6() {
		p, _ := a.Prefix(64)
		a = p.Addr()
	}
	return a
}

func keyOf(from netip.Addr, user string) failureKey {
	return failureKey{ClientNetwork(from), strings.ToLower(shortName(user))}
}

func shortName(user string) string { return user[:min(len(user), maxNameBytes)] }

// Failed records a wrong password and returns how long to delay the response, measured from the request. The
// delay is 1 second at first and doubles with each consecutive failure, up to 16 seconds.
func (f *FailureTracker) Failed(from netip.Addr, user string, now time.Time) time.Duration {
	count := f.count(from, user, now)
	if f.OnFailure != nil {
		f.OnFailure(from, shortName(user), count)
	}
	return min(firstDelay<<min(count-1, 10), longDelay)
}

func (f *FailureTracker) count(from netip.Addr, user string, now time.Time) int {
	k := keyOf(from, user)
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.of == nil {
		f.of = map[failureKey]failure{}
	}
	x, known := f.of[k]
	if now.Sub(x.last) > failureLife {
		x.count = 0
	}
	if !known && len(f.of) >= maxFailures {
		f.makeRoom()
	}
	x.count, x.last = x.count+1, now
	f.of[k] = x
	return x.count
}

// makeRoom removes the oldest eighth of the entries. Removing one at a time would cost a full scan for each guess.
func (f *FailureTracker) makeRoom() {
	times := make([]time.Time, 0, len(f.of))
	for _, x := range f.of {
		times = append(times, x.last)
	}
	slices.SortFunc(times, time.Time.Compare)
	until := times[len(times)/8]
	for k, x := range f.of {
		if !x.last.After(until) {
			delete(f.of, k)
		}
	}
}

// Succeeded records a correct password: it resets the failure count for this client IP address and user.
func (f *FailureTracker) Succeeded(from netip.Addr, user string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.of, keyOf(from, user))
}

// How many passwords of one network are judged at a time: with one name, and with all.
const (
	turnsOfName    = 2
	turnsOfNetwork = 20
)

// A Limiter limits the number of concurrent password checks, including those whose response is
// being delayed after a wrong password. Without it, HTTP/2 would let one client make hundreds of
// guesses per second. It is safe for concurrent use, and the zero value is ready to use.
type Limiter struct {
	mu sync.Mutex
	of map[failureKey]*turn
}

type turn struct {
	slots chan struct{}
	users int
}

// Wait blocks until the client may check a password. The caller must call end when the check is
// done.
func (t *Limiter) Wait(ctx context.Context, from netip.Addr, user string) (end func(), err error) {
	one, err := t.wait(ctx, keyOf(from, user), turnsOfName)
	if err != nil {
		return nil, err
	}
	all, err := t.wait(ctx, keyOf(from, ""), turnsOfNetwork)
	if err != nil {
		one()
		return nil, err
	}
	return func() { all(); one() }, nil
}

func (t *Limiter) wait(ctx context.Context, k failureKey, slots int) (end func(), err error) {
	t.mu.Lock()
	if t.of == nil {
		t.of = map[failureKey]*turn{}
	}
	x := t.of[k]
	if x == nil {
		x = &turn{slots: make(chan struct{}, slots)}
		t.of[k] = x
	}
	x.users++
	t.mu.Unlock()
	leave := func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		if x.users--; x.users == 0 {
			delete(t.of, k)
		}
	}
	select {
	case x.slots <- struct{}{}:
		return func() { <-x.slots; leave() }, nil
	case <-ctx.Done():
		leave()
		return nil, context.Cause(ctx)
	}
}
