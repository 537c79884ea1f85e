package audit

import (
	"fmt"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"testing"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part/parttest"
	"posthouse/mailstore/journal"
	"posthouse/mailstore/log"
	"posthouse/mailstore/rows"
	"posthouse/mesh/identity"
)

// BenchmarkSearchMillion searches a store on disk for the oldest of a million entries. It reports by how much the memory that
// the Go runtime holds has grown at its peak.
func BenchmarkSearchMillion(b *testing.B) {
	hq := prepare(b, parttest.NewOffice(b))
	var options journal.Options
	options.Log.FS, options.Log.Dir, options.View.Dir = log.Disk{}, filepath.Join(b.TempDir(), "log"), filepath.Join(b.TempDir(), "view")
	open := func() *journal.Journal {
		j, err := journal.Open(b.Context(), options)
		must(b, err)
		hq.Rows = rows.New(j, time.Now)
		must(b, j.Start(b.Context()))
		return j
	}
	j := open()
	began := time.Now().AddDate(-1, 0, 0).UnixMilli()
	for n := int64(0); n < 1_000_000; {
		entries := make([]entry, batchRows)
		for i := range entries {
			entries[i] = entry{Time: began + n*30_000, Office: hq.ID, ID: identity.NewID(), Actor: "anna", From: "203.0.113.7",
				Text: fmt.Sprintf("Changed the name of user%d@company.test", n), Details: []string{"name: Anna Smith → Anna Miller"}}
			n++
		}
		must(b, hq.store(b.Context(), entries, nil))
	}
	j.Close() // the buffers of the bulk load would raise the garbage collector's target
	j = open()
	defer j.Close()
	held := func() int64 {
		samples := []metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
		metrics.Read(samples)
		return int64(samples[0].Value.Uint64() - samples[1].Value.Uint64())
	}
	defer debug.SetGCPercent(debug.SetGCPercent(100))
	runtime.GC()
	debug.FreeOSMemory()
	before, peak, done := held(), make(chan int64), make(chan struct{})
	go func() {
		for most := before; ; most = max(most, held()) {
			select {
			case <-time.After(5 * time.Millisecond):
			case <-done:
				peak <- most
				return
			}
		}
	}()
	for b.Loop() {
		if list := hq.find(apitypes.AuditSearch{Words: "user0@"}); len(list.Entries) != 1 {
			b.Errorf("found %d entries", len(list.Entries))
		}
	}
	close(done)
	extra := float64(<-peak-before) / 1e6
	b.Logf("%d MB before the search, %v for it", before/1e6, b.Elapsed())
	if b.ReportMetric(extra, "extra-MB"); extra >= 100 {
		b.Errorf("the search took %.0f MB", extra)
	}
}
