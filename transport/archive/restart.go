package archive

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"path/filepath"

	"posthouse/mailstore/log"
)

// An office that was restored, or runs on an older disk, does not know how far its archive had come. It starts a new
// chain whose numbers are above any that it can have used. Its files therefore conflict with none in a copy, and it can
// retrieve the lost ones at any later time.

const (
	// minChainStart is above the numbers of every first chain.
	minChainStart = 1e10
	// numbersPerSecond keeps a chain clear of the next one unless it grows faster than this on average.
	numbersPerSecond = 100
	// maxChainStart keeps file names at 12 digits, whatever the clock shows.
	maxChainStart = 9e11
	// maxFileRecords is more than the number of records in any file.
	maxFileRecords = 1 << 21
)

// chainStart returns the lowest number for the records of the current epoch, or 0 if the office has never lost data.
func (a *Archive) chainStart() (uint64, error) {
	if a.d.Epoch == nil {
		return 0, nil
	}
	epoch, err := a.d.Epoch()
	if epoch == 0 {
		return 0, err
	}
	return min(minChainStart+epoch*numbersPerSecond, maxChainStart), err
}

// restart begins a chain at the given number, or completes the beginning if the open file has that number. The caller holds a.mu.
func (a *Archive) restart(start uint64) error {
	if a.next < start {
		if err := a.beginAt(start, [sha256.Size]byte{}); err != nil {
			return err
		}
	}
	// The message log reuses the sequence numbers that it has lost. Seq keeps recoverSeq from reading an earlier chain.
	a.seq, a.skipped = 0, nil
	return a.append(&Record{At: a.d.Now().Unix(), Kind: Restarted, Seq: 1})
}

// isChainStart reports whether a file with this header begins a chain other than the first.
func isChainStart(first uint64, before [sha256.Size]byte) bool {
	return first >= minChainStart && before == [sha256.Size]byte{}
}

// startsChain is isChainStart for a file. It is false if the file cannot be read.
func startsChain(fs log.FS, path string) bool {
	f, err := fs.OpenFile(path)
	if err != nil {
		return false
	}
	defer f.Close()
	first, before, err := readHead(f)
	return err == nil && isChainStart(first, before)
}

// remoteStartsChain is isChainStart for a file that dial reaches.
func remoteStartsChain(ctx context.Context, name string, dial Dial) (bool, error) {
	var b [header]byte
	err := ask(ctx, dial, name+" 0", func(r io.Reader) error { _, err := io.ReadFull(r, b[:]); return err })
	return isChainStart(binary.BigEndian.Uint64(b[8:]), [sha256.Size]byte(b[16:])), err
}

// count returns the number of records ever written, without those of earlier chains that have expired or are lost. The
// caller holds a.mu.
func (a *Archive) count() (uint64, error) {
	if a.next < minChainStart {
		return a.next - 1, nil
	}
	if a.skipped != nil {
		return a.next - 1 - *a.skipped, nil
	}
	names, err := files(a.d.FS, a.d.Dir)
	if err != nil {
		return 0, err
	}
	var skipped uint64
	for i, name := range names {
		switch first := firstNumber(name); {
		case i == 0 && first >= minChainStart:
			skipped = first - 1
		case i > 0 && startsChain(a.d.FS, filepath.Join(a.d.Dir, name)):
			skipped += first - firstNumber(names[i-1]) - countRecords(a.d.FS, filepath.Join(a.d.Dir, names[i-1]))
		}
	}
	a.skipped = &skipped
	return a.next - 1 - skipped, nil
}

// countRecords returns the number of records in a file, or 0 if it cannot be read, which Verify reports.
func countRecords(fs log.FS, path string) uint64 {
	f, err := fs.OpenFile(path)
	if err != nil {
		return 0
	}
	defer f.Close()
	places, _, _ := offsets(f)
	return uint64(len(places))
}

// recount must be called after files were added or removed.
func (a *Archive) recount() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.skipped = nil
}

// Retrieve adds the records that the archive lacks from the copy that dial reaches, after it has moved those that conflict
// with them (fork.go). It must not be called concurrently.
func (a *Archive) Retrieve(ctx context.Context, dial Dial) error {
	names, sizes, err := list(ctx, dial)
	if err != nil || len(names) == 0 {
		return err
	}
	current, err := a.continueAfter(names[len(names)-1])
	if err != nil {
		return err
	}
	defer a.recount()
	if err := a.resolveForks(ctx, remote{names, sizes, dial}); err != nil {
		return err
	}
	delete(sizes, current)
	return complete(ctx, a.d.FS, a.d.Dir, names, sizes, dial)
}

// continueAfter makes sure that the archive does not write below a file of a copy, as it would after a restore with a
// clock in the past. It returns the name of the file that is being written.
func (a *Archive) continueAfter(name string) (current string, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if err := a.open(); err != nil {
		return "", err
	}
	if n := firstNumber(name); n > a.next && n <= maxChainStart {
		if err := a.restart(max(n+maxFileRecords, minChainStart)); err != nil {
			return "", err
		}
	}
	names, err := files(a.d.FS, a.d.Dir)
	if len(names) == 0 {
		return "", errors.Join(err, errors.New("the archive's files are missing"))
	}
	return names[len(names)-1], nil
}

// CompleteCopy adds the records that the copy in dir lacks from the copy that dial reaches.
func CompleteCopy(ctx context.Context, fs log.FS, dir string, dial Dial) error {
	names, sizes, err := list(ctx, dial)
	if err != nil || len(names) == 0 {
		return err
	}
	if err := fs.MkdirAll(dir); err != nil {
		return err
	}
	return complete(ctx, fs, dir, names, sizes, dial)
}

// complete adds or extends the named files that have an entry in sizes. A file with other content is left as it is.
func complete(ctx context.Context, fs log.FS, dir string, names []string, sizes map[string]int64, dial Dial) error {
	if err := Recover(fs, dir); err != nil {
		return err
	}
	for _, name := range names {
		path, size := filepath.Join(dir, name), sizes[name]
		if size < header || isLonger(fs, path, size) {
			continue
		}
		if _, err := fetchFile(ctx, fs, path, size, dial); err != nil && !errors.Is(err, ErrReplaced) {
			return fmt.Errorf("retrieve %s: %w", name, err)
		}
	}
	return fs.SyncDir(dir)
}
