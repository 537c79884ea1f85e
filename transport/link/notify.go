package link

import (
	"context"
	"net/netip"
	"sync"

	"posthouse/mesh"
)

// maxUnknown limits the unknown keys that wait to be reported. Further ones are dropped; a node that matters will
// retry.
const maxUnknown = 16

// notifier runs the callbacks on one goroutine. Its queue is bounded by the number of peers, because a later event
// about a peer replaces an earlier one.
type notifier struct {
	signal chan struct{}

	mu          sync.Mutex
	order       []mesh.NodeID // peers with a waiting event, oldest first
	events      map[mesh.NodeID]Event
	unknownKeys []mesh.KeyHash
	learned     map[mesh.NodeID]netip.AddrPort
	watchers    []*watcher
}

type watcher struct {
	f     func(Event)
	first []Event // delivered before any others; guarded by notifier.mu
	gone  bool
}

func (n *notifier) wake() {
	select {
	case n.signal <- struct{}{}:
	default:
	}
}

func (n *notifier) event(ev Event) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if _, waits := n.events[ev.Peer]; !waits {
		n.order = append(n.order, ev.Peer)
	}
	if n.events == nil {
		n.events = map[mesh.NodeID]Event{}
	}
	n.events[ev.Peer] = ev
	n.wake()
}

func (n *notifier) unknown(key mesh.KeyHash) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, k := range n.unknownKeys {
		if k == key {
			return
		}
	}
	if len(n.unknownKeys) < maxUnknown {
		n.unknownKeys = append(n.unknownKeys, key)
		n.wake()
	}
}

func (n *notifier) met(id mesh.NodeID, addr netip.AddrPort) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.learned == nil {
		n.learned = map[mesh.NodeID]netip.AddrPort{}
	}
	n.learned[id] = addr
	n.wake()
}

func (n *notifier) watch(f func(Event), first []Event) (stop func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	w := &watcher{f: f, first: first}
	n.watchers = append(n.watchers, w)
	n.wake()
	return func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		w.gone = true
		for i, x := range n.watchers {
			if x == w {
				n.watchers = append(n.watchers[:i:i], n.watchers[i+1:]...)
				return
			}
		}
	}
}

func (n *notifier) run(ctx context.Context, deps Deps) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-n.signal:
		}
		n.mu.Lock()
		var calls []func()
		tell := func(w *watcher, ev Event) {
			calls = append(calls, func() {
				n.mu.Lock()
				gone := w.gone
				n.mu.Unlock()
				if !gone {
					w.f(ev)
				}
			})
		}
		for _, w := range n.watchers {
			for _, ev := range w.first {
				tell(w, ev)
			}
			w.first = nil
		}
		for _, id := range n.order {
			for _, w := range n.watchers {
				tell(w, n.events[id])
			}
		}
		for id, addr := range n.learned {
			if deps.Learned != nil {
				calls = append(calls, func() { deps.Learned(id, addr) })
			}
		}
		for _, key := range n.unknownKeys {
			if deps.Unknown != nil {
				calls = append(calls, func() { deps.Unknown(key) })
			}
		}
		n.order, n.events, n.learned, n.unknownKeys = nil, nil, nil, nil
		n.mu.Unlock()
		for _, call := range calls {
			call()
		}
	}
}
