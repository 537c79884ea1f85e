package ui

import (
	"fmt"
	"slices"
	"testing"

	"posthouse/appliance/core/apitypes"
)

func TestQueueSummaryNamesEachCause(t *testing.T) {
	q := apitypes.CompanyQueue{
		Entries: []apitypes.QueueEntry{
			{Office: "hq", Destination: "praha", Reason: "on hold", Held: "by an admin"},
			{Office: "hq", Destination: "praha", Reason: "full", FullMailboxes: []string{"ida@company.test"}},
			{Office: "hq", Destination: "praha", Reason: "full", FullMailboxes: []string{"ida@company.test"}},
			{Office: "hq", Destination: "praha", Reason: "deferred"},
			{Office: "plzen", Destination: "gateway", Gateway: "hq", Reason: "being sent"},
		},
		More: []apitypes.QueueOverflow{{Office: "hq", Destination: "praha", Messages: 9}},
	}
	offices := []apitypes.Member{{Name: "hq", State: "serving"}, {Name: "praha", State: "serving"}}

	var got []string
	for _, d := range summarizeQueue(q, offices) {
		for _, at := range d.Causes {
			got = append(got, fmt.Sprintf("%s %d of %d %q: %s%s", d.Name, at.Messages, d.Messages, at.Reason, at.OfficeToCheck, at.FullMailbox))
		}
	}
	want := []string{
		`praha 1 of 13 "on hold": `,
		`praha 2 of 13 "full": ida@company.test`,
		`praha 1 of 13 "deferred": praha`,
		`praha 9 of 13 "": `,
		`gateway 1 of 1 "being sent": `,
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestQueueSummaryBoundsTheReasons(t *testing.T) {
	var q apitypes.CompanyQueue
	for i := range mostCauses + 5 {
		q.Entries = append(q.Entries, apitypes.QueueEntry{Office: "hq", Destination: "example.net", Reason: fmt.Sprint("450 ticket ", i)})
	}

	causes := summarizeQueue(q, nil)[0].Causes
	if rest := causes[len(causes)-1]; len(causes) != mostCauses+1 || rest.Reason != "" || rest.Messages != 5 {
		t.Errorf("%d causes, the last is %+v", len(causes), rest)
	}
}

func TestMessageAndItsCopiesShareARow(t *testing.T) {
	rows := groupByMessage([]apitypes.QueueEntry{
		{MessageID: "a", Destination: "praha"},
		{MessageID: "b", Subject: "Lunch"},
		{MessageID: "a", Destination: "example.net", Subject: "Offer"},
		{MessageID: "c", OriginalID: "a"},
	})
	if len(rows) != 2 || rows[0].TraceID != "a" || rows[0].Subject != "Offer" || len(rows[0].Entries) != 3 {
		t.Errorf("%d rows, the first is %+v", len(rows), rows[0])
	}
}
