package failover

import (
	"testing"
	"time"

	"posthouse/appliance/core/apitypes"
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
