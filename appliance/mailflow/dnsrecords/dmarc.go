package dnsrecords

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"posthouse/appliance/core/apitypes"
)

// dmarc requires a DMARC policy. A record that requests no reports is valid too.
type dmarc struct{ domain string }

func (dmarc) look(ctx context.Context, r Resolver, name string) (found []string, do string, err error) {
	found, err = texts(ctx, r, name, "v=DMARC1")
	if len(found) > 1 { // RFC 7489 section 6.6.3
		do = "Keep only one of these records. Recipients ignore DMARC if a domain has more than one."
	}
	return found, do, err
}

// join returns the strictest of several records.
func (c dmarc) join(_ context.Context, _ Resolver, _ string, found []string) string {
	strictest := slices.MaxFunc(found, func(a, b string) int { return strictness(statedPolicy(a)) - strictness(statedPolicy(b)) })
	return quoted(c.value(strictest))
}

// inherit makes a missing record repeat the policy of a parent domain, which it would otherwise replace with none.
func (c dmarc) inherit(ctx context.Context, r Resolver, x *Record) {
	inherited, err := lookupInherited(ctx, r, c.domain)
	if err != nil {
		x.State = apitypes.RecordUnknown
		x.Advice = "No DNS server responded. Try again later."
	} else if len(inherited) > 0 {
		x.Value = quoted(DMARCRecord(inherited[0], c.domain, ""))
		x.Advice = "Add the record. It keeps the policy that this domain inherits from its parent."
	}
}

func (c dmarc) advise(_ context.Context, _ Resolver, _ string, found []string) string {
	switch {
	case tagValue(found[0], "rua") == "":
		return fmt.Sprintf("To see who sends mail in this domain's name, add mailto:postmaster@%s to the record's rua tag.", c.domain)
	case strictness(statedPolicy(found[0])) > 0 && !IsDMARCEnforced(found[0]):
		return "The tag t or pct exempts mail from this policy. Remove it to enforce the policy."
	case statedPolicy(found[0]) == "none":
		return fmt.Sprintf("To see when p=quarantine is safe, run posthouse domain reports %s.", c.domain)
	}
	return ""
}

// value returns the value to show for a published record. It never weakens the policy, or changes where reports go.
func (c dmarc) value(published string) string {
	if tagValue(published, "rua") != "" {
		return published
	}
	return DMARCRecord(published, c.domain, "")
}

// LookupDMARC returns the DMARC records that a domain publishes or inherits. Recipients apply a policy only if there is exactly one.
func LookupDMARC(ctx context.Context, r Resolver, domain string) ([]string, error) {
	found, err := texts(ctx, r, "_dmarc."+domain, "v=DMARC1")
	if len(found) > 0 || err != nil && !isNotFound(err) {
		return found, err
	}
	return lookupInherited(ctx, r, domain)
}

// lookupInherited returns at most one record, with a parent's policy for subdomains as its own. Recipients differ in which
// parent they use (RFC 7489 section 6.6.3, RFC 9989), so the strictest counts.
func lookupInherited(ctx context.Context, r Resolver, domain string) (inherited []string, _ error) {
	for strings.Count(domain, ".") > 1 {
		_, domain, _ = strings.Cut(domain, ".")
		found, err := texts(ctx, r, "_dmarc."+domain, "v=DMARC1")
		if err != nil && !isNotFound(err) {
			return nil, err
		}
		if len(found) != 1 {
			continue
		}
		policy := cmp.Or(strings.ToLower(tagValue(found[0], "sp")), statedPolicy(found[0]))
		if inherited == nil || strictness(policy) > strictness(statedPolicy(inherited[0])) {
			inherited = []string{withPolicy(found[0], policy, "sp", "psd")}
		}
	}
	return inherited, nil
}

func statedPolicy(record string) string { return strings.ToLower(tagValue(record, "p")) }

func strictness(policy string) int {
	return slices.Index([]string{"none", "quarantine", "reject"}, policy)
}

// IsDMARCEnforced reports whether a record applies quarantine or reject to all forged mail.
func IsDMARCEnforced(record string) bool {
	percent, err := strconv.Atoi(tagValue(record, "pct"))
	isSampled := err == nil && percent < 100
	isTesting := strings.EqualFold(tagValue(record, "t"), "y") // RFC 9989
	return strictness(statedPolicy(record)) > 0 && !isSampled && !isTesting
}

// withPolicy returns a record with another policy, and without some tags.
func withPolicy(record, policy string, without ...string) string {
	tags := []string{"v=DMARC1", "p=" + cmp.Or(policy, "none")} // RFC 7489 section 6.4 fixes this order
	without = append(without, "v", "p")
	for tag := range strings.SplitSeq(record, ";") {
		if name, _, ok := strings.Cut(tag, "="); ok && !slices.Contains(without, strings.ToLower(strings.TrimSpace(name))) {
			tags = append(tags, strings.TrimSpace(tag))
		}
	}
	return strings.Join(tags, "; ")
}

// requestsReports reports whether a DMARC record has aggregate reports sent to the domain's postmaster.
func requestsReports(record, domain string) bool {
	return slices.ContainsFunc(strings.Split(tagValue(record, "rua"), ","), func(uri string) bool {
		uri, _, _ = strings.Cut(strings.TrimSpace(uri), "!") // a size limit
		return strings.EqualFold(uri, "mailto:postmaster@"+domain)
	})
}

// DMARCRecord returns the published record, which may be "", with a request for reports to the postmaster. It keeps
// the other tags and report addresses, and the policy unless one is given. It then enforces at least that one.
func DMARCRecord(published, domain, policy string) string {
	if policy == "" && requestsReports(published, domain) {
		return published
	}
	addresses := tagValue(published, "rua")
	if !requestsReports(published, domain) {
		addresses = strings.TrimPrefix(addresses+",mailto:postmaster@"+domain, ",")
	}
	without := []string{"rua"}
	if policy != "" {
		without = append(without, "pct", "t")
	}
	if stated := statedPolicy(published); strictness(stated) > strictness(policy) {
		policy = stated
	}
	return withPolicy(published, policy, without...) + "; rua=" + addresses
}

// tagValue returns the value of a tag in a tag list (RFC 6376 section 3.2), or "".
func tagValue(record, tag string) string {
	for pair := range strings.SplitSeq(record, ";") {
		if name, value, _ := strings.Cut(pair, "="); strings.EqualFold(strings.TrimSpace(name), tag) {
			return strings.TrimSpace(value)
		}
	}
	return ""
}
