package access

import (
	"testing"
	"time"
)

func TestSearchOrderAtAnotherOffice(t *testing.T) {
	mail, _, _ := newRemoteMailbox(t)
	for i, header := range []string{
		"From: Bob <z@x>\r\nTo: c@x\r\nSubject: 1", "From: c@x\r\nCc: b@x\r\nSubject: 2\r\nComments: the largest of them",
		"From: Álva <y@x>\r\nTo: c@x\r\nSubject: 3",
	} {
		addMessage(t, mail, inbox, header+"\r\n\r\nHello.\r\n", time.Unix(int64(1_700_000_000+i), 0))
	}
	for _, tc := range []struct {
		order, reported Order
		want            string
	}{
		{OldestFirst, OldestFirst, "123"},
		{LargestFirst, LargestFirst, "231"},
		{BySender, BySender, "312"},
		{ByRecipient, ByRecipient, "231"},
		{"later", NewestFirst, "321"},
	} {
		got := ""
		for skip := range len(tc.want) {
			page, err := mail.Search(t.Context(), inbox, Query{Order: tc.order}, skip, 1)
			must(t, err)
			if got += page.Messages[0].Envelope.Subject; page.Order != tc.reported || page.HasMore != (page.Total == len(tc.want)) {
				t.Errorf("%s: order %q, more %t, total %d", tc.order, page.Order, page.HasMore, page.Total)
			}
		}
		if got != tc.want {
			t.Errorf("%s: got %s, want %s", tc.order, got, tc.want)
		}
	}

	page, err := rpcSearchSorted.call(t.Context(), mail, searchRequest{inbox, Query{Order: BySender}, 0, 1})
	if err != nil || page.Order != BySender {
		t.Errorf("the request of 1.6: order %q, %v", page.Order, err)
	}
}
