package simtest

import (
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/apitypes"
)

// loss records that an office lost data, or may have, because its disk was destroyed or rolled back or the node was
// revoked. The invariants exempt what that node held.
type loss struct {
	o       *Office
	image   time.Time // time of the restored image; zero if everything was lost
	at      time.Time
	held    time.Time       // when the restored office put its outgoing mail on hold, if that is known
	emptied time.Time       // when its queues were last seen empty
	kept    map[string]bool // subjects that are in the restored INBOX

	// isRecovered is set if the office returns with all that it had at copiedUpTo; see exposure.go.
	isRecovered bool
	copiedUpTo  time.Time
}

// noteLoss records a loss. kept holds the subjects that the office's INBOX still has.
func (l *Ledger) noteLoss(o *Office, image time.Time, kept map[string]bool) {
	l.noteOfficeLost(o, image, kept)
	l.expectRenewal(o)
}

// expectRenewal forgets the UIDs that an office's INBOX has shown, and demands a higher UIDVALIDITY.
func (l *Ledger) expectRenewal(o *Office) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.views, viewKey{o.Name, o.Name}) // UIDs are assigned afresh
	delete(l.uids, o.Name)
	l.renewed[o.Name] = true
	delete(l.shown, o.Name)
}

// awaitRenewal lets a restored office keep its UIDVALIDITY, or raise it at any time, until done is called.
func (l *Ledger) awaitRenewal(o *Office) (done func()) {
	set := func(isAwaited bool) {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.mayRenew[o.Name] = isAwaited
	}
	set(true)
	return func() { set(false) }
}

// allowSameValidity withdraws the demand of noteLoss for a higher UIDVALIDITY.
func (l *Ledger) allowSameValidity(o *Office) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.renewed[o.Name] = false
}

// noteHeld records that a restored office has just noticed it, and has put its outgoing mail on hold.
func (l *Ledger) noteHeld(office string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := range l.losses {
		if l.losses[i].o.Name == office {
			l.losses[i].held = time.Now()
		}
	}
}

// noteOfficeLost is like noteLoss for an office whose mailboxes are no longer read.
func (l *Ledger) noteOfficeLost(o *Office, image time.Time, kept map[string]bool) {
	l.w.defers(o.Name) // mail queued for it is rerouted
	l.mu.Lock()
	defer l.mu.Unlock()
	l.losses = append(l.losses, loss{o: o, image: image, at: time.Now(), emptied: time.Unix(0, o.emptySince.Load()), kept: kept})
}

// mayHaveForgotten reports whether the office may have lost its record of what it sent at a time.
func (x loss) mayHaveForgotten(at time.Time) bool {
	if x.isRecovered {
		return at.After(x.copiedUpTo) && !at.After(x.at)
	}
	return !at.Before(x.image)
}

// restoredGateway reports whether a gateway was restored from an old image.
func (l *Ledger) restoredGateway() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.ContainsFunc(l.losses, func(x loss) bool { return x.o.gateway && !x.image.IsZero() })
}

// lostSince reports whether an office lost all or part of its disk after t. The caller holds l.mu.
func (l *Ledger) lostSince(o *Office, t time.Time) bool {
	for _, x := range l.losses {
		if x.o == o && !t.After(x.at) {
			return true
		}
	}
	return false
}

// excused reports whether an accepted message may have no outcome for a recipient, because a node that may have held it
// or the delivered copy lost data. The caller holds l.mu.
func (l *Ledger) excused(a *attempt, r string) bool {
	o, outside := l.w.Office(a.at), !strings.HasSuffix(r, "@"+Domain)
	if outside && l.isSafeAtGateway(a, r) {
		return false
	}
	isCopied := o.hadCopied(a.after) && !strings.HasPrefix(r, "refuse") // its report may be newer than the replica
	if o.lost.Load() && !isCopied && a.when.UnixNano() > o.emptySince.Load()-int64(time.Second) {
		return true
	}
	for _, x := range l.losses {
		if x.isRecovered {
			if l.mayHaveHeldAlone(x, a, r) {
				return true
			}
			continue
		}
		if outside && (x.o == o || x.o.gateway) && a.when.Before(x.held) { // held for an administrator's decision
			return true
		}
		if a.when.After(x.at) {
			continue
		}
		held := x.emptied // later mail may have been queued there
		if held.Before(x.image) {
			held = x.image
		}
		user, failover := x.o.Name+"@"+Domain, l.lastFailover(r, x.o)
		switch {
		case failover == nil && r == user && !x.kept[a.subject]: // the delivered copy was lost
			return true
		case failover != nil && x.o == o && a.after.After(failover.asOf): // accepted too recently to be in the replica
			return true
		case x.o == o && isCopied:
		case x.o == o && a.after.After(held.Add(-time.Second)): // a queue shows a message only once it is synced
			return true
		case outside && (x.o == o || x.o.gateway) && !x.image.IsZero(): // held for an administrator's decision
			return true
		case outside && x.o.gateway: // in the gateway's custody
			return true
		case outside && a.from == user: // the delivery report was lost
			return true
		}
	}
	return false
}

// waiting returns the number of recipients queued at a node.
func waiting(s apitypes.Status) int {
	n := s.QueuedExternal + s.QueuedOnHold
	for _, m := range s.Members {
		n += m.QueuedRecipients
	}
	return n
}

// noteEmptyQueues records the current time if the office's queues are empty.
func (o *Office) noteEmptyQueues(s apitypes.Status) {
	if len(s.Members) == 0 { // the node is still starting and does not know its queues
		return
	}
	if waiting(s) == 0 && !o.lost.Load() && !o.apart.Load() { // a revoked node does not list its queues for other offices
		o.emptySince.Store(time.Now().UnixNano())
	}
}
