package rules_test

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"posthouse/mailstore/rows"
	"posthouse/mailstore/rules"
)

// storedPackedList is a row with packed conditions in their first format. Never change it.
const storedPackedList = `{"version":1,"rules":[{"if":[{"what":"packed","text":"[{\"what\":\"from\",\"text\":\"eva@x.test\"},` +
	`{\"what\":\"body\",\"text\":\"offer\"},{\"what\":\"list\",\"text\":\"talk\"},{\"what\":\"anylist\",\"not\":true}]"}],` +
	`"then":{"trash":true}}]}`

func (o *office) putRow(name, value string) {
	o.t.Helper()
	space := "rules/" + petr.String() + "/"
	o.must(o.rows.Update(o.t.Context(), space, func(tx *rows.Tx) error {
		tx.Put(space+name, []byte(value))
		return nil
	}))
}

// wantRow checks a stored row. want is "" for a missing one.
func (o *office) wantRow(name, want string) {
	o.t.Helper()
	if got, err := o.rows.Get("rules/" + petr.String() + "/" + name); err != nil || string(got) != want {
		o.t.Errorf("row %s is %q, %v; want %q", name, got, err, want)
	}
}

func TestPackedRuleIsReadAndFollowsRenames(t *testing.T) {
	o := openOffice(t)
	o.putRow("list/set", storedPackedList)
	want := []rules.Rule{{If: []rules.Condition{{What: rules.From, Text: "eva@x.test"}, {What: rules.Body, Text: "offer"},
		{What: rules.List, Text: "talk"}, {What: rules.AnyList, Not: true}}, Then: rules.Action{Trash: true}}}
	if got, err := o.List(petr); err != nil || !cmp.Equal(got, want) {
		t.Errorf("read %+v, %v", got, err)
	}

	o.must(o.Rewrite(t.Context(), petr, rules.AddressChanges{Renamed: map[string]string{"eva@x.test": "ida@x.test"}}))
	want[0].If[0].Text, want[0].If[0].Former = "ida@x.test", []string{"eva@x.test"}
	if got, err := o.List(petr); err != nil || !cmp.Equal(got, want) {
		t.Errorf("after a rename: %+v, %v", got, err)
	}
}

// 1.6 reads these rows after a rollback or a move.
func TestStoredRules(t *testing.T) {
	o := openOffice(t)
	rule := rules.Rule{If: []rules.Condition{{What: rules.Body, Text: "offer"}}, Then: rules.Action{Label: "VIP"}}
	o.must(o.SetList(t.Context(), petr, []rules.Rule{rule}))
	o.wantRow("list/set", `{"version":1,"rules":[{"if":[{"what":"body","text":"offer"}],"then":{"label":"VIP"}}]}`)
	o.wantRow("list-labels/set", "")
}

// 1.6 ends a reply that is only in reply/set.
func TestStoredReplyIsInAllThreeRows(t *testing.T) {
	o := openOffice(t)
	o.setReply(rules.AutoReply{Text: "Away", InternalText: "Secret", From: "2027-01-04", Until: "2027-01-15"})
	o.wantRow("set", "\xa2\x03\x64Away\x04\x6a2027-01-15")
	o.wantRow("away/set", `{"version":1,"from":"2027-01-04"}`)
	o.wantRow("reply/set", `{"version":1,"text":"Away","internal_text":"Secret","from":"2027-01-04","until":"2027-01-15"}`)
}
