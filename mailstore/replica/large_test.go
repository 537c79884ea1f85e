package replica

import (
	"bytes"
	"io"
	"strings"
	"testing"

	"posthouse/mailstore"
	"posthouse/mailstore/rows/rowstest"
)

func TestIntegrationReplicaOfMoreRowsThanAFrameLists(t *testing.T) {
	p := newPair(t)
	p.setRow("stale", []byte("v"))
	p.catchUp()
	p.setRow("stale", nil)
	p.deliver(100)
	rowstest.Fill(t, p.home.Rows, rowPrefix+strings.Repeat("k", 1000), 66_000, []byte("v"))

	p.catchUp()
	p.checkEqual()
}

func TestIntegrationRoundsWithManyDeletedMessages(t *testing.T) {
	deleted := make([]mailstore.DeltaMessage, 1_000_000)
	offer := &mailstore.BodyOffer{}
	for i := range deleted {
		deleted[i] = mailstore.DeltaMessage{Folder: 1, UID: mailstore.UID(i + 1), Size: 80_000, Received: 1.8e9, DeletedOn: 21_000, Offer: offer}
	}
	checkRoundsAreSent(t, &mailstore.Delta{Messages: deleted})
}

func TestRoundsThatDoNotFitTogetherAreSentApart(t *testing.T) {
	d := &mailstore.Delta{Folders: []mailstore.FolderDelta{{Expunged: make([][2]mailstore.UID, maxElements/5)}}}
	checkRoundsAreSent(t, d, d)
}

// checkRoundsAreSent checks that each delta gets an exchange of its own, whose request the other end can read.
func checkRoundsAreSent(t *testing.T, deltas ...*mailstore.Delta) {
	p := newPair(t)
	var rounds []*Round
	var replies, sent bytes.Buffer
	for _, d := range deltas {
		rounds = append(rounds, &Round{source: p.source, plan: plan{Mailbox: testMailbox, Delta: d}})
		must(t, writeFrame(&replies, &reply{Answers: []answer{refusal(ErrStale)}}))
	}
	sendErr := NewConn(stream{&replies, &sent}).Send(rounds, Mark{})

	for i, d := range deltas {
		var q request
		if err := readFrame(&sent, &q); err != nil || sendErr != nil {
			t.Fatalf("receive: %v; send: %v", err, sendErr)
		}
		if got := len(q.Plans[0].Delta.Messages); got != len(d.Messages) || rounds[i].Err != ErrStale {
			t.Errorf("round %d has %d messages and the result %v", i, got, rounds[i].Err)
		}
	}
	if err := readFrame(&sent, &request{}); err != io.EOF {
		t.Errorf("after the rounds: %v", err)
	}
}
