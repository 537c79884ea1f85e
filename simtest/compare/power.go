package main

import (
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// cutPower kills the office just after it has accepted mail, and drops its files from the page cache. It measures the time
// from the next start until a user has that mail, and a message that was sent after the start.
func (o *office) cutPower() (sample, error) {
	const accepted = 20
	c, err := o.open(0, "INBOX")
	if err != nil {
		return nil, err
	}
	want := c.exists + accepted + 1
	c.logout()
	send := func(messages int) error {
		return load{sessions: 1, messages: messages, sizeBytes: 4 * kib}.send(o.homeSMTP, mailDomain, 1, nil)
	}
	if err := send(accepted); err != nil {
		return nil, err
	}
	commandLine := readText(fmt.Sprintf("/proc/%d/cmdline", o.homePIDs[0]))
	args := strings.Split(strings.TrimSuffix(commandLine, "\x00"), "\x00")
	killTrees(o.homePIDs)
	if err := evictFiles(o.homeData); err != nil {
		return nil, err
	}
	start := time.Now()
	node := exec.Command(args[0], args[1:]...)
	if err := node.Start(); err != nil {
		return nil, err
	}
	o.allPIDs[0] = node.Process.Pid
	o.homePIDs[0] = node.Process.Pid
	const interval = 20 * time.Millisecond
	if err := poll(interval, setupLimit, func() error { return send(1) }); err != nil {
		return nil, err
	}
	if err := poll(interval, setupLimit, func() error { return o.readNewest(want) }); err != nil {
		return nil, err
	}
	elapsed := time.Since(start)
	waitUntilQuiet(o.homePIDs, time.Second, quietLimit)
	return sample{"restart": {value: milliseconds(elapsed)}}, nil
}

// readNewest verifies the number of messages in the first user's inbox, and reads the last one.
func (o *office) readNewest(count int) error {
	c, err := o.login(0)
	if err != nil {
		return err
	}
	defer c.logout()
	if err := c.checkCount("INBOX", count); err != nil {
		return err
	}
	return c.run("FETCH * "+bodyItems, nil)
}

// evictFiles removes the files below dir from the page cache. The kernel drops only pages that are on the disk.
func evictFiles(dir string) error {
	if err := syncDisk(dir); err != nil {
		return err
	}
	return filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		f, err := os.Open(path)
		if err != nil {
			return err
		}
		defer f.Close()
		return unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED)
	})
}
