package processes

import (
	"slices"
	"sync"
	"testing"
	"time"
)

// BenchmarkDeliveryBetweenOffices compares the rate at which mail reaches another office with that of the latest release.
func BenchmarkDeliveryBetweenOffices(b *testing.B) {
	offices := []string{"hq", "plzen"}
	before := upWith(b, latestRelease(b).program(b), offices, "--random-ports", "--no-meetings")
	now := Up(b, offices...)
	compareDeliveryRates(b, before, now, 6, func(m *Mesh) float64 { return m.measureDeliveryRate(250) })
}

// compareDeliveryRates has two companies take two turns each in every round, and reports the ratio of their medians.
func compareDeliveryRates(b *testing.B, before, now *Mesh, rounds int, measure func(*Mesh) float64) {
	rates := map[*Mesh][]float64{}
	for b.Loop() {
		for _, m := range slices.Repeat([]*Mesh{before, now, now, before}, rounds) {
			rates[m] = append(rates[m], measure(m))
		}
	}

	median := func(m *Mesh) float64 {
		slices.Sort(rates[m])
		return rates[m][len(rates[m])/2]
	}
	b.ReportMetric(median(before), "msg/s-release")
	b.ReportMetric(median(now)/median(before), "now/release")
}

// measureDeliveryRate returns the messages per second that eight sessions at hq deliver to plzen, if each sends that many.
func (m *Mesh) measureDeliveryRate(each int) float64 {
	return m.measureDeliveryRateTo(m.User("plzen", 0).Address, each)
}

// measureDeliveryRateTo is measureDeliveryRate for any recipient at another office than hq.
func (m *Mesh) measureDeliveryRateTo(to string, each int) float64 {
	const sessions = 8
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
			return float64(sessions*each) / time.Since(began).Seconds()
		}
		time.Sleep(2 * time.Millisecond)
	}
}
