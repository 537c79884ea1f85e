package audit

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/fxamacker/cbor/v2"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/setting"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/mesh/identity"
	"posthouse/mesh/textfit"
)

// The rows of the audit log. All of them are written under the lock entryPrefix.
const (
	// entryPrefix is followed by entry.key. The value is an entry in CBOR.
	entryPrefix = "audit/entries/"
	// orderPrefix is followed by a position: a counter in 16 hexadecimal digits, and 8 random ones that distinguish the positions
	// that an office assigns again after a restore. The value is the time of arrival in 16 hexadecimal digits (Unix seconds),
	// and the key of the entry that was added or completed.
	orderPrefix = "audit/order/"
	// lastKey holds the latest position.
	lastKey = "audit/last"
	// cursorPrefix is followed by another office's ID. The value is the position there up to which this office has its entries.
	cursorPrefix = "audit/cursors/"
)

const (
	retention      = apitypes.AuditRetentionDays * 24 * time.Hour
	maxTextBytes   = 4 << 10
	maxDetailBytes = 16 << 10 // of all details of an entry
	maxNameBytes   = 400
	batchRows      = 500 // per transaction, and per read
	// floodBytes is the daily volume of one origin that raises an alert, whose text states it.
	floodBytes = 5 << 20
	// rowOverheadBytes approximates the keys and the order row of an entry.
	rowOverheadBytes = 200
)

// logRows are the audit log: entries in CBOR, their order of arrival, and a cursor for each other office.
var logRows = setting.Row{Name: "audit/"}

// Declared lists what the package stores.
var Declared = setting.Declare(logRows)

// entry is an entry as offices store and exchange it.
type entry struct {
	Time   int64       `cbor:"1,keyasint"` // Unix milliseconds
	Office mesh.NodeID `cbor:"2,keyasint"`
	ID     mesh.ID     `cbor:"3,keyasint"`
	// Index is the index of the command if the entry is a change to the company configuration. ID is then the command's ID.
	Index   uint64   `cbor:"4,keyasint,omitempty"`
	Actor   string   `cbor:"5,keyasint,omitempty"`
	From    string   `cbor:"6,keyasint,omitempty"`
	Text    string   `cbor:"7,keyasint,omitempty"`
	Details []string `cbor:"8,keyasint,omitempty"`
	// Received is when a branch-only office delivered the entry late, in Unix milliseconds.
	Received int64 `cbor:"9,keyasint,omitempty"`
	// Request is shared by the entries of one command. It is 0 for background work and for older releases.
	Request uint64 `cbor:"10,keyasint,omitempty"`

	// isAddressOnly means that the entry may only supply From and Request to one that is already stored.
	isAddressOnly bool
}

// confidentialIndex is the Index of an action that the overview omits. Lower administrators see every entry whose Index is 0.
const confidentialIndex = math.MaxUint64

// isChange reports whether the entry is a change to the company configuration, rather than an action.
func (e *entry) isChange() bool { return e.Index != 0 && e.Index != confidentialIndex }

// archiveAccesses are the beginnings of the sentences with which package archiving records an access. They are stored: only add to them.
var archiveAccesses = []string{"Searched the archive for ", "Opened message ", "Exported the results of an archive search for "}

// isArchiveAccess reports whether the entry records that somebody was given archived mail. Other actions may begin with a name
// that a user has chosen, but no confidential one does.
func (e *entry) isArchiveAccess() bool {
	begins := func(words string) bool { return strings.HasPrefix(e.Text, words) }
	return e.Index == confidentialIndex && slices.ContainsFunc(archiveAccesses, begins)
}

// key is the same at every office, and sorts the newest entry first. Within a millisecond, actions count as later than changes.
func (e *entry) key() string {
	return fmt.Sprintf("%s-%016x-%s-%s", timeKey(e.Time), -e.Index, e.Office, e.ID)
}

func timeKey(millis int64) string { return fmt.Sprintf("%016x", math.MaxInt64-max(millis, 0)) }

// clip enforces the size limits. It marks each cut with an ellipsis.
func (e *entry) clip() {
	e.Actor, e.From, e.Text = shorten(e.Actor, maxNameBytes), shorten(e.From, maxNameBytes), shorten(e.Text, maxTextBytes)
	var details []string
	for left := maxDetailBytes; len(details) < len(e.Details) && left > 0; {
		detail := shorten(e.Details[len(details)], left)
		if left -= len(detail) + 8; left <= 0 && len(details)+1 < len(e.Details) && !strings.HasSuffix(detail, "…") {
			detail += " …"
		}
		details = append(details, detail)
	}
	e.Details = details
}

// shorten also repairs invalid UTF-8, which CBOR refuses to decode.
func shorten(s string, limit int) string {
	return textfit.ShortenBytes(strings.ToValidUTF8(s, "?"), limit)
}

// complete fills in what the stored entry e lacks, and reports whether it has changed. Only the proposing office knows a
// change's client address and request, and an office that has caught up from a snapshot does not know the details.
func (e *entry) complete(other *entry) (isChanged bool) {
	if e.isChange() && e.From == "" && other.From != "" {
		e.From, isChanged = other.From, true
	}
	if e.isChange() && e.Request == 0 && other.Request != 0 {
		e.Request, isChanged = other.Request, true
	}
	if e.isChange() && e.Details == nil && other.Details != nil && !other.isAddressOnly {
		e.Text, e.Details, isChanged = other.Text, other.Details, true
	}
	return isChanged
}

// read returns the entry with the given key, or nil.
func read(from rows.Reader, key string) (*entry, error) {
	value, err := from.Get(entryPrefix + key)
	if value == nil || err != nil {
		return nil, err
	}
	var e entry
	if err := cbor.Unmarshal(value, &e); err != nil {
		return nil, fmt.Errorf("decode audit entry %s: %w", key, err)
	}
	return &e, nil
}

// store adds entries in one transaction. It never replaces an entry. from is nil unless another office has sent them.
func (l *Log) store(ctx context.Context, entries []entry, from *sender) error {
	var added []*entry
	now, self, isWritten := l.h.Now(), l.h.Offices.Self(), false
	err := l.h.Store.Rows().Update(ctx, entryPrefix, func(t *rows.Tx) error {
		last, err := t.Get(lastKey)
		if err != nil {
			return err
		}
		counter, _ := strconv.ParseUint(string(last[:min(len(last), 16)]), 16, 64) // 0 for an empty log
		for i := range entries {
			e := &entries[i]
			e.clip()
			key := e.key()
			switch old, err := read(t, key); {
			case err != nil:
				return err
			case old == nil && !e.isAddressOnly:
				added = append(added, e)
			case old != nil && old.complete(e):
				e = old
			default:
				continue
			}
			value, err := cbor.Marshal(e)
			if err != nil {
				return err
			}
			counter, isWritten = counter+1, true
			position := fmt.Sprintf("%016x%s", counter, identity.NewID().String()[24:])
			t.Put(entryPrefix+key, value)
			t.Put(orderPrefix+position, fmt.Appendf(nil, "%016x%s", max(now.Unix(), 0), key))
			t.Put(lastKey, []byte(position))
		}
		if from != nil && from.position != "" {
			t.Put(cursorPrefix+from.office.String(), []byte(from.position))
		}
		if from == nil && !slices.ContainsFunc(added, func(e *entry) bool { return l.addVolume(origin{actor: e.Actor}, 0) > floodBytes }) {
			t.Removal() // the log must also record who frees space on a full disk
		}
		return nil
	})
	if err != nil || !isWritten {
		return err
	}
	for _, e := range added {
		switch {
		case from != nil && from.isBranch:
			l.addVolume(origin{branch: from.office}, e.size())
		case from == nil && e.Office == self && now.Sub(time.UnixMilli(e.Time)) < 24*time.Hour: // older ones are being carried over
			l.addVolume(origin{actor: e.Actor}, e.size())
			l.logEntry(e)
		}
	}
	l.copyWake.Notify()
	return nil
}

// withoutExpired keeps the journal and other offices from bringing back what cleanUp has deleted.
func (l *Log) withoutExpired(entries []entry) []entry {
	oldest := l.h.TrustedNow().Add(-retention).UnixMilli()
	return slices.DeleteFunc(entries, func(e entry) bool { return e.Time < oldest })
}

// cleanUp deletes entries in the order of their arrival. It does not rely on their own times, which another office may have set.
func (l *Log) cleanUp(ctx context.Context) error {
	l.recheck(0) // in case a candidate was restored unnoticed
	now := l.h.TrustedNow()
	for from, isDone := "", false; !isDone; {
		var expired []string
		next, err := l.h.Store.Rows().Page(orderPrefix, from, batchRows, func(key string, value []byte) bool {
			seconds, _ := strconv.ParseInt(string(value[:16]), 16, 64)
			if age := now.Sub(time.Unix(seconds, 0)); age > retention {
				expired = append(expired, key, entryPrefix+string(value[16:]))
			} else if age > -24*time.Hour { // an entry that arrived while the clock was far ahead must not end the cleanup
				isDone = true
			}
			return !isDone
		})
		err = cmp.Or(err, l.h.Store.Rows().Update(ctx, entryPrefix, func(t *rows.Tx) error {
			for _, key := range expired {
				t.Delete(key)
			}
			return nil
		}))
		if err != nil {
			return fmt.Errorf("delete expired audit entries: %w", err)
		}
		from, isDone = next, isDone || next == ""
	}
	return nil
}

// origin is an actor at this office, or a branch-only office, which could invent any number of actors.
type origin struct {
	actor  string
	branch mesh.NodeID
}

func (e *entry) size() int {
	return rowOverheadBytes + len(e.Actor) + len(e.From) + len(e.Text) + len(strings.Join(e.Details, " "))
}

// addVolume adds to the bytes that an origin has stored today, and returns their sum.
func (l *Log) addVolume(o origin, bytes int) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	if today := l.today(); l.volumeDay != today || l.volumes == nil {
		l.volumeDay, l.volumes = today, map[origin]int{}
	}
	l.volumes[o] += bytes
	return l.volumes[o]
}

func (l *Log) today() int64 { return l.h.Now().Unix() / (24 * 60 * 60) }

// reportFloods names the origin that has stored the most today, if that is more than floodBytes.
func (l *Log) reportFloods(_ time.Time, add func(alerts.Condition)) {
	largest, bytes := origin{}, floodBytes
	l.mu.Lock()
	for o, n := range l.volumes {
		if n > bytes && l.volumeDay == l.today() {
			largest, bytes = o, n
		}
	}
	l.mu.Unlock()
	if bytes == floodBytes {
		return
	}
	name := cmp.Or(largest.actor, l.h.Offices.Name())
	if largest.branch != 0 {
		name = l.h.Company.State().NodeName(largest.branch)
	}
	add(alerts.Warningf(alerts.AuditFlood, name, "The audit log has grown by more than 5 MB today because of %s.", name).
		WithNext("Check the entries under Security > Audit log. If they are unexpected, disable the account or revoke the office."))
}
