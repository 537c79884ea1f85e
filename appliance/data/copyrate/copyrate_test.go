package copyrate

import (
	"fmt"
	"maps"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/part/parttest"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

func TestParseRate(t *testing.T) {
	for want, texts := range map[int64][]string{
		0:         {"", "0", "none", "Off"},
		1_000_000: {"1Mbit", "1 Mbit/s", "1mbps", "1MBit", "1M", "1Mb/s", "1000k", "125kB/s", "125 kbyte", "0.001Gbit", "1000000bit"},
		1_500_000: {"1.5Mbit", "1,5 Mbit/s"},
		8 << 20:   {"1MiB/s"},
		100_000:   {"100kbit"},
		-1:        {"fast", "1000000", "-1Mbit", "1,000k", "1e9bit", "99kbit", "0Mbit", "1Mbit/h", "99999999999999999999G", "1 M bit"},
	} {
		for _, text := range texts {
			if got, err := parseRate(text); (err != nil) != (want < 0) || err == nil && got != want {
				t.Errorf("parseRate(%q) = %d, %v; want %d", text, got, err, want)
			}
		}
	}
}

func TestParseHours(t *testing.T) {
	for text, want := range map[string]string{
		"7-18": "07:00-18:00", "22:30 – 6": "22:30-06:00", "18-24": "18:00-24:00", "7-18 Europe/London": "07:00-18:00 Europe/London",
		"": "", "always": "", "0-24": "", "7": "error", "7-7": "error", "7-25": "error", "24-3": "error", "7:60-9": "error",
		"7-18 Mars": "error", "7-18 Local": "error",
	} {
		if h, err := parseHours(text); (err != nil) != (want == "error") || err == nil && h.String() != want {
			t.Errorf("parseHours(%q) = %q, %v; want %q", text, h, err, want)
		}
	}
}

// The console submits the values that it has shown.
func FuzzShownValuesParse(f *testing.F) {
	f.Add("1.2345678Mbit", "22:30-6")
	f.Fuzz(func(t *testing.T, rateText, hoursText string) {
		if rate, err := parseRate(rateText); err == nil && rate > 0 {
			if again, err := parseRate(apitypes.FormatBitRate(rate)); again != rate {
				t.Errorf("the rate %d became %d: %v", rate, again, err)
			}
		}
		if h, err := parseHours(hoursText); err == nil {
			if again, err := parseHours(h.String()); again.String() != h.String() {
				t.Errorf("the hours %q became %q: %v", h, again, err)
			}
		}
	})
}

func change(t *testing.T, at *parttest.Office, name string, rate, hours *string) {
	t.Helper()
	office, _ := at.State.NodeByName(name)
	if err := Change(t.Context(), at.Host().Company, office, rate, hours); err != nil {
		t.Fatal(err)
	}
}

// A bubble's time begins at midnight UTC, which is 1:00 in Prague and 19:00 in New York.
func TestLimitsFollowTheirHours(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hq := parttest.NewOffice(t)
		plzen, boston := hq.AddOffice("plzen", false), hq.AddOffice("boston", false)
		hq.Apply(&domain.SetSettings{Values: map[string]string{part.TimeZoneSetting.Name: "Europe/Prague"}})
		var applied atomic.Value
		hq.Start(Part(hq.Host(), func(rates map[mesh.NodeID]int64) { applied.Store(rates) }))
		expectAfter := func(d time.Duration, want map[mesh.NodeID]int64) {
			t.Helper()
			time.Sleep(d)
			if synctest.Wait(); !maps.Equal(applied.Load().(map[mesh.NodeID]int64), want) {
				t.Errorf("at %v, the limits are %v, want %v", time.Now().UTC(), applied.Load(), want)
			}
		}
		change(t, hq, "plzen", new("8Mbit"), new("22-1:30"))
		change(t, hq, "boston", new("16Mbit"), new("7-20 America/New_York"))
		expectAfter(30*time.Minute-time.Second, map[mesh.NodeID]int64{plzen.ID: 1e6, boston.ID: 2e6})
		if got := Between(hq.Host().Company, boston.ID, plzen.ID); got != 8e6 {
			t.Errorf("the limit between the two is %d", got)
		}
		expectAfter(time.Second, map[mesh.NodeID]int64{boston.ID: 2e6})
		expectAfter(30*time.Minute, nil)
		change(t, hq, "plzen", nil, new("always"))
		expectAfter(0, map[mesh.NodeID]int64{plzen.ID: 1e6})
		change(t, hq, "plzen", new("none"), nil)
		expectAfter(0, nil)
		if got := hq.Audit(); len(got) != 4 || got[0] != "Set the copy limit of the office plzen to 8 Mbit/s, 22:00-01:30" {
			t.Errorf("the audit log has %q", got)
		}
	})
}

func TestReplacementInheritsTheLimit(t *testing.T) {
	hq := parttest.NewOffice(t)
	lost := hq.AddOffice("plzen", false)
	change(t, hq, "plzen", new("1Mbit"), new("7-18"))
	if got, want := hq.State.Settings().Values["copy-limits"], `{"plzen":{"bps":1000000,"hours":"07:00-18:00"}}`; got != want {
		t.Errorf("stored %s, want %s", got, want)
	}
	hq.Apply(&domain.RevokeNode{Node: lost.ID})
	change(t, hq, "hq", new("2Mbit"), nil)
	plzen := hq.AddOffice("plzen", false)
	if all := Describe(hq.Host().Company); len(all) != 2 || all[plzen.ID] == nil {
		t.Errorf("the limits are %v", all)
	}
	office, _ := hq.State.Node(plzen.ID)
	if err := Change(t.Context(), plzen.Host().Company, office, new("none"), nil); err == nil {
		t.Error("a branch-only office removed its limit")
	}
}

func TestFormerOfficesMakeRoom(t *testing.T) {
	hq := parttest.NewOffice(t)
	for i := range 90 {
		name := fmt.Sprint(strings.Repeat("x", 20), i)
		office := hq.AddOffice(name, false)
		if change(t, hq, name, new("1.5Mbit"), new("7-18 America/Los_Angeles")); i < 60 {
			hq.Apply(&domain.RevokeNode{Node: office.ID})
		}
	}
	if got := len(Describe(hq.Host().Company)); got != 30 {
		t.Errorf("%d offices have a limit, want 30", got)
	}
}

func TestMeterFollowsTheRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m Meter
		copyAt := func(bytesPerSecond int64, seconds int) {
			t.Helper()
			m.Resume()
			for range seconds {
				time.Sleep(time.Second)
				m.Add(bytesPerSecond)
			}
			if got := m.BytesPerSecond(); got != bytesPerSecond {
				t.Errorf("measured %d, want %d", got, bytesPerSecond)
			}
		}
		copyAt(1000, 5)
		copyAt(50, 120)
		time.Sleep(time.Hour)
		copyAt(7000, 5)
	})
}
