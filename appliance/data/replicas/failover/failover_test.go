package failover

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/data/replicas"
	"posthouse/mesh/domain"
)

var failOverPlzen = apitypes.FailoverRequest{Office: "plzen"}

func TestFailoverUsesTheMostCurrentCompleteReplica(t *testing.T) {
	withCompany(t, "hq plzen praha shop", func(c *company) {
		hq := c.at("hq")
		anna, petr, eva, room := c.addUser("anna", "plzen"), c.addUser("petr", "plzen"), c.addUser("eva", "plzen"), c.addUser("room", "plzen")
		c.propose(&domain.SetSettings{ClientName: new("mail.company.test")})
		c.turnOn()
		c.replicate(anna, "hq", time.Hour)
		c.replicate(anna, "praha", 4*time.Second)
		c.replicate(petr, "hq", 3*time.Second)
		c.replicate(petr, "shop", 0) // a branch-only office is not believed
		c.replicate(room, "praha", 0)
		c.with(func() { c.at("praha").stored = append(c.at("praha").stored, replicas.Stored{Mailbox: eva.Mailbox}) })

		_, err := hq.failOver(c.ctx, failOverPlzen)
		c.expectCode(err, "failover.reachable")

		c.setOff("plzen", true)
		hq.expectAlerts("replica.failover")
		st := c.status("plzen")
		c.expectText(st.Summary, "2 users would fail over to hq and praha, using replicas that are 4 s old", "without a complete replica: eva@")
		if st.State != apitypes.ReplicasHomeDown || st.LagSeconds != 4 || !st.CanFailOver {
			c.t.Errorf("got the status %+v", st)
		}
		q, err := hq.confirmFailover(c.ctx, failOverPlzen)
		c.must(err)
		c.expectText(q, "2 mailboxes from plzen will fail over to hq and praha, using replicas that are 4 s old", "no second copy",
			"queued: eva@company.test", "double bookings: room@company.test", "wait instead")

		f, err := hq.failOver(c.ctx, failOverPlzen)
		c.must(err)
		c.expectHome(anna, "praha")
		c.expectHome(petr, "hq")
		c.expectHome(eva, "plzen")
		c.expectHome(room, "plzen")
		c.expectText(f.NextSteps[0], "local DNS server at the office plzen, point mail.company.test to the address of hq (hq.company.test)")
		c.expectText(c.shared.Audit(), "Failed over 2 mailboxes from plzen to hq and praha")

		c.setOff("plzen", false)
		time.Sleep(2 * placementInterval)
		hq.expectAlerts("replica.returned")
		if c.user(anna).OwnNode() != anna.Home {
			c.t.Error("a failover changed the office that the user belongs to")
		}
		c.propose(&domain.SetHome{User: anna.ID, Home: 1})
		c.expectText(c.status("plzen").FailedOver, "[petr@company.test]")
	})
}

func TestFailoverFallsBackAndCanBeRepeated(t *testing.T) {
	withCompany(t, "hq plzen praha", func(c *company) {
		anna, petr := c.addUser("anna", "plzen"), c.addUser("petr", "plzen")
		c.turnOn()
		c.replicate(anna, "praha", time.Second)
		c.replicate(anna, "hq", time.Minute)
		c.replicate(petr, "hq", time.Second)
		c.setOff("plzen", true)
		c.with(func() {
			c.at("praha").prepareErr = errors.New("the disk is full")
			c.refuse = func(b domain.Body) error {
				if set, ok := b.(*domain.SetHome); ok && set.User == petr.ID {
					return errors.New("the master has changed")
				}
				return nil
			}
		})
		f, err := c.at("hq").failOver(c.ctx, failOverPlzen)
		c.must(err)
		c.expectHome(anna, "hq")
		c.expectText(f.Failed, "The failover of the mailbox petr@company.test did not succeed. The master has changed.")
		if f.AgeSeconds != 60 {
			c.t.Errorf("got the age %d s, want that of the replica that was used", f.AgeSeconds)
		}

		c.with(func() { c.refuse = nil })
		for _, want := range []string{"Failed over 1 mailbox from plzen to hq.", "plzen has no more users to fail over."} {
			f, err = c.at("praha").failOver(c.ctx, failOverPlzen)
			c.must(err)
			c.expectText(f.Summary, want)
			c.expectText(f.NextSteps, "mail clients from plzen.company.test to hq.company.test")
		}
		if got := c.user(petr).HomeVersion; got != petr.HomeVersion+1 {
			c.t.Errorf("got the home version %d after %d", got, petr.HomeVersion)
		}
	})
}

func TestFailoverPromotesOnlyWhenNeededAndAllowed(t *testing.T) {
	withCompany(t, "hq plzen", func(c *company) {
		hq, petr := c.at("hq"), c.addUser("petr", "plzen")
		c.turnOn()
		c.setOff("plzen", true)
		c.with(func() { c.hasNoQuorum = true })
		allowed := apitypes.FailoverRequest{Office: "plzen", Promote: true}
		_, err := hq.failOver(c.ctx, allowed)
		c.expectCode(err, "failover.no-replica")

		c.replicate(petr, "hq", time.Second)
		_, err = hq.failOver(c.ctx, failOverPlzen)
		c.expectCode(err, apitypes.CodeFailoverNeedsPromotion)
		q, err := hq.confirmFailover(c.ctx, allowed)
		c.must(err)
		c.expectText(q, "hq will also be promoted", "Are they permanently lost?", "all voters")
		if hq.CanElect() {
			c.t.Fatal("the office was promoted too early")
		}
		for _, wantPromoted := range []bool{true, false} {
			if f, err := hq.failOver(c.ctx, allowed); err != nil || f.Promoted != wantPromoted {
				c.t.Errorf("got %+v, %v", f, err)
			}
		}
		c.expectHome(petr, "hq")
		c.expectPlaces("hq>plzen plzen>hq") // so that replication resumes when plzen returns
		hq.expectAlerts("replica.unplaced")
	})
}

func TestDivergedReplicasAreFailedOverOrReset(t *testing.T) {
	for _, wantHome := range []string{"hq", "plzen"} {
		withCompany(t, "hq plzen", func(c *company) {
			hq, plzen, anna, petr := c.at("hq"), c.at("plzen"), c.addUser("anna", "plzen"), c.addUser("petr", "plzen")
			c.turnOn()
			c.replicate(anna, "hq", time.Minute)
			c.replicate(petr, "hq", 0)
			_, err := plzen.reset(c.ctx, "plzen")
			c.expectCode(err, "replica.not-diverged")
			c.with(func() { hq.stored[0].IsDiverged, plzen.outgoing[0].State = true, replicas.Diverged })
			plzen.expectAlerts("replica.diverged")
			if wantHome == "hq" {
				_, err = plzen.failOver(c.ctx, failOverPlzen)
			} else {
				c.setOff("plzen", true)
				_, err = hq.reset(c.ctx, "plzen")
				c.expectCode(err, "node.away")
				c.setOff("plzen", false)
				_, err = plzen.reset(c.ctx, "plzen")
				if left := hq.Stored(); len(left) != 1 || left[0].Mailbox != petr.Mailbox {
					c.t.Errorf("the replicas %+v are left", left)
				}
			}
			c.must(err)
			c.expectHome(anna, wantHome)
			c.expectHome(petr, "plzen")
			if replicas.IsLost(c.state, 2) {
				c.t.Error("a running office counts as lost")
			}
		})
	}
}

func TestRevokedOfficesMailboxesFollowTheirReplicas(t *testing.T) {
	for _, hasUnreplicated := range []bool{false, true} {
		withCompany(t, "hq plzen praha", func(c *company) {
			hq, plzen := c.at("hq"), c.at("plzen").node
			anna, gone, room := c.addUser("anna", "plzen"), c.addUser("gone", "plzen"), c.addUser("room", "plzen")
			c.turnOn()
			for _, u := range []*domain.User{anna, gone, room} {
				c.replicate(u, "praha", time.Second)
			}
			c.propose(&domain.DeleteUser{User: gone.ID})
			var eva *domain.User
			if hasUnreplicated {
				eva = c.addUser("eva", "plzen")
			}
			c.setOff("plzen", true)
			lines, err := hq.DescribeRevocation(c.ctx, plzen)
			c.must(err)
			c.expectText(lines, "at praha, 1 user can continue working. Fail over first", "rooms at the office plzen will be recovered",
				"plzen stores the replicas of hq. The replicas will be re-created")

			c.propose(&domain.RevokeNode{Node: plzen.ID})
			hq.OfficeRevoked(c.ctx, plzen.ID)
			c.expectHome(room, "praha")
			c.expectHome(anna, "plzen")
			plzen, _ = c.state.Node(plzen.ID)
			c.expectCode(hq.PrepareReplacement(c.ctx, plzen, 1), "failover.first")
			c.setOff("praha", true)
			time.Sleep(2 * placementInterval) // the placement of a revoked office outlasts the cleanup
			c.expectCode(hq.PrepareReplacement(c.ctx, plzen, 1), "failover.no-replica")
			c.setOff("praha", false)

			_, err = hq.failOver(c.ctx, failOverPlzen)
			c.must(err)
			c.expectHome(anna, "praha")
			if hasUnreplicated {
				c.must(hq.PrepareReplacement(c.ctx, plzen, 1))
				c.expectHome(eva, "hq")
			}
			c.expectHome(gone, "praha")
		})
	}
}

func TestFailoverMovesDeletedUsersThatARevocationLeft(t *testing.T) {
	withCompany(t, "hq plzen praha", func(c *company) {
		hq, plzen, gone := c.at("hq"), c.at("plzen").node, c.addUser("gone", "plzen")
		c.turnOn()
		c.replicate(gone, "praha", time.Second)
		c.propose(&domain.DeleteUser{User: gone.ID})
		c.setOff("plzen", true)
		c.setOff("praha", true)
		c.propose(&domain.RevokeNode{Node: plzen.ID})
		hq.OfficeRevoked(c.ctx, plzen.ID)
		c.expectHome(gone, "plzen")

		c.setOff("praha", false)
		_, err := hq.failOver(c.ctx, failOverPlzen)
		c.must(err)
		c.expectHome(gone, "praha")
	})
}

func TestReplacementRecordsTheOfficeOfDeletedUsers(t *testing.T) {
	for _, by := range []string{"praha", "hq"} {
		withCompany(t, "hq plzen praha", func(c *company) {
			plzen, gone := c.at("plzen").node, c.addUser("gone", "plzen")
			c.propose(&domain.DeleteUser{User: gone.ID})
			c.turnOn()
			c.replicate(gone, "praha", time.Second)
			c.setOff("plzen", true)
			c.propose(&domain.RevokeNode{Node: plzen.ID})
			c.must(c.at("hq").PrepareReplacement(c.ctx, plzen, c.at(by).node.ID))
			tag := fmt.Sprintf("%.8s.%d", gone.ID, c.user(gone).Deleted)
			if got := c.state.Settings().Values["failover.deleted."+tag]; got != tag+"="+plzen.ID.String() {
				c.t.Errorf("replaced by %s: the setting is %q", by, got)
			}
		})
	}
}

func TestLagIsReportedAfterAnHour(t *testing.T) {
	withCompany(t, "hq plzen", func(c *company) {
		plzen := c.at("plzen")
		c.turnOn()
		c.replicate(c.addUser("petr", "plzen"), "hq", time.Hour)
		plzen.expectAlerts("")
		c.with(func() { plzen.outgoing[0].Lag += time.Second })
		plzen.expectAlerts("replica.lag")
		c.expectText(plzen.Metrics()[0], "replica_lag_seconds", "3601")

		c.with(func() {
			c.at("hq").stored = nil
			plzen.outgoing[0] = replicas.Outgoing{Mailbox: plzen.outgoing[0].Mailbox, State: replicas.Copying, Lag: 5 * time.Hour, SentBytes: 1,
				TotalBytes: 4}
		})
		plzen.expectAlerts("")
		if st := c.status("plzen"); st.State != apitypes.ReplicasCopying || st.CopiedBytes != 1 || st.TotalBytes != 4 || len(st.Incomplete) != 1 {
			c.t.Errorf("got the status %+v", st)
		}
	})
}

func TestUsersNeverJoinTheOfficeOfTheirReplica(t *testing.T) {
	for _, steps := range []string{"failover revoke", "revoke failover", "revoke replace", "refuse failover"} {
		withCompany(t, "hq plzen praha", func(c *company) {
			hq, david, wantHome := c.at("hq"), c.addUser("david", "plzen"), "praha"
			c.turnOn()
			c.replicate(david, "praha", time.Second)
			c.setOff("plzen", true)
			for step := range strings.FieldsSeq(steps) {
				switch plzen, _ := c.state.Node(david.Home); step {
				case "failover":
					_, err := hq.failOver(c.ctx, failOverPlzen)
					c.must(err)
				case "revoke":
					c.propose(&domain.RevokeNode{Node: plzen.ID})
				case "replace":
					c.must(hq.PrepareReplacement(c.ctx, plzen, c.at("praha").node.ID))
				case "refuse":
					wantHome = "plzen"
					c.with(func() {
						c.refuse = func(b domain.Body) error {
							if _, ok := b.(*domain.UpdateUser); ok {
								return errors.New("the master has changed")
							}
							return nil
						}
					})
				}
			}
			time.Sleep(2 * placementInterval)
			c.expectHome(david, wantHome)
			if got := c.user(david).OwnNode(); got != david.Home {
				c.t.Errorf("%s: the user belongs to %s", steps, c.state.NodeName(got))
			}
		})
	}
}
