package command

import (
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"testing"
	"time"

	"posthouse/simtest"
)

// words holds the command-line arguments if this binary runs as posthouse-sim.
var words []string

// TestMain acts as posthouse-sim if the binary has that name, by running only TestPosthouseSim.
func TestMain(m *testing.M) {
	if !strings.HasPrefix(filepath.Base(os.Args[0]), "posthouse-sim") {
		os.Exit(simtest.RunStories(m))
	}

	time.Local = time.UTC // so that results do not depend on the machine's time zone
	words = append([]string{}, os.Args[1:]...)
	os.Args = []string{os.Args[0], "-test.run=^TestPosthouseSim$", "-test.timeout=0"}
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(400) // memory is cheaper here than time
	}
	os.Exit(m.Run())
}

// TestPosthouseSim is the program. Unless a test has failed, it exits the process before the testing package prints
// PASS.
func TestPosthouseSim(t *testing.T) {
	if words == nil {
		code := Main(t, []string{"help"}, Terminal{Out: t.Output(), Err: t.Output()})
		if code != exitOK {
			t.Errorf("help ends with %d", code)
		}
		return
	}
	info, err := os.Stdout.Stat()
	code := Main(t, words, Terminal{Out: os.Stdout, Err: os.Stderr, Bar: err == nil && info.Mode()&os.ModeCharDevice != 0})
	if !t.Failed() {
		os.Exit(code)
	}
}
