package simtest

import (
	"slices"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

func TestTheTraceOfAMessageShowsThatItsForwardFailed(t *testing.T) {
	runMesh(t, []string{"hq"}, func(t *testing.T, w *World) {
		hq, user, target := w.Office("hq").API(), "hq@"+Domain, "private@no-such-domain.example"
		if err := api.ChangeMailRules.Do(Ctx(), hq, apitypes.MailRulesChange{Address: user, ForwardTo: &target}); err != nil {
			t.Fatal(err)
		}
		w.mail("hq", "hq", "offer", 1)
		w.Until("the original message shows the forward and its failure", 5*time.Minute, func() bool {
			trace, err := api.Trace.Call(Ctx(), hq, apitypes.TraceRequest{Text: "offer"})
			return err == nil && slices.ContainsFunc(trace.Messages, func(m apitypes.TracedMessage) bool {
				outcome := m.Outcome()
				return len(outcome) == 2 && outcome[0].Action == "sent on" && slices.Equal(outcome[0].To, []string{user}) &&
					outcome[1].Action == "failed" && slices.Equal(outcome[1].To, []string{target})
			})
		})
	})
}
