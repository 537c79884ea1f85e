package simtest

import (
	"slices"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
)

// A member at hq marks a message in a shared mailbox at plzen. The mailbox then moves to hq.
func TestStableIDsAndMarksMoveWithTheirMailbox(t *testing.T) {
	runMesh(t, []string{"hq", "plzen"}, func(t *testing.T, w *World) {
		hq, home := w.Office("hq"), "plzen"
		const info, answered = "info@" + Domain, "re:hq@" + Domain
		succeeds(t, api.CreateSharedMailbox.Do(Ctx(), hq.API(),
			apitypes.SharedMailboxChange{Address: info, Home: &home, Add: []string{"hq@" + Domain}}))
		w.Until("all offices know the mailbox", time.Minute, w.Equal)
		succeeds(t, w.Submit("hq", "customer@"+outsideDomain, info, "order"))
		mail, err := hq.mail("hq", "info")
		succeeds(t, err)
		var page access.Page
		w.Until("the message arrives", time.Minute, func() bool {
			page, _ = mail.Search(Ctx(), "INBOX", access.Query{}, 0, 1)
			return len(page.Messages) == 1
		})
		ref := page.Messages[0].Ref()
		ids, err := mail.Move(Ctx(), []access.ID{ref.ID}, "Trash")
		succeeds(t, err)
		marks := []mailstore.Flag{access.OriginFlag(ref.ID.Folder), answered}
		succeeds(t, mail.SetFlags(Ctx(), ids, mailstore.FlagsAdd, marks...))
		if page, err := mail.Search(Ctx(), "Trash", access.Query{WithFlags: marks[1:]}, 0, 1); err != nil || len(page.Messages) > 0 {
			t.Errorf("the mark was stored as a keyword: %+v, %v", page, err)
		}

		succeeds(t, api.MoveMailbox.Do(Ctx(), hq.API(), apitypes.MoveRequest{User: info, To: "hq"}))
		w.Until("the mailbox is at hq", 3*time.Minute, func() bool {
			mail, _ = hq.mail("hq", "info")
			local, ok := mail.(*access.Mailbox)
			return ok && local != nil
		})
		id, err := access.Resolve(Ctx(), mail, ref)
		succeeds(t, err)
		m, err := mail.Message(Ctx(), id)
		succeeds(t, err)
		if id != ids[0] || m.StableID != ref.StableID || ref.StableID.IsZero() || !slices.Equal(m.Flags, marks) {
			t.Errorf("%s became %s with the flags %q", ref, m.Ref(), m.Flags)
		}
	})
}
