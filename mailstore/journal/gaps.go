package journal

import (
	"context"
	"encoding/binary"
	"io"
	"slices"

	"posthouse/mailstore/kv"
	"posthouse/mailstore/log"
)

// Gap is a range of records that were damaged when the view was built, so the view lacks their changes.
type Gap struct{ First, Last uint64 }

// gapRows is the key prefix of one row for each Gap. The rest of the key is First and Last, 8 bytes each.
const gapRows = "j/g"

// noteGap records that the replay has skipped the records between two sequences, if damage is the reason. The row is
// part of the view, so it lasts as long as the loss, even if the replay is interrupted.
func (j *Journal) noteGap(previous, next uint64) error {
	isCause := func(d log.Damage) bool {
		return previous == 0 || d.First != 0 && d.First < next && (d.Last == 0 || d.Last > previous)
	}
	if next <= previous+1 || !slices.ContainsFunc(j.lg.Report().Damage, isCause) {
		return nil
	}
	var b kv.Batch
	b.Put(binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64([]byte(gapRows), previous+1), next-1), []byte{1})
	return j.view.Apply(next-1, &b)
}

// Gaps returns the records that the view lacks, in ascending order.
func (j *Journal) Gaps() (gaps []Gap, err error) {
	err = j.view.Scan([]byte(gapRows), nil, func(key, _ []byte) bool {
		if key = key[len(gapRows):]; len(key) == 16 {
			gaps = append(gaps, Gap{binary.BigEndian.Uint64(key), binary.BigEndian.Uint64(key[8:])})
		}
		return true
	})
	return gaps, err
}

// CheckSegment looks for damage in a file that Copy has named; see log.Log.CheckSegment.
func (j *Journal) CheckSegment(ctx context.Context, name string) error {
	return j.lg.CheckSegment(ctx, name)
}

// MatchesBody compares text with the checksum of a record's body; see log.Log.MatchesBody.
func (j *Journal) MatchesBody(ref log.Ref, text *io.SectionReader) (bool, error) {
	return j.lg.MatchesBody(ref, text)
}

// AcknowledgeDamage ends the conditions named CondDamaged, until damage is found again.
func (j *Journal) AcknowledgeDamage() {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.conditions = slices.DeleteFunc(j.conditions, func(c Condition) bool { return c.Name == CondDamaged })
}
