package filetransfer

import (
	"slices"
	"strings"
	"testing"

	"posthouse/appliance/core/apitypes"
	"posthouse/mailstore/access"
	"posthouse/mailstore/labels"
)

func TestCategoriesAndLabelsAreImported(t *testing.T) {
	const categorized = "Keywords: =?utf-8?q?=C3=9A=C4=8Dty?=,VIP\nX-MS-Exchange-Organization-SCL: 1\nFrom: a@example.org"
	a := newAccount(t)
	a.expect("2+0+0, 0 existing", zipOf("Old.mbox", mboxOf(categorized, "Keywords: advertising\nFrom: b@example.org")))
	if got := strings.Join(a.contents(), "\n"); !strings.Contains(got, "[=c3=9a=c4=8dty VIP") || strings.Contains(got, "advertising") {
		t.Errorf("imported:\n%s", got)
	}

	named := labels.Set{{Keyword: "VIP", Name: "Customers", Color: 2}}
	a.check(a.newImporter(nil).importLabels(t.Context(), named))
	a.add("INBOX", 1e9, strings.ReplaceAll(categorized+"\n\nThe user has removed the labels.\n", "\n", "\r\n"))
	for _, format := range []string{apitypes.ExportMaildir, apitypes.ExportMbox} {
		b := newAccount(t)
		b.expect("3+0+0, 0 existing", a.export(format))
		got, err := access.StoredLabels(b.h.Store.Rows(), b.box.ID())
		if err != nil || !slices.Equal(got, named) || !slices.Equal(a.contents(), b.contents()) {
			t.Errorf("%s: %v, %v, %q", format, got, err, without(b.contents(), a.contents()))
		}
	}
}
