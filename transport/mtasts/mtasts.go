// Package mtasts implements SMTP MTA Strict Transport Security (RFC 8461), by which a domain
// announces over DNS and HTTPS that its mail requires verified TLS.
//
// It fetches and caches the policies of other domains, which smtpout enforces, and formats the
// company's own policy. The cache is in memory only, so policies are fetched again after a restart.
package mtasts

import (
	"context"
	"fmt"
	"io"
	"mime"
	"net/http"
	"strings"
	"sync"
	"time"
)

// Deps holds the dependencies of a Finder.
type Deps struct {
	LookupTXT func(ctx context.Context, name string) ([]string, error)
	// Transport makes HTTPS requests and must verify certificates.
	Transport http.RoundTripper
}

// Finder looks up and caches policies. It is safe for concurrent use.
type Finder struct {
	d    Deps
	http *http.Client

	mu    sync.Mutex // guards known
	cache map[string]*cacheEntry
}

// cacheEntry is the result of the last lookup of a domain.
type cacheEntry struct {
	id      string
	policy  *Policy   // nil if none was ever found
	until   time.Time // when the policy expires
	checked time.Time
}

const (
	// checkEvery is the minimum interval between lookups of a domain. RFC 8461 section 3.3 suggests five minutes after a
	// failure.
	checkEvery = 5 * time.Minute
	fetchTime  = 20 * time.Second
	maxCached  = 10_000 // domains
)

// New returns a Finder. It starts no goroutines.
func New(d Deps) *Finder {
	return &Finder{d: d, cache: map[string]*cacheEntry{}, http: &http.Client{Transport: d.Transport, Timeout: fetchTime,
		// RFC 8461 section 3.3: redirects are not followed.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}}
}

// Policy returns the current policy of a domain, given in the form of mesh.DomainKey, or nil. If a refresh fails, the
// cached policy applies until it expires.
func (f *Finder) Policy(ctx context.Context, domain string) *Policy {
	now := time.Now()
	f.mu.Lock()
	k := f.cache[domain]
	f.mu.Unlock()
	if k == nil || now.Sub(k.checked) >= checkEvery {
		k = f.refresh(ctx, domain, k)
		k.checked = now
		f.mu.Lock()
		if len(f.cache) >= maxCached {
			for d := range f.cache { // evict an arbitrary entry, which can be fetched again
				delete(f.cache, d)
				break
			}
		}
		f.cache[domain] = k
		f.mu.Unlock()
	}
	if k.policy == nil || !now.Before(k.until) {
		return nil
	}
	return k.policy
}

// refresh looks up a domain again and returns its new cache entry.
func (f *Finder) refresh(ctx context.Context, domain string, old *cacheEntry) *cacheEntry {
	k := &cacheEntry{}
	if old != nil {
		*k = *old
	}
	id := f.id(ctx, domain)
	if id == "" || id == k.id && time.Now().Before(k.until) {
		return k
	}
	p, err := f.Fetch(ctx, domain)
	if err != nil {
		return k // the next refresh retries
	}
	return &cacheEntry{id: id, policy: p, until: time.Now().Add(p.MaxAge)}
}

// id returns the policy ID that the domain publishes in DNS, or "" (RFC 8461 section 3.1).
func (f *Finder) id(ctx context.Context, domain string) (id string) {
	found, err := f.d.LookupTXT(ctx, "_mta-sts."+domain)
	if err != nil {
		return ""
	}
	records := 0
	for _, t := range found {
		if !strings.HasPrefix(t, "v=STSv1") {
			continue
		}
		records++
		for tag := range strings.SplitSeq(t, ";") {
			if name, value, _ := strings.Cut(tag, "="); strings.TrimSpace(name) == "id" {
				id = strings.TrimSpace(value)
			}
		}
	}
	if records != 1 {
		return ""
	}
	return id
}

// Path is the URL path of the policy on the host mta-sts.DOMAIN.
const Path = "/.well-known/mta-sts.txt"

// Fetch reads the policy of a domain by HTTPS.
func (f *Finder) Fetch(ctx context.Context, domain string) (*Policy, error) {
	q, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://mta-sts."+domain+Path, nil)
	if err != nil {
		return nil, fmt.Errorf("fetch the policy of %s: %w", domain, err)
	}
	r, err := f.http.Do(q)
	if err != nil {
		return nil, fmt.Errorf("fetch the policy of %s: %w", domain, err)
	}
	defer r.Body.Close()
	if kind, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type")); r.StatusCode != http.StatusOK || kind != "text/plain" {
		return nil, fmt.Errorf("the policy of %s: HTTP status %d, %.80q", domain, r.StatusCode, kind)
	}
	text, err := io.ReadAll(io.LimitReader(r.Body, maxPolicy+1))
	if err != nil {
		return nil, fmt.Errorf("read the policy of %s: %w", domain, err)
	}
	if len(text) > maxPolicy {
		return nil, fmt.Errorf("the policy of %s is longer than %d bytes", domain, maxPolicy)
	}
	p, err := Parse(string(text))
	if err != nil {
		return nil, fmt.Errorf("the policy of %s: %w", domain, err)
	}
	return p, nil
}
