package diskspace

import (
	"context"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part/parttest"
)

func TestForecast(t *testing.T) {
	week := []int64{14, 14, 14, 14, 14, 0, 0}
	for _, c := range []struct {
		name    string
		changes []int64
		trend   apitypes.DiskTrend
		days    int
	}{
		{"four days", []int64{10, 10, 10, 10}, apitypes.DiskMeasuring, 0},
		{"even growth", []int64{10, 10, 10, 10, 10}, apitypes.DiskGrowing, 100},
		{"an import and a deletion", []int64{10, 9000, 10, -5000, 10}, apitypes.DiskGrowing, 100},
		{"only an import", []int64{0, 0, 9000, 0, 0}, apitypes.DiskSteady, 0},
		{"an import over two days", []int64{0, 0, 0, 0, 4000, 5000, 0, 0, 0, 0}, apitypes.DiskSteady, 0},
		{"weekends", slices.Repeat(week, 4), apitypes.DiskGrowing, 100},
		{"shrinking", []int64{-1, -2, -3, -4, 5}, apitypes.DiskSteady, 0},
	} {
		used := []int64{50_000}
		for _, change := range c.changes {
			used = append(used, used[len(used)-1]+change)
		}
		if d := forecast(100_000, 1000, used); d.Trend != c.trend || d.DaysUntilFull != c.days {
			t.Errorf("%s: got %+v, want %s with %d days", c.name, d, c.trend, c.days)
		}
	}
	if d := forecast(100, 0, nil); d.Trend != apitypes.DiskFull {
		t.Errorf("without free space: %+v", d)
	}
}

// machine has a disk that fills by 24 bytes a day.
type machine struct {
	t     *testing.T
	began time.Time
	size  atomic.Int64 // of the disk
	*parttest.Office
}

func newMachine(t *testing.T, size int64) *machine {
	m := &machine{t: t, began: time.Now(), Office: parttest.NewOffice(t)}
	m.size.Store(size)
	return m
}

// run starts a Monitor, calls during, stops it and returns its forecast.
func (m *machine) run(during func()) apitypes.Disk {
	monitor := New(m.Host(), func() (int64, int64, error) {
		return m.size.Load(), m.size.Load() - int64(time.Since(m.began).Hours()), nil
	})
	ctx, cancel := context.WithCancel(m.t.Context())
	go monitor.run(ctx)
	during()
	synctest.Wait()
	cancel()
	synctest.Wait()
	d, err := monitor.describe()
	if err != nil {
		m.t.Fatal(err)
	}
	return d
}

func TestSamplesSurviveRestartsAndClockJumps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const year = int64(365 * 24 * time.Hour)
		m := newMachine(t, 100_000)
		var d apitypes.Disk
		for i := range 40 { // ten days
			m.ClockOffset.Add(map[int]int64{10: year, 20: -2 * year}[i])
			d = m.run(func() { time.Sleep(6 * time.Hour) })
		}
		if d.MeasuredDays < 9 || d.MeasuredDays > 11 || d.GrowthBytesPerDay != 24 {
			t.Errorf("after restarts: %+v", d)
		}
		d = m.run(func() {
			for range 40 {
				time.Sleep(24 * time.Hour)
				m.ClockOffset.Add(year)
			}
		})
		if d.MeasuredDays != maxDays || d.GrowthBytesPerDay != 24 {
			t.Errorf("after jumps while running: %+v", d)
		}
	})
}

func TestWarningTwoWeeksAhead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t, 30*24)
		expect := func(after time.Duration, want string) {
			time.Sleep(after)
			synctest.Wait()
			got := ""
			for _, c := range m.Alerts.Conditions() {
				got += c.Text
			}
			if got != want {
				t.Errorf("after %v: got %q, want %q", time.Since(m.began), got, want)
			}
		}
		m.run(func() {
			expect(15*24*time.Hour, "")
			expect(24*time.Hour, "At the current growth rate, the disk will be full in 14 days.")
			m.size.Add(2 * 24)
			expect(time.Hour, "At the current growth rate, the disk will be full in 16 days.")
			m.size.Add(1000)
			expect(time.Hour, "")
		})
	})
}

func TestStoredFormat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t, 1000)
		file := filepath.Join(m.Config.DataDir, "disk-usage.json")
		m.Env.Files.Write(file, []byte(`{"version":1,"sampled_at":"1999-12-31T12:00:00Z","used_bytes":[0,10,20,30,40,50]}`), 0o600)
		if d := m.run(func() {}); d.MeasuredDays != 5 || d.DaysUntilFull != 100 {
			t.Errorf("got %+v", d)
		}
		m.Env.Files.Write(file, []byte(`{"version":1,"used`), 0o600)
		m.run(func() {})
		if got, _ := m.Env.Files.Read(file); string(got) != `{"version":1,"sampled_at":"2000-01-01T00:00:00Z","used_bytes":[0]}` {
			t.Errorf("a damaged file was replaced with %s", got)
		}
	})
}
