// Package footers stores a footer for each mail domain, fills in the sender's details, and adds it to
// outgoing mail at the gateway. transport/footer changes the message; its DESIGN.md covers both packages.
package footers

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/part"
	"posthouse/appliance/users/accounts"
	"posthouse/mailstore/mime"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport"
	"posthouse/transport/footer"
)

// Service manages the footer of each mail domain and adds it to outgoing mail. It has no state of its
// own and is safe for concurrent use.
type Service struct {
	h     part.Host
	state *domain.Machine
}

// New returns a Service that stores footers in the company's settings.
func New(h part.Host) *Service { return &Service{h: h, state: h.Company.State()} }

// Part returns the operations to register with the node.
func (s *Service) Part() part.Part {
	return part.Part{Name: "footers", Ops: []api.Route{api.PreviewFooter.Handle(s.Preview), api.SetFooter.Handle(s.Set),
		api.RemoveFooter.HandleWithConfirmation(s.confirmRemoval, api.NoResult(s.Remove))}}
}

// Edit returns an outgoing message with the footer of its author's domain added, or nil if the
// message is sent unchanged. leg is the message's delivery to one destination. Edit implements
// smtpout.Deps.Edit.
func (s *Service) Edit(leg *transport.Leg) (transport.Body, error) {
	if !s.isEligible(leg) || len(Declared.Values(s.state)) == 0 {
		return nil, nil
	}
	from, err := author(leg.Body)
	if err != nil {
		return nil, err
	}
	d, ok := s.state.LocalDomain(from.Host)
	if !ok {
		return nil, nil
	}
	f := render(keyOf(d.ID).Get(s.state), s.detailsOf(mesh.Address{Local: from.Mailbox, Domain: from.Host}, from.Name))
	if f.Text == "" {
		return nil, nil
	}
	body, exemption, err := footer.Add(leg.Body, f)
	if exemption == footer.Malformed {
		s.h.Log.Warn("sending a malformed message without its footer", "msg_id", leg.Envelope.ID)
	}
	if err != nil || exemption != "" {
		return nil, err
	}
	return body, nil
}

// isEligible reports whether a user or device wrote the message, and it is leaving the company. A leg for
// one of the company's domains goes to colleagues on the old server.
func (s *Service) isEligible(leg *transport.Leg) bool {
	env := &leg.Envelope
	isOurs := env.Origin == transport.OriginSubmission || env.Origin == transport.OriginDevice
	isAutomatic, isForwarded := env.From == "", !env.Original.IsZero()
	return isOurs && !isAutomatic && !isForwarded && env.List == "" && !s.state.IsLocalDomain(leg.Dest.Domain)
}

// author returns the first address of the From field, or the zero value.
func author(body transport.Body) (mime.Address, error) {
	r, err := body.Open()
	if err != nil {
		return mime.Address{}, fmt.Errorf("open message: %w", err)
	}
	defer r.Close()
	header, err := mime.ReadEnvelope(r, body.Size())
	if err != nil {
		return mime.Address{}, fmt.Errorf("read header: %w", err)
	}
	if i := slices.IndexFunc(header.From, func(a mime.Address) bool { return a.Host != "" }); i >= 0 {
		return header.From[i], nil
	}
	return mime.Address{}, nil
}

// detailsOf describes the owner of an address, and never the user who sends as it: recipients do not learn
// who wrote for a shared mailbox or a colleague. displayName is used if the company knows no name.
func (s *Service) detailsOf(a mesh.Address, displayName string) details {
	d := details{"{email}": a.String()}
	if g, ok := s.state.GroupAt(a.String()); ok {
		d["{name}"] = g.Name
	} else if r := s.state.Resolve(a); r.Kind == domain.Inside && !r.Expanded {
		if u, ok := s.state.User(r.Recipients[0].User); ok {
			d["{name}"], d["{title}"] = u.Name, accounts.JobTitleAttribute.Of(u)
			d["{phone}"], d["{mobile}"] = accounts.PhoneAttribute.Of(u), accounts.MobileAttribute.Of(u)
		}
	}
	d["{name}"] = cmp.Or(d["{name}"], displayName)
	for placeholder, value := range d {
		d[placeholder] = strings.Join(strings.Fields(value), " ")
	}
	return d
}
