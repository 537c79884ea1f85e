package simtest

import (
	"testing"
	"time"

	"github.com/emersion/go-imap/v2"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/mailstore"
)

// awaitValidity returns the UIDVALIDITY of a user's INBOX, once the user can sign in at an office.
func awaitValidity(w *World, office, user string) (validity uint32) {
	w.Until("the offices agree", time.Minute, w.Equal)
	w.Until(user+" signs in", time.Minute, func() bool {
		c, err := w.LogInAs(office, user, testPassword)
		if err != nil {
			return false
		}
		defer c.Close()
		box, err := c.Select("INBOX", &imap.SelectOptions{ReadOnly: true}).Wait()
		if err == nil {
			validity = box.UIDValidity
		}
		return err == nil
	})
	return validity
}

func TestReusedAddressGetsAHigherUIDValidity(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		const info = "info@" + Domain
		hq, plzen := w.Office("hq").API(), w.Office("plzen")
		create := func(address, home string) {
			succeeds(t, api.CreateUser.Do(Ctx(), hq, apitypes.UserChange{Address: address, Home: &home, Password: new(testPassword), New: true}))
		}

		// A revert gives the mailboxes at plzen a higher epoch than those at hq.
		plzen.Stop()
		old := plzen.image(t)
		plzen.Start()
		w.works("after the image was taken")
		time.Sleep(time.Minute)
		plzen.Kill()
		plzen.restore(t, old)
		plzen.Start()
		time.Sleep(2 * time.Minute)

		create(info, "plzen")
		first := awaitValidity(w, "plzen", "info")
		if first < mailstore.ValiditiesPerEpoch {
			t.Fatalf("after a revert, UIDVALIDITY is %d", first)
		}
		succeeds(t, api.DeleteUser.Do(Ctx(), hq, info), api.RestoreUser.Do(Ctx(), hq, info))
		if got := awaitValidity(w, "plzen", "info"); got != first {
			t.Errorf("restoring the user changed UIDVALIDITY from %d to %d", first, got)
		}

		succeeds(t, api.DeleteUser.Do(Ctx(), hq, info))
		create(info, "hq")
		second := awaitValidity(w, "plzen", "info")
		if second <= first || second > first+4*mailstore.EpochsPerRollback*mailstore.ValiditiesPerEpoch {
			t.Errorf("UIDVALIDITY was %d, and is %d for a new user at another office", first, second)
		}

		create("eva@"+Domain, "hq")
		own := awaitValidity(w, "hq", "eva")
		succeeds(t, api.DeleteUser.Do(Ctx(), hq, info))
		succeeds(t, api.ChangeUser.Do(Ctx(), hq, apitypes.UserChange{Address: "eva@" + Domain, NewAddress: new(info)}))
		if third := awaitValidity(w, "hq", "info"); third <= second {
			t.Errorf("UIDVALIDITY was %d, and is %d for a renamed user", second, third)
		}
		if got := awaitValidity(w, "hq", "eva"); got != own {
			t.Errorf("under the renamed user's former address, UIDVALIDITY changed from %d to %d", own, got)
		}
	})
}
