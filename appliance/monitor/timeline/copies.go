package timeline

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/fxamacker/cbor/v2"

	"posthouse/appliance/core/task"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport/link"
)

// copyService answers one copyRequest with the batch that follows it, both in CBOR. Only candidates can read history.
// A peer.Call would keep a second connection open to every office, whose keep-alives cost more than the records.
const copyService = "history/1"

type copyRequest struct {
	Office mesh.NodeID `cbor:"1,keyasint"`
	Since  int64       `cbor:"2,keyasint"` // a Unix time
}

const (
	// copyDelay lets an office that has just connected finish its start.
	copyDelay    = 5 * time.Second
	copyInterval = time.Minute
	// secondHandInterval is how often the other candidates are asked about offices that cannot answer.
	secondHandInterval = 10 * time.Minute
	// batchSeconds and batchPeriods keep a batch near 100 KB.
	batchSeconds  = 7 * 24 * 3600
	batchPeriods  = 500
	maxBatchBytes = 2 << 20
	// copyTimeout is enough for a batch that gives way to other traffic on a slow line.
	copyTimeout = time.Minute
	// maxFigure keeps sums from overflowing.
	maxFigure = 1 << 40
)

func (s *Service) serveCopy(c net.Conn, caller mesh.NodeID) error {
	defer c.Close()
	if !s.h.Offices.IsCandidate(caller) {
		return fmt.Errorf("%v is not a master candidate", caller)
	}
	c.SetDeadline(time.Now().Add(copyTimeout))
	var q copyRequest
	if err := cbor.NewDecoder(io.LimitReader(c, 1<<10)).Decode(&q); err != nil {
		return err
	}
	b, err := s.batchAfter(q)
	if err != nil {
		return err
	}
	return cbor.NewEncoder(c).Encode(b)
}

// request asks an office for a batch. One that catches up is large, so it must not share the connection of the gossip.
func (s *Service) request(ctx context.Context, source mesh.NodeID, q copyRequest) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, copyTimeout)
	defer cancel()
	class := link.Control
	if s.h.Now().Sub(unix(q.Since)) > time.Hour {
		class = link.Copy
	}
	c, err := s.d.Dial(ctx, source, copyService, class)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { c.Close() })()
	if err := cbor.NewEncoder(c).Encode(q); err != nil {
		return nil, err
	}
	return io.ReadAll(io.LimitReader(c, maxBatchBytes))
}

// batchAfter returns an empty batch if nothing follows q.Since, as while the node is starting.
func (s *Service) batchAfter(q copyRequest) (batch, error) {
	s.mu.Lock()
	periods, until := s.periods[q.Office], s.completeUntil[q.Office]
	s.mu.Unlock()
	if len(periods) == 0 || q.Since > until {
		return batch{}, nil
	}
	since := max(q.Since, periods[0].Start)
	b := batch{Until: min(since+batchSeconds, until), Minutes: map[int64]sample{}, Hours: map[int64]sample{}}
	b.Periods = periods[max(countBefore(periods, since)-1, 0):countBefore(periods, max(since, b.Until)+1)]
	if len(b.Periods) > batchPeriods {
		b.Periods, b.Until = b.Periods[:batchPeriods], b.Periods[batchPeriods-1].Start
	}
	for _, r := range []resolution{minutes, hours} {
		if err := scan(s.h.Store.Rows(), r.prefix, r.floor(since), b.Until, func(start int64, office mesh.NodeID, x sample) {
			if office == q.Office {
				b.samples(r)[start] = x
			}
		}); err != nil {
			return b, err
		}
	}
	return b, nil
}

// copyAll fetches the other offices' new records at a candidate.
func (s *Service) copyAll(ctx context.Context) (time.Duration, error) {
	select {
	case <-time.After(copyDelay):
	case <-ctx.Done():
		return task.UntilWoken, nil
	}
	s.mu.Lock()
	isLoaded, until := s.periods != nil, maps.Clone(s.completeUntil)
	s.mu.Unlock()
	self := s.h.Offices.Self()
	if !isLoaded || !s.h.Offices.IsCandidate(self) {
		return copyInterval, nil
	}
	var candidates []mesh.NodeID
	if time.Since(s.askedCandidates) >= secondHandInterval {
		for _, m := range s.h.Company.State().Members() {
			if m.ID != self && m.Candidate() && s.h.Offices.IsOnline(m.ID) {
				candidates, s.askedCandidates = append(candidates, m.ID), time.Now()
			}
		}
	}
	var calls sync.WaitGroup
	offices := s.h.Company.State().Nodes()
	batches := make([]batch, len(offices))
	for i, office := range offices {
		sources := candidates
		if office.Member() && s.h.Offices.IsOnline(office.ID) {
			sources = []mesh.NodeID{office.ID}
		}
		until[office.ID] = max(until[office.ID], office.Admitted.Std().Add(-time.Minute).Unix())
		if office.ID != self {
			since := until[office.ID] // not in the goroutine, because the loop still writes to the map
			calls.Go(func() { batches[i] = s.fetch(ctx, office.ID, sources, since) })
		}
	}
	calls.Wait()
	return s.storeCopies(ctx, offices, batches, until), nil
}

// storeCopies stores the batch of each office that has news, and returns the delay until the next round.
func (s *Service) storeCopies(ctx context.Context, offices []*domain.Node, batches []batch, until map[mesh.NodeID]int64) time.Duration {
	next, recent := copyInterval-copyDelay, s.h.Now().Add(-5*copyInterval).Unix()
	// A routine round is one transaction. A batch that catches up is large, so it gets its own.
	routine := map[mesh.NodeID]batch{}
	for i, office := range offices {
		b := batches[i]
		if len(b.Periods) == 0 {
			continue
		}
		b.Periods = s.remember(office.ID, b.Periods)
		if until[office.ID] >= recent {
			routine[office.ID] = b
		} else if s.write(ctx, map[mesh.NodeID]batch{office.ID: b}) == nil && b.Until > until[office.ID] && b.Until < recent {
			next, s.askedCandidates = 0, time.Time{}
		}
	}
	_ = s.write(ctx, routine) // the store has its own alerts, and the next round repeats the requests
	return next
}

// fetch returns the most complete batch that the sources have. An office that is starting has none.
func (s *Service) fetch(ctx context.Context, office mesh.NodeID, sources []mesh.NodeID, since int64) (best batch) {
	now := s.h.Now()
	since = min(max(since, now.Add(-hours.keep).Unix()), now.Unix())
	for _, source := range sources {
		response, err := s.request(ctx, source, copyRequest{office, since})
		if err != nil || len(response) == 0 {
			continue
		}
		b, err := decodeBatch(response, since, now.Unix(), func(id mesh.NodeID) bool { _, ok := s.h.Company.State().Node(id); return ok })
		known := s.periodsOf(office)
		if i := countBefore(known, since); i > 0 && len(b.Periods) > 0 && b.Periods[0].Start < known[i-1].Start {
			b.Periods = b.Periods[1:] // it would rewrite the past
		}
		if err != nil {
			s.h.Log.Warn("cannot read an office's history", "peer", s.h.Company.State().NodeName(source), "err", err)
		} else if b.Until > best.Until && (b.Until > since || source == office) {
			best = b
		}
	}
	return best
}

// decodeBatch returns the plausible records of a response, which may come from a stolen office or one with a wrong clock. Such an office
// cannot change what is stored for the time before since, except for the hour and the period that contain it.
func decodeBatch(response []byte, since, now int64, isOffice func(mesh.NodeID) bool) (b batch, err error) {
	if err := cbor.Unmarshal(response, &b); err != nil {
		return batch{}, err
	}
	b.Until = min(max(b.Until, since), now)
	var periods []period
	for i, p := range b.Periods[:min(len(b.Periods), batchPeriods)] {
		isInOrder := len(periods) == 0 || p.Start > periods[len(periods)-1].Start
		if p.Start <= 0 || p.Start < since && i > 0 || p.Start > b.Until || p.End < p.Start || !isInOrder {
			continue
		}
		p.End, p.Users = min(p.End, now), min(max(p.Users, 0), 1<<24)
		p.Version = strings.ToValidUTF8(p.Version[:min(len(p.Version), 64)], "")
		maps.DeleteFunc(p.Peers, func(id mesh.NodeID, _ reach) bool { return !isOffice(id) })
		maps.DeleteFunc(p.Queued, func(id mesh.NodeID, n int) bool { return id != 0 && !isOffice(id) || n < 0 || n > 1<<24 })
		maps.DeleteFunc(p.Failovers, func(id mesh.NodeID, f failover) bool { return !isOffice(id) || f.At <= 0 || f.At > now+noticeSeconds })
		if p.Failovers != nil {
			p.Failovers = maps.Collect(maps.All(p.Failovers))
		}
		p.Restarts = boundRestarts(p.Restarts, isOffice)
		p.Drained = slices.Clone(slices.Compact(slices.Sorted(slices.Values(
			slices.DeleteFunc(p.Drained, func(id mesh.NodeID) bool { return !isOffice(id) })))))
		p.Peers, p.Queued = maps.Collect(maps.All(p.Peers)), maps.Collect(maps.All(p.Queued)) // releases the space of deleted entries
		periods = append(periods, p)
	}
	b.Periods = periods
	for _, r := range []resolution{minutes, hours} {
		maps.DeleteFunc(b.samples(r), func(start int64, x sample) bool {
			return start != r.floor(start) || start < r.floor(max(since, now-int64(r.keep.Seconds()))) || start > b.Until ||
				len(x) > 4*sampleLen || slices.ContainsFunc(x, func(v int64) bool { return v < 0 || v > maxFigure })
		})
	}
	return b, nil
}
