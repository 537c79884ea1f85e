// Package cryptdir manages an office's encrypted data directory and its key files. The configured data directory stays
// plain and becomes a container, whose subdirectory "encrypted" holds everything except other offices' backups. The
// package does not obtain the key: see appliance.AwaitUnlock.
package cryptdir

import (
	"bytes"
	"crypto/ed25519"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/config"
	"posthouse/appliance/core/environment"
	"posthouse/appliance/core/fscrypt"
	"posthouse/mesh"
)

const (
	fileName   = "unlock.json"  // in the container
	keyName    = "recovery.key" // in the encrypted directory
	recordName = "node.json"    // in both
)

// blockingRecord is the container's node.json. Its format is unknown to every release, so none starts a new office there.
const blockingRecord = "{\"version\": 2}\n667bf2cbcfd57752\n"

// ErrLocked is returned by Open until Unlock has succeeded. A locked office refuses all operations with its code.
var ErrLocked = apitypes.Errorf(apitypes.Unavailable, "disk.locked", "This office is locked, so its mail waits.").
	WithNext("To enter its recovery key, run: posthouse unlock.")

// File is what a locked office knows. A thief can read it.
type File struct {
	DiskHalf   Half                   `json:"disk_half"`
	UnlockSeed [ed25519.SeedSize]byte `json:"unlock_seed"` // of the key with which the locked office requests the other half
	// StoredHalf is the master's half. Only a candidate stores it, so that it starts without another office.
	StoredHalf *Half       `json:"stored_half,omitempty"`
	Name       string      `json:"name"` // the office's name
	Node       mesh.NodeID `json:"node,omitempty"`
	Candidates []Candidate `json:"candidates,omitempty"`
	// IsPending is set from Create until Commit. The directory then holds nothing of the company, and may be discarded.
	IsPending bool `json:"pending,omitempty"`
	// IsAbandoned is set if the join that needed a pending directory has been canceled or changed.
	IsAbandoned bool `json:"abandoned,omitempty"`
}

// Candidate is an office that may have the other half of the key.
type Candidate struct {
	Name      string   `json:"name"`
	Addresses []string `json:"addresses"`            // of its mesh port, as host:port
	HTTPSPort uint16   `json:"https_port,omitempty"` // where it accepts tunnels, or 0
}

// Dir is the place of an office's encrypted directory, which need not exist.
type Dir struct {
	env *environment.Environment
	cfg *config.Config
}

// New returns the Dir of an office. It does not access the disk.
func New(env *environment.Environment, cfg *config.Config) Dir { return Dir{env, cfg} }

// OnMachine returns the Dir of an office on the real machine, for commands.
func OnMachine(cfg *config.Config) Dir {
	return Dir{&environment.Environment{Files: environment.DiskFiles(), Encryption: fscrypt.Kernel{}}, cfg}
}

func (d Dir) path() string               { return d.cfg.WithEncryption().DataDir }
func (d Dir) inside(name string) string  { return filepath.Join(d.path(), name) }
func (d Dir) outside(name string) string { return filepath.Join(d.cfg.ContainerDir(), name) }

// CheckSupport returns an error for users if the office cannot be encrypted. It changes nothing.
func (d Dir) CheckSupport() error {
	if d.env.Encryption != nil && d.env.Encryption.CheckSupport(d.cfg.ContainerDir()) == nil {
		return nil
	}
	return apitypes.Errorf(apitypes.Conflict, "encryption.unsupported", "The file system of %s cannot encrypt a directory.",
		d.cfg.ContainerDir()).
		WithNext("Use the VM image, or put this directory on a file system made with mkfs.ext4 -O encrypt. " +
			"For LUKS instead, see “Encrypt the disk” in the manual.")
}

// Create makes a pending encrypted directory with a new key, whose node.json has the content record. The caller is a plain
// node that has never belonged to a company, because Commit deletes its store. The node then restarts.
func (d Dir) Create(record []byte) error {
	if err := d.CheckSupport(); err != nil {
		return err
	}
	if _, err := d.env.Encryption.IsLocked(d.path()); !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("encrypt the data directory: %s already exists; move it away and try again", d.path())
	}

	var key Key
	_, keyErr := io.ReadFull(d.env.Random, key[:])
	file, fileErr := d.newFile()
	if err := errors.Join(keyErr, fileErr); err != nil {
		return fmt.Errorf("generate the disk's key: %w", err)
	}

	file.IsPending = true
	if err := d.populate(file, key, record); err != nil {
		return errors.Join(fmt.Errorf("encrypt the data directory: %w", err), d.discard())
	}
	return nil
}

// populate writes the file first and the record last, so that Open recognizes every interruption.
func (d Dir) populate(file File, key Key, record []byte) error {
	if err := d.write(file); err != nil {
		return err
	}
	if err := d.env.Encryption.Create(d.path(), key.kernelKey()); err != nil {
		return err
	}
	if err := d.env.Files.MkdirAll(d.path()); err != nil { // a simulated machine keeps its files elsewhere
		return err
	}
	if err := d.env.Files.Write(d.inside(keyName), []byte(key.Format()+"\n"), 0o600); err != nil {
		return err
	}
	return d.env.Files.Write(d.inside(recordName), record, 0o600)
}

// IsPermanent reports whether the office is encrypted and has been admitted, even if it is locked.
func (d Dir) IsPermanent() bool {
	file, err := d.Read()
	return err == nil && !file.IsPending || d.isCommitted()
}

func (d Dir) discard() error {
	if err := d.env.Encryption.Remove(d.path()); err != nil {
		return err
	}
	return d.env.Files.Remove(d.outside(fileName))
}

// Commit makes the directory permanent, and deletes the key and the empty store of the plain node that created it. The
// office calls it when it is admitted, before it stores anything of the company. It does nothing at a plain office.
func (d Dir) Commit() error {
	if !d.cfg.IsEncrypted() || d.isCommitted() {
		return nil
	}
	if err := d.Update(func(f *File) { f.IsPending = false }); err != nil {
		return err
	}

	for _, name := range []string{"node.key", "node.key.copy", "log", "view", "election"} {
		if err := os.RemoveAll(d.outside(name)); err != nil {
			return err
		}
	}
	return d.env.Files.Write(d.outside(recordName), []byte(blockingRecord), 0o600)
}

func (d Dir) isCommitted() bool {
	record, _ := d.env.Files.Read(d.outside(recordName))
	return string(record) == blockingRecord
}

// Read returns the File. At a plain office, the error wraps fs.ErrNotExist.
func (d Dir) Read() (File, error) {
	text, err := d.env.Files.Read(d.outside(fileName))
	if err != nil {
		return File{}, err
	}

	var file File
	if json.Unmarshal(text, &file) != nil || file.DiskHalf == (Half{}) {
		return File{}, fmt.Errorf("%s is damaged", d.outside(fileName))
	}
	return file, nil
}

// Update changes the File. Calls must not overlap.
func (d Dir) Update(edit func(*File)) error {
	file, err := d.Read()
	if err != nil {
		return err
	}
	edit(&file)
	return d.write(file)
}

func (d Dir) write(file File) error {
	text, err := json.Marshal(file)
	if err != nil {
		return err
	}

	stored, _ := d.env.Files.Read(d.outside(fileName))
	if bytes.Equal(stored, text) {
		return nil
	}
	return d.env.Files.Write(d.outside(fileName), text, 0o600)
}

// Key returns the recovery key of an unlocked directory.
func (d Dir) Key() (Key, error) {
	text, err := d.env.Files.Read(d.inside(keyName))
	if err != nil {
		return Key{}, err
	}

	key, err := ParseKey(string(text))
	if err != nil {
		return Key{}, fmt.Errorf("%s is damaged", d.inside(keyName))
	}
	return key, nil
}

// Unlock opens the directory until its file system is unmounted.
func (d Dir) Unlock(key Key) error { return d.env.Encryption.Unlock(d.path(), key.kernelKey()) }

// UnlockWithText is Unlock for a key that a user has typed, with errors for that user.
func (d Dir) UnlockWithText(text string) error {
	key, err := ParseKey(text)
	if err != nil {
		return err
	}

	err = d.Unlock(key)
	switch {
	case errors.Is(err, fscrypt.ErrWrongKey):
		return apitypes.Errorf(apitypes.Denied, "unlock.wrong-key", "This recovery key belongs to another machine.").
			WithNext("Enter the key from this office's latest key sheet.")
	case errors.Is(err, fs.ErrNotExist):
		return apitypes.Errorf(apitypes.Conflict, "unlock.plain", "This office is not encrypted, so it needs no key.")
	}
	return err
}

// Resolve returns the configuration whose DataDir holds the office's data. It reads no file and changes nothing, so root
// may call it. A directory that the caller cannot open counts as plain; only Open is strict enough to start a node.
func (d Dir) Resolve() (cfg *config.Config, isLocked bool) {
	isLocked, err := d.isLocked()
	if err != nil {
		return d.cfg, false
	}
	return d.cfg.WithEncryption(), isLocked
}

func (d Dir) isLocked() (bool, error) {
	if d.env.Encryption == nil {
		return false, fs.ErrNotExist
	}
	return d.env.Encryption.IsLocked(d.path())
}
