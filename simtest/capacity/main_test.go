package capacity

import (
	"os"
	"testing"
	"time"
)

// TestMain runs the stories in UTC. A simulated company has no time zone of its own, so it would use the machine's.
func TestMain(m *testing.M) {
	time.Local = time.UTC
	os.Exit(m.Run())
}
