package backup

import (
	"bufio"
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// checksum is recorded for each file when it is written.
type checksum struct {
	Version int `json:"version"` // always 1
	// SHA256 is the checksum of the encrypted file. It is empty if an older version stored the file.
	SHA256 string `json:"sha256,omitempty"`
	// Source is the sender's ID for the file's content; see sourceID. It is empty if an older version sent the file.
	Source string `json:"source,omitempty"`
}

// readChecksum returns the record of a stored file, or the zero value if it is missing or damaged.
func (h *history) readChecksum(copyName string) (c checksum, err error) {
	b, err := readFile(h.FS, h.path(copyName+sumSuffix))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return c, err
	}
	if payload, ok := unseal(b); !ok || json.Unmarshal(payload, &c) != nil {
		return checksum{}, nil
	}
	return c, nil
}

// receive stores a file in a NODE directory. It never overwrites an intact file of a restore point.
func (s *Store) receive(dir, name, source string, from io.Reader) error {
	// The transfer runs without the lock, so that a stalled sender holds up nothing, and under a name
	// of its own, so that a second transfer cannot write to the file after it was accepted.
	part, hash := filepath.Join(dir, "."+rand.Text()+ending), sha256.New()
	if err := writeNew(s.FS, part, io.TeeReader(roomReader{from, s}, hash)); err != nil {
		return err
	}
	defer s.lock()()
	err := s.install(dir, part, name, checksum{Version: 1, SHA256: hex.EncodeToString(hash.Sum(nil)), Source: source})
	if err != nil {
		return errors.Join(err, removeIfExists(s.FS, part))
	}
	return nil
}

// install gives a received file its name.
func (s *Store) install(dir, part, name string, sum checksum) error {
	h, path := &history{FS: s.FS, dir: dir}, filepath.Join(dir, name)
	// Most names are new, which is clear without reading every manifest.
	_, errFile := s.FS.Stat(path)
	_, errSum := s.FS.Stat(h.path(name + sumSuffix))
	if !errors.Is(errFile, fs.ErrNotExist) || !errors.Is(errSum, fs.ErrNotExist) {
		if err := s.makeWay(dir, part, name, sum.Source); err != nil {
			return err
		}
	}
	if err := h.writeSealed(name+sumSuffix, sum); err != nil {
		return err
	}
	if err := s.FS.Rename(part, path); err != nil {
		return err
	}
	if err := s.FS.SyncDir(dir); err != nil {
		return err
	}
	return h.removeEntry(name + damagedSuffix)
}

// makeWay retires the file that a received one is about to replace, if a restore point needs it. A
// damaged or missing file stays if the received one has the same content, which repairs its points.
func (s *Store) makeWay(dir, part, name, source string) error {
	f, err := s.findPinned(dir, name)
	if err != nil || f == nil {
		return err
	}

	h := &history{FS: s.FS, dir: dir}
	if h.current, err = statSizes(s.FS, dir, name, filepath.Base(part)); err != nil {
		return err
	}
	if h.entries, err = statSizes(s.FS, h.path(""), f.retiredName(), name+sumSuffix, name+damagedSuffix); err != nil {
		return err
	}
	if _, isRetired := h.copyOf(f); isRetired {
		return nil
	}

	old, err := h.readChecksum(name)
	if err != nil {
		return err
	}
	// Encrypting the same content again gives other bytes, but the same size.
	if h.isDamaged(f) && h.current[filepath.Base(part)] == f.SizeBytes && (old.Source == "" || old.Source == source) {
		return nil
	}
	if err := h.retire(f); err != nil {
		return err
	}
	return h.sync()
}

// findPinned returns the file of a restore point that has a name, or nil. The running backup may have retired it.
func (s *Store) findPinned(dir, name string) (*pointFile, error) {
	if files, ok := s.pinned[dir]; ok {
		return files[name], nil
	}

	h, err := s.load(dir)
	if err != nil {
		return nil, err
	}
	files := h.pinned()
	if s.pinned != nil {
		s.pinned[dir] = files
	}
	return files[name], nil
}

// received lists the intact files in a NODE directory. A sender sends all others again.
func (s *Store) received(dir string) (_ []string, err error) {
	h := &history{FS: s.FS, dir: dir}
	if h.current, err = fileSizes(s.FS, dir); err != nil {
		return nil, err
	}
	if h.entries, err = fileSizes(s.FS, h.path("")); err != nil {
		return nil, err
	}
	return h.received(), nil
}

func (h *history) received() []string {
	names := []string{}
	for name := range h.current {
		if check(name) == nil && !h.isMarked(name) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// compare takes a sender's content IDs by file name, and returns the names under which the store has
// other content. A file that was stored without an ID is assumed to match, and gets the sender's.
func (s *Store) compare(dir string, sources map[string]string) (different []string, err error) {
	defer s.lock()()
	delete(s.pinned, dir) // a new backup begins, perhaps on another disk
	h, err := s.load(dir)
	if err != nil {
		return nil, err
	}
	pinned := h.pinned()
	for name := range h.current {
		source := sources[name]
		if check(name) != nil || !isSourceID(source) {
			continue
		}
		if f, ok := pinned[name]; ok && h.isDamaged(f) {
			different = append(different, name)
			continue
		}
		sum, err := h.readChecksum(name)
		if err == nil && sum.Source == "" {
			err = h.writeSealed(name+sumSuffix, checksum{Version: 1, SHA256: sum.SHA256, Source: source})
		} else if sum.Source != source {
			different = append(different, name)
		}
		if err != nil {
			return nil, err
		}
	}
	return different, nil
}

// comparePages handles "compare pages". A sender names only files that the store has, which bounds the request.
func (s *Store) comparePages(dir string, r *bufio.Reader, w io.Writer) error {
	stored, err := s.FS.ReadDir(dir)
	if err != nil {
		return err
	}
	pairs, err := readPages[[2]string](r, len(stored))
	if err != nil {
		return err
	}

	different, err := s.compare(dir, mapOf(pairs))
	if err != nil {
		return err
	}
	return writePages(w, different)
}

func mapOf(pairs [][2]string) map[string]string {
	m := make(map[string]string, len(pairs))
	for _, pair := range pairs {
		m[pair[0]] = pair[1]
	}
	return m
}

// readSent reads the summary of a keep request. The number of stored files bounds its length.
func (s *Store) readSent(dir string, r *bufio.Reader) (x Summary, err error) {
	if err := readJSON(r, &x); err != nil || x.Paged == nil {
		return x, err
	}

	stored, err := s.FS.ReadDir(dir)
	if err != nil {
		return x, err
	}
	return readPaged(x, r, min(len(stored), maxListed))
}

// commit makes a complete backup the latest one, adds its restore point, and prunes.
func (s *Store) commit(dir string, sent Summary) error {
	defer s.lock()()
	defer s.changed(dir)
	h, err := s.load(dir)
	if err != nil {
		return err
	}
	x := Summary{Office: sent.Office, At: sent.At, LogBytes: sent.LogBytes, Start: sent.Start}
	if x.Files, err = h.sentFiles(sent); err != nil {
		return err
	}
	if err := x.validate(); err != nil {
		return err
	}
	for _, name := range x.Files {
		size, exists := h.current[name]
		if check(name) != nil || !exists {
			return fmt.Errorf("%s is missing from the backup", name)
		}
		x.SizeBytes += size
	}
	x.Turnover = h.turnoverUntil(&x)
	now, err := s.advancePolicy(h)
	if err != nil {
		return err
	}
	if !h.policy.Applied.IsOff() {
		m, err := h.addPoint(&x, Point{At: now})
		if err != nil {
			return err
		}
		s.rememberManifests(h)
		x.Point, x.Versions = m.ID, m.summary().Versions
	}
	// The previous backup counts until the new summary is on disk under its name.
	if err := h.writeSummary(&x); err != nil {
		return err
	}
	h.latest = x
	return h.sweep(h.surplus(h.policy.Applied))
}

// writeSummary replaces the summary of the latest backup.
func (h *history) writeSummary(x *Summary) error {
	content, err := x.encode()
	if err != nil {
		return err
	}
	if err := put(h.FS, h.dir, summary, bytes.NewReader(content)); err != nil {
		return err
	}

	guard := manifestName(guardID)
	if _, isGuarded := h.entries[guard]; isGuarded {
		return h.removeEntry(guard)
	}
	return nil
}

// validate refuses a summary that readers would take for no backup, which would hide the office's restore points.
func (x *Summary) validate() error {
	if len(x.Files) == 0 || x.At.IsZero() || len(x.Office) > 255 || len(setOf(x.Files)) != len(x.Files) {
		return errors.New("invalid backup summary")
	}
	return nil
}

// advancePolicy updates a history's policy from the company's setting, and returns the current time.
func (s *Store) advancePolicy(h *history) (now time.Time, err error) {
	if s.Retention == nil {
		return time.Now(), nil
	}
	now = s.Now()
	return now, h.setPolicy(h.policy.advance(s.Retention(), now))
}

func isSourceID(id string) bool { return len(id) == 32 && strings.Trim(id, "0123456789abcdef") == "" }
