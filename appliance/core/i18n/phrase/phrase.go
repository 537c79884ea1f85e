// Package phrase keeps the format and the arguments of an English text apart, so that
// i18n.Language.Render can translate the text without parsing it. Errors, alerts and confirmations
// carry such a Message beside each text. The package contains no translations.
package phrase

import (
	"bytes"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// Message is an English text as a format and its arguments, for translation.
type Message struct {
	// Format is the text with a placeholder such as %s or %d for each argument, in order, and %% for
	// a percent sign. Its wording can change between versions.
	Format string `json:"format"`
	Args   []Arg  `json:"args,omitempty"` // one for each placeholder
}

// Arg is the value of one placeholder: either a text or a nested message.
type Arg struct {
	Text    string   `json:"text,omitempty"`    // the value as it appears in the English text, including any quotes
	Message *Message `json:"message,omitempty"` // a part that is translated separately
}

var (
	fmtVerb     = regexp.MustCompile(`%[-+# \d.]*[a-zA-Z%]`)
	placeholder = regexp.MustCompile(`%[a-z%]`)
)

// New returns the message whose text is fmt.Sprintf(format, args...). An argument of type *Message
// is nested. All others are formatted at once, so the message does not refer to them. Messages are
// shared and must not be modified.
func New(format string, args ...any) *Message {
	text := fmt.Sprintf(format, args...)
	m := &Message{}
	m.Format = fmtVerb.ReplaceAllStringFunc(format, func(verb string) string {
		if verb == "%%" || len(m.Args) == len(args) {
			return verb
		}
		if nested, ok := args[len(m.Args)].(*Message); ok && len(verb) == 2 && verb != "%q" {
			m.Args = append(m.Args, Arg{Message: nested})
		} else {
			m.Args = append(m.Args, Arg{Text: fmt.Sprintf(verb, args[len(m.Args)])})
		}
		return "%" + strings.ToLower(verb[len(verb)-1:])
	})
	return For(text, m) // m has another text if the format uses indexed verbs or "*"
}

// Plural is like New for two formats separated by "|", such as "%d user|%d users". It uses the first
// if the argument of the first %d is 1.
func Plural(formats string, args ...any) *Message {
	singular, plural, _ := strings.Cut(formats, "|")
	one := New(singular, args...)
	verbs := slices.DeleteFunc(placeholder.FindAllString(one.Format, -1), func(verb string) bool { return verb == "%%" })
	if i := slices.Index(verbs, "%d"); i >= 0 && i < len(one.Args) && one.Args[i].Text == "1" {
		return one
	}
	return New(plural, args...)
}

// For returns the first candidate whose text is text. If there is none, because the text was changed,
// was stored or comes from an older office, it returns a message with the text as its only argument.
func For(text string, candidates ...*Message) *Message {
	for _, m := range candidates {
		if m != nil && m.String() == text {
			return m
		}
	}
	return &Message{Format: "%s", Args: []Arg{{Text: text}}}
}

// Fields returns the values for a text field and for the message field beside it. The message is nil
// if it would add nothing to the text.
func (m *Message) Fields() (string, *Message) {
	switch {
	case len(m.Args) == 0:
		return m.String(), nil
	case len(m.Args) > 1 || m.Format != "%s" && m.Format != "%v":
		return m.String(), m
	case m.Args[0].Message != nil:
		return m.Args[0].Message.Fields()
	}
	return m.Args[0].Text, nil
}

// IfCurrent returns m if its text is text, and otherwise nil. m may be nil.
func (m *Message) IfCurrent(text string) *Message {
	if m.String() != text {
		return nil
	}
	return m
}

// Literals returns the text before, between and after the arguments: one more string than there are
// arguments. It returns nil if the number of placeholders is wrong.
func (m *Message) Literals() []string {
	var literals []string
	from := 0
	for _, at := range placeholder.FindAllStringIndex(m.Format, -1) {
		if m.Format[at[0]:at[1]] != "%%" {
			literals, from = append(literals, strings.ReplaceAll(m.Format[from:at[0]], "%%", "%")), at[1]
		}
	}
	if len(literals) != len(m.Args) {
		return nil
	}
	return append(literals, strings.ReplaceAll(m.Format[from:], "%%", "%"))
}

// String returns the English text, or "" if m is nil or malformed. The format may come from another
// office, so it is never passed to package fmt.
func (m *Message) String() string {
	if m == nil {
		return ""
	}
	var b strings.Builder
	for i, literal := range m.Literals() {
		if i > 0 {
			b.WriteString(m.Args[i-1].String())
		}
		b.WriteString(literal)
	}
	return b.String()
}

// String returns the English text of the argument.
func (a Arg) String() string {
	if a.Message != nil {
		return a.Message.String()
	}
	return a.Text
}

// Limits of a decoded message, including its nested messages.
const (
	maxBytes   = 8 << 10
	maxObjects = 64 // messages and arguments; this also limits the depth
)

// UnmarshalJSON decodes a message from an untrusted source. A message that is malformed or exceeds a
// limit is left empty without an error, because the text beside it is still usable.
func (m *Message) UnmarshalJSON(b []byte) error {
	type plain Message
	if len(b) > maxBytes || bytes.Count(b, []byte("{")) > maxObjects || json.Unmarshal(b, (*plain)(m)) != nil || m.Literals() == nil {
		*m = Message{}
	}
	return nil
}
