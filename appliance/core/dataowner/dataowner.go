// Package dataowner keeps a process that root started from leaving files in the data directory that the service cannot
// open. Every command that opens the directory itself, rather than through a running node, calls Become first.
package dataowner

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// keptCapabilities let the process open ports below 1024, and read what root has named, such as a TLS key or a backup.
const keptCapabilities = 1<<unix.CAP_NET_BIND_SERVICE | 1<<unix.CAP_DAC_READ_SEARCH

// Become permanently switches a process that runs as root to the owner of dataDir. It first creates those of ownDirs that
// are missing, for that owner, who may be unable to write to their parents. Any other process only creates ownDirs, and so
// does root if dataDir is missing or holds an office that has always run as root.
func Become(dataDir string, ownDirs ...string) error {
	owner := findOwner(dataDir)
	for _, dir := range ownDirs {
		if err := createDir(dir, owner); err != nil {
			return err
		}
	}
	if owner == nil {
		return nil
	}
	if err := checkLog(dataDir); err != nil {
		return AddRemedy(err, dataDir)
	}
	if err := switchUser(owner); err != nil {
		return fmt.Errorf("switch to the owner of %s: %w; run the command as the user %s", dataDir, err, userName(owner.Uid))
	}
	return nil
}

// AddRemedy adds the command that restores the owner of the files if err is a denied access to dataDir. It returns any
// other error unchanged.
func AddRemedy(err error, dataDir string) error {
	if err == nil {
		return nil
	}
	dir, absErr := filepath.Abs(dataDir)
	info, statErr := os.Stat(dataDir)
	// Badger does not wrap its errors, so the text is examined.
	isDenied := strings.Contains(err.Error(), syscall.EACCES.Error()) && strings.Contains(err.Error(), filepath.Clean(dataDir))
	if !isDenied || absErr != nil || statErr != nil {
		return err
	}
	uid := uint32(os.Geteuid())
	if uid == 0 {
		uid = stat(info).Uid
	}
	return fmt.Errorf("%w; to restore the owner of the files, run as root: chown -R %s %s", err, userName(uid), dir)
}

// findOwner returns the status of dataDir if the process must switch to its owner, and otherwise nil.
func findOwner(dataDir string) *syscall.Stat_t {
	dir, err := os.Stat(dataDir)
	if err != nil || os.Geteuid() != 0 || stat(dir).Uid == 0 {
		return nil // the command reports a directory that it cannot open
	}
	log, err := os.Lstat(filepath.Join(dataDir, "log"))
	if err == nil && log.IsDir() && stat(log).Uid == 0 {
		return nil
	}
	return stat(dir)
}

// createDir creates a missing directory and, unless owner is nil, gives it to that owner.
func createDir(dir string, owner *syscall.Stat_t) error {
	if _, err := os.Stat(dir); err == nil {
		return nil
	}
	if err := os.MkdirAll(dir, 0o755); err != nil || owner == nil {
		return err
	}
	return os.Lchown(dir, int(owner.Uid), int(owner.Gid))
}

// checkLog fails if root owns a file of the message log. With keptCapabilities, the log would open it for reading only, and
// fail later with an error that explains nothing.
func checkLog(dataDir string) error {
	dir := filepath.Join(dataDir, "log")
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, entry := range entries {
		info, err := entry.Info()
		if err == nil && info.Mode().IsRegular() && stat(info).Uid == 0 {
			return &fs.PathError{Op: "open", Path: filepath.Join(dir, entry.Name()), Err: syscall.EACCES}
		}
	}
	return err
}

// switchUser gives all threads the owner's IDs and keptCapabilities. A build with cgo cannot change the capabilities of
// all threads, and keeps none.
func switchUser(owner *syscall.Stat_t) error {
	header := &unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	sets := new([2]unix.CapUserData)
	if err := unix.Capget(header, &sets[0]); err != nil {
		return err
	}
	kept := sets[0].Permitted & keptCapabilities // a container may lack some
	*sets = [2]unix.CapUserData{{Permitted: kept, Effective: kept}}
	_, _, errno := syscall.AllThreadsSyscall(unix.SYS_PRCTL, unix.PR_SET_KEEPCAPS, 1, 0)
	canKeep := errno == 0

	gid, groups := findGroups(owner)
	if err := syscall.Setgroups(groups); err != nil {
		return err
	}
	if err := syscall.Setgid(gid); err != nil {
		return err
	}
	if err := syscall.Setuid(int(owner.Uid)); err != nil || !canKeep {
		return err
	}
	_, _, errno = syscall.AllThreadsSyscall(unix.SYS_CAPSET, uintptr(unsafe.Pointer(header)), uintptr(unsafe.Pointer(sets)), 0)
	if errno != 0 {
		return errno
	}
	return nil
}

// findGroups returns the groups that systemd would give the owner, or the directory's group if the owner has no account.
func findGroups(owner *syscall.Stat_t) (primary int, all []int) {
	account, err := user.LookupId(strconv.Itoa(int(owner.Uid)))
	if err != nil {
		return int(owner.Gid), nil
	}
	ids, _ := account.GroupIds() // the data needs no supplementary group
	for _, id := range ids {
		if gid, err := strconv.Atoi(id); err == nil {
			all = append(all, gid)
		}
	}
	primary, err = strconv.Atoi(account.Gid)
	if err != nil {
		return int(owner.Gid), all
	}
	return primary, all
}

// userName returns the name of a user, or the number if it has no account.
func userName(uid uint32) string {
	id := strconv.Itoa(int(uid))
	if account, err := user.LookupId(id); err == nil {
		return account.Username
	}
	return id
}

func stat(info fs.FileInfo) *syscall.Stat_t { return info.Sys().(*syscall.Stat_t) }
