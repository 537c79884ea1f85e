package failover

import (
	"testing"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/mesh/domain"
)

func TestProtectionHasCachedTotals(t *testing.T) {
	withCompany(t, "hq plzen shop", func(c *company) {
		petr, eva := c.addUser("petr", "shop"), c.addUser("eva", "shop")
		shop := func() apitypes.OfficeProtection {
			t.Helper()
			p, err := c.at("hq").describeProtection(c.ctx)
			c.must(err)
			return p.Offices[2]
		}
		if got := shop(); got.Replicas != apitypes.ReplicasOff || got.Incomplete != 2 {
			t.Errorf("without replicas: %+v", got)
		}
		_, err := c.at("hq").change(c.ctx, apitypes.ReplicasChange{On: true})
		c.must(err)
		time.Sleep(time.Minute)
		c.replicate(petr, "plzen", 2*time.Second)
		want := apitypes.OfficeProtection{Office: "shop", Replicas: apitypes.ReplicasReplicating, Mailboxes: 1, LagSeconds: 2}
		if got := shop(); got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
		if c.replicate(eva, "plzen", 9*time.Second); shop() != want {
			t.Error("the offices were asked again at once")
		}
		if time.Sleep(3 * totalsAgePerOffice); shop().LagSeconds != 9 {
			t.Errorf("the totals were not updated: %+v", shop())
		}
		c.setOff("shop", true)
		if got := shop(); got.Replicas != apitypes.ReplicasHomeDown || got.Incomplete != 0 || time.Since(got.ReplicatedUntil) != 9*time.Second {
			t.Errorf("while the office is down: %+v", got)
		}
		if c.setOff("plzen", true); shop().Incomplete != 2 {
			t.Errorf("while its replicas are unreachable too: %+v", shop())
		}
	})
}

func TestVerifiedBackupsOfBranchAndUnreachableOffices(t *testing.T) {
	withCompany(t, "hq plzen shop", func(c *company) {
		at := time.Now().UTC()
		c.with(func() {
			c.hasBackups = true
			c.at("shop").backup = apitypes.OfficeBackup{To: "plzen", At: at}
			c.at("plzen").backup.Stored = []apitypes.StoredBackup{{Node: c.at("shop").node.ID, At: at}}
		})
		c.must(c.at("plzen").updateReport(c.ctx, func(r *report) { r.Drill = &apitypes.Drill{At: at, BackupFiles: 3} }))

		for _, isOff := range []bool{false, true} {
			c.setOff("shop", isOff)
			p, err := c.at("hq").describeProtection(c.ctx)
			c.must(err)
			if got := p.Offices[2]; !got.BackupCheckedAt.Equal(at) || got.BackupTo != "plzen" {
				t.Errorf("unreachable: %v; got %+v", isOff, got)
			}
		}
	})
}

func TestSummaryCountsQueuedAndQuarantinedMail(t *testing.T) {
	withCompany(t, "hq shop", func(c *company) {
		petr := c.addUser("petr", "shop")
		c.turnOn()
		c.replicate(petr, "hq", 0)
		c.expectText(c.status("shop").Summary, "no mail would be missing")

		c.with(func() { c.at("shop").waiting = apitypes.WaitingMail{Queued: 5, Quarantined: 2} })
		c.expectText(c.status("shop").Summary,
			"to hq with all stored mail. In its queue and quarantine, there is no second copy of 7 messages.")

		withoutCounts := apitypes.ReplicaStatus{Mailboxes: 1, State: apitypes.ReplicasReplicating}
		summary := c.at("hq").summarize(c.at("shop").node, &withoutCounts, protection{users: 1, offices: []string{"hq"}})
		c.expectText(summary, "with all stored mail. Its queue and quarantine have no replica, and their size is unknown.")
	})
}

func TestABackupIsUnknownOnlyWithoutItsKeeper(t *testing.T) {
	withCompany(t, "hq plzen shop", func(c *company) {
		c.with(func() { c.hasBackups = true })
		c.propose(&domain.SetSettings{Values: map[string]string{"backup.place": c.at("plzen").node.ID.String()}})

		for _, step := range []struct {
			off       string
			isUnknown bool
		}{{"shop", false}, {"plzen", true}} {
			c.setOff(step.off, true)
			p, err := c.at("hq").describeProtection(c.ctx)
			c.must(err)
			if got := p.Offices[2]; got.IsBackupUnknown != step.isUnknown || !got.BackupAt.IsZero() {
				t.Errorf("without %s: %+v", step.off, got)
			}
		}
	})
}
