package simtest

import (
	"os"
	"testing"

	"posthouse/simtest/need"
	"posthouse/simtest/phonetest"
)

func TestMain(m *testing.M) { os.Exit(RunStories(m)) }

// The stories with a model phone also pass without libwbxml, but then no independent decoder reads the responses.
func TestLibWBXMLIsAvailable(t *testing.T) {
	if phonetest.Unpacked("wbxml") == "" {
		need.Missing(t, "libwbxml")
	}
}
