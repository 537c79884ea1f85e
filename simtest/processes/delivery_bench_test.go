package processes

import (
	"slices"
	"sync"
	"testing"
	"time"
)

// BenchmarkDeliveryBetweenOffices compares the rate at which mail reaches another office with that of the latest release.
// The two companies take turns, and the result is the ratio of the medians.
func BenchmarkDeliveryBetweenOffices(b *testing.B) {
	offices := []string{"hq", "plzen"}
	before := upWith(b, latestRelease(b).program(b), offices, "--random-ports", "--no-meetings")
	now := Up(b, offices...)
	rates := map[*Mesh][]float64{}
	for b.Loop() {
		for _, m := range slices.Repeat([]*Mesh{before, now, now, before}, 6) {
			rates[m] = append(rates[m], m.measureDeliveryRate())
		}
	}

	median := func(m *Mesh) float64 {
		slices.Sort(rates[m])
		return rates[m][len(rates[m])/2]
	}
	b.ReportMetric(median(before), "msg/s-release")
	b.ReportMetric(median(now)/median(before), "now/release")
}

// measureDeliveryRate returns the messages per second that eight sessions at hq deliver to plzen.
func (m *Mesh) measureDeliveryRate() float64 {
	const sessions, each = 8, 250
	to := m.User("plzen", 0).Address
	began := time.Now()
	var wg sync.WaitGroup
	for range sessions {
		wg.Go(func() {
			s, err := m.FromOutside("joe@example.net", "hq")
			if err != nil {
				m.tb.Error(err)
				return
			}
			defer s.Close()
			for range each {
				if err := s.Send("benchmark", to); err != nil {
					m.tb.Error(err)
					return
				}
			}
		})
	}
	wg.Wait()

	for {
		if s, err := m.Status("hq"); err != nil || s.QueuedMessages == 0 {
			return sessions * each / time.Since(began).Seconds()
		}
		time.Sleep(2 * time.Millisecond)
	}
}
