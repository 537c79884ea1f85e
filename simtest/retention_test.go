package simtest

import (
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/mailstore/access"
)

// A message keeps its age when its mailbox moves, an open IMAP session sees its deletion, and an office that is cut
// off deletes nothing. The offices are switched off while the days pass, which costs no simulation.
func TestRetention(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		hq, plzen := w.Office("hq"), w.Office("plzen")
		must(w.addUser("hq", "eva", "plzen"))
		w.Until("plzen knows Eva", time.Minute, w.Equal)
		for _, user := range []string{"eva", "plzen"} {
			mail, err := plzen.mail(user, user)
			must(err)
			_, err = mail.Add(Ctx(), "Trash", access.NewMessage{Content: strings.NewReader(text("a@example.net", user+"@"+Domain, "old"))})
			must(err)
		}
		change := apitypes.RetentionChange{Trash: "1d"}
		confirmation, err := api.ChangeRetention.FetchConfirmation(Ctx(), hq.API(), change)
		if must(err); !strings.HasPrefix(confirmation.Lines[0], "At the office plzen, this affects 2 messages (1 KB) in 2 mailboxes.") {
			t.Errorf("the confirmation is %+v", confirmation)
		}
		must(api.ChangeRetention.Do(Ctx(), plzen.API(), change))
		must(api.MoveMailbox.Do(Ctx(), hq.API(), apitypes.MoveRequest{User: "eva@" + Domain, To: "hq"}))
		w.Until("Eva has moved", time.Minute, func() bool { return w.homeOf(t, "eva") == "hq" && w.Equal() })

		w.Stop("plzen", "hq")
		time.Sleep(30 * time.Hour)
		w.Cut("plzen").FromAll()
		w.Start("hq", "plzen")
		w.Until("hq serves", time.Minute, func() bool { return w.messageCount("hq", "eva", "Trash") == 1 })
		session, err := w.LogInAs("hq", "eva", testPassword)
		must(err)
		defer session.Close()
		_, err = session.Select("Trash", nil).Wait()
		must(err)
		time.Sleep(11 * time.Minute)
		if must(session.Noop().Wait()); session.Mailbox().NumMessages != 0 {
			t.Error("Eva's session still shows the message")
		}
		if n := w.messageCount("plzen", "plzen", "Trash"); n != 1 {
			t.Errorf("the office that is cut off has %d messages in Trash", n)
		}
		list, err := api.Retention.Call(Ctx(), hq.API())
		if must(err); len(list.Runs) != 1 || list.Runs[0].Messages != 1 || !slices.Equal(list.Unreachable, []string{"plzen"}) {
			t.Errorf("hq reports %+v", list)
		}
		w.HealAll()
		w.Until("plzen reports why it kept the message", 2*time.Minute, func() bool {
			list, err := api.Retention.Call(Ctx(), hq.API())
			return err == nil && len(list.Runs) == 2 && list.Runs[1].Problem == apitypes.RetentionNoMaster
		})
	})
}
