package meshhealth

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/fxamacker/cbor/v2"

	"posthouse/mesh"
	"posthouse/mesh/panics"
)

// service sends a report and closes the stream. There is no request.
const service = "health/1"

const (
	// bytesPerSecond is the long-term limit for all fetches, in both directions together: 2.4 kbit/s.
	bytesPerSecond = 300
	// A fetch is assumed to cost fetchBytes, for the packets of a stream and the fixed part of a report, and linkBytes per office.
	fetchBytes, linkBytes = 700, 16
	// burstRounds is how often all offices can be asked in a row, which a new page and a change in the mesh need.
	burstRounds = 3
	// minAge is how long a report is used if nothing changes. The office whose page is open is asked that often.
	minAge = 15 * time.Second
	// settleTime is how long after a change all offices have noticed it and found other routes. They are asked again then.
	settleTime = 15 * time.Second
	// maxWait is how long a request waits for the fetches that it has started. Later reports serve the next request.
	maxWait = 500 * time.Millisecond
	// fetchTimeout allows for a line that is full of mail.
	fetchTimeout = 10 * time.Second
)

// cached is what this office knows about another one.
type cached struct {
	report  report
	askedAt time.Time
}

type fetch struct {
	office mesh.Member
	done   chan<- struct{} // has room for a value
}

// collect returns the latest report of each office that has one, after fetching those that are due. focus is the
// office to prefer, or 0.
func (m *Monitor) collect(ctx context.Context, focus mesh.NodeID) (map[mesh.NodeID]report, error) {
	own, err := m.measure(ctx)
	if err != nil {
		return nil, err
	}
	self := m.h.Offices.Self()
	if m.h.Offices.IsCandidate(self) {
		m.refresh(ctx, m.takeDue(own, focus))
	}
	reports := map[mesh.NodeID]report{}
	m.mu.Lock()
	defer m.mu.Unlock()
	for id, c := range m.offices {
		reports[id] = c.report
	}
	reports[self] = own
	return reports, nil
}

// takeDue returns the offices to ask now, and charges them to the budget. Routine fetches take turns and leave the burst untouched.
func (m *Monitor) takeDue(own report, focus mesh.NodeID) (due []mesh.Member) {
	view, now := m.h.Offices.View(), time.Now()
	routes := ""
	for _, x := range view.Members {
		routes += own.describeLink(view, x).Route + " "
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.routes != "" && routes != m.routes {
		m.changedAt = now
	}
	m.routes = routes
	outdatedBefore := m.changedAt
	if settled := m.changedAt.Add(settleTime); now.After(settled) {
		outdatedBefore = settled
	}
	maps.DeleteFunc(m.offices, func(id mesh.NodeID, _ *cached) bool { _, ok := view.Member(id); return !ok })
	others := slices.DeleteFunc(slices.Clone(view.Members), func(x mesh.Member) bool {
		if m.offices[x.ID] == nil {
			m.offices[x.ID] = new(cached)
		}
		return x.ID == view.Self || !isOnline(x)
	})
	cost := fetchCost(view)
	round := cost * time.Duration(len(others))
	slices.SortStableFunc(others, func(a, b mesh.Member) int { return m.offices[a.ID].askedAt.Compare(m.offices[b.ID].askedAt) })
	if m.paidUntil.Before(now) {
		m.paidUntil = now
	}
	for _, x := range others {
		c, debt := m.offices[x.ID], m.paidUntil.Sub(now)
		age := now.Sub(c.askedAt)
		isUrgent := c.askedAt.Before(outdatedBefore) || age > minAge+2*round || x.ID == focus && age >= minAge
		if isUrgent && debt < burstRounds*round || age >= minAge && debt < cost {
			due, c.askedAt, m.paidUntil = append(due, x), now, m.paidUntil.Add(cost)
		}
	}
	return due
}

// fetchCost returns the share of the budget that one fetch uses.
func fetchCost(view *mesh.View) time.Duration {
	return time.Duration(fetchBytes+linkBytes*len(view.Members)) * time.Second / bytesPerSecond
}

// isCurrent reports whether an office's report is evidence of the present: the office is online and has not missed its turn.
func (m *Monitor) isCurrent(view *mesh.View, x mesh.Member, r report) bool {
	round := fetchCost(view) * time.Duration(len(view.Members))
	return x.ID == view.Self || isOnline(x) && m.h.Now().Sub(r.asOf) < time.Minute+2*round
}

// refresh has the reports of the offices fetched, and waits briefly for them.
func (m *Monitor) refresh(ctx context.Context, offices []mesh.Member) {
	// The fetches are paid for, so they start even if the caller has left.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), maxWait)
	defer cancel()
	done := make(chan struct{}, len(offices))
	for _, x := range offices {
		select {
		case m.fetches <- fetch{x, done}:
		case <-ctx.Done():
		}
	}
	for range offices {
		select {
		case <-done:
		case <-ctx.Done():
		}
	}
}

// runFetches performs the fetches, which can outlast the request that started them.
func (m *Monitor) runFetches(ctx context.Context) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	for {
		select {
		case <-ctx.Done():
			return nil
		case f := <-m.fetches:
			wg.Go(func() {
				defer func() { f.done <- struct{}{} }()
				if err := panics.Catch(m.h.Log, "health report", func() error { return m.update(ctx, f.office) }); err != nil {
					m.h.Log.Debug("cannot fetch an office's health report", "peer", f.office.Name, "err", err)
				}
			})
		}
	}
}

// update replaces an office's cached report. The previous one stays after an error.
func (m *Monitor) update(ctx context.Context, x mesh.Member) error {
	r, err := m.download(ctx, x.ID)
	m.mu.Lock()
	defer m.mu.Unlock()
	if c := m.offices[x.ID]; c != nil && err == nil { // c is nil if the office has been removed
		r.asOf = m.h.Now()
		c.report = r
	}
	return err
}

func (m *Monitor) download(ctx context.Context, office mesh.NodeID) (report, error) {
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	c, err := m.d.Dial(ctx, office, service)
	if err != nil {
		return report{}, err
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { c.Close() })()
	data, err := io.ReadAll(io.LimitReader(c, maxReportBytes+1))
	if err != nil {
		return report{}, err
	}
	return decodeReport(data)
}

// serve sends this office's report to a master candidate.
func (m *Monitor) serve(ctx context.Context, c net.Conn, caller mesh.NodeID) error {
	defer c.Close()
	if !m.h.Offices.IsCandidate(caller) {
		return fmt.Errorf("%v is not a master candidate", caller)
	}
	r, err := m.measure(ctx)
	if err != nil {
		return err
	}
	c.SetDeadline(time.Now().Add(fetchTimeout))
	return cbor.NewEncoder(c).Encode(r)
}
