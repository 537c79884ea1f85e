package kv

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// remoteFS are the file systems that are refused, by f_type of statfs(2).
var remoteFS = map[int64]string{
	0x6969:     "NFS",
	0x517b:     "SMB",
	0xff534d42: "CIFS",
	0xfe534d42: "SMB2",
	0x5346414f: "AFS",
	0x00c36400: "Ceph",
	0x01021997: "9P",
}

func statfs(dir string) (FS, error) {
	var s unix.Statfs_t
	if err := unix.Statfs(dir, &s); err != nil {
		return FS{}, err
	}
	return FS{Total: int64(s.Blocks) * s.Bsize, Free: int64(s.Bavail) * s.Bsize, Type: int64(uint32(s.Type))}, nil
}

// space tracks the free-space floor and owns the ballast. The committer calls check, releaseBallast and restoreBallast;
// any goroutine may call low.
type space struct {
	opt      Options
	path     string // of the ballast; "" for none
	memTable int64
	floor    int64
	ballast  int64
	need     int64 // bytes that an open, or a close, of Badger may take

	mu                sync.Mutex
	asked             time.Time // when under was last updated
	was               FS
	under             bool // below the floor; cleared only somewhat above it
	isBallastReleased bool // the ballast was released
	lent              bool // rows may be written below the floor, for removals; cleared with under

	room int64         // bytes that tables in progress may need
	open chan struct{} // closed to open the gate permanently
	look chan struct{} // signals that a table is about to be written
	quit chan struct{} // closed to end watch
	done chan struct{} // closed when watch has exited; nil if it never ran
}

// lowEvery is the maximum age of the result of low.
const lowEvery = 100 * time.Millisecond

const smallDisk = 4 << 30

func newSpace(opt Options, ballast string) (*space, error) {
	fs, err := opt.Statfs(opt.Dir)
	if err != nil {
		return nil, fmt.Errorf("statfs %s: %w", opt.Dir, err)
	}
	s := &space{opt: opt, path: ballast, memTable: opt.MemTable, floor: opt.Floor, ballast: opt.Ballast, was: fs, open: make(chan struct{}),
		quit: make(chan struct{})}
	small := fs.Total < smallDisk
	if s.memTable == 0 {
		s.memTable = 16 << 20
		if small {
			s.memTable = 4 << 20
		}
	}
	s.memTable = max(s.memTable, 4<<20)
	if s.floor == 0 {
		s.floor = min(max(fs.Total/16, 32<<20), 256<<20)
	}
	switch {
	case s.ballast < 0 || ballast == "":
		s.ballast, s.path = 0, ""
	case s.ballast == 0:
		s.ballast = 4*s.memTable + 64<<20
		if small {
			s.ballast = 4*s.memTable + 32<<20
		}
	}
	// Two write-ahead files of twice a memtable each, plus tables for the memtables that a crash left.
	s.need = 4*s.memTable + 3*s.memTable + 8<<20
	if ballast == "" {
		s.need = 0
	}
	s.need = min(s.need, max(s.floor, 4*s.memTable))
	s.room = min(s.floor/2, 4*s.memTable)
	s.look = make(chan struct{}, 1)
	return s, nil
}

// After a table is started, the watch polls every watchEvery for watchFor. It sleeps while the view is idle.
const (
	watchEvery = time.Millisecond
	watchFor   = 250 * time.Millisecond
)

// watch releases the ballast if the disk fills up while Badger is writing tables, when it cannot be paused. It waits
// until free space stops falling, because whatever is filling the disk would take the ballast too.
func (s *space) watch() {
	s.done = make(chan struct{})
	go func() {
		defer close(s.done)
		t := time.NewTimer(watchFor)
		defer t.Stop()
		for {
			select {
			case <-s.look:
			case <-s.quit:
				return
			}
			was := int64(-1)
			for until := time.Now().Add(watchFor); time.Now().Before(until); {
				now := s.free()
				if now < s.room && now >= was && was >= 0 {
					s.releaseBallast()
					break
				}
				was = now
				t.Reset(watchEvery)
				select {
				case <-t.C:
				case <-s.look:
					until = time.Now().Add(watchFor)
				case <-s.quit:
					return
				}
			}
		}
	}()
}

// wakeWatch makes the watch start polling.
func (s *space) wakeWatch() {
	select {
	case s.look <- struct{}{}:
	default:
	}
}

// close ends the watch.
func (s *space) close() {
	close(s.quit)
	if s.done != nil {
		<-s.done
	}
}

// stat queries the file system. On an error, it returns the previous result.
func (s *space) stat() FS {
	if fs, err := s.opt.Statfs(s.opt.Dir); err == nil {
		s.was = fs
	}
	return s.was
}

func (s *space) free() int64 { s.mu.Lock(); defer s.mu.Unlock(); return s.stat().Free }

// scarce reports whether the space above the floor is less than both a tenth of the disk and 10 GiB.
func (s *space) scarce() (left int64, scarce bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	fs := s.stat()
	left = max(0, fs.Free-s.floor)
	return left, left < min(fs.Total/10, 10<<30)
}

// enough reports whether Badger may be opened or closed.
func (s *space) enough() bool { return s.free() >= s.need }

// updateUnder updates s.under, with hysteresis. s.mu is held.
func (s *space) updateUnder(free int64) {
	s.asked = time.Now()
	if free < s.floor {
		s.under = true
		return
	}
	if !s.under {
		return
	}
	s.under = free < s.freeToResume()
	s.lent = s.lent && s.under
}

// maxHysteresis is small, so that deleting a few large messages ends a full disk.
const maxHysteresis = 4 << 20

// freeToResume returns the free space at which a disk is no longer full. s.mu is held.
func (s *space) freeToResume() int64 {
	free := s.floor + min(s.floor/8, maxHysteresis)
	if s.isBallastReleased {
		free += s.ballast
	}
	return free
}

func (s *space) shortfall() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	free := s.stat().Free
	if s.updateUnder(free); !s.under {
		return 0
	}
	return s.freeToResume() - free
}

// low reports whether the disk is below its floor; the answer may be a moment
// old.
func (s *space) low() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if now := time.Now(); s.asked.IsZero() || now.Sub(s.asked) >= lowEvery {
		s.updateUnder(s.stat().Free)
	}
	return s.under
}

// check queries the file system and reports whether anything may be written. It restores the ballast if there is space
// again.
func (s *space) check() bool {
	s.mu.Lock()
	s.updateUnder(s.stat().Free)
	under, sunk := s.under, s.isBallastReleased
	may := !under || s.lent && s.was.Free > s.need
	s.mu.Unlock()
	if !under && sunk {
		s.restoreBallast()
	}
	return may
}

// lend makes the space below the floor, and the ballast if necessary, available for removals. It returns the number of
// bytes that they may use, which excludes what the next open needs.
func (s *space) lend() int64 {
	s.mu.Lock()
	s.updateUnder(s.stat().Free)
	s.lent = s.under
	sink := s.under && !s.isBallastReleased && s.was.Free < 2*s.need
	s.mu.Unlock()
	if sink {
		s.releaseBallast()
		if d, err := os.Open(s.opt.Dir); err == nil { // the file system may free the blocks only at its next commit
			_ = d.Sync() // on an error, less is lent
			d.Close()
		}
	}
	return max(0, s.free()-s.need)
}

// GiveUpBallast deletes the ballast of the closed view in dir, and reports whether there was one. This frees space on a
// full disk for writes that must precede Open. The open view restores the ballast when there is space again.
func GiveUpBallast(dir string) (freed bool, err error) {
	switch err := os.Remove(filepath.Join(dir, ballastFile)); {
	case errors.Is(err, os.ErrNotExist):
		return false, nil
	case err != nil:
		return false, fmt.Errorf("give up the ballast: %w", err)
	}
	return true, nil
}

// releaseBallast deletes the ballast, so that Badger can finish its work in progress.
func (s *space) releaseBallast() {
	if s.path == "" {
		return
	}
	if err := os.Remove(s.path); err != nil && !errors.Is(err, os.ErrNotExist) {
		s.opt.Logger.Error("ballast cannot be given up", "err", err)
	}
	s.mu.Lock()
	s.isBallastReleased = true
	s.mu.Unlock()
}

// restoreBallast recreates the ballast if that leaves the disk above its floor.
func (s *space) restoreBallast() {
	if s.path == "" {
		return
	}
	have := int64(0)
	if fi, err := os.Stat(s.path); err == nil {
		have = fi.Size()
	}
	sunk := have != s.ballast
	if sunk && s.free()+have >= s.floor+s.ballast {
		os.Remove(s.path)
		sunk = reserve(s.path, s.ballast, true) != nil
		if sunk {
			os.Remove(s.path)
		}
	}
	s.mu.Lock()
	s.isBallastReleased = sunk
	s.mu.Unlock()
}

// gatePoll is how often a blocked compaction checks for space.
const gatePoll = 100 * time.Millisecond

// gate blocks a compaction before it writes a table, until there is space for all tables in progress. A write through a
// mapping to a full disk would kill the process.
func (s *space) gate() {
	s.wakeWatch() // the watch releases the ballast if necessary
	for s.free() < s.room {
		t := time.NewTimer(gatePoll)
		select {
		case <-t.C:
		case <-s.open:
			t.Stop()
			return
		}
	}
}

// reserve creates or opens path and allocates size bytes of blocks for it. The file's length changes only if grow is
// set.
func reserve(path string, size int64, grow bool) error {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()
	mode := uint32(unix.FALLOC_FL_KEEP_SIZE)
	if grow {
		mode = 0
	}
	for {
		if err = unix.Fallocate(int(f.Fd()), mode, 0, size); err != unix.EINTR {
			break
		}
	}
	if err != nil {
		return fmt.Errorf("reserve %d bytes for %s: %w", size, path, err)
	}
	return nil
}
