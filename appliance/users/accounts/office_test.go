package accounts

import (
	"context"
	"crypto/rand"
	"fmt"
	"testing"
	"time"

	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/identity"
)

func TestFailedOverUsersBelongToTheirOfficeUntilMoved(t *testing.T) {
	const stored = "0000000000000002 5"
	if got := FailoverValue(2, 5); got != stored {
		t.Errorf("got the value %q", got)
	}
	for version, want := range map[uint64]mesh.NodeID{4: 2, 5: 2, 6: 1} {
		u := &domain.User{Home: 1, HomeVersion: version, Attributes: map[string]string{"failover.from": stored}}
		if got := u.OwnNode(); got != want {
			t.Errorf("at home version %d, the user belongs to %s, want %s", version, got, want)
		}
	}
}

func TestDeletedUsersKeepTheirOfficeThroughFailovers(t *testing.T) {
	const hq, plzen, praha mesh.NodeID = 1, 2, 3
	acc, older := following(t)
	state := acc.state
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	for id, name := range map[mesh.NodeID]string{plzen: "plzen", praha: "praha"} {
		k, err := identity.Generate(rand.Reader)
		must(nil, err)
		older(&domain.AdmitNode{ID: id, Name: name, Key: k.Hash(), Seal: k.SealKey(), Level: domain.Level})
	}
	var users []mesh.ID
	for i := range deletedPerValue + 10 { // more than one setting holds
		u, _ := state.Login(fmt.Sprintf("person%d@company.test", i+1))
		users = append(users, u.ID)
		older(&domain.SetHome{User: u.ID, Home: plzen})
		if i == 0 {
			older(&domain.SetHome{User: u.ID, Home: hq})
		}
		older(&domain.DeleteUser{User: u.ID})
	}
	for _, c := range []*domain.ReplaceNode{{Old: plzen, New: praha}, {Old: praha, New: hq}} {
		must(nil, KeepDeletedOffices(t.Context(), state, c.Old, companyOf(acc).propose))
		older(c)
	}
	wantRestoredAt := func(id mesh.ID, want mesh.NodeID) {
		t.Helper()
		must(acc.h.Company.Propose(t.Context(), &domain.RestoreUser{User: id}))
		if u, _ := state.User(id); u.Home != hq || u.OwnNode() != want {
			t.Errorf("%s is hosted at %s and belongs to %s, want %s", u.Address, u.Home, u.OwnNode(), want)
		}
	}
	wantDue := func(when string, want int) (todo []func(context.Context) error) {
		t.Helper()
		if todo, _ = acc.due(); len(todo) != want {
			t.Fatalf("%s, %d settings are due for removal, want %d", when, len(todo), want)
		}
		return todo
	}
	wantDue("while the users can be restored", 0)
	companyOf(acc).now = func() time.Time { return (domain.TimeOf(time.Now()) + domain.DeletedLife).Std().Add(time.Minute) }
	wantDue("after the users have expired", 2)
	companyOf(acc).now = time.Now
	wantRestoredAt(users[0], hq) // moved before the deletion
	for _, id := range users[1:] {
		wantRestoredAt(id, plzen)
	}

	// An entry does not apply to a later deletion of the same user.
	u, _ := state.User(users[1])
	later := *u
	later.Deleted = 1
	if got := keptOffice(state, &later); got != 0 {
		t.Errorf("another deletion has the office %s", got)
	}

	for _, remove := range wantDue("after all users were restored", 2) {
		must(nil, remove(t.Context()))
	}
	if left := deletedOfficesExpiry(state); len(left) > 0 {
		t.Errorf("settings remain: %v", left)
	}
}

func TestKeepOfficeReplacesADeviceIfAttributesAreFull(t *testing.T) {
	p := newProtectedUser(t)
	p.fill(PushDevices.Name)
	p.check(KeepOffice(p.ctx, p.acc.h.Company, p.user()))
	if u := p.user(); FailoverAttribute.Of(u) == "" || len(u.Attributes) != domain.MaxAttributes || !HasCredentials(u) {
		t.Errorf("the attributes are %v", u.Attributes)
	}
}
