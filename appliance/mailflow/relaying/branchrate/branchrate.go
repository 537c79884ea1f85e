// Package branchrate counts, at a gateway, the external recipients that each branch-only office offers. A stolen branch can send as its
// own users, and the limit per user is enforced by that branch. The package raises an alert for an unusual day, and defers
// mail above the company's limit.
package branchrate

import (
	"context"
	"maps"
	"sync"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/laststatus"
	"posthouse/appliance/core/part"
	"posthouse/mailstore/log"
	"posthouse/mailstore/mime"
	"posthouse/mesh"
	"posthouse/transport"
	"posthouse/transport/relay"
)

// A day is unusual if it exceeds all of these. They compare days, because the backlog after a cut line arrives within an hour.
const (
	// usualFactor multiplies the busiest of the earlier days.
	usualFactor = 5
	// usualPerUser multiplies the office's users, so that a new gateway needs no history.
	usualPerUser = 50
	usualMinimum = 500
)

const historyDays = 30

// days maps a day, counted from 1970 in UTC, to its number of recipients.
type days map[int64]int

const historyKey laststatus.Key[map[mesh.NodeID]days] = "branch-recipients"

// hour counts the recipients since began. The first message after its end starts the next one.
type hour struct {
	began      time.Time
	recipients int
	hasRefused bool
}

// Meter wraps the queue of a gateway. It is safe for concurrent use.
type Meter struct {
	// Gateway is the queue. It must be set before the first offer.
	relay.Gateway

	h           part.Host
	hourlyLimit func() int

	mu      sync.Mutex
	hours   map[mesh.NodeID]*hour
	history map[mesh.NodeID]days // nil until it is loaded
}

// New returns a Meter. hourlyLimit returns the recipients per branch and hour, or 0 for no limit.
func New(h part.Host, hourlyLimit func() int) *Meter {
	return &Meter{h: h, hourlyLimit: hourlyLimit, hours: map[mesh.NodeID]*hour{}}
}

// Take implements relay.Gateway. A repeated offer is neither counted nor deferred.
func (m *Meter) Take(
	ctx context.Context, by mesh.NodeID, env transport.Envelope, rcpts []transport.Recipient, body *log.Draft, s *mime.Structure,
) ([]transport.Result, error) {
	if m.h.Offices.IsCandidate(by) {
		return m.Gateway.Take(ctx, by, env, rcpts, body, s)
	}

	count, err := m.countNew(by, env.ID, rcpts)
	if err == nil && count > 0 {
		err = m.admit(by, count)
	}
	if err != nil {
		body.Discard()
		return nil, err
	}

	results, err := m.Gateway.Take(ctx, by, env, rcpts, body, s)
	if err == nil && count > 0 {
		m.record(by, count)
	}
	return results, err
}

// countNew returns the number of recipients that the gateway does not know yet.
func (m *Meter) countNew(by mesh.NodeID, id transport.MessageID, rcpts []transport.Recipient) (count int, err error) {
	keys := make([]string, len(rcpts))
	for i := range rcpts {
		keys[i] = rcpts[i].Key()
	}

	results, err := m.Outcomes(by, id, keys)
	for _, result := range results {
		if result.Outcome == transport.Moved {
			count++
		}
	}
	return count, err
}

// admit counts recipients against the limit. The message that reaches it passes, or one with more recipients would never leave.
func (m *Meter) admit(branch mesh.NodeID, recipients int) error {
	limit := m.hourlyLimit()
	m.mu.Lock()
	current := m.hours[branch]
	if current == nil || time.Since(current.began) >= time.Hour {
		current = &hour{began: time.Now()}
		m.hours[branch] = current
	}
	isAdmitted := limit == 0 || current.recipients < limit
	if isAdmitted {
		current.recipients += recipients
	}
	current.hasRefused = !isAdmitted
	m.mu.Unlock()

	if isAdmitted {
		return nil
	}
	return transport.Faultf(450, "4.7.1", "%s has reached the limit of %d external recipients per hour",
		m.h.Company.State().NodeName(branch), limit)
}

// record adds recipients to a branch's day, and raises the alert when that makes the day unusual.
func (m *Meter) record(branch mesh.NodeID, recipients int) {
	state := m.h.Company.State()
	_, users := state.UserCount(branch)
	total, busiest := m.addToHistory(branch, recipients)
	threshold := max(usualFactor*busiest, usualPerUser*users, usualMinimum)
	if total <= threshold || total-recipients > threshold {
		return
	}

	name := state.NodeName(branch)
	alert := alerts.Warningf(alerts.BranchSendsMore, name,
		"%s has sent far more external mail than usual (recipients today: over %d, on its busiest earlier day: %d).", name, threshold, busiest)
	m.h.Alerts.Set(alert.WithNext("Check the senders in the message trace. If the office's machine was stolen, run: "+
		"posthouse office report-stolen %s.", name))
}

// addToHistory returns the branch's recipients of today, and those of its busiest earlier day.
func (m *Meter) addToHistory(branch mesh.NodeID, recipients int) (total, busiest int) {
	today := m.h.Now().Unix() / (24 * 60 * 60)
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.history == nil {
		m.history = map[mesh.NodeID]days{}
		maps.Copy(m.history, historyKey.Get(m.h.LastStatus))
	}
	for office, counts := range m.history {
		maps.DeleteFunc(counts, func(day int64, _ int) bool { return day > today || day < today-historyDays })
		if len(counts) == 0 {
			delete(m.history, office)
		}
	}

	if m.history[branch] == nil {
		m.history[branch] = days{}
	}
	m.history[branch][today] += recipients
	historyKey.Set(m.h.LastStatus, m.history)

	for day, count := range m.history[branch] {
		if day < today {
			busiest = max(busiest, count)
		}
	}
	return m.history[branch][today], busiest
}

// Conditions implements part.Part.Conditions: it names the branches whose mail is being deferred.
func (m *Meter) Conditions(_ time.Time, add func(alerts.Condition)) {
	limit := m.hourlyLimit()
	var limited []mesh.NodeID
	m.mu.Lock()
	for branch, current := range m.hours {
		if current.hasRefused && limit > 0 && current.recipients >= limit && time.Since(current.began) < time.Hour {
			limited = append(limited, branch)
		}
	}
	m.mu.Unlock()

	for _, branch := range limited {
		name := m.h.Company.State().NodeName(branch)
		alert := alerts.Warningf(alerts.BranchLimitReached, name,
			"External mail from %s is deferred, because it has reached the limit of %d recipients per hour.", name, limit)
		add(alert.WithNext("Check the senders in the message trace. To raise the limit, run: posthouse filter set --branch-hourly."))
	}
}
