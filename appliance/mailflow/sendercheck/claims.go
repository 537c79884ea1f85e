package sendercheck

import (
	"slices"
	"strings"

	"posthouse/mailstore/mime"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport"
	"posthouse/transport/dkim"
)

// unreadable is the claim of a header in which a recipient might find any author. No office has a right to it.
const unreadable = "(unreadable header)"

// senderFields name who has written or sent a message (RFC 5322 sections 3.6.2 and 3.6.6).
var senderFields = []string{"from", "sender", "resent-from", "resent-sender"}

// readClaims returns the company addresses that a message names as its senders, sorted and in lower case. It reads the header as
// the signer does, which includes all that the webmail takes for the header.
func (s *Service) readClaims(env *transport.Envelope, body transport.Body) ([]string, error) {
	m, isComplete, err := dkim.ReadMessage(body)
	if !isComplete || m.HasBareCR() {
		return []string{unreadable}, err
	}

	addresses := []string{env.From, env.List}
	for _, name := range senderFields {
		for _, value := range m.Values(name) {
			list, isCut := mime.ParseAddresses([]byte(value), mime.MaxAddresses)
			if isCut || len(addresses) > mime.MaxAddresses {
				return []string{unreadable}, nil
			}
			for _, a := range list {
				addresses = append(addresses, a.Mailbox+"@"+a.Host)
			}
		}
	}

	var claims []string
	for _, address := range addresses {
		if s.isCompanyAddress(address) {
			claims = append(claims, strings.ToLower(address))
		}
	}
	slices.Sort(claims)
	return slices.Compact(claims), nil
}

// isCompanyAddress reports whether the company's SPF record could make mail from an address pass DMARC (RFC 7489 section 3.1.2).
func (s *Service) isCompanyAddress(address string) bool {
	name := address[strings.LastIndexByte(address, '@')+1:]
	organization := dkim.Organization(mesh.DomainKey(name))
	isRelated := func(own string) bool { return dkim.Organization(mesh.DomainKey(own)) == organization }
	return slices.ContainsFunc(s.state.LocalDomains(), func(d *domain.Domain) bool { return slices.ContainsFunc(d.Names(), isRelated) })
}
