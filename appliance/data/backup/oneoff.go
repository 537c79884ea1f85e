package backup

import (
	"context"
	"errors"
	"io/fs"
	"net"
	"path/filepath"
	"time"
)

// Folder returns the local directory that the nightly backups are written to. It returns "" if backups
// are off, if they go to an office instead, or if the directory's disk is not mounted.
func (b *Backups) Folder() string {
	if folder := placeOf(b.state); filepath.IsAbs(folder) && checkFolder(folder, b.Config.DataDir) == nil {
		return folder
	}
	return ""
}

// BackUpTo makes a one-time backup in a directory, whether or not nightly backups are on. A repeated
// call copies only what has changed. Unlike the nightly backup's directory, this one may be on the
// same disk as the mail. The error is journal.ErrBusy during another backup, or a compaction on a full disk.
func (b *Backups) BackUpTo(ctx context.Context, folder, publicKey string) error {
	store := &Store{FS: b.Env.Disk, Dir: folder}
	dial := func(context.Context) (net.Conn, error) { return store.Connect(b.Offices.Self()), nil }
	x := Summary{Office: b.Offices.Name(), At: b.Company.Now()}
	_, err := b.send(ctx, &x, dial, Source{PublicKey: publicKey}, func(tailBase) {})
	return err
}

// RemoveFrom deletes the files that BackUpTo has written to a directory.
func (b *Backups) RemoveFrom(folder string) error {
	dir := filepath.Join(folder, b.Offices.Self().String())
	files, err := b.Env.Disk.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, f := range files {
		err = errors.Join(err, b.Env.Disk.Remove(filepath.Join(dir, f.Name)))
	}
	return err
}

// SizeBytes returns the size of the message log and of the archives without another copy: about that of a first backup.
func (b *Backups) SizeBytes() (total int64, err error) {
	size, err := b.measure()
	return size.bytes, err
}

// measuredSize is a result of measure.
type measuredSize struct {
	bytes int64
	files int
	at    time.Time
}

func (b *Backups) measure() (measuredSize, error) {
	files, err := fileSizes(b.Env.Disk, filepath.Join(b.Config.DataDir, "log"))
	names, archiveErr := b.archiveFiles()
	size := measuredSize{bytes: (&Summary{Files: names}).ArchiveBytes(), files: len(files) + len(names), at: time.Now()}
	for _, fileBytes := range files {
		size.bytes += fileBytes
	}
	return size, errors.Join(err, archiveErr)
}

// estimateSizeBytes is SizeBytes for the status, which an open Overview page requests several times a minute.
func (b *Backups) estimateSizeBytes() (int64, error) {
	if last := b.measured.Load(); last != nil && last.files >= manyFiles && time.Since(last.at) < day {
		return last.bytes, nil
	}

	size, err := b.measure()
	if err == nil {
		b.measured.Store(&size)
	}
	return size.bytes, err
}
