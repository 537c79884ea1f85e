package processes

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// lastUnfinalizable is the last release that cannot read a finalized company's data.
const lastUnfinalizable = "1.3"

// finalizedCompany has been updated from a release to the current program.
type finalizedCompany struct {
	*workload
	old, current string
}

// finalizeBesideRelease finalizes an update while machines with the release wait to join, and then rolls offices back.
func finalizeBesideRelease(t *testing.T, old, current string) {
	t.Parallel()
	m := upRelease(t, old)
	c := &finalizedCompany{workload: &workload{Mesh: m, t: t}, old: old, current: current}
	hq := fmt.Sprintf("%s:%d", m.Node("hq").Address, m.Node("hq").Ports.Mesh)
	brno := m.Spare("brno", 21)
	cheb := m.Spare("cheb", 22)
	decin := m.Spare("decin", 23)
	m.replace("praha", current)
	m.replace("plzen", current)
	m.agree(30*time.Second, three...)
	c.awaitRefusal("Update hq first", func() error { return api.FinalizeUpdate.Do(t.Context(), m.API("plzen"), api.None{}) })
	m.replace("hq", current)
	m.agree(30*time.Second, three...)
	c.eventually("all offices have reported their version", func() error {
		_, err := api.FinalizeUpdate.FetchConfirmation(t.Context(), m.API("hq"), api.None{})
		return err
	})

	m.join("brno", apitypes.JoinRequest{Target: hq})
	m.says("brno", "its code is", 10*time.Second)
	c.must(api.Init.Do(t.Context(), m.API("cheb"), apitypes.InitRequest{Domain: "cheb.company.test", AdminPassword: "a-long-password"}))
	bringUsers := apitypes.BringUsersRequest{JoinRequest: apitypes.JoinRequest{Target: hq}}
	c.must(api.BringUsers.Do(t.Context(), m.API("cheb"), bringUsers))
	c.must(api.PreviewMerge.Do(t.Context(), m.API("hq"), "cheb"))
	m.stop("praha")
	m.agree(30*time.Second, "hq", "plzen")
	m.typed("hq", "", "update", "finalize", "--yes")

	const tooOld = " must run Posthouse 1.4 or later"
	approve := func() error { return api.ApproveJoin.Do(t.Context(), m.API("hq"), apitypes.JoinApproval{ID: "brno"}) }
	c.wantRefusal("brno"+tooOld, approve())
	m.says("brno", "brno"+tooOld, 10*time.Second)
	m.WaitFor("cheb has given up and says why", 10*time.Second, func() bool {
		s, err := m.Status("cheb")
		return err == nil && s.JoiningCompany == "" && strings.Contains(fmt.Sprint(s.Conditions), "cheb"+tooOld)
	})
	c.wantRefusal("cheb"+tooOld, api.BringUsers.Do(t.Context(), m.API("cheb"), bringUsers))
	cheb.Kill()
	token, err := api.CreateToken.Call(t.Context(), m.API("hq"), apitypes.TokenRequest{})
	c.must(err)
	admin := m.State().Admin
	for _, r := range []apitypes.JoinRequest{
		{Target: token.Secret, At: hq}, {Target: hq, Admin: admin.Name, Password: admin.Password, Code: m.code("hq")},
	} {
		m.join("decin", r) // this clears the progress
		m.says("decin", "decin"+tooOld, 10*time.Second)
	}
	decin.Kill()

	c.rollBackOfficeThatMissedIt()
	c.rollBackFounder()

	brno.Kill()
	brno.Exec()
	c.eventually("the updated machine is approved", approve)
	m.serves("brno", 4, 15*time.Second)
}

func (c *finalizedCompany) wantRefusal(text string, err error) {
	c.t.Helper()
	if !strings.Contains(fmt.Sprint(err), text) {
		c.t.Fatalf("got %v, want %q", err, text)
	}
}

func (c *finalizedCompany) awaitRefusal(text string, operation func() error) {
	c.t.Helper()
	c.WaitFor("the refusal "+text, 30*time.Second, func() bool { return strings.Contains(fmt.Sprint(operation()), text) })
}

// rollBackOfficeThatMissedIt starts praha, which has only the state from before the finalization, with the release.
func (c *finalizedCompany) rollBackOfficeThatMissedIt() {
	c.bin = c.old
	c.Start("praha")
	c.awaitAlert("praha", "hq", "plzen")
	ledger := NewLedger()
	c.send(ledger, "plzen", "praha")
	c.send(ledger, "praha", "plzen")
	c.updateAndDeliver(ledger, "praha", "praha", "plzen")
}

// rollBackFounder rolls back hq, which never had a list of peers from a join.
func (c *finalizedCompany) rollBackFounder() {
	c.replace("hq", c.old)
	c.awaitAlert("hq", "plzen", "praha")
	ledger := NewLedger()
	if err := try(c.Mesh, ledger, "hq", c.User("hq", 0).Address, 0); code(err) != 451 {
		c.t.Errorf("port 25 at the rolled-back office: %v", err)
	}
	if u := c.User("hq", 0); c.logsIn(u.Address, u.Password, "hq") == nil {
		c.t.Error("the rolled-back office accepts a password that may have been changed")
	}
	c.send(ledger, "plzen", "hq")
	c.updateAndDeliver(ledger, "hq", "hq")
}

// awaitAlert waits until the updated offices name the downgraded one, in their status and in the list of versions.
func (c *finalizedCompany) awaitAlert(downgraded string, updated ...string) {
	c.t.Helper()
	isNamed := func(x alerts.Condition) bool { return x.Name == alerts.OfficeDowngraded && x.Subject == downgraded }
	for _, office := range updated {
		took := c.WaitFor(office+" names "+downgraded, 30*time.Second, func() bool {
			s, err := c.Status(office)
			return err == nil && slices.ContainsFunc(s.Conditions, isNamed)
		})
		c.t.Logf("%s names %s after %v", office, downgraded, took.Round(time.Millisecond))
	}
	all, err := api.Updates.Call(c.t.Context(), c.API(updated[0]))
	isManual := func(o apitypes.OfficeUpdate) bool {
		return o.Office == downgraded && strings.Contains(o.Text, "cannot read")
	}
	if err != nil || all.Finalization == nil || !slices.ContainsFunc(all.Offices, isManual) {
		c.t.Errorf("the list of versions: %+v, %v", all, err)
	}
}

// send gives one office five messages for the user of another, and checks that they stay in its queue.
func (c *finalizedCompany) send(ledger *Ledger, from, to string) {
	c.t.Helper()
	for range 5 {
		c.must(try(c.Mesh, ledger, from, c.User(to, 0).Address, 0))
	}
	time.Sleep(2 * time.Second)
	if s, err := c.Status(from); err != nil || s.QueuedMessages < 5 {
		c.t.Errorf("%s has %d queued messages: %v", from, s.QueuedMessages, err)
	}
}

// updateAndDeliver updates an office, and waits until the first user of each of the homes has every message once.
func (c *finalizedCompany) updateAndDeliver(ledger *Ledger, office string, homes ...string) {
	c.t.Helper()
	c.replace(office, c.current)
	for _, home := range homes {
		u := c.User(home, 0)
		took := c.WaitFor("the mail for "+home+" arrives", 30*time.Second, func() bool {
			inbox, err := c.Inbox(u)
			missing, doubled := ledger.Missing(u.Address, inbox)
			return err == nil && len(missing)+len(doubled) == 0
		})
		c.t.Logf("the mail for %s arrived %v after the update of %s", home, took.Round(time.Millisecond), office)
	}
	c.agree(30*time.Second, three...)
}
