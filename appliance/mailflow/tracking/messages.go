// Package tracking records recent activity at this node: the path of each message and hourly message
// counts. It serves message tracing, the API's overview, and the delivery status of sent messages.
//
// For each message it stores the sender, recipients and subject, and each step with the remote
// server's reply, but never the body. Writes are buffered: a power failure may lose the last few
// seconds of history, but no mail.
package tracking

import (
	"bytes"
	"cmp"
	"compress/flate"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/fxamacker/cbor/v2"

	"posthouse/appliance/core/setting"
	"posthouse/appliance/core/task"
	"posthouse/mailstore/rows"
)

// Step is one event in the handling of a message, such as its acceptance or a delivery attempt.
type Step struct {
	_         struct{} `cbor:",toarray"`
	MessageID string   // internal ID in hex, not the Message-ID field
	At        int64    // Unix seconds
	Action    string   // what happened, such as "accepted", "refused", "delivered", "relayed" or "failed"
	From      string   // sender's address; set only when a message is accepted, rejected, forwarded, recalled or put in Junk
	Subject   string   // the message's subject; set only for the actions listed at From
	// To lists the recipients to which the step applies.
	To     []string
	By     string // the other party: the sending user or client, the receiving server, or the forwarding address
	Detail string // the remote server's reply or a reason; for "accepted", the Message-ID in angle brackets, if known
	// Author and AuthorName are the first address in the From header and its display name. They are set along with From, and
	// are stored outside the array; see pack.
	Author     string `cbor:"-"`
	AuthorName string `cbor:"-"`
	// CopyID is set if the step concerns a forwarded or list copy of the message; see Of. It is stored like Author.
	CopyID string `cbor:"-"`
}

// stepExtension holds the fields of a Step that are not part of its array.
type stepExtension struct {
	Author     string `cbor:"1,keyasint,omitempty"`
	AuthorName string `cbor:"2,keyasint,omitempty"`
	CopyID     string `cbor:"3,keyasint,omitempty"`
}

// Limits.
const (
	keep       = 30 * 24 * time.Hour
	flushAfter = 5 * time.Second
	flushAt    = 10_000 // steps
	maxUnsaved = 50_000 // steps: when the disk is full, older ones are dropped
	maxChunk   = 64 << 20
	// maxRefused is how many rejected recipients are stored per hour. Further ones are only counted, because some clients try
	// every name.
	maxRefused = 2000
	// A sender can make a header field as long as the header, so only its start is stored.
	maxSubjectBytes = 1000
	maxAuthorBytes  = 254 // also of the name
)

const chunkPrefix = "history/"

// historyRows are the delivery history. The From headers follow in a second stream, which rows from before 1.3 lack.
var historyRows = setting.Row{Name: chunkPrefix}

// Declared lists what the package stores.
var Declared = setting.Declare(historyRows)

// History stores what happened to recent messages (see Step). It is safe for concurrent use.
type History struct {
	now, trustedNow func() time.Time

	mu    sync.Mutex
	rows  *rows.Store // nil until Open
	steps []Step      // not written yet
	hours map[int64]map[string]int
	wake  task.Signal
}

// New returns an empty History. Its entries are dated by now and expire by trustedNow.
func New(now, trustedNow func() time.Time) *History {
	return &History{now: now, trustedNow: trustedNow, hours: map[int64]map[string]int{}}
}

// Open sets the store in which the history is saved.
func (h *History) Open(r *rows.Store) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.rows = r
}

// recall restores the hourly counts of the last day after a start.
func (h *History) recall() error {
	return h.rows.Range(chunkPrefix, chunkKey(h.now().Add(-24*time.Hour)), "", func(_ string, b []byte) bool {
		if steps, err := unpack(b); err == nil {
			h.mu.Lock()
			for i := range steps {
				h.count(&steps[i])
			}
			h.mu.Unlock()
		}
		return true
	})
}

func chunkKey(t time.Time) string { return fmt.Sprintf("%s%012d", chunkPrefix, t.Unix()) }

func (h *History) count(s *Step) {
	hour := s.At / 3600
	if h.hours[hour] == nil {
		h.hours[hour] = map[string]int{}
		for k := range h.hours {
			if k < hour-48 {
				delete(h.hours, k)
			}
		}
	}
	h.hours[hour][s.Action] += max(1, len(s.To))
}

// Add records a step, using the current time if s.At is 0. It does not wait for the disk.
func (h *History) Add(s Step) {
	if s.At == 0 {
		s.At = h.now().Unix()
	}
	s.Subject, s.Author, s.AuthorName = clip(s.Subject, maxSubjectBytes), clip(s.Author, maxAuthorBytes), clip(s.AuthorName, maxAuthorBytes)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.count(&s)
	if s.Action == ActionRejected && h.hours[s.At/3600][ActionRejected] > maxRefused {
		return
	}
	h.steps = append(h.steps, s)
	if len(h.steps) > maxUnsaved {
		h.steps = slices.Delete(h.steps, 0, len(h.steps)-maxUnsaved)
	}
	if len(h.steps) == 1 || len(h.steps) == flushAt {
		h.wake.Notify()
	}
}

// HourlyCounts returns, for each of the last n hours, how many recipients had a step with the given
// Step.Action, such as "delivered". The last element is the current hour.
func (h *History) HourlyCounts(action string, n int) []int {
	h.mu.Lock()
	defer h.mu.Unlock()
	out, hour := make([]int, n), h.now().Unix()/3600
	for i := range out {
		out[i] = h.hours[hour-int64(n-1-i)][action]
	}
	return out
}

// Run saves the message history in the background: it writes the steps that Add has buffered to the
// store. When ctx is canceled, it writes the remaining steps and returns.
func (h *History) Run(ctx context.Context) error {
	_ = h.recall() // unreadable steps are left out of the counts
	for {
		select {
		case <-h.wake.C():
		case <-ctx.Done():
			return h.flush(context.WithoutCancel(ctx))
		}
		h.mu.Lock()
		many := len(h.steps) >= flushAt
		h.mu.Unlock()
		if !many {
			select {
			case <-time.After(flushAfter):
			case <-h.wake.C():
			case <-ctx.Done():
			}
		}
		// After a failure, the steps are written with the next batch.
		_ = h.flush(context.WithoutCancel(ctx))
	}
}

func (h *History) flush(ctx context.Context) error {
	h.mu.Lock()
	steps, r := h.steps, h.rows
	h.mu.Unlock()
	if len(steps) == 0 || r == nil {
		return nil
	}
	b, err := pack(steps)
	if err != nil {
		return err
	}
	now := h.now()
	limit, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	err = r.Update(limit, chunkPrefix, func(t *rows.Tx) error {
		key := chunkKey(now)
		for had, err := t.Get(key); had != nil || err != nil; had, err = t.Get(key) { // two within a second
			if err != nil {
				return err
			}
			key += "+"
		}
		t.Put(key, b)

		expired := 0 // later flushes remove the rest
		return r.Range(chunkPrefix, "", chunkKey(h.trustedNow().Add(-keep)), func(k string, _ []byte) bool {
			t.Delete(k)
			expired++
			return expired < rows.BatchRows
		})
	})
	if err != nil {
		return err
	}
	h.mu.Lock()
	h.steps = slices.Clone(h.steps[min(len(steps), len(h.steps)):])
	if len(h.steps) > 0 { // added during the write
		h.wake.Notify()
	}
	h.mu.Unlock()
	return nil
}

// clip shortens s to maxBytes and marks the cut. It also repairs invalid UTF-8, which would make the whole chunk unreadable.
func clip(s string, maxBytes int) string {
	if len(s) > maxBytes {
		s = s[:maxBytes] + "…"
	}
	return strings.ToValidUTF8(s, "")
}

// pack encodes a chunk as two DEFLATE streams of CBOR: the steps, and their extensions by index. Older versions reject a longer
// array, but do not read beyond the first stream.
func pack(steps []Step) ([]byte, error) {
	extensions := map[int]stepExtension{}
	for i, s := range steps {
		if x := (stepExtension{s.Author, s.AuthorName, s.CopyID}); x != (stepExtension{}) {
			extensions[i] = x
		}
	}
	var b bytes.Buffer
	w, err := flate.NewWriter(&b, flate.BestSpeed)
	if err != nil {
		return nil, err
	}
	if err := cmp.Or(cbor.NewEncoder(w).Encode(steps), w.Close()); err != nil || len(extensions) == 0 {
		return b.Bytes(), err
	}
	w.Reset(&b)
	err = cmp.Or(cbor.NewEncoder(w).Encode(extensions), w.Close())
	return b.Bytes(), err
}

func unpack(b []byte) (steps []Step, err error) {
	rest := bytes.NewReader(b) // an io.ByteReader, so that flate does not read ahead
	decode := func(v any) error {
		raw, err := io.ReadAll(io.LimitReader(flate.NewReader(rest), maxChunk))
		if err != nil {
			return err
		}
		return cbor.Unmarshal(raw, v)
	}
	if err := decode(&steps); err != nil || rest.Len() == 0 {
		return steps, err
	}
	var extensions map[int]stepExtension
	err = decode(&extensions)
	for i := range steps {
		steps[i].Author, steps[i].AuthorName = extensions[i].Author, extensions[i].AuthorName
		steps[i].CopyID = extensions[i].CopyID
	}
	return steps, err
}

// each calls f with the steps since the given time, in order.
func (h *History) each(since time.Time, f func(*Step)) error {
	h.mu.Lock()
	r, unsaved := h.rows, slices.Clone(h.steps)
	h.mu.Unlock()
	if r != nil {
		var bad error
		const day = 24 * time.Hour // bounds the memory
		for from, now := since, h.now(); !from.After(now); from = from.Add(day) {
			to := "" // includes chunks that were written while the clock was ahead
			if end := from.Add(day); !end.After(now) {
				to = chunkKey(end)
			}
			// A chunk is named for its end, so the first one may begin earlier.
			if err := r.Range(chunkPrefix, chunkKey(from), to, func(key string, b []byte) bool {
				steps, err := unpack(b)
				if err != nil {
					bad = fmt.Errorf("read history chunk %s: %w", key, err)
					return true
				}
				for i := range steps {
					f(&steps[i])
				}
				return true
			}); err != nil {
				return err
			}
		}
		if bad != nil {
			return bad
		}
	}
	for i := range unsaved {
		f(&unsaved[i])
	}
	return nil
}
