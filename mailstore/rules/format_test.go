package rules_test

import (
	"encoding/json"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"posthouse/mailstore/rules"
)

// storedPackedList is a row with packed conditions in their first format. Never change it.
const storedPackedList = `{"version":1,"rules":[{"if":[{"what":"packed","text":"[{\"what\":\"from\",\"text\":\"eva@x.test\"},` +
	`{\"what\":\"body\",\"text\":\"offer\"},{\"what\":\"list\",\"text\":\"talk\"},{\"what\":\"anylist\",\"not\":true}]"}],` +
	`"then":{"trash":true}}]}`

// releasedList has the fields that release 1.1 reads and writes back.
type releasedList struct {
	Version int `json:"version"`
	Rules   []struct {
		Any bool `json:"any,omitempty"`
		If  []struct {
			What string `json:"what"`
			Not  bool   `json:"not,omitempty"`
			Text string `json:"text,omitempty"`
			Size int64  `json:"size,omitempty"`
		} `json:"if"`
		Then rules.Action `json:"then"`
	} `json:"rules"`
}

func (o *office) storedList() (row string, released releasedList) {
	o.t.Helper()
	b, err := o.rows.Get("rules/" + petr.String() + "/list/set")
	if err == nil {
		err = json.Unmarshal(b, &released)
	}
	if err != nil {
		o.t.Fatal(err)
	}
	return string(b), released
}

func TestPackedRuleSurvivesTheReleaseAndFollowsRenames(t *testing.T) {
	o := openOffice(t)
	want := []rules.Rule{{If: []rules.Condition{{What: rules.From, Text: "eva@x.test"}, {What: rules.Body, Text: "offer"},
		{What: rules.List, Text: "talk"}, {What: rules.AnyList, Not: true}}, Then: rules.Action{Trash: true}}}
	if err := o.SetList(t.Context(), petr, want); err != nil {
		t.Fatal(err)
	}
	row, released := o.storedList()
	if rewritten, _ := json.Marshal(released); row != storedPackedList || string(rewritten) != row {
		t.Errorf("stored as %s, rewritten by the release as %s", row, rewritten)
	}
	if err := o.Rewrite(t.Context(), petr, rules.AddressChanges{Renamed: map[string]string{"eva@x.test": "ida@x.test"}}); err != nil {
		t.Fatal(err)
	}
	want[0].If[0].Text, want[0].If[0].Former = "ida@x.test", []string{"eva@x.test"}
	if got, err := o.List(petr); err != nil || !cmp.Equal(got, want) {
		t.Errorf("after a rename: %+v, %v", got, err)
	}
	if row, released := o.storedList(); len(released.Rules[0].If) != 1 {
		t.Errorf("a rename has unpacked the rule: %s", row)
	}
}

func TestReleaseNeverDeletesOrForwardsMoreMail(t *testing.T) {
	o := openOffice(t)
	rule := func(what rules.What, then rules.Action) rules.Rule {
		return rules.Rule{If: []rules.Condition{{What: what, Text: "x"}}, Then: then}
	}
	trash, forward := rule(rules.From, rules.Action{Trash: true}), rule(rules.From, rules.Action{Forward: "eva@x"})
	move := rule(rules.From, rules.Action{Folder: "Shop"})
	for name, c := range map[string]struct {
		list       []rules.Rule
		wantActive []int // in the release
	}{
		"released conditions": {[]rules.Rule{move, trash, forward}, []int{0, 1, 2}},
		"new rule flags":      {[]rules.Rule{rule(rules.Body, rules.Action{Flag: true}), trash, forward}, []int{1, 2}},
		"new rule moves":      {[]rules.Rule{trash, rule(rules.List, move.Then), trash, forward, move}, []int{0, 3, 4}},
		"new rule stops":      {[]rules.Rule{rule(rules.Body, rules.Action{Stop: true}), trash, forward, move}, []int{3}},
		"ignored rule stops": {[]rules.Rule{rule(rules.List, move.Then), rule(rules.From, rules.Action{Trash: true, Stop: true}), forward},
			nil},
	} {
		if err := o.SetList(t.Context(), petr, c.list); err != nil {
			t.Fatal(err)
		}
		var active []int
		_, released := o.storedList()
		for i, r := range released.Rules {
			if r.If[0].What != "packed" {
				active = append(active, i)
			}
		}
		if got, err := o.List(petr); err != nil || !cmp.Equal(got, c.list) || !slices.Equal(active, c.wantActive) {
			t.Errorf("%s: the release applies the rules %v, want %v; read back %+v, %v", name, active, c.wantActive, got, err)
		}
	}
}
