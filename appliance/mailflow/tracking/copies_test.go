package tracking

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part/parttest"
	"posthouse/mailstore/mime"
	"posthouse/transport"
)

var postID, copyID = transport.MessageID{1}, transport.MessageID{2}

func bundleFor(addresses ...string) []transport.Bundle {
	var b transport.Bundle
	for _, address := range addresses {
		b.Rcpts = append(b.Rcpts, transport.Recipient{Address: address})
	}
	return []transport.Bundle{b}
}

func withSubject(subject string) *mime.Structure {
	return &mime.Structure{Envelope: mime.Envelope{Subject: subject}}
}

// recipientsIn returns all addresses that a message's steps name as recipients.
func recipientsIn(m apitypes.TracedMessage) string {
	var all []string
	for _, s := range m.Steps {
		all = append(all, s.To...)
	}
	slices.Sort(all)
	return strings.Join(slices.Compact(all), " ")
}

func TestListCopyIsPartOfItsPost(t *testing.T) {
	const anna, list, reader = "anna@company.test", "news@company.test", "reader@example.net"
	hqOffice := parttest.NewOffice(t)
	brnoOffice := hqOffice.AddOffice("brno", true)
	eva := brnoOffice.AddUser("eva").Address
	hq, brno := newTracing(hqOffice), newTracing(brnoOffice)
	brno.ListQueued = func(context.Context) (apitypes.CompanyQueue, error) {
		return apitypes.CompanyQueue{Entries: []apitypes.QueueEntry{{
			MessageID:  copyID.String(),
			OriginalID: postID.String(),
			Recipients: []apitypes.QueueRecipient{{Address: reader, State: "waiting"}},
		}}}, nil
	}

	hq.h.Add(Step{MessageID: postID.String(), Action: accepted, From: anna, Subject: "Party", To: []string{list}})
	hq.h.Add(Step{MessageID: postID.String(), Action: delivered, To: []string{list}})
	listCopy := &transport.Envelope{ID: copyID, Original: postID, From: "news+bounces@company.test"}
	brno.h.Routed(listCopy, withSubject("[news] Party"), nil, bundleFor(eva, reader))
	brno.h.Add(Step{Action: delivered, To: []string{eva}}.Of(copyID, postID))

	for _, r := range []apitypes.TraceRequest{
		{Text: "party"},
		{Text: "party " + eva},
		{Text: "party", Recipient: reader},
		{Text: copyID.String()},
	} {
		got, found := outcomes(t.Context(), t, brno, r)
		if got != "Party delivered waiting" || found.Messages[0].From != anna {
			t.Errorf("%+v: got %q, %+v", r, got, found)
		}
	}

	for want, admin := range map[string]apitypes.Actor{
		list: {Name: "karel", Role: apitypes.OfficeAdmin, Office: hqOffice.ID},
		eva:  {Name: "petr", Role: apitypes.OfficeAdmin, Office: brnoOffice.ID},
	} {
		_, found := outcomes(apitypes.WithActor(t.Context(), admin), t, brno, apitypes.TraceRequest{Text: "party"})
		if len(found.Messages) != 1 || recipientsIn(found.Messages[0]) != want {
			t.Errorf("%s sees %+v, want only the steps for %s", admin.Name, found.Messages, want)
		}
	}

	for _, tc := range []struct {
		office  *parttest.Office
		request apitypes.TraceRequest
		want    int
	}{
		{brnoOffice, apitypes.TraceRequest{Text: "party", Recipient: eva}, 1},
		{brnoOffice, apitypes.TraceRequest{Text: "[news] party " + eva}, 1},
		{brnoOffice, apitypes.TraceRequest{Text: copyID.String()}, 1},
		{brnoOffice, apitypes.TraceRequest{Text: "party", Recipient: reader}, 0},
		{brnoOffice, apitypes.TraceRequest{Text: "party " + reader}, 0},
		{brnoOffice, apitypes.TraceRequest{Text: "read"}, 0},
		{hqOffice, apitypes.TraceRequest{Recipient: list}, 1},
	} {
		ctx := apitypes.WithActor(t.Context(), apitypes.Actor{Name: "petr", Role: apitypes.OfficeAdmin, Office: tc.office.ID})
		if _, found := outcomes(ctx, t, brno, tc.request); len(found.Messages) != tc.want {
			t.Errorf("%+v at %s finds %+v", tc.request, tc.office.Name, found.Messages)
		}
	}
}

func TestTheLimitRevealsNoConcealedRecipient(t *testing.T) {
	const anna, reader = "anna@company.test", "reader@example.net"
	office := parttest.NewOffice(t)
	tr := newTracing(office)
	for i := range apitypes.MaxTraceMatches + 1 {
		post := transport.MessageID{3, byte(i)}
		tr.h.Add(Step{MessageID: post.String(), Action: accepted, From: anna, To: []string{"news@company.test"}})
		tr.h.Add(Step{Action: "relayed", To: []string{reader}}.Of(copyID, post))
	}

	ctx := apitypes.WithActor(t.Context(), apitypes.Actor{Name: "karel", Role: apitypes.OfficeAdmin, Office: office.ID})
	if _, found := outcomes(ctx, t, tr, apitypes.TraceRequest{Recipient: reader}); len(found.Messages) > 0 || found.IsLimited {
		t.Errorf("%d messages, limited: %v", len(found.Messages), found.IsLimited)
	}
	if _, found := outcomes(ctx, t, tr, apitypes.TraceRequest{Text: anna}); !found.IsLimited {
		t.Error("a search with visible matches is not marked as limited")
	}
}

func TestMailThatAGatewayHasSentNoLongerWaits(t *testing.T) {
	const sent, lost = "jan@example.net", "ida@example.net"
	tr := newTracing(parttest.NewOffice(t))
	tr.ListQueued = func(context.Context) (apitypes.CompanyQueue, error) {
		recipients := []apitypes.QueueRecipient{{Address: sent, State: "waiting"}, {Address: lost, State: "waiting"}}
		return apitypes.CompanyQueue{Entries: []apitypes.QueueEntry{{MessageID: "a", Gateway: "hq", Recipients: recipients}}}, nil
	}
	m := &apitypes.TracedMessage{Steps: []apitypes.TraceStep{{Office: "hq", Action: "relayed", To: []string{sent}}}}

	err := tr.addQueued(t.Context(), map[string]*apitypes.TracedMessage{"a": m})
	if err != nil || len(m.Steps) != 2 || !slices.Equal(m.Steps[1].To, []string{lost}) {
		t.Errorf("got %+v, %v", m.Steps, err)
	}
}

func TestOfficeAdministratorFollowsAForward(t *testing.T) {
	const anna, private, blind = "anna@company.test", "private@example.net", "blind@example.net"
	hqOffice := parttest.NewOffice(t)
	brnoOffice := hqOffice.AddOffice("brno", true)
	eva := brnoOffice.AddUser("eva").Address
	tr := newTracing(hqOffice)
	m := &apitypes.TracedMessage{Steps: []apitypes.TraceStep{
		{Action: accepted, To: []string{anna, blind}},
		{Action: ActionForwarded, To: []string{anna}, By: eva},
		{Action: ActionForwarded, To: []string{eva}, By: private, IsCopy: true},
		{Action: "failed", To: []string{private}, IsCopy: true},
	}}

	ctx := apitypes.WithActor(t.Context(), apitypes.Actor{Name: "petr", Role: apitypes.OfficeAdmin, Office: brnoOffice.ID})
	got := recipientsIn(apitypes.TracedMessage{Steps: tr.visibleSteps(ctx, m)})
	if want := anna + " " + eva + " " + private; got != want {
		t.Errorf("brno's administrator sees %q, want %q", got, want)
	}
}

func TestOnlyUnnamedRecipientsAreRecordedAsRouted(t *testing.T) {
	h := New(time.Now, time.Now)
	env := &transport.Envelope{ID: postID}
	named := []transport.Recipient{{Address: "Anna@company.test"}, {Address: "team@company.test"}}
	h.Routed(env, withSubject("Plan"), named, bundleFor("anna@company.test"))
	if len(h.steps) != 0 {
		t.Errorf("a named recipient was recorded again: %+v", h.steps)
	}

	h.Routed(env, withSubject("Plan"), named, bundleFor("anna@company.test", "jan@company.test"))
	found, err := h.Find(Query{Text: "plan jan@company.test"})
	if err != nil || len(found) != 1 || !slices.Equal(found[0].Steps[0].To, []string{"jan@company.test"}) {
		t.Errorf("found %+v, %v", found, err)
	}
}
