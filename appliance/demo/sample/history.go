package sample

import (
	"encoding/json"
	"math/rand/v2"
	"os"
	"path/filepath"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/demo"
	"posthouse/appliance/monitor/timeline"
)

// writeHistory gives the offices an invented week that ends now.
func writeHistory(s *demo.State, now time.Time) error {
	text, err := json.Marshal(inventHistory(s, now))
	for _, n := range s.Nodes {
		if err == nil {
			err = os.WriteFile(filepath.Join(n.DataDir, timeline.SampleFile), text, 0o600)
		}
	}
	return err
}

func inventHistory(s *demo.State, now time.Time) timeline.SampleHistory {
	h := timeline.SampleHistory{Since: now.Add(-7 * 24 * time.Hour).Truncate(time.Hour), Until: now, Hours: map[string][]apitypes.Interval{}}
	for i, x := range []struct {
		ago, length time.Duration
		cause       apitypes.OutageCause
		delayed     int
	}{
		{125 * time.Hour, 4 * time.Minute, apitypes.CauseShutdown, 1},
		{70 * time.Hour, 95 * time.Minute, apitypes.CausePower, 23},
		{9 * time.Hour, 38 * time.Minute, apitypes.CauseLine, 8},
	} {
		start := now.Add(-x.ago).Truncate(time.Minute)
		h.Outages = append(h.Outages, apitypes.Incident{Kind: apitypes.IncidentOutage, Office: s.Nodes[i%len(s.Nodes)].Name, Start: start,
			End: start.Add(x.length), Cause: x.cause, DelayedMessages: x.delayed})
	}
	random := rand.New(rand.NewPCG(1, 1))
	for _, n := range s.Nodes {
		for start := h.Since; start.Add(time.Hour).Before(now); start = start.Add(time.Hour) {
			hour := apitypes.Interval{Start: start, MailCounts: inventCounts(random, start)}
			for _, x := range h.Outages {
				if x.Office == n.Name && x.Start.Before(start.Add(time.Hour)) && x.End.After(start) {
					hour.Queued = int64(x.DelayedMessages)
				}
			}
			h.Hours[n.Name] = append(h.Hours[n.Name], hour)
		}
	}
	return h
}

// inventCounts returns one office's mail in an hour, which is busy during working hours.
func inventCounts(random *rand.Rand, start time.Time) apitypes.MailCounts {
	level := int64(1)
	isWeekend := start.Weekday() == time.Saturday || start.Weekday() == time.Sunday
	if !isWeekend && start.Hour() >= 8 && start.Hour() < 17 {
		level = 10
	}
	around := func(mean int64) int64 { return mean/2 + random.Int64N(mean+1) }
	c := apitypes.MailCounts{Internal: around(2 * level), Inbound: around(2*level + 2), Outbound: around(level), Spam: around(3),
		Rejected: around(1)}
	c.Delivered = c.Internal + c.Inbound + c.Outbound
	c.DeliveryMillis = c.Delivered * around(300)
	return c
}
