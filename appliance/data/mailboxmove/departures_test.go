package mailboxmove

import (
	"errors"
	"strings"
	"testing"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/part/parttest"
	"posthouse/appliance/users/accounts"
	"posthouse/mesh"
	"posthouse/mesh/domain"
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
		v := New(part.Host{}, Deps{Outbox: fixedOutbox{hasScheduled: test.hasScheduled}})
		got, err := v.outboxSuccessor(&domain.User{Address: "anna@company.test"}, &domain.Node{ID: 2, Name: "praha"}, &test.reply)
		refusal, isFinal := errors.AsType[*apitypes.Error](err) // other errors make the move try again
		if got != test.want || isFinal != test.isRefused || isFinal && !strings.Contains(refusal.Text, "praha") {
			t.Errorf("%s: got %v, %v", test.name, got, err)
		}
	}
}

func TestAbandonedMoveKeepsAFailedOverUsersOffice(t *testing.T) {
	hq := parttest.NewOffice(t)
	anna := hq.User("anna").ID
	hq.Apply(&domain.UpdateUser{User: anna, Attributes: map[string]string{accounts.FailoverAttribute.Name: accounts.FailoverValue(2, 1)}})
	v := New(hq.Host(), Deps{})
	if err := v.point(t.Context(), &domain.SetHome{User: anna, Home: 1, IfVersion: 1}); err != nil {
		t.Fatal(err)
	}
	if u, _ := hq.State.User(anna); u.OwnNode() != 2 {
		t.Errorf("the user now belongs to %s", u.OwnNode())
	}
}
