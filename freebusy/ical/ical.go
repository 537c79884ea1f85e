// Package ical parses, edits and serializes iCalendar data (RFC 5545). It preserves order, unknown
// properties and unknown parameters.
//
// It handles content lines and components, and computes the occurrences of events (occurrences.go).
// Package freebusy/schedule determines how a change affects the participants.
package ical

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"
)

// The limits of Parse.
const (
	MaxSize       = 1 << 20 // bytes of an object
	maxDepth      = 6       // a VALARM in a VEVENT in a VCALENDAR is 3 deep
	maxComponents = 5000
	maxProperties = 50_000
)

// Component is a VCALENDAR, VEVENT and the like.
type Component struct {
	Name  string // in upper case
	Props []*Property
	Sub   []*Component

	zones zones
}

// Property is one content line.
type Property struct {
	Name   string // in upper case
	Params []Param
	// Value is the raw value, in which text is escaped; see Text.
	Value string
	// line is the original line, unfolded, or "" once the property has been changed.
	line string
	// digest caches the hash of a file's Value, or is 0; see ContentID.
	digest uint64
}

// Param is a parameter of a property with its values, unquoted.
type Param struct {
	Name   string // in upper case
	Values []string
}

// ErrInvalid is wrapped by every error of Parse and Object.
var ErrInvalid = errors.New("invalid calendar data")

func bad(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrInvalid, fmt.Sprintf(format, args...))
}

// Parse reads one VCALENDAR. Outlook's all-day events get dates in place of times.
func Parse(b []byte) (*Component, error) {
	c, err := parse(b, "VCALENDAR", false)
	if err != nil {
		return nil, err
	}
	c.adoptAllDayFlags()
	return c, nil
}

// ParseCard reads one contact (vCard, RFC 6350), whose lines have the same syntax. The name of a grouped property
// includes the group, as in "ITEM1.TEL".
func ParseCard(b []byte) (*Component, error) { return parse(b, "VCARD", false) }

// parse reads one component of a kind. If forgiving is true, it skips lines that are not properties.
func parse(b []byte, kind string, forgiving bool) (*Component, error) {
	if len(b) > MaxSize {
		return nil, bad("the data is larger than %d bytes", MaxSize)
	}
	return parseAnySize(b, kind, forgiving)
}

func parseAnySize(b []byte, kind string, forgiving bool) (*Component, error) {
	if b = Clean(b); !utf8.Valid(b) {
		return nil, bad("the encoding is not UTF-8")
	}
	var open []*Component
	var top *Component
	components, properties := 0, 0
	for line := range unfolded(b) {
		if line == "" {
			continue
		}
		p, err := parseLine(line)
		if err != nil && forgiving {
			continue
		} else if err != nil {
			return nil, err
		}
		switch p.Name {
		case "BEGIN":
			if components++; components > maxComponents || len(open) == maxDepth {
				return nil, bad("too many components: the limit is %d, nested at most %d deep", maxComponents, maxDepth)
			}
			c := &Component{Name: strings.ToUpper(strings.TrimSpace(p.Value))}
			if len(open) == 0 {
				if top != nil || c.Name != kind {
					return nil, bad("expected exactly one %s", kind)
				}
				top = c
			} else {
				in := open[len(open)-1]
				in.Sub = append(in.Sub, c)
			}
			open = append(open, c)
		case "END":
			if len(open) == 0 || open[len(open)-1].Name != strings.ToUpper(strings.TrimSpace(p.Value)) {
				return nil, bad("END:%.40q has no matching BEGIN", p.Value)
			}
			open = open[:len(open)-1]
		default:
			if properties++; properties > maxProperties {
				return nil, bad("too many properties: the limit is %d", maxProperties)
			}
			if len(open) == 0 {
				return nil, bad("%.40q is outside the calendar", line)
			}
			if p.HasContent() {
				p.digest = digestOf(p.Value)
			}
			in := open[len(open)-1]
			in.Props = append(in.Props, p)
		}
	}
	if top == nil || len(open) > 0 {
		return nil, bad("the data is truncated")
	}
	return top, nil
}

// Clean removes a byte order mark from calendar or contact data, and joins the lines that were folded within a UTF-8
// sequence (RFC 5545 section 3.1). Other data is returned unchanged; a changed result is always shorter.
func Clean(b []byte) []byte {
	b = bytes.TrimPrefix(b, []byte("\ufeff"))
	if utf8.Valid(b) {
		return b
	}
	out := make([]byte, 0, len(b))
	for len(b) > 0 {
		if n := folding(b); n > 0 && endsWithinRune(out) {
			b = b[n:]
			continue
		}
		out, b = append(out, b[0]), b[1:]
	}
	return out
}

// folding returns the length of the line break and the blank with which b begins, or 0.
func folding(b []byte) int {
	for _, f := range []string{"\r\n ", "\r\n\t", "\n ", "\n\t"} {
		if len(b) >= len(f) && string(b[:len(f)]) == f {
			return len(f)
		}
	}
	return 0
}

// endsWithinRune reports whether b ends within a UTF-8 sequence.
func endsWithinRune(b []byte) bool {
	for n := 1; n < utf8.UTFMax && n <= len(b); n++ {
		if end := b[len(b)-n:]; utf8.RuneStart(end[0]) {
			return !utf8.FullRune(end)
		}
	}
	return false
}

// unfolded yields the lines of b without line ends. A line that begins with a space or tab continues the previous one
// (RFC 5545 section 3.1).
func unfolded(b []byte) func(yield func(string) bool) {
	return func(yield func(string) bool) {
		var line []byte
		for l := range bytes.Lines(b) {
			l = bytes.TrimLeft(bytes.Map(dropControl, l), softBreaks)
			if len(l) > 0 && (l[0] == ' ' || l[0] == '\t') && line != nil {
				line = append(line, l[1:]...)
				continue
			}
			if line != nil && !yield(replaceSoftBreaks(string(line))) {
				return
			}
			line = append(make([]byte, 0, len(l)), l...)
		}
		if line != nil {
			yield(replaceSoftBreaks(string(line)))
		}
	}
}

// The escapes in parameter values (RFC 6868).
var (
	unCaret = strings.NewReplacer("^n", "\n", "^'", `"`, "^^", "^")
	caret   = strings.NewReplacer("\r\n", "^n", "\n", "^n", `"`, "^'", "^", "^^", "\r", "")
)

// Bytes writes the component with CRLF line ends, folded at 75 bytes.
func (c *Component) Bytes() []byte {
	var b bytes.Buffer
	c.write(&b)
	return b.Bytes()
}

func (c *Component) write(b *bytes.Buffer) {
	fold(b, "BEGIN:"+c.Name)
	for _, p := range c.Props {
		fold(b, p.String())
	}
	for _, s := range c.Sub {
		s.write(b)
	}
	fold(b, "END:"+c.Name)
}

func fold(b *bytes.Buffer, line string) {
	for limit := 75; len(line) > limit; limit = 74 { // the space counts
		n := limit
		for n > 1 && !utf8.RuneStart(line[n]) {
			n--
		}
		b.WriteString(line[:n])
		b.WriteString("\r\n ")
		line = line[n:]
	}
	b.WriteString(line)
	b.WriteString("\r\n")
}

// String returns the content line, unfolded.
func (p *Property) String() string {
	if p.line != "" {
		return p.line
	}
	var b strings.Builder
	b.WriteString(p.Name)
	for _, x := range p.Params {
		b.WriteString(";" + x.Name)
		for i, v := range x.Values {
			b.WriteByte("=,"[min(i, 1)])
			if v = caret.Replace(v); strings.ContainsAny(v, ",;:") {
				v = `"` + v + `"`
			}
			b.WriteString(v)
		}
	}
	b.WriteString(":" + lineBreaks.Replace(p.Value))
	return b.String()
}

var lineBreaks = strings.NewReplacer("\r\n", `\n`, "\n", `\n`, "\v", `\n`, "\f", `\n`, "\r", "")

var (
	unescape = strings.NewReplacer(`\n`, "\n", `\N`, "\n", `\,`, ",", `\;`, ";", `\\`, `\`)
	escape   = strings.NewReplacer("\r\n", `\n`, "\n", `\n`, "\r", "", ",", `\,`, ";", `\;`, `\`, `\\`)
)

// Text returns the unescaped value (RFC 5545 section 3.3.11).
func (p *Property) Text() string {
	if p == nil {
		return ""
	}
	return unescape.Replace(p.Value)
}

// Param returns the first value of a parameter, or "".
func (p *Property) Param(name string) string {
	if p != nil {
		for _, x := range p.Params {
			if x.Name == name && len(x.Values) > 0 {
				return x.Values[0]
			}
		}
	}
	return ""
}

// SetParam sets a parameter to one value; "" removes it. Either way, any repetitions of the parameter are removed.
func (p *Property) SetParam(name, value string) {
	hasName := func(x Param) bool { return x.Name == name }
	i := slices.IndexFunc(p.Params, hasName)
	isRepeated := slices.ContainsFunc(p.Params[i+1:], hasName)
	switch {
	case value == "" && i < 0, i >= 0 && !isRepeated && slices.Equal(p.Params[i].Values, []string{value}):
		return
	case i < 0:
		i = len(p.Params)
	}

	p.Params = slices.DeleteFunc(slices.Clone(p.Params), hasName)
	if value != "" {
		p.Params = slices.Insert(p.Params, i, Param{name, []string{value}})
	}
	p.line = ""
}

// Get returns the first property of that name, or nil.
func (c *Component) Get(name string) *Property {
	if c != nil {
		for _, p := range c.Props {
			if p.Name == name {
				return p
			}
		}
	}
	return nil
}

// Value returns the value of the first property of that name, or "".
func (c *Component) Value(name string) string {
	if p := c.Get(name); p != nil {
		return p.Value
	}
	return ""
}

// Text returns the unescaped value of the first property of that name, or "".
func (c *Component) Text(name string) string { return c.Get(name).Text() }

// All returns the properties of that name.
func (c *Component) All(name string) (ps []*Property) {
	for _, p := range c.Props {
		if p.Name == name {
			ps = append(ps, p)
		}
	}
	return ps
}

// Set replaces the raw value and the parameters of the first property of that name, or appends the property.
func (c *Component) Set(name, value string, params ...Param) *Property {
	n := &Property{Name: name, Value: value, Params: params}
	for i, p := range c.Props {
		if p.Name == name {
			c.Props[i] = n
			return n
		}
	}
	return c.Add(n)
}

// SetText is Set for unescaped text.
func (c *Component) SetText(name, text string) *Property { return c.Set(name, escape.Replace(text)) }

// Add appends a property.
func (c *Component) Add(p *Property) *Property { c.Props = append(c.Props, p); return p }

// Del removes all properties of those names.
func (c *Component) Del(names ...string) {
	c.Props = slices.DeleteFunc(c.Props, func(p *Property) bool { return slices.Contains(names, p.Name) })
}

// Clone returns a copy that shares nothing.
func (c *Component) Clone() *Component {
	n := &Component{Name: c.Name, Props: make([]*Property, len(c.Props)), Sub: make([]*Component, len(c.Sub))}
	for i, p := range c.Props {
		n.Props[i] = p.Clone()
	}
	for i, s := range c.Sub {
		n.Sub[i] = s.Clone()
	}
	return n
}

// Clone returns a copy whose changes do not affect p.
func (p *Property) Clone() *Property {
	q := *p
	return &q
}

// New returns a VCALENDAR with Posthouse's PRODID. method is an RFC 5546 method, or "".
func New(method string, sub ...*Component) *Component {
	c := &Component{Name: "VCALENDAR", Sub: sub}
	c.Set("VERSION", "2.0")
	c.Set("PRODID", "-//Posthouse//Posthouse//EN")
	if method != "" {
		c.Set("METHOD", method)
	}
	return c
}

// Events returns the components of c other than time zones: events, tasks, journals and free/busy information.
func (c *Component) Events() (out []*Component) {
	for _, s := range c.Sub {
		if s.Name != "VTIMEZONE" {
			out = append(out, s)
		}
	}
	return out
}

// Object returns the UID and component kind of a calendar object, which must have one UID, one kind and no METHOD
// (RFC 4791 section 4.1).
func (c *Component) Object() (uid, kind string, err error) {
	if c.Get("METHOD") != nil {
		return "", "", bad("a stored object must not have a METHOD")
	}
	for _, e := range c.Events() {
		u := e.Value("UID")
		switch {
		case u == "":
			return "", "", bad("%s has no UID", e.Name)
		case uid != "" && (u != uid || e.Name != kind):
			return "", "", bad("the data contains more than one object")
		}
		uid, kind = u, e.Name
	}
	if uid == "" {
		return "", "", bad("the calendar is empty")
	}
	return uid, kind, nil
}
