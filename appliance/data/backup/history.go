package backup

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"posthouse/mailstore/log"
)

// The backups of an office take two directories. NODE holds the latest backup, and NODE.history the rest:
//
//	point-ID.json   the manifest of a restore point
//	point-0.json    no restore point; see guardID
//	policy.json     the retention in effect
//	VERSION-NAME    a retired file: one that has left the latest backup and that a point still needs
//	COPY.sum        the checksum of a file, where COPY is NAME for a file in NODE, or else VERSION-NAME
//	COPY.damaged    an empty file that marks a file that failed its check
//
// The version of a file is the ID of the first point that contains it. It tells apart the files
// that a rolled-back office sends under one name. A point's file is in NODE unless it is retired, so
// retiring is a single rename and changes no manifest.
const (
	historySuffix = ".history"
	policyFile    = "policy.json"
	sumSuffix     = ".sum"
	damagedSuffix = ".damaged"
)

// manifest describes a restore point. It never changes once it is written.
type manifest struct {
	Version int `json:"version"` // 1, or pagedManifest
	Point
	Office string       `json:"office"`
	Files  []*pointFile `json:"files"` // nil in a history, which has members instead

	LogBytes int64 `json:"log_bytes,omitempty"` // as in Summary

	// A large backup is stored with these instead of Files.
	Brief *Summary `json:"brief,omitempty"`
	Pages []byte   `json:"pages,omitempty"`

	// These are set in a history; see filetable.go.
	members fileSet
	seal    string
}

// pagedManifest is the version of the manifest of a large backup.
const pagedManifest = 2

// guardID is the ID of an empty manifest that release 1.6 stores beside a large backup. The next backup removes it.
const guardID = 0

// paged returns the stored form of the manifest of a large backup.
func (m manifest) paged() (_ manifest, err error) {
	brief := m.summary().brief()
	m.Version = pagedManifest
	m.Brief = &brief
	m.Pages, err = encodePages(m.Files)
	m.Files = nil
	return m, err
}

// expand sets Files in a manifest that was just read.
func (m *manifest) expand() (err error) {
	if m.Version == pagedManifest {
		m.Files, err = decodePages[*pointFile](m.Pages)
		m.Pages = nil
	}
	if err != nil || slices.Contains(m.Files, nil) {
		return errManifest
	}
	return nil
}

type pointFile struct {
	Name      string `json:"name"`
	Version   int    `json:"version"`
	SizeBytes int64  `json:"bytes"`
}

func (f pointFile) retiredName() string { return strconv.Itoa(f.Version) + "-" + f.Name }

func manifestName(id int) string { return "point-" + strconv.Itoa(id) + ".json" }

func (m *manifest) summary() Summary {
	x := Summary{Office: m.Office, At: m.At, SizeBytes: m.Bytes, LogBytes: m.LogBytes, Point: m.ID}
	for _, f := range m.Files {
		x.Files, x.Versions = append(x.Files, f.Name), append(x.Versions, f.Version)
	}
	return x
}

// history is the state of one office's backups in one directory of a store.
type history struct {
	FS  log.FS
	dir string // the NODE directory

	latest     Summary
	manifests  []manifest // oldest first
	unreadable []int      // IDs of the points whose manifests are damaged
	policy     policy
	// current and entries map the names in NODE and NODE.history to their sizes.
	current, entries map[string]int64
	lastID           int // the highest ID that any file name uses

	table     []*pointFile      // the files of the manifests, and some of former ones
	positions map[pointFile]int // in table; nil except between include and rememberManifests
}

func (h *history) path(name string) string { return filepath.Join(h.dir+historySuffix, name) }

// load reads the history that belongs to a NODE directory, which need not exist.
func (s *Store) load(dir string) (h *history, err error) {
	h = &history{FS: s.FS, dir: dir, latest: s.read(dir)}
	if h.current, err = fileSizes(s.FS, dir); err != nil {
		return nil, err
	}
	if h.entries, err = fileSizes(s.FS, dir+historySuffix); err != nil {
		return nil, err
	}
	var ids []int
	for name := range h.entries {
		if strings.HasSuffix(name, sumSuffix) {
			continue
		}
		number, _, _ := strings.Cut(strings.TrimSuffix(strings.TrimPrefix(name, "point-"), ".json"), "-")
		id, err := strconv.Atoi(number)
		if err != nil {
			continue
		}
		if strings.HasSuffix(name, ending) {
			h.lastID = max(h.lastID, id)
		}
		if name != manifestName(id) || id == guardID {
			continue
		}
		h.lastID = max(h.lastID, id)
		ids = append(ids, id)
	}
	slices.Sort(ids)
	if err := s.loadManifests(h, ids); err != nil {
		return nil, err
	}
	h.policy, err = h.readPolicy()
	return h, err
}

var errManifest = errors.New("the restore point's file list is damaged")

// readManifest returns a manifest in its stored form; see expand.
func (h *history) readManifest(id int) (m manifest, err error) {
	b, err := readFile(h.FS, h.path(manifestName(id)))
	if err != nil {
		return m, err
	}
	payload, ok := unseal(b)
	if !ok || json.Unmarshal(payload, &m) != nil || m.ID != id || slices.Contains(m.Files, nil) {
		return m, errManifest
	}
	if m.Version != 1 && m.Version != pagedManifest {
		return m, fmt.Errorf("restore point %d was made by a newer version", id)
	}
	return m, nil
}

// copyOf returns the name under which a point's file is stored, and whether it is retired.
func (h *history) copyOf(f *pointFile) (name string, isRetired bool) {
	if _, ok := h.entries[f.retiredName()]; ok {
		return f.retiredName(), true
	}
	return f.Name, false
}

// pinned returns the files of restore points that are not retired, by name. They may be missing.
func (h *history) pinned() map[string]*pointFile {
	files := map[string]*pointFile{}
	for _, f := range h.pointFiles() {
		if _, isRetired := h.copyOf(f); !isRetired {
			files[f.Name] = f
		}
	}
	return files
}

// retire moves a pinned file out of the NODE directory. A missing file is retired as an empty one, so
// that its points do not resolve to a later file of the same name. The caller syncs the directories.
func (h *history) retire(f *pointFile) error {
	retired := f.retiredName()
	size, exists := h.current[f.Name]
	if !exists {
		h.entries[retired] = 0
		return put(h.FS, h.path(""), retired, strings.NewReader(""))
	}
	if err := h.FS.Rename(filepath.Join(h.dir, f.Name), h.path(retired)); err != nil {
		return err
	}
	delete(h.current, f.Name)
	h.entries[retired] = size
	for _, suffix := range []string{sumSuffix, damagedSuffix} {
		if size, ok := h.entries[f.Name+suffix]; ok {
			if err := h.FS.Rename(h.path(f.Name+suffix), h.path(retired+suffix)); err != nil {
				return err
			}
			delete(h.entries, f.Name+suffix)
			h.entries[retired+suffix] = size
		}
	}
	return nil
}

// sync makes renames and deletions durable. The history goes first, since retired files move into it.
func (h *history) sync() error {
	for _, dir := range []string{h.path(""), h.dir} {
		if err := h.FS.SyncDir(dir); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// addPoint stores the manifest of a complete backup and returns it. All its files are in NODE.
func (h *history) addPoint(x *Summary, p Point) (*manifest, error) {
	m := manifest{Version: 1, Point: p, Office: x.Office, LogBytes: x.LogBytes}
	m.ID, m.Bytes = h.lastID+1, x.SizeBytes
	_, m.KeyMark = unkeyed(x.Files[0])
	classify(&m.Point, h.manifests)
	pinned := h.pinned()
	for _, name := range x.Files {
		f, ok := pinned[name]
		if !ok {
			f = &pointFile{Name: name, Version: m.ID, SizeBytes: h.current[name]}
		}
		m.Files = append(m.Files, f)
	}

	stored := m
	if x.isLarge() {
		var err error
		if stored, err = m.paged(); err != nil {
			return nil, err
		}
	}
	if err := h.writeSealed(manifestName(m.ID), stored); err != nil {
		return nil, err
	}
	m.seal = h.readSeal(m.ID)
	h.include(m)
	h.lastID = m.ID
	return &m, nil
}

// surplus returns the IDs of the points that r does not keep. The latest backup is never among them.
func (h *history) surplus(r Retention) (ids []int) {
	for i, p := range retain(h.manifests, r) {
		isLatest := p.ID == h.latest.Point || len(h.latest.Files) == 0 && i == len(h.manifests)-1
		if !isRetained(p) && !isLatest {
			ids = append(ids, p.ID)
		}
	}
	return ids
}

// removePoints deletes manifests, and then the retired files that no other point needs. A crash in
// between leaves only unneeded files, which the next call deletes.
func (h *history) removePoints(ids []int) error {
	for _, id := range ids {
		if err := h.removeEntry(manifestName(id)); err != nil {
			return err
		}
	}
	h.manifests = slices.DeleteFunc(h.manifests, func(m manifest) bool { return slices.Contains(ids, m.ID) })
	h.unreadable = slices.DeleteFunc(h.unreadable, func(id int) bool { return slices.Contains(ids, id) })
	if err := h.sync(); err != nil {
		return err
	}
	isCurrent := func(name string) bool { _, ok := h.current[name]; return ok }
	needed := map[string]bool{} // besides the current files
	need := func(f *pointFile) {
		if name, _ := h.copyOf(f); !isCurrent(name) {
			needed[name] = true
		}
	}
	for _, f := range h.pointFiles() {
		need(f)
	}
	for i, version := range h.latest.Versions { // in case its manifest is damaged
		need(&pointFile{Name: h.latest.Files[i], Version: version})
	}
	for name := range h.entries {
		owner := strings.TrimSuffix(strings.TrimSuffix(name, sumSuffix), damagedSuffix)
		if strings.HasPrefix(name, ".") || strings.HasSuffix(owner, ending) && !isCurrent(owner) && !needed[owner] {
			if err := h.removeEntry(name); err != nil {
				return err
			}
		}
	}
	return nil
}

// sweep empties NODE of everything but the latest backup and its tail. Files that points need are retired.
func (h *history) sweep(surplus []int) error {
	// The manifests go first, so that no crash leaves a point whose files were deleted.
	if err := h.removePoints(surplus); err != nil {
		return err
	}
	pinned, isListed := h.pinned(), setOf(h.latest.Files)
	isListed[tailName(h.latest.At.UnixNano())] = true
	for name := range h.current {
		var err error
		if f, isPinned := pinned[name]; name == summary || isListed[name] {
			continue
		} else if isPinned {
			err = h.retire(f)
		} else {
			delete(h.current, name)
			err = removeIfExists(h.FS, filepath.Join(h.dir, name))
		}
		if err != nil {
			return err
		}
	}
	return h.removePoints(nil) // the checksums of the deleted files
}

func (h *history) removeEntry(name string) error {
	delete(h.entries, name)
	return removeIfExists(h.FS, h.path(name))
}

// writeSealed stores v as a line of JSON followed by a line with its SHA-256. A flipped bit in a
// manifest or the policy could otherwise delete files that are still needed.
func (h *history) writeSealed(name string, v any) error {
	b, err := seal(v)
	if err != nil {
		return err
	}
	return put(h.FS, h.path(""), name, bytes.NewReader(b))
}

func seal(v any) ([]byte, error) {
	b, err := json.Marshal(v)
	return fmt.Appendf(nil, "%s\n%x\n", b, sha256.Sum256(b)), err
}

func unseal(b []byte) (payload []byte, ok bool) {
	payload, sum, _ := bytes.Cut(b, []byte("\n"))
	return payload, string(sum) == fmt.Sprintf("%x\n", sha256.Sum256(payload))
}

// withFile opens a file and calls read with its content.
func withFile(disk log.FS, path string, read func(*io.SectionReader) error) error {
	f, err := disk.OpenFile(path)
	if err != nil {
		return err
	}
	return withContent(f, read)
}

// withContent calls read with the content of f, and closes f.
func withContent(f log.File, read func(*io.SectionReader) error) error {
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return err
	}
	return read(io.NewSectionReader(f, 0, size))
}

func readFile(disk log.FS, path string) (b []byte, err error) {
	err = withFile(disk, path, func(content *io.SectionReader) (err error) { b, err = io.ReadAll(content); return err })
	return b, err
}

// fileSizes maps the names in a directory to their sizes. A missing directory counts as empty.
func fileSizes(disk log.FS, dir string) (map[string]int64, error) {
	files, err := disk.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	sizes := make(map[string]int64, len(files))
	for _, f := range files {
		sizes[f.Name] = f.Size
	}
	return sizes, nil
}

// statSizes is fileSizes for a few names.
func statSizes(disk log.FS, dir string, names ...string) (map[string]int64, error) {
	sizes := map[string]int64{}
	for _, name := range names {
		f, err := disk.Stat(filepath.Join(dir, name))
		if err == nil {
			sizes[name] = f.Size
		} else if !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
	}
	return sizes, nil
}

func removeIfExists(disk log.FS, path string) error {
	if err := disk.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

func setOf(names []string) map[string]bool {
	set := make(map[string]bool, len(names))
	for _, name := range names {
		set[name] = true
	}
	return set
}
