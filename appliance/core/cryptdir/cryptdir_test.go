package cryptdir_test

import (
	"bytes"
	"crypto/rand"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"posthouse/appliance/cluster/record"
	"posthouse/appliance/core/config"
	"posthouse/appliance/core/cryptdir"
	"posthouse/appliance/core/cryptdir/cryptdirtest"
	"posthouse/appliance/core/environment"
	"posthouse/appliance/core/fscrypt"
	"posthouse/simtest/need"
)

// office is a container with a pending encrypted directory.
type office struct {
	cryptdir.Dir
	env *environment.Environment
	cfg *config.Config
	key cryptdir.Key
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newOffice(kernel environment.Encryption, container string) *office {
	o := &office{
		env: &environment.Environment{Files: environment.DiskFiles(), Random: rand.Reader, Encryption: kernel},
		cfg: &config.Config{DataDir: container},
	}
	o.Dir = cryptdir.New(o.env, o.cfg)
	return o
}

func (o *office) create() (err error) {
	if err := o.Create([]byte("planted-word")); err != nil {
		return err
	}
	o.key, err = o.Key()
	return err
}

func (o *office) commit() error { return cryptdir.New(o.env, o.cfg.WithEncryption()).Commit() }

func (o *office) path(name string) string { return filepath.Join(o.cfg.DataDir, name) }

// open returns what a start would do.
func (o *office) open() string {
	cfg, err := o.Open()
	switch {
	case errors.Is(err, cryptdir.ErrLocked):
		return "locked"
	case err != nil:
		return "refused"
	case cfg.IsEncrypted():
		return "encrypted"
	}
	return "plain"
}

func TestOpen(t *testing.T) {
	for _, tc := range []struct{ steps, want string }{
		{"", "encrypted"},
		{"reboot", "plain"},
		{"lose-record", "plain"},
		{"lose-directory", "plain"},
		{"commit", "encrypted"},
		{"commit reboot", "locked"},
		{"commit reboot unlock", "encrypted"},
		{"commit store-half reboot", "encrypted"},
		{"commit lose-record", "refused"},
		{"commit lose-directory", "refused"},
		{"commit lose-directory lose-file", "refused"},
		{"commit lose-file reboot", "locked"},
		{"commit damage-file reboot", "locked"},
		{"commit damage-file reboot unlock", "encrypted"},
	} {
		t.Run(tc.steps, func(t *testing.T) {
			kernel := cryptdirtest.New()
			o := newOffice(kernel, t.TempDir())
			must(t, o.create())

			storeHalf := func(f *cryptdir.File) { f.StoredHalf = new(o.key.OtherHalf(f.DiskHalf)) }
			actions := map[string]func() error{
				"commit":         o.commit,
				"reboot":         func() error { kernel.Unmount(); return nil },
				"unlock":         func() error { return o.UnlockWithText(o.key.Format()) },
				"store-half":     func() error { return o.Update(storeHalf) },
				"lose-record":    func() error { return os.Remove(o.path("encrypted/node.json")) },
				"lose-directory": func() error { return kernel.Remove(o.path("encrypted")) },
				"lose-file":      func() error { return os.Remove(o.path("unlock.json")) },
				"damage-file":    func() error { return os.WriteFile(o.path("unlock.json"), []byte(`{"pending":true,`), 0o600) },
			}
			for step := range strings.FieldsSeq(tc.steps) {
				must(t, actions[step]())
			}

			if got := o.open(); got != tc.want {
				t.Fatalf("the start is %s, want %s", got, tc.want)
			}
			if got := o.IsPermanent(); got != strings.HasPrefix(tc.steps, "commit") {
				t.Errorf("IsPermanent = %v", got)
			}
			switch tc.want {
			case "plain":
				must(t, o.create())
			case "encrypted":
				_, err := o.Read()
				must(t, err)
			}
		})
	}
}

func TestNoNodeStartsInTheContainer(t *testing.T) {
	o := newOffice(cryptdirtest.New(), t.TempDir())
	must(t, os.WriteFile(o.path("node.key"), nil, 0o600))
	must(t, o.create())
	must(t, o.commit())

	err := record.New(o.env.Files, o.cfg.DataDir).Open(rand.Reader)
	if err == nil || !strings.Contains(err.Error(), "newer version") {
		t.Errorf("the container's record opens with %v", err)
	}
	if _, err := os.Stat(o.path("node.key")); err == nil {
		t.Error("the plain node's key remains")
	}
}

// loopDisk is a mounted ext4 image whose root belongs to the user nobody.
type loopDisk struct{ image, dir string }

const nobody = 65534

func run(t *testing.T, command ...string) {
	t.Helper()
	if out, err := exec.Command(command[0], command[1:]...).CombinedOutput(); err != nil {
		t.Fatalf("%v: %v: %s", command, err, out)
	}
}

func newLoopDisk(t *testing.T, feature string) loopDisk {
	need.Root(t)
	need.Programs(t, "mkfs.ext4", "mount")
	base := t.TempDir()
	must(t, os.Chmod(filepath.Dir(base), 0o755))

	d := loopDisk{image: filepath.Join(base, "image"), dir: filepath.Join(base, "disk")}
	must(t, os.Mkdir(d.dir, 0o755))
	run(t, "mkfs.ext4", "-q", "-O", feature, d.image, "16M")
	run(t, "mount", "-o", "loop", d.image, d.dir)
	t.Cleanup(func() { run(t, "umount", d.dir) })
	must(t, os.Chown(d.dir, nobody, nobody))
	return d
}

// withoutRoot calls f on a thread that has no privileges. The thread ends with its goroutine.
func withoutRoot(f func() error) error {
	result := make(chan error)
	go func() {
		runtime.LockOSThread()
		if _, _, errno := unix.RawSyscall(unix.SYS_SETRESUID, nobody, nobody, nobody); errno != 0 {
			result <- errno
			return
		}
		result <- f()
	}()
	return <-result
}

func TestPartKernelLocksTheDirectory(t *testing.T) {
	disk := newLoopDisk(t, "encrypt")
	o := newOffice(fscrypt.Kernel{}, disk.dir)
	reboot := func() {
		run(t, "umount", disk.dir)
		run(t, "mount", "-o", "loop", disk.image, disk.dir)
	}
	want := func(state string) {
		t.Helper()
		if got := o.open(); got != state {
			t.Fatalf("the start is %s, want %s", got, state)
		}
	}

	want("plain")
	must(t, withoutRoot(o.create))
	reboot()
	want("plain") // a pending directory is removed without its key

	must(t, withoutRoot(o.create))
	must(t, withoutRoot(o.commit))
	want("encrypted")
	reboot()
	want("locked")

	raw, err := os.ReadFile(disk.image)
	must(t, err)
	for _, secret := range []string{"planted-word", "recovery.key", o.key.Format(), string(o.key[:])} {
		if bytes.Contains(raw, []byte(secret)) {
			t.Errorf("the disk shows %q", secret)
		}
	}
	if !bytes.Contains(raw, []byte("disk_half")) {
		t.Error("the search does not find the plain file")
	}

	if err := o.Unlock(cryptdir.Key{1}); !errors.Is(err, fscrypt.ErrWrongKey) {
		t.Errorf("another key: %v", err)
	}
	want("locked")
	must(t, withoutRoot(func() error { return o.Unlock(o.key) }))
	want("encrypted")
}

func TestPartDirectoryThatAnAdministratorHasHandled(t *testing.T) {
	disk := newLoopDisk(t, "encrypt")
	link := disk.dir + "-link"
	must(t, os.Symlink(disk.dir, link))
	o := newOffice(fscrypt.Kernel{}, link)
	want := func(why, state string) {
		t.Helper()
		if got := o.open(); got != state {
			t.Fatalf("%s: the start is %s, want %s", why, got, state)
		}
	}

	must(t, os.MkdirAll(o.path("encrypted/other"), 0o700))
	if err := o.create(); err == nil || !strings.Contains(err.Error(), "move it away") {
		t.Fatalf("Create with an existing directory: %v", err)
	}
	want("an existing directory", "plain")
	must(t, os.Remove(o.path("encrypted/other")))
	must(t, os.Remove(o.path("encrypted")))

	must(t, o.create())
	must(t, o.commit())
	run(t, "umount", disk.dir)
	run(t, "mount", "-o", "loop", disk.image, disk.dir)

	start := func() error {
		_, err := o.Open()
		return err
	}
	if err := withoutRoot(start); !errors.Is(err, os.ErrPermission) || strings.Contains(err.Error(), "replace") {
		t.Errorf("another owner: %v", err)
	}
	run(t, "chown", "-R", strconv.Itoa(nobody), disk.dir)
	must(t, withoutRoot(func() error { return o.Unlock(o.key) }))
	must(t, withoutRoot(start))

	must(t, os.Rename(o.path("encrypted"), o.path("original")))
	run(t, "cp", "-a", o.path("original"), o.path("encrypted"))
	want("a plain copy", "refused")
}

func TestPartUnsupportedFileSystemIsLeftAlone(t *testing.T) {
	o := newOffice(fscrypt.Kernel{}, newLoopDisk(t, "^encrypt").dir)
	if err := withoutRoot(o.create); err == nil || !strings.Contains(err.Error(), "mkfs.ext4 -O encrypt") {
		t.Errorf("Create: %v", err)
	}

	entries, err := os.ReadDir(o.cfg.DataDir)
	must(t, err)
	if len(entries) != 1 || o.open() != "plain" {
		t.Errorf("the directory has %v, want only lost+found", entries)
	}
}
