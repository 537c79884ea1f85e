package ldapsync

import (
	"context"
	"encoding/json"
	"slices"
	"strings"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/placement"
	"posthouse/mesh"
	"posthouse/mesh/directory"
	"posthouse/mesh/directory/ldapdir"
	"posthouse/mesh/domain"
)

// List handles api.Directories. It asks the syncer, which alone knows the result of the last sync.
func (d *Directories) List(ctx context.Context) []apitypes.Directory {
	if d.h.Company.CheckCanAdminister() == nil {
		if x := d.syncer(); x != nil && x.ID != d.h.Offices.Self() {
			ctx, cancel := context.WithTimeout(ctx, api.OfficeTimeout)
			defer cancel()
			if out, err := api.Directories.Call(ctx, d.h.Offices.APIClient(ctx, x)); err == nil {
				return out
			}
		}
	}
	out := []apitypes.Directory{}
	for _, s := range d.sources() {
		out = append(out, d.show(&s))
	}
	return out
}

// office names the office of a rule.
func (d *Directories) office(id string) string {
	n, err := mesh.ParseNodeID(id)
	if err != nil {
		return id
	}
	return d.state.NodeName(n)
}

func (d *Directories) show(s *source) apitypes.Directory {
	x := apitypes.Directory{Name: s.name, URL: s.URL, BaseDN: s.BaseDN, BindAccount: s.BindDN, Filter: s.Filter, HomeRules: []string{},
		HasCustomCA: len(d.server(s).Authority) > 0}
	for _, r := range s.Homes {
		r.Office = d.office(r.Office)
		x.HomeRules = append(x.HomeRules, r.String())
	}
	last := lastSyncsKey.Get(d.h.LastStatus)[s.name]
	x.LastSync = last.At
	x.Problem = last.Problem
	x.OldAddresses = last.OldAddresses
	for id, url := range s.Offices {
		if x.Offices == nil {
			x.Offices = map[string]string{}
		}
		x.Offices[d.office(id)] = url
	}
	for _, u := range d.state.Users() {
		if from, ok := d.of(u); ok && from == s.name {
			x.Users++
		}
	}
	for _, g := range d.state.Groups() {
		if fromDirectory(s.name, g.ID) {
			x.Groups++
		}
	}
	return x
}

// changed validates r and returns s with its changes.
func (d *Directories) changed(s source, r *apitypes.DirectoryChange) (source, error) {
	if r.URL != nil {
		url, err := "", error(nil)
		if *r.URL != "" || r.Office == "" {
			if url, err = ldapdir.ParseURL(*r.URL); err != nil {
				return s, &apitypes.Error{Kind: apitypes.Usage, Code: "directory.url", Text: apitypes.FormatSentence(err.Error())}
			}
		}
		if r.Office == "" {
			s.URL = url
		} else {
			x, err := placement.ByName(d.h.Company, r.Office)
			if err != nil {
				return s, err
			}
			offices := map[string]string{x.ID.String(): url}
			for id, url := range s.Offices {
				if id != x.ID.String() {
					offices[id] = url
				}
			}
			if url == "" {
				delete(offices, x.ID.String())
			}
			s.Offices = offices
		}
	}
	for _, x := range []struct {
		to   *string
		from *string
	}{{&s.BaseDN, r.BaseDN}, {&s.BindDN, r.BindAccount}, {&s.Filter, r.Filter}} {
		if x.from != nil {
			*x.to = strings.TrimSpace(*x.from)
		}
	}
	if err := ldapdir.CheckFilter(s.Filter); err != nil {
		return s, &apitypes.Error{Kind: apitypes.Usage, Code: "directory.filter", Text: apitypes.FormatSentence(err.Error())}
	}
	if r.CA != nil && *r.CA != "" {
		if err := ldapdir.CheckAuthority([]byte(*r.CA)); err != nil {
			return s, apitypes.Errorf(apitypes.Usage, "directory.ca", "The CA certificate cannot be read: %s.", err.Error())
		}
	}
	if r.HomeRules != nil {
		s.Homes = nil
		for _, text := range r.HomeRules {
			rule, err := directory.ParseHomeRule(text)
			if err != nil {
				return s, &apitypes.Error{Kind: apitypes.Usage, Code: "directory.home", Text: apitypes.FormatSentence(err.Error())}
			}
			x, err := placement.ByName(d.h.Company, rule.Office)
			if err != nil {
				return s, err
			}
			rule.Office = x.ID.String()
			s.Homes = append(s.Homes, rule)
		}
	}
	if s.BaseDN == "" {
		return s, &apitypes.Error{Kind: apitypes.Usage, Code: "directory.base", Text: "A Base DN is required.",
			NextStep: "Example: --base DC=company,DC=com."}
	}
	return s, nil
}

// saveCommand returns the command that stores a directory, with the CA certificate and password from r.
func (d *Directories) saveCommand(s *source, r *apitypes.DirectoryChange) (domain.Body, error) {
	b, err := json.Marshal(s)
	if err != nil {
		return nil, err
	}
	c := sourceKey.For(s.name).Command(string(b))
	if r.CA != nil {
		sourceKey.For(s.name+".ca").MustPut(c.Values, *r.CA)
	}
	if r.Password != nil {
		box, err := bindPassword.For(s.name).Seal(d.state, []byte(*r.Password))
		if err != nil {
			return nil, err
		}
		bindPassword.For(s.name).Put(c, box)
	}
	return c, nil
}

// create handles api.CreateDirectory at the master. It does not store a directory that cannot be read.
func (d *Directories) create(ctx context.Context, r apitypes.DirectoryChange) (apitypes.DirectoryReport, error) {
	s, err := d.changed(source{name: strings.ToLower(r.Name)}, &r)
	if err != nil {
		return apitypes.DirectoryReport{}, err
	}
	if s.name == "" { // DC=company,DC=com is "company"
		_, s.name, _ = strings.Cut(strings.ToLower(strings.Split(s.BaseDN, ",")[0]), "=")
	}
	if s.name = strings.TrimSpace(s.name); s.name == "" || len(s.name) > 40 || strings.Trim(s.name,
		"abcdefghijklmnopqrstuvwxyz0123456789-") != "" {
		return apitypes.DirectoryReport{},
			apitypes.Errorf(apitypes.Usage, "directory.name", "%q is not a valid directory name. Use only letters, digits and hyphens.", s.name).
				WithNext("Specify a name with --name.")
	}
	checkIsNew := func() error {
		if _, err := d.source(s.name); err == nil {
			return apitypes.Errorf(apitypes.Conflict, "directory.exists", "Directory %s already exists.", s.name).
				WithNext("To change it: posthouse directory set. To add another directory, use a different --name.")
		}
		return nil
	}
	if err := checkIsNew(); err != nil {
		return apitypes.DirectoryReport{}, err
	}
	if !slices.ContainsFunc(s.Homes, func(r directory.HomeRule) bool { return r.By == "" }) {
		s.Homes = append(s.Homes, directory.HomeRule{Office: placement.Default(d.state, d.h.Offices.Self()).String()})
	}
	server := ldapdir.Server{URL: s.URL}
	if r.CA != nil {
		server.Authority = []byte(*r.CA)
	}
	password := ""
	if r.Password != nil {
		password = *r.Password
	}
	out, err := d.compare(ctx, &s, server, password, apitypes.DirectorySync{DryRun: true, LinkExisting: r.LinkExisting})
	if err != nil || r.DryRun {
		return out, err
	}
	_, err = d.h.Company.Update(ctx, func() (domain.Body, error) {
		if err := checkIsNew(); err != nil {
			return nil, err
		}
		return d.saveCommand(&s, &r)
	})
	if err != nil {
		return out, err
	}
	return d.compare(ctx, &s, server, password, apitypes.DirectorySync{LinkExisting: r.LinkExisting})
}

// change handles api.ChangeDirectory.
func (d *Directories) change(ctx context.Context, r apitypes.DirectoryChange) (apitypes.Directory, error) {
	var s source
	_, err := d.h.Company.Update(ctx, func() (_ domain.Body, err error) {
		if s, err = d.source(r.Name); err == nil {
			s, err = d.changed(s, &r)
		}
		if err != nil {
			return nil, err
		}
		return d.saveCommand(&s, &r)
	})
	if err != nil {
		return apitypes.Directory{}, err
	}
	return d.show(&s), nil
}

// people returns the users who come from a directory.
func (d *Directories) people(name string) (out []*domain.User) {
	for _, u := range d.state.Users() {
		if of, ok := d.of(u); ok && of == name {
			out = append(out, u)
		}
	}
	return out
}

// deleting builds the confirmation for api.DeleteDirectory.
func (d *Directories) deleting(_ context.Context, name string) (apitypes.Confirmation, error) {
	if err := d.h.Company.CheckCanAdminister(); err != nil {
		return apitypes.Confirmation{}, err
	}
	s, err := d.source(name)
	if err != nil {
		return apitypes.Confirmation{}, err
	}
	who := d.people(s.name)
	return apitypes.Confirmf("%s from directory %s will be unable to sign in until you set a password for each in Posthouse. "+
		"Their mailboxes and groups will be kept and can then be edited in Posthouse.", apitypes.Pluralize(len(who), "user", "users"),
		s.name).
		WithAction("Delete directory %s", s.name).
		WithSuccess("Directory %s was deleted. Each of its users now needs a password, which you can set on the Users page.", s.name), nil
}

// delete handles api.DeleteDirectory. The directory's users remain, without a password.
func (d *Directories) delete(ctx context.Context, name string) error {
	s, err := d.source(name)
	if err != nil {
		return err
	}
	for _, u := range d.people(s.name) {
		if u.Verifier == nil {
			continue
		}
		// The user was created in Posthouse and linked later. The old password must not become valid again.
		if _, err := d.h.Company.Propose(ctx, &domain.SetPassword{User: u.ID}); err != nil {
			return err
		}
	}
	command := sourceKey.For(s.name).Removal()
	sourceKey.For(s.name + ".ca").Remove(command.Values)
	bindPassword.For(s.name).Remove(command)
	_, err = d.h.Company.Propose(ctx, command)
	d.endAlertsOfRemoved()
	return err
}
