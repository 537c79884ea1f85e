package rules

import (
	"encoding/json"
	"slices"

	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

// Releases up to 1.4 ignore Action.Label and perform a rule's other actions, but drop the field when they rewrite the list.
// A second row, which they keep, therefore holds each rule's conditions and label.

func labelsKey(m mesh.MailboxID) string { return prefix(m) + "list-labels" + setSuffix }

func hasLabel(r Rule) bool { return r.Then.Label != "" }

// putLabels writes that row. Once it exists it is never deleted, so that a restore does not bring back an outdated one.
func putLabels(t *rows.Tx, m mesh.MailboxID, rules []Rule) error {
	old, err := t.Get(labelsKey(m))
	if err != nil || old == nil && !slices.ContainsFunc(rules, hasLabel) {
		return err
	}

	saved := list{Version: 1}
	for _, r := range rules {
		saved.Rules = append(saved.Rules, Rule{If: r.If, Then: Action{Label: r.Then.Label}})
	}
	value, err := json.Marshal(saved)
	t.Put(labelsKey(m), value)
	return err
}

// recoverLabels puts the labels back into rules that an older release has rewritten, if their conditions are the same.
func (s *Store) recoverLabels(m mesh.MailboxID, rules []Rule) []Rule {
	if len(rules) == 0 || slices.ContainsFunc(rules, hasLabel) {
		return rules
	}

	saved, _ := read[list](s, labelsKey(m)) // the rules work without it
	for i, r := range rules {
		n := slices.IndexFunc(saved.Rules, func(old Rule) bool { return slices.EqualFunc(r.If, old.If, Condition.continues) })
		if n >= 0 {
			rules[i].Then.Label = saved.Rules[n].Then.Label
			saved.Rules = slices.Delete(saved.Rules, n, n+1)
		}
	}
	return rules
}

// continues reports whether c is the same as an earlier condition, except for a renamed address.
func (c Condition) continues(old Condition) bool {
	isSameTest := c.What == old.What && c.Not == old.Not && c.Size == old.Size
	return isSameTest && (c.Text == old.Text || slices.Contains(c.Former, old.Address()))
}
