package simtest

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

func TestTheJoinPreviewNamesAnArchiveThatIsTurnedOff(t *testing.T) {
	withTwoCompanies(t, func(c *twoCompanies) {
		anna := c.addUser("anna")
		c.must(api.ChangeArchive.Do(Ctx(), c.plzen.API(), apitypes.ArchiveChange{On: true}))
		(&mailFlow{}).send(c, c.plzen, "", anna, "archived")
		c.w.Until("the message is archived", time.Minute, func() bool {
			archive, err := api.OfficeArchive.Call(Ctx(), c.plzen.API())
			return err == nil && archive.Records > 0
		})
		c.must(api.ChangeArchive.Do(Ctx(), c.plzen.API(), apitypes.ArchiveChange{}))
		preview, err := api.BringUsers.FetchConfirmation(Ctx(), c.plzen.API(), c.request)
		c.must(err)
		if !slices.ContainsFunc(preview.Lines, func(line string) bool { return strings.Contains(line, "retention period") }) {
			t.Errorf("the preview is %q", preview.Lines)
		}
	})
}

// joinUntilLeft runs the join until plzen has left its company and is switched off.
func (c *twoCompanies) joinUntilLeft(users int) {
	c.t.Helper()
	c.crashes.arm("restarting as an office")
	c.must(api.BringUsers.Do(Ctx(), c.plzen.API(), c.request))
	c.approve(users)
	c.w.Until("plzen has committed", time.Minute, func() bool { return !c.plzen.Up() })
}

func (c *twoCompanies) awaitJoined() {
	c.t.Helper()
	c.w.Until("plzen has joined", 5*time.Minute, func() bool {
		s := c.plzen.Status()
		return s.Code != "" && s.JoiningCompany == "" && len(s.Members) == 2
	})
}

func TestMailQueuedDuringAJoinReachesTheCatchAllAddress(t *testing.T) {
	withTwoCompanies(t, func(c *twoCompanies) {
		anna := c.addUser("anna")
		c.must(api.ChangeDomain.Do(Ctx(), c.plzen.API(), apitypes.DomainChange{Name: branchDomain, CatchAll: &anna}))
		// The smart host is down, so the message can arrive only if it is routed inside. An MX that is an office would bounce it.
		c.must(api.ChangeSettings.Do(Ctx(), c.hq.API(), apitypes.SettingsChange{Smarthost: new("mx." + outsideDomain)}))
		c.joinUntilLeft(2)
		(&mailFlow{}).send(c, c.hq, "hq@"+Domain, "anyone@"+branchDomain, "for anyone")
		c.w.Until("plzen is running", time.Minute, c.plzen.Up)
		c.awaitJoined()
		c.w.Until("the message has arrived", 10*time.Minute, func() bool {
			time.Sleep(5 * time.Second)
			_, subjects := c.inbox(c.plzen, anna, testPassword)
			return slices.Contains(slices.Collect(maps.Values(subjects)), "for anyone")
		})
	})
}

func TestAServerThatHasLeftItsCompanyAcceptsAnotherJoinAddress(t *testing.T) {
	withTwoCompanies(t, func(c *twoCompanies) {
		anna := c.addUser("anna")
		c.joinUntilLeft(2)
		c.hq.Kill()
		c.w.moves("hq", 77)
		c.hq.Start()
		c.w.Until("plzen cannot reach hq", 5*time.Minute, func() bool { return c.plzen.Up() && c.plzen.condition("join.unreachable") != "" })
		c.request.At = c.w.seenAt(c.hq).String()
		unverified := apitypes.BringUsersRequest{JoinRequest: apitypes.JoinRequest{Target: c.request.At}}
		if api.BringUsers.Do(Ctx(), c.plzen.API(), unverified) == nil {
			t.Fatal("an office was trusted without a token or a code")
		}
		c.must(api.BringUsers.Do(Ctx(), c.plzen.API(), c.request))
		c.awaitJoined()
		c.inbox(c.plzen, anna, testPassword)
	})
}
