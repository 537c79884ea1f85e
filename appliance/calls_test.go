package appliance

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"posthouse/appliance/core/reftest"
)

// A branch-only office may be stolen, so every endpoint that admits it must be a deliberate choice.
func TestReferenceIsCurrent(t *testing.T) {
	n, _ := startNode(t, t.TempDir())
	var lines []string
	for _, p := range n.parts {
		for _, c := range p.Calls {
			lines = append(lines, fmt.Sprintf("%s: %s\n", c.From, c.Pattern))
		}
	}
	slices.Sort(lines)
	reftest.CheckFile(t, "testdata/calls.txt", []byte(strings.Join(lines, "")))
	checkSettingsReferences(t)
}
