package push

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/core/part"
	"posthouse/mailstore"
	"posthouse/mailstore/mime"
	"posthouse/mesh/domain"
	"posthouse/transport"
)

// Mail that comes within together of the message before stands in the same notification, which
// names at most namesShown of its senders.
const (
	together   = 10 * time.Minute
	namesShown = 3
)

// news is the mail of one notification.
type news struct {
	last    transport.MessageID // a delivery may be repeated
	at      time.Time           // when it came
	count   int
	from    []string // the last first
	subject string   // of the last
	open    string   // the page that shows the last
}

// arrived implements part.Part.OnArrival: it looks, and changes nothing.
func (p *Push) arrived(_ context.Context, a *part.Arrival) error {
	u, ok := p.state.UserByMailbox(a.Recipient.Mailbox)
	if !ok || len(devicesOf(u)) == 0 || !wanted(choiceOf(u), a) {
		return nil
	}
	var from mime.Address
	if len(a.Structure.Envelope.From) > 0 {
		from = a.Structure.Envelope.From[0]
	}
	p.mailCame(u, a.Envelope.ID, cmp.Or(from.Name, from.Mailbox+"@"+from.Host), &a.Structure.Envelope)
	return nil
}

// wanted reports whether a message comes into the inbox as new mail, from somebody of whom the
// person wants to hear.
func wanted(c choice, a *part.Arrival) bool {
	if a.Envelope.Junk || a.Use != "" || len(a.Folders) > 0 || slices.Contains(a.Flags, mailstore.Seen) {
		return false
	}
	switch c.Mail {
	case fromPeople:
		return !fromList(a.Body)
	case fromColleagues:
		return a.Envelope.Login != "" // an office has checked who wrote it
	}
	return false
}

// fromList reports whether a mailing list or a newsletter sent a message (RFC 2369, RFC 2919).
func fromList(body transport.Body) bool {
	r, err := body.Open()
	if err != nil {
		return false
	}
	defer r.Close()
	header, _, err := mime.ReadHeader(r, body.Size())
	if err != nil {
		return false
	}
	for f := range mime.Fields(header) {
		value := strings.ToLower(string(bytes.TrimSpace(f.Value)))
		if len(f.Name) > 5 && strings.EqualFold(string(f.Name[:5]), "list-") ||
			f.Is("precedence") && (value == "bulk" || value == "list" || value == "junk") {
			return true
		}
	}
	return false
}

// mailCame has the devices of a person ring for a message, with those that came just before.
func (p *Push) mailCame(u *domain.User, id transport.MessageID, from string, e *mime.Envelope) {
	now := time.Now()
	p.mu.Lock()
	n := p.news[u.ID]
	if n.last == id {
		p.mu.Unlock()
		return
	}
	if now.Sub(n.at) > together {
		n = news{}
	}
	n.last, n.at, n.subject, n.open = id, now, e.Subject, p.d.MessagePath(e, p.h.Now())
	n.count++
	n.from = append([]string{from}, slices.DeleteFunc(slices.Clone(n.from), func(s string) bool { return s == from })...)
	n.from = n.from[:min(len(n.from), namesShown)]
	p.news[u.ID] = n
	p.mu.Unlock()
	p.ringAll(u, "mail", mailLife, func(l *i18n.Language, show bool) note {
		switch {
		case n.count > 1 && show:
			return note{Title: l.Count(n.count, "%d new message|%d new messages"), Text: strings.Join(n.from, ", "), Open: mailPage}
		case n.count > 1:
			return note{Title: l.Count(n.count, "%d new message|%d new messages"), Open: mailPage}
		case show:
			return note{Title: n.from[0], Text: cmp.Or(n.subject, l.T("(no subject)")), Open: n.open}
		}
		return note{Title: l.T("New email"), Open: n.open}
	})
}

// forget drops the news of people to whom nothing has come for a while. The caller holds mu.
func (p *Push) forget(now time.Time) {
	for id, n := range p.news {
		if now.Sub(n.at) > together {
			delete(p.news, id)
		}
	}
	for k, at := range p.rang {
		if now.Sub(at) > pause {
			delete(p.rang, k)
		}
	}
}
