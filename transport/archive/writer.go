package archive

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"time"

	"github.com/fxamacker/cbor/v2"
)

// write appends a record, unless it is for a log record that is already archived.
func (a *Archive) write(x *Record) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if err := a.open(); err != nil {
		return err
	}
	if x.Seq != 0 && x.Seq <= a.seq {
		return nil
	}
	return a.append(x)
}

// append adds a record to the open file. The caller holds a.mu.
func (a *Archive) append(x *Record) error {
	x.Number = a.next
	b, err := cbor.Marshal(x)
	if err != nil {
		return err
	}
	if len(b) > maxRecord {
		return fmt.Errorf("message %s is too large for the archive", x.Message)
	}
	if a.at > fileSize {
		if err := a.begin(); err != nil {
			return err
		}
	}
	sum := chained(a.last, b)
	entry := append(binary.BigEndian.AppendUint32(make([]byte, 0, 4+len(b)+len(sum)), uint32(len(b))), b...)
	if _, err := a.file.WriteAt(append(entry, sum[:]...), a.at); err != nil {
		a.file.Truncate(a.at) // if this fails, the next start drops the incomplete record
		return fmt.Errorf("write the archive: %w", err)
	}
	if a.at == header {
		a.since = time.Unix(x.At, 0)
	}
	a.at += int64(len(entry) + len(sum))
	a.next, a.last, a.seq, a.until = a.next+1, sum, max(a.seq, x.Seq), time.Unix(x.At, 0).UTC()
	return nil
}

func chained(before [sha256.Size]byte, b []byte) (sum [sha256.Size]byte) {
	h := sha256.New()
	h.Write(before[:])
	h.Write(b)
	h.Sum(sum[:0])
	return sum
}

// open makes the archive ready for the next record. The caller holds a.mu.
func (a *Archive) open() error {
	start, err := a.chainStart()
	if err == nil {
		err = a.openLast(max(start, 1))
	}
	if err != nil || a.next > start {
		return err
	}
	return a.restart(start)
}

// openLast opens the last file and finds its end. An empty archive begins with the given number. The caller holds a.mu.
func (a *Archive) openLast(start uint64) error {
	if a.file != nil {
		return nil
	}
	if a.ended {
		return errors.New("the archive is closed")
	}
	if err := a.d.FS.MkdirAll(a.d.Dir); err != nil {
		return err
	}
	names, err := files(a.d.FS, a.d.Dir)
	if err != nil {
		return err
	}
	if len(names) == 0 {
		a.next, a.last = start, [sha256.Size]byte{}
		return a.begin()
	}
	f, err := a.d.FS.OpenFile(filepath.Join(a.d.Dir, names[len(names)-1]))
	if err != nil {
		return err
	}
	size, err := f.Size()
	if err != nil {
		f.Close()
		return err
	}
	if size < header { // a full disk or a crash interrupted its creation
		f.Close()
		if err := a.d.FS.Remove(filepath.Join(a.d.Dir, names[len(names)-1])); err != nil {
			return err
		}
		return a.openLast(start)
	}
	first, last, err := readHead(f)
	if err != nil {
		f.Close()
		return err
	}
	a.next, a.last, a.at = first, last, header
	for {
		x, sum, end, err := readRecord(f, a.at, size)
		if err == io.EOF || errors.Is(err, errCut) {
			break
		}
		if err != nil {
			f.Close()
			return err
		}
		if x != nil {
			a.seq, a.until = max(a.seq, x.Seq), time.Unix(x.At, 0).UTC()
		}
		if x != nil && a.since.IsZero() {
			a.since = a.until
		}
		a.next, a.last, a.at = a.next+1, sum, end
	}
	// A file without messages does not show how much of the log is archived.
	for _, name := range slices.Backward(names[:len(names)-1]) {
		if a.seq > 0 {
			break
		}
		if err := a.recoverSeq(name); err != nil {
			f.Close()
			return err
		}
	}
	if err := f.Truncate(a.at); err != nil { // removes an incomplete record
		f.Close()
		return err
	}
	a.file = f
	return nil
}

// recoverSeq finds the last archived log record in an earlier file. The caller holds a.mu.
func (a *Archive) recoverSeq(name string) error {
	f, err := a.d.FS.OpenFile(filepath.Join(a.d.Dir, name))
	if err != nil {
		return err
	}
	defer f.Close()
	places, size, err := offsets(f)
	for _, at := range slices.Backward(places) {
		x, _, _, err := readRecord(f, at, size)
		if err != nil {
			return err
		}
		if x != nil && x.Seq > 0 {
			a.seq, a.until = x.Seq, time.Unix(x.At, 0).UTC()
			return nil
		}
	}
	return err
}

// rotate starts a new file once the current one spans a tenth of the retention, because records expire by whole files.
func (a *Archive) rotate(keep time.Duration) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if err := a.open(); err != nil || a.at == header || a.d.Now().Sub(a.since).Abs() < keep/10 {
		return err
	}
	return a.begin()
}

// Seal starts a new file unless the current one is empty, so that all records so far are in files that no longer change.
func (a *Archive) Seal() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if names, err := files(a.d.FS, a.d.Dir); err != nil || len(names) == 0 {
		return err
	}
	if err := a.open(); err != nil || a.at == header {
		return err
	}
	return a.begin()
}

// begin starts a new file. The caller holds a.mu.
func (a *Archive) begin() error {
	if a.file != nil {
		if err := errors.Join(a.file.Sync(), a.file.Close()); err != nil {
			return err
		}
		a.file = nil
	}
	f, err := a.d.FS.Create(filepath.Join(a.d.Dir, fmt.Sprintf("%012d.arc", a.next)))
	if err != nil {
		return err
	}
	head := append(binary.BigEndian.AppendUint64(slices.Clone(magic), a.next), a.last[:]...)
	if _, err = f.WriteAt(head, 0); err == nil {
		err = errors.Join(f.Sync(), a.d.FS.SyncDir(a.d.Dir))
	}
	if err != nil {
		f.Close()
		return err
	}
	a.file, a.at, a.since = f, header, time.Time{}
	return nil
}

func (a *Archive) close() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.ended = true
	if a.file != nil {
		a.file.Sync()
		a.file.Close()
		a.file = nil
	}
}
