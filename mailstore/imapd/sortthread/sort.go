package sortthread

import (
	"cmp"
	"encoding/binary"
	"slices"
)

// Key is a sort key of RFC 5256 section 3.
type Key string

// The sort keys.
const (
	Arrival Key = "ARRIVAL"
	Cc      Key = "CC"
	Date    Key = "DATE"
	From    Key = "FROM"
	Size    Key = "SIZE"
	Subject Key = "SUBJECT"
	To      Key = "TO"
)

// Criterion is a sort key and its direction.
type Criterion struct {
	Key     Key
	Reverse bool
}

// Sorter sorts messages by a list of criteria.
type Sorter struct {
	columns  []column
	numbers  []uint32
	keyBytes int
}

// column holds one criterion's value for each message.
type column struct {
	Criterion
	values []int64 // numbers, or the end of each message's part of text
	text   []byte  // nil for numbers
}

// NewSorter returns a Sorter for criteria with valid keys, most significant first.
func NewSorter(criteria []Criterion) *Sorter {
	s := &Sorter{}
	for _, c := range criteria {
		// A repeated key cannot affect the order.
		if !slices.ContainsFunc(s.columns, func(other column) bool { return other.Key == c.Key }) {
			s.columns = append(s.columns, column{Criterion: c})
		}
	}
	return s
}

// Add adds a message. After ErrKeysTooLarge, the Sorter must be discarded.
func (s *Sorter) Add(m *Message) error {
	s.numbers = append(s.numbers, m.Number)
	for i := range s.columns {
		switch c := &s.columns[i]; c.Key {
		case Arrival:
			c.values = append(c.values, m.Received.Unix())
		case Date:
			c.values = append(c.values, m.sentDate())
		case Size:
			c.values = append(c.values, m.Size)
		case Subject:
			base, _ := baseSubject(m.Subject)
			s.addText(c, base)
		case From:
			s.addText(c, m.From)
		case To:
			s.addText(c, m.To)
		case Cc:
			s.addText(c, m.Cc)
		}
	}
	if s.keyBytes > MaxKeyBytes {
		return ErrKeysTooLarge
	}
	return nil
}

func (s *Sorter) addText(c *column, text string) {
	start := len(c.text)
	if cap(c.text)-start <= len(text) {
		c.text = slices.Grow(c.text, start+len(text)+1) // append would copy large slices more often
	}
	c.text = appendCasemap(c.text, text)
	s.keyBytes += len(c.text) - start
	c.values = append(c.values, int64(len(c.text)))
}

// digitBytes is the number of bytes of text in a digit. Its last byte is the length of the remaining text, up to digitBytes+1.
const digitBytes = 7

// digit returns a number that orders a message's value among those that are equal before a byte offset, and whether the value
// continues after the digit. Equal digits agree on that.
func (c *column) digit(index uint32, offset int) (digit uint64, continues bool) {
	if c.text == nil {
		digit = uint64(c.values[index]) ^ 1<<63
	} else {
		if index > 0 {
			offset += int(c.values[index-1])
		}
		rest := c.text[offset:c.values[index]]
		var b [8]byte
		copy(b[:digitBytes], rest)
		digit, continues = binary.BigEndian.Uint64(b[:])|uint64(min(len(rest), digitBytes+1)), len(rest) > digitBytes
	}
	if c.Reverse {
		digit = ^digit
	}
	return digit, continues
}

// item is a message, by the order of Add, and the digit by which it is being sorted.
type item struct {
	digit     uint64
	index     uint32
	continues bool
}

// Sorted returns the numbers of the messages in sorted order. It sorts by the first digit, and then each group of ties by the
// next. That reads each digit once, whereas comparing strings would miss the processor's cache in each comparison.
func (s *Sorter) Sorted() []uint32 {
	items, spare := make([]item, len(s.numbers)), make([]item, len(s.numbers))
	for i := range items {
		items[i].index = uint32(i)
	}
	type group struct {
		items          []item
		column, offset int
	}
	for groups := []group{{items: items}}; len(groups) > 0; {
		g := groups[len(groups)-1]
		if groups = groups[:len(groups)-1]; g.column == len(s.columns) {
			continue // RFC 5256 section 3: ties keep the folder's order, even with REVERSE
		}
		for i := range g.items {
			it := &g.items[i]
			it.digit, it.continues = s.columns[g.column].digit(it.index, g.offset)
		}
		sortByDigit(g.items, spare)
		for rest, n := g.items, 0; len(rest) > 0; rest = rest[n:] {
			for n = 1; n < len(rest) && rest[n].digit == rest[0].digit; {
				n++
			}
			if n > 1 && rest[0].continues {
				groups = append(groups, group{rest[:n], g.column, g.offset + digitBytes})
			} else if n > 1 {
				groups = append(groups, group{rest[:n], g.column + 1, 0})
			}
		}
	}
	order := make([]uint32, len(items))
	for i := range items {
		order[i] = s.numbers[items[i].index]
	}
	return order
}

// minRadixItems is the number of items from which a radix sort is faster than comparisons.
const minRadixItems = 64

// sortByDigit is a stable sort. spare is at least as long as items.
func sortByDigit(items, spare []item) {
	if len(items) < minRadixItems {
		slices.SortStableFunc(items, func(a, b item) int { return cmp.Compare(a.digit, b.digit) })
		return
	}
	var differing uint64
	for i := range items {
		differing |= items[i].digit ^ items[0].digit
	}
	from, to := items, spare[:len(items)]
	for shift := 0; shift < 64; shift += 8 {
		if byte(differing>>shift) == 0 {
			continue
		}
		var next [256]uint32
		for i := range from {
			next[byte(from[i].digit>>shift)]++
		}
		start := uint32(0)
		for b := range next {
			next[b], start = start, start+next[b]
		}
		for _, it := range from {
			to[next[byte(it.digit>>shift)]] = it
			next[byte(it.digit>>shift)]++
		}
		from, to = to, from
	}
	copy(items, from)
}
