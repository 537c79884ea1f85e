package footers

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"posthouse/appliance/core/apitypes"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// Preview implements api.PreviewFooter: it returns a domain's footer, or a draft of one, filled in
// with a sender's details.
func (s *Service) Preview(_ context.Context, q apitypes.FooterQuery) (apitypes.Footer, error) {
	d, err := s.findDomain(q.Domain)
	if err != nil {
		return apitypes.Footer{}, err
	}
	out := apitypes.Footer{Domain: d.Name, Template: keyOf(d.ID).Get(s.state)}
	out.IsSet = out.Template != apitypes.FooterTemplate{}
	if q.Draft != nil {
		if out.Template, err = validate(*q.Draft); err != nil {
			return apitypes.Footer{}, err
		}
	}
	sender, err := s.previewSender(d, q.Sender)
	if err != nil {
		return apitypes.Footer{}, err
	}
	f := render(out.Template, sender)
	out.Sender, out.Text, out.HTML = sender["{email}"], f.Text, f.HTML
	return out, nil
}

// previewSender returns the details of an address or, without one, of the domain's user who has the most.
func (s *Service) previewSender(d *domain.Domain, address string) (details, error) {
	isInDomain := func(a mesh.Address) bool {
		of, ok := s.state.LocalDomain(a.Domain)
		return ok && of.ID == d.ID
	}
	if address != "" {
		if !strings.Contains(address, "@") {
			address += "@" + d.Name
		}
		a, err := mesh.ParseAddress(address)
		if err != nil || !isInDomain(a) || s.state.Resolve(a).Kind != domain.Inside {
			return nil, apitypes.Errorf(apitypes.NotFound, "footer.sender", "The address %s does not exist in %s.", address, d.Name)
		}
		return s.detailsOf(a, ""), nil
	}
	best, mostValues := details{"{email}": "postmaster@" + d.Name}, 0
	for _, u := range s.state.Users() {
		if a, err := mesh.ParseAddress(u.Address); err == nil && isInDomain(a) {
			sender := s.detailsOf(a, "")
			if maps.DeleteFunc(sender, func(_, value string) bool { return value == "" }); len(sender) > mostValues {
				best, mostValues = sender, len(sender)
			}
		}
	}
	return best, nil
}

// Set implements api.SetFooter: it validates and stores a domain's footer, and returns its preview.
func (s *Service) Set(ctx context.Context, c apitypes.FooterChange) (apitypes.Footer, error) {
	d, err := s.findDomain(c.Domain)
	if err != nil {
		return apitypes.Footer{}, err
	}
	template, err := validate(c.Template)
	if err != nil {
		return apitypes.Footer{}, err
	}
	changes := map[string]string{}
	for id := range footerKey.All(s.state) { // earlier releases have left the footers of deleted domains
		isOwner := func(d *domain.Domain) bool { return d.ID.String() == id }
		if !slices.ContainsFunc(s.state.LocalDomains(), isOwner) {
			footerKey.For(id).Remove(changes)
		}
	}
	if err := cmp.Or(keyOf(d.ID).Put(changes, template), checkSpace(s.state, changes)); err != nil {
		return apitypes.Footer{}, err
	}
	if _, err := s.h.Company.Propose(ctx, &domain.SetSettings{Values: changes}); err != nil {
		return apitypes.Footer{}, err
	}
	return s.Preview(ctx, apitypes.FooterQuery{Domain: d.Name})
}

// Remove implements api.RemoveFooter: it deletes the footer of the named domain.
func (s *Service) Remove(ctx context.Context, name string) error {
	d, err := s.findDomain(name)
	if err == nil {
		err = keyOf(d.ID).Set(ctx, s.h.Company, apitypes.FooterTemplate{})
	}
	return err
}

func (s *Service) confirmRemoval(_ context.Context, name string) (apitypes.Confirmation, error) {
	d, err := s.findDomain(name)
	if err != nil || !IsSet(s.state, d.ID) {
		return apitypes.Confirmation{}, err
	}
	return apitypes.Confirmf("Mail from %s will no longer get a footer. The footer's text will be deleted.", d.Name).
		WithAction("Remove the footer").WithSuccess("Mail from %s has no footer.", d.Name), nil
}

func (s *Service) findDomain(name string) (*domain.Domain, error) {
	if d, ok := s.state.LocalDomain(name); ok {
		return d, nil
	}
	return nil, apitypes.Errorf(apitypes.NotFound, "domain.unknown", "%s is not one of the company's mail domains.", name)
}
