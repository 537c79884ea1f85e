package simtest

import (
	"context"
	"net"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/config"
)

// sendAsRoot submits a message as the office's root account does with sendmail -f.
func (w *World) sendAsRoot(t *testing.T, at *Office, from, to, subject string) {
	t.Helper()
	w.mu.Lock()
	socket := w.tcp[config.MailSocket(at.cfg.ControlSocket)]
	w.mu.Unlock()
	dial := func(context.Context, string, string) (net.Conn, error) { return socket.Dial(socket.Addr()) }
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: dial}}

	query := url.Values{"from": {from}, "to": {to}}
	response, err := client.Post("http://node/?"+query.Encode(), "", strings.NewReader("Subject: "+subject+"\r\n\r\nText\r\n"))
	succeeds(t, err)
	response.Body.Close()
	if response.StatusCode != http.StatusOK {
		t.Fatalf("sendmail: %s", response.Status)
	}
}

func TestAGatewayHoldsMailUntilItsSenderIsReleasedOrAllowed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const sender, customer = "hq@" + Domain, "keep-1@" + outsideDomain
		w := NewWorld(t, two...)
		defer w.Close()
		hq, branch := w.Office("hq"), w.Office("plzen")
		branch.isBranchOnly = true
		w.Found()
		hasLeft := func(subject string) func() bool {
			return func() bool { return len(w.Outside.acceptances(delivery{subject, customer})) == 1 }
		}
		reports := func(text string) func() bool {
			return func() bool { return strings.Contains(w.alertText("hq", alerts.SenderHeld), text) }
		}

		subjects := []string{"released", "deleted", "allowed"}
		for _, subject := range subjects {
			w.sendAsRoot(t, branch, sender, customer, subject)
		}
		w.Until("the gateway reports the mail", time.Minute, reports("may not send as "+sender+" (messages: 3)"))
		hq.Stop()
		hq.Start()
		w.Until("the alert has outlasted a restart", time.Minute, reports("(messages: 3)"))

		for _, action := range []api.Op[apitypes.QueueSelector, int]{api.QueueHold, api.QueueRelease} {
			succeeds(t, action.Do(Ctx(), branch.API(), apitypes.QueueSelector{All: true}))
		}
		time.Sleep(10 * time.Minute)
		held, err := api.CompanyQuarantine.Call(Ctx(), hq.API())
		succeeds(t, err)
		selectors := map[string]apitypes.QueueSelector{}
		for _, m := range held.Entries {
			selectors[m.Subject] = apitypes.QueueSelector{Office: m.Office, ID: m.ID}
			if m.SentBy != branch.Name || m.UnverifiedSender != sender || hasLeft(m.Subject)() {
				t.Errorf("the quarantine has %+v", m)
			}
		}
		if len(selectors) != len(subjects) {
			t.Fatalf("after the branch's release, the quarantine has %+v", held)
		}

		succeeds(t, api.ReleaseQuarantined.Do(Ctx(), hq.API(), selectors["released"]))
		succeeds(t, api.DeleteQuarantined.Do(Ctx(), hq.API(), selectors["deleted"]))
		w.Until("the released message has left", time.Minute, hasLeft("released"))
		w.Until("the alert counts the rest", time.Minute, reports("(messages: 1)"))

		succeeds(t, api.ChangeOfficeSender.Do(Ctx(), hq.API(), apitypes.OfficeSender{Office: branch.Name, Sender: sender}))
		w.Until("the allowed message has left", time.Minute, hasLeft("allowed"))
		w.sendAsRoot(t, branch, sender, customer, "later")
		w.Until("later mail leaves", time.Minute, hasLeft("later"))
		if text := w.alertText("hq", alerts.SenderHeld); text != "" || hasLeft("deleted")() {
			t.Errorf("the deleted message has left, or the alert remains: %s", text)
		}
	})
}
