package archive

import (
	"archive/zip"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"time"

	"posthouse/mailstore/deflate"
)

// checkPath guards the writers, whose paths may come from another office.
func checkPath(name string) error {
	if !isSafePath(name) || name == IncompleteFile {
		return fmt.Errorf("the export contains the unsafe file name %q", name)
	}
	return nil
}

// ZipWriter streams an export as a ZIP archive, which programs refuse to open unless Finish was called.
type ZipWriter struct {
	zip *zip.Writer
	now time.Time
}

// NewZipWriter returns a ZipWriter that writes to w. Directories get now as their modification time.
func NewZipWriter(w io.Writer, now time.Time) *ZipWriter {
	z := zip.NewWriter(w)
	compressor := deflate.NewWriter()
	z.RegisterCompressor(zip.Deflate, func(w io.Writer) (io.WriteCloser, error) {
		compressor.Reset(w)
		return compressor, nil
	})
	return &ZipWriter{z, now}
}

// Create adds a file and returns a writer for its content. It ends the previous file. name is a path
// separated by "/", whose parent directories need not be added first.
func (z *ZipWriter) Create(name string, modified time.Time) (io.Writer, error) {
	if err := checkPath(name); err != nil {
		return nil, err
	}
	h := &zip.FileHeader{Name: name, Method: zip.Deflate, Modified: modified}
	h.SetMode(0o600)
	return z.zip.CreateHeader(h)
}

// Mkdir adds a directory.
func (z *ZipWriter) Mkdir(name string) error {
	if err := checkPath(name); err != nil {
		return err
	}
	h := &zip.FileHeader{Name: name + "/", Modified: z.now}
	h.SetMode(fs.ModeDir | 0o700)
	_, err := z.zip.CreateHeader(h)
	return err
}

// Finish completes the archive.
func (z *ZipWriter) Finish() error { return z.zip.Close() }

// ErrNotEmpty means that the directory for an export already has files.
var ErrNotEmpty = errors.New("the directory is not empty")

// DirectoryWriter writes an export to private files in a directory. It never replaces a file.
type DirectoryWriter struct {
	root     *os.Root
	parent   string // the last directory that is known to exist
	file     *os.File
	name     string
	modified time.Time
}

// NewDirectoryWriter creates a directory or uses an empty one, and marks it as incomplete. The caller must call Close.
func NewDirectoryWriter(directory string) (*DirectoryWriter, error) {
	if err := os.MkdirAll(directory, 0o700); err != nil {
		return nil, err
	}
	if entries, err := os.ReadDir(directory); err != nil {
		return nil, err
	} else if len(entries) > 0 {
		return nil, ErrNotEmpty
	}
	root, err := os.OpenRoot(directory)
	if err != nil {
		return nil, err
	}
	d := &DirectoryWriter{root: root}
	marker, err := d.create(IncompleteFile, time.Time{})
	if err == nil {
		_, err = io.WriteString(marker, "This export has not finished, so data is missing. Export again into an empty directory.\n")
	}
	if err != nil {
		d.Close()
		return nil, err
	}
	return d, nil
}

// Create adds a file and returns a writer for its content. It ends the previous file. name is a path
// separated by "/", whose parent directories need not be added first.
func (d *DirectoryWriter) Create(name string, modified time.Time) (io.Writer, error) {
	if err := checkPath(name); err != nil {
		return nil, err
	}
	return d.create(name, modified)
}

func (d *DirectoryWriter) create(name string, modified time.Time) (_ io.Writer, err error) {
	if err := d.endFile(); err != nil {
		return nil, err
	}
	if parent := path.Dir(name); parent != d.parent {
		if err := d.root.MkdirAll(parent, 0o700); err != nil {
			return nil, err
		}
		d.parent = parent
	}
	d.name, d.modified = name, modified
	d.file, err = d.root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	return d.file, err
}

func (d *DirectoryWriter) endFile() error {
	if d.file == nil {
		return nil
	}
	err := d.file.Close()
	d.file = nil
	return errors.Join(err, d.root.Chtimes(d.name, time.Time{}, d.modified))
}

// Mkdir adds a directory.
func (d *DirectoryWriter) Mkdir(name string) error {
	if err := checkPath(name); err != nil {
		return err
	}
	return d.root.MkdirAll(name, 0o700)
}

// Finish completes the export. It calls sync, which must make the files durable, and then removes
// IncompleteFile.
func (d *DirectoryWriter) Finish(sync func(directory *os.File) error) error {
	if err := d.endFile(); err != nil {
		return err
	}
	directory, err := d.root.Open(".")
	if err != nil {
		return err
	}
	defer directory.Close()
	if err := sync(directory); err != nil {
		return err
	}
	return d.root.Remove(IncompleteFile)
}

// Close closes the file being written, if any, and the handle of the directory. It does not mark the
// export as complete; Finish does.
func (d *DirectoryWriter) Close() error { return errors.Join(d.endFile(), d.root.Close()) }

// Pack writes a directory to w as an uncompressed ZIP archive whose paths begin with the directory's
// name. Links are not followed, because the directory may belong to someone other than the caller. They
// and other special files become empty entries, so that an import can report them as skipped.
func Pack(w io.Writer, directory string) error {
	directory, err := filepath.Abs(directory)
	if err != nil {
		return err
	}
	root, err := os.OpenRoot(directory)
	if err != nil {
		return err
	}
	defer root.Close()
	z := zip.NewWriter(w)
	err = fs.WalkDir(root.FS(), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := entry.Info()
		if err != nil {
			return err
		}
		h := &zip.FileHeader{Name: path.Join(filepath.Base(directory), name), Modified: info.ModTime()}
		if h.SetMode(info.Mode()); info.IsDir() {
			h.Name += "/"
		}
		out, err := z.CreateHeader(h)
		if err != nil || !info.Mode().IsRegular() {
			return err
		}
		f, err := root.Open(name)
		if err != nil {
			return err
		}
		defer f.Close()
		_, err = io.Copy(out, f)
		return err
	})
	if err != nil {
		return err
	}
	return z.Close()
}
