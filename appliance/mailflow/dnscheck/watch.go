package dnscheck

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/laststatus"
	"posthouse/appliance/core/task"
	"posthouse/appliance/mailflow/dnsrecords"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport/route"
)

// The master keeps checking the records on which mail depends, because nothing else reveals that one has been removed, or that
// another office now sends the mail.

const (
	// watchInterval is how soon a change of the sending offices is noticed. It causes no lookup.
	watchInterval = 30 * time.Second
	checkInterval = time.Hour
	// recheckInterval applies after a problem or a failed lookup.
	recheckInterval = 5 * time.Minute
)

// watcher is the state of the master's checks.
type watcher struct {
	wake     task.Signal
	isStale  atomic.Bool // an administrator may have changed the DNS
	problems atomic.Pointer[[]alerts.Condition]

	// These belong to the task.
	subjects string // the senders and domains that were checked
	due      time.Time
	wasLive  map[string]bool // by domain
}

// liveDomainsKey holds watcher.wasLive. Without it, a restarted master would take a lost MX record for one that never existed.
const liveDomainsKey laststatus.Key[map[string]bool] = "dns.live"

// senders returns the offices that deliver the company's mail to other servers now.
func (c *Checker) senders() (offices []*domain.Node) {
	if c.state.Settings().Smarthost != "" {
		return nil
	}
	view := c.h.Offices.View()
	usual := view.Self
	if self, _ := view.Member(view.Self); !self.Gateway {
		usual = route.Sender(view)
	}
	for _, m := range view.Members {
		isUsed := m.ID == usual || m.Outbound == mesh.OutboundDirect || c.state.IsRelay(m.ID)
		if x, ok := c.state.Node(m.ID); ok && m.Gateway && isUsed {
			offices = append(offices, x)
		}
	}
	return offices
}

// watch checks the DNS if that is due. A failed lookup neither raises nor ends an alert.
func (c *Checker) watch(ctx context.Context) error {
	w := &c.watcher
	senders := c.senders()
	subjects := fmt.Sprint(len(c.state.Members()), len(c.state.LocalDomains()))
	for _, x := range senders {
		subjects += " " + x.Host
	}
	if !w.isStale.Swap(false) && subjects == w.subjects && time.Now().Before(w.due) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()

	stored := liveDomainsKey.Get(c.h.LastStatus)
	clear(w.wasLive)
	for _, d := range c.state.LocalDomains() {
		w.wasLive[d.Name] = stored[d.Name]
	}
	problems, failure := c.findProblems(ctx, senders)
	liveDomainsKey.Set(c.h.LastStatus, w.wasLive)

	w.due = time.Now().Add(checkInterval)
	if failure != nil || len(problems) > 0 {
		w.due = time.Now().Add(recheckInterval)
	}
	for _, old := range w.current() {
		i := slices.IndexFunc(problems, func(p alerts.Condition) bool { return p.Name == old.Name && p.Subject == old.Subject })
		if i >= 0 {
			problems[i].Since = old.Since
		} else if failure != nil && subjects == w.subjects {
			problems = append(problems, old)
		}
	}
	w.subjects = subjects
	w.problems.Store(&problems)
	return nil
}

func (w *watcher) current() []alerts.Condition {
	if problems := w.problems.Load(); problems != nil {
		return *problems
	}
	return nil
}

func (c *Checker) conditions(_ time.Time, add func(alerts.Condition)) {
	for _, problem := range c.watcher.current() {
		if c.h.Offices.Master() == c.h.Offices.Self() {
			add(problem)
		}
	}
}

// findProblems returns the problems that it could determine, and the first failed lookup.
func (c *Checker) findProblems(ctx context.Context, senders []*domain.Node) (problems []alerts.Condition, failure error) {
	add := func(problem alerts.Condition) {
		problems = append(problems, problem.WithNext("To see the records to publish, run: posthouse domain dns --check.").WithSince(c.h.Now()))
	}
	cfg := c.config(ctx, true)
	for _, d := range c.state.LocalDomains() {
		cfg.Domain = d.Name
		incoming, err := dnsrecords.LookupIncoming(ctx, c.h.Env.PublicResolver, cfg)
		if err != nil {
			failure = cmp.Or(failure, err)
			continue
		}
		hasVanished := incoming == dnsrecords.Nowhere && c.watcher.wasLive[d.Name]
		c.watcher.wasLive[d.Name] = incoming.IsLive() || hasVanished
		if hasVanished || incoming == dnsrecords.ToFormerOffices {
			add(alerts.Warningf(alerts.MXMissing, d.Name, "No MX record of %s points to an office, so mail from the Internet does not arrive.",
				d.Name))
		}
	}
	for _, x := range senders {
		i := slices.IndexFunc(cfg.Servers, func(s dnsrecords.Server) bool { return s.Name == x.Name })
		if i >= 0 {
			err := c.checkSender(ctx, cfg.Servers[i], c.state.IsRelay(x.ID), add)
			failure = cmp.Or(failure, err)
		}
	}
	return problems, failure
}

// checkSender adds at most one problem. Before the cutover, the checklist asks for the records that do not exist yet.
func (c *Checker) checkSender(ctx context.Context, s dnsrecords.Server, isRelay bool, add func(alerts.Condition)) (failure error) {
	isInUse := isRelay || slices.Contains(slices.Collect(maps.Values(c.watcher.wasLive)), true)
	published, err := c.h.Env.PublicResolver.LookupNetIP(ctx, "ip", s.Host)
	if e, ok := errors.AsType[*net.DNSError](err); err != nil && (!ok || !e.IsNotFound) {
		return err
	}
	if len(published) == 0 && isInUse {
		add(alerts.Warningf(alerts.SenderUnlisted, s.Name, "%s sends mail as %s, which is not in the DNS, so recipients may reject it.",
			s.Name, s.Host))
		return nil
	}
	if len(dnsrecords.PublicAddresses(published)) == 0 { // a local DNS server hides what recipients see
		return nil
	}
	var omitting []string
	for _, d := range c.state.LocalDomains() {
		isPublished, isAllowed, err := dnsrecords.CheckSPF(ctx, c.h.Env.PublicResolver, d.Name, s)
		failure = cmp.Or(failure, err)
		if err == nil && !isAllowed && (isPublished || c.watcher.wasLive[d.Name]) {
			omitting = append(omitting, d.Name)
		}
	}
	if len(omitting) > 0 {
		problem := alerts.Warningf(alerts.SenderUnlisted, s.Name, "SPF does not allow %s to send mail for %s, so recipients may reject it.",
			s.Name, apitypes.FormatList(omitting))
		if !isInUse {
			problem.Severity = alerts.SeverityNotice
		}
		add(problem)
	}
	return failure
}
