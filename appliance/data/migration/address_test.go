package migration

import (
	"encoding/json"
	"slices"
	"testing"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/identity"
)

func TestMailToANameAtTheOldServerComesToo(t *testing.T) {
	o := newOffice(t)
	value, _ := json.Marshal(apitypes.OldServer{From: "imaps://old.company.test"})
	_, err := o.Host().Company.Propose(t.Context(), &domain.SetSettings{Values: map[string]string{part.OldServerSetting.Name: string(value)}})
	o.must(err)
	_, err = o.Host().Company.Propose(t.Context(), &domain.CreateUser{User: domain.User{ID: identity.NewID(), Mailbox: mesh.MailboxID{2},
		Address: "eva@company.test", Home: 1}})
	o.must(err)
	anna, _ := o.State.Login("anna")
	comes := func(address string) string {
		return "Mail to " + address + " is now also delivered to anna@company.test."
	}
	taken := func(address string) string {
		return "The address " + address + " belongs to someone else, so mail sent to it is not delivered to anna@company.test."
	}
	for _, x := range []struct{ login, address, said string }{
		{"anna", "anna@company.test", ""},
		{"Anna@company.test", "anna@company.test", ""},
		{"ann.smith-jones", "ann.smith-jones@company.test", comes("ann.smith-jones@company.test")},
		{"ann.smith-jones", "ann.smith-jones@company.test", comes("ann.smith-jones@company.test")}, // once more
		{"smith@company.test", "smith@company.test", comes("smith@company.test")},
		{"anna@other.example", "", ""},
		{`COMPANY\anna`, "", ""},
		{"eva", "", taken("eva@company.test")},
		{"postmaster", "", ""}, // who gets that mail is not asked here
	} {
		before := len(o.State.Aliases())
		typed := apitypes.OldServerLogin{User: "anna", Login: x.login, Password: "secret"}
		begun, err := o.start().start(t.Context(), apitypes.StartImportsRequest{Logins: []apitypes.OldServerLogin{typed}})
		if o.must(err); begun.Users != 1 {
			t.Fatalf("%s: %+v", x.login, begun)
		}
		if x.login == "postmaster" {
			if len(o.State.Aliases()) != before {
				t.Error("postmaster has become somebody's name")
			}
			continue
		}
		if said := slices.Concat(begun.Addresses, []string{""})[0]; said != x.said {
			t.Errorf("%s: said %q, want %q", x.login, said, x.said)
		}
		if x.address == "" {
			if len(o.State.Aliases()) != before {
				t.Errorf("%s has made an address", x.login)
			}
			continue
		}
		a, err := mesh.ParseAddress(x.address)
		o.must(err)
		if to := o.State.Resolve(a).Recipients; len(to) != 1 || to[0].User != anna.ID {
			t.Errorf("mail to %s goes to %+v", x.address, to)
		}
	}
}
