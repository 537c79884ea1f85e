package ui

import (
	"context"
	"net/http"
	"strconv"
	"strings"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// waiting summarizes the queued messages for one destination.
type waiting struct {
	At         string
	To         string
	Messages   int
	Recipients int
	HasMore    bool // there are more recipients than Recipients counts
	Oldest     time.Time
	Reason     string // why the oldest message is queued
}

type mailBody struct {
	Summaries       []*waiting
	Entries         []apitypes.QueueEntry
	More            int
	Unreachable     []string
	Found           *apitypes.Trace // nil if no search was run
	QuarantineCount int             // messages in quarantine
	Days            int
	Filter          *filterCard // nil if the card is not shown
}

func (s *Server) mailPage(ctx context.Context, x *frame, r *http.Request) error {
	x.Title, x.Page, x.Command, x.JSON = "Mail", "mail", "posthouse queue list", "/api/v1/queue/company"
	q, err := api.CompanyQueue.Call(ctx, s.node)
	if err != nil {
		return err
	}
	kept, err := api.CompanyQuarantine.Call(ctx, s.node)
	if err != nil {
		return err
	}
	b := mailBody{Unreachable: q.Unreachable, Days: 3, QuarantineCount: len(kept.Entries)}
	if x.Search = strings.TrimSpace(r.FormValue("q")); x.Search != "" {
		if n, err := strconv.Atoi(r.FormValue("days")); err == nil {
			b.Days = n
		}
		x.Command = "posthouse trace '" + x.Search + "'"
		found, err := api.Trace.Call(ctx, s.node, apitypes.TraceRequest{Text: x.Search, Days: b.Days})
		if err != nil {
			return err
		}
		b.Found = &found
	} else if x.Can().Company {
		if b.Filter, err = s.filterCard(ctx); err != nil {
			return err
		}
	}
	by := map[[2]string]*waiting{}
	es := q.Entries
	for _, e := range es {
		key := [2]string{e.Office, e.Destination}
		w := by[key]
		if w == nil {
			w = &waiting{At: e.Office, To: e.Destination, Oldest: e.Accepted, Reason: e.Reason}
			by[key] = w
			b.Summaries = append(b.Summaries, w)
		}
		w.Messages++
		w.Recipients += len(e.Recipients)
		if e.Accepted.Before(w.Oldest) {
			w.Oldest, w.Reason = e.Accepted, e.Reason
		}
	}
	for _, m := range q.More {
		if w := by[[2]string{m.Office, m.Destination}]; w != nil {
			w.Messages += m.Messages
			w.HasMore = true
		}
	}
	b.Entries, b.More = es[:min(len(es), mostRows)], max(0, len(es)-mostRows)+q.Unlisted()
	x.Body = b
	return nil
}
