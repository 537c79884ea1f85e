package accounts

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"posthouse/appliance/core/setting"
	"posthouse/appliance/security/credentials"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/identity"
)

// company has 1,000 people, and as many aliases as are asked for.
func company(b testing.TB, aliases int) *Accounts {
	const hq = mesh.NodeID(1)
	key, err := identity.Generate(rand.Reader)
	if err != nil {
		b.Fatal(err)
	}
	ring, state, index := identity.Keyring{Key: key, Node: hq}, domain.NewMachine(), uint64(0)
	state.SetKeyring(ring)
	do := func(body domain.Body) {
		index++
		c := domain.Command{ID: identity.NewID(), Actor: "karla", Via: hq, At: domain.TimeOf(time.Now()), Body: body}
		if r, err := state.ApplyResult(index, 1, c.Encode()); err != nil || r.Code != domain.OK {
			b.Fatalf("%+v %v", r, err)
		}
	}
	candidates, err := domain.NewCandidateKey(ring, key.SealKey())
	if err != nil {
		b.Fatal(err)
	}
	karla := domain.Admin{ID: identity.NewID(), Name: "karla"}
	if karla.Verifier, err = domain.SealForCandidates(ring, karla.ID, []byte("hers"), candidates); err != nil {
		b.Fatal(err)
	}
	person := func(i int) domain.User {
		return domain.User{ID: identity.NewID(), Mailbox: mesh.MailboxID(identity.NewID()),
			Address: fmt.Sprintf("person%d@company.test", i), Home: hq}
	}
	first := person(0)
	do(&domain.Found{Lineage: mesh.ID{1}, Domain: domain.Domain{ID: identity.NewID(), Name: "company.test"}, User: first, Admin: karla,
		Key:  *candidates,
		Node: domain.AdmitNode{ID: hq, Name: "hq", Key: key.Hash(), Seal: key.SealKey(), Voter: true, Level: domain.Level}})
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
	var acc *Accounts
	acc = New(Deps{Update: func(ctx context.Context, build func() (domain.Body, error)) (domain.Result, error) {
		return setting.Updater{State: state, CatchUp: func(context.Context) error { return nil },
			Propose: func(ctx context.Context, b domain.Body, _ []byte) (domain.Result, error) {
				return acc.d.Propose(ctx, b)
			}}.Update(ctx, build)
	}, State: state, Now: time.Now, SourceOf: func(mesh.ID) Source { return Source{} }, Propose: propose,
		Self: func() mesh.NodeID { return hq }, Master: func() mesh.NodeID { return hq }, CheckCanAdminister: func() error { return nil },
		Log: slog.New(slog.DiscardHandler),
		EditCredentials: func(_ context.Context, account credentials.Account, c credentials.Change) error {
			command, err := c.Command(state, account, time.Now())
			if command != nil {
				do(command)
			}
			return err
		}})
	return acc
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
