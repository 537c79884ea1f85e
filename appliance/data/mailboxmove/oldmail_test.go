package mailboxmove

import (
	"testing"
	"testing/synctest"

	"posthouse/appliance/core/part"
	"posthouse/appliance/core/part/parttest"
	"posthouse/mesh/domain"
)

// An office that catches up with the master sees such changes in quick succession.
func TestMailboxThatBecomesOldWhileAMoveIsSettledIsSent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hq := parttest.NewOffice(t)
		praha := hq.AddOffice("praha", true)
		anna := hq.User("anna")
		v := New(hq.Host(), Deps{})
		hq.Open(part.Part{OnChange: v.Part().OnChange})
		if err := hq.Mail.Create(t.Context(), anna.Mailbox, 0); err != nil {
			t.Fatal(err)
		}
		abandoned := departure{To: praha.ID, Version: anna.HomeVersion}
		if err := v.note(t.Context(), anna.Mailbox, &abandoned); err != nil {
			t.Fatal(err)
		}
		go v.returnOld(t.Context())
		_, err := v.settle(t.Context(), anna.Mailbox, abandoned, func() {
			hq.Apply(&domain.SetHome{User: anna.ID, Home: praha.ID, IfVersion: hq.User("anna").HomeVersion})
			synctest.Wait()
		})
		if err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		moves, _ := v.here(t.Context())
		if len(moves) != 1 || !moves[0].IsOldMail {
			t.Errorf("no attempt to send the old mailbox: %+v", moves)
		}
	})
}
