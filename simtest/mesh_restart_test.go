package simtest

import (
	"errors"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/mesh/domain"
)

func TestOfficeStartedAloneServesItsUsers(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		w.mail("hq", "plzen", "before", 3)
		w.Until("mail before", 5*time.Second, func() bool { return w.got("plzen", "before", 3) })
		w.Kill(three...)
		plzen := w.Office("plzen")
		plzen.Start()
		took := w.Until("plzen is ready", 3*time.Second, func() bool { return len(plzen.Status().Members) == 3 })
		t.Logf("ready after %v", took)
		// Login, existing mail, local mail and mail for other offices all work immediately.
		if !w.got("plzen", "before", 3) {
			t.Error("the old mail cannot be read")
		}
		w.mail("plzen", "plzen", "alone", 3)
		w.Until("local mail", time.Second, func() bool { return w.got("plzen", "alone", 3) })
		w.mail("plzen", "hq", "for later", 3)
		if s := plzen.Status(); s.Master != "" || plzen.condition("mesh.no-master") == "" {
			t.Errorf("master %q, %q", s.Master, plzen.condition("mesh.no-master"))
		}
		began := time.Now()
		if err := w.addUser("plzen", "nobody", "plzen"); err == nil {
			t.Error("the domain state was changed without quorum")
		} else if took := time.Since(began); took > 15*time.Second {
			t.Errorf("the refusal %q took %v", err, took)
		}
		time.Sleep(time.Hour)
		w.mail("plzen", "plzen", "an hour later", 3)
		w.Until("local mail an hour later", time.Second, func() bool { return w.got("plzen", "an hour later", 3) })
		w.Start("hq", "praha")
		w.works("all are back")
		if !w.got("hq", "for later", 3) {
			t.Error("what waited has not arrived")
		}
	})
}

// The admin console is available before the store is open, which may take minutes.
func TestStartingNodeSaysSoOnQueueRequest(t *testing.T) {
	runPartlyJoined(t, three, 3, func(t *testing.T, w *World) {
		w.Kill("hq")
		w.Start("hq")
		starting := 0
		w.Until("hq shows its queue", time.Minute, func() bool {
			p := w.Office("hq").process()
			if p == nil {
				return false
			}
			_, err := api.Queue.Call(Ctx(), p.api)
			_, late := api.QueueRelease.Call(Ctx(), p.api, apitypes.QueueSelector{All: true})
			for _, err := range []error{err, late} {
				if e := (*apitypes.Error)(nil); errors.As(err, &e) && e.Code == "node.starting" {
					starting++
				} else if err != nil {
					t.Fatal(err)
				}
			}
			return err == nil && late == nil
		})
		if starting == 0 {
			t.Error("hq was never seen starting")
		}
	})
}

func TestNodesRestartInAnyOrder(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		for _, order := range [][]string{{"hq", "plzen", "praha"}, {"praha", "plzen", "hq"}, {"plzen", "hq", "praha"}} {
			w.Kill(three...)
			for _, name := range order {
				w.Start(name)
				time.Sleep(20 * time.Second)
			}
			w.works("one after the other " + order[0])
		}
		for _, name := range three { // a clean rolling restart
			w.Stop(name)
			w.Until("a master without "+name, 15*time.Second, func() bool {
				for _, o := range w.Offices {
					if o.Up() && (o.Status().Master == "" || o.Status().Master == name) {
						return false
					}
				}
				return true
			})
			w.Start(name)
			w.works("rolling " + name)
		}
		w.Kill(three...)
		w.Start(three...)
		w.works("all at once")
		w.Stop(three...)
		w.Start(three...)
		w.works("all at once after a stop")
		w.Kill("hq", "plzen")
		time.Sleep(time.Minute)
		w.mail("praha", "praha", "no quorum", 2)
		w.Until("local mail without quorum", time.Second, func() bool { return w.got("praha", "no quorum", 2) })
		w.Start("plzen", "hq")
		w.works("two of three")
	})
}

func TestMasterRoleReturnsByPriority(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		w.Until("hq leads", time.Minute, func() bool { return w.Office("plzen").Status().Master == "hq" })
		term := w.Office("plzen").Status().Term
		w.Kill("hq")
		w.Until("another leads", 15*time.Second, func() bool { m := w.Office("plzen").Status().Master; return m != "" && m != "hq" })
		w.Start("hq")
		took := w.Until("hq leads again", 60*time.Second, func() bool {
			return w.Office("plzen").Status().Master == "hq" && w.Office("praha").Status().Master == "hq" && w.Office("hq").Status().Master == "hq"
		})
		t.Logf("taken back after %v", took)
		if now := w.Office("plzen").Status().Term; now <= term {
			t.Errorf("term %d after %d", now, term)
		}
		w.works("after")
	})
}

func TestMasterRoleIsTransferredOnRequest(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		// With a higher priority hq would take the role back. With equal priorities it stays where it was transferred.
		for _, name := range []string{"plzen", "praha"} {
			p := 100
			if err := api.ChangeNode.Do(Ctx(), w.Office("hq").API(), apitypes.NodeChange{Name: name, Priority: &p}); err != nil {
				t.Fatal(err)
			}
		}
		for _, name := range []string{"praha", "plzen", "hq"} {
			if err := api.TransferMaster.Do(Ctx(), w.Office("plzen").API(), name); err != nil {
				t.Fatal(err)
			}
			w.Until(name+" leads", 5*time.Second, func() bool { return w.Office("plzen").Status().Master == name })
			time.Sleep(time.Minute)
			if m := w.Office("praha").Status().Master; m != name {
				t.Errorf("a minute later %s leads, not %s", m, name)
			}
		}
	})
}

func TestVotesAndGatewaysAreSwitched(t *testing.T) {
	runMesh(t, []string{"hq", "plzen", "praha", "brno"}, func(t *testing.T, w *World) {
		hq := w.Office("hq")
		roles := func() (votes int, voters map[string]bool) {
			voters = map[string]bool{}
			for _, m := range hq.Status().Members {
				if m.Role != "member" {
					votes++
					voters[m.Name] = true
				}
			}
			return
		}
		no, yes := false, true
		var out string
		_, before := roles()
		for _, name := range []string{"plzen", "praha", "brno"} {
			if before[name] {
				out = name
			}
		}
		if err := api.ChangeNode.Do(Ctx(), hq.API(), apitypes.NodeChange{Name: out, Candidate: &no}); err != nil {
			t.Fatal(err)
		}
		w.Until(out+" votes no more", time.Minute, func() bool { n, v := roles(); return n == 3 && !v[out] })
		if err := api.ChangeNode.Do(Ctx(), hq.API(), apitypes.NodeChange{Name: out, Candidate: &yes}); err != nil {
			t.Fatal(err)
		}
		w.Until(out+" has heard that it is a candidate again", time.Minute, func() bool { return w.Office(out).sees(out).Candidate })
		// The master sends external mail for all offices, unless that is disabled.
		if err := api.ChangeNode.Do(Ctx(), w.Office("praha").API(), apitypes.NodeChange{Name: "hq", Outbound: new("none")}); err != nil {
			t.Fatal(err)
		}
		w.Until("hq sends no more", 5*time.Second, func() bool { return w.Office("brno").sees("hq").Outbound == "none" })
		m := w.Send(1).By("brno")
		m.To("keep@example.net")
		w.Until("another one has sent it", time.Minute, func() bool {
			took := w.Outside.acceptances(delivery{m.name + "-0", "keep@example.net"})
			return len(took) == 1 && took[0].from != hq.Addr
		})
		w.works("after")
	})
}

// A joining office contacts the others before they have learned of it from the master, so they reject it at first.
func TestJoiningOfficeCausesNoBehindAlert(t *testing.T) {
	runMesh(t, []string{"hq", "plzen", "praha", "brno", "cheb"}, func(t *testing.T, w *World) {
		for _, o := range three {
			w.Kill(o)
		}
		for range 90 {
			time.Sleep(time.Second)
			for _, o := range []string{"brno", "cheb"} {
				if c := w.Office(o).condition("mesh.behind"); c != "" {
					t.Fatalf("%s says: %s", o, c)
				}
			}
		}
		if c := w.Office("brno").condition("mesh.no-master"); c == "" {
			t.Error("there is a master: this shows nothing")
		}
	})
}

// While an office was down, a new node joined and became the master. The office rejects it, because only that master's
// log would admit its key, and tells the administrator which command to run.
func TestOfficeReturnsToUnknownMaster(t *testing.T) {
	runMesh(t, []string{"hq", "plzen", "praha", "brno"}, func(t *testing.T, w *World) {
		no := false
		if err := api.ChangeNode.Do(Ctx(), w.Office("hq").API(), apitypes.NodeChange{Name: "brno", Candidate: &no}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute) // the three others vote
		w.Stop("brno")
		w.LoseDisk("hq")
		if err := w.Replace("hq", 2*time.Minute); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		w.Until("the new node leads by its inherited priority", time.Minute, func() bool { return w.Office("plzen").Status().Master == "hq" })
		if err := w.addUser("plzen", "late", "plzen"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(20 * time.Second)
		w.Start("brno")
		brno := w.Office("brno")
		w.Until("brno says what to type", time.Minute, func() bool { return brno.condition("mesh.behind") != "" })
		time.Sleep(10 * time.Minute)
		if w.has("brno", "late") {
			t.Error("a node was let in that nobody here knows")
		}
		id, code := brno.sees("brno").ID, brno.Status().Code
		var e *apitypes.Error
		if err := api.Join.Do(Ctx(), brno.API(), apitypes.JoinRequest{Target: w.joinAddress("hq")}); !errors.As(err, &e) ||
			e.Code != "join.fingerprint" {
			t.Errorf("it believed a node that it does not know: %v", err)
		}
		if !w.catchUp(brno) {
			t.Fatalf("brno does not say what to type: %q", brno.condition("mesh.behind"))
		}
		if !w.has("brno", "late") || brno.Status().Master != "hq" || brno.condition("mesh.behind") != "" {
			t.Errorf("after the join: master %q, %q", brno.Status().Master, brno.condition("mesh.behind"))
		}
		if brno.sees("brno").ID != id || brno.Status().Code != code {
			t.Error("brno has another id or key")
		}
		w.works("after all")
	})
}

// The office's own copy of the domain state lacks the report, as after a brief run of an older version.
func TestAnOfficeCorrectsAVersionThatItLearnsOfAfterItsStart(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		company := w.Office("hq").process().node.Company()
		current, err := company.NodeByName("plzen")
		succeeds(t, err)
		w.Stop("plzen")
		_, err = company.Propose(Ctx(), &domain.ReportVersion{Node: current.ID, Version: domain.MinRelease, Level: domain.MinLevel})
		succeeds(t, err)

		cut := w.Cut("plzen").FromAll()
		w.Start("plzen")
		cut.For(steady)
		w.Until("the version is corrected", time.Minute, func() bool {
			x, _ := company.State().Node(current.ID)
			return x.Version == current.Version && x.Level == domain.Level
		})
	})
}
