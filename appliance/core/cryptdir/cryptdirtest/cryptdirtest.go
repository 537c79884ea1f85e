// Package cryptdirtest replaces the kernel's directory encryption in tests. It tracks keys and encrypts nothing.
package cryptdirtest

import (
	"io/fs"
	"os"
	"sync"

	"posthouse/appliance/core/fscrypt"
)

// Kernel implements environment.Encryption for one machine.
type Kernel struct {
	mu       sync.Mutex
	keys     map[string]fscrypt.Key
	unlocked map[string]bool
}

// New returns a machine without encrypted directories.
func New() *Kernel { return &Kernel{keys: map[string]fscrypt.Key{}, unlocked: map[string]bool{}} }

// Unmount locks every directory, as a restart of the machine does.
func (k *Kernel) Unmount() {
	k.mu.Lock()
	defer k.mu.Unlock()
	clear(k.unlocked)
}

// CheckSupport always succeeds.
func (*Kernel) CheckSupport(string) error { return nil }

// Create records the key of an unlocked directory.
func (k *Kernel) Create(dir string, key fscrypt.Key) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.keys[dir] = key
	k.unlocked[dir] = true
	return nil
}

// IsLocked reports whether Unmount was called after the last Create or Unlock.
func (k *Kernel) IsLocked(dir string) (bool, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if _, exists := k.keys[dir]; !exists {
		return false, fs.ErrNotExist
	}
	return !k.unlocked[dir], nil
}

// Unlock accepts only the key of Create.
func (k *Kernel) Unlock(dir string, key fscrypt.Key) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.keys[dir] != key {
		return fscrypt.ErrWrongKey
	}
	k.unlocked[dir] = true
	return nil
}

// Remove forgets the key and deletes the directory.
func (k *Kernel) Remove(dir string) error {
	k.mu.Lock()
	delete(k.keys, dir)
	k.mu.Unlock()
	return os.RemoveAll(dir)
}
