package mailsettings

import (
	"context"
	"io"
	"log/slog"
	"slices"
	"testing"
	"time"

	"posthouse/appliance/core/part"
	"posthouse/appliance/users/sharing"
	"posthouse/mailstore"
	"posthouse/mailstore/journal/journaltest"
	"posthouse/mailstore/mime"
	"posthouse/mailstore/rows"
	"posthouse/mailstore/rules"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/identity"
	"posthouse/transport"
)

// The domain state alone decides, so it does not matter which release wrote it or where the stored rules came from.
func TestDeliveryToClosedAccounts(t *testing.T) {
	const (
		left      = `{"version":1,"since":"2026-12-24T10:00:00Z"}`
		chosen    = `{"version":1,"at":"2026-12-24T10:00:00Z","by":"karla","mail_to":"olga@other.test"}`
		successor = "olga@other.test"
		private   = "private@example.org"
	)
	log, mailbox := slog.New(slog.DiscardHandler), mesh.MailboxID{1}
	p := &Service{d: Deps{RulesLog: log, Addresses: surroundings{}, Forwarding: surroundings{}}}
	var sent []string
	j := journaltest.NewDisk(t).Open(t)
	p.rules = rules.New(rules.Deps{Rows: rows.New(j, time.Now), Now: time.Now, Log: log, CanonicalAddress: p.canonicalAddress,
		Colleague: func(string) bool { return false },
		Person: func(m mesh.MailboxID) (rules.Person, bool) {
			u, ok := p.state.UserByMailbox(m)
			return ruleOwner(u, func() *time.Location { return time.UTC }), ok
		},
		IsPaused: func(m mesh.MailboxID, r rules.Rules) bool {
			u, _ := p.state.UserByMailbox(m)
			return p.IsForwardingPaused(u, r)
		},
		Send: func(_ context.Context, _ *transport.Envelope, to transport.Recipient, _ io.Reader) error {
			sent = append(sent, to.Address)
			return nil
		}})
	if err := j.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := p.rules.SetList(t.Context(), mailbox, []rules.Rule{{If: []rules.Condition{{What: rules.Outside}},
		Then: rules.Action{Forward: private, Trash: true, Read: true}}}); err != nil {
		t.Fatal(err)
	}
	if err := p.rules.SetSender(t.Context(), mailbox, "blocked.test", rules.Blocked); err != nil {
		t.Fatal(err)
	}
	for i, c := range []struct {
		name       string
		disabled   bool
		attributes map[string]string
		forwardTo  string
		blocked    bool // the user has blocked the sender
		wantSent   []string
		wantUse    mailstore.SpecialUse
		keepsCopy  bool // although the successor gets the message
	}{
		{name: "active", wantSent: []string{private}, wantUse: mailstore.Trash},
		{name: "active, blocked sender", blocked: true, wantUse: mailstore.Junk},
		{name: "before the last day", attributes: map[string]string{"leave.on": "2199-01-31", "leave.chosen": chosen},
			wantSent: []string{private}, wantUse: mailstore.Trash},
		{name: "offboarded", disabled: true, attributes: map[string]string{"left": left}, forwardTo: successor, wantSent: []string{successor}},
		{name: "offboarded, blocked sender", disabled: true, attributes: map[string]string{"left": left}, forwardTo: successor, blocked: true,
			wantSent: []string{successor}},
		{name: "handover pending, own forwarding", disabled: true, attributes: map[string]string{"left": left, "leave.chosen": chosen},
			forwardTo: private, wantSent: []string{successor}, keepsCopy: true},
		{name: "handover stored but not confirmed", disabled: true, attributes: map[string]string{"left": left, "leave.chosen": chosen},
			forwardTo: successor, wantSent: []string{successor}},
		{name: "offboarded, then enabled", attributes: map[string]string{"left": left}, wantSent: []string{private}, wantUse: mailstore.Trash},
		{name: "shared", disabled: true, attributes: sharing.Mailbox{EveryoneCanRead: true}.Attributes()},
		{name: "disabled", disabled: true, forwardTo: private},
	} {
		t.Run(c.name, func(t *testing.T) {
			p.state, sent = company(t), nil
			u, _ := p.state.UserByMailbox(mailbox)
			update := &domain.Command{ID: identity.NewID(), Body: &domain.UpdateUser{User: u.ID, Disabled: &c.disabled, Attributes: c.attributes}}
			b, err := p.state.Prepare(update.Encode(), 1, time.Unix(2, 0))
			if err != nil {
				t.Fatal(err)
			}
			if r, err := p.state.ApplyResult(3, 1, b); err != nil || r.Err() != nil {
				t.Fatal(err, r.Err())
			}
			if err := p.rules.Set(t.Context(), mailbox, rules.Rules{ForwardTo: c.forwardTo}); err != nil {
				t.Fatal(err)
			}
			from := "joe@customer.test"
			if c.blocked {
				from = "joe@blocked.test"
			}
			text := letter("From: " + from + "\r\n\r\nHello.\r\n")
			r, _ := text.Open()
			structure, err := mime.Parse(r, text.Size())
			if err != nil {
				t.Fatal(err)
			}
			a := &part.Arrival{Envelope: &transport.Envelope{ID: transport.MessageID{byte(i + 1)}, Origin: transport.OriginOutside, From: from},
				Recipient: &transport.Recipient{Mailbox: mailbox}, Structure: structure, Body: text}
			if err := p.applySenderLists(t.Context(), a); err != nil {
				t.Fatal(err)
			}
			if err := p.rules.Arrived(t.Context(), mailbox, a.Envelope, a.Structure, a.Body, &a.Place); err != nil {
				t.Fatal(err)
			}
			if !slices.Equal(sent, c.wantSent) || a.Use != c.wantUse {
				t.Errorf("sent to %q and stored in %q, want %q and %q", sent, a.Use, c.wantSent, c.wantUse)
			}
			if c.disabled && (len(a.Flags) > 0 || a.Done != (slices.Contains(sent, successor) && !c.keepsCopy)) {
				t.Errorf("the message is hidden from the readers of the mailbox: %+v", a.Place)
			}
		})
	}
}
