package rules

import (
	"encoding/json"
	"slices"
)

// Release 1.1 keeps and ignores a rule with a condition that it does not know. That alone is not
// safe, for two reasons:
//
//   - Its editor drops the unknown condition and saves the others, so the rule matches more mail.
//   - An ignored rule no longer keeps mail from the rules below it, which may delete or forward it.
//
// So the conditions of both kinds of rules are stored inside one condition of the kind packed. The
// release then ignores these rules, and its editor finds no condition to save.

// packed is the kind of a stored condition whose Text is the JSON array of the rule's conditions.
const packed What = "packed"

// isReleased reports whether release 1.1 knows the condition.
func (c Condition) isReleased() bool {
	return slices.Contains([]What{From, To, Subject, Larger, Files, Outside}, c.What)
}

// pack returns rules in their stored form.
func pack(list []Rule) []Rule {
	list = unpack(slices.Clone(list)) // an undo form of the release can send a packed rule
	var skipsStop, skipsMove bool     // the release ignores an earlier rule with that action
	for i := range list {
		r := &list[i]
		isExposed := skipsStop && (r.Then.Trash || r.Then.Forward != "") || skipsMove && r.Then.Trash
		if !isExposed && !slices.ContainsFunc(r.If, func(c Condition) bool { return !c.isReleased() }) {
			continue
		}
		skipsStop, skipsMove = skipsStop || r.Then.Stop, skipsMove || r.Then.Folder != ""
		text, _ := json.Marshal(r.If) // strings and numbers always encode
		r.If = []Condition{{What: packed, Text: string(text)}}
	}
	return list
}

// unpack reverses pack in place. Conditions that cannot be decoded stay packed and match nothing.
func unpack(list []Rule) []Rule {
	for i, r := range list {
		if len(r.If) != 1 || r.If[0].What != packed {
			continue
		}
		var conditions []Condition
		if json.Unmarshal([]byte(r.If[0].Text), &conditions) == nil {
			list[i].If = conditions
		}
	}
	return list
}
