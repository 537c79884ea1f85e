package references

import (
	"context"
	"errors"
	"strings"
	"testing"

	"posthouse/appliance/core/part"
	"posthouse/appliance/core/part/parttest"
	"posthouse/appliance/users/references/binding"
	"posthouse/mailstore/mime"
	"posthouse/mailstore/rows"
	"posthouse/mailstore/rules"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/identity"
)

const hq mesh.NodeID = 1

// fixture is one office at which Petr has rules that name his colleagues.
type fixture struct {
	*testing.T
	state   *domain.Machine
	office  *parttest.Office
	domain  domain.Domain
	ids     map[string]mesh.ID
	petr    mesh.MailboxID
	rows    *rows.Store
	rules   *rules.Store
	tracker *Tracker
	crash   bool // the next rewrite fails after the rules were written
}

func newFixture(t *testing.T) *fixture {
	office := parttest.NewOffice(t)
	f := &fixture{T: t, office: office, state: office.State, ids: map[string]mesh.ID{},
		domain: domain.Domain{ID: identity.NewID(), Name: "firma.test"}}
	petr := f.user("petr")
	f.petr = petr.Mailbox
	f.do(&domain.PutDomain{Domain: f.domain}, &domain.CreateUser{User: petr})
	f.do(&domain.CreateUser{User: f.user("eva")}, &domain.CreateUser{User: f.user("ota")})
	f.ids["sales"], f.ids["team"] = identity.NewID(), identity.NewID()
	f.do(f.alias("eva"), &domain.PutGroup{Group: domain.Group{ID: f.ids["team"], Address: "team@firma.test"}})

	declared := part.Part{Name: "rules", References: &part.References{
		Addresses: func(m mesh.MailboxID) ([]string, error) { return f.rules.Addresses(m) },
		Rewrite: func(ctx context.Context, m mesh.MailboxID, c part.AddressChanges) error {
			err := f.rules.Rewrite(ctx, m, rules.AddressChanges(c))
			if f.crash {
				f.crash, err = false, errors.New("crash")
			}
			return err
		}}}
	office.Open()
	h := office.Host()
	f.rows = office.Rows
	f.tracker = New(h, Deps{Parts: func() []part.Part { return []part.Part{declared} }}).Tracker()
	f.rules = rules.New(rules.Deps{Rows: f.rows, Log: h.Log, NoteAddresses: f.tracker.Note})
	f.tracker.running = true
	return f
}

func (f *fixture) must(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

func (f *fixture) do(bodies ...domain.Body) {
	f.Helper()
	for _, body := range bodies {
		f.office.Apply(body)
	}
}

func (f *fixture) user(name string) domain.User {
	u := domain.User{ID: identity.NewID(), Mailbox: mesh.MailboxID(identity.NewID()), Address: name + "@firma.test", Home: hq}
	if f.ids[name].IsZero() {
		f.ids[name] = u.ID
	}
	return u
}

func (f *fixture) alias(target string) domain.Body {
	return &domain.PutAlias{Alias: domain.Alias{ID: f.ids["sales"], Address: "sales@firma.test",
		Targets: []domain.Target{{ID: f.ids[target]}}}}
}

func (f *fixture) rename(user, to string, aliases ...string) {
	to, aliases = to+"@firma.test", append([]string{}, aliases...) // nil would mean no change
	f.do(&domain.UpdateUser{User: f.ids[user], Address: &to, Aliases: &aliases})
}

func (f *fixture) renameDomain(keepOldName bool) {
	f.domain.Name = "nova.test"
	if f.do(&domain.PutDomain{Domain: f.domain}); !keepOldName {
		f.do(&domain.PutDomain{Domain: f.domain})
	}
}

func (f *fixture) update() {
	f.Helper()
	f.must(f.tracker.update(f.Context(), f.petr, nil))
}

func (f *fixture) forwarding() string {
	r, err := f.rules.Get(f.petr)
	f.must(err)
	if binding.IsPlaceholder(r.ForwardTo) {
		return "disabled"
	}
	return r.ForwardTo
}

func TestStoredAddressFollowsItsOwner(t *testing.T) {
	reuse := func(f *fixture, name string) { f.do(&domain.CreateUser{User: f.user(name)}) }
	for _, tc := range []struct {
		name, stored string
		change       func(*fixture)
		want         string
	}{
		{"rename", "Eva@firma.test", func(f *fixture) { f.rename("eva", "velka", "eva@firma.test") }, "velka@firma.test"},
		{"rename keeps the tag", "eva+bank@firma.test", func(f *fixture) { f.rename("eva", "velka") }, "velka+bank@firma.test"},
		{"old address reused while offline", "eva@firma.test", func(f *fixture) { f.rename("eva", "velka"); reuse(f, "eva") },
			"velka@firma.test"},
		{"domain renamed", "eva@firma.test", func(f *fixture) { f.renameDomain(true) }, "eva@nova.test"},
		{"old domain name removed", "sales@firma.test", func(f *fixture) { f.renameDomain(false) }, "sales@nova.test"},
		{"address on the old server", "unknown@firma.test", func(f *fixture) { f.renameDomain(false) }, "unknown@nova.test"},
		{"external address", "eva@example.org", func(f *fixture) { f.renameDomain(false) }, "eva@example.org"},
		{"alias reassigned", "sales@firma.test", func(f *fixture) { f.do(f.alias("ota")) }, "sales@firma.test"},
		{"alias deleted", "sales@firma.test", func(f *fixture) { f.do(&domain.DeleteAlias{ID: f.ids["sales"]}); reuse(f, "sales") },
			"eva@firma.test"},
		{"user deleted", "eva@firma.test", func(f *fixture) { f.do(&domain.DeleteUser{User: f.ids["eva"]}); reuse(f, "eva") }, "disabled"},
		{"user restored", "eva+bank@firma.test", func(f *fixture) {
			f.do(&domain.DeleteUser{User: f.ids["eva"]})
			f.update()
			f.do(&domain.RestoreUser{User: f.ids["eva"]})
		}, "eva+bank@firma.test"},
		{"group deleted", "team@firma.test", func(f *fixture) { f.do(&domain.DeleteGroup{ID: f.ids["team"]}); reuse(f, "team") }, "disabled"},
		{"group converted to a shared mailbox", "team@firma.test", func(f *fixture) {
			box := f.user("team")
			box.ID = binding.ConvertedID(f.ids["team"])
			f.do(&domain.DeleteGroup{ID: f.ids["team"]}, &domain.CreateUser{User: box})
		}, "team@firma.test"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			f := newFixture(t)
			f.must(f.rules.Set(t.Context(), f.petr, rules.Rules{ForwardTo: tc.stored}))
			f.update()
			tc.change(f)
			f.update()
			if got := f.forwarding(); got != tc.want {
				t.Errorf("forwarding goes to %s, want %s", got, tc.want)
			}
		})
	}
}

func TestAddressIsBoundWhenItIsStored(t *testing.T) {
	f := newFixture(t)
	f.must(f.rules.Set(t.Context(), f.petr, rules.Rules{ForwardTo: "eva@firma.test"}))
	f.rename("eva", "velka") // before the binding was saved
	f.do(&domain.CreateUser{User: f.user("eva")})
	f.update()
	if got := f.forwarding(); got != "velka@firma.test" {
		t.Errorf("forwarding goes to %s", got)
	}
}

func TestDataOfAnOlderVersionIsBoundByTheFirstScan(t *testing.T) {
	f := newFixture(t)
	f.tracker.running = false
	f.must(f.rules.Set(t.Context(), f.petr, rules.Rules{ForwardTo: "eva@firma.test"}))
	f.must(f.tracker.updateAll(t.Context(), f.tracker.h.Company.State().UserChanges(0, 0), true))
	f.rename("eva", "velka")
	if got := f.tracker.Current(f.petr, "eva@firma.test"); got != "velka@firma.test" {
		t.Errorf("the address now means %s", got)
	}
}

func TestSwappedAddressesSurviveACrash(t *testing.T) {
	f := newFixture(t)
	f.must(f.rules.Set(t.Context(), f.petr, rules.Rules{ForwardTo: "eva@firma.test", Vacation: "Ask ota@firma.test."}))
	f.update()
	f.rename("eva", "spare")
	f.rename("ota", "eva")
	f.rename("eva", "ota")
	f.crash = true
	if err := f.tracker.Update(t.Context(), f.petr); err == nil {
		t.Fatal("the crash did not happen")
	}
	f.update()
	if r, _ := f.rules.Get(f.petr); r.ForwardTo != "ota@firma.test" || r.Vacation != "Ask eva@firma.test." {
		t.Errorf("got %+v", r)
	}
}

func TestConditionMatchesTheOldAddressUntilItIsRemoved(t *testing.T) {
	f := newFixture(t)
	rule := func(text string) rules.Rule {
		return rules.Rule{If: []rules.Condition{{What: rules.From, Text: text}}, Then: rules.Action{Flag: true}}
	}
	f.must(f.rules.SetList(t.Context(), f.petr, []rules.Rule{rule("eva@firma.test"), rule("firma.test")}))
	expect := func(from string, want int) {
		t.Helper()
		f.update()
		list, err := f.rules.List(f.petr)
		f.must(err)
		local, host, _ := strings.Cut(from, "@")
		o := f.rules.Decide(list, &rules.Message{Envelope: mime.Envelope{From: []mime.Address{{Mailbox: local, Host: host}}}})
		if len(o.Rules) != want {
			t.Errorf("mail from %s matches rules %v of %+v, want %d of them", from, o.Rules, list, want)
		}
	}
	expect("eva@firma.test", 2)
	f.rename("eva", "velka", "eva@firma.test")
	expect("eva@firma.test", 2)
	expect("velka@firma.test", 2)
	f.rename("eva", "velka")
	expect("eva@firma.test", 1)
	f.renameDomain(true)
	expect("velka@firma.test", 2)
	expect("velka@nova.test", 2)
	f.renameDomain(false)
	expect("velka@firma.test", 0)
	expect("velka@nova.test", 2)
}

// The row's format is frozen; see docs/stored.md.
func TestOriginalRowFormat(t *testing.T) {
	f := newFixture(t)
	row := `{"version":1,"addresses":{"mala@firma.test":{"domain":"` + f.domain.ID.String() + `","owner":"` + f.ids["eva"].String() +
		`","primary":true}}}`
	f.must(f.rows.Update(t.Context(), "", func(tx *rows.Tx) error {
		tx.Put("rules/"+f.petr.String()+"/references/addresses", []byte(row))
		return nil
	}))
	c, err := ChangesSince(f.state, f.rows, f.petr)
	if err != nil || len(c.Renamed) != 0 || c.Removed["mala@firma.test"] != "eva@firma.test" {
		t.Errorf("got %+v, %v", c, err)
	}
}
