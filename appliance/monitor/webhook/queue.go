package webhook

import (
	"context"
	"errors"
	"maps"
	"net/url"
	"slices"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/peer"
	"posthouse/appliance/monitor/alertmail"
	"posthouse/mesh"
)

const (
	interval  = 30 * time.Second // between checks of the alerts, and between retries
	tieBreak  = 2 * time.Second  // the retry of the lower ID, after two candidates have tried to post at once
	maxQueued = 200
	// failureDelay is how long calls must fail before that raises an alert.
	failureDelay = 5 * time.Minute
	// keepResolved is how long a resolution is remembered, for candidates that were disconnected.
	keepResolved = 7 * 24 * time.Hour
	// maxPause limits the back-off of a refused call, and the pause that a service can ask for.
	maxPause = time.Hour
	// keepRefused is how long a refused call is repeated although the service accepts others.
	keepRefused = 24 * time.Hour
)

// notification is a call that has become due.
type notification struct {
	alertmail.Alert
	due time.Time
	// isSilent means that the alert has ended because of maintenance. That is remembered, but not posted.
	isSilent bool

	// These are zero until the service refuses this call.
	refusedSince time.Time
	retryAt      time.Time
}

func (n notification) isRefused() bool { return !n.refusedSince.IsZero() }

// backOff schedules a refused call. The pause doubles with each refusal.
func (n *notification) backOff() {
	if !n.isRefused() {
		n.refusedSince = time.Now()
	}
	n.retryAt = time.Now().Add(min(failureDelay+time.Since(n.refusedSince), maxPause))
}

// checkCall asks another candidate whether a notification still has to be posted. It sends an age, so clocks may differ.
var checkCall = peer.Call[checkRequest, checkResponse]{Path: "/offices/webhook/check", From: peer.Candidates, MaxBytes: 16 << 10,
	Timeout: 5 * time.Second}

type checkRequest struct {
	Key alertmail.Key `json:"key"`
}

type checkResponse struct {
	IsPosting bool `json:"posting"`
	// Last is the last notification about the alert that the candidate knows to have been posted.
	Last *record `json:"last,omitempty"`
}

type record struct {
	IsResolved bool          `json:"resolved"`
	Stage      int           `json:"stage"`
	Age        time.Duration `json:"age_ns"` // since it became due
}

func (s *Service) serveCheck(_ context.Context, _ peer.Caller, q checkRequest) (checkResponse, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := checkResponse{IsPosting: s.isPosting}
	if n, ok := s.posted[q.Key]; ok {
		r.Last = &record{n.IsResolved, n.Stage, time.Since(n.due)}
	}
	return r, nil
}

// locked calls f with s.mu held.
func (s *Service) locked(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

// step queues the notifications that have become due, and works through the queue.
func (s *Service) step(ctx context.Context) (time.Duration, error) {
	if s.tracker == nil {
		s.restore()
	}
	defer s.save()

	state := s.h.Company.State()
	u, version := storedURL(state, urlSecret), urlSecret.Version(state)
	if u == nil || version != s.version { // a new receiver knows of no alert
		s.version, s.tracker, s.queue = version, new(alertmail.Tracker), nil
		s.pausedUntil = time.Time{}
		s.locked(func() { clear(s.posted) })
		s.clearFailure()
	}
	if u == nil {
		return interval, nil
	}
	if active, isKnown := s.status.CompanyAlerts(ctx); isKnown {
		s.enqueue(slices.DeleteFunc(active, func(c alerts.Condition) bool { return c.Name == alerts.WebhookFailing }))
	}
	return s.drain(ctx, u), nil
}

func (s *Service) enqueue(active []alerts.Condition) {
	for _, a := range s.tracker.Update(active, s.h.Now()) {
		s.queue = append(s.queue, notification{Alert: a, due: time.Now(), isSilent: a.IsResolved && s.status.MayBeSilenced(a.Condition)})
	}
	excess := max(len(s.queue)-maxQueued, 0)
	if excess > 0 {
		s.h.Log.Warn("the webhook's queue is full; dropped the oldest calls", "calls", excess)
	}
	s.locked(func() {
		for _, n := range s.queue[:excess] {
			delete(s.posted, alertmail.KeyOf(n.Condition))
		}
		maps.DeleteFunc(s.posted, func(_ alertmail.Key, n notification) bool { return n.IsResolved && time.Since(n.due) > keepResolved })
	})
	s.queue = s.queue[excess:]
}

// drain posts the queued notifications that no other candidate has posted, and returns the delay until the next step.
// It sets isPosting before it asks the others, so of two candidates that overlap, at least one sees the other and waits.
func (s *Service) drain(ctx context.Context, u *url.URL) time.Duration {
	defer s.locked(func() { s.isPosting = false })

	for i := s.nextCall(); i >= 0; i = s.nextCall() {
		s.locked(func() { s.isPosting = true })
		n := s.queue[i]
		isPosted, rival := s.check(ctx, n)

		switch {
		case isPosted || n.isSilent:
		case rival > s.h.Offices.Self():
			return tieBreak
		case rival != 0:
			return interval
		default:
			if err := s.post(ctx, u, n.Alert); err != nil {
				s.noteFailure(u.Host, err)
				if s.postpone(i, err) {
					continue
				}
				return interval
			}
			isPosted = true
		}
		s.finish(i, isPosted)
	}
	return interval
}

// nextCall returns the index of the notification to post now, or -1. Those that the service has refused come last.
func (s *Service) nextCall() int {
	if time.Now().Before(s.pausedUntil) {
		return -1
	}
	if i := slices.IndexFunc(s.queue, func(n notification) bool { return !n.isRefused() }); i >= 0 {
		return i
	}
	return slices.IndexFunc(s.queue, func(n notification) bool { return !time.Now().Before(n.retryAt) })
}

// postpone handles the failed call of the notification with index i, and reports whether to try the next one now.
func (s *Service) postpone(i int, err error) bool {
	response, ok := errors.AsType[*statusError](err)
	if !ok {
		return false
	}
	s.pausedUntil = time.Now().Add(min(response.retryAfter, maxPause))
	if !response.refusesCall() {
		return false
	}

	n := &s.queue[i]
	isFirstRefusal := !n.isRefused()
	n.backOff()
	if time.Since(n.refusedSince) >= keepRefused && s.lastAccepted.After(n.refusedSince) {
		s.h.Log.Warn("dropped a call that the webhook keeps refusing", "alert", n.Name, "err", err)
		s.queue = slices.Delete(s.queue, i, i+1)
		s.clearFailure()
	}
	return isFirstRefusal // repeats are spread out, because services block clients for many refused calls
}

// finish removes the notification with index i, and the refused ones that it has outdated.
func (s *Service) finish(i int, isPosted bool) {
	n := s.queue[i]
	key := alertmail.KeyOf(n.Condition)
	s.locked(func() { s.posted[key] = n })

	earlier := slices.DeleteFunc(s.queue[:i], func(old notification) bool { return alertmail.KeyOf(old.Condition) == key })
	s.queue = append(earlier, s.queue[i+1:]...)
	if isPosted {
		s.lastAccepted = time.Now()
		s.clearFailure()
	}
}

// check reports whether the webhook has received n or a later state of its alert. rival is the lowest ID of the other
// candidates that are posting now, or 0.
func (s *Service) check(ctx context.Context, n notification) (isPosted bool, rival mesh.NodeID) {
	var newest *record
	var newestDue time.Time
	for _, x := range s.h.Company.State().Members() {
		if !x.Candidate() {
			continue
		}
		r, err := checkCall.Local(s.serveCheck).Do(ctx, s.h.Offices, x.ID, checkRequest{alertmail.KeyOf(n.Condition)})
		if err != nil { // a duplicate call is better than none
			continue
		}
		if r.IsPosting && x.ID != s.h.Offices.Self() && (rival == 0 || x.ID < rival) {
			rival = x.ID
		}
		if r.Last != nil && time.Now().Add(-r.Last.Age).After(newestDue) {
			newest, newestDue = r.Last, time.Now().Add(-r.Last.Age)
		}
	}
	isSame := newest != nil && newest.IsResolved == n.IsResolved && (n.IsResolved || newest.Stage >= n.Stage)
	return isSame || newestDue.After(n.due), rival
}

func (s *Service) noteFailure(host string, err error) {
	if s.failingSince.IsZero() {
		s.failingSince = time.Now()
		s.h.Log.Warn("cannot call the webhook", "host", host, "err", err)
	}
	if time.Since(s.failingSince) >= failureDelay {
		// With a subject, the alert appears once even if all candidates raise it.
		s.h.Alerts.Set(alerts.Warningf(alerts.WebhookFailing, "webhook", "Alerts cannot be sent to the webhook at %s: %s.", host, err.Error()).
			WithNext("The calls are retried automatically. Check the webhook's URL and the server.").
			WithSince(s.h.Now().Add(-time.Since(s.failingSince))))
	}
}

// clearFailure ends the alert, unless a refused call is still queued.
func (s *Service) clearFailure() {
	if slices.ContainsFunc(s.queue, notification.isRefused) {
		return
	}

	s.failingSince = time.Time{}
	s.h.Alerts.Clear(alerts.WebhookFailing, "webhook")
}
