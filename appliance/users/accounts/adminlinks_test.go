package accounts

import (
	"context"
	"net/netip"
	"testing"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part/parttest"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/identity"
)

// founded is a company with the administrator admin and the mailbox anna@company.test.
func founded(t *testing.T) *Accounts {
	hq := parttest.NewOffice(t)
	hq.Apply(&domain.UpdateUser{User: hq.User("anna").ID, Name: new("Anna Hájková")})
	return New(hq.Host(), Deps{SourceOf: func(mesh.ID) Source { return Source{} },
		AuthenticateAdmin: func(_ context.Context, _, password string, _ netip.Addr) (apitypes.Actor, error) {
			if password != "made for anna" {
				return apitypes.Actor{}, apitypes.Errorf(apitypes.Denied, "login", "Wrong.")
			}
			return apitypes.Actor{}, nil
		},
		IsMailboxPassword: func(_ context.Context, _ *domain.User, password string) (bool, error) {
			return password == "opens the mailbox", nil
		}})
}

func TestAPersonIsAnAdministratorAsLongAsSheWorksHere(t *testing.T) {
	acc, who := founded(t), "anna hajkova"
	ctx := apitypes.WithActor(t.Context(), apitypes.Actor{Name: "admin", Role: apitypes.CompanyAdmin})
	if err := acc.CreateAdministrator(ctx, apitypes.AdministratorChange{User: &who, Password: "made for anna",
		MustChangePassword: true}); err != nil {
		t.Fatal(err)
	}
	u, _ := acc.state.Login("anna@company.test")
	a, ok := acc.LinkedAdmin(u.ID)
	if !ok || a.Name != "anna" || acc.LinkedUser(a.ID).ID != u.ID {
		t.Fatalf("anna has the account %+v", a)
	}
	if err := acc.CreateAdministrator(ctx, apitypes.AdministratorChange{User: &who, Password: "made for anna"}); err == nil {
		t.Error("one person has two accounts")
	}
	anna := acc.SessionActor(a)
	if anna.PasswordChangeReason != apitypes.PasswordAssigned || !anna.Valid() {
		t.Errorf("a password that the administrator has made: %+v", anna)
	}

	// She chooses one of her own.
	own := apitypes.WithActor(t.Context(), anna)
	for _, x := range []apitypes.OwnPasswordChange{{Old: "a guess", New: "a new password"}, {Old: "made for anna", New: "made for anna"},
		{Old: "made for anna", New: "opens the mailbox"}} {
		if err := acc.ChangeOwnPassword(own, x); err == nil {
			t.Errorf("%+v is taken", x)
		}
	}
	if err := acc.ChangeOwnPassword(own, apitypes.OwnPasswordChange{Old: "made for anna", New: "a new password"}); err != nil {
		t.Fatal(err)
	}
	a, _ = acc.LinkedAdmin(u.ID)
	if now := acc.SessionActor(a); anna.Valid() || now.PasswordChangeReason != "" || !now.Valid() {
		t.Errorf("after the change: %+v", now)
	}

	// Disabling her mailbox also locks her administrator account.
	yes, no := true, false
	set := func(disabled *bool) {
		t.Helper()
		if _, err := acc.h.Company.Propose(ctx, &domain.UpdateUser{User: u.ID, Disabled: disabled}); err != nil {
			t.Fatal(err)
		}
	}
	now := acc.SessionActor(a)
	if set(&yes); now.Valid() {
		t.Error("the administration is open to whose mailbox is disabled")
	}
	set(&no)
	if err := acc.DeleteUser(ctx, u.Address); err == nil || !now.Valid() {
		t.Errorf("the postmaster is deleted, or no administrator any more: %v", err)
	}
	post := domain.User{ID: identity.NewID(), Mailbox: mesh.MailboxID{2}, Address: "post@company.test", Home: 1}
	if _, err := acc.h.Company.Propose(ctx, &domain.CreateUser{User: post}); err != nil {
		t.Fatal(err)
	}
	if _, err := acc.h.Company.Propose(ctx, &domain.SetSettings{Postmaster: &post.ID}); err != nil {
		t.Fatal(err)
	}
	if err := acc.DeleteUser(ctx, u.Address); err != nil {
		t.Fatal(err)
	}
	if _, still := acc.state.Admin("anna"); still || now.Valid() {
		t.Error("who was deleted is an administrator still")
	}
}

func TestTheLastAdministratorIsNeverLockedOut(t *testing.T) {
	acc, who, yes := founded(t), "anna@company.test", true
	if err := acc.ChangeAdministrator(t.Context(), apitypes.AdministratorChange{Name: "admin", User: &who}); err != nil {
		t.Fatal(err)
	}
	u, _ := acc.state.Login(who)
	a, _ := acc.LinkedAdmin(u.ID)
	if _, err := acc.h.Company.Propose(t.Context(), &domain.UpdateUser{User: u.ID, Disabled: &yes}); err != nil {
		t.Fatal(err)
	}
	if a == nil || !acc.SessionActor(a).Valid() {
		t.Error("nobody can let her in again")
	}
}

func TestWhoMayDoLessClosesNobodyWhoMayDoMore(t *testing.T) {
	acc, who := founded(t), "anna@company.test"
	u, _ := acc.state.Login(who)
	if err := acc.ChangeAdministrator(t.Context(), apitypes.AdministratorChange{Name: "admin", User: &who}); err != nil {
		t.Fatal(err)
	}
	a, _ := acc.LinkedAdmin(u.ID)
	for _, x := range []struct {
		role, asks apitypes.Role
		may        bool
	}{
		{apitypes.CompanyAdmin, apitypes.CompanyAdmin, true}, {apitypes.CompanyAdmin, apitypes.DomainAdmin, false},
		{apitypes.CompanyAdmin, apitypes.OfficeAdmin, false},
		{apitypes.DomainAdmin, apitypes.DomainAdmin, true}, {apitypes.DomainAdmin, apitypes.OfficeAdmin, false},
		{apitypes.Auditor, apitypes.DomainAdmin, false}, {apitypes.OfficeAdmin, apitypes.OfficeAdmin, true},
		{apitypes.OfficeAdmin, apitypes.DomainAdmin, true},
	} {
		if err := acc.setRole(t.Context(), a.ID, map[bool]string{true: string(x.role)}[x.role != apitypes.CompanyAdmin]); err != nil {
			t.Fatal(err)
		}
		if err := acc.checkRankOf(apitypes.WithActor(t.Context(), apitypes.Actor{Role: x.asks}), who); err == nil != x.may {
			t.Errorf("%s closes %s: %v", x.asks, x.role, err)
		}
	}
}
