package ui

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// queueBody is the data of the Queue page.
type queueBody struct {
	apitypes.CompanyQueue // with at most mostRows of the entries
	Destinations          []*queuedFor
	Messages              []*queuedMessage // the rows for Entries
	Only                  string           // the destination to which the page is limited, or ""
	Hidden                int              // messages that are not in Entries
}

// queuedMessage is a row of the queue: a message with its forwarded and list copies.
type queuedMessage struct {
	TraceID string
	Subject string
	Entries []apitypes.QueueEntry // one for each destination, oldest first
}

// queuedFor summarizes the queued messages for one destination.
type queuedFor struct {
	Name     string
	Messages int
	Causes   []*queuedAt // the one with the oldest message first
}

// queueCause is why messages wait at an office, and what can be done about it.
type queueCause struct {
	Office        string
	Reason        string // "" for the messages that are not listed, or whose reason exceeds mostCauses
	IsHeld        bool
	FullMailbox   string // an address
	OfficeToCheck string
}

// queuedAt summarizes the messages for a destination that have the same cause.
type queuedAt struct {
	queueCause
	Messages int
	Since    time.Time
}

// mostCauses bounds the reasons in a destination's summary, because a server's reply may differ for each message.
const mostCauses = 10

func (s *Server) queuePage(ctx context.Context, x *frame, r *http.Request) (err error) {
	x.Title, x.Page, x.Command, x.JSON = "Queue", "mail", "posthouse queue list", "/api/v1/queue/company"
	b := &queueBody{Only: r.URL.Query().Get("to")}
	if b.Only == "" {
		b.CompanyQueue, err = api.CompanyQueue.Call(ctx, s.node)
	} else {
		b.CompanyQueue, err = api.FindQueued.Call(ctx, s.node, apitypes.QueueSelector{Destination: b.Only})
	}
	b.Destinations = summarizeQueue(b.CompanyQueue, x.Status.Members)
	b.Hidden, b.Entries = max(0, len(b.Entries)-mostRows)+b.Unlisted(), b.Entries[:min(len(b.Entries), mostRows)]
	b.Messages = groupByMessage(b.Entries)
	x.Body = b
	return err
}

// groupByMessage returns the rows for a queue's entries, in their order.
func groupByMessage(entries []apitypes.QueueEntry) (rows []*queuedMessage) {
	byID := map[string]*queuedMessage{}
	for _, e := range entries {
		id := cmp.Or(e.OriginalID, e.MessageID)
		if byID[id] == nil {
			byID[id] = &queuedMessage{TraceID: id}
			rows = append(rows, byID[id])
		}
		row := byID[id]
		row.Subject = cmp.Or(row.Subject, e.Subject)
		row.Entries = append(row.Entries, e)
	}
	return rows
}

// summarizeQueue groups a queue's entries, which are ordered by age.
func summarizeQueue(q apitypes.CompanyQueue, offices []apitypes.Member) (out []*queuedFor) {
	destinations := map[string]*queuedFor{}
	add := func(name string, cause queueCause, since time.Time, messages int) {
		if destinations[name] == nil {
			destinations[name] = &queuedFor{Name: name}
			out = append(out, destinations[name])
		}
		d := destinations[name]
		d.Messages += messages

		hasCause := func(at *queuedAt) bool { return at.queueCause == cause }
		if len(d.Causes) >= mostCauses && !slices.ContainsFunc(d.Causes, hasCause) {
			cause = queueCause{Office: cause.Office}
		}
		if !slices.ContainsFunc(d.Causes, hasCause) {
			d.Causes = append(d.Causes, &queuedAt{queueCause: cause, Since: since})
		}
		d.Causes[slices.IndexFunc(d.Causes, hasCause)].Messages += messages
	}

	for _, e := range q.Entries {
		add(e.Destination, causeOf(e, offices), e.Accepted, 1)
	}
	for _, more := range q.More {
		if destinations[more.Destination] != nil { // otherwise the caller may see none of that mail
			add(more.Destination, queueCause{Office: more.Office}, time.Time{}, more.Messages)
		}
	}
	return out
}

func causeOf(e apitypes.QueueEntry, offices []apitypes.Member) queueCause {
	cause := queueCause{Office: e.Office, Reason: e.Reason, IsHeld: e.Held != ""}
	if len(e.FullMailboxes) > 0 {
		cause.FullMailbox = e.FullMailboxes[0]
	}

	i := slices.IndexFunc(offices, func(m apitypes.Member) bool { return m.Name == e.Destination })
	if i < 0 || cause.IsHeld {
		return cause
	}
	if cause.FullMailbox == "" || offices[i].State != "serving" {
		cause.OfficeToCheck = e.Destination
	}
	return cause
}
