package reconcile

import (
	"crypto/rand"
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/peer"
	"posthouse/appliance/security/credentials"
	"posthouse/appliance/users/accounts"
	"posthouse/appliance/users/sharing"
	"posthouse/mailstore"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/identity"
)

// brno is the third office of a split.
const brno = mesh.NodeID(3)

// The IDs of the records in a split.
var salesGroup, scanner, joinToken = mesh.ID{12}, mesh.ID{13}, mesh.ID{14}

func (o *office) lockOut(u domain.User) {
	o.do(&domain.UpdateUser{User: u.ID, Disabled: new(true)})
	o.do(&domain.SetPassword{User: u.ID})
	o.do(accounts.SecuredAttribute.Command(u.ID, `{"id":"`+identity.NewID().String()+`"}`))
}

// promote begins a new lineage in the office's state.
func (o *office) promote() {
	o.t.Helper()
	generation := uint64(len(o.state.Lineages()) + 1)
	if err := errors.Join(o.people.SaveBaseline(), o.people.NotePromotion(generation)); err != nil {
		o.t.Fatal(err)
	}
	o.lineage = mesh.ID{byte(generation)}
	o.do(&domain.Promote{Lineage: o.lineage, Generation: generation, Fork: o.index})
}

func (o *office) checkEnabling(u domain.User) error {
	return o.people.CheckChange(&domain.UpdateUser{User: u.ID, Disabled: new(false)})
}

// split is a company whose office promoted lacks the changes that lost makes.
type split struct {
	t               *testing.T
	lost, promoted  *office
	shared          uint64
	eva, boss, info domain.User
	app             credentials.AppPassword
}

// newSplit calls prepare before the offices diverge.
func newSplit(t *testing.T, prepare ...func(*split)) *split {
	a, b := company(t)
	s := &split{t: t, lost: a, promoted: b}
	s.eva = a.user("eva@company.test", hq)
	s.boss = a.user("boss@company.test", hq)
	s.info = a.user("info@company.test", hq)
	a.do(adminAttribute.Command(s.boss.ID, "1"))
	a.do(&domain.UpdateUser{User: s.eva.ID, SendAs: &[]string{s.boss.Address}})
	a.do(sharing.OnBehalfAttribute.Command(s.boss.ID, s.eva.ID.String()))
	s.shareInfo(sharing.Mailbox{Readers: []mesh.ID{s.eva.ID}})
	s.shareFolders(s.folder(1, "Bills"))

	members := []domain.Target{{ID: s.eva.ID}, {ID: s.boss.ID}}
	a.do(&domain.PutGroup{Group: domain.Group{ID: salesGroup, Address: "sales@company.test", Members: members}})
	a.do(&domain.PutDevice{Device: domain.Device{ID: scanner, CIDR: "192.0.2.7/32", Senders: []string{s.info.Address}}})
	a.do(&domain.CreateToken{ID: joinToken, Public: make([]byte, 32)})

	key, err := identity.Generate(rand.Reader)
	s.must(err)
	a.do(&domain.AdmitNode{ID: brno, Name: "brno", Key: key.Hash(), Seal: key.SealKey(), Voter: true, Level: domain.Level})

	s.app, _, err = credentials.NewAppPassword(rand.Reader, s.eva.ID, "Phone", a.now)
	s.must(err)
	s.edit(a, s.eva, credentials.Change{AddAppPassword: &s.app, AddPasskey: newPasskey("Key")})

	for _, f := range prepare {
		f(s)
	}

	b.follow(a)
	s.shared = a.index
	b.promote()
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
	body, err := c.Command(at.state, credentials.Account{ID: u.ID}, at.now)
	s.must(err)
	at.do(body)
}

// folder returns a folder to which Eva has write access.
func (s *split) folder(uidValidity uint32, name string) sharing.Folder {
	return sharing.Folder{UIDValidity: uidValidity, Name: name, Members: []mesh.ID{s.eva.ID}}
}

func (s *split) shareFolders(all ...sharing.Folder) {
	text, err := sharing.FormatFolders(all)
	s.must(err)
	s.lost.do(sharing.FoldersAttribute.Command(s.boss.ID, text))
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

// outcome lets the promoted office do its background work after a restart, and returns what it shows of the other's report.
func (s *split) outcome() apitypes.BranchReport {
	s.t.Helper()
	s.promoted.restart()
	s.promoted.settle()
	_, err := s.promoted.people.closeChanged(s.t.Context())
	s.must(err)
	for _, r := range s.promoted.people.branchReports() {
		if r.Office == "hq" {
			return r
		}
	}
	return apitypes.BranchReport{}
}

func (s *split) dismiss() {
	s.t.Helper()
	s.must(s.promoted.people.dismissRevocations())
}

func (s *split) enable(u domain.User) {
	s.t.Helper()
	s.must(s.promoted.checkEnabling(u))
	s.promoted.do(&domain.UpdateUser{User: u.ID, Disabled: new(false)})
}

func (s *split) wantRefusal(access string) {
	s.t.Helper()
	if err := s.promoted.checkEnabling(s.eva); err == nil || !strings.Contains(err.Error(), access) {
		s.t.Errorf("enabling the user gives %v, want a refusal because of %q", err, access)
	}
}

func TestDiscardedRevocationsAreListedAndBlockTheirUsers(t *testing.T) {
	const eva, boss = "eva@company.test", "boss@company.test"
	const password = "Password of " + eva
	const intruder = "An intruder's access to the account of " + eva
	for _, c := range []struct {
		name                 string
		prepare, change      func(s *split)
		isBlocked, isRefused bool
		revived              []string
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
		{name: "ended sessions", isBlocked: true, change: func(s *split) {
			s.lost.do(&domain.SetPassword{User: s.eva.ID, Verifier: s.eva.Verifier})
		}},
		{name: "password", isBlocked: true, isRefused: true, revived: []string{password}, change: func(s *split) {
			s.setPassword(s.lost, s.eva)
		}},
		{name: "password replaced by an intruder", isBlocked: true, isRefused: true, revived: []string{password}, change: func(s *split) {
			s.setPassword(s.lost, s.eva)
			s.setPassword(s.promoted, s.eva)
		}},
		{name: "secured and given back", isBlocked: true, isRefused: true, revived: []string{intruder, password}, change: (*split).secureEva},
		{name: "passkey", isBlocked: true, isRefused: true, revived: []string{"Passkey Key of " + eva}, change: func(s *split) {
			s.edit(s.lost, s.eva, credentials.Change{RemovePasskey: []byte("Key")})
		}},
		{name: "app password", isBlocked: true, isRefused: true, revived: []string{"App password Phone of " + eva}, change: func(s *split) {
			s.edit(s.lost, s.eva, credentials.Change{RevokeAppPassword: s.app.ID})
		}},
		{name: "setup link", isBlocked: true, isRefused: true, revived: []string{"Password setup link of " + eva}, prepare: func(s *split) {
			u, _ := s.lost.state.User(s.eva.ID)
			sign := func(_ string, data []byte) []byte { return data }
			s.lost.do(accounts.SetupLinkAttribute.Command(u.ID, accounts.NewSetupLink(sign, u, s.lost.now)))
		}, change: func(s *split) {
			s.lost.do(accounts.SetupLinkAttribute.Command(s.eva.ID, ""))
		}},
		{name: "rights", isBlocked: true, change: func(s *split) {
			s.lost.do(&domain.UpdateUser{User: s.eva.ID, SendAs: &[]string{}})
			s.lost.do(sharing.OnBehalfAttribute.Command(s.boss.ID, ""))
			s.lost.do(sharing.FoldersAttribute.Command(s.boss.ID, ""))
			s.shareInfo(sharing.Mailbox{})
		}, revived: []string{
			"Permission of " + eva + " to send as " + boss,
			"Permission of " + eva + " to send on behalf of " + boss,
			"Read access of " + eva + " to " + boss + "/Bills",
			"Read access of " + eva + " to info@company.test",
			"Write access of " + eva + " to " + boss + "/Bills",
		}},
		{name: "a renamed and renewed folder", change: func(s *split) {
			s.shareFolders(s.folder(1+mailstore.ValiditiesPerEpoch, "Invoices"))
		}},
		{name: "two folders with one stored name", isBlocked: true, prepare: func(s *split) {
			s.shareFolders(s.folder(1, "Bills"), s.folder(2, "Bills"))
		}, change: func(s *split) {
			s.shareFolders(s.folder(1, "Bills"), sharing.Folder{UIDValidity: 2, Name: "Bills", Readers: []mesh.ID{s.eva.ID}})
		}, revived: []string{"Write access of " + eva + " to " + boss + "/Bills"}},
		{name: "group", isBlocked: true, change: func(s *split) {
			s.lost.do(&domain.DeleteGroup{ID: salesGroup})
		}, revived: []string{"Membership of " + boss + " in sales@company.test", "Membership of " + eva + " in sales@company.test"}},
		{name: "machines", change: func(s *split) {
			s.lost.do(&domain.DeleteDevice{ID: scanner})
			s.lost.do(&domain.RevokeToken{ID: joinToken})
		}, revived: []string{"Device rule for 192.0.2.7/32", "Join token " + joinToken.String()}},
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
			s := newSplit(t, func(s *split) {
				if c.prepare != nil {
					c.prepare(s)
				}
			})
			c.change(s)
			got := s.reunite()
			if !slices.Equal(got.Revived, c.revived) {
				t.Errorf("valid again are %q, want %q", got.Revived, c.revived)
			}
			if s.promoted.isDisabled(s.eva) != c.isBlocked || slices.Contains(got.Blocked, eva) != c.isBlocked {
				t.Errorf("the blocked users are %q, and the user is disabled: %v", got.Blocked, s.promoted.isDisabled(s.eva))
			}
			if err := s.promoted.checkEnabling(s.eva); (err != nil) != c.isRefused {
				t.Errorf("enabling the user gives %v", err)
			}
			if s.promoted.isDisabled(s.boss) {
				t.Error("an administrator is locked out")
			}
		})
	}
}

// secureEva secures Eva's account at the lost office, gives it back and closes the review.
func (s *split) secureEva() {
	s.lost.lockOut(s.eva)
	s.setPassword(s.lost, s.eva)
	s.lost.do(&domain.UpdateUser{User: s.eva.ID, Disabled: new(false)})
	s.lost.do(accounts.SecuredAttribute.Command(s.eva.ID, ""))
}

func TestUserIsEnabledOnceEveryRevokedCredentialHasChanged(t *testing.T) {
	s := newSplit(t)
	s.secureEva()
	s.edit(s.lost, s.eva, credentials.Change{RevokeAppPassword: s.app.ID})
	s.reunite()

	s.setPassword(s.promoted, s.eva)
	s.wantRefusal("An intruder's access")
	s.promoted.lockOut(s.eva)
	s.setPassword(s.promoted, s.eva)
	s.wantRefusal("App password Phone")
	s.edit(s.promoted, s.eva, credentials.Change{RevokeAppPassword: s.app.ID})
	s.must(s.promoted.checkEnabling(s.eva))

	s.outcome()
	s.promoted.do(accounts.SecuredAttribute.Command(s.eva.ID, "")) // the grant has its former value again
	s.enable(s.eva)
	if got := s.outcome(); len(got.Revived)+len(got.Blocked) > 0 {
		t.Errorf("still listed: %+v", got)
	}
}

func TestStoringAPasswordAgainDoesNotEndItsReview(t *testing.T) {
	s := newSplit(t)
	s.setPassword(s.lost, s.eva)
	s.reunite()
	s.promoted.do(&domain.SetPassword{User: s.eva.ID, Verifier: s.eva.Verifier})
	s.outcome()
	s.wantRefusal("Password of eva@")
}

func TestGrantsOfAnotherHistoryBlockNobody(t *testing.T) {
	unknown := []string{"Any access that was revoked at hq, whose changes could not be compared"}
	for _, c := range []struct {
		name    string
		theirs  *grantList
		revived []string
	}{
		{"release 1.6", nil, nil},
		{"a reverted office", &grantList{Version: grantsVersion, Fork: mesh.ID{9}}, unknown},
		{"a different format", &grantList{Version: grantsVersion + 1}, unknown},
	} {
		s := newSplit(t)
		s.must(s.promoted.people.compare(hq, s.promoted.lineage, c.theirs))
		if got := s.outcome(); len(got.Blocked) > 0 || !slices.Equal(got.Revived, c.revived) {
			t.Errorf("%s causes %+v", c.name, got)
		}
		s.dismiss()
		if got := s.outcome(); len(got.Revived) > 0 {
			t.Errorf("%s is listed after the dismissal: %q", c.name, got.Revived)
		}
	}
}

func TestForgedGrantsOnlyBlockOrdinaryUsersOnce(t *testing.T) {
	s := newSplit(t)
	before := s.promoted.people.listGrants(nil)
	forged := &grantList{Version: grantsVersion}
	s.must(s.promoted.people.compare(hq, s.promoted.lineage, forged))
	if got, want := s.outcome().Blocked, []string{"anna@company.test", s.eva.Address}; !slices.Equal(got, want) {
		t.Fatalf("the blocked users are %q, want %q", got, want)
	}
	if s.promoted.isDisabled(s.boss) || s.promoted.isDisabled(s.info) {
		t.Fatal("an administrator or a shared mailbox is disabled")
	}
	s.promoted.do(&domain.UpdateUser{User: s.boss.ID, Disabled: new(true)})
	s.enable(s.boss)

	s.dismiss()
	anna, _ := s.promoted.state.Login("anna@company.test")
	s.enable(*anna)
	s.enable(s.eva)
	if after := s.promoted.people.listGrants(nil); !maps.Equal(before, after) {
		t.Errorf("the credentials, rights and memberships have changed from %v to %v", before, after)
	}

	s.must(s.promoted.people.compare(hq, s.promoted.lineage, forged))
	s.must(s.promoted.people.compare(brno, s.promoted.lineage, forged))
	s.outcome()
	if revived := s.promoted.people.RevivedAccess(); s.promoted.isDisabled(s.eva) || len(revived) > 0 {
		t.Errorf("a later report has repeated the block, or %q", revived)
	}
}

func TestLaterReportOfAnotherRevocationBlocksAgain(t *testing.T) {
	s := newSplit(t)
	s.edit(s.lost, s.eva, credentials.Change{RevokeAppPassword: s.app.ID})
	s.must(s.promoted.people.compare(brno, s.promoted.lineage, s.lost.people.newGrantList(s.shared)))
	s.outcome()
	s.dismiss()
	s.enable(s.eva)

	s.setPassword(s.lost, s.eva)
	s.reunite()
	s.wantRefusal("Password of eva@")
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

func TestSecondPromotionLosesNoRevocation(t *testing.T) {
	for name, beforeSecond := range map[string]func(s *split){
		"before any report": func(*split) {},
		"after another office's report": func(s *split) {
			s.must(s.promoted.people.compare(brno, s.promoted.lineage, nil))
		},
		"between the discarding and the report": func(s *split) {
			s.must(s.lost.people.SaveChanges(s.lost.lineage, s.shared))
			s.lost.follow(s.promoted)
			s.shared = s.promoted.index
		},
		"after the report": func(s *split) {
			s.reunite()
			s.shared = s.promoted.index
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSplit(t)
			s.setPassword(s.lost, s.eva)
			beforeSecond(s)
			s.promoted.promote()
			if got := s.reunite(); !slices.Equal(got.Revived, []string{"Password of eva@company.test"}) {
				t.Errorf("the report is %+v", got)
			}
			s.wantRefusal("Password of eva@")
		})
	}
}

func TestSecondPromotionRepeatsNoFinishedReview(t *testing.T) {
	s := newSplit(t)
	s.setPassword(s.lost, s.eva)
	s.reunite()
	s.dismiss()
	s.enable(s.eva)

	s.shared = s.promoted.index
	s.promoted.promote()
	if got := s.reunite(); len(got.Revived) > 0 || s.promoted.isDisabled(s.eva) {
		t.Errorf("the report is %+v", got)
	}
}

func TestPromotionIsStoredUntilTheOfficeFollowsAnother(t *testing.T) {
	s := newSplit(t)
	s.promoted.restart()
	if got := s.promoted.people.PromotedGeneration(); got != 2 {
		t.Errorf("after a restart, the generation is %d", got)
	}
	s.must(s.promoted.people.SaveChanges(s.promoted.lineage, s.promoted.index))
	if got := s.promoted.people.PromotedGeneration(); got != 0 || len(s.promoted.people.uncompared()) > 0 {
		t.Errorf("after following another office, the generation is %d, or reports are awaited", got)
	}
}
