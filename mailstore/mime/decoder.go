package mime

import (
	"encoding/binary"
	"time"
)

// Decoder decodes many stored Structures and reuses its memory. The zero value is ready for use by
// one goroutine.
type Decoder struct {
	d      decoder
	result Structure
}

// Decode is like Structure.UnmarshalBinary. The result and its slices are valid until the next call;
// its strings are parts of data.
func (d *Decoder) Decode(data string) (*Structure, error) {
	d.reset(data)
	d.d.arena.reset()
	if err := d.d.structure(&d.result); err != nil {
		return nil, err
	}
	return &d.result, nil
}

// Date decodes only Envelope.Date of a stored Structure.
func (d *Decoder) Date(data []byte) (time.Time, error) {
	date, _, err := d.cutDate(data)
	return date, err
}

// Subject decodes only Envelope.Subject of a stored Structure.
func (d *Decoder) Subject(data []byte) (string, error) {
	_, data, err := d.cutDate(data)
	switch v, n := binary.Uvarint(data); {
	case err != nil || n <= 0:
	case v&1 == 1 && v/2 < uint64(len(words)):
		return words[v/2], nil
	case v&1 == 0 && v/2 <= uint64(len(data)-n):
		return string(data[n:][:v/2]), nil
	}
	return "", ErrCodec
}

// cutDate returns the date of a stored Structure, and the data after it.
func (d *Decoder) cutDate(data []byte) (date time.Time, rest []byte, err error) {
	// The stored form starts with its version, flags, the number of Received fields and the envelope's flags.
	if len(data) < 2 || data[0] != codecVersion {
		return date, nil, ErrCodec
	}
	_, n := binary.Uvarint(data[2:])
	if n <= 0 || len(data) == 2+n {
		return date, nil, ErrCodec
	}
	if data[2+n]&bitDate == 0 {
		return date, data[3+n:], nil
	}
	data = data[3+n:]
	seconds, n := binary.Varint(data)
	minutes, m := binary.Varint(data[max(n, 0):])
	if n <= 0 || m <= 0 {
		return date, nil, ErrCodec
	}
	return d.d.timeIn(seconds, minutes), data[n+m:], nil
}

func (d *Decoder) reset(data string) { d.d.s, d.d.pos, d.d.bad, d.d.parts = data, 0, nil, 0 }

// arena is the memory from which a decoder takes the slices of a Structure.
type arena struct {
	addressPool  []Address
	childPool    []*Part
	envelopePool []Envelope
	paramPool    []Param
	partPool     []Part
	stringPool   []string

	zone        *time.Location // of the last date that had one
	zoneMinutes int64
}

func (a *arena) reset() {
	a.addressPool, a.childPool, a.envelopePool = a.addressPool[:0], a.childPool[:0], a.envelopePool[:0]
	a.paramPool, a.partPool, a.stringPool = a.paramPool[:0], a.partPool[:0], a.stringPool[:0]
}

// take returns n zero elements from the unused capacity of a pool. A pool that is too small is replaced,
// so earlier results stay valid.
func take[T any](pool *[]T, n int) []T {
	if cap(*pool)-len(*pool) < n {
		*pool = make([]T, 0, n+cap(*pool))
	}
	start := len(*pool)
	*pool = (*pool)[:start+n]
	taken := (*pool)[start : start+n : start+n]
	clear(taken)
	return taken
}
