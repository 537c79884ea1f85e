package accounts

import (
	"context"
	"fmt"
	"testing"

	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/identity"
)

func TestEpochOffsetRisesWithEachMailboxOfAnAddress(t *testing.T) {
	const info, other = "reused@company.test", "other@company.test"
	acc, older := following(t)
	acc.d.MailboxEpoch = func(context.Context, *domain.User) uint32 { return 16 }
	propose := func(b domain.Body) {
		t.Helper()
		if _, err := acc.h.Company.Propose(t.Context(), b); err != nil {
			t.Fatal(err)
		}
	}
	create := func(address string) domain.User {
		u := domain.User{ID: identity.NewID(), Mailbox: mesh.MailboxID(identity.NewID()), Address: address, Home: acc.state.Users()[0].Home}
		propose(&domain.CreateUser{User: u})
		return u
	}
	expect := func(when string, u domain.User, loginName string, want uint32) {
		t.Helper()
		if got := EpochOffset(acc.state, u.Mailbox, loginName); got != want {
			t.Errorf("%s: the offset for %q is %d, want %d", when, loginName, got, want)
		}
	}

	first := create(info)
	propose(&domain.DeleteUser{User: first.ID})
	propose(&domain.RestoreUser{User: first.ID})
	expect("restored", first, info, 0)

	propose(&domain.DeleteUser{User: first.ID})
	second := create(info)
	for _, name := range []string{info, "Reused", "a directory's login", ""} {
		expect("created again", second, name, 17)
	}

	propose(&domain.UpdateUser{User: second.ID, Address: new("renamed@company.test")})
	third := create(other)
	propose(&domain.UpdateUser{User: third.ID, Aliases: &[]string{info}})
	expect("taken as an alias", third, info, 34)
	expect("taken as an alias", third, other, 0)

	propose(&domain.UpdateUser{User: third.ID, Aliases: &[]string{}})
	propose(&domain.RestoreUser{User: first.ID})
	expect("restored after others had the address", first, info, 51)

	older(&domain.DeleteUser{User: third.ID})
	expect("deleted by release 1.6", create(other), other, 17)
}

func TestFormerAddressesAreBounded(t *testing.T) {
	acc, _ := following(t)
	acc.d.MailboxEpoch = func(context.Context, *domain.User) uint32 { return epochCount - 2 }
	var addresses []string
	group, _ := locateAddress(acc.state, "0@company.test")
	for i := 0; len(addresses) < 2*releasedPerGroup; i++ {
		address := fmt.Sprintf("%d@company.test", i)
		if key, _ := locateAddress(acc.state, address); key.Name == group.Name {
			addresses = append(addresses, address)
		}
	}

	if err := acc.release(t.Context(), acc.state.Users()[0], addresses); err != nil {
		t.Fatal(err)
	}
	entries := group.Get(acc.state)
	_, newest := locateAddress(acc.state, addresses[len(addresses)-1])
	if _, offset := findReleased(entries, newest, mesh.MailboxID{0xff, 0xfe}); len(entries) != releasedPerGroup || offset != epochCount-1 {
		t.Errorf("there are %d entries, and the newest has the offset %d", len(entries), offset)
	}
}
