package mime

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
)

func TestWordsWithoutADomainAreAName(t *testing.T) {
	texts := func(list []Address) string {
		var all []string
		for _, a := range list {
			all = append(all, a.Text())
		}
		return strings.Join(all, "|")
	}

	for _, c := range []struct{ field, from, to, email string }{
		{"Horka, Jitka <j@a.test>", "Horka, Jitka <j@a.test>", "Horka, Jitka <j@a.test>", "j@a.test"},
		{"Big Company, Inc. <j@a.test>", "Big Company, Inc. <j@a.test>", "Big Company|Inc. <j@a.test>", "j@a.test"},
		{"=?utf-8?q?Hork=C3=A1?=, J <j@a.test>, Novak, P <p@a.test>", "Horká, J <j@a.test>|Novak, P <p@a.test>",
			"Horká, J <j@a.test>|Novak, P <p@a.test>", "j@a.test"},
		{"root, j@a.test", "root <j@a.test>", "root|j@a.test", "j@a.test"},
		{"Horka (Sales), Jitka <j@a.test>", "Sales|Jitka <j@a.test>", "Sales|Jitka <j@a.test>", "j@a.test"},
		{"Jitka Horka", "Jitka Horka", "Jitka Horka", ""},
		{"Horka, Jitka", "Horka, Jitka", "Horka|Jitka", ""},
		{`"Stastny, Radim" </O=COMPANY/CN=RADIM>`, "Stastny, Radim", "Stastny, Radim", ""},
		{"Mail Delivery <>", "Mail Delivery", "Mail Delivery", ""},
		{"Jitka, Team: j@a.test;", "Jitka|Team|j@a.test|", "Jitka|Team|j@a.test|", "j@a.test"},
	} {
		list, _ := ParseAddresses([]byte(c.field), MaxAddresses)
		stored := Envelope{From: list, To: list}
		before := fmt.Sprint(stored)
		e := stored.ForDisplay()
		if texts(e.From) != c.from || texts(e.To) != c.to || e.Author().Email() != c.email || stored.Author().Email() != c.email {
			t.Errorf("%s: from %q, to %q, author %q", c.field, texts(e.From), texts(e.To), e.Author())
		}
		if strings.Contains(fmt.Sprint(e), MissingDomain) || !reflect.DeepEqual(e.ForDisplay(), e) || fmt.Sprint(stored) != before {
			t.Errorf("%s: %v became %v", c.field, stored, e)
		}
	}
}

// Imports recognize a message by a digest of this form, and IMAP clients cache it.
func TestTheStoredFormOfASplitNameIsUnchanged(t *testing.T) {
	list, _ := ParseAddresses([]byte("Horka, Jitka <j@a.test>"), MaxAddresses)
	if got := fmt.Sprintf("%q", list); got != `[{"" "Horka" "MISSING_DOMAIN"} {"Jitka" "j" "a.test"}]` {
		t.Error(got)
	}
}

func TestARecordedSenderHasNoPlaceholder(t *testing.T) {
	for recorded, want := range map[string]string{"jitka@missing_domain": "jitka", "Team@": "Team", "j@a.test": "j@a.test", "<>": "<>"} {
		if got := SplitAddress("", recorded).Label(); got != want {
			t.Errorf("%s: %s", recorded, got)
		}
	}
}

func TestQuoteName(t *testing.T) {
	for stored, want := range map[string]string{
		"IT Support@MISSING_DOMAIN": `"IT Support"`,
		"it@example.net":            "it@example.net",
		`"a@b"`:                     `"a@b"`,
		"":                          "",
	} {
		if got := QuoteName(stored); got != want || UnquoteName(got) != stored {
			t.Errorf("%q becomes %q, and then %q", stored, got, UnquoteName(got))
		}
	}
}
