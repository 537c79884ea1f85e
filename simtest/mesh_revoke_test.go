package simtest

import (
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// revoked checks that a node is cut off from the mesh, although it keeps running and connecting.
func (w *World) revoked(t *testing.T, name string) {
	t.Helper()
	out := w.Office(name)
	gone := func() bool {
		for _, o := range w.Offices {
			if o != out && o.sees(name).Name != "" {
				return false
			}
		}
		return true
	}
	if took := w.Until("nobody lists "+name, 10*time.Second, gone); took > 2*time.Second {
		t.Errorf("%s was listed for %v", name, took)
	}
	before := out.Status().StateHash
	if err := w.addUser(w.rest(name)[0], "secret-of-"+name, w.rest(name)[0]); err != nil {
		t.Fatal(err)
	}
	time.Sleep(time.Minute) // a path is shown for this long after its last use
	for range 30 {
		time.Sleep(10 * time.Second)
		if !gone() {
			t.Fatalf("%s is listed again", name)
		}
		for _, m := range out.Status().Members {
			if m.Path == "direct" || m.Path != "none" && m.Path != "self" {
				t.Fatalf("%s still talks to %s: %s", name, m.Name, m.Path)
			}
		}
	}
	if out.Status().StateHash != before {
		t.Errorf("%s got domain state after it was revoked", name)
	}
	for _, other := range w.rest(name) {
		if m := w.Office(other).Status().Master; m == "" || m == name {
			t.Errorf("%s says that %q leads", other, m)
		}
	}
}

// rest returns the other offices' names.
func (w *World) rest(name string) (out []string) {
	for _, o := range w.Offices {
		if o.Name != name {
			out = append(out, o.Name)
		}
	}
	return out
}

func TestRunningRevokedMemberIsCutOff(t *testing.T) {
	runMesh(t, []string{"hq", "plzen", "praha", "brno"}, func(t *testing.T, w *World) {
		who := ""
		for _, m := range w.Office("hq").Status().Members {
			if m.Role == "member" {
				who = m.Name
			}
		}
		w.mail("hq", who, "before", 2)
		w.Until("mail before", 5*time.Second, func() bool { return w.got(who, "before", 2) })
		if err := api.CreateRoom.Do(Ctx(), w.Office("hq").API(), apitypes.RoomChange{Address: "room@" + Domain, Home: &who}); err != nil {
			t.Fatal(err)
		}
		if err := api.RevokeNode.Do(Ctx(), w.Office("hq").API(), who); err != nil {
			t.Fatal(err)
		}
		w.revoked(t, who)
		// Mail for its users is accepted and visibly held.
		w.mail("hq", who, "after", 3)
		time.Sleep(time.Minute)
		if w.got(who, "after", 0); w.Office("hq").Status().QueuedOnHold != 3 {
			t.Errorf("hq shows %d held", w.Office("hq").Status().QueuedOnHold)
		}
		if text := w.Office("hq").condition("home.revoked"); !strings.HasPrefix(text, "1 user has no mailbox") ||
			!strings.Contains(text, "1 room cannot") || !strings.Contains(text, "3 messages are queued") {
			t.Errorf("of a revoked node's people, rooms and mail it says %q", text)
		}
		// It accepts no mail, because that might never leave.
		for _, to := range []string{"hq", who} {
			if err := w.Submit(who, "somebody@example.net", to+"@"+Domain, "to a revoked office"); err == nil ||
				!strings.Contains(err.Error(), "451") {
				t.Errorf("mail to %s at the revoked %s: %v", to, who, err)
			}
		}
		// It rejoins with a token under its old name. Its old mail is still there, and the held mail arrives.
		token, err := api.CreateToken.Call(Ctx(), w.Office("hq").API(), apitypes.TokenRequest{})
		if err != nil {
			t.Fatal(err)
		}
		id := w.Office("hq").sees("hq").ID
		w.join(t, who, apitypes.JoinRequest{Target: token.Secret, At: w.joinAddress("hq")})
		w.Until(who+" is a member again", time.Minute, func() bool { return w.Office("hq").sees(who).State == serving })
		w.Until("what waited is there", time.Minute, func() bool { return w.got(who, "after", 3) && w.got(who, "before", 2) })
		if w.Office("hq").sees("hq").ID != id || w.Office("hq").condition("home.revoked") != "" {
			t.Errorf("after the return: %+v", w.Office("hq").Status().Conditions)
		}
		w.works("after the return")
	})
}

func TestRunningRevokedVoterIsCutOff(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		// Requested at a node that is not the master.
		if err := api.RevokeNode.Do(Ctx(), w.Office("plzen").API(), "praha"); err != nil {
			t.Fatal(err)
		}
		w.revoked(t, "praha")
		w.Kill("praha")
		w.Start("praha")
		w.revoked2(t, "praha")
	})
}

// revoked2 checks that a node stays revoked after a restart.
func (w *World) revoked2(t *testing.T, name string) {
	t.Helper()
	time.Sleep(5 * time.Minute)
	for _, other := range w.rest(name) {
		if w.Office(other).sees(name).Name != "" {
			t.Errorf("%s lists %s", other, name)
		}
	}
	if c := w.Office(name).condition("node.revoked"); c == "" {
		t.Errorf("%s does not say that it was put out: %+v", name, w.Office(name).Status().Conditions)
	}
}

func TestTheMasterIsRevokedFromAnotherNode(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		if err := api.RevokeNode.Do(Ctx(), w.Office("hq").API(), "hq"); err == nil {
			t.Error("the master revoked itself")
		}
		if err := api.RevokeNode.Do(Ctx(), w.Office("plzen").API(), "hq"); err != nil {
			t.Fatal(err)
		}
		w.revoked(t, "hq")
	})
}

func TestStolenVoterIsRevokedAndDestroyedVoterForgottenWithoutQuorum(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		w.Kill("praha")
		w.Cut("hq").FromAll()
		w.Until("plzen has no master", 30*time.Second, func() bool { return w.Office("plzen").Status().Master == "" })
		r, err := api.Promote.Call(Ctx(), w.Office("plzen").API(),
			apitypes.PromoteRequest{Confirm: true, Revoke: []string{"hq"}, Forget: []string{"praha"}})
		if err != nil || !r.Done {
			t.Fatal(r, err)
		}
		w.HealAll()
		time.Sleep(time.Minute)
		if s := w.Office("plzen").Status(); s.Master != "plzen" || len(s.Members) != 1 {
			t.Errorf("%q leads %d members", s.Master, len(s.Members))
		}
		if err := w.addUser("plzen", "eva", "plzen"); err != nil {
			t.Error(err)
		}
		before := w.Office("hq").Status().Generation
		time.Sleep(5 * time.Minute)
		if s := w.Office("hq").Status(); s.Generation != before {
			t.Errorf("the revoked node follows: generation %d", s.Generation)
		}
	})
}

func TestAStolenMasterIsRevokedWithoutQuorum(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		w.Cut("hq").From("plzen") // hq has been stolen
		w.Until("plzen has no master", 30*time.Second, func() bool { return w.Office("plzen").Status().Master == "" })
		r, err := api.Promote.Call(Ctx(), w.Office("plzen").API(), apitypes.PromoteRequest{Confirm: true, Revoke: []string{"hq"}})
		if err != nil || !r.Done {
			t.Fatal(r, err)
		}
		w.HealAll()
		w.revoked(t, "hq")
	})
}
