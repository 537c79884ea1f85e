package queue

import (
	"time"

	"posthouse/transport"
)

// State is the state of one recipient of a leg on this node.
type State uint8

// The states. Their numbers are stored on disk: never reuse one.
const (
	Waiting       State = iota + 1 // will be tried when due
	Held                           // on hold by an administrator, or for a user's hourly limit
	Undeliverable                  // waits for an administrator's decision
	Done                           // final on this node
	Quarantined                    // held by the filter until released
)

var stateNames = [...]string{"", "waiting", "held", "undeliverable", "done", "quarantined"}

func (s State) String() string {
	if int(s) < len(stateNames) {
		return stateNames[s]
	}
	return "unknown"
}

// MarshalText implements encoding.TextMarshaler.
func (s State) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// reportSet is the set of delivery reports (RFC 3464) about a recipient that are still to be sent.
type reportSet uint8

const (
	reportFailed reportSet = 1 << iota
	reportDelayed
	reportDelivered
	reportRelayed
	reportExpanded
)

// Policy holds the queue's time limits and retry schedules. Zero fields mean the defaults.
type Policy struct {
	OutsideLife        time.Duration   // default 5 days, from acceptance
	MeshLife           time.Duration   // default 30 days
	UndeliverableAfter time.Duration   // default 90 days, then held for an administrator; deduplication keys last 100
	DelayAfter         time.Duration   // default 4 h
	OutsideRetry       []time.Duration // after the n-th attempt; the last one repeats
	MeshRetry          []time.Duration // after a deferral by a home or a gateway
	AskRetry           []time.Duration // between requests to a gateway for the outcome
	MovedWait          time.Duration   // default 10 s, after MovedMax Moved results
	MovedMax           int             // default 3
}

const day = 24 * time.Hour

func (p Policy) withDefaults() Policy {
	def := func(d *time.Duration, v time.Duration) {
		if *d == 0 {
			*d = v
		}
	}
	def(&p.OutsideLife, 5*day)
	def(&p.MeshLife, 30*day)
	def(&p.UndeliverableAfter, 90*day)
	def(&p.DelayAfter, 4*time.Hour)
	def(&p.MovedWait, 10*time.Second)
	if p.MovedMax == 0 {
		p.MovedMax = 3
	}
	if p.OutsideRetry == nil { // RFC 5321 section 4.5.4.1: two attempts in the first hour, then longer
		p.OutsideRetry = []time.Duration{time.Minute, 5 * time.Minute, 15 * time.Minute, 30 * time.Minute,
			time.Hour, time.Hour, 2 * time.Hour, 2 * time.Hour, 4 * time.Hour}
	}
	if p.MeshRetry == nil {
		p.MeshRetry = []time.Duration{30 * time.Second, 2 * time.Minute, 5 * time.Minute, 15 * time.Minute, 30 * time.Minute, time.Hour}
	}
	if p.AskRetry == nil { // most external mail is sent within a second
		p.AskRetry = []time.Duration{2 * time.Second, 5 * time.Second, 15 * time.Second, 30 * time.Second,
			time.Minute, 2 * time.Minute, 5 * time.Minute, 15 * time.Minute, time.Hour}
	}
	return p
}

// rcpt is one recipient of a row.
type rcpt struct {
	N          int                 `cbor:"1,keyasint"` // position in the message; never changes
	R          transport.Recipient `cbor:"2,keyasint"`
	State      State               `cbor:"3,keyasint"`
	DueReports reportSet           `cbor:"4,keyasint,omitempty"`
	Due        time.Duration       `cbor:"5,keyasint,omitempty"` // queue time
	Attempts   int                 `cbor:"6,keyasint,omitempty"`
	Moved      int                 `cbor:"7,keyasint,omitempty"`
	Delayed    bool                `cbor:"8,keyasint,omitempty"` // Policy.DelayAfter has passed
	Last       transport.Result    `cbor:"9,keyasint"`
	Tried      time.Duration       `cbor:"10,keyasint,omitempty"` // queue time at which the last attempt began, if it got a non-final reply
	Released   time.Duration       `cbor:"11,keyasint,omitempty"` // when it was released manually, which resets its age
	Resumed    time.Duration       `cbor:"12,keyasint,omitempty"` // the same for Queue.Resume, which is no administrator's decision
	// ThrottledUser is Message.ThrottledUser. It is set only in the state Held, and any change of state clears it.
	ThrottledUser string `cbor:"13,keyasint,omitempty"`
	// WasHeldAsUnverified is set once the recipient has been quarantined with ReasonUnverified.
	WasHeldAsUnverified bool `cbor:"14,keyasint,omitempty"`
}

// since returns the queue time from which a recipient's age is measured.
func (l *row) since(r *rcpt) time.Duration { return max(l.Accepted, r.Released, r.Resumed) }

func (r *rcpt) ended() bool { return r.State == Done && r.DueReports == 0 }

// canHold reports whether the recipient would be sent without an administrator's decision.
func (r *rcpt) canHold() bool { return r.State == Waiting || r.ThrottledUser != "" }

// change is the entry of a LEG record for one recipient. Values are absolute, so applying it is idempotent.
type change struct {
	N            int                    `cbor:"1,keyasint"`
	State        State                  `cbor:"2,keyasint,omitempty"` // 0: unchanged
	AddReports   reportSet              `cbor:"3,keyasint,omitempty"`
	ClearReports reportSet              `cbor:"4,keyasint,omitempty"`
	Due          time.Duration          `cbor:"5,keyasint,omitempty"` // with Waiting
	Attempts     int                    `cbor:"6,keyasint,omitempty"` // 0: unchanged
	Moved        int                    `cbor:"7,keyasint,omitempty"` // with Waiting
	Delayed      bool                   `cbor:"8,keyasint,omitempty"`
	Last         *transport.Result      `cbor:"9,keyasint,omitempty"`
	To           *transport.Destination `cbor:"10,keyasint,omitempty"` // rerouted
	Tried        time.Duration          `cbor:"11,keyasint,omitempty"` // with Waiting
	Released     time.Duration          `cbor:"12,keyasint,omitempty"` // 0: unchanged
	Resumed      time.Duration          `cbor:"13,keyasint,omitempty"` // 0: unchanged
}

// apply applies the change to r. A recipient that is Done stays Done whatever arrives later, except that it becomes
// Undeliverable if its failure report has no addressee.
func (c *change) apply(r *rcpt) {
	isUnreported := c.State == Undeliverable && r.DueReports&c.ClearReports&reportFailed != 0
	if r.State == Done && c.State != 0 && c.State != Done && !isUnreported {
		return
	}
	if r.State != Done || c.State == 0 || isUnreported {
		if c.State != 0 {
			r.State = c.State
			r.ThrottledUser = ""
		}
		r.DueReports |= c.AddReports
		if c.State == Waiting {
			r.Due, r.Moved, r.Tried = c.Due, c.Moved, c.Tried
		}
		r.Released = max(r.Released, c.Released)
		r.Resumed = max(r.Resumed, c.Resumed)
		if c.Attempts != 0 {
			r.Attempts = c.Attempts
		}
		if c.Last != nil {
			r.Last = *c.Last
		}
	}
	r.Delayed = r.Delayed || c.Delayed
	r.DueReports &^= c.ClearReports
}

// eventKind is the type of an event.
type eventKind uint8

const (
	evAnswers eventKind = iota + 1 // a carrier reported results
	evTick                         // time passed
	evRoutes                       // homes or gateways changed
)

// answer is the input of an event for one recipient.
type answer struct {
	N      int
	Result transport.Result
	// Route is the recipient's current destination (for Moved and evRoutes), or zero if unknown.
	Route    transport.Destination
	Gone     bool // the current domain state has no such mailbox
	GiveBack bool // the origin must send it through another gateway
}

// event is one input of Step.
type event struct {
	Kind    eventKind
	Answers []answer
	// Began is when the attempt began.
	Began time.Duration
	// Unanswered is set if the last attempt got no response, so the destination may have the message.
	Unanswered bool
	// Reason is why the destination is unreachable. It is used if the recipient has no result of its own.
	Reason string
	// Member is set if the destination's node is in the domain state.
	Member bool
}

// Step returns the changes that an event makes to a leg. It is pure: the result depends only on its inputs and on the
// values of jitter, each in [0,1).
func (p *Policy) Step(now time.Duration, dest transport.Destination, l *row, ev event, jitter func() float64) []change {
	var cs []change
	byN := func(n int) *rcpt {
		for i := range l.Rcpts {
			if l.Rcpts[i].N == n {
				return &l.Rcpts[i]
			}
		}
		return nil
	}
	switch ev.Kind {
	case evAnswers:
		for _, a := range ev.Answers {
			if r := byN(a.N); r != nil && r.State == Waiting {
				cs = append(cs, p.answered(now, dest, l, r, a, ev.Began, jitter))
			}
		}
	case evRoutes:
		for _, a := range ev.Answers {
			r := byN(a.N)
			if r == nil || r.State != Waiting {
				continue
			}
			if a.GiveBack {
				cs = append(cs, giveBack(l.OfferedBy, r, "this office cannot reach the Internet now"))
				continue
			}
			if a.Gone {
				c := change{N: r.N}
				p.moved(now, dest, l, r, a, now, &c)
				cs = append(cs, c)
				continue
			}
			if a.Route.Scope == 0 || a.Route == dest {
				continue
			}
			cs = append(cs, change{N: r.N, State: Waiting, To: &a.Route, Due: now})
		}
	case evTick:
		for i := range l.Rcpts {
			if c, ok := p.tick(now, dest, l, &l.Rcpts[i], ev); ok {
				cs = append(cs, c)
			}
		}
	}
	return cs
}

func (p *Policy) answered(now time.Duration, dest transport.Destination, l *row, r *rcpt, a answer, began time.Duration,
	jitter func() float64) change {
	res := a.Result
	c := change{N: r.N, Last: &res, Attempts: r.Attempts + 1}
	switch res.Outcome {
	case transport.Delivered, transport.Relayed:
		c.State = Done
		c.AddReports = p.success(l, r, &res)
	case transport.Failed:
		p.fail(l, r, &c)
	case transport.Moved:
		p.moved(now, dest, l, r, a, began, &c)
	case transport.Taken:
		c.State, c.Tried = Waiting, began
		if to := (transport.Destination{Scope: transport.ScopeGateway, Node: res.Home}); to != dest {
			c.To, c.Attempts = &to, 1
		}
		c.Due = now + withJitter(p.AskRetry[min(c.Attempts, len(p.AskRetry))-1], jitter())
	default: // Deferred, or an unknown outcome
		if now-l.since(r) >= p.lifetime(dest) && !takenByGateway(dest) && !mustNotExpire(dest, &res) {
			c.Last = p.expired(dest, &res, "")
			p.fail(l, r, &c)
			break
		}
		retry := p.MeshRetry
		if dest.Scope == transport.ScopeOutside {
			retry = p.OutsideRetry
		}
		wait := retry[min(r.Attempts, len(retry)-1)]
		c.State = Waiting
		c.Due = now + withJitter(wait, jitter())
		if res.Code != 0 { // Room applies only to recipients that got a reply
			c.Tried = began
		}
		if dest == (transport.Destination{Scope: transport.ScopeGateway}) && res.Home != 0 { // that gateway may have the message
			c.To = &transport.Destination{Scope: transport.ScopeGateway, Node: res.Home}
		}
	}
	return c
}

func (p *Policy) moved(now time.Duration, dest transport.Destination, l *row, r *rcpt, a answer, began time.Duration, c *change) {
	if a.Gone {
		// A fresh lookup in the current state found no such mailbox.
		c.Last = &transport.Result{Outcome: transport.Failed, Code: 550, Enhanced: "5.1.1",
			Text: "This user no longer exists", By: a.Result.By}
		p.fail(l, r, c)
		return
	}
	c.State, c.Tried = Waiting, began
	if c.Moved = r.Moved + 1; c.Moved >= p.MovedMax {
		// Some node has stale routing data. Wait for it to catch up; never bounce for this reason.
		c.Moved, c.Due = 0, now+p.MovedWait
	} else if a.Route.Scope == 0 || a.Route == dest {
		c.Due = now + time.Duration(c.Moved)*time.Second
	} else {
		c.Due = now
	}
	if a.Route.Scope != 0 && a.Route != dest {
		c.To = &a.Route
	}
}

func (p *Policy) tick(now time.Duration, dest transport.Destination, l *row, r *rcpt, ev event) (change, bool) {
	age := now - l.since(r)
	c := change{N: r.N}
	switch {
	case r.State != Waiting && r.State != Held:
		return c, false
	case isReturned(dest) && age >= p.lifetime(dest):
		return p.takeOver(l, r), true
	case age > p.UndeliverableAfter:
		reason := "older than " + days(p.UndeliverableAfter) + ", kept for administrator review; last reply: " + lastReplyOr(&r.Last, ev.Reason)
		return p.setAside(l, r, reason), true
	case r.State != Waiting:
		return c, false
	case age >= p.lifetime(dest) && !(inMesh(dest) && ev.Unanswered && ev.Member) && !takenByGateway(dest) &&
		!mustNotExpire(dest, &r.Last):
		c.Last = p.expired(dest, &r.Last, ev.Reason)
		p.fail(l, r, &c)
		return c, true
	case age >= p.DelayAfter && !r.Delayed:
		c.Delayed = true
		if p.wantsDelayReport(l, r) {
			c.AddReports = reportDelayed
		}
		return c, true
	}
	return c, false
}

// setAside leaves a recipient that is too old to an administrator. The sender gets a second delay report, which says so.
func (p *Policy) setAside(l *row, r *rcpt, reason string) change {
	c := change{N: r.N, State: Undeliverable, Last: &transport.Result{Outcome: transport.Deferred, Enhanced: "4.4.7", Text: reason}}
	if p.wantsDelayReport(l, r) {
		c.AddReports = reportDelayed
	}
	return c
}

// expired returns the final result of a recipient that was not delivered in time. It is not a remote reply, so it has no code.
func (p *Policy) expired(dest transport.Destination, last *transport.Result, reason string) *transport.Result {
	return &transport.Result{Outcome: transport.Failed, Enhanced: "5.4.7",
		Text: "not delivered within " + days(p.lifetime(dest)) + "; last reply: " + lastReplyOr(last, reason), By: last.By}
}

// nextTick returns when tick would next change something, or 0 for never.
func (p *Policy) nextTick(dest transport.Destination, l *row) time.Duration {
	next := time.Duration(0)
	at := func(t time.Duration) {
		if next == 0 || t < next {
			next = t
		}
	}
	for i := range l.Rcpts {
		switch r := &l.Rcpts[i]; r.State {
		case Waiting:
			if !r.Delayed {
				at(l.since(r) + p.DelayAfter)
			}
			if takenByGateway(dest) {
				at(l.since(r) + p.UndeliverableAfter + 1)
			} else {
				at(l.since(r) + p.lifetime(dest))
			}
		case Held:
			at(l.since(r) + p.UndeliverableAfter + 1)
		}
	}
	return next
}

// fail ends a recipient with a failure. The report goes to the list's owner, or else to the sender, unless the sender
// is null (RFC 5321 section 6.1) or declined reports (RFC 3461 section 4.1). Mail from an unverified external sender
// becomes Undeliverable instead, because a report could be backscatter. So does a failed report, which gets no report
// of its own but must not vanish. For mail that this gateway sends for another node, the origin generates the report.
func (p *Policy) fail(l *row, r *rcpt, c *change) {
	c.State = Done
	switch {
	case l.OfferedBy != 0:
		returnToOrigin(l.OfferedBy, c)
	case l.Origin == transport.OriginLocal && l.From == "":
		c.State, c.AddReports = Undeliverable, 0
	case r.R.Bounces != "":
		c.AddReports |= reportFailed
	case l.From == "" && r.R.Mailbox.IsZero(): // a report being forwarded to an external sender
	case l.unproven():
		c.State, c.AddReports = Undeliverable, 0
	case l.From == "":
	case r.R.Notify == 0 || r.R.Notify&transport.NotifyFailure != 0:
		c.AddReports |= reportFailed
	}
}

func (p *Policy) success(l *row, r *rcpt, res *transport.Result) (o reportSet) {
	if l.OfferedBy != 0 || l.From == "" || l.unproven() || r.R.Notify&transport.NotifySuccess == 0 {
		return o
	}
	if res.Outcome == transport.Delivered {
		return o | reportDelivered
	}
	if !res.DSN { // RFC 3461 section 5.2.2: the next system will not report
		o |= reportRelayed
	}
	return o
}

func (p *Policy) wantsDelayReport(l *row, r *rcpt) bool {
	isWithheld := r.Last.Enhanced == StatusWithheld && !r.R.Mailbox.IsZero()
	if l.OfferedBy != 0 || l.From == "" || l.unproven() || r.R.Bounces != "" || isWithheld {
		return false
	}
	return r.R.Notify == 0 || r.R.Notify&transport.NotifyDelay != 0
}

func (p *Policy) lifetime(d transport.Destination) time.Duration {
	if inMesh(d) {
		return p.MeshLife
	}
	return p.OutsideLife
}

// inMesh reports whether the destination is a home node.
func inMesh(d transport.Destination) bool {
	return d.Scope == transport.ScopeLocal || d.Scope == transport.ScopeNode
}

// StatusWithheld is the enhanced status (RFC 3463 section 3.4: system not capable) with which a carrier keeps a message from a home
// that must not get it yet. The message does not expire, and its sender gets no delay report. A gateway defers external mail
// with it too, for which that report is sent.
const StatusWithheld = "4.3.3"

// mustNotExpire reports whether a recipient was withheld, or deferred until its mailbox is restored. The recipient then waits
// until Policy.UndeliverableAfter, when an administrator decides.
func mustNotExpire(d transport.Destination, last *transport.Result) bool {
	return d.Scope != transport.ScopeOutside && (last.Enhanced == transport.StatusAwaitsRestore || last.Enhanced == StatusWithheld)
}

// takenByGateway reports whether the destination is a gateway that has accepted the message. The gateway, not the
// origin, then expires it.
func takenByGateway(d transport.Destination) bool {
	return d.Scope == transport.ScopeGateway && d.Node != 0
}

// isUnconfirmed reports whether a recipient waits for a gateway that has not answered its offer.
func isUnconfirmed(r *rcpt) bool {
	return r.State == Waiting && r.Last.Outcome == transport.Deferred && r.Last.Home != 0
}

// withJitter scales d to between 80% and 120%, for f in [0,1).
func withJitter(d time.Duration, f float64) time.Duration {
	return (d*4/5 + time.Duration(f*float64(d)*0.4)).Truncate(time.Millisecond)
}
