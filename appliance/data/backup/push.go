package backup

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"filippo.io/age"

	"posthouse/appliance/data/backup/frames"
	"posthouse/mailstore/log"
	"posthouse/mesh"
)

// Dial opens a stream to the node that stores the backup.
type Dial func(context.Context) (net.Conn, error)

// Source describes the data that an office backs up.
type Source struct {
	FS        log.FS   // the file system that holds Dir
	Dir       string   // directory of the message log
	FileNames []string // the log's files, which are immutable
	// ArchiveNames are the files of mail archives, which are beside Dir; see archiveName.
	ArchiveNames []string
	// Office is the office's identity and company configuration, as returned by Office.Encode. If it
	// is nil, only the message log is backed up.
	Office []byte
	// Node is the ID of the node being backed up.
	Node      mesh.NodeID
	PublicKey string // the public key with which the files are encrypted
	// Deadline is the time after which no new file is started. Zero means no deadline.
	Deadline time.Time
	// Check, if not nil, is called before a log file is sent, to find damage in it.
	Check func(ctx context.Context, name string) error
	// Progress, if not nil, is called with the bytes of the log's files that the destination has or that are on their
	// way, and with their total: first before anything is sent, and then as they are read.
	Progress func(copiedBytes, totalBytes int64)
	// Compresses is true if new files of the log and the archives are compressed.
	Compresses bool
	// Base, if not nil, lets the next Push of the same log exchange only the differences.
	Base *Base

	compressed map[string]string // the stored names of those files
	outlines   map[string]string // the names of the base's outlines, by segment
}

// ErrPaused is returned when Push stops at Source.Deadline. The next Push resumes the backup.
var ErrPaused = errors.New("the backup is paused and will resume later")

// ErrFull is returned when the destination has no space for the backup.
var ErrFull = errors.New("the backup location is full")

// Push updates an office's backup at the destination and returns the number of bytes that it read
// from the source. Files that the destination already has are not sent again, even if they belong
// to an unfinished backup. The office name and the time of the backup are taken from summary.
func Push(ctx context.Context, s Source, summary Summary, dial Dial) (sent int64, err error) {
	//lint:ignore SA1019 Released versions and their backups use X25519 keys.
	to, err := age.ParseX25519Recipient(s.PublicKey)
	if err != nil {
		return 0, fmt.Errorf("backup key: %w", err)
	}
	there, unconfirmed, err := s.listStored(ctx, dial)
	if err != nil {
		return 0, err
	}
	if there.IsFull {
		return 0, ErrFull
	}
	if there.Base != "" {
		s.outlines = outlinesAmong(there.Files)
	}
	sizes, err := s.sizes()
	if err != nil {
		return 0, err
	}
	if s.Compresses {
		s.chooseCompressed(there, sizes)
		for _, name := range s.FileNames {
			summary.LogBytes += sizes[name]
		}
	}

	isStored := setOf(there.Received)
	if there.KeepsPoints && (there.Base == "" || len(unconfirmed) > 0) {
		different, err := s.compare(ctx, setOf(unconfirmed), dial)
		if err != nil {
			return 0, fmt.Errorf("compare the backup with the log: %w", err)
		}
		for _, file := range different {
			delete(isStored, file)
		}
	}
	count := s.startProgress(isStored, sizes)
	var compressor frames.Compressor
	summary.Files = nil
	add := func(name string, content *io.SectionReader) error {
		file := s.storedName(name)
		summary.Files = append(summary.Files, file)
		if isStored[file] {
			return nil
		}
		if !s.Deadline.IsZero() && time.Now().After(s.Deadline) {
			return ErrPaused
		}
		if s.Check != nil && !log.IsBodyName(name) { // a body is checked with its segment
			if err := s.Check(ctx, name); err != nil {
				return fmt.Errorf("back up %s: %w", name, err)
			}
		}
		source, err := sourceID(content)
		if err != nil {
			return fmt.Errorf("back up %s: %w", name, err)
		}
		var from io.Reader = content
		if !strings.HasPrefix(name, outlinePrefix) && !strings.HasPrefix(name, officePrefix) {
			from = io.TeeReader(content, count)
		}
		write := func(w io.Writer) error {
			if s.compressed[name] != "" {
				if content.Size() != sizes[name] {
					return errors.New("its size has changed")
				}
				return compressor.Compress(w, from, sizes[name])
			}
			_, err := io.Copy(w, from)
			return err
		}
		if err := push(ctx, write, file, source, to, dial); err != nil {
			return fmt.Errorf("back up %s: %w", name, err)
		}
		sent += content.Size()
		return nil
	}
	for _, name := range s.FileNames {
		if isStored[s.storedName(name)] {
			err = add(name, nil)
		} else {
			err = s.open(name, add)
		}
		if err != nil {
			return sent, err
		}
		if err := s.addOutline(name, isStored, add); err != nil {
			return sent, err
		}
	}
	if s.Office != nil {
		if err := add(officeName(s.Office), io.NewSectionReader(bytes.NewReader(s.Office), 0, int64(len(s.Office)))); err != nil {
			return sent, err
		}
	}
	if err := s.addArchive(isStored, add); err != nil {
		return sent, err
	}

	request := summary
	if there.Base != "" {
		request.Base = there.Base
		request.Files = abbreviate(summary.Files, there.Files)
	}
	if err := complete(ctx, request, dial); err != nil {
		return sent, err
	}
	return sent, s.Base.remember(&summary, there.KeepsPoints)
}

// complete sends the summary of a backup whose files the destination has.
func complete(ctx context.Context, x Summary, dial Dial) error {
	if !x.isLarge() {
		b, err := json.Marshal(x)
		if err != nil {
			return err
		}
		return ask(ctx, dial, "keep\n"+string(b), func(r *bufio.Reader, _ net.Conn) error { return ok(r) })
	}

	return ask(ctx, dial, "keep", func(r *bufio.Reader, c net.Conn) error {
		if err := x.writePaged(c); err != nil {
			return err
		}
		return ok(r)
	})
}

// progressWriter counts the bytes that are written to it as copied.
type progressWriter struct {
	copiedBytes, totalBytes int64
	report                  func(copiedBytes, totalBytes int64)
}

// Write implements io.Writer.
func (p *progressWriter) Write(b []byte) (int, error) {
	p.copiedBytes += int64(len(b))
	p.report(p.copiedBytes, p.totalBytes)
	return len(b), nil
}

// startProgress reports how much of the log is stored already, and returns the writer that counts the rest.
func (s *Source) startProgress(isStored map[string]bool, sizes map[string]int64) io.Writer {
	if s.Progress == nil {
		return io.Discard
	}
	p := &progressWriter{report: s.Progress}
	for _, name := range slices.Concat(s.FileNames, s.ArchiveNames) {
		if p.totalBytes += sizes[name]; isStored[s.storedName(name)] {
			p.copiedBytes += sizes[name]
		}
	}
	s.Progress(p.copiedBytes, p.totalBytes)
	return p
}

// sizes returns the sizes of the files of the log and the archives, by name, or nil if nothing needs them.
func (s *Source) sizes() (map[string]int64, error) {
	if s.Progress == nil && !s.Compresses {
		return nil, nil
	}
	sizes, err := fileSizes(s.FS, s.Dir)
	if err != nil {
		return nil, err
	}
	for _, name := range s.ArchiveNames {
		_, sizes[name] = parseArchived(name)
	}
	return sizes, nil
}

// open calls f with a file of the log.
func (s *Source) open(name string, f func(name string, content *io.SectionReader) error) error {
	return withFile(s.FS, filepath.Join(s.Dir, name), func(content *io.SectionReader) error { return f(name, content) })
}

// sourceID identifies the content of a log file without reading all of it. An office that was restored
// or rolled back reuses file names, but its files differ in the random salt of the header or, if they
// were begun before the rollback, in their size or their end.
func sourceID(content *io.SectionReader) (string, error) {
	const sample = 4096
	buffer := make([]byte, sample)
	hash := sha256.New()
	fmt.Fprintln(hash, content.Size())
	for _, offset := range []int64{0, max(0, content.Size()-sample)} {
		if _, err := io.CopyBuffer(hash, io.NewSectionReader(content, offset, sample), buffer); err != nil {
			return "", err
		}
	}
	return hex.EncodeToString(hash.Sum(nil)[:16]), nil
}

// compare returns those of the wanted names under which the destination has other content than the log.
func (s *Source) compare(ctx context.Context, isWanted map[string]bool, dial Dial) (different []string, err error) {
	var sources [][2]string
	lineBytes := len("{\n")
	for _, name := range s.FileNames {
		file := s.storedName(name)
		if !isWanted[file] {
			continue
		}
		err := s.open(name, func(_ string, content *io.SectionReader) error {
			id, err := sourceID(content)
			sources = append(sources, [2]string{file, id})
			lineBytes += len(file) + len(id) + len(`"":"",`)
			return err
		})
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return nil, err
		}
	}

	if lineBytes <= maxLine {
		return compareInLine(ctx, mapOf(sources), dial)
	}
	err = ask(ctx, dial, "compare pages", func(r *bufio.Reader, c net.Conn) (err error) {
		if err := writePages(c, sources); err != nil {
			return err
		}
		different, err = readPages[string](r, len(sources))
		return err
	})
	return different, err
}

func compareInLine(ctx context.Context, sources map[string]string, dial Dial) (different []string, err error) {
	b, err := json.Marshal(sources)
	if err != nil {
		return nil, err
	}
	err = ask(ctx, dial, "compare\n"+string(b), func(r *bufio.Reader, _ net.Conn) error { return readJSON(r, &different) })
	return different, err
}

func ok(r *bufio.Reader) error {
	line, err := readLine(r)
	if line == "full" {
		return ErrFull
	}
	if err == nil && line != "ok" {
		err = errors.New("the other office did not accept the data")
	}
	return err
}

func push(ctx context.Context, write func(io.Writer) error, name, source string, to age.Recipient, dial Dial) error {
	return ask(ctx, dial, "put "+name+" "+source, func(r *bufio.Reader, c net.Conn) error {
		out := newPieces(c)
		w, err := age.Encrypt(out, to)
		if err != nil {
			return err
		}
		if err := write(w); err != nil {
			return err
		}
		if err := errors.Join(w.Close(), out.Close()); err != nil {
			return err
		}
		return ok(r)
	})
}
