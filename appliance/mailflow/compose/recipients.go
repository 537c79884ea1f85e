package compose

import (
	"net/url"
	"strings"
	"unicode"
	"unicode/utf8"

	"posthouse/mesh"
)

// Recipient is one entry of an address field.
type Recipient struct {
	// Name is the display name. If Address is empty, it is the text that could not be parsed as an address.
	Name string
	// Address is the email address, or "" if the entry is invalid.
	Address string
}

// IsValid reports whether the entry has an address.
func (r Recipient) IsValid() bool { return r.Address != "" }

// String returns the entry in a form that ParseRecipients reads back unchanged.
func (r Recipient) String() string {
	name := r.Name
	if strings.ContainsAny(name, `,;:<>()[]"\`) || strings.Contains(name, "@") && (r.IsValid() || !isUnfinishedAddress(name)) ||
		strings.HasPrefix(name, "'") || strings.HasSuffix(name, "'") {
		name = `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(name) + `"`
	}
	switch {
	case !r.IsValid():
		return name
	case name != "":
		return name + " <" + r.Address + ">"
	case strings.ContainsAny(r.Address, `"[`) || strings.HasPrefix(r.Address, "'"):
		return "<" + r.Address + ">"
	}
	return r.Address
}

func isUnfinishedAddress(text string) bool { return !strings.Contains(text, " ") && !isAddress(text) }

func isAddress(text string) bool {
	_, err := mesh.ParseAddress(text)
	return err == nil
}

// FormatRecipients returns the text of an address field. A semicolon follows an invalid entry, so
// that it is not read as a part of the next name.
func FormatRecipients(list []Recipient) string {
	var b strings.Builder
	for i, r := range list {
		if i > 0 && list[i-1].IsValid() {
			b.WriteString(", ")
		} else if i > 0 {
			b.WriteString("; ")
		}
		b.WriteString(r.String())
	}
	return b.String()
}

// ParseRecipients splits what a user typed or pasted into an address field. It accepts:
//
//   - address lists and groups (RFC 5322 section 3.4)
//   - lists separated by semicolons, spaces or line breaks
//   - "Surname, Name <address>" without quotes
//   - rows of a spreadsheet
//   - mailto: URLs
//
// It never invents an address. Text that is neither an address nor its display name becomes an invalid entry.
// It drops only group names, remarks in parentheses and the extra cells of a spreadsheet row.
func ParseRecipients(text string) []Recipient {
	var list []Recipient
	var segment []token
	s := scanner{text: removeInvisible(text)}
	for {
		t, ok := s.next()
		if ok && t.kind != tokenBreak {
			segment = append(segment, t)
			continue
		}
		list, segment = append(list, parseSegment(segment)...), segment[:0]
		if !ok {
			return list
		}
	}
}

// removeInvisible removes the control and direction characters that come along with copied text,
// and turns all spaces and line ends into their ASCII forms.
func removeInvisible(text string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case r == '\t':
			return r
		case r == '\n', r == '\r', r == '\u2028', r == '\u2029':
			return '\n'
		case unicode.IsSpace(r):
			return ' '
		case unicode.IsControl(r), unicode.Is(unicode.Bidi_Control, r), r == '\u200b', r == '\ufeff':
			return -1
		}
		return r
	}, text)
}

type tokenKind int

const (
	tokenWord    tokenKind = iota
	tokenQuoted            // "text"
	tokenComment           // (text)
	tokenAngle             // <text>, [mailto:text] or mailto:text
	tokenLabel             // the colon after a group name
	tokenComma
	tokenTab
	tokenBreak // a semicolon or a line end
)

type token struct {
	kind tokenKind
	text string // without delimiters
}

// scanner splits an address field into tokens, in linear time.
type scanner struct {
	text string
	pos  int
	// unclosedUntil is the end of a line that is known to have no further closing quote.
	unclosedUntil int
	queued        []token
}

func (s *scanner) next() (token, bool) {
	if len(s.queued) > 0 {
		t := s.queued[0]
		s.queued = s.queued[1:]
		return t, true
	}
	for s.pos < len(s.text) && s.text[s.pos] == ' ' {
		s.pos++
	}
	if s.pos == len(s.text) {
		return token{}, false
	}
	start, rest := s.pos, s.text[s.pos:]
	if i := strings.IndexByte(":,\t;\n", rest[0]); i >= 0 {
		s.pos++
		return token{kind: min(tokenLabel+tokenKind(i), tokenBreak)}, true
	}
	switch {
	case rest[0] == '"':
		if text, ok := s.quoted(); ok && !strings.HasPrefix(s.text[s.pos:], "@") {
			return token{tokenQuoted, text}, true
		}
	case rest[0] == '<':
		if text, ok := s.enclosed('>'); ok {
			return token{tokenAngle, trimMailto(strings.TrimSpace(text))}, true
		}
	case rest[0] == '(':
		if text, ok := s.enclosed(')'); ok {
			return token{tokenComment, text}, true
		}
	case rest[0] == '[' && hasMailto(rest[1:]):
		if text, ok := s.enclosed(']'); ok {
			return token{tokenAngle, trimMailto(text)}, true
		}
	case hasMailto(rest):
		s.mailto()
		return s.next()
	}
	s.pos = max(s.pos, start+1)
	for ; s.pos < len(s.text) && !strings.ContainsRune(" \t\n,;:<(", rune(s.text[s.pos])); s.pos++ {
		if s.text[s.pos] == '[' && s.text[s.pos-1] == '@' { // an address literal may contain colons
			if _, ok := s.enclosed(']'); ok {
				break
			}
		}
	}
	return token{tokenWord, s.text[start:s.pos]}, true
}

// quoted reads a quoted string, if it ends in the same line.
func (s *scanner) quoted() (string, bool) {
	if s.pos < s.unclosedUntil {
		return "", false
	}
	var b strings.Builder
	i := s.pos + 1
	for ; i < len(s.text) && s.text[i] != '\n'; i++ {
		if s.text[i] == '"' {
			s.pos = i + 1
			return b.String(), true
		}
		if s.text[i] == '\\' && i+1 < len(s.text) && s.text[i+1] != '\n' {
			i++
		}
		b.WriteByte(s.text[i])
	}
	s.unclosedUntil = i
	return "", false
}

// enclosed reads up to a closing bracket, unless the line ends or the opening one is repeated first.
func (s *scanner) enclosed(closing byte) (string, bool) {
	rest := s.text[s.pos+1:]
	i := strings.IndexAny(rest, string([]byte{closing, s.text[s.pos], '\n'}))
	if i < 0 || rest[i] != closing {
		return "", false
	}
	s.pos += i + 2
	return rest[:i], true
}

// mailto queues the addresses of a mailto: URL (RFC 6068). Recipients in its query may be meant for
// another field, so such a query becomes an invalid entry.
func (s *scanner) mailto() {
	link := s.text[s.pos:]
	if end := strings.IndexAny(link, " \t\n;"); end >= 0 {
		link = link[:end]
	}
	s.pos += len(link)
	path, query, _ := strings.Cut(link, "?")
	for address := range strings.SplitSeq(path, ",") {
		if address = trimMailto(mailtoScheme + strings.TrimPrefix(address, path[:len(mailtoScheme)])); address != "" {
			s.queued = append(s.queued, token{tokenAngle, address})
		}
		s.queued = append(s.queued, token{kind: tokenComma})
	}
	if fields, _ := url.ParseQuery(strings.ToLower(query)); fields.Has("to") || fields.Has("cc") || fields.Has("bcc") {
		s.queued = append(s.queued, token{tokenQuoted, query}, token{kind: tokenBreak})
	}
}

const mailtoScheme = "mailto:"

func hasMailto(text string) bool {
	return len(text) >= len(mailtoScheme) && strings.EqualFold(text[:len(mailtoScheme)], mailtoScheme)
}

func trimMailto(text string) string {
	if !hasMailto(text) {
		return text
	}
	text, _, _ = strings.Cut(text[len(mailtoScheme):], "?")
	if decoded, err := url.PathUnescape(text); err == nil {
		return removeInvisible(decoded)
	}
	return text
}

// entry is a recipient with what the parser knows of its surroundings.
type entry struct {
	Recipient
	isQuoted bool // the name was a quoted string, so it is complete
	isBare   bool // the address had no angle brackets
	// cell and column count the commas and tabs before the entry.
	cell, column int
}

// parseSegment parses the tokens between two semicolons or line ends.
func parseSegment(tokens []token) []Recipient {
	var p segmentParser
	for i, t := range tokens {
		p.add(t, tokens[i+1:])
	}
	p.endPhrase()
	if len(p.entries) == 0 && p.label != "" && !isUndisclosed(p.label) {
		return []Recipient{{Name: p.label}} // an empty group
	}
	entries := joinNames(p.entries)
	if p.column > 0 {
		entries = joinRow(entries)
	}
	var list []Recipient
	for _, e := range entries {
		if e.Name == e.Address {
			e.Name = ""
		}
		list = append(list, e.Recipient)
	}
	return list
}

func isUndisclosed(group string) bool {
	return strings.HasPrefix(strings.ToLower(group), "undisclosed")
}

type segmentParser struct {
	entries      []entry
	phrase       []string // the words since the last entry
	isQuoted     bool     // the phrase contains a quoted string
	label        string
	cell, column int
}

func (p *segmentParser) add(t token, rest []token) {
	switch t.kind {
	case tokenComma:
		p.endPhrase()
		p.cell++
	case tokenTab:
		p.endPhrase()
		p.column++
	case tokenLabel:
		// A pasted "Bcc:" line must not join the visible recipients unnoticed.
		if name := cleanName(p.phrase); strings.EqualFold(name, "bcc") || strings.Contains(name, "@") {
			p.endPhrase()
		} else {
			p.label, p.phrase, p.isQuoted = name, nil, false
		}
	case tokenQuoted:
		p.phrase, p.isQuoted = append(p.phrase, t.text), true
	case tokenAngle:
		p.addAngle(t.text)
	case tokenComment:
		last := len(p.entries) - 1
		switch text := trimMailto(strings.TrimSpace(t.text)); {
		case isAddress(text) && (len(rest) == 0 || rest[0].kind != tokenAngle):
			p.addAngle(text)
		case len(p.phrase) == 0 && last >= 0 && p.entries[last].Name == "" && p.entries[last].cell == p.cell:
			p.entries[last].Name = cleanName([]string{text})
		case len(p.phrase) == 0 && last >= 0 && p.entries[last].IsValid() && p.entries[last].cell == p.cell && !strings.Contains(text, "@"):
			// a remark after a complete recipient
		default:
			p.phrase = append(p.phrase, "("+t.text+")")
		}
	case tokenWord:
		p.addWord(t.text, rest)
	}
}

func (p *segmentParser) addWord(word string, rest []token) {
	address := trimApostrophes(word)
	switch {
	case !strings.Contains(word, "@"), len(rest) > 0 && rest[0].kind == tokenAngle && strings.EqualFold(address, rest[0].text):
		p.phrase = append(p.phrase, word)
	case !isAddress(address):
		p.phrase = append(p.phrase, word)
		p.endPhrase()
	default:
		// "Jan Novák jan@example.net" is one recipient, but "david jan@example.net" may mean two.
		if name := cleanName(p.phrase); !p.isQuoted && (isLowercase(name) || strings.Contains(name, "@")) {
			p.endPhrase()
		}
		p.addEntry(address, true)
	}
}

func (p *segmentParser) addAngle(address string) {
	if !isAddress(address) || strings.ContainsAny(address, "<>\t") {
		p.phrase = append(p.phrase, "<"+address+">")
		p.endPhrase()
		return
	}
	p.addEntry(address, false)
}

// endPhrase turns the pending words into an invalid entry.
func (p *segmentParser) endPhrase() { p.addEntry("", false) }

func (p *segmentParser) addEntry(address string, isBare bool) {
	name := cleanName(p.phrase)
	if !p.isQuoted {
		name = cleanName([]string{trimApostrophes(name)})
	}
	if strings.ContainsAny(address, "<>\t") { // legal between quotes, but it could not be read back
		name, address = cleanName([]string{name, address}), ""
	}
	if name != "" || address != "" {
		p.entries = append(p.entries, entry{Recipient{name, address}, p.isQuoted, isBare, p.cell, p.column})
	}
	p.phrase, p.isQuoted = nil, false
}

func cleanName(words []string) string {
	return strings.Join(strings.Fields(removeInvisible(strings.Join(words, " "))), " ")
}

// trimApostrophes removes the single quotes that Outlook puts around names and addresses.
func trimApostrophes(text string) string {
	if len(text) > 2 && text[0] == '\'' && text[len(text)-1] == '\'' {
		return text[1 : len(text)-1]
	}
	return text
}

func isLowercase(text string) bool {
	return strings.ContainsFunc(text, unicode.IsLower) && !strings.ContainsFunc(text, unicode.IsUpper)
}

// maxNamePieces allows for "Surname, Name, title, title".
const maxNamePieces = 4

// joinNames joins the pieces of unquoted names that contain commas, such as "David, Peter <address>".
func joinNames(entries []entry) []entry {
	var out []entry
	for _, e := range entries {
		piece, hasSurname := e.Name, false
		for n := 1; e.IsValid() && !e.isBare && !e.isQuoted && piece != "" && !hasSurname && n < maxNamePieces && len(out) > 0; n++ {
			before := out[len(out)-1]
			if before.IsValid() || before.isQuoted || before.column != e.column || before.cell != e.cell-n ||
				!isOneName(before.Name, piece) {
				break
			}
			hasSurname = !isTitle(piece)
			piece, e.Name, out = before.Name, before.Name+", "+e.Name, out[:len(out)-1]
		}
		out = append(out, e)
	}
	return out
}

// isOneName reports whether the pieces before and after a comma are more likely one person than two.
func isOneName(before, after string) bool {
	if strings.ContainsAny(before+after, "@<>") || isLowercase(before) && !isLowercase(after) {
		return false
	}
	return isTitle(after) || countNames(before) < 2 || countNames(after) < 2
}

// isTitle reports whether text is like "Ph.D." or "MBA".
func isTitle(text string) bool {
	return !strings.Contains(text, " ") && (strings.Contains(text, ".") || len(text) <= 4 && strings.ToUpper(text) == text)
}

// countNames counts the capitalized words, without titles, initials and remarks in parentheses.
func countNames(text string) (n int) {
	text, _, _ = strings.Cut(text, "(")
	for word := range strings.FieldsSeq(text) {
		if first, _ := utf8.DecodeRuneInString(word); unicode.IsUpper(first) && !strings.Contains(word, ".") {
			n++
		}
	}
	return n
}

// joinRow turns the cells of a spreadsheet row into recipients. The cells before an address, or else
// the one after it, are its name. Cells that look like a mistyped address remain as invalid entries.
func joinRow(cells []entry) []entry {
	var out []entry
	var names []string
	for _, c := range cells {
		switch {
		case !c.IsValid() && !strings.Contains(c.Name, "@"):
			names = append(names, c.Name)
			continue
		case c.IsValid():
			c.Name = cleanName(append(names, c.Name))
		}
		out, names = append(out, c), nil
	}
	if len(out) == 0 && len(names) > 0 {
		return []entry{{Recipient: Recipient{Name: cleanName(names)}}}
	}
	if last := len(out) - 1; len(names) > 0 && out[last].IsValid() && out[last].Name == "" {
		out[last].Name = names[0]
	}
	return out
}
