package ui

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/webapp/browsertest"
)

// newMailServer returns a console whose trace finds nothing for the sender "nobody", and the last request for a trace.
func newMailServer(t *testing.T) (*Server, *fakeOps, *atomic.Pointer[apitypes.TraceRequest]) {
	s, ops := newServer(t)
	var asked atomic.Pointer[apitypes.TraceRequest]
	at, eva := time.Now().Add(-time.Hour), []string{"eva@company.test"}
	message := func(subject string, last apitypes.TraceStep) apitypes.TracedMessage {
		last.At, last.Office, last.To = at, "hq", eva
		return apitypes.TracedMessage{From: "bounce-123@mailer.example", Author: "billing@bank.example", AuthorName: "Example Bank",
			Subject: subject, Steps: []apitypes.TraceStep{{At: at, Office: "hq", Action: "accepted", To: eva, By: "mailer.example"}, last}}
	}
	const reason = "waiting for plzen, which is unreachable"
	queued := func(office, subject string) apitypes.QueueEntry {
		return apitypes.QueueEntry{Office: office, ID: "19", MessageID: "id of " + subject, Destination: "plzen", Subject: subject,
			From: "joe@example.net", Accepted: at, Reason: reason, RetryCondition: "when plzen is online",
			Recipients: []apitypes.QueueRecipient{{Address: eva[0]}}}
	}
	own := api.Handler([]api.Route{
		api.Trace.Handle(func(_ context.Context, r apitypes.TraceRequest) (apitypes.Trace, error) {
			if asked.Store(&r); r.Sender == "nobody" {
				return apitypes.Trace{Since: at, Unreachable: []string{"plzen"}}, nil
			}
			if r.Sender == "support" {
				m := message("Password", apitypes.TraceStep{Action: "delivered"})
				m.Author, m.AuthorName = "IT Support@MISSING_DOMAIN", ""
				return apitypes.Trace{Since: at, Messages: []apitypes.TracedMessage{m}}, nil
			}
			return apitypes.Trace{Since: at, IsLimited: true, Messages: []apitypes.TracedMessage{
				message("Invoice 12", apitypes.TraceStep{Action: "delivered", By: "plzen", Folder: "Bills"}),
				message("Invoice 13", apitypes.TraceStep{Action: "waits", Detail: reason}),
				message("Invoice 14", apitypes.TraceStep{Action: "in quarantine", Detail: "spam score 15"}),
				message("", apitypes.TraceStep{Action: "refused", Detail: "550 5.1.1 No such user here. Did the sender mean ida@company.test?"}),
			}}, nil
		}),
		api.CompanyQueue.Handle(func(context.Context) (apitypes.CompanyQueue, error) {
			return apitypes.CompanyQueue{Entries: []apitypes.QueueEntry{queued("hq", "Invoice 13"), queued("hq", ""), queued("brno", "Lunch")},
				More: []apitypes.QueueOverflow{{Office: "hq", Destination: "plzen", Messages: 11}}, Unreachable: []string{"plzen"}}, nil
		}),
		api.Statistics.Handle(func(context.Context, apitypes.HistoryRequest) (apitypes.Statistics, error) {
			stats := apitypes.Statistics{StepSeconds: 3600}
			for i := range int64(24) {
				stats.Intervals = append(stats.Intervals, apitypes.Interval{Start: at.Truncate(time.Hour).Add(time.Duration(i-22) * time.Hour),
					IsObserved: true, MailCounts: apitypes.MailCounts{Spam: i, Viruses: i % 2, Attachments: i % 3}})
			}
			return stats, nil
		}),
	}, nil)
	rest := s.calls
	s.node = api.NewInProcessClient(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch strings.TrimPrefix(r.URL.Path, api.Prefix) {
		case "trace", "queue/company", "statistics":
			own.ServeHTTP(w, r)
		default:
			rest.ServeHTTP(w, r)
		}
	}))
	return s, ops, &asked
}

func TestMailPages(t *testing.T) {
	s, ops, asked := newMailServer(t)
	ops.status = &apitypes.Status{Node: "hq", QueuedMessages: 14, QuarantinedMessages: 3, Members: []apitypes.Member{{Name: "plzen"}}}
	h := s.PublicHandler()
	cookie := login(t, h)
	check := func(path string, wanted ...string) {
		t.Helper()
		body, _ := io.ReadAll(browser(h, "GET", path, "", cookie).Body)
		for _, want := range wanted {
			if !strings.Contains(string(body), want) {
				t.Errorf("%s: no %q in\n%s", path, want, body)
			}
		}
	}
	if check(tracePath, "data-still", "Queue</span> <b>14</b>", "quarantine</span> <b>3</b>"); asked.Load() != nil {
		t.Error("the empty form ran a search")
	}
	check(tracePath+"?q=bank&days=30", `href="/mail/trace" aria-current`, "data-still", "Example Bank", "envelope sender: bounce-123@",
		"chose the folder “Bills”", "Only the newest matches", "posthouse trace &#39;bank&#39; --since 30d")
	check(tracePath+"?sender=support", "<bdi>IT Support</bdi>", "/mail/remove?sender=%22IT%20Support%22&amp;")
	check(tracePath+"?sender=nobody", "No messages found", "Sender: <b>nobody</b>", "did not respond: plzen", "?days=30&amp;sender=nobody")
	check("/mail", "14 messages", "2 messages at the office hq", "11 messages at the office hq")
	check("/mail", `href="/system/office?name=plzen"`, "Invoice 13", "Message 19", "11 more")
	check("/mail/quarantine", "Spam 276", "Viruses 12", "Blocked attachments 24")
	check(tracePath+"?status=rejected&language=de", "Meinte der Absender ida@company.test?")
}

func TestPartMailPagesByMouse(t *testing.T) {
	s, ops, asked := newMailServer(t)
	ops.status = &apitypes.Status{Node: "hq", QueuedMessages: 14, QuarantinedMessages: 3, Members: []apitypes.Member{{Name: "plzen"}}}
	node := httptest.NewServer(s.PublicHandler())
	t.Cleanup(node.Close)
	b := browsertest.Start(t)
	audit := func() {
		t.Helper()
		b.Phone()
		b.Audit()
		b.Desktop()
		b.Audit()
	}
	b.Open(node.URL + "/login")
	b.Fill("[name=name]", "anna")
	b.Fill("[name=password]", "right\n")
	b.Click("#sidebar [href='/mail/trace']")
	b.Fill("[name=sender]", "bank")
	b.Fill("main [name=q]", "invoice")
	b.ClickText("main button", "Search")
	b.WaitText(".traced", "To the mailbox of eva@company.test.")
	if r := asked.Load(); r.Text != "invoice" || r.Sender != "bank" || r.Days != 3 {
		t.Errorf("the request is %+v", r)
	}
	audit()
	b.ClickText("a", "Open the queue")
	b.WaitText(".queued-for", "waiting for plzen, which is unreachable")
	audit()
	b.Click("#sidebar [href='/mail/quarantine']")
	b.ClickText(".page-tabs a", "Filter")
	b.Click("#attachments summary")
	b.Fill("[name=attachments]", "exe, js")
	b.Click("#attachments button")
	b.WaitText(".said", "Saved.")
}
