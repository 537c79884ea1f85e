package simtest

import (
	"slices"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

func TestOneMessageIsOneRow(t *testing.T) {
	runRuleStory(t, func(s ruleStory) {
		prahaUser := "praha@" + Domain
		expectTraced := func(subject, recipient string, status apitypes.TraceStatus) {
			s.t.Helper()
			for _, r := range []apitypes.TraceRequest{{Text: subject, Recipient: recipient}, {Text: subject + " " + recipient}, {Text: subject}} {
				trace, err := api.Trace.Call(Ctx(), s.hq, r)
				s.must(err)
				if len(trace.Messages) != 1 || trace.Messages[0].Subject != subject || trace.Messages[0].From != customerAddress {
					s.t.Fatalf("%+v finds %+v", r, trace.Messages)
				}
				outcome := trace.Messages[0].Outcome()
				if !slices.ContainsFunc(outcome, func(x apitypes.TraceStep) bool { return x.Status() == status && slices.Contains(x.To, recipient) }) {
					s.t.Errorf("%s ends with %+v, want %s for %s", subject, outcome, status, recipient)
				}
			}
		}
		forwardTo := func(target string) {
			s.must(api.ChangeMailRules.Do(Ctx(), s.hq, apitypes.MailRulesChange{Address: plzenUser, ForwardTo: &target}))
		}

		forwardTo(prahaUser)
		s.send("hq", customerAddress, "tender", plzenUser)
		s.send("hq", customerAddress, "bulletin", ruleList)
		time.Sleep(10 * time.Second)
		expectTraced("tender", prahaUser, apitypes.TraceDelivered)
		expectTraced("bulletin", prahaUser, apitypes.TraceDelivered)
		expectTraced("bulletin", listMember, apitypes.TraceDelivered)

		// The gateway has taken plzen's forward, and the recipient's server defers it.
		forwardTo(deferringAddress)
		s.send("hq", customerAddress, "reminder", plzenUser)
		time.Sleep(10 * time.Second)
		expectTraced("reminder", deferringAddress, apitypes.TraceWaiting)
		queued, err := api.CompanyQueue.Call(Ctx(), s.hq)
		s.must(err)
		if len(queued.Entries) != 1 {
			s.t.Fatalf("the queue has %+v", queued.Entries)
		}
		e := queued.Entries[0]
		if e.Destination != outsideDomain || e.Subject != "reminder" || e.Reason != e.Recipients[0].LastReply {
			s.t.Errorf("the row is %+v", e)
		}
		s.Until("the status counts the row", 2*time.Minute, func() bool { return s.Office("hq").Status().QueuedMessages == 1 })

		// Without the gateway, the origin's entry takes its place.
		s.Cut("plzen").From("hq", "praha")
		time.Sleep(time.Minute)
		plzen := s.Office("plzen")
		s.Until("plzen lists and counts the message as external mail", 2*time.Minute, func() bool {
			queued, err := api.CompanyQueue.Call(Ctx(), plzen.API())
			isListed := err == nil && len(queued.Entries) == 1 && queued.Entries[0].Destination == "gateway"
			return isListed && plzen.Status().QueuedMessages == 1
		})
		s.HealAll()
		s.expectSentAfter(10*time.Minute, "reminder", 1)
	})
}
