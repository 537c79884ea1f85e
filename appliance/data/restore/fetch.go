package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/data/backup"
	"posthouse/mailstore/log"
)

// This file downloads a backup into its staging directory and opens it there.

func (rs *Restorer) reportFetched(percent int) {
	rs.job.step(func(s *apitypes.RestoreState) { s.Step = fmt.Sprintf("fetching the backup: %d %%", percent) })
}

// counting returns a Dial that adds the downloaded bytes to the job's state.
func (rs *Restorer) counting(dial backup.Dial) backup.Dial {
	return func(ctx context.Context) (net.Conn, error) {
		c, err := dial(ctx)
		if err != nil {
			return nil, err
		}
		return countingConn{c, rs.job}, nil
	}
}

type countingConn struct {
	net.Conn
	job *job[apitypes.RestoreState]
}

// Read implements io.Reader. It adds the bytes read to the progress of the restore.
func (c countingConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.job.step(func(s *apitypes.RestoreState) { s.FetchedBytes += int64(n) })
	return n, err
}

// removeFiles empties a directory, which need not exist, except for its subdirectories.
func removeFiles(disk log.FS, dir string) error {
	files, err := disk.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, f := range files {
		if !f.Dir {
			err = errors.Join(err, disk.Remove(filepath.Join(dir, f.Name)))
		}
	}
	return err
}

// resumeMarker returns the path of the file that exists while dir holds an unopened download of a backup.
func resumeMarker(dir string, src keptBackup) string {
	return filepath.Join(dir, fmt.Sprint("backup-", src.kept.At.UnixNano()))
}

// skip names something that the restore leaves out.
func (rs *Restorer) skip(text string) {
	rs.job.step(func(s *apitypes.RestoreState) { s.Skipped = append(s.Skipped, text) })
}

// splitDamage separates the damaged files of a finished download from a failure.
func splitDamage(err error) (files []string, failure error) {
	if damage, ok := errors.AsType[*backup.DamageError](err); ok {
		return damage.Files, nil
	}
	return nil, err
}

// prepareResume keeps the files that an interrupted download left in dir only if they are from the same
// backup: after a rollback, two restore points can have different files of the same name.
func prepareResume(disk log.FS, dir string, src keptBackup) error {
	marker := resumeMarker(dir, src)
	if _, err := disk.Stat(marker); err == nil {
		return nil
	}
	logDir := filepath.Join(dir, "log")
	if err := errors.Join(disk.MkdirAll(logDir), removeFiles(disk, dir), removeFiles(disk, logDir), disk.SyncDir(logDir)); err != nil {
		return err
	}
	f, err := disk.Create(marker)
	if err != nil {
		return err
	}
	return errors.Join(f.Close(), disk.SyncDir(dir))
}

// fetch downloads the message log of a backup into the directory "log" in dir. It resumes an earlier
// download of the same backup.
func (rs *Restorer) fetch(ctx context.Context, dir string, src keptBackup) error {
	if err := prepareResume(rs.Env.Disk, dir, src); err != nil {
		return err
	}
	dir = filepath.Join(dir, "log")
	need := max(src.kept.LogBytes, src.kept.SizeBytes-src.kept.ArchiveBytes()) + src.changes.LogBytes()
	there, err := rs.Env.Disk.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, f := range there {
		need -= f.Size
	}
	if err := rs.checkRoom(need + need/8); err != nil { // an eighth for the index
		return err
	}

	damaged, err := splitDamage(backup.Fetch(ctx, rs.Env.Disk, dir, src.of, src.key, src.dial, rs.reportFetched))
	if err != nil {
		return err
	}
	if !src.changes.IsEmpty() {
		rs.job.step(func(s *apitypes.RestoreState) { s.Step = "fetching the latest changes" })
	}
	if src.silentKeeper != "" {
		rs.skip(fmt.Sprintf("the latest changes, if %s has any: repeat the restore when it responds", src.silentKeeper))
	}
	copied := log.Options{FS: rs.Env.Disk, Dir: dir, Above: uint64(max(rs.Env.Now().Unix(), 0))} // as in localstore.JournalOptions
	inChanges, err := splitDamage(src.changes.FetchLog(ctx, copied, src.key))
	if damaged = append(damaged, inChanges...); err == nil && len(damaged) > 0 {
		return &backup.DamageError{Files: damaged}
	}
	return err
}

// fetchMachine is fetch for the restore of a machine, which also needs the mail archives in the backup.
func (rs *Restorer) fetchMachine(ctx context.Context, dir string, src keptBackup) (damagedFiles []string, err error) {
	inLog, err := splitDamage(rs.fetch(ctx, dir, src))
	if err != nil || src.kept.ArchiveBytes() == 0 {
		return inLog, err
	}
	rs.job.step(func(s *apitypes.RestoreState) { s.Step = "fetching the archive" })
	inArchive, err := splitDamage(backup.FetchArchive(ctx, rs.Env.Disk, dir, src.of, src.key, src.dial, rs.checkRoom))
	return slices.Concat(inLog, inArchive), err
}

// checkRoom returns an error unless the disk has neededBytes free.
func (rs *Restorer) checkRoom(neededBytes int64) error {
	free, err := rs.Store.Journal().View().Free()
	if err == nil && free < neededBytes {
		return apitypes.Errorf(apitypes.Unavailable, "backup.room", "There is not enough disk space for the backup: %s needed, %s free.",
			apitypes.FormatSize(neededBytes), apitypes.FormatSize(free)).
			WithNext("Free up space or use a larger disk, then run the same command again.")
	}
	return err
}

// marginBytes is one log segment, so that a download of unknown size cannot keep the office from accepting mail.
const marginBytes = 64 << 20

func (rs *Restorer) removeCopy(dir string) error {
	return errors.Join(removeFiles(rs.Env.Disk, dir), removeFiles(rs.Env.Disk, filepath.Join(dir, "log")), os.RemoveAll(dir))
}

// withBackup downloads a whole backup, opens it next to the node's own store, calls f, and deletes the copy. An unfinished
// download stays for the next attempt, until the node restarts.
func (rs *Restorer) withBackup(ctx context.Context, src keptBackup, f func(*OpenedBackup) error) (err error) {
	dir := backup.StagingDir(rs.Config.DataDir, src.of)
	if _, err := rs.Env.Disk.Stat(resumeMarker(dir, src)); err != nil {
		if err := rs.removeCopy(dir); err != nil {
			return err
		}
	}
	src.dial = rs.counting(src.dial)
	damaged, err := splitDamage(rs.fetch(ctx, dir, src))
	if err != nil && rs.checkRoom(marginBytes) == nil && !rs.Store.Journal().Full() {
		return err
	}
	defer func() { err = errors.Join(err, rs.removeCopy(dir)) }()
	if err != nil {
		return err
	}
	if err := rs.Env.Disk.Remove(resumeMarker(dir, src)); err != nil { // opening the log changes it
		return err
	}
	return rs.withCopy(ctx, rs.Env.Disk, dir, damaged, f)
}

// withPartialBackup is withBackup for a caller that reads few of the messages. Only those are downloaded.
func (rs *Restorer) withPartialBackup(ctx context.Context, src keptBackup, f func(*OpenedBackup) error) (err error) {
	dir := backup.StagingDir(rs.Config.DataDir, src.of)
	if err := rs.removeCopy(dir); err != nil { // left by an interrupted restore
		return err
	}
	defer func() { err = errors.Join(err, rs.removeCopy(dir)) }()
	disk, err := backup.FetchPartial(ctx, backup.PartialOptions{FS: rs.Env.Disk, Dir: filepath.Join(dir, "log"), Node: src.of,
		Secret: src.key, Dial: rs.counting(src.dial), CheckRoom: func() error { return rs.checkRoom(marginBytes) }, Progress: rs.reportFetched})
	damaged, err := splitDamage(err)
	if err != nil {
		return err
	}
	return rs.withCopy(ctx, disk, dir, damaged, f)
}

func (rs *Restorer) withCopy(ctx context.Context, disk log.FS, dir string, damagedFiles []string, f func(*OpenedBackup) error) (err error) {
	if len(damagedFiles) > 0 {
		rs.skip(apitypes.DescribeDamagedFiles(damagedFiles).String())
	}
	rs.job.step(func(s *apitypes.RestoreState) { s.Step = "reading the backup" })
	old, err := rs.OpenBackup(ctx, disk, dir)
	if err != nil {
		return err
	}
	defer func() { err = cmp.Or(err, old.Close()) }()
	return f(old)
}
