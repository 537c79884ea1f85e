package access

import (
	"testing"

	"posthouse/mailstore/journal/journaltest"
	"posthouse/mailstore/kv"
)

func TestAngleBracketsMatchAWholeAddress(t *testing.T) {
	disk := journaltest.NewDisk(t)
	o := newOffice(t, t, disk, new(kv.Memory))
	defer o.close(t, disk)
	for _, to := range []string{"Anna <ANNA@x.test>", "joanna@x.test, anna@x.test", "joanna@x.test", "anna@x.test.example",
		`"<anna@x.test>" <max@x.test>`} {
		o.add("INBOX", "To: "+to+"\r\n\r\nHello\r\n")
	}
	for _, stage := range []string{"not indexed", "indexed"} {
		found, err := o.with.SearchIDs(o.ctx, "INBOX", Query{Fields: []Field{{"To", "<anna@x.test>"}}}, 10)
		if err != nil || len(found) != 2 || found[0].ID.UID+found[1].ID.UID != 3 {
			t.Errorf("%s: found %v, %v; want the first two messages", stage, found, err)
		}
		o.check(o.indexer.CatchUp(o.ctx))
	}
}
