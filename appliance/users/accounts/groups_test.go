package accounts

import (
	"context"
	"fmt"
	"testing"
	"time"

	"posthouse/appliance/core/part"
	"posthouse/appliance/core/part/parttest"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/data/backup"
	"posthouse/appliance/data/replicas"
	"posthouse/appliance/security/credentials"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/identity"
)

// company has 1,000 people, and as many aliases as are asked for.
func company(b testing.TB, aliases int) *Accounts {
	hq := parttest.NewOffice(b)
	state := hq.State
	do := func(body domain.Body) {
		index, _ := state.Applied()
		c := domain.Command{ID: identity.NewID(), Actor: "karla", Via: hq.ID, At: domain.TimeOf(time.Now()), Body: body}
		if r, err := state.ApplyResult(index+1, 1, c.Encode()); err != nil || r.Code != domain.OK {
			b.Fatalf("%+v %v", r, err)
		}
	}
	person := func(i int) domain.User {
		return domain.User{ID: identity.NewID(), Mailbox: mesh.MailboxID(identity.NewID()),
			Address: fmt.Sprintf("person%d@company.test", i), Home: hq.ID}
	}
	first := hq.User("anna")
	do(&domain.UpdateUser{User: first.ID, Address: new(person(0).Address)})
	for i := 1; i < 1000; i++ {
		do(&domain.CreateUser{User: person(i)})
	}
	for i := range aliases {
		do(&domain.PutAlias{Alias: domain.Alias{ID: identity.NewID(), Address: fmt.Sprintf("alias%d@company.test", i),
			Targets: []domain.Target{{ID: first.ID}}}})
	}
	propose := func(_ context.Context, body domain.Body) (domain.Result, error) {
		do(body)
		return domain.Result{}, nil
	}
	h := hq.Host()
	h.Company = &testCompany{Company: h.Company, propose: propose, now: time.Now}
	h.Offices = &testOffices{Offices: h.Offices, master: hq.ID}
	return New(h, Deps{SourceOf: func(mesh.ID) Source { return Source{} },
		HasReplicas: replicas.IsEnabled, AwaitRestore: backup.AwaitRestore, RestoreOf: backup.RestoreOf,
		IsClockDisputed: func(context.Context) bool { return false },
		EditCredentials: func(_ context.Context, account credentials.Account, c credentials.Change) error {
			command, err := c.Command(state, account, time.Now())
			if command != nil {
				do(command)
			}
			return err
		}})
}

// testCompany lets a test intercept proposals and set the clock.
type testCompany struct {
	part.Company
	propose proposeFunc
	now     func() time.Time
}

func (c *testCompany) Now() time.Time { return c.now() }

func (c *testCompany) Propose(ctx context.Context, b domain.Body) (domain.Result, error) {
	return c.propose(ctx, b)
}

func (c *testCompany) Update(ctx context.Context, build func() (domain.Body, error)) (domain.Result, error) {
	return setting.Updater{State: c.State(), CatchUp: c.WaitUntilCaughtUp,
		Propose: func(ctx context.Context, b domain.Body, _ []byte) (domain.Result, error) { return c.propose(ctx, b) }}.Update(ctx, build)
}

type testOffices struct {
	part.Offices
	master   mesh.NodeID
	isOnline bool
}

func (o *testOffices) Master() mesh.NodeID       { return o.master }
func (o *testOffices) IsOnline(mesh.NodeID) bool { return o.isOnline }

func companyOf(acc *Accounts) *testCompany { return acc.h.Company.(*testCompany) }
func officesOf(acc *Accounts) *testOffices { return acc.h.Offices.(*testOffices) }

// accountsAt returns accounts whose clock stands at now.
func accountsAt(now time.Time) *Accounts {
	return &Accounts{h: part.Host{Company: &testCompany{now: func() time.Time { return now }}}}
}

func BenchmarkAliasesOf1000People(b *testing.B) {
	for _, aliases := range []int{100, 1000} {
		b.Run(fmt.Sprintf("%d aliases", aliases), func(b *testing.B) {
			acc := company(b, aliases)
			for b.Loop() {
				if all, err := acc.Aliases(b.Context()); err != nil || len(all) != aliases {
					b.Fatal(len(all), err)
				}
			}
		})
	}
}
