package processes

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"posthouse/appliance/demo"
)

// Friend is the recipient of external mail.
const Friend = "friend@example.net"

// loadPause separates the requests of one client that runs in the background of a test. Without
// it the load grows with the test's duration, which on a busy machine makes the test longer still.
const loadPause = 20 * time.Millisecond

// Traffic is continuous mail from several senders. Each sends one message at a time to its recipients in rotation, and
// moves to the next office after an error. A message accepted with 250 must arrive; one without a reply may.
type Traffic struct {
	m    *Mesh
	tag  string
	mu   sync.Mutex
	sent map[string]map[string]bool // by recipient and ID; true if accepted with 250

	acked, unsure, refused atomic.Int64
}

// NewTraffic returns an empty Traffic.
func (m *Mesh) NewTraffic() *Traffic {
	return &Traffic{m: m, tag: NewID()[:6], sent: map[string]map[string]bool{}}
}

// Source is a sender: a user, or an external sender if the password is "".
type Source struct {
	Name    string // short and unique
	User    demo.User
	Offices []string // the offices that it sends through, in order of preference
	To      []string
	Pause   time.Duration // between two messages
}

func (t *Traffic) note(to, id string, acked bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.sent[to] == nil {
		t.sent[to] = map[string]bool{}
	}
	t.sent[to][id] = acked
}

// Run sends from a source until count messages have been accepted with 250, or ctx ends.
func (t *Traffic) Run(ctx context.Context, s Source, count int) {
	at, seq := 0, 0
	var session *Sender
	defer func() {
		if session != nil {
			session.Close()
		}
	}()
	for k := 0; k < count && ctx.Err() == nil; {
		office := s.Offices[at%len(s.Offices)]
		err := error(nil)
		if session == nil {
			if s.User.Password == "" {
				session, err = t.m.FromOutside(s.User.Address, office)
			} else {
				session, err = t.m.Submit(s.User, office)
			}
		}
		if err == nil {
			to := s.To[k%len(s.To)]
			id := fmt.Sprintf("%s.%s.%s.%06d", t.tag, s.Name, office, seq)
			seq++
			switch err = session.Send(id, to); {
			case err == nil:
				t.note(to, id, true)
				t.acked.Add(1)
				k++
			case errors.Is(err, ErrUnsure):
				t.note(to, id, false)
				t.unsure.Add(1)
			default:
				t.refused.Add(1)
			}
		}
		pause := s.Pause
		if err != nil {
			if session != nil {
				session.Close()
				session = nil
			}
			at++
			pause = 50 * time.Millisecond
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
		}
	}
}

// Acked returns how many messages were accepted with 250.
func (t *Traffic) Acked() int { return int(t.acked.Load()) }

// String summarizes the replies so far.
func (t *Traffic) String() string {
	return fmt.Sprintf("%d acknowledged, %d without an answer, %d refused for the time being", t.acked.Load(), t.unsure.Load(),
		t.refused.Load())
}

// Verdict lists the differences between the mail that was sent and the mail that arrived.
type Verdict struct {
	Missing, Doubled, Foreign []string
}

// Compare checks one recipient's subjects against what was sent.
func (t *Traffic) Compare(to string, there []string) (v Verdict) {
	t.mu.Lock()
	defer t.mu.Unlock()
	seen := map[string]int{}
	for _, id := range there {
		if !strings.HasPrefix(id, t.tag+".") {
			continue
		}
		if _, known := t.sent[to][id]; !known {
			v.Foreign = append(v.Foreign, id)
			continue
		}
		if seen[id]++; seen[id] > 1 {
			v.Doubled = append(v.Doubled, id)
		}
	}
	for id, acked := range t.sent[to] {
		if acked && seen[id] == 0 {
			v.Missing = append(v.Missing, id)
		}
	}
	return v
}

// Settle waits until all mail has arrived, checks that none is duplicated, and returns how long it waited. The external
// server may receive up to copies duplicates: they are unavoidable if a node dies between the remote 250 and recording
// it (RFC 5321 section 6.1), or stalls while other nodes send what it had just been given.
func (t *Traffic) Settle(limit time.Duration, copies int) time.Duration {
	t.m.tb.Helper()
	began := time.Now()
	users := t.m.State().Users
	for {
		polled := time.Now()
		late := t.check(users, copies)
		if late == "" {
			return time.Since(began)
		}
		if time.Since(began) > limit+slack {
			t.m.tb.Fatalf("not all mail is there after %v: %s", limit+slack, late)
		}
		pauseAfterPoll(polled)
	}
}

// check describes what is still missing. Permanent faults, such as duplicates, fail the test.
func (t *Traffic) check(users []demo.User, copies int) (late string) {
	t.m.tb.Helper()
	for _, u := range users {
		t.mu.Lock()
		n := len(t.sent[u.Address])
		t.mu.Unlock()
		if n == 0 {
			continue
		}
		there, err := t.m.Inbox(u)
		if err != nil {
			return fmt.Sprintf("%s: %v", u.Address, err)
		}
		v := t.Compare(u.Address, there)
		if len(v.Doubled)+len(v.Foreign) > 0 {
			t.m.tb.Fatalf("%s: twice %v, never sent %v", u.Address, v.Doubled, v.Foreign)
		}
		if len(v.Missing) > 0 {
			late = fmt.Sprintf("%s %s misses %d, such as %s", late, u.Address, len(v.Missing), v.Missing[0])
		}
	}
	v := t.Compare(Friend, t.m.OutsideMail())
	if len(v.Doubled) > copies || len(v.Foreign) > 0 {
		t.m.tb.Fatalf("the outside has twice %v, never sent %v", v.Doubled, v.Foreign)
	}
	if len(v.Missing) > 0 {
		late = fmt.Sprintf("%s the outside misses %d, such as %s", late, len(v.Missing), v.Missing[0])
	}
	return late
}
