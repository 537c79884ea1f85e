package rules

import "encoding/json"

// packed is the kind of a stored condition whose Text is the JSON array of the rule's conditions. Releases up to 1.6 store some
// rules in this form, to hide them from 1.1.
const packed What = "packed"

// unpack expands packed conditions in place. Conditions that cannot be decoded stay packed and match nothing.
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
