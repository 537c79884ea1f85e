package outbox

import (
	"bufio"
	"bytes"
	"cmp"
	"io"
	"regexp"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/users/references/binding"
	"posthouse/mailstore/mime"
	"posthouse/transport"
)

// bind records whom the company addresses in a message's envelope stand for.
func (o *Outbox) bind(m *Message) map[string]binding.Binding {
	bindings := map[string]binding.Binding{}
	for _, address := range append([]string{m.From}, m.To...) {
		if b, ok := o.d.Bind(address); ok {
			bindings[address] = b
		}
	}
	return bindings
}

// follow returns the value for entry.Renamed, or a fault if the owner of an address was deleted.
func (o *Outbox) follow(e *entry) (map[string]string, *transport.Fault) {
	renamed := map[string]string{}
	for _, address := range append([]string{e.Message.From}, e.Message.To...) {
		b, ok := e.Bindings[address]
		if !ok {
			continue
		}
		if current := o.d.Follow(b, address); binding.IsPlaceholder(current) {
			return nil, transport.Faultf(550, "5.1.6", "The address %s was deleted after the message was scheduled.", address)
		} else if current != address {
			renamed[strings.ToLower(address)] = current
		}
	}
	return renamed, nil
}

func (e *entry) sender() string {
	return cmp.Or(e.Renamed[strings.ToLower(e.Message.From)], e.Message.From)
}

func (e *entry) recipients() (to []string) {
	for _, address := range e.Message.To {
		if address = cmp.Or(e.Renamed[strings.ToLower(address)], address); !slices.Contains(to, address) {
			to = append(to, address)
		}
	}
	return to
}

// outgoing returns the content as recipients get it. For a message that was scheduled, it has the
// entry's date and the current addresses.
func (o *Outbox) outgoing(e *entry) (io.Reader, error) {
	if !e.wasScheduled() {
		return o.content(e), nil
	}
	return rewriteHeader(o.content(e), time.UnixMilli(e.DateMs).In(o.h.Now().Location()), e.Renamed)
}

// angleAddress matches an address as package compose writes it (RFC 5322 section 3.4).
var angleAddress = regexp.MustCompile(`<[^<>\s]+>`)

// rewriteHeader sets a message's Date field and replaces addresses, which are keys of renamed in lower
// case. It holds the header in memory, which the maximum message size bounds.
func rewriteHeader(message io.Reader, date time.Time, renamed map[string]string) (io.Reader, error) {
	body := bufio.NewReader(message)
	var header []byte
	for {
		line, err := body.ReadBytes('\n')
		if err != nil && err != io.EOF {
			return nil, err
		}
		if header = append(header, line...); err != nil || len(bytes.TrimRight(line, "\r\n")) == 0 {
			break
		}
	}
	rewritten, end := []byte("Date: "+date.Format(time.RFC1123Z)+"\r\n"), 0
	for f := range mime.Fields(header) {
		field := header[f.Start:f.End]
		if f.Is("Date") {
			field = nil
		} else if slices.ContainsFunc([]string{"From", "Reply-To", "To", "Cc", "Bcc"}, f.Is) {
			field = angleAddress.ReplaceAllFunc(field, func(match []byte) []byte {
				address := string(match[1 : len(match)-1])
				return []byte("<" + cmp.Or(renamed[strings.ToLower(address)], address) + ">")
			})
		}
		rewritten, end = append(append(rewritten, header[end:f.Start]...), field...), f.End
	}
	return io.MultiReader(bytes.NewReader(rewritten), bytes.NewReader(header[end:]), body), nil
}
