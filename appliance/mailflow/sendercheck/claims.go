package sendercheck

import (
	"io"
	stdmime "mime"
	"net/mail"
	"slices"
	"strings"

	"posthouse/mailstore/mime"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport"
	"posthouse/transport/dkim"
	"posthouse/transport/senderauth"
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
			if isCut || len(value) > mime.MaxValue || len(addresses) > mime.MaxAddresses {
				return []string{unreadable}, nil
			}
			for _, a := range list {
				addresses = append(addresses, a.Mailbox+"@"+a.Host)
			}
			addresses = append(addresses, strayAddresses(value)...)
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

// strayAddresses returns all addresses in the text of a malformed field, because mail clients differ in which one they show.
func strayAddresses(value string) (addresses []string) {
	acceptCharset := func(_ string, text io.Reader) (io.Reader, error) { return text, nil } // only the syntax matters
	parser := mail.AddressParser{WordDecoder: &stdmime.WordDecoder{CharsetReader: acceptCharset}}
	if _, err := parser.ParseList(strings.ReplaceAll(value, "\r\n", "")); err == nil {
		return nil
	}

	for _, a := range senderauth.AddressesIn(mime.DecodeText([]byte(value))) {
		local := strings.TrimLeft(a.Local, "'[") // punctuation before an address in a name
		if local != "" {
			addresses = append(addresses, local+"@"+a.Domain)
		}
	}
	return addresses
}

// isCompanyAddress reports whether the company's SPF record could make mail from an address pass DMARC (RFC 7489 section 3.1.2).
func (s *Service) isCompanyAddress(address string) bool {
	name := address[strings.LastIndexByte(address, '@')+1:]
	organization := dkim.Organization(strings.TrimRight(mesh.DomainKey(name), ".")) // IDNA maps other full stops to that
	isRelated := func(own string) bool { return dkim.Organization(mesh.DomainKey(own)) == organization }
	return slices.ContainsFunc(s.state.LocalDomains(), func(d *domain.Domain) bool { return slices.ContainsFunc(d.Names(), isRelated) })
}
