package imapfetch_test

import (
	"strings"
	"testing"
	"time"

	"posthouse/mailstore/imapfetch"
)

func TestEveryRunNamesTheRightsProtectedMessages(t *testing.T) {
	old, here := newOffice(t), newOffice(t)
	old.put("INBOX", "Subject: Salaries\r\nContent-Class: rpmsg.message\r\n\r\nText\r\n", time.Unix(1e9, 0))
	old.put("INBOX", "Subject: Lunch\r\n\r\nContent-Class: rpmsg.message\r\n", time.Unix(1e9, 0))
	f := here.into(old.serve(true))
	source := imapfetch.Source{URL: "imaps://old.company.test", Login: "petr", Password: "right"}

	for _, run := range []string{"first", "repeated"} {
		r, err := f.Sync(t.Context(), source, here.box, imapfetch.Options{}, func(imapfetch.Progress) {})
		here.must(err)
		const want = "rights management can open: 1, namely “Salaries” (2001-09-09 01:46)."
		if len(here.all()) != 2 || len(r.Notes) != 1 || !strings.Contains(r.Notes[0], want) {
			t.Errorf("%s: %+v", run, r)
		}
	}
}
