package simtest

import (
	"os"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// RunStories is the TestMain of a package with stories, and returns the exit code.
//
// Stories run in UTC, because a simulated company has no time zone of its own and would use the machine's. Their temporary
// files are in memory if the machine has room there, because the nodes sync their small files hundreds of times in each story.
func RunStories(m *testing.M) int {
	time.Local = time.UTC

	const memoryDir, neededBytes = "/dev/shm", 1 << 30
	var memory unix.Statfs_t
	err := unix.Statfs(memoryDir, &memory)
	if err == nil && int64(memory.Bavail)*memory.Bsize >= neededBytes {
		os.Setenv("TMPDIR", memoryDir) // fails only for an invalid name
	}
	return m.Run()
}
