package rules_test

import (
	"testing"

	"posthouse/mailstore/rules"
	"posthouse/transport"
)

func TestLabelsOfRulesSurviveAnOlderRelease(t *testing.T) {
	o := openOffice(t)
	wantDelivery := func(want string) {
		t.Helper()
		if got := o.delivers(transport.Envelope{}, letter("eva@x.test", "order")); got != want {
			t.Errorf("delivered as %s, want %s", got, want)
		}
	}
	list := []rules.Rule{
		{If: []rules.Condition{{What: rules.From, Text: "eva@x.test"}}, Then: rules.Action{Label: "VIP"}},
		{If: []rules.Condition{{What: rules.Subject, Text: "order"}}, Then: rules.Action{Label: "$label2"}},
	}
	o.must(o.SetList(t.Context(), petr, list))
	wantDelivery("INBOX [VIP $label2]")

	// 1.6 has stored the copy. Then 1.4 has reordered the rules, added an action and followed a rename.
	o.putRow("list-labels/set", `{"version":1,"rules":[{"if":[{"what":"from","text":"eva@x.test"}],"then":{"label":"VIP"}},
		{"if":[{"what":"subject","text":"order"}],"then":{"label":"$label2"}}]}`)
	o.putRow("list/set", `{"version":1,"rules":[{"if":[{"what":"subject","text":"order"}],"then":{"read":true}},
		{"if":[{"what":"from","text":"eve@x.test","former":["eva@x.test"]}],"then":{}}]}`)
	wantDelivery(`INBOX [\Seen VIP $label2]`)

	list[0].Then = rules.Action{Flag: true}
	o.must(o.SetList(t.Context(), petr, list[:1]))
	wantDelivery(`INBOX [\Flagged]`)
	o.wantRow("list-labels/set", `{"version":1,"rules":null}`) // 1.6 finds no label, and a restore finds no missing row
}
