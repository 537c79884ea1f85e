package processes

import (
	"slices"
	"testing"
	"time"

	"github.com/emersion/go-imap/v2"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// The latest release hands over its users' deletions only if the new home replies that it takes them.
func TestIntegrationAnOlderFormerHomeHandsOverMailAndFiling(t *testing.T) {
	older := latestRelease(t).program(t)
	m := Up(t, three...)
	m.replace("plzen", older)
	m.bin = Binary(t)
	m.agree(time.Minute, "hq", "praha", "plzen")
	m.typed("hq", "", "replica", "on")
	m.typed("hq", "", "replica", "set", "plzen", "--to", "hq")

	user := m.User("plzen", 0)
	deleted, late := NewID(), NewID()
	waitForInbox := func(want ...string) {
		t.Helper()
		m.WaitFor("the inbox at "+user.Home+" has the messages", 2*time.Minute, func() bool {
			inbox, err := m.Inbox(user)
			return err == nil && slices.Equal(slices.DeleteFunc(inbox, func(s string) bool { return s != deleted && s != late }), want)
		})
	}
	send := func(subject string) {
		t.Helper()
		sender, err := m.Submit(user, "plzen")
		must(t, err)
		defer sender.Close()
		must(t, sender.Send(subject, user.Address))
	}
	send(deleted)
	waitForInbox(deleted)
	m.WaitFor("plzen has current replicas at hq", time.Minute, func() bool {
		own, _ := api.OfficeReplicas.Call(t.Context(), m.API("plzen"))
		isBehind := func(r apitypes.OutgoingReplica) bool { return !r.IsComplete || r.Lag > 0 }
		return len(own.Outgoing) > 0 && !slices.ContainsFunc(own.Outgoing, isBehind)
	})

	m.Kill("hq")
	m.Kill("praha")
	m.expunge(t, user, imap.SeqSet{{Start: 1}})
	send(late)
	waitForInbox(late)
	m.Kill("plzen")

	m.Start("hq")
	m.Start("praha")
	m.agree(time.Minute, "hq", "praha")
	m.WaitFor("plzen is failed over", time.Minute, func() bool {
		return api.FailOver.Do(t.Context(), m.API("hq"), apitypes.FailoverRequest{Office: "plzen"}) == nil
	})
	user.Home = "hq"
	waitForInbox(deleted)

	m.bin = older
	m.Start("plzen")
	waitForInbox(late)
}
