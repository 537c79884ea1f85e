package demo

import (
	"golang.org/x/sys/unix"

	"posthouse/mailstore/kv"
)

// maxUsedBytes is the most that a demo office counts as used on its disk.
const maxUsedBytes = 1 << 30

// Statfs describes the disk that holds dir for a demo office. An office warns when less than a tenth of its disk is free,
// but a demo shares a large disk with its user's files. So the disk's size leaves those out, and its free space is real.
func Statfs(dir string) (kv.FS, error) {
	var s unix.Statfs_t
	if err := unix.Statfs(dir, &s); err != nil {
		return kv.FS{}, err
	}
	total := int64(s.Blocks) * s.Bsize
	free := int64(s.Bavail) * s.Bsize
	return kv.FS{Total: min(total, free+maxUsedBytes), Free: free, Type: int64(uint32(s.Type))}, nil
}
