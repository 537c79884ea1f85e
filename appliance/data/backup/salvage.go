package backup

import (
	"cmp"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"

	"filippo.io/age"

	"posthouse/appliance/core/apitypes"
	"posthouse/mailstore/log"
	"posthouse/mesh"
)

// age authenticates each chunk of a file separately, so the chunks around damage are still usable. A segment's outline
// supplies everything but the message bodies in the others. The log's own checksums then name the affected messages.

const ageChunkBytes = 64 << 10

var errReplaced = errors.New("a newer backup has replaced this one during the download")

// DamageError reports that a backup was downloaded completely, except for the damaged parts of some files.
// After maxNamedFiles names, a last item counts the others.
type DamageError struct{ Files []string }

// maxNamedFiles keeps the report of a restore small enough to travel between offices.
const maxNamedFiles = 1000

// Error implements error.
func (e *DamageError) Error() string {
	return "these backup files are missing or damaged: " + apitypes.FormatList(e.Files)
}

// download fetches the files of one backup to a disk.
type download struct {
	disk    log.FS
	of      mesh.NodeID
	summary Summary
	secret  string
	dial    Dial
	// markPrefix begins the paths of the files that tell a later attempt which downloads are incomplete.
	markPrefix string
	damaged    []string
}

// result returns a *DamageError if there was damage.
func (d *download) result() error {
	if len(d.damaged) == 0 {
		return nil
	}
	if others := len(d.damaged) - maxNamedFiles; others > 0 {
		return &DamageError{append(d.damaged[:maxNamedFiles:maxNamedFiles], fmt.Sprintf("… (+%d)", others))}
	}
	return &DamageError{d.damaged}
}

// isComplete reports whether an earlier attempt has stored the whole file at path.
func (d *download) isComplete(file, path string) bool {
	_, err := d.disk.Stat(path)
	_, errMark := d.disk.Stat(d.markPrefix + file)
	return err == nil && errMark != nil
}

// fetch stores as much of a file at path as is intact.
func (d *download) fetch(ctx context.Context, file, path string) error {
	write := func(plain io.Reader) error { return put(d.disk, filepath.Dir(path), filepath.Base(path), plain) }
	err := get(ctx, d.of, d.summary, file, d.secret, d.dial, write)
	if !errors.Is(err, log.ErrDamaged) {
		return err
	}
	if current, err := requireBackup(Describe(ctx, d.of, d.dial)); err != nil || !current.At.Equal(d.summary.At) {
		return cmp.Or(err, errReplaced)
	}
	name, _ := unkeyed(file)
	d.damaged = append(d.damaged, name)
	return d.salvage(ctx, file, path)
}

func (d *download) salvage(ctx context.Context, file, path string) error {
	mark := d.markPrefix + file // it holds the encrypted file
	err := getStored(ctx, d.of, d.summary, file, d.dial, func(stored io.Reader) error {
		return put(d.disk, filepath.Dir(mark), filepath.Base(mark), stored)
	})
	if err != nil {
		return err
	}
	if err := d.disk.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := d.disk.MkdirAll(filepath.Dir(path)); err != nil {
		return err
	}
	out, err := d.disk.Create(path)
	if err != nil {
		return err
	}
	defer out.Close()
	if err := d.expandOutline(ctx, filepath.Base(path), out); err != nil && !errors.Is(err, log.ErrDamaged) {
		return err
	}
	err = withFile(d.disk, mark, func(stored *io.SectionReader) error { return copyIntactChunks(out, file, stored, d.secret) })
	if err != nil {
		return err
	}
	size, err := out.Size()
	if err == nil && size == 0 {
		return d.disk.Remove(path)
	}
	return errors.Join(err, out.Sync(), d.disk.SyncDir(filepath.Dir(path)))
}

// expandOutline writes a segment without its message bodies. It does nothing if the backup has no outline of it.
func (d *download) expandOutline(ctx context.Context, segment string, out log.File) error {
	if !log.IsSegmentName(segment) {
		return nil
	}

	for _, file := range d.summary.Files {
		name, _ := unkeyed(file)
		if outlined, ok := outlinedName(name); ok && outlined == segment {
			return get(ctx, d.of, d.summary, file, d.secret, d.dial, func(plain io.Reader) error { return expandCompressed(out, plain) })
		}
	}
	return nil
}

func expandCompressed(segment log.File, compressed io.Reader) error {
	outline, err := gzip.NewReader(compressed)
	if err != nil {
		return err
	}
	return log.ExpandOutline(segment, outline)
}

// copyIntactChunks writes each chunk that can be decrypted to its place in out.
func copyIntactChunks(out io.WriterAt, file string, stored *io.SectionReader, secret string) error {
	key, err := parseKey(secret)
	if err != nil {
		return err
	}
	plain, size, err := openContentAt(file, stored, stored.Size(), key)
	if err != nil { // it needs the last chunk
		return copyIntactStart(out, file, stored, key)
	}
	buffer := make([]byte, ageChunkBytes)
	for offset := int64(0); offset < size; offset += ageChunkBytes {
		n, _ := plain.ReadAt(buffer, offset) // a damaged chunk yields nothing
		if _, err := out.WriteAt(buffer[:n], offset); err != nil {
			return err
		}
	}
	return nil
}

func copyIntactStart(out io.WriterAt, file string, stored io.Reader, key age.Identity) error {
	plain, _ := openContent(file, stored, key)
	if plain == nil { // nothing can be read without the header
		return nil
	}
	source := &trackedReader{r: plain}
	_, err := io.Copy(io.NewOffsetWriter(out, 0), source)
	if errors.Is(err, source.failure) {
		return nil
	}
	return err
}

// trackedReader remembers its failure, so that the caller can tell which layer of a stream has failed.
type trackedReader struct {
	r       io.Reader
	failure error
}

// Read implements io.Reader.
func (t *trackedReader) Read(b []byte) (int, error) {
	n, err := t.r.Read(b)
	if err != nil && err != io.EOF {
		t.failure = err
	}
	return n, err
}
