package backup

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"posthouse/mailstore/log"
	"posthouse/mesh"
	"posthouse/mesh/panics"
)

// Store holds the backups of other nodes in a directory. Any office in the mesh may fetch them,
// since they cannot be decrypted without the secret key.
type Store struct {
	FS  log.FS // the file system that holds Dir
	Dir string // receives new backups, in one subdirectory per node
	// ExtraDir, if not nil, returns a second directory in which to look for existing backups, or "" for
	// none. New backups always go to Dir.
	ExtraDir func() string
	// Retention, if not nil, returns how many restore points the company wants to keep. If it is set,
	// the Now field must be set too.
	Retention func() Retention
	// Now returns the time in the company's time zone.
	Now func() time.Time

	// busy, if not nil, holds a token while a history is read or changed.
	busy chan struct{}
	// onChange, if not nil, is called with a NODE directory whose history changed, while busy is held.
	onChange func(dir string)
	// knownPoints, if not nil, returns the restore points of a NODE directory as of its last change.
	knownPoints func(dir string) ([]Point, bool)
	// isKnownDamaged, if not nil, reports whether the last check of a NODE directory found its latest backup damaged.
	isKnownDamaged func(dir string) bool
	// pinned, if not nil, caches history.pinned by NODE directory while a backup replaces files. busy guards it.
	pinned map[string]map[string]*pointFile
	// known, if not nil, holds the knownManifests of each NODE directory.
	known *sync.Map
	// tails, if not nil, holds a *tailFile by path.
	tails *sync.Map
	// lacksSpace, if not nil, reports whether new files must be refused.
	lacksSpace func() bool
	log        *slog.Logger // may be nil
}

func (s *Store) lock() (unlock func()) {
	if s.busy == nil {
		return func() {}
	}
	s.busy <- struct{}{}
	return func() { <-s.busy }
}

func (s *Store) changed(dir string) {
	delete(s.pinned, dir)
	if s.onChange != nil {
		s.onChange(dir)
	}
}

func (s *Store) isFull() bool { return s.lacksSpace != nil && s.lacksSpace() }

// roomReader fails with ErrFull once the store is full, so that one large file cannot take the space for mail.
type roomReader struct {
	r     io.Reader
	store *Store
}

// Read implements io.Reader.
func (r roomReader) Read(b []byte) (int, error) {
	if r.store.isFull() {
		return 0, ErrFull
	}
	return r.r.Read(b)
}

// snapshot loads a history for reading.
func (s *Store) snapshot(dir string) (*history, error) {
	defer s.lock()()
	return s.load(dir)
}

// dirs returns the directories that hold backups. New backups go into the first.
func (s *Store) dirs() []string {
	if s.ExtraDir == nil || s.ExtraDir() == "" {
		return []string{s.Dir}
	}
	return []string{s.Dir, s.ExtraDir()}
}

func (s *Store) of(id mesh.NodeID) string { return filepath.Join(s.Dir, id.String()) }

var errName = errors.New("invalid backup file name")

func check(name string) error {
	if name != filepath.Base(name) || !strings.HasSuffix(name, ending) || len(name) > 100 || strings.HasPrefix(name, ".") {
		return errName
	}
	if prefix, _, ok := strings.Cut(name, "-"); ok && strings.Trim(prefix, "+0123456789") == "" || prefix == "point" {
		return errName // reserved for the history
	}
	return nil
}

// Connect returns an in-process connection to the store, as if peer had opened it.
func (s *Store) Connect(peer mesh.NodeID) net.Conn {
	here, there := net.Pipe()
	go panics.Catch(cmp.Or(s.log, slog.Default()), "backup request", func() error { return s.Serve(peer, there) })
	return here
}

// Serve handles one request from a node and closes c.
func (s *Store) Serve(peer mesh.NodeID, c net.Conn) error {
	defer c.Close()
	r := bufio.NewReaderSize(c, pieceSize)
	words, point, err := readRequest(r)
	if err != nil {
		return err
	}
	switch words[0] {
	case "put", "keep":
		return s.serveWrite(peer, words, r, c)
	case "append":
		return s.serveAppend(peer, words[1:], r, c)
	case "compare":
		if slices.Contains(words, "pages") {
			return s.comparePages(s.of(peer), r, c)
		}
		var sources map[string]string
		if err := readJSON(r, &sources); err != nil {
			return err
		}
		different, err := s.compare(s.of(peer), sources)
		if err != nil {
			return err
		}
		return json.NewEncoder(c).Encode(different)
	}
	return s.serveRead(peer, words, point, c)
}

// serveRead handles the requests that change nothing. peer is 0 for a machine that is not a member.
func (s *Store) serveRead(peer mesh.NodeID, words []string, point int, c io.Writer) error {
	if len(words) < 2 {
		return errUnknownRequest
	}
	of, err := mesh.ParseNodeID(words[1])
	if err != nil {
		return err
	}
	switch words[0] {
	case "list":
		return s.serveList(peer, of, point, words[2:], c)
	case "points":
		points, err := s.points(of)
		if err != nil {
			return err
		}
		return json.NewEncoder(c).Encode(points)
	case "get":
		return s.serveFile(of, words[2:], c)
	case "read":
		return s.serveRange(of, words[2:], c)
	case "tail":
		return s.serveTail(of, words[2:], c)
	}
	return errUnknownRequest
}

var errUnknownRequest = errors.New("unknown request")

// readRequest returns the words of a request, and the restore point that it selects, or 0.
func readRequest(r *bufio.Reader) (words []string, point int, err error) {
	line, err := readLine(r)
	if err != nil {
		return nil, 0, err
	}
	if words = strings.Fields(line); len(words) > 2 && words[0] == "at" {
		if point, err = strconv.Atoi(words[1]); err != nil || point <= 0 {
			return nil, 0, errors.New("invalid restore point")
		}
		words = words[2:]
	}
	if len(words) == 0 {
		return nil, 0, errors.New("empty request")
	}
	return words, point, nil
}

// serveWrite handles put and keep.
func (s *Store) serveWrite(peer mesh.NodeID, words []string, r *bufio.Reader, w io.Writer) error {
	switch {
	case words[0] == "keep":
		x, err := s.readSent(s.of(peer), r)
		if err == nil {
			err = s.commit(s.of(peer), x)
		}
		return replyToWrite(w, strings.NewReader(""), err)
	case len(words) == 3 && isSourceID(words[2]) && check(words[1]) == nil:
		file := &unpieces{r: r}
		return replyToWrite(w, file, s.receive(s.of(peer), words[1], words[2], file))
	}
	return errName
}

// replyToWrite reports the result of storing data, or returns it if the protocol has no reply for it.
func replyToWrite(w io.Writer, data io.Reader, result error) (err error) {
	switch {
	case result == nil:
		_, err = io.WriteString(w, "ok\n")
	case !isNoSpace(result):
		err = result
	default:
		if _, err = io.Copy(io.Discard, data); err == nil { // the sender reads the reply only afterward
			_, err = io.WriteString(w, "full\n")
		}
	}
	return err
}

func isNoSpace(err error) bool {
	return errors.Is(err, ErrFull) || errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// serveList handles list. Its argument, if any, is the form that the peer wants.
func (s *Store) serveList(peer, of mesh.NodeID, point int, args []string, w io.Writer) error {
	isBrief := slices.Contains(args, "brief")
	isSender := of == peer && point == 0
	dir := s.lastDir(of)

	var x Summary
	var err error
	if isSender {
		x, err = s.listChanges(s.of(of), args)
	}
	if err == nil && x.Base == "" {
		x, err = s.summaryAt(dir, point, isBrief)
	}
	if err != nil {
		return err
	}
	x.Protocol = protocol
	if slices.Contains(args, "short") {
		x.IsDamaged = isSender && s.isLatestDamaged(dir, x)
		x = x.short()
	}
	if isBrief && point == 0 {
		if err := s.describeTail(&x, of, dir, args); err != nil {
			return err
		}
	}
	if isBrief {
		return x.writeReply(w)
	}

	if isSender && x.Base == "" {
		if x.Received, err = s.received(s.of(of)); err != nil {
			return err
		}
	}
	if isSender {
		x.KeepsArchive = true
		x.KeepsPoints = x.Point != 0 || s.Retention != nil && !s.Retention().IsOff()
		x.IsFull = s.isFull()
	}

	x.TakesPages = true
	return x.writeReply(w)
}

// summaryAt returns the summary of a restore point or, if point is 0, of the latest backup.
func (s *Store) summaryAt(dir string, point int, isBrief bool) (Summary, error) {
	if point == 0 && isBrief {
		return s.readOrRecover(dir, s.readBrief).brief(), nil
	}
	if point == 0 {
		return s.readOrRecover(dir, s.read), nil
	}

	m, err := (&history{FS: s.FS, dir: dir}).readManifest(point)
	switch {
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return Summary{}, err
	case isBrief && m.Brief != nil:
		return *m.Brief, nil
	case isBrief:
		return m.summary().brief(), nil
	}
	err = m.expand()
	return m.summary(), err
}

// serveFile handles get. Its arguments are the file's name and, optionally, its version.
func (s *Store) serveFile(of mesh.NodeID, args []string, to io.Writer) (err error) {
	if len(args) == 0 {
		return errName
	}
	version := 0
	if len(args) > 1 {
		if version, err = strconv.Atoi(args[1]); err != nil {
			return err
		}
	}
	w := newPieces(to)
	f, err := s.openStored(of, args[0], version)
	if errors.Is(err, fs.ErrNotExist) { // closing the stream would look like a dropped connection
		return w.Close()
	}
	if err != nil {
		return err
	}
	if err := withContent(f, func(content *io.SectionReader) error { _, err := io.Copy(w, content); return err }); err != nil {
		return err
	}
	return w.Close()
}

// openStored opens a version of a stored file. Version 0 is the file in the NODE directory.
func (s *Store) openStored(of mesh.NodeID, name string, version int) (log.File, error) {
	if err := check(name); err != nil {
		return nil, err
	}
	dir := s.lastDir(of)
	// Looking for the retired file second needs no lock: if there is none, the first file was still the right one.
	current, err := s.FS.OpenFile(filepath.Join(dir, name))
	if version <= 0 {
		return current, err
	}
	retired, errRetired := s.FS.OpenFile(filepath.Join(dir+historySuffix, pointFile{Name: name, Version: version}.retiredName()))
	if errors.Is(errRetired, fs.ErrNotExist) {
		return current, err
	}
	if err == nil {
		current.Close()
	}
	return retired, errRetired
}

func readJSON(r *bufio.Reader, v any) error {
	line, err := readLine(r)
	if err != nil {
		return err
	}
	return json.Unmarshal([]byte(line), v)
}

func readLine(r *bufio.Reader) (string, error) {
	var b []byte
	for {
		part, err := r.ReadSlice('\n')
		if b = append(b, part...); len(b) > maxLine {
			return "", errors.New("line too long")
		}
		if err == nil {
			return strings.TrimSpace(string(b)), nil
		}
		if !errors.Is(err, bufio.ErrBufferFull) {
			return "", err
		}
	}
}

// put writes a file, which gets its name only when it is complete.
func put(to log.FS, dir, name string, from io.Reader) error {
	part := filepath.Join(dir, "."+name)
	if _, err := to.Stat(part); err == nil {
		if err := to.Remove(part); err != nil {
			return err
		}
	}
	if err := writeNew(to, part, from); err != nil {
		return err
	}
	return errors.Join(to.Rename(part, filepath.Join(dir, name)), to.SyncDir(dir))
}

// writeNew creates and syncs a file. It leaves no file behind if that fails.
func writeNew(to log.FS, path string, from io.Reader) error {
	if err := to.MkdirAll(filepath.Dir(path)); err != nil {
		return err
	}
	f, err := to.Create(path)
	if err != nil {
		return err
	}
	_, err = io.Copy(io.NewOffsetWriter(f, 0), from)
	if err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err != nil {
		to.Remove(path)
	}
	return err
}

// last returns the brief summary of a node's newest complete backup, or the zero Summary if there is none.
func (s *Store) last(of mesh.NodeID) (dir string, x Summary) {
	dir = s.lastDir(of)
	return dir, s.readOrRecover(dir, s.readBrief).brief()
}

// lastDir returns the NODE directory with a node's newest complete backup. It is called for each file that is fetched.
func (s *Store) lastDir(of mesh.NodeID) string {
	var found []string
	for _, root := range s.dirs() {
		dir := filepath.Join(root, of.String())
		if _, err := s.FS.Stat(filepath.Join(dir, summary)); err == nil {
			found = append(found, dir)
		}
	}
	if len(found) == 0 {
		return s.of(of)
	}
	return slices.MaxFunc(found, func(a, b string) int { return s.readTime(a).Compare(s.readTime(b)) })
}

// readTime returns the time of the backup in a NODE directory. Of a long summary, it reads only the fields before the list of files.
func (s *Store) readTime(dir string) time.Time {
	var x Summary
	err := withFile(s.FS, filepath.Join(dir, summary), func(content *io.SectionReader) error {
		start := make([]byte, 4096)
		if _, err := io.ReadFull(content, start); err != nil {
			return err
		}
		fields, _, _ := strings.Cut(string(start), `,"files":`)
		return json.Unmarshal([]byte(fields+"}"), &x)
	})
	if err != nil || x.At.IsZero() {
		return s.readOrRecover(dir, s.readBrief).At
	}
	return x.At
}

// readOrRecover returns the summary in a NODE directory or, if it is damaged, that of the newest point.
func (s *Store) readOrRecover(dir string, read func(dir string) Summary) Summary {
	x := read(dir)
	if _, err := s.FS.Stat(filepath.Join(dir, summary)); len(x.Files) == 0 && err == nil {
		if h, err := s.load(dir); err == nil && len(h.manifests) > 0 {
			if newest, err := s.summaryAt(dir, h.manifests[len(h.manifests)-1].ID, false); err == nil {
				return newest
			}
		}
	}
	return x
}

// folderOf returns the backup folder if it has an office's latest backup, or else "".
func (s *Store) folderOf(id mesh.NodeID) string {
	if dir := s.lastDir(id); dir != s.of(id) {
		return filepath.Dir(dir)
	}
	return ""
}

// read returns the summary in a NODE directory, or the zero Summary if it is missing or damaged.
func (s *Store) read(dir string) Summary { return s.readSummary(dir, false) }

// readBrief is read without the pages of a large backup.
func (s *Store) readBrief(dir string) Summary { return s.readSummary(dir, true) }

func (s *Store) readSummary(dir string, skipsPages bool) (x Summary) {
	err := withFile(s.FS, filepath.Join(dir, summary), func(content *io.SectionReader) (err error) {
		first := json.NewDecoder(content)
		if err := first.Decode(&x); err != nil || x.Paged == nil {
			return err
		}
		if skipsPages {
			x = *x.Paged
			return nil
		}

		pages := io.NewSectionReader(content, first.InputOffset()+1, content.Size())
		x, err = readPaged(x, bufio.NewReader(pages), maxListed)
		x.Received = nil
		return err
	})
	if err != nil || len(x.Versions) > len(x.Files) || slices.Contains(x.Files, stubFile) {
		return Summary{}
	}
	return x
}

// All describes the latest complete backup of each node that has one in the store, as Describe does.
func (s *Store) All() map[mesh.NodeID]Summary {
	out := map[mesh.NodeID]Summary{}
	for _, dir := range s.dirs() {
		files, err := s.FS.ReadDir(dir)
		if err != nil {
			continue // it holds no backup
		}
		for _, f := range files {
			if id, err := mesh.ParseNodeID(f.Name); err == nil {
				if _, x := s.last(id); len(x.Files) > 0 {
					out[id] = x
				}
			}
		}
	}
	return out
}
