package mailstore

import (
	"bytes"
	"slices"
	"testing"

	"posthouse/mailstore/log"
)

// Release 1.6 reads the fields that it knows, and ignores the rest of a row.
func TestExcessOnlyExtendsRows(t *testing.T) {
	for _, source := range []uint64{0, 7} {
		plain := msg{uid: 5, mod: 12, created: 9, flags: bitSeen, size: 1234, source: source}
		plain.setRef(log.Ref{Segment: 3, Offset: 81920, Seq: 11, CRC: 0xc0ffee})
		labeled := plain
		labeled.excess = newExcess([]string{"VIP"})

		row := labeled.row()
		var whole, known msg
		if err := whole.parse(5, row); err != nil || whole != labeled {
			t.Errorf("got %+v, %v", whole, err)
		}
		if err := known.parse(5, bytes.TrimSuffix(row, []byte("\x01\x03VIP"))); err != nil || known != plain {
			t.Errorf("without the keywords: got %+v, %v", known, err)
		}
	}

	plain := Folder{name: "Trash", keywords: keywordTable{"Later"}}
	labeled := Folder{name: "Trash", keywords: plain.keywords, excessNames: keywordTable{"VIP"}}
	if want := append(plain.row(), "\x01\x03VIP"...); !bytes.Equal(labeled.row(), want) {
		t.Errorf("the folder row is %q, want %q", labeled.row(), want)
	}
}

// A replica on release 1.6 must get the keywords that a later list of flags has, or a drill would find differences.
func TestExcessIsASeparateFieldOfADelta(t *testing.T) {
	m := describeMessage(1, &msg{flags: 1 << systemBits, excess: newExcess([]string{"VIP"})}, keywordTable{"Later"})
	if !slices.Equal(m.Keywords, []string{"Later"}) || !slices.Equal(m.allKeywords(), []string{"Later", "VIP"}) {
		t.Errorf("got %+v", m)
	}
}

func FuzzUnpackExcess(f *testing.F) {
	f.Add(packExcess([]msg{{uid: 1}, {uid: 3, excess: newExcess([]string{"VIP", "Work"})}}))
	f.Add([]byte{1, 0xff, 0xff, 0x03})
	f.Fuzz(func(t *testing.T, packed []byte) {
		first := []msg{{uid: 1}, {uid: 3}}
		second := slices.Clone(first)
		if unpackExcess(packed, first) != nil {
			return
		}
		if err := unpackExcess(packExcess(first), second); err != nil || !slices.Equal(first, second) {
			t.Errorf("got %v, %v; want %v", second, err, first)
		}
	})
}
