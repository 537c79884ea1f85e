package appliance

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"strings"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/security/credentials"
	"posthouse/appliance/security/signin"
	"posthouse/appliance/webapp/autoconfig"
	"posthouse/mailstore/davd"
)

// autoconfigPart tells mail programs where the servers are.
func autoconfigPart(n *Node) Part {
	p := Part{Name: "mail programs", PublicHandlers: map[string]http.Handler{},
		Ops: []api.Route{api.CACertificate.Handle(settings{n}.authority)}}
	h := autoconfig.Handler(settings{n}.mailServers)
	for _, path := range autoconfig.Paths {
		p.PublicHandlers[path] = h
	}
	return p
}

// mailServers is what mail programs are told for a person's address, or for a domain, "" for the
// first one: the name that the person's home has for clients, else the name of all offices, or
// this one's where there is none.
func (st settings) mailServers(who string) (autoconfig.Servers, bool) {
	n := st.n
	name := who[strings.LastIndexByte(who, '@')+1:]
	if all := n.state.LocalDomains(); name == "" && len(all) > 0 {
		name = all[0].Name
	}
	if !n.state.IsLocalDomain(name) {
		return autoconfig.Servers{}, false
	}
	s := autoconfig.Servers{Domain: name, Host: n.state.Settings().ClientName,
		IMAPPort: portOf(n.cfg.Listen.IMAPS, 993), SubmissionPort: portOf(n.cfg.Listen.Submissions, 465),
		HTTPSPort: portOf(n.cfg.Listen.HTTPS, 443), DAVPath: davd.Prefix}
	s.LDAPPort, s.LDAPBase = st.ldapServer()
	if st.isPOP3On() {
		s.POP3Port = portOf(n.cfg.Listen.POP3S, 995)
	}
	// Anyone can ask for these settings, so they do not reveal whether one user has enrolled.
	mode := signin.PolicyOf(n.state).Mode
	s.NeedsAppPassword = mode == signin.External || mode == signin.Required
	if u, ok := n.state.Login(who); ok && name != who {
		if home, ok := n.state.Node(u.Home); ok && home.ClientName != "" {
			s.Host = home.ClientName
		}
	}
	if s.Host == "" {
		s.Host = n.cfg.Host
	}
	s.Certificate, _ = n.certs.Show(&tls.ClientHelloInfo{ServerName: s.Host}) // which knows no error
	if !st.publicly(s.Host) {
		s.CACert = n.state.Authority()
	}
	return s, true
}

// ownMailServers is like mailServers, for a user who has signed in with the given address.
func (st settings) ownMailServers(address string) autoconfig.Servers {
	s, _ := st.mailServers(address) // a user's domain is always the company's
	if u, ok := st.n.state.Login(address); ok && signin.PolicyOf(st.n.state).Mode == signin.Optional {
		s.NeedsAppPassword = credentials.FactorsOf(u).IsEnrolled()
	}
	return s
}

// publicly reports whether clients see a certificate under a name that the company's own
// authority has not signed: a public one's, or what the admin of this node has put there.
func (st settings) publicly(host string) bool {
	certs := st.n.certs
	return st.n.cfg.TLS.Certificate != "" || certs.Uploaded.IsTrusted(host) || certs.Public.Lookup(strings.ToLower(host)) != nil ||
		st.common(host) && certs.Shared.HasPublicCertificate()
}

// trusted reports whether programs trust the server that people are told without more ado.
func (st settings) trusted() bool {
	servers, _ := st.mailServers("")
	return servers.CACert == nil
}

// authority does api.CACertificate.
func (st settings) authority(context.Context) (apitypes.CertificateAuthority, error) {
	if err := st.n.life.CheckStarted(); err != nil {
		return apitypes.CertificateAuthority{}, err
	}
	text := st.n.state.Authority()
	b, _ := pem.Decode(text)
	if b == nil {
		return apitypes.CertificateAuthority{}, apitypes.Errorf(apitypes.NotFound, "authority",
			"This company does not have its own certificate authority.")
	}
	c, err := x509.ParseCertificate(b.Bytes)
	if err != nil {
		return apitypes.CertificateAuthority{}, fmt.Errorf("parse the CA certificate: %w", err)
	}
	servers, _ := st.mailServers("")
	sum := sha256.Sum256(b.Bytes)
	print := strings.ReplaceAll(fmt.Sprintf("% X", sum[:]), " ", ":")
	return apitypes.CertificateAuthority{Certificate: string(text), Fingerprint: print, Expires: c.NotAfter, Needed: servers.CACert != nil},
		nil
}

// common reports whether a host, with or without a port, is the name of all offices.
func (st settings) common(host string) bool {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	return strings.EqualFold(host, st.n.state.Settings().ClientName)
}

// portOf is the port of a listener, or the usual one where it is off.
func portOf(address string, usual int) int {
	if _, port, err := net.SplitHostPort(address); err == nil {
		if n, err := strconv.Atoi(port); err == nil {
			return n
		}
	}
	return usual
}
