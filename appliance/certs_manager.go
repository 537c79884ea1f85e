package appliance

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"posthouse/appliance/certs/acme"
	"posthouse/appliance/certs/ca"
	"posthouse/appliance/certs/renewal"
	"posthouse/appliance/certs/sharedcert"
	"posthouse/appliance/certs/uploaded"
	"posthouse/appliance/core/environment"
	"posthouse/appliance/monitor/alerts"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// certificates is what the node shows to clients: from files that the admin named, the one that
// somebody has given it, from a public authority or the mesh's own, or self-signed until one is there.
type certificates struct {
	n        *Node
	Uploaded *uploaded.Manager
	current  atomic.Pointer[tls.Certificate]
	Shared   *sharedcert.Manager // of the name that all candidates answer to
	Public   *acme.Manager       // by name; they come before those of the mesh's authority
	// asking holds a token for each question of a certificate authority that the other
	// offices are being asked.
	asking chan struct{}
	// changed has what wants to hear of changes to names, candidates, settings and given.
	changed []chan struct{}
}

func (c *certificates) path(name string) string { return filepath.Join(c.n.cfg.DataDir, name) }

// Open loads what is there. What is damaged is said, and got anew where it can
// be: mail goes on without.
func (c *certificates) Open() error {
	n := c.n
	if n.cfg.TLS.Certificate != "" {
		pair, err := tls.LoadX509KeyPair(n.cfg.TLS.Certificate, n.cfg.TLS.Key)
		if err != nil {
			return fmt.Errorf("load the TLS certificate: %w", err)
		}
		c.current.Store(&pair)
		return nil
	}
	c.Uploaded.Load()
	pair, err := readPair(n.env.Files, c.path("tls.pem"))
	if err == nil {
		c.current.Store(&pair)
		return nil
	}
	if !errors.Is(err, fs.ErrNotExist) {
		n.log.Error("cannot read the TLS certificate; requesting a new one", "err", err)
		n.alerts.Set(alerts.Condition{Name: alerts.CertificateDamaged, Severity: alerts.SeverityNotice,
			Text: sentence("the TLS certificate could not be read and is being replaced: " + err.Error())})
	}
	own, err := ca.SelfSigned(n.cfg.Host, n.now(), n.env.Random)
	if err != nil {
		return err
	}
	c.current.Store(&own)
	return nil
}

// readPair reads tls.pem: the node's certificate, the authority's and the node's
// key. The signatures show whether a certificate is as it was written.
func readPair(files environment.Files, name string) (pair tls.Certificate, err error) {
	text, err := files.Read(name)
	if err != nil {
		return pair, err
	}
	if pair, err = tls.X509KeyPair(text, text); err != nil {
		return pair, err
	}
	if len(pair.Certificate) != 2 {
		return pair, errors.New("the CA certificate is missing")
	}
	ca, err := x509.ParseCertificate(pair.Certificate[1])
	if err == nil {
		err = errors.Join(ca.CheckSignatureFrom(ca), pair.Leaf.CheckSignatureFrom(ca))
	}
	return pair, err
}

// reloadEvery is how often the configured certificate files are read again.
const reloadEvery = 10 * time.Second

// reload reads the files that the admin named again. What cannot be used changes
// nothing.
func (c *certificates) reload() error {
	pair, err := tls.LoadX509KeyPair(c.n.cfg.TLS.Certificate, c.n.cfg.TLS.Key)
	if err != nil {
		return err
	}
	if old := c.current.Load(); !slices.EqualFunc(old.Certificate, pair.Certificate, bytes.Equal) {
		c.current.Store(&pair)
		c.n.log.Info("TLS certificate renewed", "ends", pair.Leaf.NotAfter)
	}
	return nil
}

// WatchFiles shows clients a certificate from files as it is renewed, until ctx
// ends. Certificate and key are replaced one after the other: that they do not fit
// once is no fault yet.
func (c *certificates) WatchFiles(ctx context.Context) error {
	if c.n.cfg.TLS.Certificate == "" {
		return nil
	}
	failed := false
	for {
		select {
		case <-time.After(reloadEvery):
		case <-ctx.Done():
			return nil
		}
		err := c.reload()
		switch {
		case err == nil:
			c.n.alerts.Clear(alerts.CertificateFilesUnusable, "")
		case failed:
			c.n.alerts.Set(alerts.Condition{Name: alerts.CertificateFilesUnusable, Severity: alerts.SeverityWarning,
				Text:     sentence("the renewed TLS certificate cannot be used, so the old one is still being served: " + err.Error()),
				NextStep: "Check the two files specified under [tls] in the configuration file."})
		}
		failed = err != nil
	}
}

// conditions adds the alerts for a name without a certificate and for a certificate that expires soon.
func (c *certificates) conditions(now time.Time, add func(alerts.Condition)) {
	c.nameConditions(add)
	leaf, err := x509.ParseCertificate(c.current.Load().Certificate[0])
	if x := c.Shared.PrivateCertificate(); x != nil && c.n.cfg.TLS.Certificate == "" && err == nil && x.Leaf.NotAfter.Before(leaf.NotAfter) {
		leaf = x.Leaf
	}
	if err != nil || leaf.NotAfter.Sub(now) > renewal.WarningPeriod {
		return
	}
	x := alerts.Condition{Name: alerts.CertificateExpiring, Severity: alerts.SeverityWarning, Since: leaf.NotAfter.Add(-renewal.WarningPeriod),
		Text:     fmt.Sprintf("The TLS certificate expires on %s.", leaf.NotAfter.In(now.Location()).Format("2 January")),
		NextStep: "The certificate will be renewed as soon as a master candidate is reachable."}
	if leaf.NotAfter.Before(now) {
		x.Severity, x.Text = alerts.SeverityCritical,
			fmt.Sprintf("The TLS certificate expired on %s: mail clients show a warning or refuse to connect.",
				leaf.NotAfter.In(now.Location()).Format("2 January 2006"))
	}
	if f := c.n.cfg.TLS.Certificate; f != "" {
		x.NextStep = "Renew " + f + "; Posthouse reloads the file automatically."
	}
	add(x)
}

// Show chooses what a client sees: the name that it asks for decides. One that names none has
// only an address, or is most likely an old mail program, which was told the common name.
func (c *certificates) Show(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	own, common := c.current.Load(), strings.ToLower(c.n.state.Settings().ClientName)
	if c.n.cfg.TLS.Certificate != "" {
		return own, nil
	}
	name := strings.ToLower(hello.ServerName)
	if name == "" && !hasAddress(own, hello.Conn) {
		name = common
	}
	if x := c.Uploaded.Lookup(name); x != nil {
		return x, nil
	}
	if name != "" && name == common {
		if x := c.Shared.PublicCertificate(); x != nil {
			return x, nil
		}
	}
	if x := c.Public.Lookup(name); x != nil {
		return x, nil
	}
	if name != "" && name == common {
		if x := c.Shared.PrivateCertificate(); x != nil {
			return x, nil
		}
	}
	return own, nil
}

// hasAddress reports whether a certificate has the address at which a client has connected:
// the demo's do.
func hasAddress(x *tls.Certificate, conn net.Conn) bool {
	if x.Leaf == nil || len(x.Leaf.IPAddresses) == 0 || conn == nil {
		return false
	}
	at, err := netip.ParseAddrPort(conn.LocalAddr().String())
	return err == nil && x.Leaf.VerifyHostname(at.Addr().Unmap().String()) == nil
}

// TLSConfig returns TLS settings that always show the certificate of now.
func (c *certificates) TLSConfig(protocols ...string) *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS12, Time: c.n.now, NextProtos: protocols, GetCertificate: c.Show}
}

// Found makes the authority of a new mesh: its certificate, and both certificate
// and key, PEM, which are a secret for the domain state alone.
func (c *certificates) Found(domain string, networks []netip.Prefix) (certificate, secret []byte, err error) {
	a, err := ca.New([]string{domain}, networks, c.n.now(), c.n.env.Random)
	if err != nil {
		return nil, nil, err
	}
	if secret, err = a.Marshal(); err != nil {
		return nil, nil, err
	}
	return a.Certificate(), secret, nil
}

// names lists what this node's own certificate should say. A candidate's has the common name
// too: it is shown until a master shares one, and after the node was a candidate. Names for
// mail clients that the company CA cannot sign are omitted, or the whole request would fail.
func (c *certificates) names() (hosts []string, addrs []netip.Addr) {
	n := c.n
	hosts = []string{n.cfg.Host}
	if self, ok := n.state.Node(n.id); ok {
		also := []string{self.ClientName}
		if self.Candidate() {
			also = append(also, n.state.Settings().ClientName)
		}
		for _, s := range also {
			if s != "" && !slices.Contains(hosts, s) && !c.isOutsideCA(s) {
				hosts = append(hosts, s)
			}
		}
	}
	if a, err := netip.ParseAddrPort(n.cfg.Listen.IMAPS); err == nil && a.Addr().IsLoopback() {
		addrs = append(addrs, a.Addr()) // the demo: people reach it by address
	}
	return hosts, addrs
}

// due reports whether the node needs a (new) certificate from the authority.
func (c *certificates) due() bool {
	if c.n.cfg.TLS.Certificate != "" {
		return false
	}
	leaf, err := x509.ParseCertificate(c.current.Load().Certificate[0])
	hosts, _ := c.names()
	return err != nil || renewal.IsOfficeDue(leaf, hosts, c.n.now()) || c.isFromFormerCompany(leaf)
}

// isFromFormerCompany reports whether a certificate was issued by another CA than the company's, as it is
// after the office has brought its users from another company.
func (c *certificates) isFromFormerCompany(leaf *x509.Certificate) bool {
	block, _ := pem.Decode(c.n.state.Authority())
	if block == nil {
		return false
	}
	authority, err := x509.ParseCertificate(block.Bytes)
	return err == nil && leaf.CheckSignatureFrom(authority) != nil
}

// Sign issues a certificate for a member's request; only candidates can. That of a plain
// member, whose machine may be stolen, does not get the common name, for which the first
// release still asks.
func (c *certificates) Sign(peer mesh.NodeID, csr []byte) ([]byte, error) {
	secret, err := c.n.state.AuthoritySecret()
	if err != nil {
		return nil, fmt.Errorf("read the CA key: %w", err)
	}
	a, err := ca.Parse(secret)
	if err != nil {
		return nil, err
	}
	x, ok := c.n.state.Node(peer)
	if !ok || !x.Member() {
		return nil, errors.New("not a member")
	}
	var without []string
	common := c.n.state.Settings().ClientName
	if !x.Candidate() && !strings.EqualFold(common, x.Host) {
		without = []string{common}
	}
	allowed := func(h string) bool { return h == x.Host || h == x.ClientName || h == common }
	return a.Issue(csr, allowed, c.n.now(), c.n.env.Random, without...)
}

// Renew gets a certificate when one is due: signed here by a candidate, asked
// for elsewhere.
func (c *certificates) Renew(ctx context.Context, ask func(ctx context.Context, csr []byte) ([]byte, error)) error {
	if !c.due() {
		return nil
	}
	hosts, addrs := c.names()
	csr, key, err := ca.NewRequest(hosts, addrs, c.n.env.Random)
	if err != nil {
		return err
	}
	var chain []byte
	if chain, err = c.Sign(c.n.id, csr); errors.Is(err, domain.ErrSealed) {
		chain, err = ask(ctx, csr)
	}
	if err != nil {
		return err
	}
	text := slices.Concat(chain, key)
	pair, err := tls.X509KeyPair(text, text)
	if err != nil {
		return fmt.Errorf("parse the issued certificate: %w", err)
	}
	if err := c.n.env.Files.Write(c.path("tls.pem"), text, 0o600); err != nil {
		return err
	}
	c.n.alerts.Clear(alerts.CertificateDamaged, "")
	c.current.Store(&pair)
	return nil
}

// atMaster does f while this node leads the mesh: at once, when changed says so, and when the
// time has passed that f returns.
func (c *certificates) atMaster(ctx context.Context, changed <-chan struct{}, f func(context.Context) (time.Duration, error)) error {
	n := c.n
	if !n.elections.WaitUntilFounded(ctx) {
		return nil
	}
	for said := ""; ; {
		lead := n.life.Changes.Wait()
		var again <-chan time.Time
		if e := n.elections.Election(); e != nil && e.State().Master == n.id {
			lead = nil // who leads is looked at again below
			next, err := f(ctx)
			if err != nil && ctx.Err() == nil {
				next = renewal.SharedRetryInterval
				if text := err.Error(); text != said {
					said = text
					n.logger("certificates").Warn("cannot renew the certificate for the shared host name", "err", err)
				}
			}
			if next > 0 {
				again = time.After(next)
			}
		} else if c.Shared.IsShared() {
			n.alerts.Clear(alerts.PublicCertificateFailed, strings.ToLower(n.state.Settings().ClientName)) // who leads now says it
		}
		select {
		case <-lead:
		case <-changed:
		case <-again:
		case <-ctx.Done():
			return nil
		}
	}
}

// keepCertificate gets and renews this node's own certificate.
func (c *certificates) keepCertificate(ctx context.Context, changed <-chan struct{}) error {
	n := c.n
	if !n.elections.WaitUntilFounded(ctx) {
		return nil
	}
	ask := func(ctx context.Context, csr []byte) ([]byte, error) {
		err := errors.New("no master candidate is reachable")
		for _, m := range n.peers.View.Load().Members {
			if x, ok := n.state.Node(m.ID); m.ID == n.id || m.State != mesh.Serving || !ok || !x.Candidate() {
				continue
			}
			var chain []byte
			if chain, err = n.ask(ctx, m.ID, call{Method: callSign, Body: csr}); err == nil {
				return chain, nil
			}
		}
		return nil, err
	}
	for {
		wait := renewal.OfficeCheckInterval
		switch err := n.certs.Renew(ctx, ask); {
		case err == nil || c.Uploaded.IsSufficient(n.cfg.Host):
			n.alerts.Clear(alerts.CertificateMissing, "")
		default:
			wait = renewal.OfficeRetryInterval
			n.alerts.Set(missingCertificate(err))
		}
		select {
		case <-changed:
		case <-time.After(wait):
		case <-ctx.Done():
			return nil
		}
	}
}

// missingCertificate returns the alert for a failed request to the company CA.
func missingCertificate(err error) alerts.Condition {
	c := alerts.Condition{Name: alerts.CertificateMissing, Severity: alerts.SeverityWarning}
	// The error may come from another office, so only its text is known.
	if strings.Contains(err.Error(), x509.CertificateInvalidError{Reason: x509.CANotAuthorizedForThisName}.Error()) {
		c.Text = "The company CA cannot issue a certificate for the host names of this office."
		c.NextStep = "The company CA covers only the mail domain that the company was set up with. " +
			"Use host names in that domain, or a certificate from a public CA."
		return c
	}
	c.Text = sentence("this office does not have a certificate from the company CA yet: " + err.Error())
	c.NextStep = "The certificate will be issued as soon as a master candidate is reachable. A host name outside the mail domain needs " +
		"a certificate from a commercial CA: posthouse certificate set FILE."
	return c
}
