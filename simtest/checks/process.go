package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"posthouse/simtest/need"
)

// lockGroups waits until no group runs in any checkout of this user. Closing the file releases the lock.
func lockGroups() (*os.File, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return nil, err
	}
	dir := filepath.Join(cache, "posthouse")
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	lock, err := os.Create(filepath.Join(dir, "groups.lock"))
	if err != nil {
		return nil, err
	}

	err = unix.Flock(int(lock.Fd()), unix.LOCK_EX|unix.LOCK_NB)
	if errors.Is(err, unix.EWOULDBLOCK) {
		fmt.Println("Another group is running. Waiting for it to end.")
		err = unix.Flock(int(lock.Fd()), unix.LOCK_EX)
	}
	if err != nil {
		lock.Close()
		return nil, fmt.Errorf("lock %s: %w", lock.Name(), err)
	}
	return lock, nil
}

// execute runs a command without the settings by which a caller could narrow its tests, or give it an older image. It returns
// the CPU time of the command and all its descendants. No other child process may run meanwhile.
func execute(command []string) (cpu time.Duration, err error) {
	// Detached processes, such as a demo's offices, become our children, so that their time counts.
	if err := unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0); err != nil {
		return 0, fmt.Errorf("adopt detached processes: %w", err)
	}

	cmd := exec.Command(command[0], command[1:]...)
	cmd.Env = append(os.Environ(), need.Variable+"=1", "TESTFLAGS=-count=1", "MAKEFLAGS=", "IMAGE_DIST=", "DEBIAN=")
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	if err := cmd.Start(); err != nil {
		return 0, err
	}
	defer cmd.Process.Release()

	for {
		var status unix.WaitStatus
		var usage unix.Rusage
		pid, err := unix.Wait4(-1, &status, 0, &usage)
		if err != nil && !errors.Is(err, unix.EINTR) {
			return cpu, fmt.Errorf("wait for %s: %w", command[0], err)
		}
		cpu += time.Duration(usage.Utime.Nano() + usage.Stime.Nano())

		switch {
		case pid != cmd.Process.Pid:
			continue
		case status.Signaled():
			return cpu, fmt.Errorf("signal: %v", status.Signal())
		case status.ExitStatus() != 0:
			return cpu, fmt.Errorf("exit status %d", status.ExitStatus())
		}
		return cpu, nil
	}
}
