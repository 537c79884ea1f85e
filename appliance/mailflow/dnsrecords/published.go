package dnsrecords

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/mesh"
	"posthouse/transport/mtasts"
)

// isNotFound reports whether the DNS has answered that there is no such record.
func isNotFound(err error) bool {
	e, ok := errors.AsType[*net.DNSError](err)
	return ok && e.IsNotFound
}

// Incoming says where the DNS sends a domain's mail.
type Incoming int

// The values of Incoming.
const (
	Nowhere         Incoming = iota // there is no MX record
	ToOtherServer                   // the preferred MX is not the company's
	ToFormerOffices                 // every MX has left the company
	ToOffices
)

// IsLive reports whether the cutover has happened.
func (i Incoming) IsLive() bool { return i == ToOffices || i == ToFormerOffices }

// LookupIncoming returns where the mail for f.Domain goes.
func LookupIncoming(ctx context.Context, r Resolver, f Config) (Incoming, error) {
	exchangers, err := r.LookupMX(ctx, mesh.DomainKey(f.Domain))
	if isNotFound(err) {
		return Nowhere, nil
	}
	var hosts []string
	for _, mx := range exchangers {
		hosts = append(hosts, mesh.DomainKey(mx.Host))
	}
	return f.incoming(ctx, r, hosts), err
}

// incoming classifies MX hosts, which are in the order of preference.
func (f Config) incoming(ctx context.Context, r Resolver, hosts []string) Incoming {
	result := Nowhere
	for _, host := range hosts {
		if f.isOfficeHost(host) {
			return ToOffices
		}
		addresses, _ := r.LookupNetIP(ctx, "ip", host) // an office may have a second name
		if slices.ContainsFunc(addresses, func(a netip.Addr) bool { return f.isOfficeAddress(a.Unmap()) }) && !f.isOldServer(host) {
			return ToOffices
		}
		if !slices.ContainsFunc(f.FormerLocations, func(l FormerLocation) bool { return l.Host != "" && mesh.DomainKey(l.Host) == host }) {
			return ToOtherServer
		}
		result = ToFormerOffices
	}
	return result
}

// isOldServer reports whether an MX host with an office's address may be the old server behind the same router.
func (f Config) isOldServer(host string) bool {
	return host != mesh.DomainKey(f.SharedHost) || slices.Contains(f.OldServers, host)
}

// markLive marks the checked records of the domains whose cutover has happened.
func markLive(ctx context.Context, r Resolver, records []Record) {
	isLive := map[string]bool{}
	for _, x := range records {
		if _, isKnown := isLive[x.config.Domain]; x.Type == "MX" && !isKnown {
			isLive[x.config.Domain] = x.config.incoming(ctx, r, x.Found).IsLive()
		}
	}
	for i := range records {
		records[i].IsLive = isLive[records[i].config.Domain]
	}
}

// CheckSPF reports whether a domain has an SPF record, and whether recipients accept mail from a server's addresses by it.
func CheckSPF(ctx context.Context, r Resolver, domain string, s Server) (isPublished, isAllowed bool, err error) {
	name := mesh.DomainKey(domain)
	found, err := texts(ctx, r, name, "v=spf1")
	if isNotFound(err) {
		return false, false, nil
	}
	if len(found) != 1 {
		return len(found) > 1, false, err
	}
	s.SendsOutbound = true
	missing, err := sender{Config{Servers: []Server{s}}}.missing(ctx, r, name, found)
	if errors.Is(err, errUnreadable) {
		return true, false, nil
	}
	return true, len(missing) == 0, err
}

// PublishedPolicy returns an item that checks the MTA-STS policy that senders see now, which may be another provider's.
// It has no value to publish, so drop it after Check if IsMoot holds.
func PublishedPolicy(f Config) Record {
	return Record{apitypes.DNSRecord{Name: "_mta-sts." + mesh.DomainKey(f.Domain), Type: "TXT", Phase: apitypes.DNSNow,
		Purpose: "the current MTA-STS policy, which must allow the new MX records"}, publishedPolicy{f}, &f}
}

// IsMoot reports whether x is an item from PublishedPolicy that has found nothing to do.
func (x Record) IsMoot() bool {
	_, ok := x.check.(publishedPolicy)
	return ok && (x.State == apitypes.RecordOK || x.State == apitypes.RecordMissing)
}

// publishedPolicy requires an enforced policy to list every new MX (RFC 8461 section 4.1).
type publishedPolicy struct{ f Config }

func (c publishedPolicy) look(ctx context.Context, r Resolver, name string) (found []string, do string, err error) {
	found, err = texts(ctx, r, name, "v=STSv1")
	if len(found) == 0 || c.f.MTASTSPolicy != nil && tagValue(found[0], "id") == c.f.MTASTSPolicy.ID() {
		return found, "", err
	}
	seen, err := c.f.FetchPolicy(ctx, mesh.DomainKey(c.f.Domain))
	if err != nil {
		return found, fmt.Sprintf("The policy cannot be fetched: %s. Senders that have cached it may refuse new MX records.", err), nil
	}
	var excluded []string
	exchangers, _ := c.f.openExchangers()
	for _, s := range exchangers {
		if seen.Mode == mtasts.Enforce && !seen.Matches(s.Host) {
			excluded = append(excluded, s.Host)
		}
	}
	if len(excluded) == 0 {
		return found, "", nil
	}
	hours := int((seen.MaxAge + time.Hour - 1) / time.Hour)
	return found, fmt.Sprintf("The policy forbids delivery to %s. Set its mode to none, change the id in this record, "+
		"and wait %d h before you change the MX records.", strings.Join(excluded, ", "), hours), nil
}

// warnOfPolicy repeats the objection of a published policy at the MX records, which a zone file may contain without it.
func warnOfPolicy(records []Record) {
	for _, p := range records {
		if _, ok := p.check.(publishedPolicy); !ok || p.State != apitypes.RecordWrong {
			continue
		}
		for i := range records {
			if x := &records[i]; x.Type == "MX" && x.config.Domain == p.config.Domain {
				x.Advice = strings.TrimSpace(x.Advice + " " + "First correct the current MTA-STS policy, or some senders will not deliver here.")
			}
		}
	}
}
