package timeline

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fxamacker/cbor/v2"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part/parttest"
	"posthouse/mesh"
	"posthouse/transport/link"
	"posthouse/transport/queue"
)

type testOffice struct {
	*parttest.Office
	*Service
	inbound atomic.Int64
	starts  uint64
	// others holds the running offices of the company by their ID.
	others *sync.Map
}

func start(o *parttest.Office) *testOffice {
	x := &testOffice{Office: o, others: new(sync.Map)}
	x.start()
	return x
}

func (o *testOffice) add(name string, isCandidate bool) *testOffice {
	x := &testOffice{Office: o.AddOffice(name, isCandidate), others: o.others}
	x.start()
	return x
}

func (o *testOffice) dial(_ context.Context, to mesh.NodeID, _ string, _ link.Class) (net.Conn, error) {
	other, ok := o.others.Load(to)
	if !ok {
		return nil, net.ErrClosed
	}
	client, server := net.Pipe()
	go other.(*Service).serveCopy(server, o.ID)
	return client, nil
}

func (o *testOffice) start() {
	o.starts++
	o.inbound.Store(0)
	starts := o.starts
	o.Service = New(o.Host(), Deps{
		RestartOf: func(mesh.NodeID) *apitypes.PlannedRestart { return nil },
		Starts:    func() uint64 { return starts }, FreeDiskBytes: func() int64 { return 5 << 30 },
		UserCounts: func() map[mesh.NodeID]int { return nil }, Queues: func() ([]queue.DestRow, error) { return nil, nil },
		Dial:   o.dial,
		Counts: func() apitypes.MailCounts { return apitypes.MailCounts{Inbound: o.inbound.Load()} },
		Links: func() (all []link.PeerInfo) {
			for _, m := range o.State.Members() {
				all = append(all, link.PeerInfo{ID: m.ID, Connected: true})
			}
			return all
		}})
	o.Start(o.Part())
	o.others.Store(o.ID, o.Service)
}

// inboundOf returns the inbound mail of an office during the given time until now.
func (o *testOffice) inboundOf(t *testing.T, office string, length time.Duration) (sum int64) {
	t.Helper()
	s, err := o.Statistics(t.Context(), apitypes.HistoryRequest{Office: office, Since: o.h.Now().Add(-length)})
	if err != nil {
		t.Fatal(err)
	}
	for _, x := range s.Intervals {
		sum += x.Inbound
	}
	return sum
}

func (o *testOffice) countRows(t *testing.T, prefix string) (n int) {
	t.Helper()
	if err := o.Rows.Scan(prefix, func(string, []byte) bool { n++; return true }); err != nil {
		t.Fatal(err)
	}
	return n
}

func TestCountsSurviveRestartsAtEveryResolution(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hq := start(parttest.NewOffice(t))
		defer hq.Stop()
		for range 3 { // within one minute
			time.Sleep(7 * time.Second)
			hq.inbound.Add(2)
			hq.Stop()
			hq.Disk.Close(t)
			hq.start()
		}
		hq.inbound.Add(1)
		time.Sleep(2 * time.Minute)
		for _, length := range []time.Duration{time.Hour, day, 7 * day, 30 * day, 365 * day} {
			if got := hq.inboundOf(t, "", length); got != 7 {
				t.Errorf("the last %v have %d messages", length, got)
			}
		}
	})
}

func TestANewCandidateLearnsALostOfficesPastFromAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hq := start(parttest.NewOffice(t))
		branch := hq.add("brno", false)
		defer hq.Stop()
		branch.inbound.Add(4)
		time.Sleep(3 * time.Minute)
		branch.Stop()
		branch.IsCutOff.Store(true)
		praha := hq.add("praha", true)
		defer praha.Stop()
		time.Sleep(2 * time.Minute)
		if got := praha.inboundOf(t, "brno", time.Hour); got != 4 {
			t.Errorf("praha knows %d of brno's messages", got)
		}
		branch.IsCutOff.Store(false)
		if response, _ := branch.request(t.Context(), hq.ID, copyRequest{Office: hq.ID}); len(response) > 0 {
			t.Error("a branch-only office read the history of another")
		}
	})
}

func TestOldRecordsExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hq := start(parttest.NewOffice(t))
		defer hq.Stop()
		hq.inbound.Add(1)
		time.Sleep(90 * time.Second)
		for _, c := range []struct {
			age           time.Duration
			minutes, year int64
		}{{day, 1, 1}, {3 * day, 0, 1}, {400 * day, 0, 0}} {
			hq.ClockOffset.Store(int64(c.age))
			time.Sleep(time.Minute)
			if err := hq.expire(t.Context()); err != nil {
				t.Fatal(err)
			}
			var stored [2]int64
			for i, r := range []resolution{minutes, hours} {
				if err := scan(hq.Rows, r.prefix, 0, endOfTime, func(_ int64, _ mesh.NodeID, x sample) { stored[i] += x[firstCount+1] }); err != nil {
					t.Fatal(err)
				}
			}
			if stored != [2]int64{c.minutes, c.year} {
				t.Errorf("after %v, the minutes and hours have %v messages", c.age, stored)
			}
		}
		if timeline, err := hq.Events(t.Context(), apitypes.HistoryRequest{Since: time.Unix(1, 0)}); err != nil || len(timeline.Incidents) > 0 {
			t.Errorf("the clock's jumps caused %+v, %v", timeline.Incidents, err)
		}
	})
}

func TestAFlappingLineFillsBoundedSpace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hq := start(parttest.NewOffice(t))
		defer hq.Stop()
		time.Sleep(time.Second)
		before := hq.countRows(t, periodPrefix)
		var b batch
		for i := range int64(maxPeriods + 50) {
			b.Periods = append(b.Periods, period{Start: time.Now().Unix() - 20_000 + i, End: time.Now().Unix() - 19_999 + i})
		}
		hq.remember(9, b.Periods)
		if err := hq.write(t.Context(), map[mesh.NodeID]batch{9: b}); err != nil {
			t.Fatal(err)
		}
		if err := hq.expire(t.Context()); err != nil || hq.countRows(t, periodPrefix) != before+maxPeriods ||
			hq.periodsOf(9)[0].Start != b.Periods[50].Start {
			t.Errorf("%d periods are stored: %v", hq.countRows(t, periodPrefix), err)
		}
	})
}

func TestIntervalsFollowTheCompanysCalendar(t *testing.T) {
	prague, err := time.LoadLocation("Europe/Prague")
	if err != nil {
		t.Fatal(err)
	}
	now := time.Date(2026, 10, 28, 15, 0, 0, 0, prague) // daylight saving time ended three days ago
	for length, layout := range map[time.Duration][2]string{30 * day: {"15:04", "00:00"}, 365 * day: {"Mon 15:04", "Mon 00:00"}} {
		starts := intervalStarts(now.Add(-length), now, stepFor(length))
		for _, at := range starts {
			if got := at.In(prague).Format(layout[0]); got != layout[1] || starts[0].After(now.Add(-length)) {
				t.Errorf("an interval of the last %v starts at %v", length, at.In(prague))
			}
		}
	}
}

func TestSampleHoldsEveryCount(t *testing.T) {
	if n := firstCount + len(countFields(new(apitypes.MailCounts))); n != sampleLen {
		t.Errorf("a sample has %d figures, but sampleLen is %d", n, sampleLen)
	}
}

func FuzzDecodeBatch(f *testing.F) {
	const since, now = 1_000_000, 1_000_200
	for _, b := range []batch{
		{Until: now, Periods: []period{{Start: 5, End: since + 9}, {Start: since + 9, End: now}}, Minutes: map[int64]sample{1_000_020: {1}}},
		{Until: 1 << 60, Periods: []period{{Start: since, End: 1 << 60, Peers: peers{7: 9}}, {Start: 9, End: 10}, {Start: now + 1, End: now + 2}},
			Minutes: map[int64]sample{60: {1}, 1_000_021: {1}, 1_000_080: {-1}}, Hours: map[int64]sample{3600 * 1000: {1}}},
	} {
		seed, err := cbor.Marshal(b)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, response []byte) {
		b, err := decodeBatch(response, since, now, func(id mesh.NodeID) bool { return id == 1 })
		if err != nil {
			return
		}
		for i, p := range b.Periods {
			if p.End > now || p.End < p.Start || len(p.Peers) > 1 || len(p.Drained) > 1 || i > 0 && p.Start < max(since, b.Periods[i-1].Start+1) {
				t.Errorf("accepted %+v", b.Periods)
			}
		}
		for _, r := range []resolution{minutes, hours} {
			for start, x := range b.samples(r) {
				if start < r.floor(since) || start > now || start%r.seconds != 0 || x.merge(nil)[peakQueued] < 0 {
					t.Errorf("accepted %v at %d", x, start)
				}
			}
		}
	})
}
