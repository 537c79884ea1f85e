package outbound

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/transport"
	"posthouse/transport/smtpout"
)

const (
	// deferralGrace is how long the old server may defer mail without an alert, as greylisting does.
	deferralGrace = 15 * time.Minute
	// refusalLifetime ends the alert about a message that has expired or was deleted. It exceeds the queue's longest retry interval.
	refusalLifetime = 5 * time.Hour
)

// oldServerClient returns the configuration that deliveries to the old server and probes share.
func (s *Sender) oldServerClient(host string, port uint16) (smtpout.Config, smtpout.Deps) {
	cfg, d := s.baseClient()
	cfg.Smarthost = &smtpout.Smarthost{Host: host, Port: port, IsOldServer: true}
	d.Resolver = s.h.Env.SearchResolver
	d.Choose = nil
	d.Sender = nil // the company's own server gets the original sender
	return cfg, d
}

// ProbeOldServer returns the old server's refusal of a recipient, or nil; see smtpout.Carrier.ProbeRecipient.
func (s *Sender) ProbeOldServer(ctx context.Context, host string, port uint16, from, to string) *smtpout.Refusal {
	c, err := smtpout.New(s.oldServerClient(host, port))
	if err != nil {
		s.h.Log.Error("cannot create the outgoing SMTP client", "err", err)
		return nil
	}
	return c.ProbeRecipient(ctx, host, from, to)
}

func (s *Sender) reportOldServer(name, host string, err error) {
	if err == nil {
		s.h.Alerts.Clear(alerts.OldServerUnreachable, name)
		return
	}
	s.h.Alerts.Set(alerts.Warningf(alerts.OldServerUnreachable, name,
		"Mail for users who have not been migrated yet is queued: the old server %s is not responding.", host).
		WithNext("Start that server, or specify another one: posthouse domain set %s --unknown-to HOST.", name))
}

// oldRefusal follows one queued message that a domain's old server refuses. Other mail does not end it, because the server
// may refuse only some senders.
type oldRefusal struct {
	path        path
	id          transport.MessageID // zero if the session was refused
	reply       string
	isPermanent bool
	since, last time.Time
}

// recordOldRefusal notes a deferred result. The message that is being followed gives way only to a more serious refusal.
func (c carrier) recordOldRefusal(id transport.MessageID, res transport.Result) {
	now := c.s.h.Now()
	next := oldRefusal{path: c.path, id: id, reply: res.Text, since: now, last: now}
	next.isPermanent = res.Enhanced == smtpout.StatusRouteRefused
	if !next.isPermanent {
		next.reply = strings.Join(strings.Fields(fmt.Sprintln(res.Code, res.Enhanced, res.Text)), " ")
	}

	if value, ok := c.s.oldRefusals.Load(c.to); ok && value.(oldRefusal).path == c.path {
		current := value.(oldRefusal)
		isMoreSerious := next.isPermanent && !current.isPermanent
		if current.id != id && !isMoreSerious {
			return
		}
		next.since = current.since
	}
	c.s.oldRefusals.Store(c.to, next)
}

func (c carrier) forgetOldRefusal(id transport.MessageID) {
	if value, ok := c.s.oldRefusals.Load(c.to); ok && value.(oldRefusal).id == id {
		c.s.oldRefusals.CompareAndDelete(c.to, value)
	}
}

// oldServerSource observes the results of mail for the old server.
type oldServerSource struct {
	transport.Source
	c carrier
}

// Finish implements transport.Source.
func (src oldServerSource) Finish(leg *transport.Leg, results []transport.Result) {
	src.c.forgetOldRefusal(transport.MessageID{})

	isRefused := func(res transport.Result) bool {
		return res.Outcome == transport.Deferred && res.Code != 0 && res.By == src.c.path.oldServer
	}
	if i := slices.IndexFunc(results, isRefused); i >= 0 {
		src.c.recordOldRefusal(leg.Envelope.ID, results[i])
	} else {
		src.c.forgetOldRefusal(leg.Envelope.ID)
	}
	src.Source.Finish(leg, results)
}

// oldServerConditions reports lasting refusals. It forgets one once the server has changed or no mail is waiting.
func (s *Sender) oldServerConditions(now time.Time, isWaiting bool, add func(alerts.Condition)) {
	for key, value := range s.oldRefusals.Range {
		name := key.(string)
		r := value.(oldRefusal)

		switch {
		case !isWaiting || r.path != s.path(name) || now.Sub(r.last) > refusalLifetime:
			s.oldRefusals.CompareAndDelete(key, value)
		case r.isPermanent || r.last.Sub(r.since) >= deferralGrace:
			c := alerts.Warningf(alerts.OldServerRefuses, name,
				"Mail for users who have not been migrated yet is queued, because the old server %s refuses it: %s.",
				r.path.oldServer, strings.TrimSuffix(r.reply, "."))
			c = c.WithNext("On that server, fix the cause that the reply names. It must accept mail from all offices, with any sender.")
			add(c.WithSince(r.since))
		}
	}
}
