package imapd

import (
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/emersion/go-imap/v2"

	"posthouse/mailstore"
)

var systemFlags = [...]mailstore.Flag{mailstore.Answered, mailstore.Flagged, mailstore.Deleted, mailstore.Seen, mailstore.Draft}

// registeredKeywords are stored in this spelling, because a folder shows all clients the first one that it saw.
var registeredKeywords = [...]imap.Flag{
	imap.FlagForwarded, imap.FlagMDNSent, imap.FlagJunk, imap.FlagNotJunk, imap.FlagPhishing, imap.FlagImportant,
}

func isSystemFlag(f mailstore.Flag) bool { return len(f) > 0 && f[0] == '\\' }

// addFlag reads a flag and appends it to flags. It ignores system flags that we do not store:
// `\Recent`, which no client can set (RFC 3501 section 2.3.2), and those of other servers, such as
// `\Indexed`, which migration tools send along with a message.
func (p *parser) addFlag(flags []mailstore.Flag) []mailstore.Flag {
	isSystem := p.accept('\\')
	name := p.atom()
	switch {
	case isSystem:
		for _, f := range systemFlags {
			if strings.EqualFold(name, string(f[1:])) {
				return append(flags, f)
			}
		}
	case len(name) > mailstore.MaxKeyword:
		p.refuse(no(imap.ResponseCodeLimit, overLimit("Keyword too long", mailstore.MaxKeyword, "bytes")))
	case !utf8.ValidString(name):
		p.refuse(bad("A keyword must be valid UTF-8"))
	case hasC1Byte(name):
		p.refuse(bad("This keyword contains a character that is not allowed; use ASCII"))
	default:
		for _, f := range registeredKeywords {
			if strings.EqualFold(name, string(f)) {
				name = string(f)
			}
		}
		return append(flags, mailstore.Flag(name))
	}
	return flags
}

// hasC1Byte reports whether a keyword has a byte from 0x80 to 0x9f. These are not valid in an atom (RFC 9051
// section 9), and parsers such as that of go-imap reject them as control characters.
func hasC1Byte(keyword string) bool {
	return slices.ContainsFunc([]byte(keyword), func(c byte) bool { return 0x80 <= c && c <= 0x9f })
}

// flagList reads flags in parentheses.
func (p *parser) flagList() (flags []mailstore.Flag) {
	p.list(func() { flags = p.addFlag(flags) })
	return flags
}

// appendFlags appends flags in parentheses. It leaves out keywords that are not atoms, which only
// other protocols can set.
func appendFlags(b []byte, flags []mailstore.Flag) []byte {
	b = append(b, '(')
	start := len(b)
	for _, f := range flags {
		if !isSystemFlag(f) && !isAtom(string(f)) {
			continue
		}
		if len(b) > start {
			b = append(b, ' ')
		}
		b = append(b, f...)
	}
	return append(b, ')')
}
