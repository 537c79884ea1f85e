package mailboxmove

import (
	"testing"

	"posthouse/appliance/core/part"
	"posthouse/appliance/core/part/parttest"
	"posthouse/appliance/core/takeover"
	"posthouse/mailstore/rows/rowstest"
	"posthouse/mesh"
)

func TestIntegrationDropMailboxWithManyRows(t *testing.T) {
	office, m := parttest.NewOffice(t), mesh.MailboxID{1}
	office.Open()
	rowstest.Fill(t, office.Rows, part.SettingsRows(m), rowstest.ManyRows, nil)

	if err := New(office.Host(), Deps{}).drop(t.Context(), m); err != nil {
		t.Fatal(err)
	}
	if n := rowstest.Count(t, office.Rows, part.SettingsRows(m)); n > 0 {
		t.Errorf("%d rows are left", n)
	}
}

func TestIntegrationBaselineHoldsTenYearsOfHourlyMarks(t *testing.T) {
	office, m := parttest.NewOffice(t), mesh.MailboxID{1}
	office.Open()
	const hours = 10 * 366 * 24
	prefix := func(m mesh.MailboxID) string { return part.SettingsRows(m) + "webmail/marks/user/" }
	rowstest.Fill(t, office.Rows, prefix(m), hours, nil)

	v := New(office.Host(), Deps{HandoverRules: func() []part.HandoverRule { return []part.HandoverRule{{Prefix: prefix}} }})
	if err := v.recordRows(t.Context(), m, &takeover.Record{Version: 2}); err != nil {
		t.Fatal(err)
	}
	if b, err := getBaseline(office.Rows, baselineKey(m, 2)); err != nil || len(b.Digests) != hours {
		t.Errorf("the baseline has %d of %d rows: %v", len(b.Digests), hours, err)
	}
}
