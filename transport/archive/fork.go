package archive

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/fxamacker/cbor/v2"

	"posthouse/mailstore/log"
)

// A reverted office may continue a chain before it learns of the revert, while a copy has another continuation. Copies
// never change, so the office moves its own continuation to the current chain and then retrieves that of the copy.

// errDamaged means that a record is incomplete or invalid, or has the wrong hash.
var errDamaged = errors.New("the record is damaged")

// position is a place between two records of a file.
type position struct {
	name string
	at   int64
	next uint64            // number of the record after it
	last [sha256.Size]byte // hash of the record before it
}

// remote is a copy that dial reaches, with the result of list.
type remote struct {
	names []string
	sizes map[string]int64
	dial  Dial
}

// resolveForks cuts the earlier chains back to where the copy continues them differently. It removes the files that
// must not be retrieved from c.sizes.
func (a *Archive) resolveForks(ctx context.Context, c remote) error {
	if err := Recover(a.d.FS, a.d.Dir); err != nil {
		return err
	}
	names, err := files(a.d.FS, a.d.Dir)
	if err != nil {
		return err
	}
	isEarlier := false
	isCovered := false // a hash that the copy shares in the next file also covers this one
	for i := len(names) - 2; i >= 0; i-- {
		if startsChain(a.d.FS, filepath.Join(a.d.Dir, names[i+1])) {
			isEarlier = true
			isCovered = false
		}
		size := c.sizes[names[i]]
		if !isEarlier || size < header {
			isCovered = false
			continue
		}
		own, err := a.d.FS.Stat(filepath.Join(a.d.Dir, names[i]))
		if err != nil {
			return err
		}
		if isCovered && own.Size == size {
			continue
		}
		p, isShared, err := a.commonEnd(ctx, c, names[i])
		if err == nil && isShared {
			err = a.resolveFork(ctx, c, p, own.Size)
		}
		if err != nil {
			return fmt.Errorf("compare %s with its copy: %w", names[i], err)
		}
		isCovered = isShared
	}
	return nil
}

// commonEnd returns the last position up to which a file equals its copy. isShared is false if even the headers differ.
func (a *Archive) commonEnd(ctx context.Context, c remote, name string) (p position, isShared bool, err error) {
	f, err := a.d.FS.OpenFile(filepath.Join(a.d.Dir, name))
	if err != nil {
		return p, false, err
	}
	defer f.Close()
	places, size, err := offsets(f)
	if err != nil {
		return p, false, err
	}
	places = append(places, size)
	places = slices.DeleteFunc(places, func(at int64) bool { return at < header || at > c.sizes[name] })
	// A binary search that begins at the end, where it usually also ends.
	low, high := 0, len(places)
	for i := high - 1; low < high; i = (low + high) / 2 {
		var own [sha256.Size]byte
		if _, err := f.ReadAt(own[:], places[i]-sha256.Size); err != nil {
			return p, false, err
		}
		other, err := c.hashBefore(ctx, name, places[i])
		if err != nil {
			return p, false, err
		}
		if own != other {
			high = i
			continue
		}
		p = position{name: name, at: places[i], next: firstNumber(name) + uint64(i), last: own}
		low = i + 1
	}
	return p, low > 0, nil
}

// hashBefore returns the hash that ends at an offset of a file.
func (c remote) hashBefore(ctx context.Context, name string, at int64) (sum [sha256.Size]byte, err error) {
	err = ask(ctx, c.dial, fmt.Sprintf("%s %d", name, at-sha256.Size), func(r io.Reader) error {
		_, err := io.ReadFull(r, sum[:])
		return err
	})
	return sum, err
}

// continuation reports whether the copy has an intact record or a new file after p, and returns the hash of that record.
func (c remote) continuation(ctx context.Context, p position) (sum [sha256.Size]byte, isIntact bool, err error) {
	left := c.sizes[p.name] - p.at
	if next := fileName(p.next); left == 0 && next != p.name && c.sizes[next] >= header {
		before, err := c.hashBefore(ctx, next, header)
		return sum, before == p.last, err
	}
	if left < 4+sha256.Size {
		return sum, false, nil
	}
	err = ask(ctx, c.dial, fmt.Sprintf("%s %d", p.name, p.at), func(r io.Reader) error {
		var length uint32
		if err := binary.Read(r, binary.BigEndian, &length); err != nil || 4+int64(length)+sha256.Size > left {
			return err
		}
		h := sha256.New()
		h.Write(p.last[:])
		if _, err := io.CopyN(h, r, int64(length)); err != nil {
			return err
		}
		_, err := io.ReadFull(r, sum[:])
		isIntact = sum == [sha256.Size]byte(h.Sum(nil))
		return err
	})
	return sum, isIntact, err
}

// resolveFork moves the records after p to the current chain if the copy continues differently. size is that of p's
// file. Damage on either side is not a fork, and stays for Verify to report.
func (a *Archive) resolveFork(ctx context.Context, c remote, p position, size int64) error {
	if p.at == size && (size == c.sizes[p.name] || !isContinued(a.d.FS, a.d.Dir, p)) {
		return nil
	}
	other, isIntact, err := c.continuation(ctx, p)
	if err != nil || !isIntact {
		return err
	}
	names, err := a.eachAfter(p, func(*Record) error { return ctx.Err() })
	if errors.Is(err, errDamaged) {
		return nil
	} else if err != nil {
		return err
	}
	isMoved, err := a.movedRecords(ctx, names[len(names)-1])
	if err != nil {
		return err
	}
	if isMoved[other] { // two copies disagree, and the archive already follows the other one
		return c.ignoreChain(ctx, p.name)
	}
	if err := a.appendAgain(p, isMoved); err != nil {
		return err
	}
	a.d.Log.Warn("moved archive records that conflict with a copy to the current chain", "record", p.next)
	return a.cut(p, names)
}

// ignoreChain removes a file and the later ones of its chain from c.sizes.
func (c remote) ignoreChain(ctx context.Context, name string) error {
	delete(c.sizes, name)
	for _, later := range c.names[slices.Index(c.names, name)+1:] {
		if isStart, err := remoteStartsChain(ctx, later, c.dial); err != nil || isStart {
			return err
		}
		delete(c.sizes, later)
	}
	return nil
}

// isContinued reports whether another file in dir begins at p.
func isContinued(fs log.FS, dir string, p position) bool {
	name := fileName(p.next)
	return name != p.name && follows(fs, filepath.Join(dir, name), p.last)
}

// follows reports whether a file begins after the record with the given hash. It is false if the file cannot be read.
func follows(fs log.FS, path string, last [sha256.Size]byte) bool {
	f, err := fs.OpenFile(path)
	if err != nil {
		return false
	}
	defer f.Close()
	first, before, err := readHead(f)
	return err == nil && before == last && !isChainStart(first, before)
}

// eachAfter calls visit for the records from p to the end of the chain, with MovedFrom set, and returns their files.
func (a *Archive) eachAfter(p position, visit func(*Record) error) (names []string, err error) {
	for {
		names = append(names, p.name)
		if err := a.eachInFile(&p, visit); err != nil {
			return nil, err
		}
		if !isContinued(a.d.FS, a.d.Dir, p) {
			return names, nil
		}
		p.name, p.at = fileName(p.next), header
	}
}

// eachInFile is eachAfter for one file. It advances p to the end of the file.
func (a *Archive) eachInFile(p *position, visit func(*Record) error) error {
	f, err := a.d.FS.OpenFile(filepath.Join(a.d.Dir, p.name))
	if err != nil {
		return err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return err
	}
	for p.at < size {
		b, sum, end, err := readBytes(f, p.at, size)
		if err != nil && !errors.Is(err, errCut) {
			return err
		}
		x := new(Record)
		if err != nil || chained(p.last, b) != sum || cbor.Unmarshal(b, x) != nil {
			return errDamaged
		}
		x.MovedFrom = sum[:]
		if err := visit(x); err != nil {
			return err
		}
		p.at, p.next, p.last = end, p.next+1, sum
	}
	return nil
}

// movedRecords returns the former hashes of the moved records that are synced and intact in the files after the named one.
func (a *Archive) movedRecords(ctx context.Context, after string) (map[[sha256.Size]byte]bool, error) {
	names, _, err := a.synced()
	if err != nil {
		return nil, err
	}
	isMoved := map[[sha256.Size]byte]bool{}
	for _, name := range names {
		if name <= after {
			continue
		}
		if err := addMoved(ctx, a.d.FS, filepath.Join(a.d.Dir, name), isMoved); err != nil {
			return nil, err
		}
	}
	return isMoved, nil
}

func addMoved(ctx context.Context, fs log.FS, path string, isMoved map[[sha256.Size]byte]bool) error {
	f, err := fs.OpenFile(path)
	if err != nil {
		return err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return err
	}
	end := intactEnd(f, size)
	for at := int64(header); at < end && ctx.Err() == nil; {
		x, _, next, err := readRecord(f, at, end)
		if err != nil {
			return err
		}
		if x != nil && len(x.MovedFrom) == sha256.Size {
			isMoved[[sha256.Size]byte(x.MovedFrom)] = true
		}
		at = next
	}
	return ctx.Err()
}

// appendAgain appends the records after p that are not moved yet to the current chain, and syncs them.
func (a *Archive) appendAgain(p position, isMoved map[[sha256.Size]byte]bool) error {
	a.mu.Lock() // held until the commit, so that no other sync can fail unnoticed
	defer a.mu.Unlock()
	if err := a.open(); err != nil {
		return err
	}
	_, err := a.eachAfter(p, func(x *Record) error {
		if isMoved[[sha256.Size]byte(x.MovedFrom)] {
			return nil
		}
		x.Seq = 0 // the message log may have reused it
		return a.append(x)
	})
	if err != nil {
		return err
	}
	return a.commit()
}

// cut ends a chain at p. names are the result of eachAfter. The last file goes first, so that after a crash the rest is
// still found.
func (a *Archive) cut(p position, names []string) error {
	fs := a.d.FS
	for _, name := range slices.Backward(names) {
		path := filepath.Join(a.d.Dir, name)
		if err := fs.Remove(indexName(path)); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
		if name == p.name {
			break
		}
		if err := errors.Join(fs.Remove(path), fs.SyncDir(a.d.Dir)); err != nil {
			return err
		}
	}
	path := filepath.Join(a.d.Dir, p.name)
	f, err := fs.OpenFile(path)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := markTail(fs, path, f, p.at); err != nil {
		return err
	}
	if err := f.Truncate(p.at); err != nil {
		return err
	}
	if err := f.Sync(); err != nil {
		return err
	}
	return fs.Remove(path + tailSuffix)
}
