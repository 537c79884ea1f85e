// Package textsearch matches what an administrator types into a search against the fields of a record. A whole address,
// such as anna@company.com, matches only that address, ignoring case. Any other term, such as anna@ or @company.com,
// also matches inside words. The package knows nothing about aliases, and does not suit completion while a user types.
package textsearch

import (
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"posthouse/mesh"
)

// Query is a set of terms that must all occur. The zero value matches everything.
type Query struct {
	addresses []string // in lowercase; not folded, because an accent makes another address
	parts     []string // folded
	fold      func(string) string
}

// Words returns a query with one term for each word of text. fold normalizes the terms that are not whole addresses,
// and the fields that they are compared with.
func Words(text string, fold func(string) string) Query {
	return newQuery(strings.Fields(text), fold)
}

// Phrase is like Words, but text is a single term.
func Phrase(text string, fold func(string) string) Query {
	return newQuery([]string{text}, fold)
}

func newQuery(terms []string, fold func(string) string) Query {
	q := Query{fold: fold}
	for _, term := range terms {
		if address := unwrap(term); isWholeAddress(address) {
			q.addresses = append(q.addresses, strings.ToLower(address))
		} else if term != "" {
			q.parts = append(q.parts, fold(term))
		}
	}
	return q
}

// unwrap removes what surrounds an address that was copied from a header, a link or Posthouse's output.
func unwrap(term string) string {
	term = strings.Trim(strings.TrimSpace(term), "<>‹›,;")
	if strings.HasSuffix(term, `"`) { // otherwise only the local part is quoted
		term = strings.Trim(term, `"`)
	}
	return strings.TrimPrefix(term, "mailto:")
}

// isWholeAddress treats a domain without a dot as unfinished.
func isWholeAddress(text string) bool {
	a, err := mesh.ParseAddress(text)
	return err == nil && strings.ContainsAny(a.Domain, ".[")
}

// Terms returns the normalized terms.
func (q Query) Terms() []string { return slices.Concat(q.addresses, q.parts) }

// IsEmpty reports whether q has no terms.
func (q Query) IsEmpty() bool { return len(q.addresses)+len(q.parts) == 0 }

// Addresses returns the query for only the whole addresses of q.
func (q Query) Addresses() Query { return Query{addresses: q.addresses} }

// Matches reports whether each term occurs in one of the fields. A field is an address, or text that may mention some.
func (q Query) Matches(fields ...string) bool { return q.Missing(fields...).IsEmpty() }

// Missing returns the query for the terms that occur in none of the fields.
func (q Query) Missing(fields ...string) Query {
	missing := Query{fold: q.fold}
	for _, address := range q.addresses {
		if !slices.ContainsFunc(fields, func(field string) bool { return hasAddress(field, address) }) {
			missing.addresses = append(missing.addresses, address)
		}
	}
	if len(q.parts) == 0 {
		return missing
	}

	text := q.fold(strings.Join(fields, "\n"))
	for _, part := range q.parts {
		if !strings.Contains(text, part) {
			missing.parts = append(missing.parts, part)
		}
	}
	return missing
}

// bounceTag matches the signature that some servers put before their users' envelope senders (BATV).
var bounceTag = regexp.MustCompile(`^(prvs|msprvs1|btv1)=+[^=@]+=+`)

func hasAddress(field, address string) bool {
	field = strings.ToLower(field)
	if !strings.Contains(field, address) {
		return false
	}

	if bare := strings.Trim(field, "<>"); isWholeAddress(bare) {
		return bare == address || bounceTag.ReplaceAllString(bare, "") == address
	}
	return mentions(field, address)
}

// mentions reports whether text contains address other than as part of a longer one.
func mentions(text, address string) bool {
	for end := 0; ; {
		i := strings.Index(text[end:], address)
		if i < 0 {
			return false
		}

		start := end + i
		end = start + len(address)
		if !extendsLocalPart(text[:start]) && !extendsDomain(text[end:]) {
			return true
		}
	}
}

// extendsLocalPart ignores characters such as "=" and "/". A local part may have them, but in text they are separators.
func extendsLocalPart(before string) bool {
	last, _ := utf8.DecodeLastRuneInString(strings.TrimRight(before, "._-+'&"))
	return isWordRune(last) && !strings.HasSuffix(before, "..")
}

func extendsDomain(after string) bool {
	next, _ := utf8.DecodeRuneInString(strings.TrimLeft(after, ".-"))
	return isWordRune(next) && !strings.HasPrefix(after, "..")
}

// isWordRune excludes scripts without case, because several of them put no space around an address.
func isWordRune(r rune) bool { return unicode.In(r, unicode.Lower, unicode.Digit, unicode.Mark) }
