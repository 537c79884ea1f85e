package rules

import (
	"slices"

	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

// Releases up to 1.4 drop Action.Label when they rewrite the list, so 1.5 and 1.6 also store each rule's conditions and label in a
// second row.

func labelsKey(m mesh.MailboxID) string { return prefix(m) + "list-labels" + setSuffix }

func hasLabel(r Rule) bool { return r.Then.Label != "" }

// clearLabels empties that row, or recoverLabels would bring back a removed label, here and in 1.6. The row itself stays, because
// a restore would fill a missing one from the backup.
func clearLabels(t *rows.Tx, m mesh.MailboxID) error {
	old, err := t.Get(labelsKey(m))
	if err != nil || old == nil {
		return err
	}
	return putJSON(t, labelsKey(m), false, list{Version: 1})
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
