package domain

import "testing"

func (r *rig) leads(address string, want Resolved) {
	r.t.Helper()
	if got := r.m.Resolve(addr(address)); got.Kind != want {
		r.t.Errorf("%s: %+v, want kind %v", address, got, want)
	}
}

func TestDeletedUserIsFullyRestored(t *testing.T) {
	r := founded(t)
	petr := r.user(10, "petr@company.com", "p@company.com")
	r.ok(&PutGroup{Group{ID: id(20), Address: "sales@company.com", Members: []Target{{ID: petr}}}})
	r.ok(&PutAlias{Alias{ID: id(30), Address: "invoices@company.com", Targets: []Target{{ID: petr}}}})
	all := []string{"petr@company.com", "p@company.com", "sales@company.com", "invoices@company.com"}

	r.ok(&DeleteUser{petr})
	for _, a := range all {
		r.leads(a, Unknown)
	}
	if _, ok := r.m.Login("petr@company.com"); ok || r.m.MaySend(petr, addr("petr@company.com")) {
		t.Error("a deleted user may still log in or send")
	}
	if _, _, ok := r.m.Home(box(10)); !ok {
		t.Error("mail that was accepted before has no mailbox")
	}
	if us := r.m.DeletedUsers(r.now); len(us) != 1 || us[0].ID != petr {
		t.Errorf("deleted users %v", us)
	}
	r.no(NotFound, &UpdateUser{User: petr, Name: p("x")})
	r.no(NotFound, &DeleteUser{petr})

	r.ok(&RestoreUser{petr})
	for _, a := range all {
		r.leads(a, Inside)
	}
	r.no(NotFound, &RestoreUser{petr}) // nothing to undo

	// A new user gets the address but not the groups, and the deleted user cannot get the address back.
	r.ok(&DeleteUser{petr})
	r.user(11, "petr@company.com")
	r.leads("sales@company.com", Unknown)
	r.no(NameTaken, &RestoreUser{petr})
	r.ok(&DeleteUser{id(11)})
	r.ok(&RestoreUser{petr})
	r.leads("sales@company.com", Inside)

	// An additional address that has been reassigned stays with its new owner.
	r.ok(&DeleteUser{petr})
	r.user(12, "p@company.com")
	r.ok(&RestoreUser{petr})
	if u, _ := r.m.Login("p@company.com"); u.ID != id(12) {
		t.Errorf("p@company.com is %s's", u.Address)
	}
}

func TestADeletedUserIsGoneAfterThirtyDays(t *testing.T) {
	r := founded(t)
	petr := r.user(10, "petr@company.com")
	r.ok(&PutGroup{Group{ID: id(20), Address: "sales@company.com", Members: []Target{{ID: petr}}}})
	r.ok(&DeleteUser{petr})
	r.now += DeletedLife
	r.no(NotFound, &RestoreUser{petr})
	r.user(11, "jana@company.com") // creating or deleting any user purges the record
	if _, _, ok := r.m.Home(box(10)); ok {
		t.Error("the record is kept for ever")
	}
	if g, _ := r.m.Group(id(20)); len(g.Members) != 0 {
		t.Errorf("the group still has %v", g.Members)
	}
}

func TestChangeMembers(t *testing.T) {
	r := founded(t)
	anna, petr := r.user(10, "anna@company.com"), r.user(11, "petr@company.com")
	r.ok(&PutGroup{Group{ID: id(20), Address: "sales@company.com", Outside: true, Members: []Target{{ID: anna}}}})
	r.ok(&ChangeMembers{Group: id(20), Add: []Target{{ID: petr}, {ID: anna}, {Address: "X@else.net"}}})
	g, _ := r.m.Group(id(20))
	if len(g.Members) != 3 || !g.Outside {
		t.Errorf("group %+v", g)
	}
	r.no(NotFound, &ChangeMembers{Group: id(20), Add: []Target{{Address: "nobody@company.com"}}})
	r.no(Invalid, &ChangeMembers{Group: id(20), Add: []Target{{ID: id(20)}}})
	r.no(NotFound, &ChangeMembers{Group: id(99), Remove: []Target{{ID: anna}}})
	r.ok(&ChangeMembers{Group: id(20), Remove: []Target{{ID: anna}, {Address: "x@ELSE.net"}}})
	if g, _ = r.m.Group(id(20)); len(g.Members) != 1 || g.Members[0].ID != petr {
		t.Errorf("members %v", g.Members)
	}
}

func TestADisabledUserGetsMailAndSendsNone(t *testing.T) {
	r := founded(t)
	petr := r.user(10, "petr@company.com")
	r.ok(&UpdateUser{User: petr, Disabled: p(true)})
	r.leads("petr@company.com", Inside)
	if r.m.MaySend(petr, addr("petr@company.com")) {
		t.Error("a disabled user may send")
	}
}

func TestLastAdministratorCannotBeDeleted(t *testing.T) {
	r := founded(t)
	r.no(InUse, &DeleteAdmin{theAdmin.ID})
	anna := theAdmin
	anna.ID, anna.Name = id(9002), "Anna"
	r.ok(&CreateAdmin{anna})
	again := anna
	again.ID, again.Name = id(9003), "anna"
	r.no(NameTaken, &CreateAdmin{again})
	r.ok(&SetAdminPassword{anna.ID, Sealed{Candidates: []byte("new"), Key: 1}})
	r.no(Resealed, &SetAdminPassword{anna.ID, Sealed{Candidates: []byte("new"), Key: 2}})
	for _, name := range []string{"anna", "ANNA@company.com"} {
		if a, ok := r.m.Admin(name); !ok || a.CredVersion != 2 {
			t.Errorf("%s: %+v", name, a)
		}
	}
	if _, ok := r.m.Admin("anna@else.net"); ok {
		t.Error("an address of another domain is an administrator")
	}
	r.ok(&DeleteAdmin{theAdmin.ID})
	r.no(InUse, &DeleteAdmin{anna.ID})
}
