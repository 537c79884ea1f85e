package failover

import (
	"fmt"
	"testing"
	"time"

	"posthouse/appliance/data/replicas"
	"posthouse/mesh/domain"
)

// fillSettings uses up all values, including the reserve.
func (c *company) fillSettings() {
	for i := 0; c.state.ValueCount() < domain.MaxValues; i++ {
		c.propose(&domain.SetSettings{Values: map[string]string{fmt.Sprint("dkim.filler", i): "x"}})
	}
}

func TestFailoverWithoutRoomInTheSettings(t *testing.T) {
	withCompany(t, "hq plzen praha", func(c *company) {
		petr, gone := c.addUser("petr", "plzen"), c.addUser("gone", "plzen")
		c.propose(&domain.DeleteUser{User: gone.ID})
		c.turnOn()
		c.replicate(petr, "praha", time.Second)
		c.replicate(gone, "praha", time.Second)
		c.fillSettings()
		c.setOff("plzen", true)
		f, err := c.at("hq").failOver(c.ctx, failOverPlzen)
		c.must(err)
		c.expectHome(petr, "praha")
		c.expectText(f.NextSteps, "plzen could not be marked as lost")
		if replicas.IsLost(c.state, petr.Home) || c.state.ValueCount() != domain.MaxValues {
			c.t.Errorf("the settings have changed: %v", c.state.Settings().Values)
		}

		// Without its note, a deleted user would join the other office when restored.
		c.propose(&domain.RevokeNode{Node: petr.Home})
		time.Sleep(2 * placementInterval)
		c.fillSettings()
		f, err = c.at("hq").failOver(c.ctx, failOverPlzen)
		c.must(err)
		c.expectHome(gone, "plzen")
		c.expectText(f.NextSteps, "the mailboxes of deleted users were not failed over")
		c.propose(&domain.SetSettings{Values: map[string]string{"dkim.filler100": ""}})
		_, err = c.at("hq").failOver(c.ctx, failOverPlzen)
		c.must(err)
		c.expectHome(gone, "praha")
	})
}

func TestFailoverWithoutRoomInTheAttributes(t *testing.T) {
	withCompany(t, "hq plzen", func(c *company) {
		petr, eva := c.addUser("petr", "plzen"), c.addUser("eva", "plzen")
		c.turnOn()
		for u, prefix := range map[*domain.User]string{petr: "push.device.", eva: "unknown."} {
			attributes := map[string]string{}
			for i := range domain.MaxAttributes {
				attributes[fmt.Sprint(prefix, i)] = "x"
			}
			c.propose(&domain.UpdateUser{User: u.ID, Attributes: attributes})
			c.replicate(u, "hq", time.Second)
		}
		c.setOff("plzen", true)
		f, err := c.at("hq").failOver(c.ctx, failOverPlzen)
		c.must(err)
		c.expectHome(petr, "hq")
		c.expectText(f.NextSteps, "in the account petr@company.test, notifications were turned off")
		if u := c.user(petr); u.OwnNode() != petr.Home || len(u.Attributes) != domain.MaxAttributes {
			c.t.Errorf("the attributes are %v", u.Attributes)
		}
		c.expectHome(eva, "plzen") // nothing of hers may be removed
		c.expectText(f.Failed, "eva@company.test did not succeed", "32 attributes")
	})
}
