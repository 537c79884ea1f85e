package queueadmin

import (
	"reflect"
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

func TestMailThatItsGatewayDoesNotListStaysWithItsOrigin(t *testing.T) {
	entry := func(office, gateway, id, state string) apitypes.QueueEntry {
		recipients := []apitypes.QueueRecipient{{Address: jan, State: state}}
		return apitypes.QueueEntry{Office: office, Gateway: gateway, MessageID: id, Recipients: recipients}
	}
	q := apitypes.CompanyQueue{
		Entries: []apitypes.QueueEntry{
			entry("plzen", "hq", "lost", "waiting"),
			entry("plzen", "hq", "held", "held"),
			entry("plzen", "hq", "taken", "waiting"),
			entry("hq", "", "taken", "waiting"),
		},
		More: []apitypes.QueueOverflow{{Office: "plzen", Gateway: "hq", Messages: 5}},
	}

	omitHandedOver(&q)
	var got []string
	for _, e := range q.Entries {
		got = append(got, e.Office+" "+e.MessageID)
	}
	if !slices.Equal(got, []string{"plzen lost", "plzen held", "hq taken"}) || q.Unlisted() != 5 {
		t.Errorf("got %+v", q)
	}
}

func TestAGatewaysNameSelectsTheMailThatItHasTaken(t *testing.T) {
	run(t, func(w *world) {
		ctx := apitypes.WithActor(w.t.Context(), apitypes.Actor{Name: "admin", Role: apitypes.CompanyAdmin})
		w.plzen.submit(w.plzen, jan)
		for to, want := range map[string]int{"hq": 1, "gateway": 1, "praha": 0, "": 0} {
			found, err := w.console.m.Find(ctx, apitypes.QueueSelector{Destination: to})
			if err != nil || len(found.Entries) != want {
				w.t.Errorf("%q selects %+v, %v", to, found.Entries, err)
			}
		}

		_, err := w.console.m.handler(queue.ActionHold)(ctx, apitypes.QueueSelector{Office: "plzen", Destination: "hq"})
		w.must(err)
		w.expectQueued("hq "+jan+" held", "plzen "+jan+" held")
	})
}

func TestOrderDoesNotDependOnWhichOfficeRespondsFirst(t *testing.T) {
	now := time.Now()
	want := apitypes.CompanyQueue{
		Entries: []apitypes.QueueEntry{
			{Office: "praha", Destination: "wien", Accepted: now.Add(-time.Second)},
			{Office: "hq", Destination: "example.net", Accepted: now},
			{Office: "hq", Destination: "praha", Accepted: now},
			{Office: "plzen", Destination: "brno", Accepted: now},
		},
		More: []apitypes.QueueOverflow{{Office: "hq"}, {Office: "plzen"}},
	}
	got := apitypes.CompanyQueue{Entries: slices.Clone(want.Entries), More: slices.Clone(want.More)}
	slices.Reverse(got.Entries)
	slices.Reverse(got.More)

	sortByAge(&got)
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
