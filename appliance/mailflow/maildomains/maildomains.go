// Package maildomains implements the operations on the company's mail domains: their names, their aliases, and where
// mail for unknown addresses goes. Package routing applies these settings.
package maildomains

import (
	"context"
	"slices"
	"strings"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/mailflow/routing"
	"posthouse/appliance/users/accounts"
	"posthouse/appliance/users/references/binding"
	"posthouse/appliance/users/sizelimit"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/identity"
	"posthouse/transport"
)

// Deps holds what Domains needs from other features.
type Deps struct {
	// CurrentAddress returns the primary address of the user or group that has the given address.
	CurrentAddress func(address string) string
	// HasFooter reports whether a domain has a footer.
	HasFooter func(state *domain.Machine, id mesh.ID) bool
}

// Domains manages the company's mail domains.
type Domains struct {
	h     part.Host
	d     Deps
	state *domain.Machine
}

// New returns a Domains.
func New(h part.Host, d Deps) *Domains { return &Domains{h: h, d: d, state: h.Company.State()} }

// Part returns the operations. The arguments return the confirmations for a change and for a deletion.
func (ds *Domains) Part(confirmChange func(context.Context, apitypes.DomainChange) (apitypes.Confirmation, error),
	confirmDelete func(context.Context, string) (apitypes.Confirmation, error)) part.Part {
	return part.Part{Name: "domains", OnChange: ds.onChange, Ops: []api.Route{
		api.Domains.Handle(ds.List), api.CreateDomain.Handle(ds.create),
		api.ChangeDomain.HandleWithConfirmation(confirmChange, ds.change),
		api.DeleteDomain.HandleWithConfirmation(confirmDelete, api.NoResult(ds.delete)),
	}}
}

func (ds *Domains) describe(x *domain.Domain) apitypes.Domain {
	out := apitypes.Domain{Name: x.Name, Aliases: x.Aliases, UnknownTo: routing.UnknownTo.For(x.ID.String()).Get(ds.state),
		HasFooter: ds.d.HasFooter(ds.state, x.ID), OutgoingLimit: sizelimit.DomainKey(x.ID).Get(ds.state)}
	if a := accounts.CatchAll.For(x.ID.String()).Get(ds.state); a != "" && !binding.IsPlaceholder(a) {
		out.CatchAll = ds.d.CurrentAddress(a)
	}
	return out
}

// List returns the company's mail domains. It implements api.Domains.
func (ds *Domains) List(context.Context) ([]apitypes.Domain, error) {
	out := []apitypes.Domain{}
	for _, x := range ds.state.LocalDomains() {
		out = append(out, ds.describe(x))
	}
	return out, nil
}

// find returns the domain that has the given name or alias.
func (ds *Domains) find(name string) (*domain.Domain, error) {
	if x, ok := ds.state.LocalDomain(name); ok {
		return x, nil
	}
	return nil, apitypes.Errorf(apitypes.NotFound, "domain.unknown", "%s is not one of the company's mail domains.", name)
}

func (ds *Domains) get(name string) (apitypes.Domain, error) {
	x, err := ds.find(name)
	if err != nil {
		return apitypes.Domain{}, err
	}
	return ds.describe(x), nil
}

// putCommand returns the command that stores x, if its names are valid.
func putCommand(x domain.Domain) (domain.Body, error) {
	for _, name := range x.Names() {
		if !strings.Contains(name, ".") {
			return nil, apitypes.Errorf(apitypes.Usage, "domain.name", "%q is not a valid mail domain. Enter the full name, such as company.com.",
				name)
		}
	}
	return &domain.PutDomain{Domain: x}, nil
}

// create adds a mail domain, or an alias of an existing domain.
func (ds *Domains) create(ctx context.Context, r apitypes.DomainChange) (apitypes.Domain, error) {
	_, err := ds.h.Company.Update(ctx, func() (domain.Body, error) {
		if x, ok := ds.state.LocalDomain(r.Name); ok {
			return nil, apitypes.Errorf(apitypes.Conflict, "domain.exists", "%s is already a name or alias of the domain %s.", r.Name, x.Name)
		}
		if r.AliasOf == "" {
			return putCommand(domain.Domain{ID: identity.NewID(), Name: r.Name})
		}
		of, err := ds.find(r.AliasOf)
		if err != nil {
			return nil, err
		}
		x := *of
		x.Aliases = append(slices.Clone(x.Aliases), r.Name)
		return putCommand(x)
	})
	if err != nil {
		return apitypes.Domain{}, err
	}
	return ds.get(r.Name)
}

// change changes or renames a mail domain.
func (ds *Domains) change(ctx context.Context, r apitypes.DomainChange) (apitypes.Domain, error) {
	x, err := ds.find(r.Name)
	if err != nil {
		return apitypes.Domain{}, err
	}
	values, err := ds.settingsFor(x, r) // first, so that an invalid request changes nothing
	if err == nil && r.NewName != nil {
		_, err = ds.h.Company.Update(ctx, func() (domain.Body, error) { return ds.renameCommand(r.Name, *r.NewName) })
	}
	if err == nil && len(values) > 0 {
		_, err = ds.h.Company.Propose(ctx, &domain.SetSettings{Values: values})
	}
	if err != nil {
		return apitypes.Domain{}, err
	}
	return ds.get(r.Name)
}

func (ds *Domains) renameCommand(name, newName string) (domain.Body, error) {
	old, err := ds.find(name)
	if err != nil {
		return nil, err
	}
	if other, ok := ds.state.LocalDomain(newName); ok && other.ID != old.ID {
		return nil, apitypes.Errorf(apitypes.Conflict, "domain.exists", "%s is a separate domain with its own addresses.", newName)
	}
	x := withoutAlias(*old, newName)
	x.Name = newName // the state keeps the old name as an alias
	return putCommand(x)
}

// settingsFor returns the settings values that r changes. Mail for unknown addresses goes to one place, so a catch-all
// address replaces the old server, and vice versa.
func (ds *Domains) settingsFor(x *domain.Domain, r apitypes.DomainChange) (map[string]string, error) {
	catchAll := accounts.CatchAll.For(x.ID.String())
	unknownTo := routing.UnknownTo.For(x.ID.String())
	values := map[string]string{}
	hasCatchAll := r.CatchAll != nil && *r.CatchAll != ""
	if hasCatchAll {
		a, err := mesh.ParseAddress(*r.CatchAll)
		if err != nil || ds.state.Resolve(a).Kind != domain.Inside {
			return nil, apitypes.Errorf(apitypes.NotFound, "domain.catch-all", "The address %s does not exist in this company.", *r.CatchAll)
		}
		unknownTo.Remove(values)
	}
	if r.UnknownTo != nil && *r.UnknownTo != "" {
		switch host, _, err := domain.ParseSmarthost(*r.UnknownTo); {
		case err != nil:
			return nil, apitypes.Errorf(apitypes.Usage, "domain.unknown-to", "%q is not a valid host name.", *r.UnknownTo)
		case routing.IsOfficeHost(ds.state, host):
			return nil, apitypes.Errorf(apitypes.Usage, "domain.unknown-to",
				"%s is one of the company's offices: enter the old mail server instead.", host)
		case hasCatchAll:
			return nil, apitypes.Errorf(apitypes.Usage, "domain.unknown",
				"Mail for unknown addresses can go to a catch-all address or to another server, but not both.")
		}
		catchAll.Remove(values)
	}
	if r.CatchAll != nil {
		catchAll.MustPut(values, *r.CatchAll)
	}
	if r.UnknownTo != nil {
		unknownTo.MustPut(values, *r.UnknownTo)
	}
	if r.OutgoingLimit != nil {
		sizelimit.DomainKey(x.ID).MustPut(values, max(*r.OutgoingLimit, 0))
	}
	return values, sizelimit.Validate(r.OutgoingLimit)
}

func withoutAlias(x domain.Domain, name string) domain.Domain {
	x.Aliases = slices.DeleteFunc(slices.Clone(x.Aliases), func(a string) bool { return mesh.DomainKey(a) == mesh.DomainKey(name) })
	return x
}

// delete deletes the named mail domain. If name is an alias, only the alias is deleted.
func (ds *Domains) delete(ctx context.Context, name string) error {
	x, err := ds.find(name)
	if err != nil {
		return err
	}
	if mesh.DomainKey(x.Name) != mesh.DomainKey(name) {
		_, err := ds.h.Company.Update(ctx, func() (domain.Body, error) {
			x, err := ds.find(name)
			if err != nil {
				return nil, err
			}
			return putCommand(withoutAlias(*x, name))
		})
		return err
	}
	if _, err := ds.h.Company.Propose(ctx, &domain.DeleteDomain{ID: x.ID}); err != nil {
		return err
	}
	_, err = ds.h.Company.Propose(ctx, ds.h.Declared.DomainRemoval(x.ID))
	return err
}

// onChange clears the alert about an old server that no longer receives mail, and retries the mail queued for it.
func (ds *Domains) onChange(c domain.Change) {
	if c.Parts&(domain.Values|domain.Domains) == 0 {
		return
	}
	for _, x := range ds.state.LocalDomains() {
		if routing.UnknownTo.For(x.ID.String()).Get(ds.state) != "" {
			continue
		}
		for _, name := range x.Names() {
			ds.h.Store.Queue().Room(transport.Destination{Scope: transport.ScopeOutside, Domain: mesh.DomainKey(name)})
			ds.h.Alerts.Clear(alerts.OldServerUnreachable, mesh.DomainKey(name))
		}
	}
}
