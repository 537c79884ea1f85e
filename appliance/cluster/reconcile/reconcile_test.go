package reconcile

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"flag"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/config"
	"posthouse/appliance/core/environment"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/setting"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/identity"
)

var update = flag.Bool("update", false, "write the fixture anew")

const (
	hq    = mesh.NodeID(1)
	plzen = mesh.NodeID(2)
)

// office is a node's copy of the domain state. Commands are applied at once.
type office struct {
	t     *testing.T
	id    mesh.NodeID
	state *domain.Machine
	index uint64
	now   time.Time

	file    []byte
	lineage mesh.ID
	people  *Reconciler
	gone    []mesh.ID // the arguments of OnReapplied
}

func company(t *testing.T) (a, b *office) {
	keys := map[mesh.NodeID]*identity.Key{}
	for _, id := range []mesh.NodeID{hq, plzen} {
		k, err := identity.Generate(rand.Reader)
		if err != nil {
			t.Fatal(err)
		}
		keys[id] = k
	}
	make := func(id mesh.NodeID) *office {
		o := &office{t: t, id: id, state: domain.NewMachine(), now: time.Date(2026, 12, 1, 9, 0, 0, 0, time.UTC), lineage: mesh.ID{1}}
		o.state.SetKeyring(identity.Keyring{Key: keys[id], Node: id})
		o.restart()
		return o
	}
	a, b = make(hq), make(plzen)
	ring := identity.Keyring{Key: keys[hq], Node: hq}
	key, err := domain.NewCandidateKey(ring, keys[hq].SealKey())
	if err != nil {
		t.Fatal(err)
	}
	admin := domain.Admin{ID: identity.NewID(), Name: "anna"}
	if admin.Verifier, err = domain.SealForCandidates(ring, admin.ID, []byte("anna's"), key); err != nil {
		t.Fatal(err)
	}
	node := func(id mesh.NodeID, name string) domain.AdmitNode {
		return domain.AdmitNode{ID: id, Name: name, Key: keys[id].Hash(), Seal: keys[id].SealKey(), Voter: true, Level: domain.Level}
	}
	a.do(&domain.Found{Lineage: mesh.ID{1}, Node: node(hq, "hq"), Domain: domain.Domain{ID: identity.NewID(), Name: "company.test"},
		User:  domain.User{ID: identity.NewID(), Mailbox: mesh.MailboxID(identity.NewID()), Address: "anna@company.test", Home: hq},
		Admin: admin, Key: *key})
	second := node(plzen, "plzen")
	a.do(&second)
	b.follow(a)
	return a, b
}

// These types implement the methods of part.Host that a Reconciler uses. The offices of package parttest cannot
// diverge, because they share one domain state.
type (
	view struct {
		part.Company
		o *office
	}
	self struct {
		part.Offices
		id mesh.NodeID
	}
	disk struct {
		environment.Files
		o *office
	}
)

func (v view) State() *domain.Machine                        { return v.o.state }
func (v view) WaitUntilCaughtUp(context.Context) error       { return nil }
func (s self) IsCandidate(mesh.NodeID) bool                  { return true }
func (s self) Self() mesh.NodeID                             { return s.id }
func (d disk) Write(_ string, b []byte, _ fs.FileMode) error { d.o.file = b; return nil }

func (d disk) Read(name string) ([]byte, error) {
	if d.o.file == nil || name != "reunion.json" {
		return nil, fs.ErrNotExist
	}
	return d.o.file, nil
}

// restart creates a new Reconciler from the stored file.
func (o *office) restart() {
	env := &environment.Environment{Files: disk{o: o}, Now: func() time.Time { return o.now }}
	h := part.Host{Company: view{o: o}, Offices: self{id: o.id}, Config: &config.Config{}, Env: env,
		Log: slog.New(slog.DiscardHandler), Declared: setting.Declare(titleAttribute, adminAttribute)}
	o.people = New(h, Deps{
		Discarded:       func([]mesh.ID) []apitypes.DiscardedChange { return nil },
		IsAdministrator: func(u *domain.User) bool { return adminAttribute.Of(u) != "" },
		Lineage:         func() mesh.ID { return o.lineage },
		Propose:         func(_ context.Context, c *domain.Command) error { return o.propose(c) },
		OnReapplied: func(_ context.Context, commands []mesh.ID) error {
			o.gone = append(o.gone, commands...)
			return nil
		},
	})
	if err := o.people.Open(); err != nil {
		o.t.Fatal(err)
	}
}

func (o *office) propose(c *domain.Command) error {
	o.t.Helper()
	o.now = o.now.Add(time.Second)
	b, err := o.state.Prepare(c.Encode(), o.id, o.now)
	if err != nil {
		return err
	}
	o.index++
	r, err := o.state.ApplyResult(o.index, 1, b)
	return errors.Join(err, r.Err())
}

func (o *office) do(b domain.Body) {
	o.t.Helper()
	if err := o.propose(&domain.Command{ID: identity.NewID(), Body: b}); err != nil {
		o.t.Fatal(err)
	}
}

// follow replaces the state by that of another office.
func (o *office) follow(other *office) {
	o.t.Helper()
	var b bytes.Buffer
	if _, err := other.state.Snapshot().WriteTo(&b); err != nil {
		o.t.Fatal(err)
	}
	if err := o.state.Restore(&b); err != nil {
		o.t.Fatal(err)
	}
	o.index, o.now, o.lineage = other.index, other.now, other.lineage
}

// giveUp has an office follow another one that was promoted after the index shared.
func (o *office) giveUp(shared uint64, winner *office) {
	o.t.Helper()
	if err := o.people.SaveChanges(o.lineage, shared); err != nil {
		o.t.Fatal(err)
	}
	if err := o.people.settle(o.t.Context()); err != nil || len(o.people.list()) == 0 {
		o.t.Fatalf("it does not wait for the new state: %v", err)
	}
	o.follow(winner)
	o.restart()
}

func (o *office) settle() {
	o.t.Helper()
	if err := o.people.settle(o.t.Context()); err != nil {
		o.t.Fatal(err)
	}
}

func (o *office) user(address string, home mesh.NodeID, aliases ...string) domain.User {
	o.t.Helper()
	u := domain.User{ID: identity.NewID(), Mailbox: mesh.MailboxID(identity.NewID()), Address: address, Aliases: aliases, Home: home}
	var err error
	if u.Verifier, err = o.state.SealVerifier(u.ID, []byte("secret of "+address), home); err != nil {
		o.t.Fatal(err)
	}
	o.do(&domain.CreateUser{User: u})
	return u
}

// promoted makes the office the promoted one.
func (o *office) promoted() { o.lineage = mesh.ID{2} }

func addr(s string) mesh.Address {
	a, err := mesh.ParseAddress(s)
	if err != nil {
		panic(err)
	}
	return a
}

func TestDiscardedUserIsRecreatedWithSameIdentity(t *testing.T) {
	a, b := company(t)
	shared := a.index
	marek := a.user("marek@company.test", plzen, "m@company.test", "sales@company.test")
	b.promoted()
	b.user("sales@company.test", plzen)
	a.giveUp(shared, b)
	if !a.people.IsPendingMailbox(marek.Mailbox) || !a.people.IsPendingAddress(addr("M+bank@company.test")) ||
		a.people.IsPendingAddress(addr("nobody@company.test")) {
		t.Error("mail for who is about to come back would be refused")
	}
	a.settle()
	got, ok := a.state.UserByMailbox(marek.Mailbox)
	if !ok || got.ID != marek.ID || got.Address != marek.Address || got.Home != plzen ||
		!slices.Equal(got.Aliases, []string{"m@company.test"}) {
		t.Fatalf("he is %+v", got)
	}
	b.follow(a)
	for _, o := range []*office{a, b} { // each has a key of its own
		if v, err := o.state.Verifier(got); err != nil || v != "secret of marek@company.test" {
			t.Errorf("his password at %v: %q, %v", o.id, v, err)
		}
	}
	if len(a.people.list()) != 0 || len(a.gone) != 1 {
		t.Errorf("left %v, settled %v", a.people.list(), a.gone)
	}
	if taken := a.people.Conflicts(); !slices.Equal(taken, []AddressConflict{{marek.Mailbox, "sales@company.test"}}) {
		t.Errorf("people are told that these were taken: %v", taken)
	}
}

func TestAnAddressThatWasTakenMeanwhileStaysWithItsOwner(t *testing.T) {
	a, b := company(t)
	shared := a.index
	jan := a.user("jan@company.test", hq)
	b.promoted()
	other := b.user("jan@company.test", plzen)
	b.user("jan.hq@company.test", plzen)
	a.giveUp(shared, b)
	a.settle()
	if u, _ := a.state.Login("jan@company.test"); u.ID != other.ID {
		t.Error("jan@ has another owner now")
	}
	if u, ok := a.state.UserByMailbox(jan.Mailbox); !ok || u.Address != "jan.hq2@company.test" {
		t.Errorf("the other one is %+v", u)
	}
	a.restart()
	if taken := a.people.Conflicts(); !slices.Equal(taken, []AddressConflict{{jan.Mailbox, "jan@company.test"}}) {
		t.Errorf("people are told that these were taken: %v", taken)
	}
	if err := a.people.Dismiss(t.Context()); err != nil || len(a.people.Conflicts()) != 0 {
		t.Errorf("they are told again: %v", err)
	}
}

func TestCurrentPostmasterIsNotDeletedAgain(t *testing.T) {
	a, b := company(t)
	eva := a.user("eva@company.test", hq)
	b.follow(a)
	shared := a.index
	a.do(&domain.DeleteUser{User: eva.ID})
	b.promoted()
	b.do(&domain.SetSettings{Postmaster: &eva.ID})
	a.giveUp(shared, b)
	a.settle()
	if _, ok := a.state.User(eva.ID); !ok || len(a.people.list()) != 0 || len(a.gone) != 0 {
		t.Errorf("there: %v, waiting: %v, no longer listed as discarded: %v", ok, a.people.list(), a.gone)
	}
}

func TestDeletedUserStaysDeletedUntilRestored(t *testing.T) {
	a, b := company(t)
	eva := a.user("eva@company.test", hq)
	b.follow(a)
	c := &office{t: t, id: hq, state: domain.NewMachine()}
	shared := a.index
	pavel := a.user("pavel@company.test", hq)
	a.do(&domain.DeleteUser{User: pavel.ID})
	a.do(&domain.DeleteUser{User: eva.ID})
	c.follow(a)
	b.promoted()
	a.giveUp(shared, b)
	a.settle()
	if _, ok := a.state.User(eva.ID); ok {
		t.Error("eva is back")
	}
	if _, ok := a.state.UserByMailbox(pavel.Mailbox); ok {
		t.Error("pavel is back")
	}
	a.do(&domain.RestoreUser{User: eva.ID})

	// A second office of that side comes later.
	c.restart()
	c.lineage = mesh.ID{1}
	c.giveUp(shared, a)
	c.settle()
	if _, ok := c.state.User(eva.ID); !ok {
		t.Error("eva, whom somebody has restored, is deleted once more")
	}
}

func TestSeveralOfficesRecreateUserOnce(t *testing.T) {
	a, b := company(t)
	shared := a.index
	marek := a.user("marek@company.test", hq)
	c, _ := company(t)
	c.follow(a)
	b.promoted()
	a.giveUp(shared, b)
	a.settle()
	c.giveUp(shared, a)
	c.settle()
	if all, _ := c.state.UserCount(hq); all != 2 || len(c.gone) != 1 {
		t.Errorf("%d people, settled %v", all, c.gone)
	}
	// A third office must not recreate a user who was deleted later and purged after a month.
	d, _ := company(t)
	old, _ := company(t)
	old.follow(a)
	a.do(&domain.DeleteUser{User: marek.ID})
	a.now = a.now.Add(40 * 24 * time.Hour)
	a.user("ota@company.test", hq)
	eva := a.user("eva@company.test", hq)
	a.do(&domain.DeleteUser{User: eva.ID}) // the next deletion purges the users who were deleted long ago
	if _, ok := a.state.UserByMailbox(marek.Mailbox); ok {
		t.Fatal("marek is still known")
	}
	d.follow(old)
	d.lineage = mesh.ID{1}
	d.giveUp(shared, a)
	d.settle()
	if _, ok := d.state.UserByMailbox(marek.Mailbox); ok {
		t.Error("marek is back a month after he was deleted")
	}
}

func TestRecreationWaitsForHomeOfficeAndCandidate(t *testing.T) {
	a, b := company(t)
	shared := a.index
	marek := a.user("marek@company.test", hq)
	vera := a.user("vera@company.test", plzen)
	b.promoted()
	no := false
	b.do(&domain.UpdateNode{Node: hq, Voter: &no})
	a.giveUp(shared, b)
	a.settle()
	if !a.people.IsPendingMailbox(marek.Mailbox) || !a.people.IsPendingMailbox(vera.Mailbox) {
		t.Fatal("a plain member has proposed people")
	}
	if all := a.people.StrandedAddresses(); !slices.Equal(all, []string{marek.Address}) {
		t.Errorf("people are told that these wait: %v", all)
	}
	yes := true
	a.do(&domain.UpdateNode{Node: hq, Voter: &yes})
	a.do(&domain.RevokeNode{Node: plzen})
	a.settle()
	if _, ok := a.state.User(marek.ID); !ok || len(a.people.StrandedAddresses()) != 0 ||
		a.people.IsPendingMailbox(marek.Mailbox) || !a.people.IsPendingMailbox(vera.Mailbox) {
		t.Error("marek is to be there, and vera to wait for her office")
	}
	a.restart()
	if err := a.people.Dismiss(t.Context()); err != nil || a.people.IsPendingMailbox(vera.Mailbox) ||
		a.people.IsPendingAddress(addr("vera@company.test")) {
		t.Errorf("vera is still waited for after a person has seen to it: %v", err)
	}
}

func TestTheFileOfVersionOneOpens(t *testing.T) {
	name := filepath.Join("testdata", "v1", "reunion.json")
	a, _ := company(t)
	if *update {
		shared := a.index
		a.user("marek@company.test", hq)
		if err := errors.Join(a.people.SaveChanges(a.lineage, shared), os.WriteFile(name, a.file, 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	var err error
	if a.file, err = os.ReadFile(name); err != nil {
		t.Fatal(err)
	}
	a.restart()
	if !a.people.IsPendingAddress(addr("marek@company.test")) {
		t.Errorf("it holds %+v", a.people.list())
	}
}
