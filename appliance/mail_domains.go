package appliance

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"strings"

	"posthouse/appliance/cluster/merge"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/mailflow/footers"
	"posthouse/appliance/monitor/alerts"
	"posthouse/appliance/users/accounts"
	"posthouse/appliance/users/references/binding"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/identity"
	"posthouse/transport"
	"posthouse/transport/route"
	"posthouse/transport/srs"
)

// domains are the company's mail domains, and what becomes of mail for addresses in
// them that nobody has.
type domains struct{ n *Node }

// Values of the settings, each followed by the domain's id: they hold through a rename.
const (
	catchAllKey  = accounts.CatchAllKey // an address of ours
	unknownToKey = "domain.unknown-to." // host or host:port
)

func domainsPart(n *Node) Part {
	d := n.domains
	return Part{Name: "domains", OnChange: d.changed, Ops: []api.Route{
		api.Domains.Handle(d.List), api.CreateDomain.Handle(d.Create),
		api.ChangeDomain.HandleWithConfirmation(n.confirmations.ChangeDomain, d.Change),
		api.DeleteDomain.HandleWithConfirmation(n.confirmations.DeleteDomain, api.NoResult(d.Delete)),
	}}
}

func (d domains) show(x *domain.Domain) apitypes.Domain {
	v := d.n.state.Settings().Values
	out := apitypes.Domain{Name: x.Name, Aliases: x.Aliases, UnknownTo: v[unknownToKey+x.ID.String()],
		HasFooter: footers.IsSet(d.n.state, x.ID)}
	if a := v[catchAllKey+x.ID.String()]; a != "" && !binding.IsPlaceholder(a) {
		out.CatchAll = d.n.accounts.TargetAddress(d.n.accounts.ResolveTarget(a)) // its present one
	}
	return out
}

// List returns the company's mail domains. It implements api.Domains.
func (d domains) List(context.Context) ([]apitypes.Domain, error) {
	out := []apitypes.Domain{}
	for _, x := range d.n.state.LocalDomains() {
		out = append(out, d.show(x))
	}
	return out, nil
}

// find returns the domain of that name, which may be one of its further names.
func (d domains) find(name string) (*domain.Domain, error) {
	if x, ok := d.n.state.LocalDomain(name); ok {
		return x, nil
	}
	return nil, apitypes.Errorf(apitypes.NotFound, "domain.unknown", "%s is not one of the company's mail domains.", name)
}

// put proposes a domain and returns it as it is then.
func (d domains) put(ctx context.Context, x domain.Domain) (apitypes.Domain, error) {
	for _, name := range x.Names() {
		if !strings.Contains(name, ".") {
			return apitypes.Domain{}, apitypes.Errorf(apitypes.Usage, "domain.name",
				"%q is not a valid mail domain. Enter the full name, such as company.com.",
				name)
		}
	}
	if _, err := d.n.propose(ctx, &domain.PutDomain{Domain: x}); err != nil {
		return apitypes.Domain{}, err
	}
	got, err := d.find(x.Name)
	if err != nil {
		return apitypes.Domain{}, err
	}
	return d.show(got), nil
}

// Create adds a mail domain, or an alias of an existing domain. It implements api.CreateDomain.
func (d domains) Create(ctx context.Context, r apitypes.DomainChange) (apitypes.Domain, error) {
	if x, ok := d.n.state.LocalDomain(r.Name); ok {
		return apitypes.Domain{}, apitypes.Errorf(apitypes.Conflict, "domain.exists",
			"%s is already a name or alias of the domain %s.", r.Name, x.Name)
	}
	if r.AliasOf == "" {
		return d.put(ctx, domain.Domain{ID: identity.NewID(), Name: r.Name})
	}
	of, err := d.find(r.AliasOf)
	if err != nil {
		return apitypes.Domain{}, err
	}
	x := *of
	x.Aliases = append(slices.Clone(x.Aliases), r.Name)
	return d.put(ctx, x)
}

// Change changes or renames a mail domain. It implements api.ChangeDomain.
func (d domains) Change(ctx context.Context, r apitypes.DomainChange) (apitypes.Domain, error) {
	was, err := d.find(r.Name)
	if err != nil {
		return apitypes.Domain{}, err
	}
	values, err := d.values(was, r) // which may be wrong: nothing is changed then
	if err != nil {
		return apitypes.Domain{}, err
	}
	if r.NewName != nil {
		if o, ok := d.n.state.LocalDomain(*r.NewName); ok && o.ID != was.ID {
			return apitypes.Domain{}, apitypes.Errorf(apitypes.Conflict, "domain.exists", "%s is a separate domain with its own addresses.",
				*r.NewName)
		}
		x := *was
		x.Name = *r.NewName // the state keeps the old name as an alias
		x.Aliases = without(x.Aliases, x.Name)
		if _, err := d.put(ctx, x); err != nil {
			return apitypes.Domain{}, err
		}
	}
	if len(values) > 0 {
		if _, err := d.n.propose(ctx, &domain.SetSettings{Values: values}); err != nil {
			return apitypes.Domain{}, err
		}
	}
	if was, err = d.find(r.Name); err != nil {
		return apitypes.Domain{}, err
	}
	return d.show(was), nil
}

// values are what a change sets. Mail for unknown addresses goes to one place: a
// catch-all replaces the old server, and the other way round.
func (d domains) values(x *domain.Domain, r apitypes.DomainChange) (map[string]string, error) {
	catchAll, unknownTo := catchAllKey+x.ID.String(), unknownToKey+x.ID.String()
	values := map[string]string{}
	if r.CatchAll != nil && *r.CatchAll != "" {
		a, err := mesh.ParseAddress(*r.CatchAll)
		if err != nil || d.n.state.Resolve(a).Kind != domain.Inside {
			return nil, apitypes.Errorf(apitypes.NotFound, "domain.catch-all", "The address %s does not exist in this company.", *r.CatchAll)
		}
		values[unknownTo] = ""
	}
	if r.UnknownTo != nil && *r.UnknownTo != "" {
		if _, _, err := domain.ParseSmarthost(*r.UnknownTo); err != nil {
			return nil, apitypes.Errorf(apitypes.Usage, "domain.unknown-to", "%q is not a valid host name.", *r.UnknownTo)
		}
		host, _ := d.server(*r.UnknownTo)
		if d.n.isOffice(host) {
			return nil, apitypes.Errorf(apitypes.Usage, "domain.unknown-to",
				"%s is one of the company's offices: enter the old mail server instead.",
				host)
		}
		if r.CatchAll != nil && *r.CatchAll != "" {
			return nil, apitypes.Errorf(apitypes.Usage, "domain.unknown",
				"Mail for unknown addresses can go to a catch-all address or to another server, but not both.")
		}
		values[catchAll] = ""
	}
	if r.CatchAll != nil {
		values[catchAll] = *r.CatchAll
	}
	if r.UnknownTo != nil {
		values[unknownTo] = *r.UnknownTo
	}
	return values, nil
}

func without(names []string, name string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(a string) bool { return mesh.DomainKey(a) == mesh.DomainKey(name) })
}

// Delete deletes the named mail domain. If name is a domain alias, only the alias is deleted.
// Delete implements api.DeleteDomain.
func (d domains) Delete(ctx context.Context, name string) error {
	x, err := d.find(name)
	if err != nil {
		return err
	}
	if mesh.DomainKey(x.Name) != mesh.DomainKey(name) {
		o := *x
		o.Aliases = without(o.Aliases, name)
		_, err := d.put(ctx, o)
		return err
	}
	if _, err := d.n.propose(ctx, &domain.DeleteDomain{ID: x.ID}); err != nil {
		return err
	}
	values := footers.Removal(x.ID)
	values[catchAllKey+x.ID.String()], values[unknownToKey+x.ID.String()] = "", ""
	_, err = d.n.propose(ctx, &domain.SetSettings{Values: values})
	return err
}

// unknownTo is the server that gets mail for unknown addresses of a domain of ours, or "".
func (d domains) unknownTo(name string) string {
	x, ok := d.n.state.LocalDomain(name)
	if !ok {
		return ""
	}
	return d.n.state.Settings().Values[unknownToKey+x.ID.String()]
}

// server splits what unknownTo says; without a port it is that of mail exchangers.
func (d domains) server(s string) (host string, port uint16) {
	host, port, _ = domain.ParseSmarthost(s) // checked when it was set
	return host, cmp.Or(port, uint16(d.n.cfg.SMTPOutPort), 25)
}

// unknown says where mail goes for an address of ours that nobody has; false: nowhere.
func (d domains) unknown(a mesh.Address) (route.Resolution, bool) {
	if out, ok := d.n.sending.bounced(a); ok {
		return out, true
	}
	if d.unknownTo(a.Domain) != "" {
		return route.Resolution{Kind: route.Found, Targets: []route.Target{{Recipient: transport.Recipient{Address: a.String()}}}}, true
	}
	x, ok := d.n.state.LocalDomain(a.Domain)
	if !ok || d.n.elections.StateAge() > route.CurrentFor { // somebody may have the address by now
		return route.Resolution{}, false
	}
	to, err := mesh.ParseAddress(d.n.state.Settings().Values[catchAllKey+x.ID.String()])
	if err != nil {
		return route.Resolution{}, false
	}
	r := d.n.state.Resolve(to)
	return lookup(d).resolution(r), r.Kind == domain.Inside
}

// confirm refuses a recipient whom neither we nor the server know that gets mail for unknown
// addresses. from is the server that wants to send, zero for one of our people or devices.
func (d domains) confirm(ctx context.Context, from netip.Addr, a mesh.Address) error {
	other := d.unknownTo(a.Domain)
	if other == "" || srs.Is(a) || d.n.state.Resolve(a).Kind != domain.Unknown {
		return nil
	}
	host, port := d.server(other)
	return d.n.callout.Verify(ctx, from, host, port, a.String())
}

// movedInCarrier routes queued external mail again if its recipients have become users in the meantime,
// because they were migrated from the old server or their server has joined the company.
type movedInCarrier struct {
	transport.Carrier
	n *Node
}

// Carry implements transport.Carrier: it delivers queued mail to external servers. Mail for a recipient
// who has become a user of this company since it was queued is rerouted to that user instead.
func (c movedInCarrier) Carry(ctx context.Context, d transport.Destination, src transport.Source) error {
	return c.Carrier.Carry(ctx, d, movedInSource{src, c.n})
}

var errDomainJoining = transport.Faultf(451, "4.3.2", "The recipient's server is joining the company")

type movedInSource struct {
	transport.Source
	n *Node
}

// Next implements transport.Source: it returns the next queued message whose recipients are all still
// external. It reroutes mail for recipients who have become users of this company. It defers mail for a
// domain whose own server is being merged into the company as a new office.
func (s movedInSource) Next(ctx context.Context) (*transport.Leg, error) {
	inside := func(r transport.Recipient) bool {
		kind := s.n.state.Resolve(r.Path()).Kind
		if d, ok := s.n.state.LocalDomain(r.Path().Domain); ok && kind == domain.Unknown {
			return s.n.state.Settings().Values[catchAllKey+d.ID.String()] != ""
		}
		return kind == domain.Inside
	}
	for {
		leg, err := s.Source.Next(ctx)
		// The domain's MX is about to become an office, which would be mistaken for a mail loop.
		if err == nil && merge.IsPendingDomain(s.n.state, leg.Dest.Domain) {
			s.Finish(leg, slices.Repeat([]transport.Result{errDomainJoining.Result(s.n.cfg.Host)}, len(leg.Rcpts)))
			continue
		}
		if err != nil || !slices.ContainsFunc(leg.Rcpts, inside) {
			return leg, err
		}
		out := make([]transport.Result, len(leg.Rcpts))
		for i, r := range leg.Rcpts {
			if !inside(r) {
				out[i] = transport.Result{Outcome: transport.Deferred, Code: 451,
					Text: "other recipients were migrated; delivery to this one will be retried separately",
					By:   s.n.cfg.Host}
				continue
			}
			out[i] = transport.Result{Outcome: transport.Relayed, Code: 250, Text: "recipient was migrated", By: s.n.cfg.Host}
			if err := s.again(ctx, leg, r); err != nil {
				out[i].Outcome, out[i].Code, out[i].Text = transport.Deferred, 451, err.Error()
			}
		}
		s.Finish(leg, out)
	}
}

func (s movedInSource) again(ctx context.Context, leg *transport.Leg, to transport.Recipient) error {
	text, err := leg.Body.Open()
	if err != nil {
		return err
	}
	defer text.Close()
	env := leg.Envelope
	return s.n.sendOn(ctx, &env, to, io.NewSectionReader(text, 0, leg.Body.Size()))
}

func (d domains) reached(name, host string, err error) {
	if err == nil {
		d.n.alerts.Clear(alerts.OldServerUnreachable, name)
		return
	}
	d.n.alerts.Set(alerts.Condition{Name: alerts.OldServerUnreachable, Subject: name, Severity: alerts.SeverityWarning,
		Text:     fmt.Sprintf("Mail for users who have not been migrated yet is queued: the old server %s is not responding.", host),
		NextStep: "Start that server, or specify another one: posthouse domain set " + name + " --unknown-to HOST."})
}

// changed ends the condition of a server that gets no more mail, and retries what was queued for its domain.
func (d domains) changed(c domain.Change) {
	if c.Parts&(domain.Values|domain.Domains) == 0 {
		return
	}
	for _, x := range d.n.state.LocalDomains() {
		for _, name := range x.Names() {
			if d.unknownTo(name) == "" {
				d.n.queue.Room(transport.Destination{Scope: transport.ScopeOutside, Domain: mesh.DomainKey(name)})
				d.n.alerts.Clear(alerts.OldServerUnreachable, mesh.DomainKey(name))
			}
		}
	}
}
