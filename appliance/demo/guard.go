package demo

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"
)

// StartGuard starts a watchdog process that stops the demo if the calling process exits without
// stopping it, for example because of a terminal signal, a closed pipe or SIGKILL. If remove is
// true, the watchdog also removes dir. The watchdog detects the exit when its standard input, a
// pipe from the calling process, is closed. Calling release stops the watchdog.
func StartGuard(exe, dir string, remove bool) (release func(), err error) {
	if dir, err = filepath.Abs(dir); err != nil {
		return nil, fmt.Errorf("resolve demo directory: %w", err)
	}
	c := exec.Command(exe, "demo", "guard", fmt.Sprintf("--remove=%t", remove), dir)
	c.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // detaches it from the terminal's signals
	c.Dir = "/"
	if _, err := c.StdinPipe(); err != nil {
		return nil, fmt.Errorf("start demo watchdog: %w", err)
	}
	if err := c.Start(); err != nil {
		return nil, fmt.Errorf("start demo watchdog: %w", err)
	}
	return func() { c.Process.Kill(); c.Wait() }, nil
}

// RunGuard is the body of the watchdog process started by StartGuard. It reads parent until EOF,
// then stops the demo and, if remove is true, removes dir.
func RunGuard(parent io.Reader, dir string, remove bool) error {
	io.Copy(io.Discard, parent)
	err := Down(dir)
	if remove {
		err = errors.Join(err, os.RemoveAll(dir))
	}
	return err
}

// WaitForHangup blocks until output to f can no longer be read, because the reader of the pipe has
// exited or the terminal was closed.
func WaitForHangup(f *os.File) {
	for {
		// With no events requested, poll reports only errors and hang-ups.
		n, err := unix.Poll([]unix.PollFd{{Fd: int32(f.Fd())}}, -1)
		if n > 0 || err != nil && !errors.Is(err, unix.EINTR) {
			return
		}
	}
}
