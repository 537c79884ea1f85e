package diskrules

import (
	"errors"
	"testing"
	"testing/synctest"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/diskstate"
	"posthouse/appliance/core/part/parttest"
	"posthouse/appliance/data/replicas"
	"posthouse/mesh/domain"
)

func addEncrypted(hq *parttest.Office, name string) *parttest.Office {
	office := hq.AddOffice(name, false)
	values := map[string]string{}
	diskstate.Records.For(office.ID.String()).MustPut(values, diskstate.Record{UnlockingKey: "key"})
	hq.Apply(&domain.SetSettings{Values: values})
	return office
}

func wantCode(t *testing.T, what string, err error, want string) {
	t.Helper()
	refusal, isRefusal := errors.AsType[*apitypes.Error](err)
	if want == "" && err == nil || isRefusal && refusal.Code == want && refusal.NextStep != "" {
		return
	}
	t.Errorf("%s: got %v, want the code %q with a next step", what, err, want)
}

func TestAnEncryptedOfficeKeepsItsReplicas(t *testing.T) {
	hq := parttest.NewOffice(t)
	self, _ := hq.State.Node(hq.ID)
	wantCode(t, "replicas are off", CheckCompany(hq.State), "encryption.replicas")
	hq.Apply(replicas.EnabledKey.Command("on"))
	wantCode(t, "replicas are on", CheckCompany(hq.State), "")
	wantCode(t, "nothing is encrypted", CheckWithoutReplicas(hq.State), "")

	plzen := addEncrypted(hq, "plzen")
	wantCode(t, "turning replicas off", CheckWithoutReplicas(hq.State), "encryption.replicas")
	wantCode(t, "the only candidate resigns", CheckRole(hq.State, self, false), "encryption.replicas")
	hq.AddOffice("brno", true)
	wantCode(t, "one of two candidates resigns", CheckRole(hq.State, self, false), "")

	hq.Apply(&domain.RevokeNode{Node: plzen.ID})
	wantCode(t, "after the revocation", CheckWithoutReplicas(hq.State), "")
}

func TestAnOlderOfficeCannotBecomeACandidate(t *testing.T) {
	hq := parttest.NewOffice(t)
	older := &domain.Node{ID: 9, Level: Level - 1}
	wantCode(t, "nothing is encrypted", CheckRole(hq.State, older, true), "")

	addEncrypted(hq, "plzen")
	wantCode(t, "older office", CheckRole(hq.State, older, true), "encryption.older")
	wantCode(t, "current office", CheckCandidate(hq.State, Level), "")
}

func TestReplacesEncrypted(t *testing.T) {
	hq := parttest.NewOffice(t)
	plzen := addEncrypted(hq, "plzen")
	if ReplacesEncrypted(hq.State, "plzen") {
		t.Error("a member is being replaced")
	}

	hq.Apply(&domain.RevokeNode{Node: plzen.ID})
	hq.Apply(&domain.RevokeNode{Node: hq.AddOffice("brno", false).ID})
	for name, want := range map[string]bool{"Plzen": true, "brno": false, "cheb": false} {
		if got := ReplacesEncrypted(hq.State, name); got != want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}

func TestOnlyACandidateIsMarkedWhileAnOfficeIsEncrypted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hq := parttest.NewOffice(t)
		brno := hq.AddOffice("brno", false)
		for _, office := range []*parttest.Office{hq, brno} {
			office.Start(Part(office.Host(), func() bool { return false }))
			defer office.Stop()
		}
		isMarked := func(office *parttest.Office) bool {
			synctest.Wait()
			_, err := office.Env.Files.Read("/data/unlocks-offices")
			return err == nil
		}

		plzen := addEncrypted(hq, "plzen")
		if !isMarked(hq) || isMarked(brno) {
			t.Errorf("hq is marked: %v; brno is marked: %v", isMarked(hq), isMarked(brno))
		}

		hq.Apply(&domain.RevokeNode{Node: plzen.ID})
		if isMarked(hq) {
			t.Error("hq is still marked")
		}
	})
}
