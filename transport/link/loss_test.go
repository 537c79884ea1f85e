package link

import (
	"testing"
	"time"
)

func farLine(loss float64) *line {
	return &line{rate: 20 * mbit, rtt: 150 * time.Millisecond, buffer: 400 * time.Millisecond, loss: loss}
}

// sendCounting returns the time and the bytes on the line per byte of data.
func (s *site) sendCounting(size int) (took time.Duration, cost float64) {
	before := s.carried()
	took = s.send(s.senders[0], Bulk, make([]byte, size))
	return took, float64(s.carried()-before) / float64(size)
}

// maxPlainCost allows for the headers of IP, UDP and QUIC, a handshake and 1% of retransmissions. Parity adds 0.14.
const maxPlainCost = 1.09

func TestRandomLossDoesNotSlowALongLine(t *testing.T) {
	for _, jitter := range []time.Duration{0, 10 * time.Millisecond} {
		l := farLine(0.01)
		l.jitter = jitter
		behindLine(t, l, 1, func(s *site) {
			if took, _ := s.sendCounting(5e6); took > 16*time.Second {
				t.Errorf("jitter of %v: 5 MB took %v; it takes 4 s without loss, and 40 s without repair", jitter, took)
			}
		})
	}
}

func TestParityIsSentOnlyWhereItHelps(t *testing.T) {
	for name, l := range map[string]*line{
		"no loss":          farLine(0),
		"our own overflow": {rate: 2 * mbit, rtt: 30 * time.Millisecond, buffer: 100 * time.Millisecond},
	} {
		behindLine(t, l, 1, func(s *site) {
			if _, cost := s.sendCounting(2e6); cost > maxPlainCost {
				t.Errorf("%s: the line carried %.3f times the data", name, cost)
			}
		})
	}
}
