package sortthread

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode"
)

// compareByKey is the model for Sorter.
func compareByKey(key Key, a, b *Message) int {
	switch key {
	case Arrival:
		return a.Received.Compare(b.Received)
	case Date:
		return cmp.Compare(a.sentDate(), b.sentDate())
	case Size:
		return cmp.Compare(a.Size, b.Size)
	}
	text := func(m *Message) []byte {
		base, _ := baseSubject(m.Subject)
		return appendCasemap(nil, map[Key]string{Subject: base, From: m.From, To: m.To, Cc: m.Cc}[key])
	}
	return slices.Compare(text(a), text(b))
}

func TestSorterOrdersAsComparisonsDo(t *testing.T) {
	// The pieces make texts that share long prefixes, and differ around the ends of digits or only in trailing NULs.
	pieces := []string{"", "\x00", "a", "A", "b", "abcdef", "abcdefg", "ř", "\uffff", "Re: "}
	keys := []Key{Arrival, Cc, Date, From, Size, Subject, To}
	for seed := range uint64(100) {
		random := rand.New(rand.NewPCG(seed, 1))
		variety := 1 + random.IntN(len(pieces))
		text := func() (s string) {
			for range random.IntN(5) {
				s += pieces[random.IntN(variety)]
			}
			return s
		}
		number := func() int64 { return int64(random.IntN(5)-2) << (8 * random.IntN(5)) }
		criteria := make([]Criterion, 1+random.IntN(3))
		for i := range criteria {
			criteria[i] = Criterion{keys[random.IntN(len(keys))], random.IntN(2) == 0}
		}
		sorter := NewSorter(criteria)
		messages := make([]*Message, []int{0, 1, 20, minRadixItems, 300}[seed%5])
		for i := range messages {
			messages[i] = &Message{Number: uint32(2*i + 1), Received: time.Unix(number(), 0), Sent: time.Unix(number(), 0), Size: number(),
				Subject: text(), From: text(), To: text(), Cc: text()}
			if err := sorter.Add(messages[i]); err != nil {
				t.Fatal(err)
			}
		}
		slices.SortStableFunc(messages, func(a, b *Message) int {
			for _, c := range criteria {
				if order := compareByKey(c.Key, a, b); order != 0 && c.Reverse {
					return -order
				} else if order != 0 {
					return order
				}
			}
			return 0
		})
		if got := sorter.Sorted(); !slices.EqualFunc(got, messages, func(n uint32, m *Message) bool { return n == m.Number }) {
			t.Fatalf("seed %d: wrong order by %v: %v", seed, criteria, got)
		}
	}
}

func TestCasemapTitlecasesASCII(t *testing.T) {
	for r := range rune(128) {
		if got, want := string(appendCasemap(nil, string(r))), string(unicode.ToTitle(r)); got != want {
			t.Errorf("appendCasemap(%q) = %q, want %q", r, got, want)
		}
	}
}

func TestSorterDoesNotAllocatePerMessage(t *testing.T) {
	m := &Message{Subject: strings.Repeat("report ", 6)}
	allocations := testing.AllocsPerRun(1, func() {
		sorter := NewSorter([]Criterion{{Key: Subject}})
		for m.Number = range uint32(5000) {
			sorter.Add(m)
		}
		sorter.Sorted()
	})
	if allocations > 500 {
		t.Errorf("%v allocations for 5,000 messages", allocations)
	}
}
