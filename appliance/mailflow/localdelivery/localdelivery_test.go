package localdelivery

import (
	"context"
	"errors"
	"strings"
	"testing"

	"posthouse/appliance/core/part"
	"posthouse/appliance/core/part/parttest"
	"posthouse/appliance/mailflow/officemail"
	"posthouse/mailstore"
	"posthouse/mesh"
	"posthouse/mesh/panics"
	"posthouse/transport"
)

func TestAPanicInAHookDefersOnlyItsMessage(t *testing.T) {
	ctx, o := t.Context(), parttest.NewOffice(t)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	o.Open()
	anna := o.User("anna").Mailbox
	must(o.Mail.Create(ctx, anna, 0))
	hook := func(_ context.Context, a *part.Arrival) error {
		if a.Structure.Envelope.Subject == "bad" {
			panic("a bug")
		}
		return nil
	}
	s := New(o.Host(), Deps{Parts: func() []part.Part { return []part.Part{{OnArrival: hook}} },
		PrepareMailbox:  func(context.Context, mesh.MailboxID) (bool, error) { return true, nil },
		ForwardsOutside: func(mesh.MailboxID) bool { return false },
		WaitForMailbox:  func(context.Context, mesh.MailboxID) error { return nil },
		Deferral:        func(mesh.MailboxID) (*transport.Fault, error) { return nil, nil },
		AfterHooks:      func(context.Context, *mailstore.Delivery) error { return nil },
		Start: func(ctx context.Context, d *mailstore.Delivery, hooks func(context.Context, *mailstore.Delivery) error) (*mailstore.Pending,
			error) {
			must(hooks(ctx, d))
			return o.Mail.StartDelivery(ctx, d)
		}})
	for i, subject := range []string{"bad", "good"} {
		draft, structure, err := officemail.NewDraft(ctx, o.Journal, strings.NewReader("Subject: "+subject+"\r\n\r\ntext\r\n"))
		must(err)
		defer draft.Discard()
		id := transport.MessageID{byte(i + 1)}
		pending, err := s.StartDelivery(ctx, &mailstore.Delivery{Envelope: transport.Envelope{ID: id},
			Rcpts: []transport.Recipient{{Mailbox: anna}}, Draft: draft, Structure: structure})
		if subject == "good" {
			must(err)
			_, err = pending.Applied(ctx)
			must(err)
		} else if !errors.Is(err, panics.ErrRecovered) || !transport.AsFault(err).Temporary() {
			t.Errorf("after a panic: %v, want a temporary failure", err)
		}
		if isStored, err := o.Mail.Delivered(id, anna); err != nil || isStored != (subject == "good") {
			t.Errorf("the %s message is stored: %v, %v", subject, isStored, err)
		}
	}
}
