// Package fscrypt calls the directory encryption of Linux, with version 2 policies, which need no privileges. It follows
// Documentation/filesystems/fscrypt.rst in the kernel's source. Package cryptdir decides what is encrypted and with which key.
package fscrypt

import (
	"crypto/hkdf"
	"crypto/sha512"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Key is a master key of the size that AES-256-XTS needs.
type Key [unix.FSCRYPT_MAX_KEY_SIZE]byte

// ErrWrongKey means that the directory is encrypted with another key.
var ErrWrongKey = errors.New("the key does not belong to this directory")

// Kernel is the encryption of the running kernel, which keeps an added key until the file system is unmounted.
type Kernel struct{}

// CheckSupport returns an error unless a directory can be encrypted below parent. It changes nothing.
func (Kernel) CheckSupport(parent string) error {
	_, err := readPolicy(parent + "/.") // the administrator may have made it a link
	switch {
	case errors.Is(err, unix.ENODATA):
		return nil
	case err == nil:
		return fmt.Errorf("%s is already encrypted with another key", parent)
	}
	return err
}

// Create makes a new directory that is encrypted with key, and leaves it unlocked.
func (Kernel) Create(dir string, key Key) error {
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	if err := addKey(dir, key); err != nil {
		return err
	}

	policy := unix.FscryptPolicyV2{
		Version:                   unix.FSCRYPT_POLICY_V2,
		Contents_encryption_mode:  unix.FSCRYPT_MODE_AES_256_XTS,
		Filenames_encryption_mode: unix.FSCRYPT_MODE_AES_256_CTS,
		Flags:                     unix.FSCRYPT_POLICY_FLAGS_PAD_32,
		Master_key_identifier:     identify(key),
	}
	return ioctl(dir, "set the encryption policy of", unix.FS_IOC_SET_ENCRYPTION_POLICY, &policy)
}

// IsLocked reports whether the kernel lacks the key of dir. It fails for a plain directory, and with fs.ErrNotExist for a missing one.
func (Kernel) IsLocked(dir string) (bool, error) {
	policy, err := readPolicy(dir)
	if err != nil {
		return false, err
	}

	var arg unix.FscryptGetKeyStatusArg
	arg.Key_spec.Type = unix.FSCRYPT_KEY_SPEC_TYPE_IDENTIFIER
	copy(arg.Key_spec.U[:], policy.Master_key_identifier[:])
	err = ioctl(dir, "read the key status of", unix.FS_IOC_GET_ENCRYPTION_KEY_STATUS, &arg)
	return arg.Status != unix.FSCRYPT_KEY_STATUS_PRESENT, err
}

// Unlock gives the kernel the key of dir. A wrong key never reaches the kernel, where it would use up the user's quota of keys.
func (Kernel) Unlock(dir string, key Key) error {
	policy, err := readPolicy(dir)
	if err != nil {
		return err
	}
	if policy.Master_key_identifier != identify(key) {
		return ErrWrongKey
	}
	return addKey(dir, key)
}

// Remove deletes a directory with its content, which needs no key. A missing directory is not an error.
func (Kernel) Remove(dir string) error { return os.RemoveAll(dir) }

// identify computes the identifier that the kernel gives a key. Context 1 is HKDF_CONTEXT_KEY_IDENTIFIER in fs/crypto.
func identify(key Key) [unix.FSCRYPT_KEY_IDENTIFIER_SIZE]byte {
	id, _ := hkdf.Key(sha512.New, key[:], nil, "fscrypt\x00\x01", unix.FSCRYPT_KEY_IDENTIFIER_SIZE) // the sizes are valid
	return [unix.FSCRYPT_KEY_IDENTIFIER_SIZE]byte(id)
}

func addKey(dir string, key Key) error {
	var arg struct {
		unix.FscryptAddKeyArg
		raw Key
	}
	arg.Key_spec.Type = unix.FSCRYPT_KEY_SPEC_TYPE_IDENTIFIER
	arg.Raw_size = uint32(len(key))
	arg.raw = key
	return ioctl(dir, "add the key of", unix.FS_IOC_ADD_ENCRYPTION_KEY, &arg)
}

func readPolicy(dir string) (unix.FscryptPolicyV2, error) {
	var arg struct {
		sizeBytes uint64
		policy    unix.FscryptPolicyV2
	}
	arg.sizeBytes = uint64(unsafe.Sizeof(arg.policy))

	err := ioctl(dir, "read the encryption policy of", unix.FS_IOC_GET_ENCRYPTION_POLICY_EX, &arg)
	return arg.policy, err
}

func ioctl[T any](dir, action string, request uintptr, arg *T) error {
	f, err := os.OpenFile(dir, os.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW, 0) // root must not follow a link that the node has made
	if err != nil {
		return err
	}
	defer f.Close()

	_, _, errno := unix.Syscall(unix.SYS_IOCTL, f.Fd(), request, uintptr(unsafe.Pointer(arg)))
	if errno != 0 {
		return &fs.PathError{Op: action, Path: dir, Err: errno}
	}
	return nil
}
