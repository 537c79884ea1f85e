package webmail

import (
	"context"
	"errors"
	"log/slog"
	"net/http/httptest"
	"slices"
	"testing"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/users/portal"
	"posthouse/mailstore/access"
	"posthouse/mailstore/mime"
)

func TestDeliveryStatusOfSentMessages(t *testing.T) {
	now := time.Date(2026, 12, 24, 15, 0, 0, 0, time.UTC)
	var asked []apitypes.SentMessage
	var sent apitypes.DeliveryReport
	var failure error
	s := fakes{Log: slog.New(slog.DiscardHandler),
		Senders:   func(portal.User) []string { return []string{"eva@x", "info@x"} },
		Colleague: func(a string) (string, string, bool) { return map[string]string{"david@x": "David"}[a], "", false },
		Sent: func(_ context.Context, q apitypes.DeliveryReportRequest) (apitypes.DeliveryReport, error) {
			asked = q.Messages
			return sent, failure
		}}.withoutPages()
	v := &request{Request: httptest.NewRequest("GET", "/webmail", nil), Lang: i18n.ByCode("en"), Now: now}
	v.User.Address = "eva@x"
	from := func(id, address string, ago time.Duration) message {
		m := message{Message: access.Message{Received: now.Add(-ago)}}
		m.Envelope = mime.Envelope{MessageID: id, From: []mime.Address{{Mailbox: address, Host: "x"}}}
		m.Envelope.To = []mime.Address{{Name: "Anna", Mailbox: "anna", Host: "x"}}
		return m
	}
	show := func() (lines [][]deliveryLine) {
		ms := []message{from("1", "info", time.Hour), from("2", "boss", time.Hour), from("3", "eva", 40*24*time.Hour)}
		s.addDeliveryStatus(v, s.identity(v), ms)
		for _, m := range ms {
			lines = append(lines, m.Delivery)
		}
		return lines
	}
	check := func(name string, want ...deliveryLine) {
		t.Helper()
		if got := show(); !slices.Equal(got[0], want) || got[1] != nil || got[2] != nil || len(asked) != 1 || asked[0].ID != "1" {
			t.Errorf("%s: %+v, asked for %v", name, got, asked)
		}
	}
	check("too old for the offices, or not sent here")
	sent.LocalOnly = true
	check("branch-only office", deliveryLine{Text: "Delivery status is not available at this office."})
	sent.Unreachable = []string{"praha"}
	check("unreachable office", deliveryLine{Text: "Delivery status is temporarily unavailable because these offices did not respond: praha."})
	sent = apitypes.DeliveryReport{}
	failure = errors.New("late")
	check("timeout", deliveryLine{Text: "Delivery status is not available at this office."})
	failure = nil
	setStatus := func(rs ...apitypes.RecipientDelivery) {
		sent.Messages = []apitypes.MessageDelivery{{ID: "1", Recipients: rs}}
	}
	anna := apitypes.RecipientDelivery{Address: "anna@x", State: apitypes.DeliveryDelivered}
	david := apitypes.RecipientDelivery{Address: "david@x", State: apitypes.DeliveryDelivered}
	setStatus(anna, david)
	check("delivered", deliveryLine{Text: "delivered to Anna and David", IsFinal: true})
	david = apitypes.RecipientDelivery{Address: "david@x", State: apitypes.DeliveryQueued, Office: "praha", Since: now.Add(-58 * time.Minute)}
	setStatus(david)
	check("queued", deliveryLine{Text: "queued for the office praha: connection down since 14:02"})
	setStatus(anna, david)
	check("partly queued", deliveryLine{Text: "delivered to Anna", IsFinal: true},
		deliveryLine{Text: "queued for the office praha: connection down since 14:02", Recipients: "David"})
	setStatus(apitypes.RecipientDelivery{Address: "all@x", State: apitypes.DeliveryFailed, Members: 2, Reply: "550 gone"})
	check("failed", deliveryLine{Text: "not delivered to 2 of all@x: 550 gone", IsFailure: true, IsFinal: true})
}

func TestCutOffOfficeWarnsOfExternalMail(t *testing.T) {
	for isCutOff, want := range map[bool]string{false: "", true: externalDelayText} {
		s := fakes{IsCutOff: isCutOff}.withoutPages()
		if got := s.queuedSentence(&request{Lang: i18n.ByCode("en")}, "joe@example.net"); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
