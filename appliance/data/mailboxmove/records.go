package mailboxmove

import (
	"context"
	"errors"
	"strings"

	"github.com/fxamacker/cbor/v2"

	"posthouse/appliance/core/part"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/data/replicas/arrival"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

// departure is stored while this office does not know whether a mailbox has left.
type departure struct {
	To       mesh.NodeID `cbor:"1,keyasint"`
	Version  uint64      `cbor:"2,keyasint"` // version of the home office assignment that placed the mailbox on this node
	Proposed bool        `cbor:"3,keyasint,omitempty"`
}

// Arrival records that this office has started receiving a copy of a mailbox.
type Arrival = arrival.Record

const leavingRows = "move/out/"

// outgoingRows are the outgoing mailbox moves.
var outgoingRows = setting.Row{Name: leavingRows}

// Open loads the moves that were in progress. No mailbox may be served before it returns.
func (v *Mover) Open(ctx context.Context) (err error) {
	if v.came, err = arrival.Load(v.Store.Rows()); err != nil {
		return err
	}
	out, err := v.departures()
	for m, a := range v.came {
		if a.Replica != nil {
			err = errors.Join(err, v.hold(ctx, m))
		}
	}
	for m, d := range out {
		if d.Proposed {
			err = errors.Join(err, v.hold(ctx, m))
		}
	}
	return errors.Join(err, v.loadAccepted(out))
}

func (v *Mover) departures() (map[mesh.MailboxID]departure, error) {
	out := map[mesh.MailboxID]departure{}
	var bad error
	err := v.Store.Rows().Scan(leavingRows, func(k string, b []byte) bool {
		var m mesh.MailboxID
		var x departure
		bad = errors.Join(m.UnmarshalText([]byte(strings.TrimPrefix(k, leavingRows))), cbor.Unmarshal(b, &x))
		out[m] = x
		return bad == nil
	})
	return out, errors.Join(err, bad)
}

func (v *Mover) put(ctx context.Context, key string, x any) error {
	return v.Store.Rows().Update(ctx, key, func(t *rows.Tx) error {
		if x == nil {
			t.Delete(key)
			return nil
		}
		b, err := cbor.Marshal(x)
		t.Put(key, b)
		t.Removal() // a mailbox must be able to leave a full disk
		return err
	})
}

func (v *Mover) note(ctx context.Context, m mesh.MailboxID, d *departure) error {
	return v.put(ctx, leavingRows+m.String(), d)
}

// hold makes a mailbox and its rows read-only until Release.
func (v *Mover) hold(ctx context.Context, m mesh.MailboxID) error {
	err := v.Store.Mail().Hold(m)
	for _, p := range part.RowPrefixes(m) {
		err = errors.Join(err, v.Store.Rows().Hold(ctx, p))
	}
	return err
}

// Release makes a mailbox and its related data writable again after they were made read-only for a
// move or as a replica.
func (v *Mover) Release(m mesh.MailboxID) {
	v.Store.Mail().Release(m)
	for _, p := range part.RowPrefixes(m) {
		v.Store.Rows().Release(p)
	}
}
