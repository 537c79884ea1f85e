package appliance

import (
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/cluster/merge"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/mailflow/dnsrecords"
	"posthouse/appliance/webapp/push"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport"
	"posthouse/transport/dkim"
	"posthouse/transport/smtpout"
)

// ring returns the public halves of all signing keys, the newest last.
func (s *sending) ring() (ring []dkim.Public) {
	for key, text := range s.n.state.Settings().Values {
		name, ok := strings.CutPrefix(key, dkimKey)
		if !ok {
			continue
		}
		p, err := dkim.ParsePublic(name, text)
		if err != nil {
			s.n.logger("sending").Error("ignoring invalid DKIM key", "err", err)
			continue
		}
		ring = append(ring, p)
	}
	dkim.Sort(ring)
	return ring
}

// signing returns the keys in use, nil where there are none.
func (s *sending) signing() (*dkim.Keys, error) {
	p, ok := dkim.Signing(s.ring())
	if !ok {
		return nil, nil
	}
	version := s.n.state.Settings().Secrets[dkimKey+p.Name].Version
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.keys != nil && s.keys.Name == p.Name && s.version == version {
		return s.keys, nil
	}
	text, err := s.n.state.Secret(dkimKey + p.Name)
	if err != nil {
		return nil, err
	}
	k, err := dkim.ParseKeys(p.Name, string(text))
	if err != nil {
		return nil, err
	}
	s.keys, s.version = k, version
	return k, nil
}

// signer returns an implementation of smtpout.Deps.Sign.
func (s *sending) signer() func(context.Context, *transport.Envelope, transport.Body) (smtpout.Signature, error) {
	n := s.n
	signer := &dkim.Signer{Ours: n.state.IsLocalDomain, Keys: s.signing, DomainKeys: n.mergedDomainKeys(), Now: n.now, IsOwnHost: n.ourHost,
		SealDomain: func() string { return n.state.LocalDomains()[0].Name },
		LookupTXT: func(ctx context.Context, name string) ([]string, error) {
			records, err := n.env.Resolver.LookupTXT(ctx, name)
			if e, ok := errors.AsType[*net.DNSError](err); ok && e.IsNotFound {
				return nil, nil
			}
			return records, err
		}}
	return func(ctx context.Context, env *transport.Envelope, body transport.Body) (smtpout.Signature, error) {
		prepared, err := signer.Prepare(ctx, env, body)
		return prepared.Sign, err
	}
}

// rotate does api.RotateDKIMKeys.
func (s *sending) rotate(ctx context.Context, _ api.None) ([]apitypes.DKIMKey, error) {
	if err := s.n.mayAdminister(); err != nil {
		return nil, err
	}
	if err := s.makeKeys(ctx); err != nil {
		return nil, err
	}
	return s.list(ctx)
}

func (s *sending) makeKeys(ctx context.Context) error {
	k, err := dkim.NewKeys(s.n.env.Random, dkim.NextName(append(s.ring(), s.n.mergedPublicKeys()...)))
	if err != nil {
		return err
	}
	private, err := k.Text()
	if err != nil {
		return err
	}
	p := dkim.Public{Name: k.Name, Made: s.n.now().Truncate(time.Second)}
	if p.Records, err = k.Records(); err != nil {
		return err
	}
	public, err := p.Text()
	if err != nil {
		return err
	}
	box, err := s.n.state.SealSecret(dkimKey+k.Name, []byte(private))
	if err != nil {
		return err
	}
	_, err = s.n.propose(ctx, &domain.SetSettings{Values: map[string]string{dkimKey + k.Name: public},
		Secrets: map[string]*domain.Sealed{dkimKey + k.Name: box}})
	return err
}

// list does api.DKIMKeys.
func (s *sending) list(context.Context) ([]apitypes.DKIMKey, error) {
	out := []apitypes.DKIMKey{}
	for _, p := range s.ring() {
		k := apitypes.DKIMKey{Name: p.Name, Created: p.Made, State: "signing"}
		switch {
		case !p.Old.IsZero():
			k.State, k.Until = "old", p.Old.Add(dkim.Overlap)
		case p.Signs.IsZero():
			k.State = "waiting"
		}
		out = append(out, k)
	}
	return out, nil
}

// publishedEvery is how often the DNS is asked for the records of new keys.
const publishedEvery = 10 * time.Minute

// run keeps the secrets of sending, at the master: it makes the one for forwarded mail,
// and has keys follow one another.
func (s *sending) run(ctx context.Context) error {
	if !s.n.elections.WaitUntilFounded(ctx) {
		return nil
	}
	for {
		changed := s.n.life.Changes.Wait()
		var again <-chan time.Time
		if e := s.n.elections.Election(); e != nil && e.State().Master == s.n.id {
			changed = nil // who leads is asked about again below
			next, err := s.tend(ctx)
			if err != nil && ctx.Err() == nil {
				s.n.logger("sending").Warn("cannot rotate DKIM keys", "err", err)
				next = 10 * time.Second
			}
			if next > 0 {
				again = time.After(next)
			}
		}
		select {
		case <-changed:
		case <-s.look:
		case <-again:
		case <-ctx.Done():
			return nil
		}
	}
}

// tend does what is due, and returns when to look again; 0: when something changes.
func (s *sending) tend(ctx context.Context) (next time.Duration, err error) {
	actor := "posthouse on " + s.n.cfg.Name
	c := &domain.SetSettings{Values: map[string]string{}, Secrets: map[string]*domain.Sealed{}}
	if _, ok := s.n.state.Settings().Secrets[srsSecret]; !ok {
		secret := make([]byte, 32)
		if _, err := io.ReadFull(s.n.env.Random, secret); err != nil {
			return 0, err
		}
		if c.Secrets[srsSecret], err = s.n.state.SealSecret(srsSecret, secret); err != nil {
			return 0, err
		}
	}
	if err = push.AddVAPIDKey(s.n.state, c); err != nil {
		return 0, err
	}
	ring := s.ring()
	waiting, waits := dkim.Waiting(ring)
	changed, gone := dkim.Advance(ring, s.n.now().Truncate(time.Second), waits && s.published(ctx, ring, waiting))
	for _, p := range changed {
		if c.Values[dkimKey+p.Name], err = p.Text(); err != nil {
			return 0, err
		}
		if _, kept := s.n.state.Settings().Secrets[dkimKey+p.Name]; kept && !p.Old.IsZero() {
			c.Secrets[dkimKey+p.Name] = nil
		}
		waits = false
	}
	for _, name := range gone {
		c.Values[dkimKey+name] = ""
	}
	s.retireMergedDomainKeys(ctx, ring, c)
	if len(c.Values)+len(c.Secrets) > 0 {
		if _, err := s.n.proposeAs(ctx, actor, c); err != nil {
			return 0, err
		}
	}
	switch {
	case waits:
		return publishedEvery, nil
	case len(ring) > 1:
		return 24 * time.Hour, nil // an old one is to go
	}
	return 0, nil
}

// published reports whether the records of new keys stand in the DNS: at every domain
// where those of the keys in use do, and at one at least.
func (s *sending) published(ctx context.Context, ring []dkim.Public, fresh dkim.Public) bool {
	ctx, cancel := context.WithTimeout(ctx, dnsLimit)
	defer cancel()
	now, signs := dkim.Signing(ring)
	any := false
	for _, d := range s.n.state.LocalDomains() {
		for _, name := range d.Names() {
			switch {
			case s.isPublished(ctx, fresh, name):
				any = true
			case signs && s.isPublished(ctx, now, name):
				return false
			}
		}
	}
	return any
}

// isPublished reports whether the DNS has all records of p at a domain.
func (s *sending) isPublished(ctx context.Context, p dkim.Public, domain string) bool {
	for _, r := range p.Records {
		found, err := s.n.env.Resolver.LookupTXT(ctx, r.Selector+"._domainkey."+mesh.DomainKey(domain))
		if err != nil || !slices.ContainsFunc(found, func(t string) bool { return dnsrecords.SameDKIMKey(t, r.Text) }) {
			return false
		}
	}
	return len(p.Records) > 0
}

// mergedDomainKeys returns an implementation of dkim.Signer.DomainKeys.
func (n *Node) mergedDomainKeys() func(string) (*dkim.Keys, error) {
	signers := new(merge.Signers)
	return func(name string) (*dkim.Keys, error) { return signers.Keys(n.state, name) }
}

// mergedPublicKeys returns the DKIM keys that joining servers brought with their domains.
func (n *Node) mergedPublicKeys() (all []dkim.Public) {
	for _, d := range n.state.LocalDomains() {
		if public, _, ok := merge.DomainKeys(n.state, d.Name); ok {
			all = append(all, public)
		}
	}
	return all
}

// withMergedDomainKeys returns the DKIM records that a domain needs. Keys that it was brought with
// take precedence over company keys with the same selector.
func (n *Node) withMergedDomainKeys(name string, companyKeys []dnsrecords.DKIMKey) []dnsrecords.DKIMKey {
	public, _, _ := merge.DomainKeys(n.state, name)
	keys := slices.Clone(companyKeys)
	for _, r := range public.Records {
		keys = slices.DeleteFunc(keys, func(k dnsrecords.DKIMKey) bool { return k.Selector == r.Selector })
		keys = append(keys, dnsrecords.DKIMKey{Selector: r.Selector, Text: r.Text})
	}
	return keys
}

// retireMergedDomainKeys adds to change the removal of a domain's own DKIM keys once the company's are published there.
func (s *sending) retireMergedDomainKeys(ctx context.Context, ring []dkim.Public, change *domain.SetSettings) {
	ctx, cancel := context.WithTimeout(ctx, dnsLimit)
	defer cancel()
	signing, _ := dkim.Signing(ring)
	for _, d := range s.n.state.LocalDomains() {
		own, _, ok := merge.DomainKeys(s.n.state, d.Name)
		isNeeded := func(name string) bool {
			return !s.isPublished(ctx, signing, name) && (name == d.Name || s.isPublished(ctx, own, name))
		}
		if ok && !slices.ContainsFunc(d.Names(), isNeeded) {
			merge.RemoveDomainKeys(s.n.state, change, d.ID)
		}
	}
}
