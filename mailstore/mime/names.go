package mime

import (
	"cmp"
	"slices"
	"strings"
)

// The parser takes words without a domain for an address in MissingDomain, which is what IMAP's ENVELOPE needs. Stored
// structures, and the digests by which imports recognize messages, depend on that. The functions here present such words as names.

// Email returns the address as text, or "" if a is a name alone or belongs to a group's syntax.
func (a Address) Email() string {
	if a.Host == "" || a.Host == MissingDomain {
		return ""
	}
	return a.Mailbox + "@" + a.Host
}

// Label returns the name, or the address if there is no name.
func (a Address) Label() string { return cmp.Or(a.Name, a.Email(), a.Mailbox) }

// Text returns "name <address>", or the one of them that a has. It is for display, and quotes nothing.
func (a Address) Text() string {
	if a.Name == "" || a.Email() == "" {
		return a.Label()
	}
	return a.Name + " <" + a.Email() + ">"
}

// SplitAddress is the inverse of Mailbox + "@" + Host, the form in which records such as the message trace store a sender.
func SplitAddress(name, address string) Address {
	at := strings.LastIndexByte(address, '@')
	if at < 0 {
		return Address{Name: name, Mailbox: address}
	}

	a := Address{Name: name, Mailbox: address[:at], Host: address[at+1:]}
	if strings.EqualFold(a.Host, MissingDomain) {
		a.Host = MissingDomain
	}
	return a
}

// QuoteName returns a stored sender as users read and enter it: a name without an address is in quotes. UnquoteName reverses it.
func QuoteName(address string) string {
	a := SplitAddress("", address)
	if !a.lacksDomain() || strings.Contains(a.Mailbox, "@") {
		return address
	}
	return `"` + a.Mailbox + `"`
}

// UnquoteName returns the stored form of a name in quotes, and any other text unchanged.
func UnquoteName(text string) string {
	name, hasStart := strings.CutPrefix(text, `"`)
	name, hasEnd := strings.CutSuffix(name, `"`)
	if !hasStart || !hasEnd || strings.Contains(name, "@") {
		return text
	}
	return name + "@" + MissingDomain
}

func (a Address) isBareWords() bool { return a.Host == MissingDomain && a.Name == "" }

func (a Address) lacksDomain() bool { return a.Host == MissingDomain }

// JoinNames repairs the names in a From, Sender or Reply-To field that an unquoted comma has split, as in
// "Example, Inc. <info@example.net>". It does not modify list.
func JoinNames(list []Address) []Address {
	return joinNames(list, func(_, next Address) bool { return next.Host != "" })
}

// isSurname reports whether words in a list of recipients begin the next name. They could also be a recipient of their own.
func isSurname(words, next Address) bool {
	return next.Name != "" && next.Email() != "" && !strings.Contains(words.Mailbox, " ")
}

func joinNames(list []Address, belongsToNext func(words, next Address) bool) []Address {
	if !slices.ContainsFunc(list, Address.isBareWords) {
		return list
	}

	var joined []Address
	var words []string
	for i, a := range list {
		if a.isBareWords() && i+1 < len(list) && belongsToNext(a, list[i+1]) {
			words = append(words, a.Mailbox)
			continue
		}

		if len(words) > 0 {
			if a.Name != "" || a.lacksDomain() {
				words = append(words, a.Label())
			}
			a.Name = strings.Join(words, ", ")
			words = nil
		}
		joined = append(joined, a)
	}
	return joined
}

// Author returns the first entry of From that has an address, with its whole name. Failing that, it returns the first entry, if any.
func (e *Envelope) Author() Address {
	from := JoinNames(e.From)
	if len(from) == 0 {
		return Address{}
	}
	i := slices.IndexFunc(from, func(a Address) bool { return a.Email() != "" })
	return from[max(i, 0)]
}

// ForDisplay returns the envelope with whole names and without MissingDomain. A name without an address is in both Name and
// Mailbox of an entry without a Host, so code that displays the name of a group also displays it.
func (e Envelope) ForDisplay() Envelope {
	for _, field := range []*[]Address{&e.From, &e.Sender, &e.ReplyTo} {
		*field = withoutPlaceholders(JoinNames(*field))
	}
	for _, field := range []*[]Address{&e.To, &e.Cc, &e.Bcc} {
		*field = withoutPlaceholders(joinNames(*field, isSurname))
	}
	return e
}

func withoutPlaceholders(list []Address) []Address {
	if !slices.ContainsFunc(list, Address.lacksDomain) {
		return list
	}

	list = slices.Clone(list)
	for i, a := range list {
		if a.lacksDomain() {
			list[i] = Address{Name: a.Label(), Mailbox: a.Label()}
		}
	}
	return list
}
