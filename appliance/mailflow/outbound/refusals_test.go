package outbound

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"posthouse/appliance/core/alerts"
)

// The replies follow the documentation of Microsoft, Google, Amazon and Postfix.
func TestOnlyARefusalOfTheRouteKeepsMailQueued(t *testing.T) {
	for _, c := range []struct{ verb, reply, outcome, advice string }{
		{"RCPT", "550 5.7.64 TenantAttribution", "deferred", "public address"},
		{".", "554 5.2.0 STOREDRV.Submission.Exception:SubmissionQuotaExceededException", "deferred", "sending limit"},
		{".", "554 5.2.2 mailbox full", "deferred", "Sent Items"},
		{".", "550 5.4.5 Daily user sending limit exceeded", "deferred", "sending limit"},
		{".", "554 Message rejected: Sending paused for this account", "deferred", "sending limit"},
		{"RCPT", "554 5.7.1 <joe@example.net>: Relay access denied", "deferred", "may relay"},
		{"MAIL", "530 5.7.0 Must issue a STARTTLS command first", "deferred", "may relay"},
		{"", "554 No service", "queued", "may relay"},
		{"RCPT", "550 5.1.1 User unknown", "failed", ""},
		{"RCPT", "554 5.2.2 mailbox full", "failed", ""},
		{"RCPT", "550 5.2.1 The account is disabled", "failed", ""},
		{".", "554 5.2.0 STOREDRV.Submission.Exception:SendAsDeniedException", "failed", ""},
		{".", "552 5.3.4 Message too big", "failed", ""},
	} {
		run(t, func(f *fixture) {
			f.script(c.verb, c.reply, c.reply)
			f.send("example.net", "failed") // without a smart host
			f.must(f.save(change{Domain: "default", Host: new("relay.test")}))
			f.script(c.verb, c.reply, c.reply)
			f.send("example.net", c.outcome)
			if c.advice != "" {
				f.expectAlert(c.reply, c.advice)
				f.script("")
				f.send("example.net", "relayed")
			}
			f.expectAlert()
		})
	}
}

func TestRouteThatFailsEveryMessageRaisesAnAlert(t *testing.T) {
	run(t, func(f *fixture) {
		const reply = "550 Nein"
		f.must(f.save(change{Domain: "default", Host: new("relay.test")}))
		f.script(".", reply, reply, "250 ok", reply, reply, reply)
		for _, outcome := range strings.Fields("failed failed relayed failed failed failed") {
			f.expectAlert()
			f.send("example.net", outcome)
		}
		count := 0
		f.Conditions(time.Now(), false, func(alerts.Condition) { count++ })
		if count != 1 {
			t.Errorf("%d alerts with an empty queue", count)
		}
		f.Sender = New(f.h, f.d) // a restart
		f.expectAlert("All recent messages", reply)
		f.send("example.net", "relayed")
		f.expectAlert()
	})
}

func TestRoutesToOneSmarthostShareThreeConnections(t *testing.T) {
	for _, c := range []struct {
		allowed, wantDials int64
		outcome            string
	}{{100, 3, "relayed"}, {1, 5, "relayed"}, {0, 6, "queued"}} { // the host has two addresses
		run(t, func(f *fixture) {
			var dials atomic.Int64
			f.office.Env.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
				time.Sleep(time.Second)
				if dials.Add(1) > c.allowed {
					return nil, net.ErrClosed
				}
				return f.dial(ctx, network, address)
			}
			f.must(f.save(change{Domain: "default", Host: new("relay.test")}))
			f.must(f.save(change{Domain: "d1.example", Host: new("relay.test")}))
			var sending sync.WaitGroup
			for i := range 40 {
				sending.Go(func() { f.send(fmt.Sprintf("d%d.example", i), c.outcome) })
			}
			sending.Wait()
			if dials.Load() != c.wantDials {
				t.Errorf("%+v: %d attempts to connect", c, dials.Load())
			}
		})
	}
}
