package calendar

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"posthouse/mailstore/calendars"
	"posthouse/mailstore/mime"
	"posthouse/transport"
)

// messageBody implements transport.Body.
type messageBody struct{ *strings.Reader }

func (b messageBody) Open() (transport.BodyReader, error) { return b, nil }
func (messageBody) Close() error                          { return nil }

func TestPartProposedTimesOnEvents(t *testing.T) {
	o := newOffice(t)
	b, address := startBrowser(t, o)
	screenshot := func(name string) {
		if dir := os.Getenv("PICTURES"); dir != "" {
			b.Screenshot(filepath.Join(dir, name+".png"))
		}
	}
	receiveProposal := func(start string) {
		raw := "From: tom@example.net\r\nContent-Type: text/calendar; method=COUNTER\r\n\r\n" +
			calendarOf("budget", "RECURRENCE-ID:20270112T090000Z\nDURATION:PT1H\nCOMMENT:After lunch\nDTSTART:"+start)
		body := messageBody{strings.NewReader(raw)}
		structure, err := mime.Parse(strings.NewReader(raw), body.Size())
		if err == nil {
			_, err = o.store.Arrived(t.Context(), eva.Mailbox, structure, body, calendars.Sender{Is: func(string) bool { return false }}, false)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	o.putObject("budget.ics", calendarOf("budget", "SUMMARY:Budget\nDTSTART:20270112T090000Z\nDURATION:PT1H\nRRULE:FREQ=WEEKLY\n"+
		"ORGANIZER:mailto:eva@x\nATTENDEE:mailto:tom@example.net"))
	o.putObject("review.ics", calendarOf("review", "SUMMARY:Review\nDTSTART:20270113T090000Z\nDURATION:PT1H\n"+
		"ORGANIZER:mailto:tom@example.net\nATTENDEE:mailto:eva@x"))

	receiveProposal("20270112T130000Z")
	b.Open(address + "?day=2027-01-12")
	b.ClickText("a.event", "Budget")
	b.WaitText(".proposed-time", "14:00")
	screenshot("proposed-popover")
	b.ClickText(".proposed-time button", "Keep the current time")
	b.WaitText(".did", "Proposal declined")

	// Jan does the rest in Eva's calendar.
	err := o.store.ChangeShares(t.Context(), eva.Mailbox, "calendar", func(shares map[string]bool) { shares[jan.Mailbox.String()] = true })
	if err != nil {
		t.Fatal(err)
	}
	b.Open("about:blank")
	o.who = jan
	page := address + "/event?in=" + evas + "&name="

	receiveProposal("20270112T140000Z")
	b.Open(page + "budget.ics")
	screenshot("proposed-page")
	b.ClickText(".proposed-time button", "Accept new time")
	b.WaitText(".did", "Saved for this event only.")
	b.Open(page + "budget.ics")
	b.Wait(`document.querySelector("[name=from]").value === "15:00"`)
	b.WaitGone(".proposed-time")

	b.Open(page + "review.ics")
	b.ClickText("a.btn", "Propose a new time")
	b.Fill("[name=from]", "16:00\t")
	b.Click("button[value=propose]")
	b.WaitText(".did", "Proposal sent.")
	b.Open(page + "review.ics")
	b.WaitText(".proposed-time", "16:00")
}
