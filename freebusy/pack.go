package freebusy

import (
	"encoding/binary"
	"errors"
	"slices"
	"time"
)

// Pack encodes busy times compactly, because they are read for many users at once. The list must be sorted by Start, as
// Merge returns it. The format is:
//
//	version  one byte, 1
//	titles   uvarint n, then n strings, each with a uvarint length; the first is ""
//	periods  for each: uvarint seconds since the previous start, uvarint length in seconds,
//	         uvarint type (0 BUSY, 1 BUSY-TENTATIVE, 2 BUSY-UNAVAILABLE) + 4 × title index
func Pack(list []Busy) []byte {
	titles := []string{""}
	for _, b := range list {
		if !slices.Contains(titles, b.Title) {
			titles = append(titles, b.Title)
		}
	}
	out := binary.AppendUvarint([]byte{packVersion}, uint64(len(titles)))
	for _, t := range titles {
		out = append(binary.AppendUvarint(out, uint64(len(t))), t...)
	}
	last := int64(0)
	for _, b := range list {
		s := b.Start.Unix()
		out = binary.AppendUvarint(out, uint64(max(0, s-last)))
		last = max(last, s)
		out = binary.AppendUvarint(out, uint64(max(0, b.End.Unix()-s)))
		out = binary.AppendUvarint(out, uint64(max(0, slices.Index(types[:], b.Type)))+4*uint64(slices.Index(titles, b.Title)))
	}
	return out
}

const (
	packVersion = 1
	maxTitles   = 10_000
)

var types = [3]Type{Taken, Tentative, Unavailable}

var errPacked = errors.New("invalid free/busy data")

// Unpack decodes the result of Pack, and returns the periods that overlap w.
func Unpack(b []byte, w Interval) (out []Busy, err error) {
	if len(b) == 0 || b[0] != packVersion {
		return nil, errPacked
	}
	b = b[1:]
	next := func() uint64 {
		n, size := binary.Uvarint(b)
		if size <= 0 {
			err, b = errPacked, nil
			return 0
		}
		b = b[size:]
		return n
	}
	n := next()
	if n > maxTitles {
		return nil, errPacked
	}
	titles := make([]string, 0, min(n, 64))
	for range n {
		size := next()
		if size > uint64(len(b)) {
			return nil, errPacked
		}
		titles = append(titles, string(b[:size]))
		b = b[size:]
	}
	from, to, last := w.Start.Unix(), w.End.Unix(), int64(0)
	for len(b) > 0 {
		last += int64(next() & (1<<40 - 1))
		length, kind := int64(next()&(1<<40-1)), next()
		if err != nil || kind/4 >= uint64(len(titles)) || kind%4 > 2 {
			return nil, errPacked
		}
		if last < to && last+length > from {
			out = append(out, Busy{Interval{time.Unix(last, 0).UTC(), time.Unix(last+length, 0).UTC()}, types[kind%4], titles[kind/4]})
		}
	}
	return out, err
}
