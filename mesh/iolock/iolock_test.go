package iolock

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestVirtualTimePassesWhileOthersWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m Mutex
		var wg sync.WaitGroup
		began := time.Now()
		for range 3 {
			wg.Go(func() {
				m.Lock()
				defer m.Unlock()
				time.Sleep(time.Second)
			})
		}
		if wg.Wait(); time.Since(began) != 3*time.Second {
			t.Errorf("three turns of a second took %v", time.Since(began))
		}
	})
}
