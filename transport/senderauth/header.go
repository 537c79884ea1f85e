package senderauth

import (
	"net/mail"
	"regexp"
	"strings"

	"posthouse/mailstore/mime"
	"posthouse/mesh"
	"posthouse/transport"
	"posthouse/transport/dkim"
)

var addressLike = regexp.MustCompile(`([^\s<>()",;:@]*)@([\pL\pN._-]+)`)

// Header is what a message's header says about its author.
type Header struct {
	Authors []mesh.Address // from all From fields
	// Mentioned has the addresses in the text of a malformed From field, which a mail client may show as the author.
	// If there is no author, it also has those in Sender.
	Mentioned []mesh.Address
	// Named has the addresses inside the display names and local parts in From.
	Named     []mesh.Address
	HasListID bool
	// IsAmbiguous is set if there are several From fields or author domains, or if the header is too large to tell.
	IsAmbiguous bool

	message  *dkim.Message
	isSigned bool
	domain   string // of the author, or "" if there is none or if IsAmbiguous
}

// ReadHeader reads the header of a message up to the first empty line, because mail clients read past malformed lines too.
func ReadHeader(body transport.Body) (*Header, error) {
	m, ok, err := dkim.ReadMessage(body)
	if !ok {
		return &Header{IsAmbiguous: true}, err
	}

	fields := m.Values("from")
	h := &Header{message: m, isSigned: len(m.Values("dkim-signature")) > 0, IsAmbiguous: len(fields) > 1}
	for _, value := range fields {
		authors, isCut := mime.ParseAddresses([]byte(value), mime.MaxAddresses)
		h.IsAmbiguous = h.IsAmbiguous || isCut
		for _, a := range authors {
			h.Named = append(h.Named, AddressesIn(a.Name+" "+a.Mailbox)...)
			if domain := plainDomain(a.Host); domain != "" {
				h.IsAmbiguous = h.IsAmbiguous || h.domain != "" && h.domain != domain
				h.domain = domain
				h.Authors = append(h.Authors, mesh.Address{Local: a.Mailbox, Domain: domain})
			}
		}

		if strict, _ := mail.ParseAddressList(strings.ReplaceAll(value, "\r\n", "")); len(strict) == 0 || h.domain == "" {
			h.Mentioned = append(h.Mentioned, AddressesIn(mime.DecodeText([]byte(value)))...)
		}
	}

	if len(h.Authors) == 0 {
		for _, value := range m.Values("sender") {
			senders, _ := mime.ParseAddresses([]byte(value), mime.MaxAddresses)
			for _, a := range senders {
				h.Mentioned = append(h.Mentioned, AddressesIn(a.Mailbox+"@"+a.Host+" "+a.Name)...)
			}
		}
	}

	h.HasListID = len(m.Values("list-id")) > 0
	if h.IsAmbiguous {
		h.domain = ""
	}
	return h, nil
}

// AddressesIn returns whatever looks like an address in a text.
func AddressesIn(text string) (found []mesh.Address) {
	if !strings.Contains(text, "@") {
		return nil
	}
	for _, match := range addressLike.FindAllStringSubmatch(text, -1) {
		found = append(found, mesh.Address{Local: match[1], Domain: plainDomain(match[2])})
	}
	return found
}

// plainDomain returns a name in lower case, with A-labels and without trailing dots, or "" if it is not a domain name.
func plainDomain(name string) string {
	name = strings.TrimRight(mesh.DomainKey(name), ".")
	hasLabels := strings.IndexByte(name, '.') > 0 && !strings.Contains(name, "..")
	hasOtherCharacters := strings.Trim(name, "abcdefghijklmnopqrstuvwxyz0123456789_-.") != ""
	if len(name) > mesh.MaxDomainLen || !hasLabels || hasOtherCharacters {
		return ""
	}
	return name
}
