package cli

import (
	"runtime/debug"
	"testing"
)

func TestVersionNamesTheCommitWhereNoneWasLinkedIn(t *testing.T) {
	revision := debug.BuildSetting{Key: "vcs.revision", Value: "1e2968b0b7c2f1d5f6f8a1a9d3c4b5a697887766"}
	for name, c := range map[string]struct {
		settings []debug.BuildSetting
		want     string
	}{
		"a clean checkout":    {[]debug.BuildSetting{revision, {Key: "vcs.modified", Value: "false"}}, "~0.g1e2968b0"},
		"files were changed":  {[]debug.BuildSetting{revision, {Key: "vcs.modified", Value: "true"}}, "~0.g1e2968b0+dirty"},
		"no git":              {[]debug.BuildSetting{{Key: "GOOS", Value: "linux"}}, "~0.unknown"},
		"a revision is short": {[]debug.BuildSetting{{Key: "vcs.revision", Value: "42"}}, "~0.g42"},
	} {
		if got := buildVersion(&debug.BuildInfo{Settings: c.settings}); got != nextRelease+c.want {
			t.Errorf("%s: %q, want %q", name, got, nextRelease+c.want)
		}
	}
}

func TestVersionOfAProgramInstalledByItsTag(t *testing.T) {
	tag := "v" + nextRelease + ".0"
	for module, want := range map[string]string{tag: nextRelease, tag + "+dirty": nextRelease + "~0.unknown"} {
		if got := buildVersion(&debug.BuildInfo{Main: debug.Module{Version: module}}); got != want {
			t.Errorf("%s: %q, want %q", module, got, want)
		}
	}
}
