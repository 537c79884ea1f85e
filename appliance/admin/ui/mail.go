package ui

import (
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
	Only                  string // the destination to which the page is limited, or ""
	Hidden                int    // messages that are not in Entries
}

// queuedFor summarizes the queued messages for one destination.
type queuedFor struct {
	Name     string
	IsOffice bool
	Messages int
	Offices  []*queuedAt // the one with the oldest message first
}

// queuedAt summarizes the messages that one office holds for a destination.
type queuedAt struct {
	Office   string
	Messages int
	Since    time.Time
	Reason   string // why the oldest message is queued
}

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
	x.Body = b
	return err
}

// summarizeQueue groups a queue's entries, which are ordered by age.
func summarizeQueue(q apitypes.CompanyQueue, offices []apitypes.Member) (out []*queuedFor) {
	destinations, parts := map[string]*queuedFor{}, map[[2]string]*queuedAt{}
	for _, e := range q.Entries {
		d, key := destinations[e.Destination], [2]string{e.Destination, e.Office}
		if d == nil {
			d = &queuedFor{Name: e.Destination, IsOffice: slices.ContainsFunc(offices, func(m apitypes.Member) bool { return m.Name == key[0] })}
			destinations[d.Name], out = d, append(out, d)
		}
		if parts[key] == nil {
			parts[key] = &queuedAt{Office: e.Office, Since: e.Accepted, Reason: e.Reason}
			d.Offices = append(d.Offices, parts[key])
		}
		d.Messages++
		parts[key].Messages++
	}
	for _, more := range q.More {
		if at := parts[[2]string{more.Destination, more.Office}]; at != nil {
			at.Messages += more.Messages
			destinations[more.Destination].Messages += more.Messages
		}
	}
	return out
}
