package simtest

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// setUpPlzen gives the office plzen one of everything, and praha a shared mailbox for its own users.
func (a replicaAdmin) setUpPlzen() {
	for _, office := range []string{"plzen", "praha"} {
		a.must(api.PutGroup.Do(Ctx(), a.at, apitypes.GroupChange{New: true, NewDynamicScope: &office,
			Group: apitypes.Group{Address: "all-" + office + "@" + Domain}}))
	}
	a.must(api.CreateSharedMailbox.Do(Ctx(), a.at,
		apitypes.SharedMailboxChange{Address: "payroll@" + Domain, Home: new("hq"), Add: []string{"all-praha@" + Domain}}))
	a.must(api.AddAccessRule.Do(Ctx(), a.at, apitypes.NewAccessRule{Action: "deny",
		When: apitypes.AccessConditions{Offices: []string{"plzen"}, Protocols: []string{"dav"}}}))
	a.must(api.ChangeUserDefaults.Do(Ctx(), a.at, apitypes.UserDefaultsChange{Office: "plzen", Quota: new(int64(7 << 20))}))
	a.must(api.CreateAdministrator.Do(Ctx(), a.at,
		apitypes.AdministratorChange{Name: "local", Password: testPassword, Role: apitypes.OfficeAdmin, Office: "plzen"}))
	a.must(api.ChangeNode.Do(Ctx(), a.at, apitypes.NodeChange{Name: "plzen", DisplayName: new("Pilsen"), Outbound: new("none"),
		Priority: new(7), ClientName: new("west." + Domain), CopyLimit: new("50Mbit"), MX: new(true)}))
	a.must(api.ChangeBackup.Do(Ctx(), a.at, apitypes.BackupChange{To: "plzen"}))

	a.w.serveDirectory(a.t)
	a.must(api.CreateDirectory.Do(Ctx(), a.at, apitypes.DirectoryChange{URL: new(directoryURL), BaseDN: new("dc=company")}))
	a.must(api.ChangeDirectory.Do(Ctx(), a.at, apitypes.DirectoryChange{Name: "company", Office: "plzen", URL: new(directoryURL),
		HomeRules: []string{"ou:West=plzen", "hq"}}))
	plzen, err := mesh.ParseNodeID(a.w.Office("hq").sees("plzen").ID)
	a.must(err)
	_, err = a.w.Office("hq").process().node.Company().Propose(Ctx(), &domain.PutDevice{Device: domain.Device{ID: mesh.ID{1}, Name: "copier",
		Node: plzen, CIDR: copierAddress + "/32", Senders: []string{"hq@" + Domain}}})
	a.must(err)
}

const copierAddress = "10.9.0.9"

// isAccepted reports whether an office accepts a message on its submission port, from a device if user is "".
func (a replicaAdmin) isAccepted(office, user, from, to string) bool {
	a.t.Helper()
	c, err := a.w.smtpFrom(netip.MustParseAddr(copierAddress), office, 587, user, testPassword)
	a.must(err)
	defer c.close()
	answers, err := c.send(from, []string{to}, text(from, to, "scan"))
	a.must(err)
	return answers[0] == 250
}

// expectRightsOfPlzen checks the groups, rules and administrators of the user plzen, who signs in at the given office.
func (a replicaAdmin) expectRightsOfPlzen(at, scope string) {
	a.t.Helper()
	time.Sleep(70 * time.Second) // for the master's cleanup
	groups, err := api.Groups.Call(Ctx(), a.at)
	a.must(err)
	got := fmt.Sprint(groups[0].DynamicScope, groups[0].Members, groups[1].Members)
	if want := fmt.Sprintf("%s[plzen@%s] [praha@%[2]s]", scope, Domain); got != want {
		a.t.Errorf("the groups are %s, want %s", got, want)
	}
	for user, isMember := range map[string]bool{"plzen": false, "praha": true} {
		verdict, err := api.TestAccess.Call(Ctx(), a.at, apitypes.AccessTest{User: user + "@" + Domain, From: "10.0.0.9", Protocol: "dav"})
		a.must(err)
		if canRead := a.w.messageCount(at, user, "Shared/payroll") >= 0; canRead != isMember || verdict.Allowed != isMember {
			a.t.Errorf("%s reads the payroll: %v, may use DAV: %v", user, canRead, verdict.Allowed)
		}
		if address := user + "@" + Domain; a.isAccepted(at, address, address, "somebody@"+outsideDomain) != isMember {
			a.t.Errorf("%s may write to external addresses: %v", user, !isMember)
		}
	}
	for _, m := range a.w.Office("hq").Status().Members {
		id, err := mesh.ParseNodeID(m.ID)
		a.must(err)
		admin := apitypes.WithActor(Ctx(), apitypes.Actor{Name: "ota", Role: apitypes.OfficeAdmin, Office: id})
		users, err := api.Users.Call(admin, a.at)
		a.must(err)
		isListed := slices.ContainsFunc(users, func(u apitypes.User) bool { return u.Address == "plzen@"+Domain })
		err = api.ChangeUser.Do(admin, a.at, apitypes.UserChange{Address: "plzen@" + Domain, Password: new(testPassword)})
		if want := m.Name == scope; isListed != want || (err == nil) != want {
			a.t.Errorf("the administrator of %s sees the user: %v, sets the password: %v", m.Name, isListed, err)
		}
	}
}

// expectSettingsOfPlzen checks that an office has what setUpPlzen gave to plzen.
func (a replicaAdmin) expectSettingsOfPlzen(office string) {
	a.t.Helper()
	hq := a.w.Office("hq")
	m := hq.sees(office)
	if m.DisplayName != "Pilsen" || m.Outbound != "none" || m.Priority != 7 || m.ClientName != "west."+Domain || m.CopyLimit == nil || !m.MX {
		a.t.Errorf("the office is %+v", m)
	}
	defaults, err := api.UserDefaults.Call(Ctx(), a.at)
	a.must(err)
	if !slices.ContainsFunc(defaults, func(d apitypes.UserDefaults) bool { return d.Office == office && d.Quota == 7<<20 }) {
		a.t.Errorf("the defaults are %+v", defaults)
	}
	admins, err := api.Administrators.Call(Ctx(), a.at)
	a.must(err)
	if !slices.ContainsFunc(admins, func(x apitypes.Administrator) bool { return x.Office == office }) {
		a.t.Errorf("the administrators are %+v", admins)
	}
	rules, err := api.AccessRules.Call(Ctx(), a.at)
	a.must(err)
	if got := rules.Rules[0].When.Offices; !slices.Equal(got, []string{office}) || hq.condition(alerts.AccessRulesDangling) != "" {
		a.t.Errorf("the rule names %q. %s", got, hq.condition(alerts.AccessRulesDangling))
	}
	if backup, err := api.Backup.Call(Ctx(), a.at); err != nil || backup.To != office {
		a.t.Errorf("the backups go to %q, %v", backup.To, err)
	}
	directories, err := api.Directories.Call(Ctx(), a.at)
	a.must(err)
	if d := directories[0]; !slices.Equal(d.HomeRules, []string{"ou:West=" + office, "hq"}) || d.Offices[office] != directoryURL {
		a.t.Errorf("the directory is %+v", d)
	}
	for _, at := range []string{office, "praha"} {
		if got := a.isAccepted(at, "", "hq@"+Domain, "hq@"+Domain); got != (at == office) {
			a.t.Errorf("%s accepts mail from the copier: %v", at, got)
		}
	}
}

func TestAReplacementInheritsAnOfficeThatWasFailedOver(t *testing.T) {
	for _, name := range []string{"plzen", "brno"} {
		t.Run(name, func(t *testing.T) {
			offices := slices.Clone(three)
			if name != "plzen" {
				offices = append(offices, name)
			}
			runPartlyJoined(t, offices, 3, func(t *testing.T, w *World) { replaceAfterFailover(t, w, name) })
		})
	}
}

func replaceAfterFailover(t *testing.T, w *World, name string) {
	a, user := replicaAdmin{t, w, w.Office("hq").API()}, "plzen@"+Domain
	a.setUpPlzen()
	a.deliver("plzen", "plzen")
	a.must(api.ChangeReplicas.Do(Ctx(), a.at, apitypes.ReplicasChange{On: true}))
	a.must(api.PlaceReplicas.Do(Ctx(), a.at, apitypes.ReplicaPlacement{Office: "plzen", At: "praha"}))
	a.await("plzen", apitypes.ReplicasReplicating)
	w.LoseDisk("plzen")
	a.await("plzen", apitypes.ReplicasHomeDown)
	a.must(api.FailOver.Do(Ctx(), a.at, apitypes.FailoverRequest{Office: "plzen"}))
	q, err := api.RevokeNode.FetchConfirmation(Ctx(), a.at, "plzen")
	if err != nil || strings.Contains(q.Text+q.SuccessMessage, "queue") {
		t.Errorf("the confirmation speaks of users who are no longer there: %+v, %v", q, err)
	}
	a.must(api.RevokeNode.Do(Ctx(), a.at, "plzen"))
	a.expectRightsOfPlzen("praha", "plzen")

	// praha must not get the rights of plzen, whatever it hosts.
	expectRefusal(t, api.ChangeNode.Do(Ctx(), a.at, apitypes.NodeChange{Name: "praha", Replaces: "plzen"}), "plzen hosts no mailboxes")
	if name == "plzen" {
		a.must(w.Replace("plzen", time.Minute))
	} else {
		join := apitypes.JoinRequest{Target: w.token, At: netip.AddrPortFrom(w.Office("hq").Addr, 44337).String()}
		a.must(api.Join.Do(Ctx(), w.Office(name).API(), join))
		w.Until("the new machine has joined", time.Minute, func() bool { return w.Office(name).Status().State == serving })
	}
	for range 2 {
		a.must(api.ChangeNode.Do(Ctx(), a.at, apitypes.NodeChange{Name: name, Replaces: "plzen"}))
	}
	a.expectRightsOfPlzen("praha", name)
	a.expectSettingsOfPlzen(name)
	if s := a.await(name, apitypes.ReplicasReplicating); !slices.Equal(s.FailedOver, []string{user}) || s.At != "praha" || !s.IsChosen {
		t.Errorf("the replicas are %+v", s)
	}

	a.must(api.MoveMailbox.Do(Ctx(), a.at, apitypes.MoveRequest{User: user, To: name}))
	w.Until("the user is back", time.Minute, func() bool { return len(a.await(name, apitypes.ReplicasReplicating).FailedOver) == 0 })
	a.expectRightsOfPlzen(name, name)
	if n := a.inboxSize(name, "plzen"); n == 0 {
		t.Error("the inbox is empty")
	}
}

func TestAReplacementWithoutReplicasInheritsTheOfficeTwice(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		a := replicaAdmin{t, w, w.Office("hq").API()}
		a.setUpPlzen()
		for range 2 {
			w.LoseDisk("plzen")
			a.must(w.Replace("plzen", time.Minute))
			a.expectRightsOfPlzen("plzen", "plzen")
			a.expectSettingsOfPlzen("plzen")
		}
	})
}

func TestOfficesWithoutACopyAreNamedUntilTheRiskIsAccepted(t *testing.T) {
	for _, kind := range []string{"backups", "replicas"} {
		t.Run(kind, func(t *testing.T) {
			runMesh(t, two, func(t *testing.T, w *World) { loseTheOnlyCopy(t, w, kind == "backups") })
		})
	}
}

func loseTheOnlyCopy(t *testing.T, w *World, usesBackups bool) {
	hq := w.Office("hq")
	a := replicaAdmin{t, w, hq.API()}
	expect := func(level, notice, warning string) {
		t.Helper()
		time.Sleep(15 * time.Second)
		_, names, _ := strings.Cut(hq.condition(alerts.NoCopy), ": ")
		if s := hq.Status(); s.Health.Level != level || names != notice || hq.says(alerts.CopyLost).Subject != warning {
			t.Fatalf("want %s, a notice for %q and a warning for %q, got %+v", level, notice, warning, s.Conditions)
		}
	}
	accept := func(undo bool) error {
		return api.AcceptRisk.Do(Ctx(), a.at, apitypes.RiskAcceptance{Office: "hq", Undo: undo})
	}
	expect("ok", "hq and plzen.", "")
	a.must(accept(false))
	a.must(accept(false))
	expect("ok", "plzen.", "")
	a.must(accept(true))
	expect("ok", "hq and plzen.", "")
	a.must(accept(false)) // it must not hide the loss below

	if usesBackups {
		a.must(api.ChangeBackup.Do(Ctx(), a.at, apitypes.BackupChange{To: "plzen"}))
	} else {
		a.must(api.ChangeReplicas.Do(Ctx(), a.at, apitypes.ReplicasChange{On: true}))
		a.await("plzen", apitypes.ReplicasReplicating)
	}
	expect("ok", "", "")
	expectRefusal(t, accept(false), "The mail at the office hq has a copy")

	w.Burn("plzen")
	time.Sleep(time.Minute)
	a.must(api.RevokeNode.Do(Ctx(), a.at, "plzen"))
	a.must(api.ChangeNode.Do(Ctx(), a.at, apitypes.NodeChange{Name: "hq", Replaces: "plzen"}))
	if hq.says(alerts.CopyLost).SeverityName != "warning" {
		t.Errorf("after the loss: %+v", hq.Status().Conditions)
	}
	status, err := api.Backup.Call(Ctx(), a.at)
	if err != nil || usesBackups && !strings.Contains(status.Offices[0].Error, "No other office") {
		t.Errorf("the backup status is %+v, %v", status, err)
	}
	a.must(accept(false))
	if text := hq.condition(alerts.CopyLost) + hq.condition(alerts.NoCopy); text != "" {
		t.Errorf("after the acceptance: %s", text)
	}
}

func TestAFailoverToAFullDiskWarns(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		a, request := replicaAdmin{t, w, w.Office("hq").API()}, apitypes.FailoverRequest{Office: "plzen"}
		a.deliver("plzen", "plzen")
		a.must(api.ChangeReplicas.Do(Ctx(), a.at, apitypes.ReplicasChange{On: true}))
		a.await("plzen", apitypes.ReplicasReplicating)
		w.Burn("plzen")
		a.await("plzen", apitypes.ReplicasHomeDown)
		const warning = "The disk at the office hq is full or almost full."
		for _, freeBytes := range []int64{-1, 0, 100 << 20} {
			w.Office("hq").Fill(freeBytes)
			q, err := api.FailOver.FetchConfirmation(Ctx(), a.at, request)
			if err != nil || strings.Contains(fmt.Sprint(q.Lines), warning) != (freeBytes >= 0) {
				t.Errorf("with %d bytes free: %q, %v", freeBytes, q.Lines, err)
			}
		}
		f, err := api.FailOver.Call(Ctx(), a.at, request)
		if err != nil || len(f.Moved) != 1 || !strings.Contains(fmt.Sprint(f.NextSteps), warning) {
			t.Errorf("got %+v, %v", f, err)
		}
	})
}
