package simtest

import (
	"strings"
	"time"

	"posthouse/simtest/record"
)

// What the lines may carry besides the messages' bodies, in bytes.
const (
	headerCost    = 2000   // per message and line: its header, envelope and confirmations
	recipientCost = 300    // per recipient and line
	bookingCost   = 20_000 // an invitation, its response and the new busy times, with their copies
	useCost       = 20_000 // a feature's message, with its pages, receipts and copies
	userCost      = 5000   // per user, for the final backup and drill, and for each change of membership
	faultCost     = 50_000 // per fault and office: handshakes and elections
	// trafficFactor allows for detours through a third office, duplicated packets and interrupted transfers.
	trafficFactor = 3
)

// traffic returns what each office has sent and received so far, and the bytes on all lines.
func (w *World) traffic() (offices []record.Traffic, total int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, o := range w.Offices {
		offices = append(offices, record.Traffic{Office: o.Name, Sent: w.sent[o.Addr], Received: w.received[o.Addr]})
		total += w.sent[o.Addr]
	}
	return offices, total
}

// resetTraffic starts counting the traffic from zero.
func (w *World) resetTraffic() {
	w.mu.Lock()
	defer w.mu.Unlock()
	clear(w.sent)
	clear(w.received)
}

// neededBytes returns the bytes that the mail so far needs on all lines. A body crosses a line once for each office that gets
// it or a copy of it, however many recipients it has there.
func (w *World) neededBytes() (bytes int64) {
	l := w.ledger
	l.mu.Lock()
	defer l.mu.Unlock()
	type message struct {
		origin     string
		size       int
		recipients int
		homes      map[string]bool // the recipients' offices; a gateway counts as one
	}
	messages := map[string]*message{}
	for _, a := range l.attempts {
		if a.answer >= 300 {
			continue
		}
		m := messages[a.subject]
		if m == nil {
			m = &message{origin: userAddress(a.at, 1), size: a.size, homes: map[string]bool{}}
			messages[a.subject] = m
		}
		for _, r := range w.recipients(a.to) {
			if m.recipients++; !strings.HasSuffix(r, "@"+Domain) {
				r = outsideDomain
			}
			m.homes[firstUser(r)] = true
		}
	}
	for _, m := range messages {
		crossings := len(m.homes)
		if m.homes[m.origin] {
			crossings--
		}
		if w.hasReplicas {
			crossings += len(m.homes)
		}
		if w.company.Archive {
			crossings += archiveCopies
		}
		if w.company.Backups != "" { // the homes, and the origin's queue and archive
			crossings += len(m.homes) + 2
		}
		bytes += int64(crossings * (m.size + headerCost + m.recipients*recipientCost))
	}
	return bytes + int64(len(l.bookings)*bookingCost)
}

// checkTraffic checks that the lines have carried no more than the mail, the faults and the idle mesh explain. idleRate is in
// bytes per second on all lines.
func (x *player) checkTraffic(length time.Duration, idleRate float64) {
	w := x.w
	offices, total := w.traffic()
	w.keeper.Traffic(offices)
	users, faults, moves := 0, 0, 0
	for _, o := range w.Offices {
		users += w.company.Users(o.Name)
	}
	for kind, n := range x.r.Faults {
		switch kind {
		case EvMail, EvProbe, EvBook, EvFreeBusy, EvUse, EvHonest:
		case EvFailOver, EvAutoFailover, EvMoveBack, EvRestore, EvLoseDisk, EvDestroy, EvRevoke, EvJoin, EvPromote, EvHold:
			// Copies start afresh.
			moves, faults = moves+n, faults+n
		default:
			faults += n
		}
	}
	mail := w.neededBytes() + int64((x.r.Faults[EvUse]+x.r.Faults[EvHonest])*useCost)
	other := int64(idleRate*length.Seconds()) + int64((1+faults)*len(w.Offices)*faultCost+(1+moves)*users*userCost)
	limit := int64(trafficFactor+moves)*mail + 2*other
	w.note("the lines carried %d kB; the mail needs %d kB, and the limit is %d kB", total/1000, mail/1000, limit/1000)
	if w.checked(TrafficIsProportionate, 1); total > limit {
		w.violation(TrafficIsProportionate, "the lines carried %d kB for mail that needs %d kB (limit %d kB)", total/1000, mail/1000, limit/1000)
	}
}
