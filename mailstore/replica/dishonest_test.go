package replica

import (
	"errors"
	"testing"
	"time"

	"posthouse/mailstore"
	"posthouse/transport"
)

// catchUpUntrusted sends one round from a branch-only home.
func (p *pair) catchUpUntrusted() {
	p.holder.checkpoint.Untrusted = p.holder.Home()
	p.catchUp()
}

func (p *pair) safeguarded() []mailstore.DeletedMessage {
	all, err := p.holder.d.Store.Safeguarded(func(*mailstore.DeletedMessage) bool { return true })
	must(p.tb, err)
	return all[testMailbox]
}

func TestMovesOfAnUntrustedHomeKeepOneRowAndPassTheDrill(t *testing.T) {
	p, ctx := newPair(t), t.Context()
	p.deliver(100)
	must(t, p.box.CreateFolder(ctx, "Projects", ""))
	p.catchUp()

	names := []string{"INBOX", "Projects"}
	for i := range 10 {
		_, err := folderOf(t, p.box, names[i%2]).Move(ctx, []mailstore.UID{mailstore.UID(1 + i/2)}, names[1-i%2])
		must(t, err)
		p.catchUpUntrusted()
	}
	kept, repaired := len(p.safeguarded()), p.verify()
	if kept == 0 || kept > 2 || repaired != 0 { // the day may have changed
		t.Errorf("%d rows are safeguarded, and the drill repaired %d", kept, repaired)
	}
	p.checkEqual()
}

func TestRecalledMessageIsSafeguardedOnlyForAnUntrustedHomeAndStaysHidden(t *testing.T) {
	for want, catchUp := range []func(*pair){func(p *pair) { p.catchUp() }, (*pair).catchUpUntrusted} {
		p := newPair(t)
		recalled := p.deliver(100)
		p.catchUp()

		isRecalled := func(m *mailstore.Message) (bool, error) { return serialOf(textOf(t, m, nil)) == recalled, nil }
		newNotice := func(*mailstore.Message) (notice mailstore.AppendMessage, _ error) {
			notice.Draft, notice.Structure = newDraft(t, p.home, "Subject: notice\r\n\r\n")
			return notice, nil
		}
		must(t, p.box.ReplaceUnread(t.Context(), time.Time{}, isRecalled, newNotice))
		catchUp(p)

		got, repaired := read(t, p.holder.d), p.verify()
		if len(p.safeguarded()) != want || got.live[recalled] || got.deleted[recalled] || repaired != 0 {
			t.Errorf("%d safeguarded, want %d; repaired %d; replica %+v", len(p.safeguarded()), want, repaired, got)
		}
		again := mailboxOf(t, p.holder.d).ReplaceUnread(t.Context(), time.Time{}, isRecalled, newNotice)
		if !errors.Is(again, mailstore.ErrExpunged) {
			t.Errorf("a repeated recall after a failover: %v", again)
		}
	}
}

func TestSharedBodyThatArrivesDeletedIsSafeguarded(t *testing.T) {
	p := newPair(t)
	p.catchUp()
	p.deliver(4<<10, transport.Recipient{Mailbox: colleagueMailbox})
	_, err := folderOf(t, p.box, "INBOX").Remove(t.Context(), []mailstore.UID{1})
	must(t, err)
	p.catchUpUntrusted()
	if kept := p.safeguarded(); len(kept) != 1 {
		t.Errorf("%d messages are safeguarded, want 1", len(kept))
	}
	p.checkEqual()
}
