package move

import (
	"bytes"
	"strings"
	"testing"

	"posthouse/mailstore/rows"
	"posthouse/mailstore/rows/rowstest"
	"posthouse/mesh"
)

func TestIntegrationMoveOfMoreRowsThanAFrameLists(t *testing.T) {
	from, to, m := open(t), open(t), mesh.MailboxID{1}
	from.mailbox(t, m)
	const n = 68_000
	prefix := from.RowPrefixes(m)[0]
	rowstest.Fill(t, from.Rows, prefix+strings.Repeat("k", 950), n, []byte("v"))
	rowstest.Fill(t, to.Rows, prefix+"stale", 1, nil)

	copyRound(t, from, to, m, true)
	if got := rowstest.Count(t, to.Rows, prefix); got != n {
		t.Errorf("the copy has %d rows, want %d", got, n)
	}
}

func TestIntegrationMoveRemovesManyStaleRows(t *testing.T) {
	from, to, m := open(t), open(t), mesh.MailboxID{1}
	from.mailbox(t, m)
	prefix := from.RowPrefixes(m)[0]
	rowstest.Fill(t, to.Rows, prefix, rowstest.ManyRows, nil)
	rowstest.Fill(t, from.Rows, prefix, 1, []byte("v"))

	copyRound(t, from, to, m, true)
	if got := rowstest.Count(t, to.Rows, prefix); got != 1 {
		t.Errorf("the copy has %d rows, want 1", got)
	}
}

func TestIntegrationMergeOfMoreRowsThanFitInMemory(t *testing.T) {
	const n = 260
	to := open(t)
	box := to.mailbox(t, mesh.MailboxID{1})
	valueOf := func(key string) []byte { return append(make([]byte, 1<<20), key...) }

	give := func(c *Conn) error {
		if err := c.Write(&folderBatch{}); err != nil {
			return err
		}
		for i := range n {
			key := rowstest.Key("photo/", i)
			if err := c.Write(&item{Key: key, Value: valueOf(key)}); err != nil {
				return err
			}
		}
		return to.sendRows(c, nil)
	}
	intact := 0
	restore := func(old rows.Reader) error {
		return old.Scan("photo/", func(key string, value []byte) bool {
			if bytes.Equal(value, valueOf(key)) {
				intact++
			}
			return true
		})
	}

	err := exchange(noLimit, give, func(c *Conn) error { return Merge(t.Context(), to, c, box, "", restore) })
	if err != nil || intact != n {
		t.Errorf("%d of %d rows are intact: %v", intact, n, err)
	}
}
