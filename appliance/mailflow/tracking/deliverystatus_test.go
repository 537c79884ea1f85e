package tracking

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"posthouse/appliance/core/apitypes"
	"posthouse/mailstore/journal/journaltest"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport"
)

func TestASentMessageIsFoundByItsIDAmongThoseOfTheSameLogIn(t *testing.T) {
	sentAt := time.Now().Add(-3 * time.Hour)
	h := New(func() time.Time { return sentAt }, time.Now)
	h.Open(open(t, journaltest.NewDisk(t)))
	pass := func(n byte, login string) {
		env := transport.Envelope{ID: transport.MessageID{n}, Login: login}
		h.Passed(transport.Passed{Envelope: env, MessageID: "1@x", Recipients: []string{"eva@x"}})
		h.Add(Step{MessageID: transport.MessageID{n}.String(), Action: delivered, To: []string{"eva@x"}})
	}
	pass(1, "anna@x")
	pass(2, "boris@x")
	pass(3, "") // from outside
	find := func(login, id string, at time.Time) (n int) {
		t.Helper()
		by := func(who string) bool { return who == login }
		steps, err := h.sent(t.Context(), by, apitypes.SentMessage{ID: id, At: at}, func([]Step) bool { return true })
		if err != nil {
			t.Fatal(err)
		}
		return len(steps)
	}
	look := func() {
		t.Helper()
		if n := find("anna@x", "1@x", sentAt.Add(10*time.Minute)); n != 2 {
			t.Errorf("%d steps of one's own message, want 2", n)
		}
		if n := find("carl@x", "1@x", sentAt) + find("anna@x", "2@x", sentAt); n != 0 {
			t.Errorf("%d steps of other messages", n)
		}
	}
	look() // before it is on disk
	if err := h.flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	h.now = time.Now
	look()
	if ms, err := h.Find(Query{Text: "<1@X>", Since: sentAt.Add(-time.Minute)}); err != nil || len(ms) != 3 {
		t.Errorf("found %d by the Message-ID, %v", len(ms), err)
	}
}

func TestDeliveryStatusOfEachRecipient(t *testing.T) {
	since := time.Date(2026, 12, 24, 14, 2, 0, 0, time.UTC)
	view := &mesh.View{Self: 1, Members: []mesh.Member{{ID: 1, Name: "hq", State: mesh.Serving, Gateway: true},
		{ID: 2, Name: "praha", State: mesh.Unreachable, Since: since}}}
	person := func(name string, home mesh.NodeID) domain.Recipient {
		return domain.Recipient{Address: name + "@x", Mailbox: mesh.MailboxID{name[0]}, Home: home}
	}
	resolve := func(a string) ([]domain.Recipient, bool) {
		switch a {
		case "Anna@x":
			return []domain.Recipient{person("anna", 1)}, false
		case "david@x":
			return []domain.Recipient{person("david", 2)}, false
		case "all@x":
			return []domain.Recipient{person("anna", 1), person("boris", 1), person("david", 2)}, true
		case "alias@x":
			return []domain.Recipient{{Address: "secret@example.net"}}, false
		}
		return nil, false
	}
	step := func(what, to, said string) Step { return Step{Action: what, To: []string{to}, Detail: said} }
	waits := apitypes.RecipientDelivery{Address: "david@x", State: apitypes.DeliveryQueued, Office: "praha", Since: since}
	members := waits
	members.Address, members.Members = "all@x", 1
	is := func(address string, state apitypes.DeliveryState, said string) apitypes.RecipientDelivery {
		return apitypes.RecipientDelivery{Address: address, State: state, Reply: said}
	}
	const joe = "joe@example.net"
	busy := step("deferred", joe, "busy")
	for name, c := range map[string]struct {
		to    string
		steps []Step
		want  []apitypes.RecipientDelivery
	}{
		"delivered, into a folder of which the sender does not hear": {"Anna@x",
			[]Step{step(delivered, "anna@x", ""), step(ActionJunk, "anna@x", "")},
			[]apitypes.RecipientDelivery{is("Anna@x", apitypes.DeliveryDelivered, "")}},
		"the line is down": {"david@x", nil, []apitypes.RecipientDelivery{waits}},
		"delivered before that": {"david@x", []Step{step(delivered, "david@x", "")},
			[]apitypes.RecipientDelivery{is("david@x", apitypes.DeliveryDelivered, "")}},
		"tried again": {joe, []Step{busy}, []apitypes.RecipientDelivery{is(joe, apitypes.DeliveryQueued, "busy")}},
		"failed":      {joe, []Step{busy, step("failed", joe, "gone")}, []apitypes.RecipientDelivery{is(joe, apitypes.DeliveryFailed, "gone")}},
		"who is behind an address": {"alias@x", []Step{step("failed", "secret@example.net", "no secret here")},
			[]apitypes.RecipientDelivery{is("alias@x", apitypes.DeliveryFailed, "")}},
		"nothing happened yet": {"Anna@x", nil, []apitypes.RecipientDelivery{is("Anna@x", apitypes.DeliveryInProgress, "")}},
		"a group in several states": {"all@x", []Step{step(delivered, "anna@x", ""), step("relayed", "boris@x", "ok")},
			[]apitypes.RecipientDelivery{{Address: "all@x", State: apitypes.DeliveryDelivered, Members: 2}, members}},
	} {
		got := fates(append([]Step{step(accepted, c.to, "<1@x>")}, c.steps...), view, resolve)
		if d := cmp.Diff(c.want, got); d != "" {
			t.Errorf("%s: %s", name, d)
		}
	}
	view.Members[0].Offline = true
	if got := fates([]Step{step(accepted, "joe@example.net", "")}, view, resolve); got[0].State != apitypes.DeliveryQueued ||
		got[0].Office != "" {
		t.Errorf("without Internet: %+v", got)
	}
}
