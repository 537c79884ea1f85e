package reputation

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/hostname"
	"posthouse/appliance/core/i18n/phrase"
	"posthouse/appliance/core/task"
	"posthouse/appliance/mailflow/dnsrecords"
	"posthouse/appliance/mailflow/reputation/dnsbl"
	"posthouse/mesh/domain"
)

const (
	day          = 24 * time.Hour
	maxAddresses = 4 // of each IP family
)

// results is the outcome of the last check, and the format of reputation.json. It is replaced, never modified.
type results struct {
	At time.Time `json:"at"`
	// Lists identifies the lists that were queried, without their keys.
	Lists  string  `json:"lists"`
	Checks []check `json:"checks"`
}

type check struct {
	apitypes.BlocklistCheck
	Since   time.Time `json:"since"` // of State
	Refusal string    `json:"refusal,omitempty"`
	// Listing outlasts failed queries, which do not show that the address was removed.
	Listing *listing `json:"listing,omitempty"`
}

type listing struct {
	Since    time.Time `json:"since"`
	Reason   string    `json:"reason"`
	IsPolicy bool      `json:"policy,omitempty"`
}

func (m *Monitor) path() string { return filepath.Join(m.h.Config.DataDir, "reputation.json") }

func (m *Monitor) current() results {
	m.load.Do(func() {
		text, err := m.h.Env.Files.Read(m.path())
		if err == nil {
			err = json.Unmarshal(text, &m.results)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			m.h.Log.Warn("cannot read the last blocklist results; checking again", "err", err)
			m.results = results{}
		}
	})
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.results
}

func (m *Monitor) save(r results) error {
	m.mu.Lock()
	m.results = r
	m.mu.Unlock()
	text, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return m.h.Env.Files.Write(m.path(), text, 0o600)
}

func (m *Monitor) step(ctx context.Context) (time.Duration, error) {
	if !isOn.Get(m.state) {
		m.mu.Lock()
		clear(m.providers)
		m.mu.Unlock()
	}
	return m.refresh(ctx, false)
}

// refresh queries the lists if that is due or forced, and returns the delay until the next check.
func (m *Monitor) refresh(ctx context.Context, isForced bool) (time.Duration, error) {
	select {
	case m.turn <- struct{}{}:
		defer func() { <-m.turn }()
	case <-ctx.Done():
		return 0, ctx.Err()
	}
	last, now := m.current(), m.h.Now()
	self, isMember := m.state.Node(m.h.Offices.Self())
	if !isOn.Get(m.state) || !isMember || !m.d.IsGateway(self) || !m.d.SendsDirectly() {
		if last.At.IsZero() {
			return task.UntilWoken, nil
		}
		return task.UntilWoken, m.save(results{})
	}
	next := results{At: now, Lists: fmt.Sprint(listsSecret.Version(m.state))}
	if age := now.Sub(last.At); !isForced && last.Lists == next.Lists && age >= 0 && age < last.interval() {
		return last.interval() - age, nil
	}
	zones, err := m.zones()
	if err != nil {
		return 0, fmt.Errorf("read the blocklists: %w", err)
	}
	addresses := m.addresses(ctx, self, last)
	next.Checks = make([]check, len(addresses)*len(zones))
	var wg sync.WaitGroup
	for i := range next.Checks {
		a, zone := addresses[i/len(zones)], zones[i%len(zones)]
		wg.Go(func() {
			next.Checks[i] = last.update(a, dnsbl.Name(zone), dnsbl.Check(ctx, m.h.Env.Resolver, zone, a), now)
		})
	}
	if wg.Wait(); ctx.Err() != nil {
		return 0, ctx.Err()
	}
	if isForced {
		m.wake.Notify() // the interval may have changed
	}
	return next.interval(), m.save(next)
}

// interval is shorter while the administrator waits for a removal, or while there is no result.
func (r results) interval() time.Duration {
	if len(r.Checks) == 0 || slices.ContainsFunc(r.Checks, func(c check) bool { return c.Listing != nil || c.State == apitypes.NoAnswer }) {
		return time.Hour
	}
	return day
}

// update returns the check that follows the one in r for the same address and list.
func (r results) update(a netip.Addr, list string, answer dnsbl.Result, now time.Time) check {
	c := check{BlocklistCheck: apitypes.BlocklistCheck{Address: a.String(), List: list}}
	if i := slices.IndexFunc(r.Checks, func(old check) bool { return old.Address == c.Address && old.List == list }); i >= 0 {
		c = r.Checks[i]
	}
	if c.Refusal = ""; c.State != answer.State {
		c.State, c.Since = answer.State, now
	}
	switch c.State {
	case apitypes.Listed:
		if c.Listing != nil {
			now = c.Listing.Since
		}
		c.Listing = &listing{Since: now, Reason: answer.Detail, IsPolicy: answer.IsPolicy}
	case apitypes.NotListed, apitypes.NotCovered:
		c.Listing = nil
	case apitypes.QueryRefused:
		c.Refusal = answer.Detail
	}
	return c
}

// addresses returns the public addresses from which this office sends mail, or the last known ones if it finds none.
func (m *Monitor) addresses(ctx context.Context, self *domain.Node, last results) (out []netip.Addr) {
	var previous []netip.Addr
	for _, c := range last.Checks {
		if a, err := netip.ParseAddr(c.Address); err == nil {
			previous = append(previous, a)
		}
	}
	previous = slices.Compact(previous)
	routers := sync.OnceValue(func() []netip.Addr { return m.routerAddresses(ctx, self, previous) })
	for _, to := range []string{"192.0.2.1", "2001:db8::1"} { // no machine has these, so they take the default route
		to := netip.MustParseAddr(to)
		local, err := m.h.Env.SourceAddr(to)
		if err != nil && !errors.Is(err, errors.ErrUnsupported) { // there is no route
			continue
		}
		found := dnsrecords.PublicAddresses([]netip.Addr{local.Unmap()})
		if len(found) == 0 {
			found = slices.DeleteFunc(slices.Clone(routers()), func(a netip.Addr) bool { return a.Is4() != to.Is4() })
		}
		out = append(out, found[:min(len(found), maxAddresses)]...)
	}
	if len(out) == 0 {
		return previous
	}
	return out
}

// routerAddresses returns the public addresses of an office behind NAT: those of its host name or, if the local DNS
// server hides them, those that it has recorded for the other offices.
func (m *Monitor) routerAddresses(ctx context.Context, self *domain.Node, previous []netip.Addr) []netip.Addr {
	ctx, cancel := context.WithTimeout(ctx, dnsbl.Timeout)
	defer cancel()
	found, err := m.h.Env.PublicResolver.LookupNetIP(ctx, "ip", m.h.Config.Host)
	if dns, isDNS := errors.AsType[*net.DNSError](err); err != nil && !(isDNS && dns.IsNotFound) {
		found = previous
	}
	if found = dnsrecords.PublicAddresses(found); len(found) == 0 {
		for _, text := range self.Addresses {
			if at, err := netip.ParseAddrPort(text); err == nil {
				found = append(found, at.Addr())
			}
		}
	}
	for i := range found {
		found[i] = found[i].Unmap()
	}
	slices.SortFunc(found, netip.Addr.Compare)
	return dnsrecords.PublicAddresses(slices.Compact(found))
}

// conditions returns an alert for each listing, and one for each list that could not be queried.
func (r results) conditions(host string) (out []alerts.Condition) {
	if !r.At.IsZero() && len(r.Checks) == 0 {
		out = append(out, alerts.Warningf(alerts.BlocklistUnchecked, "",
			"The blocklists are not checked, because this office's public IP address is unknown.").
			WithNext("Publish an A record for %s with the public address of this office's router.", host).WithSince(r.At))
		if !hostname.IsValid(host) {
			out[0] = out[0].WithNext("Give this office a fully qualified host name, and publish an A record for it.")
		}
	}
	failed := map[string]bool{}
	for _, c := range r.Checks {
		if c.Listing != nil {
			out = append(out, c.listingCondition())
		}
		if failed[c.List] || c.State != apitypes.QueryRefused && c.State != apitypes.NoAnswer {
			continue
		}
		failed[c.List] = true
		alert := alerts.Warningf(alerts.BlocklistUnchecked, c.List, "It is unknown whether the blocklist %s lists this office.", c.List).
			WithNext("Use a local recursive DNS server such as unbound, get an access key from the list's operator, or remove the list.")
		if c.State == apitypes.QueryRefused {
			alert = alert.WithText("%v %v", alert.TextPhrase(), phrase.For(c.Refusal))
		} else if alert = alert.WithText("%v The list does not answer.", alert.TextPhrase()); r.At.Sub(c.Since) < day {
			alert.Severity = alerts.SeverityNotice
			alert = alert.WithNext("The check is repeated every hour.")
		}
		out = append(out, alert.WithSince(c.Since))
	}
	return out
}

func (c check) listingCondition() alerts.Condition {
	alert := alerts.Warningf(alerts.Blocklisted, c.Address+" "+c.List,
		"Other servers may reject outgoing mail, because %s is on the blocklist %s: “%s”.", c.Address, c.List, c.Listing.Reason)
	if c.State != apitypes.Listed {
		alert = alert.WithText("%v This is an earlier result; the latest query failed.", alert.TextPhrase())
	}
	site := organization(c.List)
	if dnsbl.IsSpamhaus(c.List) {
		site = "check.spamhaus.org"
	}
	if alert.Since = c.Listing.Since; c.Listing.IsPolicy {
		return alert.WithNext("The address is in a range for end users, which should not send mail directly. "+
			"Send through a relay server or a smart host. If the address is static, you can request its removal at %s.", site)
	}
	return alert.WithNext("Stop the cause, such as a hijacked account or an infected computer behind the same router. "+
		"Then request removal at %s.", site)
}
