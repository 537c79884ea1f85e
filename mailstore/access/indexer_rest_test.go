package access

import (
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/mailstore"
)

func TestTheIndexerRestsLongerAfterLargeMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := &Indexer{workStart: time.Now(), due: time.Now().Add(maxDelay)}
		for size, want := range map[int64]time.Duration{4 << 10: 40 * time.Millisecond, 5 << 20: 840 * time.Millisecond} {
			time.Sleep(workSlice)
			for range 4 {
				x.enqueue(mailstore.Stored{Size: size})
			}
			start := time.Now()
			if x.pause(t.Context()); time.Since(start) != want {
				t.Errorf("rested %v after four messages of %d bytes, want %v", time.Since(start), size, want)
			}
		}
	})
}

func TestALargeBacklogYieldsOnlyToArrivingMail(t *testing.T) {
	if runtime.GOMAXPROCS(0) == 1 {
		t.Skip("the indexer never takes the only core")
	}
	synctest.Test(t, func(t *testing.T) {
		x := &Indexer{workStart: time.Now(), due: time.Now().Add(maxDelay), backlog: maxWaiting}
		for arrivals, want := range []time.Duration{0, restPerArrival} {
			time.Sleep(workSlice)
			x.arrived.Store(int64(arrivals))
			start := time.Now()
			x.pause(t.Context())
			if rested := time.Since(start); rested != want {
				t.Errorf("rested %v after %d messages, want %v", rested, arrivals, want)
			}
		}
	})
}
