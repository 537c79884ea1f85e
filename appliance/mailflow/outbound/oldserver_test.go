package outbound

import (
	"testing"
	"time"

	"posthouse/appliance/core/part/parttest"
	"posthouse/appliance/mailflow/routing"
)

func (f *fixture) setOldServer(host string) {
	d, _ := f.state.LocalDomain(parttest.Domain)
	f.must(routing.UnknownTo.For(d.ID.String()).Set(f.t.Context(), f.h.Company, host))
}

func TestOldServersRefusalKeepsMailQueuedAndRaisesAnAlert(t *testing.T) {
	for _, c := range []struct{ verb, reply, outcome string }{
		{"", "554 No service", "queued"},
		{"MAIL", "550 5.1.1 User unknown", "deferred"},
		{"RCPT", "554 5.7.1 Access denied", "deferred"},
		{"RCPT", "552 5.2.2 Mailbox full", "deferred"},
		{"RCPT", "550 User unknown", "failed"},
		{"RCPT", "550 5.2.1 The account is disabled", "failed"},
		{"MAIL", "552 5.3.4 Message too big", "failed"},
		{".", "554 5.7.1 Spam", "failed"},
	} {
		run(t, func(f *fixture) {
			f.setOldServer("untrusted.test")
			message := newEnvelope("eva@example.net")
			f.script(c.verb, c.reply, c.reply)
			f.attempt(message, parttest.Domain, c.outcome)

			if c.outcome != "failed" {
				f.expectAlert("old server untrusted.test", c.reply)
				f.script("")
				f.attempt(message, parttest.Domain, "relayed")
			}
			f.expectAlert()
		})
	}
}

func TestOldServersDeferralRaisesAnAlertOnceItLasts(t *testing.T) {
	run(t, func(f *fixture) {
		const reply = "454 4.7.1 Relay access denied"
		f.setOldServer("other.test")
		message := newEnvelope("eva@example.net")
		f.script("RCPT", reply, reply)
		f.attempt(message, parttest.Domain, "deferred")
		f.expectAlert()

		time.Sleep(15 * time.Minute)
		f.attempt(message, parttest.Domain, "deferred")
		f.send(parttest.Domain, "relayed")
		f.expectAlert(reply)

		f.setOldServer("")
		f.expectAlert()
	})
}
