package resend

import (
	"bytes"
	"context"
	"encoding/hex"
	"encoding/json"
	"io"
	"math"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/fxamacker/cbor/v2"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/part/parttest"
	"posthouse/appliance/core/takeover"
	"posthouse/mailstore/log"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/transport"
)

func TestStoredRowsKeepTheirFormat(t *testing.T) {
	run(t, func(t *testing.T, w *world) {
		const key = "resend/0000000000000003/65000000000000000000000000000000"
		value, err := hex.DecodeString("a5" + "018401020304" + "0205" + "035006000000000000000000000000000000" + "0407" +
			"0581825065000000000000000000000000000000" + "01")
		w.must(err)
		w.must(w.hq.Rows.Update(context.Background(), key, func(t *rows.Tx) error {
			t.Put(key, value)
			t.Put("rules/65000000000000000000000000000000/resend/06000000000000000000000000000000", []byte{0, 0, 0, 0, 0x38, 0x6d, 0x43, 0x80})
			return nil
		}))
		want := &pin{Accepted: log.Ref{Segment: 1, Offset: 2, Seq: 3, CRC: 4}, Bytes: 5, ID: transport.MessageID{6}, At: 7,
			Targets: []target{{Mailbox: eva, Version: 1}}, key: key}
		if got := w.pins(); !reflect.DeepEqual(got, []*pin{want}) {
			t.Errorf("read %+v, want %+v", got, want)
		}
		if written, err := cbor.Marshal(want); !bytes.Equal(written, value) {
			t.Errorf("wrote %x (%v), want %x", written, err, value)
		}
		wait(2 * sweepInterval)
		if has, err := w.hq.s.has(delivery{want.ID, eva}); !has {
			t.Errorf("the receipt from 2000-01-01 does not count on that day (%v)", err)
		}
	})
}

func TestAges(t *testing.T) {
	const unknown = math.MaxInt32
	records := []takeover.Record{{Version: 2, At: 10, AsOf: 5}, {Version: 3, At: 20, AsOf: 15}, {Version: 5, At: 100, AsOf: 90}}
	for _, c := range []struct {
		name    string
		version uint64
		now     int64
		want    []takeoverAge
	}{
		{"this office took over", 5, 130, []takeoverAge{{3, unknown}, {5, 40}}},
		{"moved since", 6, 130, []takeoverAge{{3, unknown}, {5, unknown}}},
		{"clock set back", 5, 95, []takeoverAge{{3, unknown}, {5, unknown}}},
	} {
		if got := ages(records, c.version, time.Unix(c.now, 0)); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
}

func FuzzProtocol(f *testing.F) {
	const id = `"65000000000000000000000000000000"`
	f.Add([]byte(`{"mailboxes":[` + id + `],"deliveries":[{"id":` + id + `,"mailbox":` + id + `}]}`))
	f.Add([]byte(`{"hosted":{` + id + `:{"version":2,"takeovers":[{"version":2,"age":-1}]}},"has":[true]}`))
	f.Add([]byte(`{"has":[true,false]}`))
	f.Add([]byte(`{"mailboxes":[` + strings.Repeat(id+",", maxMailboxes) + id + `]}`))
	f.Add([]byte(`null`))
	h := parttest.NewOffice(f).Host()
	h.Lifecycle.SetStage("starting")
	stopped, cancel := context.WithCancel(api.WithPeer(f.Context(), plzen)) // so that a valid request is not served
	cancel()
	f.Fuzz(func(t *testing.T, body []byte) {
		s := New(h, Deps{})
		s.h.Offices = responder{h.Offices, body}
		reply := httptest.NewRecorder()
		s.endpoint().Handler.ServeHTTP(reply, httptest.NewRequestWithContext(stopped, "POST", check.Path,
			bytes.NewReader(body)))
		var q request
		isValid := json.Unmarshal(body, &q) == nil && len(q.Mailboxes) <= maxMailboxes && len(q.Deliveries) <= maxDeliveries
		if !isValid && reply.Code != http.StatusBadRequest {
			t.Errorf("status %d for a malformed or oversized request", reply.Code)
		}
		if r, err := s.call(t.Context(), plzen, &request{Deliveries: make([]delivery, 1)}); err == nil && len(r.Has) != 1 {
			t.Errorf("accepted %d results for one delivery", len(r.Has))
		}
	})
}

// responder makes all other offices respond to every request with body.
type responder struct {
	part.Offices
	body []byte
}

func (r responder) Transport(mesh.NodeID, string) http.RoundTripper { return r }
func (responder) IsReachable(mesh.NodeID) bool                      { return true }

func (r responder) RoundTrip(*http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(bytes.NewReader(r.body))}, nil
}
