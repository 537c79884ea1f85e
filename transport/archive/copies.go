package archive

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"posthouse/mailstore/log"
)

// Other nodes copy an archive's files incrementally. A request is one line: "list", or a file name and an offset. The
// response to "list" is a line with the name and size of each file, then an empty line. The response for a file is its
// bytes from the offset on. A copy ends with the hash of its last record, which is compared first because it covers all
// earlier records. The response to "digest" is the SHA-256 of the list.

// Service is the name under which streams are opened.
const Service = "archive/1"

// Dial opens a stream to an archive or a copy.
type Dial func(context.Context) (net.Conn, error)

// Serve handles one request for the archive's files.
func (a *Archive) Serve(c net.Conn) error {
	return serve(c, a.d.FS, a.d.Dir, a.synced)
}

// ServeCopy handles one request for the files of the copy in dir.
func ServeCopy(c net.Conn, fs log.FS, dir string) error {
	return serve(c, fs, dir, func() ([]string, int64, error) {
		names, err := files(fs, dir)
		return names, -1, err
	})
}

// serve handles one request. contents returns the files and the size of the last one, or -1 for all of it.
func serve(c net.Conn, fs log.FS, dir string, contents func() ([]string, int64, error)) error {
	defer c.Close()
	line, err := bufio.NewReader(io.LimitReader(c, 100)).ReadString('\n')
	if err != nil {
		return err
	}
	names, end, err := contents()
	if err != nil {
		return err
	}
	what, offset, _ := strings.Cut(strings.TrimSpace(line), " ")
	if what != "digest" {
		return respond(c, fs, dir, names, end, what, offset)
	}

	hash := sha256.New()
	if err := respond(hash, fs, dir, names, end, "list", ""); err != nil {
		return err
	}
	_, err = c.Write(hash.Sum(nil))
	return err
}

// Digest returns a short value that changes with the names and sizes of an archive's files.
func Digest(ctx context.Context, dial Dial) (digest string, err error) {
	err = ask(ctx, dial, "digest", func(r io.Reader) error {
		b, err := io.ReadAll(io.LimitReader(r, sha256.Size))
		digest = string(b)
		return err
	})
	return digest, err
}

// respond writes the list, or the file whose name is in what.
func respond(to io.Writer, fs log.FS, dir string, names []string, end int64, what, offset string) error {
	w := bufio.NewWriter(to)
	for i, name := range names {
		if what != "list" && what != name {
			continue
		}
		size := int64(-1)
		if i == len(names)-1 {
			size = end
		}
		if err := respondFor(w, fs, filepath.Join(dir, name), size, what, offset); err != nil {
			return err
		}
	}
	if what == "list" {
		fmt.Fprintln(w)
	}
	return w.Flush()
}

// respondFor writes one file's part of a response. size is -1 for the whole file.
func respondFor(w io.Writer, fs log.FS, path string, size int64, what, offset string) error {
	f, err := fs.OpenFile(path)
	if err != nil {
		return err
	}
	defer f.Close()

	if size < 0 {
		if size, err = f.Size(); err != nil {
			return err
		}
		if _, err := fs.Stat(path + tailSuffix); err == nil { // its end may be torn
			size = intactEnd(f, size)
		}
	}
	if what == "list" {
		_, err = fmt.Fprintf(w, "%s %d\n", filepath.Base(path), size)
		return err
	}

	at, err := strconv.ParseInt(offset, 10, 64)
	if err != nil || at < 0 || at > size {
		return errors.New("there is no such place in the archive")
	}
	_, err = io.Copy(w, io.NewSectionReader(f, at, size-at))
	return err
}

// synced syncs the archive and returns its files and the size of the last one. Only synced data is served, or after a
// power failure a copy could have records that the archive has lost.
func (a *Archive) synced() (names []string, end int64, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if names, err = files(a.d.FS, a.d.Dir); err != nil || len(names) == 0 {
		return nil, 0, err
	}
	if err = a.open(); err == nil {
		err = a.commit()
	}
	if err == nil {
		names, err = files(a.d.FS, a.d.Dir) // open may have added or removed one
	}
	return names, a.at, err
}

// ErrReplaced means that an archive does not continue its copy, because it was rewritten or restored from an older
// disk. The copy is left unchanged.
var ErrReplaced = errors.New("the archive is not a continuation of its copy")

// Fetch updates the copy in dir from the archive that dial reaches, and returns the number of bytes received. Files
// that the source has removed stay until Expire, and files that have expired here are not fetched again. After
// ErrReplaced for one chain, it still updates the later chains.
func Fetch(ctx context.Context, fs log.FS, dir string, dial Dial) (n int64, err error) {
	if err := fs.MkdirAll(dir); err != nil {
		return 0, err
	}
	if err := Recover(fs, dir); err != nil {
		return 0, err
	}
	order, sizes, err := list(ctx, dial)
	if err != nil {
		return 0, err
	}
	have, err := files(fs, dir)
	if err != nil {
		return 0, err
	}
	var replaced error
	isSkipping := false // the rest of a chain that differs
	for i, name := range order {
		path := filepath.Join(dir, name)
		if isSkipping {
			if isStart, err := remoteStartsChain(ctx, name, dial); err != nil {
				return n, errors.Join(replaced, err)
			} else if !isStart {
				continue
			}
			isSkipping = false
		}
		// An office may have got earlier chains back after the copy began.
		if len(have) > 0 && name < have[0] && !startsChain(fs, filepath.Join(dir, have[0])) {
			if _, same := sizes[have[0]]; !same {
				return n, ErrReplaced
			}
			continue
		}
		if i+1 < len(order) && isLonger(fs, path, sizes[name]) {
			if isStart, err := remoteStartsChain(ctx, order[i+1], dial); err != nil {
				return n, err
			} else if isStart { // the office has yet to get the end of this chain back
				continue
			}
		}
		var k int64
		var err error
		if endsBefore(fs, dir, have, name, sizes[name]) {
			err = ErrReplaced
		} else if i > 0 && len(have) > 0 && order[i-1] == have[len(have)-1] {
			err = checkSuccessor(ctx, fs, filepath.Join(dir, order[i-1]), name, dial)
		}
		if err == nil {
			k, err = fetchFile(ctx, fs, path, sizes[name], dial)
		}
		n += k
		if errors.Is(err, ErrReplaced) {
			replaced = fmt.Errorf("copy %s: %w", name, err)
			isSkipping = true
		} else if err != nil {
			return n, errors.Join(replaced, fmt.Errorf("copy %s: %w", name, err))
		}
	}
	return n, errors.Join(replaced, fs.SyncDir(dir))
}

// checkSuccessor returns ErrReplaced if the source's file with the given name continues the numbers of the intact file
// at path, but not its hash. fetchFile does not notice a fork whose branches have the same size.
func checkSuccessor(ctx context.Context, fs log.FS, path, name string, dial Dial) error {
	f, err := fs.OpenFile(path)
	if err != nil {
		return err
	}
	defer f.Close()
	places, size, err := offsets(f)
	if err != nil || len(places) == 0 || firstNumber(filepath.Base(path))+uint64(len(places)) != firstNumber(name) {
		return err
	}
	var last [sha256.Size]byte
	if _, err := f.ReadAt(last[:], size-sha256.Size); err != nil {
		return err
	}
	before, err := remote{dial: dial}.hashBefore(ctx, name, header)
	if err != nil || before == last || isChainStart(firstNumber(name), before) || intactEnd(f, size) < size {
		return err
	}
	return ErrReplaced
}

// endsBefore reports whether a file is shorter than size and cannot grow, because the next one in names continues it.
func endsBefore(fs log.FS, dir string, names []string, name string, size int64) bool {
	i, isFound := slices.BinarySearch(names, name)
	if !isFound || i+1 == len(names) {
		return false
	}
	f, err := fs.OpenFile(filepath.Join(dir, name))
	if err != nil {
		return false
	}
	defer f.Close()
	have, err := f.Size()
	if err != nil || have < header || have >= size {
		return false
	}
	var last [sha256.Size]byte
	_, err = f.ReadAt(last[:], have-sha256.Size)
	return err == nil && follows(fs, filepath.Join(dir, names[i+1]), last)
}

// maxListBytes bounds the memory for the list of an office that may have been stolen. It allows for 80 TB of full files.
const maxListBytes = 32 << 20

// list returns the names of the files that dial reaches, in order, and their sizes.
func list(ctx context.Context, dial Dial) (names []string, sizes map[string]int64, err error) {
	sizes = map[string]int64{}
	err = ask(ctx, dial, "list", func(r io.Reader) error {
		s := bufio.NewScanner(r)
		for total := 0; s.Scan(); {
			total += len(s.Bytes()) + 1
			if total > maxListBytes {
				return errors.New("the list of the archive's files exceeds 32 MiB")
			}
			if s.Text() == "" {
				return nil
			}
			name, size, ok := strings.Cut(s.Text(), " ")
			k, err := strconv.ParseInt(size, 10, 64)
			if !ok || err != nil || !strings.HasSuffix(name, ".arc") || strings.ContainsAny(name, "/\\") {
				return errors.New("the list is not understood")
			}
			sizes[name], names = k, append(names, name)
		}
		return cmp.Or(s.Err(), io.ErrUnexpectedEOF)
	})
	return names, sizes, err
}

func isLonger(fs log.FS, path string, size int64) bool {
	f, err := fs.Stat(path)
	return err == nil && f.Size > size
}

func fetchFile(ctx context.Context, fs log.FS, path string, size int64, dial Dial) (n int64, err error) {
	f, err := fs.OpenFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return fetchNewFile(ctx, fs, path, size, dial)
	} else if err != nil {
		return 0, err
	}
	defer f.Close()
	have, err := f.Size()
	if err != nil || have == size {
		return 0, err
	}
	n, err = extendCopy(ctx, fs, path, f, have, size, dial)
	if errors.Is(err, ErrReplaced) {
		// The mismatch may instead be damage at the end of the copy, which an older version left after a power failure.
		if end := intactEnd(f, have); end < have {
			if err = f.Truncate(end); err == nil {
				n, err = extendCopy(ctx, fs, path, f, end, size, dial)
			}
		}
	}
	return n, err
}

// fetchNewFile copies a file that the copy does not have yet. The file gets its name only once its header is
// synced, because Verify must report a file without a header as truncated.
func fetchNewFile(ctx context.Context, fs log.FS, path string, size int64, dial Dial) (n int64, err error) {
	temporary := path + ".new"
	fs.Remove(temporary) // left by a crash; if it remains, Create fails
	f, err := fs.Create(temporary)
	if err != nil {
		return 0, err
	}
	defer fs.Remove(temporary)
	defer f.Close()
	err = ask(ctx, dial, filepath.Base(path)+" 0", func(r io.Reader) (err error) {
		if n, err = io.CopyN(io.NewOffsetWriter(f, 0), r, min(size, header)); err != nil {
			return err
		}
		if err := f.Sync(); err != nil {
			return err
		}
		if err := fs.Rename(temporary, path); err != nil {
			return err
		}
		rest, err := appendFetched(fs, path, f, n, r, size-n)
		n += rest
		return err
	})
	return n, err
}

// extendCopy extends a file from have to size bytes, if the source starts with the same data.
func extendCopy(ctx context.Context, fs log.FS, path string, f log.File, have, size int64, dial Dial) (n int64, err error) {
	if have > size {
		return 0, ErrReplaced
	}
	known := make([]byte, min(have, sha256.Size))
	from := have - int64(len(known))
	if have > 0 {
		if _, err := f.ReadAt(known, from); err != nil {
			return 0, err
		}
	}
	err = ask(ctx, dial, fmt.Sprintf("%s %d", filepath.Base(path), from), func(r io.Reader) error {
		there := make([]byte, len(known))
		if _, err := io.ReadFull(r, there); err != nil {
			return err
		}
		if !bytes.Equal(there, known) {
			return ErrReplaced
		}
		n, err = appendFetched(fs, path, f, have, r, size-have)
		return err
	})
	return n, err
}

// intactEnd returns the offset at which a file's records with valid hashes end.
func intactEnd(f log.File, size int64) (at int64) {
	_, last, err := readHead(f)
	if err != nil {
		return 0
	}
	for at = header; ; {
		b, sum, end, err := readBytes(f, at, size)
		if err != nil || chained(last, b) != sum {
			return at
		}
		last, at = sum, end
	}
}

func ask(ctx context.Context, dial Dial, what string, read func(io.Reader) error) error {
	c, err := dial(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	stop := context.AfterFunc(ctx, func() { c.Close() })
	defer stop()
	if _, err := io.WriteString(c, what+"\n"); err != nil {
		return err
	}
	return read(c)
}
