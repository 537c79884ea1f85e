package imapfetch_test

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"posthouse/mailstore/imapfetch"
)

func TestImportFromPosthouseKeepsEveryByte(t *testing.T) {
	old, here := newOffice(t), newOffice(t)
	at := time.Date(2019, 3, 4, 5, 6, 7, 0, time.UTC)
	old.put("INBOX", "Content-Transfer-Encoding: binary\r\n\r\na\x00b\x80c", at)
	old.put("INBOX", "Content-Transfer-Encoding: base64\r\n\r\nYWJj\r\n", at)
	src := imapfetch.Source{URL: "imaps://old.company.test", Login: "petr", Password: "right"}
	here.must(here.into(old.serve(true)).Mailbox(t.Context(), src, here.box, func(imapfetch.Progress) {}))
	if diff := cmp.Diff(old.all(), here.all()); diff != "" {
		t.Error(diff)
	}
}
