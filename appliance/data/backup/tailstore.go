package backup

import (
	"bufio"
	"context"
	"errors"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/fxamacker/cbor/v2"

	"posthouse/appliance/data/backup/tail"
	"posthouse/mesh"
	"posthouse/mesh/iolock"
)

// This file stores tails. A tail is in the NODE directory but not in the summary, so every release deletes it with the next backup.

const tailPrefix = "tail-"

// tailName returns the name of the tail of a backup, whose time is given in Unix nanoseconds.
func tailName(base int64) string { return tailPrefix + strconv.FormatInt(base, 10) + ending }

// maxTails allows for the latest backup, the one that is being made, and the one in a bucket.
const maxTails = 3

// keepAll stands for the base of a tail that the sender needs, but cannot name.
const keepAll = 0

// tailFile is what a store remembers about a tail or its directory.
type tailFile struct {
	appending  iolock.Mutex // of a NODE directory
	lastOffset atomic.Int64 // the hint for tail.Last
}

func (s *Store) tailFile(path string) *tailFile {
	if s.tails == nil {
		return new(tailFile)
	}
	f, _ := s.tails.LoadOrStore(path, new(tailFile))
	return f.(*tailFile)
}

// lastFrame returns the zero value if the tail does not exist.
func (s *Store) lastFrame(dir string, base int64) (last tail.Frame, err error) {
	path := filepath.Join(dir, tailName(base))
	err = withFile(s.FS, path, func(content *io.SectionReader) (err error) {
		hint := &s.tailFile(path).lastOffset
		last, err = tail.Last(content, hint.Load())
		hint.Store(last.Offset)
		return err
	})
	if errors.Is(err, fs.ErrNotExist) {
		return last, nil
	}
	return last, err
}

// describeTail sets x.Tail for a list request. An argument can select another base than x.
func (s *Store) describeTail(x *Summary, of mesh.NodeID, dir string, args []string) error {
	base := x.At.UnixNano()
	for _, arg := range args {
		if text, isBase := strings.CutPrefix(arg, tailPrefix); isBase {
			base, _ = strconv.ParseInt(text, 10, 64) // no tail has an invalid one
		}
	}
	if base != x.At.UnixNano() {
		dir = s.of(of)
	}

	last, err := s.lastFrame(dir, base)
	x.Tail = last.State
	return err
}

// appendOffer is the store's first reply to append.
type appendOffer struct {
	_    struct{} `cbor:",toarray"`
	Tail tail.State
	// Latest is the time of the sender's latest backup in the store, in Unix nanoseconds, or 0.
	Latest int64
	IsFull bool
}

// serveAppend handles append. Its arguments are the tail's base, and then the other bases whose tails the sender needs.
func (s *Store) serveAppend(peer mesh.NodeID, args []string, r *bufio.Reader, w io.Writer) error {
	bases, err := parseNumbers(args)
	if err != nil || len(bases) == 0 || len(bases) > maxTails {
		return errUnknownRequest
	}
	dir := s.of(peer)
	path := filepath.Join(dir, tailName(bases[0]))
	appending := &s.tailFile(dir).appending
	appending.Lock()
	defer appending.Unlock()

	last, err := s.lastFrame(dir, bases[0])
	if err != nil {
		return err
	}
	offer := appendOffer{Tail: last.State, IsFull: s.isFull()}
	if latest := s.readTime(dir); !latest.IsZero() {
		offer.Latest = latest.UnixNano()
	}
	if offer.Latest == 0 && !slices.Contains(bases, keepAll) { // otherwise the next backup deletes the others
		if err := s.removeTails(dir, bases); err != nil {
			return err
		}
	}
	if err := cbor.NewEncoder(w).Encode(offer); err != nil {
		return err
	}

	head, err := tail.ReadHead(r)
	if err != nil {
		return nil // the sender has nothing to add, or reports the failure itself
	}
	if head.State.Pieces() != last.State.Pieces()+1 {
		return tail.ErrFrame
	}
	data := io.LimitReader(r, head.DataBytes)
	err = s.writeFrame(path, last.End(), head, data)
	return replyToWrite(w, data, err)
}

func parseNumbers(words []string) (numbers []int64, err error) {
	for _, word := range words {
		n, err := strconv.ParseInt(word, 10, 64)
		if err != nil {
			return nil, err
		}
		numbers = append(numbers, n)
	}
	return numbers, nil
}

// writeFrame makes a frame the end of a tail. It replaces what a crash has left.
func (s *Store) writeFrame(path string, offset int64, head tail.Head, data io.Reader) error {
	if offset == 0 {
		if err := put(s.FS, filepath.Dir(path), filepath.Base(path), strings.NewReader("")); err != nil {
			return err
		}
	}
	f, err := s.FS.OpenFile(path)
	if err != nil {
		return err
	}
	defer f.Close()

	if err := f.Truncate(offset); err != nil {
		return err
	}
	if err := errors.Join(head.Copy(io.NewOffsetWriter(f, offset), roomReader{data, s}), f.Sync()); err != nil {
		return errors.Join(err, f.Truncate(offset))
	}
	return nil
}

// tailsIn returns the bases of the tails in a NODE directory.
func (s *Store) tailsIn(dir string) (bases []int64, err error) {
	sizes, err := fileSizes(s.FS, dir)
	for name := range sizes {
		base, _ := strconv.ParseInt(strings.TrimSuffix(strings.TrimPrefix(name, tailPrefix), ending), 10, 64)
		if name == tailName(base) {
			bases = append(bases, base)
		}
	}
	return bases, err
}

// removeTails deletes the tails in a NODE directory that have none of the given bases.
func (s *Store) removeTails(dir string, kept []int64) error {
	bases, err := s.tailsIn(dir)
	for _, base := range bases {
		if !slices.Contains(kept, base) {
			err = errors.Join(err, removeIfExists(s.FS, filepath.Join(dir, tailName(base))))
		}
	}
	return err
}

// serveTail handles tail. The frames end early if the tail is damaged or has been deleted.
func (s *Store) serveTail(of mesh.NodeID, args []string, to io.Writer) error {
	if len(args) != 3 {
		return errUnknownRequest
	}
	numbers, err := parseNumbers(args[:2])
	if err != nil {
		return err
	}
	base, pieces, wantsOffice := numbers[0], numbers[1], args[2] == "office"
	dir := s.lastDir(of)
	if s.readTime(dir).UnixNano() != base {
		dir = s.of(of)
	}

	w := newPieces(to)
	err = withFile(s.FS, filepath.Join(dir, tailName(base)), func(content *io.SectionReader) error {
		var previous tail.State
		return tail.Walk(content, 0, func(f tail.Frame) error {
			isOffice := f.State.OfficePieces > previous.OfficePieces
			previous = f.State
			if isOffice != wantsOffice || int64(f.State.Pieces()) > pieces {
				return nil
			}
			return f.Copy(w, f.Data(content))
		})
	})
	if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, tail.ErrFrame) {
		return err
	}
	return w.Close()
}

// strayTail is a tail whose base is not in the store, such as that of a bucket's writer.
type strayTail struct {
	base   int64
	sentAt time.Time
}

func (b *Backups) strayTails() map[mesh.NodeID][]strayTail {
	stray := map[mesh.NodeID][]strayTail{}
	for _, x := range b.state.Nodes() {
		if keeper, ok := b.keeperOf(x.ID); ok && keeper.ID == b.Offices.Self() && x.Member() {
			continue // its next backup deletes them
		}

		dir := b.kept.of(x.ID)
		bases, _ := b.kept.tailsIn(dir) // an unreadable directory has nothing to send or to delete
		for _, base := range bases {
			last, err := b.kept.lastFrame(dir, base)
			if err == nil && base != b.kept.readTime(dir).UnixNano() {
				stray[x.ID] = append(stray[x.ID], strayTail{base: base, sentAt: timeOf(last.State.SentAt)})
			}
		}
	}
	return stray
}

// expireTails deletes the stray tails of former offices with their backups, and those that a running office has given up.
func (b *Backups) expireTails(context.Context) (err error) {
	for id, tails := range b.strayTails() {
		keeper, hasKeeper := ContinuousKeeperOf(b.state, id)
		isSentHere := hasKeeper && keeper.ID == b.Offices.Self() && IsContinuous(b.state, id)
		for _, t := range tails {
			isReplaced := slices.ContainsFunc(tails, func(other strayTail) bool { return other.base > t.base })
			expiry := b.earliestExpiry(id, t.sentAt)
			if b.Offices.IsReachable(id) && (isReplaced || !isSentHere) {
				expiry = t.sentAt.Add(old)
			}
			if !expiry.IsZero() && b.Company.Now().After(expiry) {
				err = errors.Join(err, removeIfExists(b.Env.Disk, filepath.Join(b.kept.of(id), tailName(t.base))))
			}
		}
	}
	return err
}
