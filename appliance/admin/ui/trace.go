package ui

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

const tracePath = "/mail/trace"

// traceBody is the data of the Message trace page.
type traceBody struct {
	Request  apitypes.TraceRequest
	Periods  []int // in days
	Statuses []choice
	Found    *apitypes.Trace // nil if no search was run
	WiderURL string          // the same search over the longest period; "" if it already covers that
}

func (s *Server) tracePage(ctx context.Context, x *frame, r *http.Request) error {
	x.Title, x.file, x.path, x.Command = "Message trace", "trace", tracePath, "posthouse trace"
	b := &traceBody{Request: apitypes.TraceRequest{Days: 3}, Periods: []int{1, 3, 7, apitypes.MaxTraceDays}, Statuses: []choice{
		{Value: "", Text: "Any§filter"}, {Value: "delivered", Text: "Delivered§trace"}, {Value: "waiting", Text: "Waiting§trace"},
		{Value: "rejected", Text: "Rejected§trace"}, {Value: "failed", Text: "Failed"}, {Value: "quarantined", Text: "In quarantine"},
		{Value: "junk", Text: "In Junk"}}}
	x.Body = b
	if start, err := time.Parse(time.RFC3339, r.FormValue("outage")); err == nil {
		return s.traceOutage(ctx, b, r, start, x.Status.AsOf)
	}
	q, query := &b.Request, url.Values{"days": {strconv.Itoa(apitypes.MaxTraceDays)}}
	field := func(name, flag string) string {
		value := strings.TrimSpace(r.FormValue(name))
		if value != "" {
			x.Command += flag + " '" + strings.ReplaceAll(value, "'", `'\''`) + "'"
			query.Set(name, value)
		}
		return value
	}
	q.Text, q.Sender, q.Recipient = field("q", ""), field("sender", " --sender"), field("recipient", " --recipient")
	q.Status = apitypes.TraceStatus(field("status", " --status"))
	days, err := strconv.Atoi(r.FormValue("days"))
	if err == nil && days > 0 {
		q.Days = min(days, apitypes.MaxTraceDays)
		b.Periods = slices.Compact(slices.Sorted(slices.Values(append(b.Periods, q.Days))))
	} else if len(query) == 1 {
		return nil
	}
	x.Command += " --since " + strconv.Itoa(q.Days) + "d"
	if q.Days < apitypes.MaxTraceDays {
		b.WiderURL = tracePath + "?" + query.Encode()
	}
	q.Since = x.Status.AsOf.AddDate(0, 0, -q.Days) // a period alone is a valid search
	return s.runTrace(ctx, b)
}

// traceOutage lists the mail that an outage has delayed; see delayedMailURL.
func (s *Server) traceOutage(ctx context.Context, b *traceBody, r *http.Request, start, now time.Time) error {
	end, _ := time.Parse(time.RFC3339, r.FormValue("until")) // it is absent while the outage lasts
	b.Request.Office = r.FormValue("office")
	b.Request.Since = start.Add(-time.Minute) // mail waits before an outage is noticed
	b.Request.DelayedUntil = cmp.Or(end, now)
	return s.runTrace(ctx, b)
}

// Undelivered returns the number of found messages that have not reached every recipient.
func (b *traceBody) Undelivered() (count int) {
	isOpen := func(s apitypes.TraceStep) bool {
		return s.Status() != apitypes.TraceDelivered && s.Status() != apitypes.TraceJunk
	}
	for _, m := range b.Found.Messages {
		if slices.ContainsFunc(m.Outcome(), isOpen) {
			count++
		}
	}
	return count
}

func (s *Server) runTrace(ctx context.Context, b *traceBody) error {
	found, err := api.Trace.Call(ctx, s.node, b.Request)
	if len(found.Messages) > apitypes.MaxTraceMatches {
		found.Messages, found.IsLimited = found.Messages[:apitypes.MaxTraceMatches], true
	}
	b.Found = &found
	return err
}
