package logs

import (
	"context"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"posthouse/mesh/textfit"
)

// Limits on the texts of an entry, in bytes. Longer ones are cut and end with an ellipsis.
const (
	maxPartBytes    = 40
	maxMessageBytes = 300
	maxDetailsBytes = 1000
)

// Handler returns a handler that passes log records to next and also stores them in b. Records at
// levels that next has disabled are not stored.
func (b *Buffer) Handler(next slog.Handler) slog.Handler { return handler{buffer: b, next: next} }

type handler struct {
	buffer  *Buffer
	next    slog.Handler
	part    string
	details []byte // the attributes from WithAttrs
	prefix  string // of keys, from WithGroup
}

// Enabled implements slog.Handler: it reports whether the wrapped handler logs the given level.
func (h handler) Enabled(ctx context.Context, level slog.Level) bool {
	return h.next.Enabled(ctx, level)
}

// Handle implements slog.Handler: it stores the record in the Buffer and passes it to the wrapped handler.
func (h handler) Handle(ctx context.Context, r slog.Record) error {
	h.details = append(make([]byte, 0, 256), h.details...)
	r.Attrs(func(a slog.Attr) bool {
		h.add(h.prefix, a)
		return true
	})
	h.buffer.add(entry{level: r.Level, part: h.part, message: sanitize(r.Message, maxMessageBytes),
		details: sanitize(string(h.details), maxDetailsBytes)})
	return h.next.Handle(ctx, r)
}

// WithAttrs implements slog.Handler: it returns a handler that adds attrs to every record.
func (h handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	h.next, h.details = h.next.WithAttrs(attrs), slices.Clone(h.details)
	for _, a := range attrs {
		h.add(h.prefix, a)
	}
	return h
}

// WithGroup implements slog.Handler: it returns a handler that prefixes later attribute keys with name.
func (h handler) WithGroup(name string) slog.Handler {
	if name != "" {
		h.next, h.prefix = h.next.WithGroup(name), h.prefix+name+"."
	}
	return h
}

// add appends an attribute to the details. The attribute "part" names the component instead.
func (h *handler) add(prefix string, a slog.Attr) {
	switch value := a.Value.Resolve(); {
	case value.Kind() == slog.KindGroup:
		if a.Key != "" {
			prefix += a.Key + "."
		}
		for _, member := range value.Group() {
			h.add(prefix, member)
		}
	case a.Key == "part" && prefix == "":
		h.part = sanitize(value.String(), maxPartBytes)
	case a.Key != "" && len(h.details) <= maxDetailsBytes:
		if len(h.details) > 0 {
			h.details = append(h.details, ' ')
		}
		h.details = append(append(append(h.details, prefix...), a.Key...), '=')
		text := value.String()
		text = text[:min(len(text), maxDetailsBytes)]
		if text == "" || strings.ContainsFunc(text, needsQuotes) {
			h.details = strconv.AppendQuote(h.details, text) // so that a value cannot imitate further attributes
		} else {
			h.details = append(h.details, text...)
		}
	}
}

func needsQuotes(r rune) bool { return r == ' ' || r == '"' || r == '=' || needsEscape(r) }

// needsEscape is true for control and formatting characters, which could move a terminal's cursor or reorder text.
func needsEscape(r rune) bool { return r == utf8.RuneError || !unicode.IsPrint(r) }

// sanitize returns text as one printable line of at most limit bytes.
func sanitize(text string, limit int) string {
	if len(text) <= limit && !strings.ContainsFunc(text, needsEscape) {
		return text
	}
	var b strings.Builder
	for _, r := range text {
		if b.Len() > limit {
			break
		}
		if needsEscape(r) {
			quoted := strconv.QuoteRuneToASCII(r)
			b.WriteString(quoted[1 : len(quoted)-1])
		} else {
			b.WriteRune(r)
		}
	}
	return textfit.ShortenBytes(b.String(), limit)
}
