package replica

import (
	"bytes"
	"encoding/binary"
	"io"
	"strings"
	"testing"

	"github.com/fxamacker/cbor/v2"

	"posthouse/mailstore"
)

func TestOversizedRoundsAreRefused(t *testing.T) {
	inbox := mailstore.ShapeFolder{ID: 1, Name: "INBOX"}
	delta := func(f mailstore.ShapeFolder, messages ...mailstore.DeltaMessage) *request {
		d := &mailstore.Delta{Counter: 1, Shape: &mailstore.Shape{Folders: []mailstore.ShapeFolder{f}}, Messages: messages}
		return &request{Plans: []plan{{Mailbox: testMailbox, Delta: d}}}
	}
	long := inbox
	long.Use = mailstore.SpecialUse(strings.Repeat("x", 600<<10))
	empty := map[int]any{4: map[int]any{10: make([]struct{}, maxElements/2+1)}}
	tooMany, err := cbor.Marshal(map[int]any{1: []any{empty, empty}})
	must(t, err)
	for name, input := range map[string][]byte{
		"a special use that does not fit in a row": encodeExchange(t, delta(long)),
		"more bytes than announced": encodeExchange(t, delta(inbox, mailstore.DeltaMessage{Folder: 1, UID: 1, Size: 1}),
			&header{Size: 4}, "a: b\x00"),
		"many empty elements": append(binary.BigEndian.AppendUint32(nil, uint32(len(tooMany))), tooMany...),
	} {
		h := &memoryHolder{d: openStores(t, func(Deps) {})}
		err := NewConn(stream{bytes.NewReader(input), io.Discard}).Receive(t.Context(), h.d, h)
		if h.checkpoint.Round != 0 || h.d.Journal.Err() != nil || name == "many empty elements" && err == nil {
			t.Errorf("%s: round %d, exchange %v, store %v", name, h.checkpoint.Round, err, h.d.Journal.Err())
		}
	}
}
