package processes

import (
	"slices"
	"testing"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// waitUntilCopied waits until an office reports that all of its queue, which has count messages, has a second copy.
func (m *Mesh) waitUntilCopied(office string, count int) {
	m.tb.Helper()
	m.WaitFor("the waiting mail has a second copy", time.Minute, func() bool {
		own, err := api.OfficeReplicas.Call(m.tb.Context(), m.API(office))
		return err == nil && own.Waiting != nil && *own.Waiting == apitypes.WaitingMail{Protected: count}
	})
}

func (m *Mesh) queueOf(office string) []apitypes.QueueEntry {
	m.tb.Helper()
	entries, err := api.Queue.Call(m.tb.Context(), m.API(office))
	if err != nil {
		m.tb.Fatal(err)
	}
	return entries
}

// rollBack runs release 1.5 at an office, and waits until the company knows it.
func (m *Mesh) rollBack(t *testing.T, office string) {
	t.Helper()
	m.replace(office, program(t, "1.5"))
	m.bin = Binary(t)
	m.agree(time.Minute, "hq", "plzen")
	m.WaitFor(office+" has reported its rollback", time.Minute, m.hasOlderOffice)
}

func (m *Mesh) hasOlderOffice() bool {
	return m.alertText("plzen", alerts.SettingsIgnored) != "" || m.alertText("hq", alerts.SettingsIgnored) != ""
}

// plzen is the origin of mail for praha, and hq holds the copies.
func TestIntegrationCopiesOfWaitingMailAcrossARollback(t *testing.T) {
	program(t, "1.5") // builds it once, before the parallel tests
	for role, older := range map[string]string{"origin": "plzen", "holder": "hq"} {
		t.Run(role, func(t *testing.T) {
			t.Parallel()
			m := Up(t, three...)
			m.typed("hq", "", "replica", "on")
			m.typed("hq", "", "replica", "set", "plzen", "--to", "hq")
			m.typed("hq", "", "office", "set", "hq", "--auto-failover", "24h") // 1.5 ignores it, which raises an alert
			m.WaitFor("plzen has replicas at hq", time.Minute, func() bool {
				own, _ := api.OfficeReplicas.Call(t.Context(), m.API("plzen"))
				isIncomplete := func(r apitypes.OutgoingReplica) bool { return !r.IsComplete }
				return len(own.Outgoing) > 0 && !slices.ContainsFunc(own.Outgoing, isIncomplete)
			})

			m.Kill("praha")
			recipient := m.User("praha", 0)
			sender, err := m.Submit(m.User("plzen", 0), "plzen")
			if err != nil {
				t.Fatal(err)
			}
			subjects := []string{NewID(), NewID(), NewID()}
			for _, subject := range subjects {
				if err := sender.Send(subject, recipient.Address); err != nil {
					t.Fatal(err)
				}
			}
			sender.Close()
			m.waitUntilCopied("plzen", 3)

			// A deletion during the first rollback reaches hq after the update. One during the second does not.
			for remaining := 2; remaining > 0; remaining-- {
				m.rollBack(t, older)
				m.typed("plzen", "", "queue", "delete", m.queueOf("plzen")[0].ID, "--yes")
				if entries := m.queueOf("hq"); len(entries) > 0 {
					t.Fatalf("hq has queued its copies: %+v", entries)
				}
				if remaining == 1 {
					m.Kill("plzen")
				}
				if remaining > 1 || older == "hq" {
					m.replace(older, Binary(t))
				}
				if remaining > 1 {
					m.WaitFor(older+" has reported its update", time.Minute, func() bool { return !m.hasOlderOffice() })
					m.waitUntilCopied("plzen", remaining)
				}
			}

			m.Start("praha")
			m.agree(time.Minute, "hq", "praha")
			m.WaitFor("plzen is failed over", time.Minute, func() bool {
				return api.FailOver.Do(t.Context(), m.API("hq"), apitypes.FailoverRequest{Office: "plzen"}) == nil
			})
			m.WaitFor("the unconfirmed copies are on hold", time.Minute, func() bool {
				entries := m.queueOf("hq")
				return len(entries) == 2 && entries[0].Held != "" && entries[1].Held != "" && m.alertText("hq", alerts.MailHeld) != ""
			})

			m.typed("hq", "", "queue", "release", m.queueOf("hq")[1].ID)
			m.WaitFor("only the released message has arrived", time.Minute, func() bool {
				inbox, _ := m.Inbox(recipient)
				return slices.Equal(slices.DeleteFunc(inbox, func(s string) bool { return !slices.Contains(subjects, s) }), subjects[2:])
			})
		})
	}
}
