package card

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"fmt"
	"iter"
	"slices"
	"strings"

	"posthouse/appliance/core/charset"
	"posthouse/appliance/core/table"
	"posthouse/freebusy/ical"
)

const (
	beginCard = "BEGIN:VCARD"
	endCard   = "END:VCARD"
	// sniffBytes is how far into a file the first vCard may begin.
	sniffBytes = 16 << 10
	// guessBytes bounds the text from which an encoding is guessed.
	guessBytes = 256 << 10
)

// isVCardFile reports whether a file begins with a vCard, possibly after some plain text. After a
// quotation mark, the vCard is more likely a note in a table.
func isVCardFile(data []byte) bool {
	start, _ := charset.Convert(data[:min(len(data), sniffBytes)], charset.DetectUTF16(data), 3*sniffBytes)
	before, _, found := strings.Cut(strings.ToUpper(start), beginCard)
	return found && !strings.Contains(before, `"`) && !bytes.HasPrefix(data, []byte("PK\x03\x04"))
}

// rawCard is the undecoded text between BEGIN:VCARD and END:VCARD. It cannot be decoded as a whole,
// because each property may declare its own encoding.
type rawCard struct {
	line int
	body string
}

func openVCards(data []byte, o Options) (*File, error) {
	cards, err := splitCards(data)
	if err != nil {
		return nil, err
	}
	f := &File{GuessedEncoding: guessEncoding(cards, o.Encoding)}
	fallback := f.GuessedEncoding
	f.Entries = func(yield func(Entry) bool) {
		for _, raw := range cards {
			entry := raw.parse(fallback)
			if entry.Err == nil && entry.Card.isEmpty() {
				entry.Err = ErrNothing
			}
			if !yield(entry) {
				return
			}
		}
	}
	return f, nil
}

// readLeniently parses a stored card that is in vCard 2.1 or malformed.
func readLeniently(data []byte) (Card, error) {
	cards, _ := splitCards(data)
	if len(cards) != 1 {
		return Card{}, fmt.Errorf("%w: expected exactly one contact", ical.ErrInvalid)
	}
	entry := cards[0].parse(guessEncoding(cards, ""))
	return entry.Card, entry.Err
}

// cutLine cuts text after its first line, which may end in CRLF, LF, CR or CR CRLF.
func cutLine(text string) (line, rest string) {
	for i := range len(text) {
		if text[i] == '\r' || text[i] == '\n' {
			if strings.HasPrefix(text[i:], "\r\r\n") {
				return text[:i], text[i+3:]
			} else if strings.HasPrefix(text[i:], "\r\n") {
				return text[:i], text[i+2:]
			}
			return text[:i], text[i+1:]
		}
	}
	return text, ""
}

func countFields(text string) int {
	return max(strings.Count(text, "\n"), strings.Count(text, "\r")) + strings.Count(text, ";") + strings.Count(text, ",")
}

func hasPrefixFold(s, prefix string) bool {
	return len(s) >= len(prefix) && strings.EqualFold(s[:len(prefix)], prefix)
}

// splitCards finds the cards of a file. A card without an end extends to the next one.
func splitCards(data []byte) (cards []rawCard, err error) {
	text, ok := "", true
	if encoding := charset.DetectUTF16(data); encoding != "" {
		text, ok = charset.Convert(data, encoding, table.MaxTextBytes)
	} else {
		text = string(data)
	}
	if !ok {
		return nil, &table.LimitError{Limit: table.TextBytes, Max: table.MaxTextBytes}
	}
	if countFields(text) > MaxFileFields {
		return nil, ErrFileFields
	}
	start, nested, previous := -1, 0, "" // nested counts the cards in AGENT properties of vCard 2.1
	end := func(offset int) {
		if start >= 0 {
			cards[len(cards)-1].body = text[start:offset]
		}
		start, nested = -1, 0
	}
	for number, rest := 1, text; rest != "" && len(cards) <= MaxCards; number++ {
		offset := len(text) - len(rest)
		var line string
		line, rest = cutLine(rest)
		line = strings.TrimSpace(line)
		if hasPrefixFold(line, endCard) {
			if line = line[len(endCard):]; nested > 0 { // in joined files, the next card may begin on this line
				nested--
			} else {
				end(offset)
			}
		}
		isBegin := strings.EqualFold(strings.TrimPrefix(line, "\ufeff"), beginCard)
		if isBegin && start >= 0 && hasPrefixFold(previous, "AGENT") {
			nested++
		} else if isBegin {
			end(offset)
			cards, start = append(cards, rawCard{line: number}), len(text)-len(rest)
		}
		previous = line
	}
	end(len(text))
	switch {
	case len(cards) == 0:
		return nil, ErrFile
	case len(cards) > MaxCards:
		return nil, ErrMany
	}
	return cards, nil
}

func (r rawCard) checkLimits() error {
	switch {
	case len(r.body) > ical.MaxSize:
		return ErrLarge
	case countFields(r.body) > MaxCardFields:
		return ErrCardFields
	}
	return nil
}

// properties yields each unfolded line, with its quoted-printable decoded, and its CHARSET.
func (r rawCard) properties() iter.Seq2[[]byte, string] {
	return func(yield func([]byte, string) bool) {
		var text []byte
		for rest := r.body; rest != ""; {
			var line string
			line, rest = cutLine(rest)
			head, _, _ := strings.Cut(line, ":")
			head = strings.ToUpper(head)
			isQuoted, isBase64 := strings.Contains(head, "QUOTED-PRINTABLE"), strings.Contains(head, "ENCODING=B")
			text = append(text[:0], line...)
			for rest != "" {
				next, after := cutLine(rest)
				if isQuoted && bytes.HasSuffix(text, []byte("=")) {
					text = append(text[:len(text)-1], next...)
				} else if strings.HasPrefix(next, " ") || strings.HasPrefix(next, "\t") {
					text = append(text, next[1:]...)
				} else if isBase64 && next != "" && !strings.ContainsAny(next, ":;") { // continued without a space
					text = append(text, next...)
				} else {
					break
				}
				rest = after
			}
			if len(bytes.TrimSpace(text)) > 0 && !yield(decodeTransfer(text)) {
				return
			}
		}
	}
}

// decodeTransfer decodes a line's value in place if it is quoted-printable, and returns its CHARSET.
// Unlike mime/quotedprintable, it keeps whatever is not a valid escape instead of stopping there.
func decodeTransfer(line []byte) (decoded []byte, declared string) {
	head, value, hasValue := bytes.Cut(line, []byte(":"))
	params := strings.ToUpper(string(head))
	if _, after, ok := strings.Cut(params, ";CHARSET="); ok {
		declared, _, _ = strings.Cut(strings.ReplaceAll(after, `"`, ""), ";")
	}
	if !hasValue || !strings.Contains(params, "QUOTED-PRINTABLE") {
		return line, declared
	}
	value, decoded = bytes.TrimSuffix(value, []byte("=")), line[:len(head)+1]
	for i := 0; i < len(value); i++ {
		b := [1]byte{value[i]}
		if b[0] == '=' && i+2 < len(value) {
			if _, err := hex.Decode(b[:], value[i+1:i+3]); err == nil {
				i += 2
			}
		}
		decoded = append(decoded, b[0])
	}
	return decoded, declared
}

// guessEncoding returns the encoding of the properties that neither are Unicode nor declare one, or
// "" if there are none. selected overrides the guess.
func guessEncoding(cards []rawCard, selected string) string {
	var sample []byte
	for _, raw := range cards {
		if raw.checkLimits() != nil || len(sample) > guessBytes {
			continue
		}
		for line, declared := range raw.properties() {
			if charset.Identify(line, declared) == "" {
				sample = append(append(sample, line...), '\n')
			}
		}
	}
	if sample == nil {
		return ""
	}
	name, _ := charset.Detect(sample, selected)
	return name
}

// parse converts the card to vCard 3.0 in UTF-8, unless it is 4.0. fallback is the result of guessEncoding.
func (r rawCard) parse(fallback string) Entry {
	entry := Entry{Line: r.line, Err: r.checkLimits()}
	if entry.Err != nil {
		return entry
	}
	c, nested := &ical.Component{Name: "VCARD"}, 0
	for line, declared := range r.properties() {
		text, ok := charset.Convert(line, cmp.Or(charset.Identify(line, declared), fallback), ical.MaxSize)
		if !ok {
			return Entry{Line: r.line, Err: ErrLarge}
		}
		text = escapeLineBreaks.Replace(replaceControls(text))
		if hasPrefixFold(text, beginCard) {
			nested++
		} else if hasPrefixFold(text, endCard) {
			nested = max(nested-1, 0)
		} else if one, err := ical.ParseCard([]byte(beginCard + "\r\n" + text + "\r\n" + endCard)); err == nil &&
			len(one.Props) == 1 && nested == 0 {
			c.Add(one.Props[0])
		} else {
			entry.Omitted = append(entry.Omitted, Omission{Value: text})
		}
	}
	version := strings.TrimSpace(c.Value("VERSION"))
	for i, p := range c.Props {
		if version == "2.1" || p.Param("CHARSET") != "" || slices.ContainsFunc(p.Params, isQuotedPrintable) {
			c.Props[i] = upgradeProperty(p, version == "2.1")
		}
	}
	if version != "3.0" && version != "4.0" {
		c.Del("VERSION")
		c.Props = slices.Insert(c.Props, 0, &ical.Property{Name: "VERSION", Value: "3.0"})
	}
	if entry.Card = (Card{c}); entry.Card.isTooLarge() {
		entry.Err = ErrLarge
	}
	return entry
}

// isTooLarge reports whether the card could not be stored once Prepared has added a UID and repeated the name.
func (x Card) isTooLarge() bool {
	const addedProperties = 200
	return len(x.Bytes())+5*len(x.Contact().Name)+addedProperties > ical.MaxSize
}

var escapeLineBreaks = strings.NewReplacer("\r\n", `\n`, "\n", `\n`, "\r", `\n`)

func isQuotedPrintable(p ical.Param) bool {
	return p.Name == "QUOTED-PRINTABLE" || p.Name == "ENCODING" && strings.EqualFold(strings.Join(p.Values, ""), "QUOTED-PRINTABLE")
}

// upgradeProperty rewrites the parameters of vCard 2.1 in the form of 3.0. The value is already decoded.
func upgradeProperty(p *ical.Property, isVersion2 bool) *ical.Property {
	upgraded := &ical.Property{Name: group(p) + base(p), Value: p.Value}
	var typeNames []string
	for _, param := range p.Params {
		if param.Name == "ENCODING" {
			param.Name = strings.ToUpper(strings.Join(param.Values, ","))
		}
		switch param.Name {
		case "CHARSET", "8BIT", "7BIT", "QUOTED-PRINTABLE", "":
		case "BASE64", "B":
			upgraded.Params = append(upgraded.Params, ical.Param{Name: "ENCODING", Values: []string{"b"}})
		case "TYPE":
			typeNames = append(typeNames, param.Values...)
		default:
			if len(param.Values) == 0 { // TEL;CELL;VOICE:
				typeNames = append(typeNames, param.Name)
			} else {
				upgraded.Params = append(upgraded.Params, param)
			}
		}
	}
	if isVersion2 && base(p) != "CATEGORIES" { // elsewhere, a comma is ordinary text in vCard 2.1
		upgraded.Value = strings.ReplaceAll(strings.ReplaceAll(upgraded.Value, `\,`, ","), ",", `\,`)
	}
	if len(typeNames) > 0 {
		upgraded.Params = append(upgraded.Params, ical.Param{Name: "TYPE", Values: typeNames})
	}
	return upgraded
}
