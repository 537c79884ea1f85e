package archive

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"

	"posthouse/mailstore/log"
)

// A power failure can leave any mixture of data and zeros after the last sync, which looks the same as tampering. The
// offset of that sync is therefore stored. After it, a file is cut at the first record with a wrong hash, and the message
// log or the source of the copy supplies the rest again. Before it, damage stays for Verify to report.

const (
	markName   = "synced" // the mark of an archive's last file
	tailSuffix = ".tail"  // NAME.arc.tail is the mark of a fetched file while that grows
	blockBytes = 4096     // the most that a disk rewrites to change one byte
)

// mark is the state of a file at its last sync. It is stored big-endian, followed by its CRC-32C, and only while that
// whole file is synced. If it is torn or belongs to another file, all complete records therefore count as synced.
type mark struct {
	First, Next uint64 // the numbers of the file's first record and of the record at End; not set for a fetched file
	End         int64
	Last        [sha256.Size]byte // the hash of the record before End; not set for a fetched file
	// Block begins with the Saved bytes before End that share a disk block with the next write, which can destroy them.
	Saved uint16
	Block [blockBytes]byte
}

// readMark returns the zero mark if the file is missing or torn.
func readMark(fs log.FS, path string) (m mark, err error) {
	f, err := fs.OpenFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return m, nil
	} else if err != nil {
		return m, err
	}
	defer f.Close()
	n := binary.Size(m)
	b := make([]byte, n+4)
	if _, err := f.ReadAt(b, 0); err != nil && err != io.EOF {
		return m, err
	}
	if checksum(b[:n]) == binary.BigEndian.Uint32(b[n:]) {
		_, err = binary.Decode(b, binary.BigEndian, &m)
	}
	return m, err
}

// write fills Block from the marked file and stores the mark at path.
func (m mark) write(fs log.FS, path string, marked log.File) error {
	if _, err := io.ReadFull(io.NewSectionReader(marked, m.End-int64(m.Saved), blockBytes), m.Block[:m.Saved]); err != nil {
		return err
	}
	b, err := binary.Append(nil, binary.BigEndian, &m)
	if err != nil {
		return err
	}
	f, err := fs.OpenFile(path)
	if errors.Is(err, os.ErrNotExist) {
		f, err = fs.Create(path)
	}
	if err != nil {
		return err
	}
	defer f.Close()
	if _, err := f.WriteAt(binary.BigEndian.AppendUint32(b, checksum(b)), 0); err != nil {
		return err
	}
	return f.Sync()
}

// restoreBlock writes the saved bytes back if they have changed. It does not extend a truncated file.
func (m mark) restoreBlock(f log.File, size int64) (isRestored bool, err error) {
	if m.Saved == 0 || m.Saved > blockBytes || size < m.End {
		return false, nil
	}
	found, at := make([]byte, m.Saved), m.End-int64(m.Saved)
	if _, err := f.ReadAt(found, at); err != nil {
		return false, err
	}
	// Also if they are equal: they may be so only in the cache, after a failed sync.
	_, err = f.WriteAt(m.Block[:m.Saved], at)
	return !bytes.Equal(found, m.Block[:m.Saved]), err
}

// keepTail ends a file at end. It writes the bytes after synced again, because no later sync stores what a failed one dropped.
func keepTail(f log.File, synced, end int64) error {
	if _, err := io.Copy(io.NewOffsetWriter(f, synced), io.NewSectionReader(f, synced, end-synced)); err != nil {
		return err
	}
	return f.Truncate(end)
}

// markTail lets Recover repair a file if a power failure interrupts a change after end.
func markTail(fs log.FS, path string, f log.File, end int64) error {
	m := mark{End: end, Saved: uint16(end % blockBytes)}
	return errors.Join(m.write(fs, path+tailSuffix, f), fs.SyncDir(filepath.Dir(path)))
}

// appendFetched appends n bytes to a file of have bytes. It also syncs a part, so that an interrupted transfer can resume.
func appendFetched(fs log.FS, path string, f log.File, have int64, r io.Reader, n int64) (written int64, err error) {
	if err := markTail(fs, path, f, have); err != nil {
		return 0, err
	}
	written, err = io.CopyN(io.NewOffsetWriter(f, have), r, n)
	if err := f.Sync(); err != nil {
		return written, err
	}
	return written, errors.Join(err, fs.Remove(path+tailSuffix))
}

// Recover removes the torn ends that a power failure has left in the fetched files in dir. Nothing may be fetched into
// dir meanwhile.
func Recover(fs log.FS, dir string) error {
	all, err := fs.ReadDir(dir)
	for _, f := range all {
		if name, ok := strings.CutSuffix(f.Name, tailSuffix); ok && err == nil {
			if err = recoverFetched(fs, filepath.Join(dir, name)); err == nil {
				err = fs.Remove(filepath.Join(dir, f.Name))
			}
		}
	}
	return err
}

func recoverFetched(fs log.FS, path string) error {
	m, err := readMark(fs, path+tailSuffix)
	if err != nil || m == (mark{}) {
		return err
	}
	f, err := fs.OpenFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	defer f.Close()
	size, err := f.Size()
	if err == nil {
		_, err = m.restoreBlock(f, size)
	}
	if err == nil && size > m.End {
		err = keepTail(f, m.End, max(m.End, intactEnd(f, size)))
	}
	if err != nil {
		return err
	}
	return f.Sync()
}
