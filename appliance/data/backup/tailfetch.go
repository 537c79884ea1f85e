package backup

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"filippo.io/age"

	"posthouse/appliance/data/backup/tail"
	"posthouse/mailstore/log"
	"posthouse/mesh"
)

// Tail is the continuous backup that follows one nightly backup, as it was when it was found. The zero value is empty.
type Tail struct {
	of    mesh.NodeID
	base  time.Time
	state tail.State
	dial  Dial
}

// FindTail returns a destination's tail of the node's backup with the given time. The destination need not have that backup.
func FindTail(ctx context.Context, of mesh.NodeID, base time.Time, dial Dial) (Tail, error) {
	x, err := askSummary(ctx, of, fmt.Sprintf("brief short %s%d", tailPrefix, base.UnixNano()), dial)
	return Tail{of: of, base: base, state: x.Tail, dial: dial}, err
}

// Continues reports whether a tail was written from this office's log, as far as that is still known.
func (b *Backups) Continues(t Tail) bool {
	if t.IsEmpty() {
		return true
	}
	_, err := b.Store.Journal().ReadTail(t.state.End.Log, 1)
	return !errors.Is(err, log.ErrOtherLog)
}

// AsOf returns the time up to which a brief summary's backup and its tail have all changes. A tail from the future does not
// count, or a forged one would outrank all later backups.
func (x *Summary) AsOf(now time.Time) time.Time {
	const clockTolerance = time.Hour
	if completeAt := timeOf(x.Tail.CompleteAt); completeAt.Before(now.Add(clockTolerance)) {
		return later(x.At, completeAt)
	}
	return x.At
}

// IsEmpty reports whether the tail has no changes.
func (t Tail) IsEmpty() bool { return t.state.Pieces() == 0 }

// LogBytes returns the space that the tail adds to a restored log.
func (t Tail) LogBytes() int64 { return t.state.LogBytes }

// CompleteAt returns the time up to which the tail has all changes, or zero.
func (t Tail) CompleteAt() time.Time { return timeOf(t.state.CompleteAt) }

// SentAt returns the time of the tail's last piece, or zero. It is what Backups.Newer reports.
func (t Tail) SentAt() time.Time { return timeOf(t.state.SentAt) }

func timeOf(unixNanoseconds int64) time.Time {
	if unixNanoseconds == 0 {
		return time.Time{}
	}
	return time.Unix(0, unixNanoseconds).UTC()
}

// FetchLog adds the tail to the log that Fetch has written to opt.Dir. After a *DamageError, the log is usable, and ends early.
func (t Tail) FetchLog(ctx context.Context, opt log.Options, secret string) error {
	var rows [][]byte
	err := t.fetch(ctx, "log", t.state.LogPieces, secret, func(p tail.Piece) error {
		rows = p.Rows
		return log.WriteExtents(opt.FS, opt.Dir, p.Extents)
	})
	if _, isDamaged := errors.AsType[*DamageError](err); len(rows) == 0 || err != nil && !isDamaged {
		return err
	}
	return cmp.Or(appendRows(ctx, opt, rows), err)
}

// appendRows adds the records that have overtaken the rest of the log.
func appendRows(ctx context.Context, opt log.Options, metas [][]byte) error {
	l, err := log.Open(ctx, opt)
	if err != nil {
		return err
	}
	var entries []log.Entry
	for _, meta := range metas {
		entries = append(entries, log.Entry{Kind: log.KindRows, Meta: meta})
	}

	ticket := l.Append(entries...)
	<-ticket.Done()
	return errors.Join(ticket.Err(), l.Close())
}

// UpdateOffice applies the tail to the result of FetchOffice. After a *DamageError, o has the changes before the damage.
func (t Tail) UpdateOffice(ctx context.Context, o *Office, secret string) error {
	return t.fetch(ctx, "office", t.state.OfficePieces, secret, func(p tail.Piece) error {
		changed, err := decodeOffice(p.Office)
		if err != nil {
			return damagedFileError{err}
		}
		if changed.State, err = p.ApplyState(o.State); err != nil {
			return err
		}
		*o = *changed
		return nil
	})
}

// fetch calls apply with the pieces of one kind, in order.
func (t Tail) fetch(ctx context.Context, kind string, count int, secret string, apply func(tail.Piece) error) error {
	if count == 0 {
		return nil
	}
	key, err := parseKey(secret)
	if err != nil {
		return err
	}

	request := fmt.Sprintf("tail %s %d %d %s", t.of, t.base.UnixNano(), t.state.Pieces(), kind)
	err = ask(ctx, t.dial, request, func(r *bufio.Reader, _ net.Conn) error {
		frames := &trackedReader{r: &unpieces{r: r}}
		for number := 1; number <= count; number++ {
			p, err := readPiece(frames, key)
			if err == nil && (p.Base != t.base.UnixNano() || p.Number != number) {
				err = errors.New("the piece belongs elsewhere")
			}
			if err != nil {
				return cmp.Or[error](frames.failure, damagedFileError{err})
			}
			if err := apply(p); err != nil {
				return err
			}
		}
		return nil
	})
	if !errors.Is(err, log.ErrDamaged) {
		return err
	}

	if current, err := FindTail(ctx, t.of, t.base, t.dial); err != nil || current.IsEmpty() {
		return cmp.Or(err, errReplaced)
	}
	return &DamageError{Files: []string{tailName(t.base.UnixNano())}}
}

func readPiece(frames io.Reader, key age.Identity) (tail.Piece, error) {
	head, err := tail.ReadHead(frames)
	if err != nil {
		return tail.Piece{}, err
	}
	data := io.LimitReader(frames, head.DataBytes)
	plain, err := age.Decrypt(data, key)
	if err != nil {
		return tail.Piece{}, err
	}

	p, err := tail.ReadPiece(plain)
	if err == nil {
		_, err = io.Copy(io.Discard, data)
	}
	return p, err
}
