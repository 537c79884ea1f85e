package scenario

import (
	"reflect"
	"strings"
)

// ValidKeys lists the actions apart from the other keys, for config.Decode's report of an unknown key.
func (Event) ValidKeys() string {
	var actions, others []string
	for f := range reflect.TypeFor[Event]().Fields() {
		key := f.Tag.Get("toml")
		if _, ok := verbs[key]; ok {
			actions = append(actions, key)
		} else {
			others = append(others, key)
		}
	}
	return "actions are " + strings.Join(actions, ", ") + "; the other keys are " + strings.Join(others, ", ")
}
