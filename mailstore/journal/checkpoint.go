package journal

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"

	"posthouse/mailstore/kv"
	"posthouse/mailstore/log"
)

// A checkpoint is a record whose body holds all rows of the view at one position. Loading it and applying the later
// records restores a lost view, so only the bodies and structures of earlier records are still needed. Two checkpoints
// are kept.

const checkpointVersion = 1

// checkpoint describes a checkpoint in the log.
type checkpoint struct {
	at   uint64 // position of its rows
	rows uint64
	ref  log.Ref
	size int64 // of the body
}

// checkpointRows is the key prefix of the journal's own rows, one for each checkpoint that is kept.
var checkpointRows = []byte("j/c")

func checkpointKey(seq uint64) []byte {
	return binary.BigEndian.AppendUint64(slices.Clone(checkpointRows), seq)
}

func (c *checkpoint) meta() []byte {
	return binary.AppendUvarint(binary.AppendUvarint([]byte{checkpointVersion}, c.at), c.rows)
}

func (c *checkpoint) parse(r log.Record) error {
	c.ref, c.size = r.Ref, r.BodySize
	b := r.Meta
	if len(b) == 0 || b[0] != checkpointVersion {
		return fmt.Errorf("checkpoint %d is of a version that is not known: it was written by a newer Posthouse", r.Seq)
	}
	b = b[1:]
	for _, p := range []*uint64{&c.at, &c.rows} {
		v, n := binary.Uvarint(b)
		if n <= 0 {
			return fmt.Errorf("checkpoint %d: %w", r.Seq, log.ErrDamaged)
		}
		*p, b = v, b[n:]
	}
	return nil
}

func (c *checkpoint) row() []byte {
	b := []byte{checkpointVersion}
	for _, v := range []uint64{c.at, c.rows, c.ref.Segment, uint64(c.ref.Offset), c.ref.Seq, uint64(c.ref.CRC), uint64(c.size)} {
		b = binary.AppendUvarint(b, v)
	}
	return b
}

func (c *checkpoint) parseRow(b []byte) error {
	var vs [7]uint64
	if len(b) == 0 || b[0] != checkpointVersion {
		return fmt.Errorf("checkpoint row: %w", kv.ErrDamaged)
	}
	b = b[1:]
	for i := range vs {
		v, n := binary.Uvarint(b)
		if n <= 0 {
			return fmt.Errorf("checkpoint row: %w", kv.ErrDamaged)
		}
		vs[i], b = v, b[n:]
	}
	*c = checkpoint{at: vs[0], rows: vs[1], size: int64(vs[6]),
		ref: log.Ref{Segment: vs[2], Offset: int64(vs[3]), Seq: vs[4], CRC: uint32(vs[5])}}
	return nil
}

// checkpoints returns the checkpoints listed in the view, oldest first.
func (j *Journal) checkpoints() (cs []checkpoint, err error) {
	var bad error
	err = j.view.Scan(checkpointRows, nil, func(_, v []byte) bool {
		var c checkpoint
		bad = c.parseRow(v)
		cs = append(cs, c)
		return bad == nil
	})
	return cs, errors.Join(err, bad)
}

// applyCheckpoint lists a new checkpoint and unlists all earlier ones except the latest.
func (j *Journal) applyCheckpoint(r log.Record, b *kv.Batch) error {
	var c checkpoint
	if err := c.parse(r); err != nil {
		return err
	}
	had, err := j.checkpoints()
	if err != nil {
		return err
	}
	for len(had) > 1 {
		b.Delete(checkpointKey(had[0].ref.Seq))
		had = had[1:]
	}
	b.Put(checkpointKey(r.Seq), c.row())
	return nil
}

// Checker is an Engine that can check its rows for consistency.
type Checker interface {
	Check() error
}

// Checkpoint writes the view's rows to the log. Afterward, only the content of the records before the previous
// checkpoint is needed. pace is called with the size of each write and may block. Nothing is written if the view is
// damaged or inconsistent.
func (j *Journal) Checkpoint(ctx context.Context, pace func(int) error) error {
	d := j.lg.NewDraft()
	c, err := j.dump(d, pace)
	if err == nil {
		err = d.Seal(ctx)
	}
	if err == nil { // verify after reading, because a table that became corrupt reads as empty
		err = j.Verify(ctx)
	}
	if err != nil || c.at == 0 {
		d.Discard()
		if err != nil {
			err = fmt.Errorf("checkpoint: %w", err)
		}
		return err
	}
	j.lg.Roll() // so that the earlier records are in a complete segment
	if err := j.Append(log.Entry{Kind: log.KindCheckpoint, Meta: c.meta(), Body: d}).Applied(ctx); err != nil {
		return fmt.Errorf("checkpoint: %w", err)
	}
	j.slog.Info("checkpoint written", "position", c.at, "rows", c.rows, "bytes", d.Size())
	return nil
}

// dump writes each row as its key length, value length, key and value.
func (j *Journal) dump(d *log.Draft, pace func(int) error) (c checkpoint, err error) {
	w := bufio.NewWriterSize(d, 64<<10)
	var head []byte
	var bad error
	c.at, err = j.view.Dump(func(k, v []byte) bool {
		c.rows++
		head = binary.AppendUvarint(head[:0], uint64(len(k)))
		head = binary.AppendUvarint(head, uint64(len(v)))
		for _, b := range [][]byte{head, k, v} {
			if _, err := w.Write(b); err != nil {
				bad = err
				return false
			}
		}
		bad = pace(len(head) + len(k) + len(v))
		return bad == nil
	})
	if err = errors.Join(err, bad); err == nil {
		err = w.Flush()
	}
	return c, err
}

// Verify checks all checksums of the view, and has the engines check their rows for consistency. A failure also raises
// a condition.
func (j *Journal) Verify(ctx context.Context) error {
	if err := j.view.Verify(); err != nil {
		return err // the view has reported the damage
	}
	for _, e := range j.all {
		if err := ctx.Err(); err != nil {
			return context.Cause(ctx)
		}
		if c, ok := e.(Checker); ok {
			if err := c.Check(); err != nil {
				if !errors.Is(err, kv.ErrDamaged) && !errors.Is(err, kv.ErrClosed) {
					j.noteOnce(CondViewWrong, fmt.Sprintf("the mail store index is inconsistent: %v", err))
				}
				return err
			}
		}
	}
	return nil
}

// verifyCheckpoint reads a checkpoint's whole body to verify its checksums.
func (j *Journal) verifyCheckpoint(ctx context.Context, c *checkpoint, pace func(int) error) error {
	r, err := j.lg.Body(c.ref).Open()
	if err != nil {
		return err
	}
	defer r.Close()
	b := make([]byte, 64<<10)
	for {
		n, err := r.Read(b)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err == nil {
			err = pace(n)
		}
		if err == nil && ctx.Err() != nil {
			err = context.Cause(ctx)
		}
		if err != nil {
			return err
		}
	}
}

// restore loads an empty view from the newest intact checkpoint and returns its position. It does nothing if the log
// was never compacted.
func (j *Journal) restore(ctx context.Context) (at uint64, err error) {
	if j.lg.Report().Compacted == 0 {
		return 0, nil
	}
	var found []checkpoint
	err = j.lg.Latest(ctx, log.KindCheckpoint, func(r log.Record) bool {
		var c checkpoint
		if err := c.parse(r); err != nil {
			j.note(CondDamaged, err.Error())
			return true
		}
		found = append(found, c)
		return len(found) < 2
	})
	if err != nil {
		return 0, fmt.Errorf("look for checkpoints: %w", err)
	}
	for i := range found {
		c := &found[i]
		err := j.verifyCheckpoint(ctx, c, func(int) error { return nil })
		if err == nil {
			err = j.load(ctx, c)
		}
		switch {
		case err == nil:
			j.slog.Info("view made from a checkpoint", "position", c.at, "rows", c.rows)
			return c.at, nil
		case !errors.Is(err, log.ErrDamaged) && !errors.Is(err, kv.ErrDamaged):
			return 0, fmt.Errorf("checkpoint %d: %w", c.ref.Seq, err)
		}
		j.note(CondDamaged, fmt.Sprintf("an index checkpoint is damaged, so the previous one is used: %v", err))
	}
	// Replay can restore only the messages, in the folders where they arrived.
	j.renew = true
	j.note(CondHistoryLost, "the index was lost and no checkpoint is readable: existing messages are back in the folders they were "+
		"delivered to, without their flags, and queued mail is on hold")
	return 0, j.ensureEmpty(ctx)
}

// ensureEmpty removes any rows that an interrupted load left in the view.
func (j *Journal) ensureEmpty(ctx context.Context) error {
	empty, err := j.view.Empty()
	if err == nil && !empty {
		err = j.view.Reset(ctx, "a load was not finished", false)
	}
	return err
}

func (j *Journal) load(ctx context.Context, c *checkpoint) error {
	if err := j.ensureEmpty(ctx); err != nil {
		return err
	}
	j.view.Target(j.lg.Report().End)
	body, err := j.lg.Body(c.ref).Open()
	if err != nil {
		return err
	}
	defer body.Close()
	r, n := bufio.NewReaderSize(body, 64<<10), uint64(0)
	var buf []byte
	return j.view.Load(ctx, c.at, func() (key, value []byte, ok bool, err error) {
		kl, err := binary.ReadUvarint(r)
		if errors.Is(err, io.EOF) {
			if n != c.rows {
				err = fmt.Errorf("%d rows instead of %d: %w", n, c.rows, log.ErrDamaged)
			} else {
				err = nil
			}
			return nil, nil, false, err
		}
		vl := uint64(0)
		if err == nil {
			vl, err = binary.ReadUvarint(r)
		}
		if err == nil && (kl > kv.MaxKey || vl > kv.MaxValue) {
			err = fmt.Errorf("row %d: %w", n, log.ErrDamaged)
		}
		if err == nil {
			buf = slices.Grow(buf[:0], int(kl+vl))[:kl+vl]
			_, err = io.ReadFull(r, buf)
		}
		if err != nil {
			return nil, nil, false, err
		}
		n++
		return buf[:kl], buf[kl:], true, nil
	})
}
