package dnscheck

import (
	"context"
	"slices"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/hostname"
	"posthouse/appliance/mailflow/dnsrecords"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// checkExchangers returns an error if the host names leave a domain without any MX record to publish.
func checkExchangers(servers []dnsrecords.Server) error {
	first := slices.IndexFunc(servers, func(s dnsrecords.Server) bool { return s.IsMX })
	if first < 0 || slices.ContainsFunc(servers, func(s dnsrecords.Server) bool { return s.IsMX && hostname.IsValid(s.Host) }) {
		return nil
	}
	return apitypes.Errorf(apitypes.Conflict, "node.host", "No office that accepts mail from the Internet has a fully qualified host name.").
		WithNext("%v", hostname.Remedy(servers[first].Name))
}

// RecordsForHost returns the records that are new if an office takes another host name at the same address.
func (c *Checker) RecordsForHost(ctx context.Context, office *domain.Node, host string) (out []apitypes.DNSRecord) {
	ctx, cancel := context.WithTimeout(ctx, dnsrecords.Timeout)
	defer cancel()
	before := c.config(ctx, false)
	after := before
	after.Servers = slices.Clone(before.Servers)
	for i := range after.Servers {
		if after.Servers[i].Name == office.Name {
			after.Servers[i].Host = host
		}
	}
	if before.MTASTSPolicy != nil {
		members := c.state.Members()
		for i, x := range members {
			if x.ID == office.ID {
				members[i] = &domain.Node{MX: x.MX, Host: host}
			}
		}
		after.MTASTSPolicy = new(*before.MTASTSPolicy)
		after.MTASTSPolicy.MX = PolicyHosts(members)
	}
	isKnown := map[[3]string]bool{}
	for _, name := range before.Domains {
		before.Domain, after.Domain = name, name
		for _, r := range dnsrecords.Records(before) {
			isKnown[[3]string{r.Name, r.Type, r.Value}] = true
		}
		for _, r := range dnsrecords.Records(after) {
			if key := [3]string{r.Name, r.Type, r.Value}; !isKnown[key] {
				isKnown[key] = true
				out = append(out, r.DNSRecord)
			}
		}
	}
	return out
}

// PolicyHosts returns the host names that the company's MTA-STS policy lists.
func PolicyHosts(members []*domain.Node) (hosts []string) {
	for _, x := range members {
		if x.MX && hostname.IsValid(x.Host) {
			hosts = append(hosts, mesh.DomainKey(x.Host))
		}
	}
	return hosts
}
