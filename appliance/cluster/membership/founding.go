package membership

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/netip"
	"strings"

	"posthouse/appliance/cluster/record"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/hostname"
	"posthouse/appliance/mailflow/dnscheck"
	"posthouse/appliance/users/accounts"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/identity"
)

// Init implements api.Init. It creates a new mesh with this node as its first member.
func (ms *Members) Init(ctx context.Context, r apitypes.InitRequest) (apitypes.InitResult, error) {
	cl := ms.cl
	if err := cl.Lifecycle.CheckStarted(); err != nil {
		return apitypes.InitResult{}, err
	}
	// A node that is serving but is not a member has failed during an earlier Init.
	if phase := *cl.Peers.Phase.Load(); phase != mesh.Fresh && (phase != mesh.Serving || cl.Record.Get().Member) {
		return apitypes.InitResult{}, apitypes.Errorf(apitypes.Conflict, "mesh.member",
			"This office cannot set up a company because it already belongs to one or is joining one (state: %s).", phase)
	}
	if err := ms.checkNotPending(); err != nil {
		return apitypes.InitResult{}, err
	}
	r.AdminName = cmp.Or(r.AdminName, "admin")
	address := r.AdminName + "@" + r.Domain
	if _, err := mesh.ParseAddress(address); err != nil || !strings.Contains(r.Domain, ".") {
		return apitypes.InitResult{}, apitypes.Errorf(apitypes.Usage, "mesh.domain",
			"%q is not a valid email address. Enter a domain such as company.com and a name such as admin.", address)
	}
	if hostname.Check(cl.Config.Host) != nil {
		return apitypes.InitResult{}, errUnusableHost(cl.Config.Host).
			WithNext("Set name and host in the configuration file, and restart Posthouse.")
	}
	host, err := hostname.Complete(cl.Config.Host, r.Domain)
	if err != nil {
		return apitypes.InitResult{}, err
	}
	settings, backupKey, err := cl.d.FirstSettings(r)
	if err != nil {
		return apitypes.InitResult{}, err
	}
	shown, err := checkOfficeName(r.DisplayName)
	if err != nil {
		return apitypes.InitResult{}, err
	}
	verifier, err := cl.d.Accounts.HashPassword(r.AdminPassword, address)
	if err != nil {
		return apitypes.InitResult{}, err
	}
	var networks []netip.Prefix
	for _, s := range r.Networks {
		p, err := netip.ParsePrefix(s)
		if err != nil {
			return apitypes.InitResult{}, apitypes.Errorf(apitypes.Usage, "mesh.network",
				"%q is not a valid network. Use a format such as 10.0.0.0/8.", s)
		}
		networks = append(networks, p)
	}
	certificate, secret, err := cl.d.Certificates.Found(r.Domain, networks)
	if err != nil {
		return apitypes.InitResult{}, err
	}
	ring, to, user := cl.Keyring(), cl.Key.SealKey(), identity.NewID()
	key, err := domain.NewCandidateKey(ring, to)
	if err != nil {
		return apitypes.InitResult{}, err
	}
	var mailPassword *domain.Sealed
	if r.MailPassword != "" {
		v, err := cl.d.Accounts.HashPassword(r.MailPassword, address)
		if err == nil {
			mailPassword, err = domain.SealVerifier(ring, user, v, cl.id(), to, key)
		}
		if err != nil {
			return apitypes.InitResult{}, err
		}
	}
	first := domain.Admin{ID: identity.NewID(), Name: r.AdminName}
	if first.Verifier, err = domain.SealForCandidates(ring, first.ID, verifier, key); err != nil {
		return apitypes.InitResult{}, err
	}
	authority, err := domain.SealAuthority(ring, certificate, secret, key)
	if err != nil {
		return apitypes.InitResult{}, err
	}
	found := &domain.Found{
		Lineage: identity.NewID(), // a placeholder for checkFounding
		Node: domain.AdmitNode{
			ID: cl.id(), Name: cl.Config.Name, Host: host, Key: cl.Key.Hash(), Addresses: ms.advertisedAddresses(nil),
			Voter: true, Priority: 100, Version: cl.version, Level: domain.Level, Seal: to,
		},
		Domain: domain.Domain{ID: identity.NewID(), Name: r.Domain},
		Admin:  first,
		User: domain.User{ID: user, Mailbox: mesh.MailboxID(identity.NewID()), Address: address, Home: cl.id(), Verifier: mailPassword,
			Name: strings.TrimSpace(r.AdminFullName), Attributes: accounts.AdminLinkAttributes(first.ID, 0)},
		MeshName: r.Domain, Client: cmp.Or(r.ClientName, "mail."+r.Domain), Key: *key, Authority: authority,
	}
	if err := ms.checkFounding(found); err != nil {
		return apitypes.InitResult{}, err
	}
	if found.Lineage, err = ms.BootstrapElection(ctx); err != nil {
		return apitypes.InitResult{}, err
	}
	result, err := cl.Propose(ctx, found)
	if err != nil && result.Code != domain.Founded {
		return apitypes.InitResult{}, err
	}
	if err := cl.Record.Update(func(rec *record.Record) {
		rec.Member, rec.Domain = true, cl.firstDomain()
		rec.SetNames(cl.Config, cl.Config.Name, cl.Config.Host)
	}); err != nil {
		return apitypes.InitResult{}, err
	}
	if err != nil { // an earlier Init was interrupted at its last step, and its mesh remains
		return apitypes.InitResult{}, err
	}
	officeName.For(strings.ToLower(cl.Config.Name)).MustPut(settings, shown)
	s := &domain.SetSettings{Values: settings}
	if u, ok := cl.state.Login(r.Postmaster); ok {
		s.Postmaster = &u.ID
	}
	if _, err := cl.Propose(ctx, s); err != nil {
		return apitypes.InitResult{}, err
	}
	// The mesh exists even without a certificate. An alert reports the problem, such as a host name outside the domain.
	if err := cl.d.Certificates.Renew(ctx, noneToAsk); err != nil && host == cl.Config.Host {
		cl.Log.Warn("could not issue the certificate for mail clients", "err", err)
	}
	cl.Log.Info("mesh created", "domain", r.Domain)
	out := apitypes.InitResult{Node: cl.Config.Name, Host: host, Domain: r.Domain, Admin: first.Name, User: address,
		ClientName: cl.state.Settings().ClientName, CA: string(cl.state.Authority()), LocalURL: ms.localURL()}
	if backupKey != "" {
		out.BackupKey = backupKey
		out.Fingerprint = cl.d.Fingerprint(cl.state)
	}
	return out, nil
}

// localURL returns the admin console's URL by this machine's IP address, or "".
func (ms *Members) localURL() string {
	listen := ms.cl.Config.Listen.HTTPS
	_, port, err := net.SplitHostPort(listen)
	if err != nil { // HTTPS is off
		return ""
	}
	address, err := dnscheck.LocalAddress(ms.cl.Env, listen)
	if err != nil {
		return ""
	}
	return "https://" + strings.TrimSuffix(net.JoinHostPort(address.String(), port), ":443") + "/"
}

// checkFounding applies the command to an empty state, so that a refusal comes before anything is stored that would
// obstruct a second attempt.
func (ms *Members) checkFounding(found *domain.Found) error {
	c, m := domain.Command{ID: identity.NewID(), Body: found}, domain.NewMachine()
	b, err := m.Prepare(c.Encode(), ms.cl.id(), ms.cl.Now())
	if refusal, ok := errors.AsType[*domain.Refusal](err); ok {
		return ms.cl.refused(refusal.Result)
	}
	if err != nil {
		return err
	}
	r, err := m.ApplyResult(1, 1, b)
	if err != nil {
		return err
	}
	return ms.cl.refused(r)
}

// BootstrapElection is the first step of Init that stores anything. It starts the election with this node as the only
// voter and returns the new mesh's lineage, which may be left from an interrupted Init.
func (ms *Members) BootstrapElection(ctx context.Context) (mesh.ID, error) {
	cl := ms.cl
	if err := cl.saveIdentity(); err != nil {
		return mesh.ID{}, err
	}
	ms.clearJoinAlerts("")
	cl.Elections.becomeMember()
	if !waitFor(ctx, &cl.Lifecycle.Changes, func() bool { return cl.Elections.Election() != nil }) {
		return mesh.ID{}, context.Cause(ctx)
	}
	e := cl.Elections.Election()
	lineage, err := e.Bootstrap(ctx)
	if begun := e.State().Lineages; err != nil && len(begun) > 0 {
		return begun[0].ID, nil
	}
	return lineage.ID, err
}

// noneToAsk replaces the request for a signature at the first node, which signs its own certificate.
func noneToAsk(context.Context, []byte) ([]byte, error) {
	return nil, errors.New("there is no other office yet")
}
