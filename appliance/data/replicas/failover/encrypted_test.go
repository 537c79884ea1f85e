package failover

import (
	"testing"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/diskstate"
)

func TestLockedOfficeIsFailedOverAndReturns(t *testing.T) {
	withCompany(t, "hq praha shop", func(c *company) {
		u := c.automate("shop")
		c.setOff("shop", true)
		c.expectText(c.alert(alerts.FailoverAvailable), "shop is unreachable")

		locked := diskstate.Record{UnlockingKey: "key", Request: diskstate.Request{At: time.Now()}}
		c.propose(diskstate.Records.For(u.Home.String()).Command(locked))
		if text := c.alert(alerts.FailoverAvailable); text != "" {
			t.Errorf("a locked office has a second alert: %s", text)
		}

		time.Sleep(testDelay - time.Minute)
		c.expectHome(u, "shop")
		time.Sleep(2 * time.Minute)
		c.expectHome(u, "hq")

		c.setOff("shop", false)
		time.Sleep(2 * watchInterval)
		c.expectText(c.alert(alerts.OfficeReturned), "shop is running again", "posthouse recover shop")
	})
}
