package queueadmin

import (
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/transport/queue"
)

// expectListed checks the company's list, each entry as "office destination: reason".
func (w *world) expectListed(want ...string) []apitypes.QueueEntry {
	w.t.Helper()
	ctx := apitypes.WithActor(w.t.Context(), apitypes.Actor{Name: "admin", Role: apitypes.CompanyAdmin})
	listed, err := w.console.m.ListAll(ctx)
	w.must(err)
	var got []string
	for _, e := range listed.Entries {
		got = append(got, e.Office+" "+e.Destination+": "+e.Reason)
	}
	if !slices.EqualFunc(got, want, strings.HasPrefix) {
		w.t.Fatalf("listed: %q, want %q", got, want)
	}
	return listed.Entries
}

func TestMailAtAGatewayIsListedOnce(t *testing.T) {
	run(t, func(w *world) {
		w.console = w.praha
		w.hq.IsCutOff.Store(true)
		began := time.Now()
		w.plzen.submit(w.plzen, jan)
		w.hq.IsCutOff.Store(false)
		wait(10 * time.Minute)
		if e := w.expectListed("hq example.net: 450 later")[0]; !e.Accepted.Equal(began) {
			t.Errorf("it has waited since %v, want %v", e.Accepted, began)
		}

		w.hq.IsCutOff.Store(true)
		if e := w.expectListed("plzen gateway: ")[0]; e.Gateway != "hq" {
			t.Errorf("the gateway is %q", e.Gateway)
		}
		w.hq.IsCutOff.Store(false)

		w.must(w.act(queue.ActionHold, w.hq, jan))
		w.expectListed("hq example.net: on hold")
	})
}

func TestOnlyHeldMailIsListedAfterItsGatewayHasEndedIt(t *testing.T) {
	entry := func(id, state string) apitypes.QueueEntry {
		return apitypes.QueueEntry{ID: id, Gateway: "hq", Recipients: []apitypes.QueueRecipient{{Address: jan, State: state}}}
	}
	q := apitypes.CompanyQueue{
		Entries: []apitypes.QueueEntry{entry("1", "waiting"), entry("2", "held")},
		More:    []apitypes.QueueOverflow{{Gateway: "hq", Messages: 5}, {Gateway: "praha", Messages: 7}},
	}

	omitHandedOver(&q, map[string]bool{"hq": true})
	if len(q.Entries) != 1 || q.Entries[0].ID != "2" || q.Unlisted() != 7 {
		t.Errorf("got %+v", q)
	}
}
