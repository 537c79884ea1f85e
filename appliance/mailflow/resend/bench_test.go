package resend

import (
	"context"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"posthouse/mailstore/journal"
	"posthouse/mailstore/kv"
	"posthouse/mailstore/log"
	"posthouse/transport"
)

// BenchmarkPin accepts and relays 4 KiB messages one at a time on a real disk, with replicas off and on
// in turn, and reports the medians of the on/off ratios. It has no SMTP and no network, so a node's ratios are lower.
func BenchmarkPin(b *testing.B) {
	const rounds, messages = 101, 100
	w, dir := newWorld(b), b.TempDir()
	o := w.hq
	j, err := journal.Open(context.Background(),
		journal.Options{Log: log.Options{Dir: filepath.Join(dir, "log")}, View: kv.Options{Dir: filepath.Join(dir, "view")}})
	w.must(err)
	defer j.Close()
	o.startOn(j)
	defer o.stop()
	units := []string{"accept-ratio", "cpu-ratio", "sync-ratio", "log-bytes-ratio"}
	counters := func() []float64 {
		var usage syscall.Rusage
		w.must(syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
		return []float64{float64(time.Since(o.s.started)), float64(usage.Utime.Nano() + usage.Stime.Nano()), float64(j.Stats().Syncs),
			float64(j.Stats().Bytes)}
	}
	measure := func(isOff bool) []float64 {
		o.isOff.Store(isOff)
		before := counters()
		for range messages {
			o.accept(transport.Envelope{}, "benchmark", eva)
		}
		accepted := counters()[0]
		for queued, _ := o.Queue.List(); len(queued) > 0; queued, _ = o.Queue.List() {
			time.Sleep(time.Millisecond)
		}
		w.must(j.View().Flush(context.Background()))
		after := counters()
		after[0] = accepted
		for k := range after {
			after[k] -= before[k]
		}
		return after
	}
	ratios := make([][]float64, len(units))
	for range rounds * b.N {
		off, on := measure(true), measure(false)
		for k := range units {
			ratios[k] = append(ratios[k], on[k]/off[k])
		}
	}
	for k, unit := range units {
		slices.Sort(ratios[k])
		b.ReportMetric(ratios[k][len(ratios[k])/2], unit)
	}
}
