package membership

import (
	"bytes"
	"testing"

	"github.com/fxamacker/cbor/v2"

	"posthouse/appliance/cluster/rollback"
)

// FuzzCalls checks that any call or reply that can be decoded survives a round trip.
func FuzzCalls(f *testing.F) {
	for _, v := range []any{
		Call{Method: CallSign, Body: make([]byte, 32), Node: 7},
		reply{Error: "A branch-only office may not decide who leads."},
		rollback.Status{RolledBack: true, BootCount: 4, LogEnd: 1 << 40, Incarnation: 2},
	} {
		var b bytes.Buffer
		if err := writeItem(&b, v); err != nil {
			f.Fatal(err)
		}
		f.Add(b.Bytes())
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		checkRoundTrip[Call](t, b)
		checkRoundTrip[reply](t, b)
		checkRoundTrip[rollback.Status](t, b)
	})
}

func checkRoundTrip[T any](t *testing.T, b []byte) {
	var v T
	if readItem(bytes.NewReader(b), &v) != nil {
		return
	}
	var out bytes.Buffer
	var w T
	if err := writeItem(&out, v); err != nil {
		t.Fatalf("%+v cannot be written: %v", v, err)
	}
	if err := readItem(&out, &w); err != nil {
		t.Fatalf("%+v cannot be read again: %v", v, err)
	}
	x, _ := cbor.Marshal(v)
	if y, _ := cbor.Marshal(w); !bytes.Equal(x, y) {
		t.Fatalf("%+v became %+v", v, w)
	}
}
