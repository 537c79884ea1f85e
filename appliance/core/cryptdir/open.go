package cryptdir

import (
	"errors"
	"fmt"
	"io"
	"io/fs"

	"posthouse/appliance/core/config"
	"posthouse/appliance/core/fscrypt"
)

// ErrLocked is returned by Open until Unlock has succeeded.
var ErrLocked = errors.New("this office's encrypted disk is locked")

// Open returns the configuration with which a node may start. It discards a pending directory that cannot be used, and
// unlocks one whose whole key is on the disk. It fails if an encrypted office's data is missing. No node may be running.
func (d Dir) Open() (*config.Config, error) {
	file, fileErr := d.Read()
	isLocked, dirErr := d.isLocked()
	hasNoDirectory := errors.Is(dirErr, fs.ErrNotExist) || errors.Is(dirErr, fscrypt.ErrNotEncrypted)
	if hasNoDirectory && errors.Is(fileErr, fs.ErrNotExist) && !d.isCommitted() {
		return d.cfg, nil
	}

	if isLocked && file.StoredHalf != nil {
		isLocked = d.Unlock(Combine(file.DiskHalf, *file.StoredHalf)) != nil
	}

	_, recordErr := d.env.Files.Read(d.inside(recordName))
	isEmpty := errors.Is(recordErr, fs.ErrNotExist)
	switch {
	case dirErr != nil && !hasNoDirectory:
		return nil, dirErr
	case file.IsPending && (hasNoDirectory || isLocked || isEmpty):
		return d.cfg, d.discard()
	case isLocked:
		return nil, ErrLocked
	case hasNoDirectory || isEmpty:
		return nil, fmt.Errorf("this office is encrypted, but %s is missing, empty or a plain copy: "+
			"mount the original disk, or replace this office's machine", d.path())
	case fileErr != nil:
		return d.cfg.WithEncryption(), d.replaceFile()
	}
	return d.cfg.WithEncryption(), nil
}

// replaceFile writes a File with new secrets in place of a lost one. The running office then enrolls them.
func (d Dir) replaceFile() error {
	file, err := d.newFile()
	if err != nil {
		return err
	}
	return d.write(file)
}

func (d Dir) newFile() (File, error) {
	file := File{Name: d.cfg.Name}
	_, halfErr := io.ReadFull(d.env.Random, file.DiskHalf[:])
	_, seedErr := io.ReadFull(d.env.Random, file.UnlockSeed[:])
	return file, errors.Join(halfErr, seedErr)
}
