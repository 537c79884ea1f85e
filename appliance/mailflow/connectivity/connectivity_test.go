package connectivity

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/transport/smtpout"
)

var errDead = errors.New("no connection")

// One dead host raises no alert. If no host is reachable, there is an alert until one responds.
func TestThreeUnreachableDomainsRaiseAnAlert(t *testing.T) {
	at := time.Date(2026, 12, 17, 14, 20, 0, 0, time.Local)
	noDNS := fmt.Errorf("look up: %w", smtpout.ErrNoDNS)
	type attempt struct {
		smarthost, domain string
		err               error
	}
	failed := func(domains ...string) (out []attempt) {
		for _, d := range domains {
			out = append(out, attempt{"", d, errDead})
		}
		return out
	}
	answered := []attempt{{"", "d", nil}}
	for _, tc := range []struct {
		name     string
		attempts []attempt
		want     string
	}{
		{"nothing was tried", nil, ""},
		{"one dead domain, again and again", failed("a", "a", "a", "b"), ""},
		{"three domains in a row", failed("a", "b", "a", "c"),
			"No external mail server has been reachable since 14:20: outgoing mail is queued."},
		{"a host answers between them", slices.Concat(failed("a", "b"), answered, failed("c")), ""},
		{"a host answers after them", slices.Concat(failed("a", "b", "c"), answered), ""},
		{"no DNS server", []attempt{{"", "a", noDNS}}, "No DNS server has responded since 14:20: outgoing mail is queued."},
		{"the smarthost", []attempt{{"smart.test", "a", errDead}},
			"The smart host smart.test has been unreachable since 14:20: outgoing mail is queued."},
	} {
		t.Run(tc.name, func(t *testing.T) {
			var l Monitor
			for i, a := range tc.attempts {
				l.RecordAttempt(at.Add(time.Duration(i)*time.Minute), a.smarthost, a.domain, a.err)
			}
			c, ok := l.Condition(at.Add(time.Hour), "")
			if ok != (tc.want != "") || c.Text != tc.want {
				t.Errorf("%v %q, want %q", ok, c.Text, tc.want)
			}
		})
	}
}

// One dead domain does not count as an outage, because a domain that accepted mail earlier still responds.
func TestTheLineIsDownWhileNoServerResponds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l Monitor
		var mu sync.Mutex
		cut, asked := false, 0
		reach := func(ctx context.Context, domain string) {
			mu.Lock()
			no, slow := cut || domain == "dead.test", cut
			asked++
			mu.Unlock()
			if slow {
				<-ctx.Done()
			}
			if no {
				l.RecordAttempt(time.Now(), "", domain, errDead)
				return
			}
			l.RecordAttempt(time.Now(), "", domain, nil)
		}
		ctx, cancel := context.WithCancel(t.Context())
		changes := 0
		done := make(chan struct{})
		go func() { defer close(done); l.Watch(ctx, reach, func() { changes++ }) }()
		after := func(d time.Duration, down bool, times int) {
			t.Helper()
			time.Sleep(d)
			synctest.Wait()
			if l.IsDown() != down || changes != times {
				t.Errorf("down %v after %d changes, want %v after %d", l.IsDown(), changes, down, times)
			}
		}
		l.RecordAttempt(time.Now(), "", "good.test", nil)
		l.RecordAttempt(time.Now(), "", "dead.test", errDead)
		after(time.Hour, false, 0)
		if asked == 0 || asked > 4 {
			t.Errorf("asked %d times for one dead domain", asked)
		}
		mu.Lock()
		cut = true
		mu.Unlock()
		l.RecordAttempt(time.Now(), "", "dead.test", errDead)
		after(45*time.Second, false, 0) // one round
		after(2*time.Minute, true, 1)
		if c, ok := l.Condition(time.Now(), "praha"); !ok || !strings.HasSuffix(c.Text, ": praha is sending this office's outgoing mail.") {
			t.Errorf("got %+v", c)
		}
		mu.Lock()
		cut = false
		mu.Unlock()
		after(time.Minute, false, 2)
		cancel()
		<-done
	})
}
