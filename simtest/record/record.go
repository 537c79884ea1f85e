// Package record defines the observations collected during a simulation: power states,
// connectivity, masters, queues, deliveries and the final verdicts.
//
// It does not evaluate or render them. Package simtest fills in a Record, package simtest/report
// renders it as a page, and the command line prints it.
package record

import (
	"slices"
	"sync"
	"time"
)

// Record describes one run. Its times are virtual and relative to the start.
type Record struct {
	Title     string
	About     string
	Seed      uint64
	Offices   []string      // in the order of their lanes
	FaultsEnd time.Duration // when all faults ended and all nodes were started
	Length    time.Duration // of the whole run
	Took      time.Duration // in real time
	// Drained is the time from FaultsEnd until no mail was queued between offices, and CopiesDrained until the replicas and
	// the archive's copies were current as well.
	Drained, CopiesDrained time.Duration

	Moments    []Moment
	States     []State // by time
	Cuts       []Cut
	Periods    []Period // by start
	Samples    []Sample
	Deliveries []Delivery
	Retries    []Retry // by time
	Trials     []Trial
	Traffic    []Traffic // in the order of Offices
	Mail       Mail
	Verdicts   []Verdict
}

// Moment is a described event.
type Moment struct {
	At   time.Duration
	Text string
	Bad  bool // a violation
}

// Power is the operating state of an office's node.
type Power string

// The states of an office's node.
const (
	Away    Power = "not yet a member"
	On      Power = "running"
	Off     Power = "stopped"
	Dead    Power = "without power"
	Burnt   Power = "destroyed"
	Full    Power = "disk full"
	SlowIO  Power = "slow disk"
	Revoked Power = "revoked"
)

// State is an office's state from this time on.
type State struct {
	At     time.Duration
	Office string
	Power  Power
}

// Cut is a period in which a line was cut in at least one direction.
type Cut struct {
	A, B  string
	At    time.Duration
	Until time.Duration // 0 means until the end
}

// Period is a time in which an office was in maintenance, or its users worked at another office.
type Period struct {
	Office string
	// Host is the office where the users worked after a failover. It is empty for maintenance.
	Host      string
	At, Until time.Duration
}

// Sample is a snapshot of all offices.
type Sample struct {
	At     time.Duration
	Queue  []int    // queued recipients at each office; -1 if its node is down
	Oldest []int64  // age in seconds of the oldest message queued for another node
	Master []string // the master as each office sees it
	Term   []uint64
}

// Delivery is one message that was seen in its mailbox.
type Delivery struct {
	From, To string        // offices
	At       time.Duration // when it was seen
	Took     time.Duration // since the sender read the 250
}

// Retry is a failed delivery attempt, after which the destination's mail is retried later.
type Retry struct {
	At     time.Duration
	Office string // the sending office
	To     string // an office, "gateway", "local", or an external domain
}

// Service is something that an office does for its users or administrators.
type Service string

// The services that a survey tries.
const (
	LocalMail   Service = "local mail"             // within the office
	OfficeMail  Service = "mail between offices"   // from the office to Peer
	InternetIn  Service = "incoming Internet mail" // through any MX to the office
	InternetOut Service = "outgoing Internet mail"
	Changes     Service = "administrative changes" // requested at the office
	FreeBusy    Service = "free/busy"              // about a user of Peer
	Bookings    Service = "room bookings"          // of a room at Peer
	Archive     Service = "archive"                // the office archives its mail, and can search it
	Backups     Service = "backups"                // of the office, to Peer
	Replicas    Service = "replicas"               // of the office's mailboxes, at Peer
)

// Trial is one attempt to use a service at an office.
type Trial struct {
	At      time.Duration // when the survey began
	Office  string
	Service Service
	Peer    string // the other office concerned, if any
	Works   bool
	Detail  string // a limitation, or why it does not work; may be empty
}

// Traffic is what an office exchanged with the other offices during a run, in bytes of IP packets.
type Traffic struct {
	Office         string
	Sent, Received int64
}

// Mail counts recipients of messages.
// A message that passes through a feature counts once, and not in Arrived, Outside or Bytes.
type Mail struct {
	Sent       int // attempts
	Taken      int // answered with 250
	Refused    int // answered with 4xx or 5xx
	Unanswered int // the connection broke first
	Arrived    int // copies found in mailboxes at the end, one for each message and mailbox
	Lost       int // accepted but neither delivered nor bounced
	Outside    int // accepted for external recipients
	Repeated   int // of those, the ones that the external server accepted again after a lost reply
	Excused    int // accepted at or for offices that were destroyed or revoked
	Destroyed  int // of those excused, the ones that are missing from a mailbox that was failed over
	Left       int // accepted, but back in Drafts or still at a provider

	Bytes int64 // size of the accepted messages, each counted once
}

// Verdict is the result of a run for one invariant.
type Verdict struct {
	Number  int
	Text    string
	Checked int
	Broken  int
}

// Says returns the verdict as it appears in JSON output and CSS classes. The values are stable.
// An invariant that was never checked does not count as held.
func (v Verdict) Says() string {
	switch {
	case v.Broken > 0:
		return "broken"
	case v.Checked == 0:
		return "not touched"
	}
	return "held"
}

// Label returns the verdict as it is shown to users.
func (v Verdict) Label() string {
	switch {
	case v.Broken > 0:
		return "violated"
	case v.Checked == 0:
		return "not checked"
	}
	return "held"
}

// Held reports whether no invariant was broken.
func (r *Record) Held() bool {
	return !slices.ContainsFunc(r.Verdicts, func(v Verdict) bool { return v.Broken > 0 })
}

// Recorder builds a Record. It is safe for concurrent use.
type Recorder struct {
	mu    sync.Mutex
	r     Record
	began time.Time
	tell  func(Moment)
}

// NewRecorder returns a Recorder. If tell is not nil, it is called with each Moment as it happens.
func NewRecorder(tell func(Moment)) *Recorder { return &Recorder{tell: tell} }

// Begin sets the record's time zero. Earlier events are discarded.
func (k *Recorder) Begin(offices []string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.began, k.r.Offices = time.Now(), offices
}

func (k *Recorder) update(f func(r *Record, at time.Duration)) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if !k.began.IsZero() {
		f(&k.r, time.Since(k.began))
	}
}

// Moment records an event.
func (k *Recorder) Moment(text string, bad bool) {
	var m Moment
	k.update(func(r *Record, at time.Duration) {
		m = Moment{at, text, bad}
		r.Moments = append(r.Moments, m)
	})
	if k.tell != nil && m.Text != "" {
		k.tell(m)
	}
}

// State records a change in an office's state.
func (k *Recorder) State(office string, p Power) {
	k.update(func(r *Record, at time.Duration) { r.States = append(r.States, State{at, office, p}) })
}

// Line records that the line between two offices has been cut or restored.
func (k *Recorder) Line(a, b string, cut bool) {
	if a > b {
		a, b = b, a
	}
	k.update(func(r *Record, at time.Duration) {
		for i := len(r.Cuts) - 1; i >= 0; i-- {
			if c := &r.Cuts[i]; c.A == a && c.B == b && c.Until == 0 {
				if !cut {
					c.Until = at
				}
				return
			}
		}
		if cut {
			r.Cuts = append(r.Cuts, Cut{A: a, B: b, At: at})
		}
	})
}

// BeginPeriod records the start of a Period. A new host ends the period at the previous one.
func (k *Recorder) BeginPeriod(office, host string) {
	k.EndPeriod(office, host == "")
	k.update(func(r *Record, at time.Duration) {
		r.Periods = append(r.Periods, Period{Office: office, Host: host, At: at})
	})
}

// EndPeriod records the end of an office's maintenance, or of its users' stay at another office.
func (k *Recorder) EndPeriod(office string, isMaintenance bool) {
	k.update(func(r *Record, at time.Duration) {
		for i, p := range r.Periods {
			if p.Office == office && p.Until == 0 && isMaintenance == (p.Host == "") {
				r.Periods[i].Until = at
			}
		}
	})
}

// Sample records a snapshot at the current time.
func (k *Recorder) Sample(s Sample) {
	k.update(func(r *Record, at time.Duration) { s.At = at; r.Samples = append(r.Samples, s) })
}

// Retry records a failed delivery attempt.
func (k *Recorder) Retry(office, to string) {
	k.update(func(r *Record, at time.Duration) { r.Retries = append(r.Retries, Retry{at, office, to}) })
}

// FaultsEnd records the end of all faults.
func (k *Recorder) FaultsEnd() {
	k.update(func(r *Record, at time.Duration) { r.FaultsEnd = at })
}

// Seen records a delivery, with the times at which it was accepted and seen.
func (k *Recorder) Seen(from, to string, accepted, seen time.Time) {
	k.update(func(r *Record, _ time.Duration) {
		r.Deliveries = append(r.Deliveries, Delivery{from, to, seen.Sub(k.began), max(0, seen.Sub(accepted))})
	})
}

// Drained records that no mail is queued between offices.
func (k *Recorder) Drained() {
	k.update(func(r *Record, at time.Duration) { r.Drained = at - r.FaultsEnd })
}

// CopiesDrained records that the replicas and the archive's copies are current.
func (k *Recorder) CopiesDrained() {
	k.update(func(r *Record, at time.Duration) { r.CopiesDrained = at - r.FaultsEnd })
}

// Tried records the trials of a survey that began at the given time.
func (k *Recorder) Tried(began time.Time, trials []Trial) {
	k.update(func(r *Record, _ time.Duration) {
		for _, t := range trials {
			t.At = began.Sub(k.began)
			r.Trials = append(r.Trials, t)
		}
	})
}

// Traffic records the traffic of all offices.
func (k *Recorder) Traffic(traffic []Traffic) {
	k.update(func(r *Record, _ time.Duration) { r.Traffic = traffic })
}

// Stop ends the recorded period.
func (k *Recorder) Stop() {
	k.update(func(r *Record, at time.Duration) { r.Length = at; k.began = time.Time{} })
}

// End completes and returns the record. The Recorder must not be used afterward.
func (k *Recorder) End(m Mail, v []Verdict) *Record {
	k.Stop()
	k.mu.Lock()
	defer k.mu.Unlock()
	r := k.r
	r.Mail, r.Verdicts = m, v
	for i := range r.Cuts {
		if r.Cuts[i].Until == 0 {
			r.Cuts[i].Until = r.Length
		}
	}
	for i := range r.Periods {
		if r.Periods[i].Until == 0 {
			r.Periods[i].Until = r.Length
		}
	}
	return &r
}
