package reconcile

import (
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"testing"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/peer"
	"posthouse/appliance/security/credentials"
	"posthouse/appliance/users/accounts"
	"posthouse/appliance/users/sharing"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/identity"
)

// The IDs of the records in a split. An access rule names ruledGroup.
var ruledGroup, salesGroup, scanner, joinToken = mesh.ID{11}, mesh.ID{12}, mesh.ID{13}, mesh.ID{14}

func (v view) Propose(_ context.Context, b domain.Body) (domain.Result, error) {
	return domain.Result{}, v.o.propose(&domain.Command{ID: identity.NewID(), Body: b})
}

func (v view) Update(ctx context.Context, build func() (domain.Body, error)) (domain.Result, error) {
	b, err := build()
	if b == nil || err != nil {
		return domain.Result{}, err
	}
	return v.Propose(ctx, b)
}

func (o *office) editCredentials(ctx context.Context, account credentials.Account, c credentials.Change) error {
	_, err := view{o: o}.Update(ctx, func() (domain.Body, error) { return c.Command(o.state, account, o.now) })
	return err
}

func (o *office) lockOut(_ context.Context, u *domain.User) error {
	o.do(&domain.UpdateUser{User: u.ID, Disabled: new(true)})
	o.do(&domain.SetPassword{User: u.ID})
	o.do(accounts.SecuredAttribute.Command(u.ID, `{"id":"`+identity.NewID().String()+`"}`))
	return nil
}

// split is a company whose office promoted lacks the changes that lost makes.
type split struct {
	t               *testing.T
	lost, promoted  *office
	shared          uint64
	eva, boss, info domain.User
	app             credentials.AppPassword
}

func newSplit(t *testing.T) *split {
	a, b := company(t)
	s := &split{t: t, lost: a, promoted: b}
	s.eva = a.user("eva@company.test", hq)
	s.boss = a.user("boss@company.test", hq)
	s.info = a.user("info@company.test", hq)
	a.do(adminAttribute.Command(s.boss.ID, "1"))
	a.do(&domain.UpdateUser{User: s.eva.ID, SendAs: &[]string{s.boss.Address}})
	a.do(sharing.OnBehalfAttribute.Command(s.boss.ID, s.eva.ID.String()))
	s.shareInfo(sharing.Mailbox{Readers: []mesh.ID{s.eva.ID}})
	folders, folderErr := sharing.FormatFolders([]sharing.Folder{{UIDValidity: 1, Name: "Bills", Members: []mesh.ID{s.eva.ID}}})
	a.do(sharing.FoldersAttribute.Command(s.boss.ID, folders))

	members := []domain.Target{{ID: s.eva.ID}, {ID: s.boss.ID}}
	a.do(&domain.PutGroup{Group: domain.Group{ID: salesGroup, Address: "sales@company.test", Members: members}})
	a.do(&domain.PutGroup{Group: domain.Group{ID: ruledGroup, Address: "interns@company.test", Members: members[:1]}})
	a.do(&domain.PutDevice{Device: domain.Device{ID: scanner, CIDR: "192.0.2.7/32", Senders: []string{s.info.Address}}})
	a.do(&domain.CreateToken{ID: joinToken, Public: make([]byte, 32)})

	var err error
	s.app, _, err = credentials.NewAppPassword(rand.Reader, s.eva.ID, "Phone", a.now)
	s.must(errors.Join(folderErr, err))
	s.edit(a, s.eva, credentials.Change{AddAppPassword: &s.app, AddPasskey: newPasskey("Key")})

	b.follow(a)
	s.shared = a.index
	s.must(b.people.SaveBaseline())
	b.promoted()
	return s
}

func newPasskey(name string) *credentials.Passkey {
	return &credentials.Passkey{ID: []byte(name), PublicKey: []byte{1}, RelyingParty: "company.test", Name: name}
}

func (s *split) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *split) edit(at *office, u domain.User, c credentials.Change) {
	s.t.Helper()
	s.must(at.editCredentials(s.t.Context(), credentials.Account{ID: u.ID}, c))
}

func (s *split) shareInfo(box sharing.Mailbox) {
	s.lost.do(&domain.UpdateUser{User: s.info.ID, Attributes: box.Attributes()})
}

func (s *split) setPassword(at *office, u domain.User) {
	sealed, err := at.state.SealVerifier(u.ID, []byte("another"), hq)
	s.must(err)
	at.do(&domain.SetPassword{User: u.ID, Verifier: sealed})
}

// reunite has the promoted office act on the other's report.
func (s *split) reunite() apitypes.BranchReport {
	s.t.Helper()
	s.must(s.lost.people.SaveChanges(s.lost.lineage, s.shared))
	s.lost.follow(s.promoted)
	s.lost.restart()
	r, err := s.lost.people.serveReport(s.t.Context(), peer.Caller{}, s.promoted.lineage)
	s.must(err)
	s.must(s.promoted.people.accept(hq, s.promoted.lineage, r))
	return s.outcome()
}

func (s *split) outcome() (r apitypes.BranchReport) {
	s.t.Helper()
	s.promoted.restart()
	_, err := s.promoted.people.withdrawRevoked(s.t.Context())
	s.must(err)
	s.promoted.people.describeRevocations(hq, &r)
	return r
}

func (s *split) texts() (all []string) {
	for _, g := range s.promoted.people.listGrants(nil) {
		all = append(all, g.text)
	}
	return all
}

func TestDiscardedRevocationsAreRepeated(t *testing.T) {
	const eva, boss = "eva@company.test", "boss@company.test"
	const sessions = "Sessions of " + eva // a user has that grant at all times
	const intruder = "An intruder's access to the account of " + eva
	for _, c := range []struct {
		name               string
		change             func(s *split)
		isBlocked          bool
		withdrawn, revived []string
	}{
		{name: "nothing", change: func(*split) {}},
		{name: "no revocation", change: func(s *split) {
			s.edit(s.lost, s.eva, credentials.Change{AddPasskey: newPasskey("Second")})
			s.shareInfo(sharing.Mailbox{Members: []mesh.ID{s.eva.ID}})
			s.lost.do(&domain.UpdateUser{User: s.eva.ID, Address: new("ewa@company.test")})
		}},
		{name: "grants since the promotion", change: func(s *split) {
			s.lost.do(&domain.UpdateUser{User: s.eva.ID, Name: new("Eva")})
			s.setPassword(s.promoted, s.eva)
			s.promoted.do(&domain.ChangeMembers{Group: salesGroup, Add: []domain.Target{{ID: s.info.ID}}})
		}},
		{name: "the same password stored again", withdrawn: []string{sessions}, change: func(s *split) {
			s.lost.do(&domain.SetPassword{User: s.eva.ID, Verifier: s.eva.Verifier})
		}},
		{name: "password", isBlocked: true, withdrawn: []string{"Password of " + eva, sessions}, change: func(s *split) {
			s.setPassword(s.lost, s.eva)
		}},
		{name: "password replaced by an intruder", isBlocked: true, withdrawn: []string{"Password of " + eva}, change: func(s *split) {
			s.setPassword(s.lost, s.eva)
			s.setPassword(s.promoted, s.eva)
		}},
		{name: "secured and given back", isBlocked: true, withdrawn: []string{intruder, "Password of " + eva, sessions}, change: func(s *split) {
			s.must(s.lost.lockOut(s.t.Context(), &s.eva))
			s.setPassword(s.lost, s.eva)
			s.lost.do(&domain.UpdateUser{User: s.eva.ID, Disabled: new(false)})
			s.lost.do(accounts.SecuredAttribute.Command(s.eva.ID, ""))
		}},
		{name: "passkey", isBlocked: true, withdrawn: []string{"Passkey Key of " + eva}, change: func(s *split) {
			s.edit(s.lost, s.eva, credentials.Change{RemovePasskey: []byte("Key")})
		}},
		{name: "app password", withdrawn: []string{"App password Phone of " + eva}, change: func(s *split) {
			s.edit(s.lost, s.eva, credentials.Change{RevokeAppPassword: s.app.ID})
		}},
		{name: "rights", change: func(s *split) {
			s.lost.do(&domain.UpdateUser{User: s.eva.ID, SendAs: &[]string{}})
			s.lost.do(sharing.OnBehalfAttribute.Command(s.boss.ID, ""))
			s.lost.do(sharing.FoldersAttribute.Command(s.boss.ID, ""))
			s.shareInfo(sharing.Mailbox{})
		}, withdrawn: []string{
			"Access of " + eva + " to " + boss + "/Bills",
			"Access of " + eva + " to info@company.test",
			"Permission of " + eva + " to send as " + boss,
			"Permission of " + eva + " to send on behalf of " + boss,
		}},
		{name: "groups", change: func(s *split) {
			s.lost.do(&domain.DeleteGroup{ID: salesGroup})
			s.lost.do(&domain.ChangeMembers{Group: ruledGroup, Remove: []domain.Target{{ID: s.eva.ID}}})
		}, withdrawn: []string{"Membership of " + eva + " in sales@company.test"},
			revived: []string{"Membership of " + boss + " in sales@company.test", "Membership of " + eva + " in interns@company.test"}},
		{name: "machines", change: func(s *split) {
			s.lost.do(&domain.DeleteDevice{ID: scanner})
			s.lost.do(&domain.RevokeToken{ID: joinToken})
		}, withdrawn: []string{"Device rule for 192.0.2.7/32", "Join token " + joinToken.String()}},
		{name: "administrators", change: func(s *split) {
			anna, _ := s.lost.state.Admin("anna")
			sealed, err := s.lost.state.SealAdmin(anna.ID, []byte("another"))
			s.must(err)
			s.lost.do(&domain.SetAdminPassword{Admin: anna.ID, Verifier: sealed})
			s.lost.do(&domain.UpdateUser{User: s.boss.ID, Disabled: new(true)})
			s.setPassword(s.lost, s.boss)
		}, revived: []string{"Password of " + boss, "Password of the administrator anna", "Sessions of " + boss, "Sign-in of " + boss}},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newSplit(t)
			c.change(s)
			s.reunite()
			got := s.outcome() // the withdrawals have woken the task again
			if !slices.Equal(got.Withdrawn, c.withdrawn) || !slices.Equal(got.Revived, c.revived) {
				t.Errorf("withdrawn are %q and revived %q, want %q and %q", got.Withdrawn, got.Revived, c.withdrawn, c.revived)
			}

			u, _ := s.promoted.state.User(s.eva.ID)
			if u.Disabled != c.isBlocked || (u.Verifier == nil) != c.isBlocked || slices.Contains(got.Reset, eva) != c.isBlocked {
				t.Errorf("the user is %+v, and the blocked ones are %q", u, got.Reset)
			}
			if s.promoted.isDisabled(s.boss) {
				t.Error("an administrator is locked out")
			}
			for _, text := range c.withdrawn {
				if text != sessions && text != intruder && slices.Contains(s.texts(), text) {
					t.Errorf("this is still valid: %s", text)
				}
			}
		})
	}
}

func TestGrantsOfAnotherHistoryRevokeNothing(t *testing.T) {
	for name, theirs := range map[string]*grantList{
		"release 1.6":        nil,
		"a reverted office":  {Version: grantsVersion, Fork: mesh.ID{9}},
		"a different format": {Version: grantsVersion + 1},
	} {
		s := newSplit(t)
		s.must(s.promoted.people.compare(hq, theirs))
		if got := s.outcome(); len(got.Withdrawn)+len(got.Revived) > 0 {
			t.Errorf("%s causes %+v", name, got)
		}
	}
}

func TestForgedGrantsCountOnceAndSpareAdministrators(t *testing.T) {
	s := newSplit(t)
	forged := &grantList{Version: grantsVersion}
	s.must(s.promoted.people.compare(hq, forged))
	s.outcome()
	boss, _ := s.promoted.state.User(s.boss.ID)
	info, _ := s.promoted.state.User(s.info.ID)
	if !s.promoted.isDisabled(s.eva) || boss.Disabled || boss.Verifier == nil || info.Disabled {
		t.Fatalf("eva must be blocked, but not %+v and %+v", boss, info)
	}

	s.setPassword(s.promoted, s.eva)
	s.promoted.do(&domain.UpdateUser{User: s.eva.ID, Disabled: new(false)})
	s.must(s.promoted.people.Dismiss(t.Context()))
	s.must(s.promoted.people.compare(hq, forged))
	s.must(s.promoted.people.compare(plzen, forged))
	if got := s.outcome(); s.promoted.isDisabled(s.eva) || len(got.Withdrawn)+len(got.Revived) > 0 {
		t.Errorf("a later report has repeated %+v", got)
	}
}

func TestRevivedGrantIsListedUntilItIsChanged(t *testing.T) {
	s := newSplit(t)
	s.setPassword(s.lost, s.boss)
	if got := s.reunite(); len(got.Revived) == 0 {
		t.Fatalf("the report is %+v", got)
	}
	s.setPassword(s.promoted, s.boss)
	if got := s.outcome(); len(got.Revived) > 0 {
		t.Errorf("still listed: %q", got.Revived)
	}
}
