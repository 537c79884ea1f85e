package imapfetch_test

import (
	"strings"
	"testing"
	"time"

	"posthouse/mailstore/imapfetch"
)

func TestOutlookCategoriesBecomeKeywordsAndStay(t *testing.T) {
	old, here := newOffice(t), newOffice(t)
	old.put("INBOX", "Keywords: Red category, Work\r\nX-MS-Exchange-Organization-SCL: 1\r\n\r\n", time.Unix(1e9, 0))
	f := here.into(old.serve(true))
	source := imapfetch.Source{URL: "imaps://old.company.test", Login: "petr", Password: "right"}

	for _, run := range []string{"first", "repeated", "without its state"} {
		if run == "without its state" {
			here.must(f.Forget(t.Context(), here.box.ID()))
		}
		_, err := f.Sync(t.Context(), source, here.box, imapfetch.Options{}, func(imapfetch.Progress) {})
		here.must(err)
		if got := here.all(); len(got) != 1 || !strings.Contains(got[0], "[Red=20category $label2]") {
			t.Errorf("%s: %q", run, got)
		}
	}
}
