package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"posthouse/mailstore/log"
	"posthouse/mesh"
	"posthouse/mesh/iolock"
)

// PartialOptions describes the backup that FetchPartial reads and where the copy goes.
type PartialOptions struct {
	FS     log.FS      // the file system that holds Dir
	Dir    string      // an empty directory for the message log
	Node   mesh.NodeID // the node whose backup is read
	Secret string      // the secret key that decrypts the backup
	Dial   Dial        // connects to the node that stores the backup
	// CheckRoom is called before each download, and returns an error if the disk is too full.
	CheckRoom func() error
	// Progress is called with the percentage of the message log's segment files that FetchPartial has
	// prepared.
	Progress func(percent int)
}

// FetchPartial makes a backup readable without downloading all of it. It downloads the message log
// without the message bodies. A log opened on the returned file system downloads each body when it is
// first read, until ctx ends. If the backup has no body-free copy (outline) of a log segment, that
// segment is downloaded whole. With a *DamageError, the file system is usable.
func FetchPartial(ctx context.Context, opt PartialOptions) (log.FS, error) {
	x, err := list(ctx, opt.Node, opt.Dial)
	if err != nil {
		return nil, err
	}
	if err := opt.FS.MkdirAll(opt.Dir); err != nil {
		return nil, err
	}
	p := &partialFS{FS: opt.FS, ctx: ctx, opt: opt, summary: x, stored: map[string]string{}, outlined: map[string]*outlinedSegment{},
		readers: map[string]int{}}
	outlines := map[string]string{} // by segment
	for _, file := range x.Files {
		name, _ := unkeyed(file)
		p.stored[name] = file
		if segment, ok := outlinedName(name); ok {
			outlines[segment] = name
		}
	}
	segments := slices.DeleteFunc(slices.Sorted(maps.Keys(p.stored)), func(name string) bool { return !log.IsSegmentName(name) })
	whole := download{disk: opt.FS, of: opt.Node, summary: x, secret: opt.Secret, dial: opt.Dial, markPrefix: opt.Dir + ".damaged-"}
	for i, name := range segments {
		opt.Progress(100 * i / len(segments))
		if p.expandOutline(outlines[name], name) == nil {
			p.outlined[name] = &outlinedSegment{hasBody: map[int64]bool{}}
			continue
		}
		if err := opt.CheckRoom(); err != nil {
			return nil, err
		}
		if err := whole.fetch(ctx, p.stored[name], filepath.Join(opt.Dir, name)); err != nil { // a damaged outline costs only time
			return nil, err
		}
	}
	return p, whole.result()
}

// partialFS is the file system of a partly downloaded log.
type partialFS struct {
	log.FS
	ctx      context.Context // because log.FS takes none
	opt      PartialOptions
	summary  Summary
	stored   map[string]string // the name at the destination of each file
	outlined map[string]*outlinedSegment

	// downloading serializes the downloads, and guards the fields below and each outlinedSegment.
	downloading     iolock.Mutex
	readers         map[string]int // of each body file that is on disk
	transferFailure error          // of the body that is being read
}

// outlinedSegment records which holes of a segment have been filled.
type outlinedSegment struct {
	hasBody map[int64]bool // by offset
}

func (p *partialFS) get(name string, read func(io.Reader) error) error {
	file, ok := p.stored[name]
	if !ok {
		return fs.ErrNotExist
	}
	if err := p.opt.CheckRoom(); err != nil {
		return err
	}
	return get(p.ctx, p.opt.Node, p.summary, file, p.opt.Secret, p.opt.Dial, read)
}

func (p *partialFS) download(name string) error {
	return p.get(name, func(plain io.Reader) error { return put(p.FS, p.opt.Dir, name, plain) })
}

func (p *partialFS) expandOutline(name, segment string) error {
	return p.get(name, func(plain io.Reader) error {
		f, err := p.Create(filepath.Join(p.opt.Dir, segment))
		if err != nil {
			return err
		}
		return errors.Join(expandCompressed(f, plain), f.Close())
	})
}

// ReadDir implements log.FS: it lists a directory. The backup's body files, which hold one large
// message each, are listed with size 0, even if they have not been downloaded.
func (p *partialFS) ReadDir(dir string) ([]log.FileInfo, error) {
	files, err := p.FS.ReadDir(dir)
	if err != nil || dir != p.opt.Dir {
		return files, err
	}
	files = slices.DeleteFunc(files, func(f log.FileInfo) bool { return p.isStoredBody(f.Name) })
	for name := range p.stored {
		if log.IsBodyName(name) {
			files = append(files, log.FileInfo{Name: name})
		}
	}
	slices.SortFunc(files, func(a, b log.FileInfo) int { return strings.Compare(a.Name, b.Name) })
	return files, nil
}

func (p *partialFS) isStoredBody(name string) bool {
	return log.IsBodyName(name) && p.stored[name] != ""
}

// Remove implements log.FS: it deletes a file. For one of the backup's message body files, it does
// nothing and succeeds: the log tries to remove unreferenced body files, which were never downloaded.
func (p *partialFS) Remove(path string) error {
	if p.isStoredBody(filepath.Base(path)) {
		return nil
	}
	return p.FS.Remove(path)
}

// OpenFile implements log.FS. It downloads a message body file first if necessary.
func (p *partialFS) OpenFile(path string) (log.File, error) {
	name := filepath.Base(path)
	if p.isStoredBody(name) {
		return p.openBody(name)
	}
	f, err := p.FS.OpenFile(path)
	if segment := p.outlined[name]; err == nil && segment != nil {
		return &outlinedFile{File: f, fs: p, name: name, segment: segment}, nil
	}
	return f, err
}

func (p *partialFS) openBody(name string) (log.File, error) {
	p.downloading.Lock()
	defer p.downloading.Unlock()
	if p.readers[name] == 0 {
		if err := p.download(name); err != nil {
			return nil, err
		}
	}
	f, err := p.FS.OpenFile(filepath.Join(p.opt.Dir, name))
	if err != nil {
		return nil, err
	}
	p.readers[name]++
	return &bodyFile{File: f, fs: p, name: name}, nil
}

// bodyFile is a downloaded body file. It is deleted when its last reader closes it, so that restoring a
// mailbox does not need the space for all of its attachments twice.
type bodyFile struct {
	log.File
	fs   *partialFS
	name string
}

// Close closes the file, and deletes it if it has no other readers.
func (f *bodyFile) Close() error {
	err := f.File.Close()
	p := f.fs
	p.downloading.Lock()
	defer p.downloading.Unlock()
	if p.readers[f.name]--; p.readers[f.name] == 0 {
		err = errors.Join(err, p.FS.Remove(filepath.Join(p.opt.Dir, f.name)))
	}
	return err
}

// outlinedFile is an open segment with holes in place of its bodies.
type outlinedFile struct {
	log.File
	fs      *partialFS
	name    string
	segment *outlinedSegment
	plain   io.ReaderAt // the segment at the destination; nil until a body is read
}

// ReadBodyAt implements log.OutlinedFile: it reads the message body that starts at offset off in the
// log segment. The body is downloaded on first use.
func (f *outlinedFile) ReadBodyAt(b []byte, off int64) (int, error) {
	f.fs.downloading.Lock()
	defer f.fs.downloading.Unlock()
	if len(b) > 0 && !f.segment.hasBody[off] {
		if err := f.fill(b, off); err != nil {
			return 0, err
		}
	}
	return f.ReadAt(b, off)
}

// fill downloads one body into the file, using b as the buffer.
func (f *outlinedFile) fill(b []byte, off int64) (err error) {
	p := f.fs
	if err := p.opt.CheckRoom(); err != nil {
		return err
	}
	p.transferFailure = nil
	if f.plain == nil {
		f.plain, err = encryptedFile{p, p.stored[f.name]}.decrypt()
	}
	if err == nil {
		_, err = io.ReadFull(io.NewSectionReader(f.plain, off, int64(len(b))), b)
	}
	if err != nil {
		return fmt.Errorf("fetch a message from %s: %w", f.name, cmp.Or[error](p.transferFailure, damagedFileError{err}))
	}
	_, err = f.WriteAt(b, off)
	f.segment.hasBody[off] = err == nil
	return err
}

// encryptedFile reads an encrypted file at the destination, with one request for each range.
type encryptedFile struct {
	fs   *partialFS
	file string
}

func (f encryptedFile) read(b []byte, off int64) (n int, fileSize int64, err error) {
	n, fileSize, err = ReadStored(f.fs.ctx, f.fs.opt.Node, f.fs.summary, f.file, off, b, f.fs.opt.Dial)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		f.fs.transferFailure = err
	}
	return n, fileSize, err
}

// ReadAt implements io.ReaderAt: it requests a range of the encrypted file from the backup's destination.
func (f encryptedFile) ReadAt(b []byte, off int64) (int, error) {
	n, _, err := f.read(b, off)
	if err == nil && n < len(b) {
		err = io.EOF
	}
	return n, err
}

// decrypt returns a reader of the file's content, which downloads and authenticates only the 64 KiB chunks
// that are read.
func (f encryptedFile) decrypt() (io.ReaderAt, error) {
	key, err := parseKey(f.fs.opt.Secret)
	if err != nil {
		return nil, err
	}
	_, size, err := f.read(make([]byte, 1), 0)
	if err != nil {
		return nil, err
	}
	plain, _, err := openContentAt(f.file, f, size, key)
	return plain, err
}
