package calendars_test

import (
	"context"
	"maps"
	"testing"

	"posthouse/mailstore/calendars"
	"posthouse/mailstore/rows"
)

func TestUnsharingAMailboxRestoresItsCalendarShares(t *testing.T) {
	w, eva, jan, anna := newOffice(t), people["eva@x"], people["jan@x"].String(), people["anna@company.test"].String()
	own, members := map[string]bool{jan: false}, map[string]bool{anna: true}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	show := func(users, want map[string]bool) {
		t.Helper()
		must(w.s.ShowMembers(t.Context(), eva, calendars.DefaultCalendar, users))
		if c, err := w.s.Collection(eva, calendars.DefaultCalendar); err != nil || !maps.Equal(c.Shares, want) {
			t.Errorf("shown to %v, %v, want %v", c.Shares, err, want)
		}
	}
	show(nil, nil)
	must(w.s.Change(t.Context(), eva, calendars.DefaultCalendar, func(c *calendars.Collection) error { c.Shares = own; return nil }))
	show(nil, own)
	show(members, members)
	show(map[string]bool{}, nil)
	show(members, members)
	show(nil, own)
	show(members, members)

	// As written by the first version.
	must(w.rows.Update(context.Background(), "test", func(tx *rows.Tx) error {
		tx.Put("cal/"+eva.String()+"/k/"+calendars.DefaultCalendar, append([]byte{0xa1, 0x78, byte(len(jan))}, jan+"\xf5"...))
		return nil
	}))
	show(nil, map[string]bool{jan: true})
}
