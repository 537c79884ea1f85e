package preferences

import (
	"fmt"
	"strings"
	"testing"

	"posthouse/mailstore"
	"posthouse/mailstore/access"
)

func TestRuleLabelsExistingMail(t *testing.T) {
	s := openSite(t)
	add := func(flags ...mailstore.Flag) {
		m := access.NewMessage{Content: strings.NewReader("Subject: order\r\n\r\n"), Flags: flags}
		if _, err := s.mail.Add(t.Context(), inbox, m); err != nil {
			t.Fatal(err)
		}
	}
	apply := func(keyword string) (page string) {
		form := fields(s.get(200, "/me/rules/edit", nil))
		for name, value := range map[string]string{"what": "subject", "text": "order", "label": keyword, "do": "existing"} {
			form.Set(name, value)
		}
		page = s.press(s.get(200, "/me/rules/edit", form), "count", "folder", inbox)
		return s.press(page, "confirm")
	}

	add("$label2")
	s.add(inbox, "petra@example.net", "Another order", "")
	page := apply("$label2")
	s.has(page, "add the label “Work”", "1 message labeled")
	s.has(s.get(200, "/me/rules/edit?n=0", nil), `value="$label2" selected>Work<`)

	s.press(page, "undo")
	found, err := s.mail.SearchIDs(t.Context(), inbox, access.Query{WithFlags: []mailstore.Flag{"$label2"}}, 10)
	if err != nil || len(found) != 1 {
		t.Errorf("after the undo, these have the label: %v, %v", found, err)
	}

	var others []mailstore.Flag
	for i := range mailstore.MaxKeywords - 1 {
		others = append(others, mailstore.Flag(fmt.Sprint("k", i)))
	}
	add(others...)
	s.has(apply("VIP"), "at most 59 different labels")
}
