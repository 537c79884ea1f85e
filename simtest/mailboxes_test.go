package simtest

import (
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/api"
)

// A deleted user's mail is removed after 30 days, regardless of clock changes. That of a user who was restored in time
// is kept.
func TestTheMailOfADeletedUserIsRemovedAfterThirtyNights(t *testing.T) {
	runMesh(t, []string{"hq"}, func(t *testing.T, w *World) {
		o := w.Office("hq")
		for _, name := range []string{"anna", "boris"} {
			if err := w.addUser("hq", name, "hq"); err != nil {
				t.Fatal(err)
			}
			w.mail("hq", name, "kept", 1)
			// Mail that is still queued when its recipient is deleted bounces.
			w.Until("the mail is delivered", time.Minute, func() bool { return w.messageCount("hq", name, "INBOX") == 1 })
			if err := api.DeleteUser.Do(Ctx(), o.API(), name+"@"+Domain); err != nil {
				t.Fatal(err)
			}
		}
		removed := func() (n int) {
			for _, l := range o.logs.since(time.Time{}, ringSize) {
				if strings.Contains(l.text, "removed the mailbox of a deleted user") {
					n++
				}
			}
			return n
		}
		o.Clock(5 * year)
		time.Sleep(11 * time.Minute)
		o.Clock(0)
		for night := 1; night <= 33; night++ {
			o.Clock(time.Duration(night) * 24 * time.Hour)
			time.Sleep(11 * time.Minute)
			if night == 20 {
				if _, err := api.RestoreUser.Call(Ctx(), o.API(), "boris@"+Domain); err != nil {
					t.Fatal(err)
				}
			}
			if n := removed(); night < 29 && n != 0 {
				t.Fatalf("%d mailboxes are removed in night %d", n, night)
			}
		}
		if n := removed(); n != 1 {
			t.Errorf("%d mailboxes are removed", n)
		}
		c, err := w.LogInAs("hq", "boris", testPassword)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if box, err := c.Select("INBOX", nil).Wait(); err != nil || box.NumMessages != 1 {
			t.Error("the restored user has lost the mail:", box, err)
		}
	})
}
