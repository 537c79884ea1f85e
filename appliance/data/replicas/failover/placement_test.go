package failover

import (
	"testing"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/data/replicas"
	"posthouse/mesh/domain"
)

func TestPlacementSpreadsReplicasOverCandidates(t *testing.T) {
	for offices, want := range map[string]string{
		"hq":                         "",
		"hq shop":                    "shop>hq",
		"hq plzen":                   "hq>plzen plzen>hq",
		"hq plzen praha":             "hq>plzen plzen>praha praha>hq",
		"hq plzen praha shop1 shop2": "hq>plzen plzen>praha praha>hq shop1>hq shop2>plzen",
	} {
		withCompany(t, offices, func(c *company) {
			c.turnOn()
			index, _ := c.state.Applied()
			c.expectPlaces(want)
			if now, _ := c.state.Applied(); now != index {
				c.t.Errorf("%s: %d more commands were proposed", offices, now-index)
			}
		})
	}
}

func TestTheOnlyCandidateIsToldThatItHasNoReplica(t *testing.T) {
	withCompany(t, "hq shop", func(c *company) {
		c.turnOn()
		c.expectText(c.status("hq").Summary, "The users at the office hq have no replica, because there is no other master candidate.")
		c.at("hq").expectAlerts("replica.unplaced")
	})
}

func TestPlacementChangesOnlyForAReason(t *testing.T) {
	const ring, displaced = "hq>plzen plzen>praha praha>hq", "hq>praha plzen>praha praha>hq"
	reportFull := func(c *company) {
		c.with(func() { c.at("hq").outgoing = []replicas.Outgoing{{Office: 2, State: replicas.NoRoom}} })
	}
	for name, test := range map[string]struct {
		change func(*company)
		want   string
	}{
		"a cut line":  {func(c *company) { c.setOff("plzen", true) }, ring},
		"revoked":     {func(c *company) { c.propose(&domain.RevokeNode{Node: 2}) }, "hq>praha praha>hq"},
		"branch-only": {func(c *company) { c.propose(&domain.UpdateNode{Node: 2, Voter: new(false)}) }, displaced},
		"no room":     {reportFull, displaced},
		"no room anywhere": {func(c *company) {
			c.with(func() { c.at("praha").freeBytes = 0 })
			reportFull(c)
		}, ring},
		"no room at a chosen place": {func(c *company) {
			_, err := c.at("hq").place(c.ctx, apitypes.ReplicaPlacement{Office: "hq", At: "plzen"})
			c.must(err)
			reportFull(c)
		}, ring},
		"failed over": {func(c *company) {
			c.setOff("plzen", true)
			_, err := c.at("hq").failOver(c.ctx, apitypes.FailoverRequest{Office: "plzen"})
			c.must(err)
			c.expectPlaces(displaced)
			c.setOff("plzen", false)
			if time.Sleep(2 * placementInterval); replicas.IsLost(c.state, 2) {
				c.t.Error("the office has returned, but still counts as lost")
			}
		}, displaced},
	} {
		t.Run(name, func(t *testing.T) {
			withCompany(t, "hq plzen praha", func(c *company) {
				c.turnOn()
				test.change(c)
				c.expectPlaces(test.want)
			})
		})
	}
}

func TestAnOfficeStaysLostIfTheMasterNoticesTheOutageLate(t *testing.T) {
	withCompany(t, "hq plzen praha", func(c *company) {
		c.turnOn()
		c.with(func() { c.at("hq").hasMissedOutage = true })
		c.setOff("plzen", true)
		_, err := c.at("praha").failOver(c.ctx, apitypes.FailoverRequest{Office: "plzen"})
		c.must(err)
		if time.Sleep(2 * placementInterval); !replicas.IsLost(c.state, 2) {
			t.Error("the office counts as having returned")
		}
	})
}

func TestPlacementWaitsForRoom(t *testing.T) {
	withCompany(t, "hq plzen", func(c *company) {
		c.with(func() { c.at("hq").mailBytes, c.at("plzen").freeBytes = 100<<20, 346<<20 })
		c.turnOn()
		c.expectPlaces("plzen>hq")
		c.at("hq").expectAlerts("replica.unplaced")
		_, err := c.at("hq").place(c.ctx, apitypes.ReplicaPlacement{Office: "hq", At: "plzen"})
		c.expectText(err, "need 125 MB, but the office plzen has room for only 80 MB")
		c.with(func() { c.at("plzen").freeBytes = 400 << 20 })
		c.expectPlaces("hq>plzen plzen>hq")
	})
}

func TestTurningOffRemovesThePlacement(t *testing.T) {
	withCompany(t, "hq plzen", func(c *company) {
		c.addUser("petr", "plzen")
		c.turnOn()
		c.setOff("plzen", true)
		q, err := c.at("hq").confirmChange(c.ctx, apitypes.ReplicasChange{})
		c.must(err)
		c.expectText(q.Lines, "plzen is unreachable, and the replicas may be the only current copy")
		_, err = c.at("hq").change(c.ctx, apitypes.ReplicasChange{})
		c.must(err)
		if values := c.state.Settings().Values; len(values) != 1 || values["firststeps.aside.replicas"] == "" {
			c.t.Errorf("the settings have %v, want only the mark that replicas were declined", values)
		}
	})
}

func TestStoredSettingsFormat(t *testing.T) {
	withCompany(t, "hq plzen", func(c *company) {
		c.turnOn()
		_, err := c.at("hq").place(c.ctx, apitypes.ReplicaPlacement{Office: "plzen", At: "hq"})
		c.must(err)
		c.setOff("plzen", true)
		_, err = c.at("hq").failOver(c.ctx, failOverPlzen)
		c.must(err)
		c.expectText(c.state.Settings().Values, "map[replica.0000000000000001:0000000000000002 replica.0000000000000002:0000000000000001 chosen "+
			"replica.lost.0000000000000002:yes replicas:on]")
	})
}

func TestPlacementAvoidsAnOfficeThatWouldRefuseTheReplicas(t *testing.T) {
	withCompany(t, "hq plzen praha", func(c *company) {
		c.turnOn()
		c.with(func() {
			c.at("hq").mailBytes, c.at("praha").freeBytes = 100<<20, 300<<20
			c.at("hq").outgoing = []replicas.Outgoing{{Office: 2, State: replicas.NoRoom}}
		})
		c.expectPlaces("hq>plzen plzen>praha praha>hq")
	})
}
