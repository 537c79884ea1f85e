package domain

import "fmt"

// Level is the feature level of this build, which each node reports. Raise it for a setting that the previous release would
// not enforce; such a setting is rejected until every office has that level. DESIGN.md describes where new data goes.
//
// Level 9 stores each removal of messages as its own value.
const Level uint32 = 9

// MinLevel is the Level of MinRelease, the oldest release that can share a mesh with this build. Raising it makes
// TestNoGateHasExpired list the code to delete.
const (
	MinLevel   uint32 = 8
	MinRelease        = "1.6"
)

// CheckJoinLevel returns an error that names a joining node if its level is below MinLevel.
func CheckJoinLevel(name string, level uint32) error {
	if level < MinLevel {
		return fmt.Errorf("the office %s must run Posthouse %s or later to join", name, MinRelease)
	}
	return nil
}
