package imapfetch

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/fxamacker/cbor/v2"
)

const (
	// An item that fails in lastingDays runs, each failureInterval after the previous one, no longer makes a run incomplete.
	lastingDays     = 3
	failureInterval = 18 * time.Hour // nightly runs do not start at a fixed time
	// maxFailures items are remembered. More suggest a broken server, so they stay pending.
	maxFailures = 200

	failuresKey = "failures/00000000"
)

// itemID identifies a message of the source, or with a UID of 0 a folder.
type itemID struct {
	Folder   folderID `cbor:"1,keyasint"`
	Validity uint32   `cbor:"2,keyasint,omitempty"`
	UID      uint32   `cbor:"3,keyasint,omitempty"`
}

// itemFailure is an item that the source has failed to return whenever it was requested.
type itemFailure struct {
	Item      itemID `cbor:"1,keyasint"`
	Days      uint8  `cbor:"2,keyasint"` // at most lastingDays
	CountedAt int64  `cbor:"3,keyasint"` // Unix seconds

	isRepeated bool // in this pass
}

// failureLog holds the items that failed in the last pass, and those that have failed in this one.
type failureLog struct {
	items   map[itemID]itemFailure
	isDirty bool
}

func (l *failureLog) decode(value []byte) error {
	var list []itemFailure
	if err := cbor.Unmarshal(value, &list); err != nil {
		return err
	}
	l.items = map[itemID]itemFailure{}
	for _, f := range list[:min(len(list), maxFailures)] {
		l.items[f.Item] = f
	}
	return nil
}

func (l *failureLog) encode() ([]byte, error) {
	return cbor.Marshal(slices.SortedFunc(maps.Values(l.items), func(a, b itemFailure) int {
		return cmp.Or(cmp.Compare(a.Item.Folder, b.Item.Folder), cmp.Compare(a.Item.Validity, b.Item.Validity),
			cmp.Compare(a.Item.UID, b.Item.UID))
	}))
}

func (l *failureLog) has(id itemID) bool {
	_, ok := l.items[id]
	return ok
}

// add records a failure, and reports whether the item has failed for so long that it counts as damaged.
func (l *failureLog) add(id itemID, now time.Time) (isLasting bool) {
	f, ok := l.items[id]
	if !ok && len(l.items) >= maxFailures {
		return false
	}
	if !ok || f.Days < lastingDays && now.Sub(time.Unix(f.CountedAt, 0)) >= failureInterval {
		f, l.isDirty = itemFailure{Item: id, Days: f.Days + 1, CountedAt: now.Unix()}, true
	}
	if l.items == nil {
		l.items = map[itemID]itemFailure{}
	}
	f.isRepeated = true
	l.items[id] = f
	return f.Days >= lastingDays
}

// saveFailures ends a pass that has requested everything: it forgets the items that did not fail again.
func (s *state) saveFailures(ctx context.Context) error {
	l, before := &s.failures, len(s.failures.items)
	maps.DeleteFunc(l.items, func(_ itemID, f itemFailure) bool { return !f.isRepeated })
	if !l.isDirty && len(l.items) == before {
		return nil
	}
	value, err := l.encode()
	if err != nil {
		return err
	}
	return s.save(ctx, rowChange{s.prefix + failuresKey, value})
}

func (f *sourceFolder) itemID(uid uint32) itemID { return itemID{f.state.id, f.status.Validity, uid} }

// lastingReason extends the reason for an item that counts as damaged.
func lastingReason(reason string) string {
	return fmt.Sprintf("failed on %d days, so it is probably damaged (%s)", lastingDays, reason)
}
