package processes

import (
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"posthouse/simtest/need"
)

// loopDisk is an ext4 file system that supports encryption. Unlike disk, it changes no setting of the kernel.
type loopDisk struct {
	tb      testing.TB
	image   string
	dir     string // where it is mounted
	options string // for mount
}

// newLoopDisk creates an image in folder and mounts it at dir, until the test ends.
func newLoopDisk(tb testing.TB, folder, dir string, sizeBytes int64, options string) *loopDisk {
	tb.Helper()
	need.Root(tb)
	need.Programs(tb, "mkfs.ext4", "losetup")
	own, err := os.MkdirTemp(folder, "posthouse-disk-")
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() {
		exec.Command("umount", "--lazy", dir).Run() // it fails if the test has left the disk unmounted
		os.RemoveAll(own)
	})

	d := &loopDisk{tb: tb, image: filepath.Join(own, "disk.img"), dir: dir, options: options}
	run(tb, "truncate", "--size", strconv.FormatInt(sizeBytes, 10), d.image)
	run(tb, "mkfs.ext4", "-q", "-b", "4096", "-O", "encrypt", d.image)
	d.mount()
	return d
}

func (d *loopDisk) mount() {
	d.tb.Helper()
	run(d.tb, "mount", "--mkdir", "-o", "loop,noinit_itable,"+d.options, d.image, d.dir)
}

// unmount returns when no mount namespace has the file system any longer. Only then has the kernel dropped its keys.
func (d *loopDisk) unmount() {
	d.tb.Helper()
	run(d.tb, "umount", d.dir)
	for end := time.Now().Add(slack); run(d.tb, "losetup", "--associated", d.image) != ""; <-time.After(20 * time.Millisecond) {
		if time.Now().After(end) {
			d.tb.Fatalf("%s is still in use", d.image)
		}
	}
}
