package failover

import (
	"testing"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/data/replicas"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

const testDelay = 10 * time.Minute

// automate gives an office a user with a replica at hq, and automatic failover.
func (c *company) automate(office string) *domain.User {
	c.t.Helper()
	u := c.addUser("user-of-"+office, office)
	c.replicate(u, "hq", 0)
	c.turnOn()
	_, err := c.at("hq").setAutomatic(c.ctx, apitypes.AutoFailoverChange{Office: office, Delay: "10 min"})
	c.must(err)
	time.Sleep(5 * time.Minute)
	return u
}

// alert returns the text and the next step of an alert at the master, or "".
func (c *company) alert(name string) (text string) {
	c.at("hq").conditions(time.Now(), func(a alerts.Condition) {
		if a.Name == name {
			text += a.Text + " " + a.NextStep
		}
	})
	return text
}

func TestAutomaticFailoverWaitsForAnUnbrokenOutage(t *testing.T) {
	withCompany(t, "hq praha shop", func(c *company) {
		u := c.automate("shop")
		other := c.addUser("manual", "praha")
		c.replicate(other, "hq", 0)
		c.setOff("praha", true)

		c.setOff("shop", true)
		time.Sleep(testDelay - time.Minute)
		c.setOff("shop", false)
		time.Sleep(time.Minute)
		c.setOff("shop", true)
		time.Sleep(testDelay - time.Second)
		c.expectHome(u, "shop")
		newcomer := c.addUser("newcomer", "shop")

		time.Sleep(15 * time.Second)
		c.expectHome(u, "hq")
		c.expectHome(newcomer, "shop")
		c.expectHome(other, "praha")
		c.expectText(c.alert(alerts.FailedOver), "failed over to hq automatically", "from shop.company.test", "posthouse recover shop")
	})
}

func TestAnOfficeThatKeepsRestartingIsReported(t *testing.T) {
	withCompany(t, "hq praha shop", func(c *company) {
		u := c.automate("shop")
		for minute := 2; minute <= 20; minute += 2 {
			c.setOff("shop", true)
			time.Sleep(100 * time.Second)
			c.setOff("shop", false)
			time.Sleep(19 * time.Second)
			if text := c.alert(alerts.FailoverBlocked); (text != "") != (minute > 10) {
				t.Fatalf("after %d minutes, the alert is %q", minute, text)
			}
		}
		c.expectHome(u, "shop")
		c.expectText(c.alert(alerts.FailoverBlocked), "keeps returning briefly", "switch it off")

		time.Sleep(stableTime)
		if text := c.alert(alerts.FailoverBlocked); text != "" {
			t.Errorf("the alert outlasts the restarts: %s", text)
		}
	})
}

func TestAFailoverEndsTheAlertAboutRelapses(t *testing.T) {
	withCompany(t, "hq praha shop", func(c *company) {
		u := c.automate("shop")
		for range 2 {
			c.setOff("shop", true)
			time.Sleep(20 * time.Second)
			c.setOff("shop", false)
			time.Sleep(20 * time.Second)
		}
		c.setOff("shop", true)
		time.Sleep(testDelay - time.Second)
		c.addUser("newcomer", "shop") // who has no replica, and stays
		time.Sleep(time.Minute)
		c.expectHome(u, "hq")

		c.setOff("shop", false)
		time.Sleep(2 * watchInterval)
		c.expectText(c.alert(alerts.FailedOver), "failed over to hq automatically")
		if text := c.alert(alerts.FailoverBlocked); text != "" {
			t.Errorf("after the failover: %s", text)
		}
	})
}

func TestAutomaticFailoverNamesItsObstacle(t *testing.T) {
	edit := func(c *company, change func(shop, hq *office)) { c.with(func() { change(c.at("shop"), c.at("hq")) }) }
	for want, prepare := range map[string]func(*company){
		"updated or restarted": func(c *company) { c.isRestarting.Store(true) },
		"Two machines":         func(c *company) { c.hasTwin.Store(true) },
		"Internet connection":  func(c *company) { c.isLineDown.Store(true) },
		"known to be current":  func(c *company) { edit(c, func(shop, _ *office) { shop.outgoing[0].Lag = time.Hour }) },
		"complete replica":     func(c *company) { edit(c, func(_, hq *office) { hq.stored[0].IsComplete = false }) },
		"have diverged":        func(c *company) { edit(c, func(_, hq *office) { hq.stored[0].IsDiverged = true }) },
		"hq is full":           func(c *company) { edit(c, func(_, hq *office) { hq.freeBytes = 0 }) },
		"no master":            func(c *company) { edit(c, func(_, _ *office) { c.hasNoQuorum = true }) },
	} {
		t.Run(want, func(t *testing.T) {
			withCompany(t, "hq praha shop", func(c *company) {
				u := c.automate("shop")
				prepare(c)
				time.Sleep(time.Minute)
				c.setOff("shop", true)
				time.Sleep(2 * testDelay)
				c.expectHome(u, "shop")
				if want != "no master" { // which has its own alert
					c.expectText(c.alert(alerts.FailoverBlocked), want, "posthouse recover shop")
				}
			})
		})
	}
}

func TestAMasterThatMissedTheLastReportAsksTheOthers(t *testing.T) {
	withCompany(t, "hq praha shop", func(c *company) {
		u := c.automate("shop")
		shop := c.at("shop")
		c.with(func() {
			c.at("hq").outdated = map[mesh.NodeID][]byte{shop.node.ID: shop.published}
			shop.outgoing[0].Lag = time.Hour
		})
		time.Sleep(time.Minute)

		c.setOff("shop", true)
		time.Sleep(2 * testDelay)
		c.expectHome(u, "shop")
		c.expectText(c.alert(alerts.FailoverBlocked), "known to be current")
	})
}

func TestABacklogFromBeforeAStartIsNotCurrent(t *testing.T) {
	withCompany(t, "hq praha shop", func(c *company) {
		u := c.addUser("user", "shop")
		c.replicate(u, "hq", time.Second)
		c.turnOn()
		_, err := c.at("hq").setAutomatic(c.ctx, apitypes.AutoFailoverChange{Office: "shop", Delay: "10 min"})
		c.must(err)

		for _, want := range []bool{false, true} {
			time.Sleep(90 * time.Second)
			if got := c.at("hq").reportOf(u.Home).AreCurrent; got != want {
				t.Errorf("the replicas count as current: %v, want %v", got, want)
			}
		}
	})
}

func TestOfficesMayReconnectAfterTheMastersLineHasFailed(t *testing.T) {
	withCompany(t, "hq praha shop", func(c *company) {
		u := c.automate("shop")
		c.isLineDown.Store(true)
		c.setOff("shop", true)
		time.Sleep(2 * testDelay)
		c.isLineDown.Store(false)
		time.Sleep(reconnectTime - 10*time.Second)
		c.expectHome(u, "shop")
		time.Sleep(20 * time.Second)
		c.expectHome(u, "hq")
	})
}

func TestASecondAutomaticFailoverNeedsAnAcknowledgment(t *testing.T) {
	withCompany(t, "hq praha shop shop2", func(c *company) {
		first := c.automate("shop")
		second := c.automate("shop2")
		c.setOff("shop", true)
		time.Sleep(time.Minute)
		c.setOff("shop2", true)
		time.Sleep(2 * testDelay)
		c.expectHome(first, "hq")
		c.expectHome(second, "shop2")
		c.expectText(c.alert(alerts.FailoverBlocked), "failover of shop has not been acknowledged")

		c.must(c.at("praha").AcknowledgeAutomatic(c.ctx))
		time.Sleep(time.Minute)
		c.expectHome(second, "hq")

		c.setOff("shop2", false)
		c.propose(&domain.SetHome{User: second.ID, Home: second.Home, IfVersion: c.user(second).HomeVersion})
		time.Sleep(time.Minute)
		if text := c.alert(alerts.FailedOver); text != "" {
			t.Errorf("the alert outlasts the users' return: %s", text)
		}
	})
}

func TestAnInterruptedAutomaticFailoverContinuesAtOnce(t *testing.T) {
	withCompany(t, "hq praha shop", func(c *company) {
		u := c.automate("shop")
		c.setOff("shop", true)
		c.propose(lastAutomatic.Command(u.Home.String()))
		c.propose(replicas.LostKey(u.Home).Command("yes"))
		time.Sleep(2 * watchInterval)
		c.expectHome(u, "hq")
	})
}

func TestAdviceOnAutomaticFailover(t *testing.T) {
	withCompany(t, "hq praha brno shop shop-online", func(c *company) {
		set := func(office, delay string) (apitypes.AutoFailover, error) {
			return c.at("hq").setAutomatic(c.ctx, apitypes.AutoFailoverChange{Office: office, Delay: delay})
		}
		_, err := set("shop", "10m")
		c.expectCode(err, "replica.off")
		c.turnOn()
		for _, delay := range []string{"", "0", "30s", "90s", "25h", "-5m", "soon"} {
			_, err := set("shop", delay)
			c.expectCode(err, "failover.delay")
		}

		place := replicas.PlacementOf(c.state, c.at("praha").node.ID).Office
		c.must(c.at("praha").updateReport(c.ctx, func(r *report) { r.Near = []mesh.NodeID{place} }))
		for office, want := range map[string]string{"praha": "same network", "shop-online": "from outside", "shop": "mistaken failover"} {
			choice, err := set(office, "1h")
			c.must(err)
			c.expectText(choice.Advice, want)
			if choice.IsRecommended != (office != "shop") || choice.DelaySeconds != 3600 {
				t.Errorf("the choice is %+v", choice)
			}
		}

		_, err = set("shop", "off")
		c.must(err)
	})

	withCompany(t, "hq praha", func(c *company) {
		c.turnOn()
		all, err := c.at("hq").listAutomatic(c.ctx)
		c.must(err)
		c.expectText(all[0].Advice, "three master candidates")
	})
}
