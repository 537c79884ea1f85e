package accounts

import (
	"context"
	"slices"
	"strings"
	"testing"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/users/references/binding"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/identity"
)

// following returns accounts whose proposals pass through ProposeAndFollow, as on a node, and a
// function that proposes without it, as an older office does.
func following(t *testing.T) (acc *Accounts, older func(domain.Body)) {
	acc = company(t, 1)
	propose := companyOf(acc).propose
	companyOf(acc).propose = func(ctx context.Context, b domain.Body) (domain.Result, error) {
		return acc.ProposeAndFollow(ctx, b, propose)
	}
	officesOf(acc).isOnline = true
	acc.d.IsOverQuota = func(mesh.NodeID, mesh.MailboxID) bool { return false }
	acc.d.HasMailbox = func(context.Context, *domain.User) (bool, error) { return true, nil }
	return acc, func(b domain.Body) { propose(t.Context(), b) }
}

func TestSendAsFollowsTheUserAndNotTheAddress(t *testing.T) {
	const olga, mala, velka = "person1@company.test", "person2@company.test", "velka@company.test"
	acc, older := following(t)
	ctx := t.Context()
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	holder, _ := acc.state.Login(olga)
	expect := func(when string, want ...string) {
		t.Helper()
		for _, address := range []string{mala, velka} {
			a, _ := mesh.ParseAddress(address)
			if got := acc.state.MaySend(holder.ID, a); got != slices.Contains(want, address) {
				t.Errorf("%s: may send as %s: %v", when, address, got)
			}
		}
	}
	create := func(address string) { must(acc.CreateUser(ctx, apitypes.UserChange{Address: address, New: true})) }
	rename := func(from, to string) { must(acc.ChangeUser(ctx, apitypes.UserChange{Address: from, NewAddress: &to})) }

	must(acc.ChangeUser(ctx, apitypes.UserChange{Address: olga, SendAs: &[]string{mala}}))
	rename(mala, velka)
	must(nil, acc.DeleteAlias(ctx, mala))
	create(mala)
	expect("the old address has a new owner", velka)

	eva, _ := acc.state.Login(velka)
	must(nil, acc.DeleteUser(ctx, velka))
	create(velka)
	expect("a deleted user's address has a new owner")
	rename(velka, "newcomer@company.test")
	must(nil, acc.DeleteAlias(ctx, velka))
	must(acc.h.Company.Propose(ctx, &domain.RestoreUser{User: eva.ID}))
	expect("the user was restored", velka)

	must(nil, acc.DeleteUser(ctx, olga))
	rename(velka, "third@company.test")
	must(nil, acc.DeleteAlias(ctx, velka))
	create(velka)
	must(acc.RestoreUser(ctx, olga))
	expect("the holder was deleted during the change")
	if u, _ := acc.state.User(holder.ID); !slices.Equal(u.SendAs, []string{"third@company.test"}) {
		t.Errorf("the restored holder may send as %q", u.SendAs)
	}

	must(acc.ChangeUser(ctx, apitypes.UserChange{Address: olga, SendAs: &[]string{velka}}))
	gone, _ := acc.state.Login(velka)
	older(&domain.DeleteUser{User: gone.ID})
	create(velka)
	expect("an older office deleted the user")
}

func TestSettingsFollowARenamedDomain(t *testing.T) {
	acc, older := following(t)
	state := acc.state
	d := *state.LocalDomains()[0]
	leaver, _ := state.Login("person1@company.test")
	group := domain.Group{ID: identity.NewID(), Address: "team@company.test", Owner: "person2@company.test",
		Members: []domain.Target{{Address: "alias0@company.test"}, {Address: "partner@example.net"}}}
	older(&domain.PutGroup{Group: group})
	older(&domain.PutDevice{Device: domain.Device{ID: identity.NewID(), Name: "copier", CIDR: "10.0.0.9/32",
		Senders: []string{"scanner@company.test"}}})
	older(&domain.SetSettings{Values: map[string]string{CatchAll.Name + d.ID.String(): "person2@company.test"}})
	older(&domain.UpdateUser{User: leaver.ID, Attributes: map[string]string{roomGroup.Name: "team@company.test",
		chosenAttribute.Name: `{"version":1,"mail_to":"person2@company.test"}`, answerAttribute.Name: "Write to person2@company.test.",
		decisionAttribute.Name: `{"version":1,"stamp":"1","forward_to":"person2@company.test","reply":"Ask person2@company.test"}`}})
	stale := func() (out []string) {
		acc.rewriteAddresses(func(address string, _ bool) string {
			if strings.HasSuffix(address, "@company.test") || binding.IsPlaceholder(address) {
				out = append(out, address)
			}
			return address
		})
		return out
	}
	if got := stale(); len(got) != 9 {
		t.Fatalf("found %q", got)
	}
	d.Name = "nova.test"
	for _, want := range [][]string{{"scanner@company.test"}, nil} { // the rename, then the removal of the old name
		if _, err := acc.h.Company.Propose(t.Context(), &domain.PutDomain{Domain: d}); err != nil {
			t.Fatal(err)
		}
		if got := stale(); !slices.Equal(got, want) {
			t.Errorf("still in the old domain: %q, want %q", got, want)
		}
	}
	if g, _ := state.Group(group.ID); g.Owner != "person2@nova.test" || len(g.Members) != 2 {
		t.Errorf("group: %+v", g)
	}
}

func TestDeviceSenderSurvivesDeletionAndRestore(t *testing.T) {
	const eva = "person2@company.test"
	acc, _ := following(t)
	ctx := t.Context()
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(acc.PutDevice(ctx, apitypes.Device{Name: "copier", Network: "10.0.0.9", Sender: eva}))
	must(nil, acc.DeleteUser(ctx, eva))
	if senders := acc.device("copier").Senders; len(senders) != 1 || senders[0] == eva {
		t.Errorf("after the deletion, the device may send as %q", senders)
	}
	must(acc.RestoreUser(ctx, eva))
	if senders := acc.device("copier").Senders; !slices.Equal(senders, []string{eva}) {
		t.Errorf("after the restore, the device may send as %q", senders)
	}
}

func TestRestoredUserOwnsGroupsAgain(t *testing.T) {
	const eva = "person2@company.test"
	acc, older := following(t)
	id := identity.NewID()
	older(&domain.PutGroup{Group: domain.Group{ID: id, Address: "team@company.test", Owner: eva,
		Members: []domain.Target{{Address: "partner@example.net"}}}})
	if err := acc.DeleteUser(t.Context(), eva); err != nil {
		t.Fatal(err)
	}
	if g, _ := acc.state.Group(id); g.Owner != "" {
		t.Errorf("after the deletion, the owner is %q", g.Owner)
	}
	if _, err := acc.RestoreUser(t.Context(), eva); err != nil {
		t.Fatal(err)
	}
	if g, _ := acc.state.Group(id); g.Owner != eva {
		t.Errorf("after the restore, the owner is %q", g.Owner)
	}
}
