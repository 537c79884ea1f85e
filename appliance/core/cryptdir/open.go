package cryptdir

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/config"
)

// Open returns the configuration with which a node may start. It discards a pending directory that cannot be used, and
// unlocks one whose whole key is on the disk. It fails if an encrypted office's data is missing. No node may be running.
func (d Dir) Open() (*config.Config, error) {
	file, fileErr := d.Read()
	isLocked, dirErr := d.isLocked()
	if dirErr != nil && errors.Is(fileErr, fs.ErrNotExist) && !d.isCommitted() {
		return d.cfg, nil
	}

	if errors.Is(dirErr, fs.ErrPermission) { // the data is intact, and only has another owner
		return nil, dirErr
	}
	if isLocked && file.StoredHalf != nil {
		isLocked = d.Unlock(Combine(file.DiskHalf, *file.StoredHalf)) != nil
	}

	_, recordErr := d.env.Files.Read(d.inside(recordName))
	isMissing := dirErr != nil || errors.Is(recordErr, fs.ErrNotExist)
	switch {
	case file.IsPending && (file.IsAbandoned || isLocked || isMissing):
		return d.cfg, d.discard()
	case isLocked:
		return nil, ErrLocked
	case isMissing:
		return nil, fmt.Errorf("this office is encrypted, but its data is missing or is a plain copy (%w); "+
			"mount the original disk, or replace this office's machine", cmp.Or(dirErr, recordErr))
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

// AsLocked returns the error of an operation if it is the refusal of a locked office, and otherwise nil.
func AsLocked(err error) error {
	if e, ok := errors.AsType[*apitypes.Error](err); ok && e.Code == ErrLocked.Code {
		return e
	}
	return nil
}
