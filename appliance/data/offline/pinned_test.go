package offline

import (
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/fxamacker/cbor/v2"

	"posthouse/mailstore/kv"
	"posthouse/mailstore/log"
	"posthouse/mailstore/rows"
)

// recordSpy collects the references of the records that it is registered for.
type recordSpy struct{ refs []log.Ref }

func (s *recordSpy) Apply(r log.Record, _ *kv.Batch, _ bool) error {
	s.refs = append(s.refs, r.Ref)
	return nil
}

func TestOfflineCommandsKeepPinnedMail(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ctx, data, spy := t.Context(), t.TempDir(), &recordSpy{}
	o, err := Open(ctx, data)
	must(err)
	o.Register(spy, log.KindAccept)
	must(o.Start(ctx))
	for range 2 { // messages that have left the queue
		body := o.NewDraft()
		_, err := io.WriteString(body, strings.Repeat("relayed\r\n", 10_000))
		must(errors.Join(err, body.Seal(ctx)))
		must(o.Append(log.Entry{Kind: log.KindAccept, Meta: []byte{0xa0}, Body: body}).Applied(ctx))
	}
	pinned, released := spy.refs[0], spy.refs[1]
	pin, err := cbor.Marshal(map[int]any{1: pinned})
	must(err)
	must(o.Rows.Update(ctx, "resend/", func(t *rows.Tx) error { t.Put("resend/1", pin); return nil }))
	must(o.Close())

	_, err = Compact(ctx, data)
	must(err)
	o, err = Open(ctx, data)
	must(err)
	defer o.Close()
	if r, err := o.Record(pinned); err != nil || r.Kind != log.KindAccept {
		t.Errorf("the pinned message is now of kind %d: %v", r.Kind, err)
	}
	if _, err := o.Record(released); !errors.Is(err, log.ErrGone) {
		t.Errorf("reading the other message: %v, want it gone", err)
	}
}
