package simtest

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/mailstore/calendars"
)

func TestOnlyGeneratedResponsesSkipTheMailbox(t *testing.T) {
	const organizer, colleague, guest = "hq@" + Domain, "plzen@" + Domain, "jitka@partner.example"
	reply, err := os.ReadFile("../mailstore/calendars/testdata/reply-with-figures.eml")
	if err != nil {
		t.Fatal(err)
	}

	runMesh(t, two, func(t *testing.T, w *World) {
		hq, plzen := w.Office("hq"), w.Office("plzen")
		w.Until("the mesh is whole", time.Minute, w.isHealthy)
		hq.books("review-1", colleague, hq.now().Truncate(time.Hour).AddDate(0, 0, 3), guest)
		w.Until("the colleague is invited", time.Minute, func() bool { return plzen.event("review-1") != nil })

		plzen.accepts("review-1")
		text := strings.NewReplacer("anna@company.test", organizer, "\r\n", "\r\n", "\n", "\r\n").Replace(string(reply))
		w.deliverFromOutside(t, guest, organizer, calendars.QuietField+": yes\r\n"+text)
		w.Until("both responses count", time.Minute, func() bool {
			return hq.answer("review-1", colleague) == "ACCEPTED" && hq.answer("review-1", guest) == "DECLINED"
		})
		time.Sleep(time.Minute)

		inbox := bySubject(t, w, "hq", "hq", "INBOX")
		stored := fmt.Sprint(inbox["Declined: Review"])
		if !strings.Contains(stored, "I cannot come.") || !strings.Contains(stored, "boxes,12") {
			t.Errorf("the guest's message is not in the inbox: %q", stored)
		}
		if len(inbox["Accepted: review-1"]) > 0 {
			t.Error("the generated response is in the inbox")
		}

		trace, err := api.Trace.Call(Ctx(), hq.API(), apitypes.TraceRequest{Recipient: organizer, Status: apitypes.TraceDelivered})
		if err != nil || len(trace.Messages) != 1 || trace.Messages[0].Subject != "Declined: Review" {
			t.Errorf("the trace lists as delivered: %+v, %v", trace.Messages, err)
		}
	})
}
