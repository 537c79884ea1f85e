package archive

import (
	"bytes"
	"context"
	"errors"
	"io"
	"path/filepath"
	"slices"
	"time"

	"posthouse/mailstore/deflate"
	"posthouse/mailstore/log"
)

// Held describes an item that was copied from a mailbox for a legal hold. Its record is of the kind Taken, so releases before
// 1.6 treat it as a message. Record.At is the item's own date, by which it expires and, except for events (events.go), is found.
type Held struct {
	Owner     string   `cbor:"1,keyasint"`           // the mailbox's address at the time
	Kind      string   `cbor:"2,keyasint"`           // such as a message or a contact
	Folder    string   `cbor:"3,keyasint,omitempty"` // or the calendar or address book
	CopiedAt  int64    `cbor:"4,keyasint"`           // Unix seconds
	Sum       [32]byte `cbor:"5,keyasint"`           // SHA-256 of the content
	Flags     []string `cbor:"6,keyasint,omitempty"`
	IsDeleted bool     `cbor:"7,keyasint,omitempty"` // it was only recoverable
}

// writtenAt returns when a record was added to the archive.
func (x *Record) writtenAt() time.Time {
	if x.Held != nil {
		return time.Unix(x.Held.CopiedAt, 0).UTC()
	}
	return time.Unix(x.At, 0).UTC()
}

// Packer compresses the content of records. It reuses its compressor. The zero value is ready for use by one goroutine.
type Packer struct{ w *deflate.Writer }

// Pack returns the Record.Text for the content that r has.
func (p *Packer) Pack(r io.Reader) ([]byte, error) {
	if p.w == nil {
		p.w = deflate.NewWriter()
	}

	var packed bytes.Buffer
	p.w.Reset(&packed)
	if _, err := io.Copy(p.w, r); err != nil {
		return nil, err
	}
	if err := p.w.Close(); err != nil {
		return nil, err
	}
	if packed.Len() > maxRecord-maxFields {
		return nil, errors.New("the message is too large for the archive")
	}
	return packed.Bytes(), nil
}

// Add appends records that do not come from the message log, and returns once they are on disk. After an error, some may be stored.
func (a *Archive) Add(records ...*Record) error {
	a.mu.Lock() // held until the commit, so that no other sync can fail unnoticed
	defer a.mu.Unlock()
	if err := a.open(); err != nil {
		return err
	}

	for _, x := range records {
		if err := a.append(x); err != nil {
			return err
		}
	}
	return a.commit()
}

// EachHeld calls visit for the held records in dir, without their content, newest first. It ends at the first record that was
// written before since.
func EachHeld(ctx context.Context, fs log.FS, dir string, since time.Time, visit func(*Record)) error {
	names, err := files(fs, dir)
	if err != nil {
		return err
	}

	for _, name := range slices.Backward(names) {
		hasEnded, err := searchBackward(fs, filepath.Join(dir, name), func(x *Record) bool {
			isEarlier := x != nil && x.writtenAt().Before(since)
			if x != nil && x.Held != nil && !isEarlier {
				visit(x)
			}
			return isEarlier
		})
		if err = errors.Join(err, ctx.Err()); hasEnded || err != nil {
			return err
		}
	}
	return nil
}

// searchBackward reports whether a file has a record whose envelope matches. isMatch gets nil for a damaged one.
func searchBackward(fs log.FS, name string, isMatch func(*Record) bool) (bool, error) {
	f, err := fs.OpenFile(name)
	if err != nil {
		return false, err
	}
	defer f.Close()

	places, size, err := offsets(f)
	records := envelopeReader{f: f, size: size}
	for _, at := range slices.Backward(places) {
		if x, err := records.read(at); err != nil || isMatch(x) {
			return err == nil, err
		}
	}
	return false, err
}
