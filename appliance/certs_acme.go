package appliance

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"posthouse/appliance/certs/acme"
	"posthouse/appliance/certs/sharedcert"
	"posthouse/appliance/certs/uploaded"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/config"
	"posthouse/appliance/core/lifecycle"
	"posthouse/appliance/monitor/alerts"
	"posthouse/appliance/webapp/autoconfig"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// Certificates of a public authority. Each node orders one for its host name, and further ones
// for the names at which programs look for settings, if these lead to it. That for the common
// name is ordered by the master alone, which shares it: see package sharedcert. An order for a
// name that offices share may be checked at any of them: that one asks the others for the answer.

// valueACME is the setting that names the authority; see apitypes.Settings.ACME.
const valueACME = "certificates.acme"

func checkACME(s string) error {
	if s == "" || s == "letsencrypt" {
		return nil
	}
	if u, err := url.Parse(s); err != nil || u.Scheme != "https" || u.Host == "" {
		return apitypes.Errorf(apitypes.Usage, "settings.acme",
			"%q is not a valid certificate authority: enter letsencrypt or the URL of an ACME directory, https://…",
			s)
	}
	return nil
}

func newCertificates(n *Node) *certificates {
	c := &certificates{n: n, asking: make(chan struct{}, 4)}
	c.Public = acme.New(acme.Deps{
		Dir: filepath.Join(n.cfg.DataDir, "acme"), Log: n.logger("certificates"),
		OnIssued: func(name string) { n.alerts.Clear(alerts.PublicCertificateFailed, name) },
		OnFailure: func(name string, why acme.Failure) {
			if c.Uploaded.IsSufficient(name) {
				return
			}
			n.alerts.Set(alerts.Condition{Name: alerts.PublicCertificateFailed, Subject: name, Severity: n.sending.Gravity(),
				Text: why.Text, NextStep: why.NextStep})
		},
	})
	c.Uploaded = uploaded.New(uploaded.Deps{
		Company: n.company(), Offices: offices{n}, Files: n.env.Files, Path: c.path("certificate.pem"),
		ConfiguredCertificate: func() (string, *tls.Certificate) { return n.cfg.TLS.Certificate, c.current.Load() },
		PublicCA:              c.ACMEDirectory, OnChange: c.hear, HealthRegistry: n.alerts, Log: n.logger("certificates"),
	})
	c.Shared = sharedcert.New(sharedcert.Deps{
		State: n.state, Now: n.now, Random: n.env.Random,
		Propose: func(ctx context.Context, s *domain.SetSettings) error {
			_, err := n.proposeAs(ctx, "posthouse on "+n.cfg.Name, s)
			return err
		},
		PublicCA: func() string {
			authority, common := c.ACMEDirectory(), strings.ToLower(n.state.Settings().ClientName)
			if authority == "" || common == "" || !slices.Contains(c.sharedNames(), common) {
				return ""
			}
			return authority
		},
		Order: func(ctx context.Context, authority, name string) ([]byte, error) {
			return c.Public.Order(ctx, authority, c.takenPort(), name)
		},
		RenewalInfo: c.Public.RenewalInfo,
		NodeCertificate: func() *tls.Certificate {
			if n.cfg.TLS.Certificate != "" {
				return nil
			}
			return c.current.Load()
		},
	})
	return c
}

// takenPort is an address, host:port, at which this node listens.
func (c *certificates) takenPort() string {
	l := c.n.cfg.Listen
	for _, at := range []string{l.HTTP, l.HTTPS, l.SMTP, l.IMAPS, l.Submissions} {
		if at != "" && at != config.Off {
			return at
		}
	}
	return ""
}

func (c *certificates) Part() Part {
	var runs []func(context.Context) error
	// hearing runs f with a channel of c.changed.
	hearing := func(f func(context.Context, <-chan struct{}) error) {
		changed := make(chan struct{}, 1)
		c.changed = append(c.changed, changed)
		runs = append(runs, func(ctx context.Context) error { return f(ctx, changed) })
	}
	hearing(func(ctx context.Context, changed <-chan struct{}) error {
		return c.atMaster(ctx, changed, c.Shared.RenewPrivate)
	})
	hearing(func(ctx context.Context, changed <-chan struct{}) error {
		return c.atMaster(ctx, changed, c.Shared.RenewPublic)
	})
	hearing(c.keepCertificate)
	hearing(c.keepPublic)
	return Part{
		Name: "certificates",
		OnChange: func(x domain.Change) {
			if x.Parts&(domain.Values|domain.Nodes|domain.Secrets) != 0 {
				c.hear()
			}
		},
		Conditions: c.conditions, Run: runs,
	}
}

// hear has what keeps certificates look again.
func (c *certificates) hear() {
	for _, x := range c.n.alerts.Conditions() {
		if x.Name == alerts.PublicCertificateFailed && c.Uploaded.IsSufficient(x.Subject) {
			c.n.alerts.Clear(x.Name, x.Subject)
		}
	}
	for _, changed := range c.changed {
		poke(changed)
	}
}

// keepPublic has certificates ordered as the settings say.
func (c *certificates) keepPublic(ctx context.Context, changed <-chan struct{}) error {
	n := c.n
	if !n.elections.WaitUntilFounded(ctx) {
		return nil
	}
	var orders *lifecycle.Group
	stop := func() {
		if orders != nil {
			orders.Stop()
		}
		orders = nil
		for _, x := range n.alerts.Conditions() {
			if x.Name == alerts.PublicCertificateFailed {
				n.alerts.Clear(x.Name, x.Subject)
			}
		}
	}
	defer stop()
	here := map[string]bool{}
	for was := ""; ; {
		authority, names, kept := c.ordered()
		if authority != "" {
			names = slices.DeleteFunc(names, func(name string) bool { return c.settingsName(name) && !c.leadsHere(ctx, name, here) })
		}
		if now := authority + " " + strings.Join(names, " ") + " " + kept; now != was {
			was = now
			stop()
			if authority != "" {
				orders = lifecycle.NewGroup(func(err error) { n.logger("certificates").Error("public certificate management failed", "err", err) })
				orders.Go("public certificates", func(ctx context.Context) error {
					return c.Public.Run(ctx, authority, n.cfg.Listen.HTTP, names, kept)
				})
			}
		}
		select {
		case <-changed:
		case <-time.After(lookAgain): // at the DNS
		case <-ctx.Done():
			return nil
		}
	}
}

const lookAgain = time.Hour

// settingsNames stand before each mail domain: there programs look for the servers, and
// other companies for our policy.
var settingsNames = []string{"autoconfig.", "autodiscover.", "mta-sts."}

func (c *certificates) settingsName(name string) bool {
	return slices.ContainsFunc(settingsNames, func(s string) bool { return strings.HasPrefix(name, s) })
}

// leadsHere reports whether the DNS names an address of this node for a name. While the
// DNS does not answer it is as it was.
func (c *certificates) leadsHere(ctx context.Context, name string, was map[string]bool) bool {
	n := c.n
	ctx, cancel := context.WithTimeout(ctx, dnsLimit)
	defer cancel()
	found, err := n.env.PublicResolver.LookupNetIP(ctx, "ip", name)
	var not *net.DNSError
	if err != nil && !(errors.As(err, &not) && not.IsNotFound) {
		return was[name]
	}
	self, _ := n.state.Node(n.id)
	own := n.sending.Addresses(ctx, self)
	was[name] = slices.ContainsFunc(found, func(a netip.Addr) bool { return slices.Contains(own, a.Unmap()) })
	return was[name]
}

// ACMEDirectory returns the address of the public authority, "" for none.
func (c *certificates) ACMEDirectory() string {
	if s := c.n.state.Settings().Values[valueACME]; s != "letsencrypt" {
		return s
	}
	return acme.LetsEncryptURL
}

// sharedNames are those at which several offices may answer.
func (c *certificates) sharedNames() (names []string) {
	n := c.n
	all, members := []string{n.state.Settings().ClientName}, n.state.Members()
	for _, d := range n.state.LocalDomains() {
		for _, name := range d.Names() {
			for _, first := range settingsNames {
				all = append(all, first+name)
			}
		}
	}
	for _, name := range all {
		if name != "" && !slices.ContainsFunc(members, func(x *domain.Node) bool {
			return strings.EqualFold(x.Host, name) || strings.EqualFold(x.ClientName, name)
		}) {
			names = append(names, strings.ToLower(name)) // else it is one office's name, and that one's alone
		}
	}
	return names
}

// ordered returns what this node orders from which authority, "" for none: its own names, then
// those that it shares with other offices, but for names of the certificate that somebody has given it.
// One for the name kept, which this node had ordered once, is shown until it ends.
func (c *certificates) ordered() (authority string, names []string, kept string) {
	n := c.n
	if n.cfg.TLS.Certificate != "" || n.cfg.Listen.HTTP == config.Off {
		return "", nil, "" // the admin of this node has seen to it
	}
	names = []string{strings.ToLower(n.cfg.Host)}
	self, _ := n.state.Node(n.id)
	if self != nil && self.ClientName != "" && !strings.EqualFold(self.ClientName, n.cfg.Host) {
		names = append(names, strings.ToLower(self.ClientName))
	}
	common := strings.ToLower(n.state.Settings().ClientName)
	for _, name := range c.sharedNames() {
		if name == common && (c.Shared.IsShared() || self == nil || !self.Candidate()) {
			kept = name
			continue
		}
		names = append(names, name)
	}
	return c.ACMEDirectory(), slices.DeleteFunc(names, c.Uploaded.IsSufficient), kept
}

// ListenHTTP opens port 80. A node without it lacks public certificates alone.
func (c *certificates) ListenHTTP(ctx context.Context) net.Listener {
	n := c.n
	if n.cfg.Listen.HTTP == config.Off || n.cfg.Listen.HTTP == "" {
		return nil
	}
	l, err := n.env.Listen(ctx, "tcp", n.cfg.Listen.HTTP)
	if err != nil {
		n.alerts.Set(alerts.Condition{Name: alerts.HTTPPortUnavailable, Severity: alerts.SeverityNotice,
			Text:     sentence("browsers are not redirected to HTTPS, and no public certificate can be obtained: " + err.Error()),
			NextStep: "Stop the program that is using the port and restart Posthouse, or set listen.http to off."})
		return nil
	}
	return l
}

// PlainHTTP is what port 80 answers: the questions of a certificate authority, those of mail
// programs for their settings, and to everybody else where the pages are.
func (c *certificates) PlainHTTP() http.Handler {
	n := c.n
	mux := http.NewServeMux()
	mux.HandleFunc("GET /.well-known/acme-challenge/{token}", func(w http.ResponseWriter, r *http.Request) {
		text, ok := c.answerAuthority(r.Context(), hostOnly(r.Host), r.PathValue("token"))
		if !ok {
			http.NotFound(w, r)
			return
		}
		w.Header().Set("Content-Type", "application/octet-stream")
		w.Write([]byte(text))
	})
	programs := autoconfig.Handler(settings{n}.mailServers)
	for _, path := range autoconfig.PlainHTTPPaths {
		mux.Handle(path, programs)
	}
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		to := hostOnly(r.Host)
		if port := portOf(n.cfg.Listen.HTTPS, 443); port != 443 {
			to = net.JoinHostPort(to, fmt.Sprint(port))
		}
		http.Redirect(w, r, "https://"+to+r.URL.RequestURI(), http.StatusFound)
	})
	return mux
}

func hostOnly(hostPort string) string {
	if host, _, err := net.SplitHostPort(hostPort); err == nil {
		return host
	}
	return hostPort
}

// maxToken is above the length of what authorities ask for: 43 characters.
const maxToken = 256

// answerAuthority finds what an authority wants to read under a name. The other
// offices are asked for the names that offices share alone: who could make them answer for
// this one's own name would get a certificate for it.
func (c *certificates) answerAuthority(ctx context.Context, name, token string) (string, bool) {
	n := c.n
	name = strings.ToLower(name)
	if text, ok := acme.ChallengeResponse(name, token); ok {
		return text, true
	}
	if c.ACMEDirectory() == "" || !slices.Contains(c.sharedNames(), name) || len(token) > maxToken {
		return "", false
	}
	ctx, cancel := context.WithTimeout(ctx, companyLimit)
	defer cancel()
	select { // the whole Internet can make us ask
	case c.asking <- struct{}{}:
		defer func() { <-c.asking }()
	case <-ctx.Done():
		return "", false
	}
	var found atomic.Pointer[string]
	var wg sync.WaitGroup
	for _, m := range n.peers.View.Load().Members {
		if m.ID == n.id || m.State != mesh.Serving {
			continue
		}
		wg.Go(func() {
			if text, err := n.ask(ctx, m.ID, call{Method: callACME, Body: []byte(token)}); err == nil {
				answer := string(text)
				found.Store(&answer)
				cancel()
			}
		})
	}
	wg.Wait()
	if answer := found.Load(); answer != nil {
		return *answer, true
	}
	return "", false
}

// AnswerChallenge is what another office is told: the answer to an order of this node for a
// name that offices share.
func (c *certificates) AnswerChallenge(token string) ([]byte, error) {
	for _, name := range c.sharedNames() {
		if text, ok := acme.ChallengeResponse(name, token); ok {
			return []byte(text), nil
		}
	}
	return nil, errors.New("no matching ACME order at this office")
}
