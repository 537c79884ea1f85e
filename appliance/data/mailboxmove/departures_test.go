package mailboxmove

import (
	"context"
	"crypto/rand"
	"errors"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/users/accounts"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/identity"
)

// fixedOutbox implements only HasScheduled.
type fixedOutbox struct {
	Outbox
	hasScheduled bool
}

func (o fixedOutbox) HasScheduled(mesh.MailboxID) (bool, error) { return o.hasScheduled, nil }

func TestOlderOfficeGetsNoScheduledMessages(t *testing.T) {
	for _, test := range []struct {
		name         string
		reply        moveReply
		hasScheduled bool
		want         mesh.NodeID
		isRefused    bool
	}{
		{"current office", moveReply{SendsScheduled: true}, true, 2, false},
		{"older office", moveReply{}, true, 0, true},
		{"older office, nothing scheduled", moveReply{}, false, 0, false},
	} {
		v := &Mover{Deps: Deps{Outbox: fixedOutbox{hasScheduled: test.hasScheduled}}}
		got, err := v.outboxSuccessor(&domain.User{Address: "anna@company.test"}, &domain.Node{ID: 2, Name: "praha"}, &test.reply)
		refusal, isFinal := errors.AsType[*apitypes.Error](err) // other errors make the move try again
		if got != test.want || isFinal != test.isRefused || isFinal && !strings.Contains(refusal.Text, "praha") {
			t.Errorf("%s: got %v, %v", test.name, got, err)
		}
	}
}

// localCompany applies each command at once. It implements only State and Propose.
type localCompany struct {
	Company
	state *domain.Machine
}

func (c localCompany) State() *domain.Machine { return c.state }

func (c localCompany) Propose(_ context.Context, b domain.Body) (domain.Result, error) {
	command, err := c.state.Prepare((&domain.Command{ID: identity.NewID(), Body: b}).Encode(), 1, time.Now())
	if err != nil {
		return domain.Result{}, err
	}
	index, _ := c.state.Applied()
	r, err := c.state.ApplyResult(index+1, 1, command)
	return r, errors.Join(err, r.Err())
}

func (c localCompany) must(t *testing.T, b domain.Body) {
	t.Helper()
	if _, err := c.Propose(t.Context(), b); err != nil {
		t.Fatal(err)
	}
}

func newKey(t *testing.T) *identity.Key {
	k, err := identity.Generate(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return k
}

// newLocalCompany founds a company with one user and the office hq, whose ID is 1.
func newLocalCompany(t *testing.T, u domain.User) localCompany {
	k := newKey(t)
	c, ring := localCompany{state: domain.NewMachine()}, identity.Keyring{Key: k, Node: 1}
	c.state.SetKeyring(ring)
	admin := domain.Admin{ID: identity.NewID(), Name: "jana"}
	key, err := domain.NewCandidateKey(ring, k.SealKey())
	if err == nil {
		admin.Verifier, err = domain.SealForCandidates(ring, admin.ID, []byte("hash"), key)
	}
	if err != nil {
		t.Fatal(err)
	}
	c.must(t, &domain.Found{Lineage: mesh.ID{1}, Admin: admin, Key: *key, User: u,
		Node:   domain.AdmitNode{ID: 1, Name: "hq", Key: k.Hash(), Seal: k.SealKey(), Voter: true, Level: domain.Level},
		Domain: domain.Domain{ID: identity.NewID(), Name: "company.test"}})
	return c
}

func TestAbandonedMoveKeepsAFailedOverUsersOffice(t *testing.T) {
	david := identity.NewID()
	c := newLocalCompany(t, domain.User{ID: david, Mailbox: mesh.MailboxID{1}, Address: "david@company.test", Home: 1,
		Attributes: map[string]string{accounts.FailoverAttribute: accounts.FailoverValue(2, 1)}})
	v := &Mover{Deps: Deps{Company: c, Offices: fixedOffice{id: 1}}}
	if err := v.point(t.Context(), &domain.SetHome{User: david, Home: 1, IfVersion: 1}); err != nil {
		t.Fatal(err)
	}
	if u, _ := c.state.User(david); accounts.OfficeOf(u) != 2 {
		t.Errorf("the user now belongs to %s", accounts.OfficeOf(u))
	}
}
