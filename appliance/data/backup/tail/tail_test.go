package tail

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"testing"

	"posthouse/mailstore/log"
)

func fileOf(t testing.TB, pieces int) (file []byte, ends []int) {
	t.Helper()
	var b bytes.Buffer
	for n := 1; n <= pieces; n++ {
		data := bytes.Repeat([]byte{byte(n)}, 10*n)
		head, err := NewHead(State{LogPieces: n}, data)
		if err == nil {
			err = head.Copy(&b, bytes.NewReader(data))
		}
		if err != nil {
			t.Fatal(err)
		}
		ends = append(ends, b.Len())
	}
	return b.Bytes(), ends
}

func section(b []byte) *io.SectionReader {
	return io.NewSectionReader(bytes.NewReader(b), 0, int64(len(b)))
}

func TestLastIgnoresATornFrame(t *testing.T) {
	file, ends := fileOf(t, 3)
	for size := range len(file) + 1 {
		want, _ := slices.BinarySearch(ends, size+1)
		zeroed := slices.Concat(file[:size], make([]byte, len(file)-size))
		for _, hint := range []int{0, 7, ends[0], ends[1], 2 * len(file)} {
			for _, torn := range [][]byte{file[:size], zeroed} {
				last, err := Last(section(torn), int64(hint))
				if err != nil || last.State.Pieces() != want {
					t.Fatalf("with %d bytes and the hint %d: %d pieces, %v; want %d", size, hint, last.State.Pieces(), err, want)
				}
			}
		}
	}
}

func snapshotOf(records ...string) []byte {
	b := []byte("PHDS\x01")
	for _, r := range records {
		b = binary.BigEndian.AppendUint32(b, uint32(len(r)))
		b = append(append(b, 6), r...)
	}
	return append(b, 0, 0, 0, 0)
}

func TestStateChangeIsSmallAndFitsOneState(t *testing.T) {
	var users []string
	for i := range 3000 {
		users = append(users, fmt.Sprintf("user %d, password %x", i, Sum([]byte{byte(i), byte(i >> 8)})))
	}
	before := snapshotOf(users...)
	users[1500] = "user 1500, another password"
	after := snapshotOf(users[1:]...)

	var p Piece
	p.SetState(before, after)
	var stored bytes.Buffer
	if err := new(Compressor).Write(&stored, p); err != nil || stored.Len() > 200 {
		t.Fatalf("the change takes %d bytes: %v", stored.Len(), err)
	}
	read, err := ReadPiece(&stored)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := read.ApplyState(before); err != nil || !bytes.Equal(got, after) {
		t.Errorf("the result differs: %v", err)
	}

	forged := bytes.Replace(before, []byte("user 7,"), []byte("root 7,"), 1)
	if _, err := read.ApplyState(forged); !errors.Is(err, log.ErrDamaged) {
		t.Errorf("after a forged piece: %v", err)
	}
}

func FuzzTail(f *testing.F) {
	file, _ := fileOf(f, 2)
	f.Add(file, snapshotOf("a", "b"))
	f.Add(snapshotOf("b", "c", "b"), snapshotOf("a", "b"))
	f.Fuzz(func(t *testing.T, data, previous []byte) {
		if last, err := Last(section(data), int64(len(previous))); err != nil || last.End() > int64(len(data)) {
			t.Errorf("the last frame ends at %d: %v", last.End(), err)
		}
		if p, err := ReadPiece(bytes.NewReader(data)); err == nil {
			p.ApplyState(previous)
		}

		var p Piece
		p.SetState(previous, data)
		if got, err := p.ApplyState(previous); err != nil || !bytes.Equal(got, data) {
			t.Errorf("the result differs: %v", err)
		}
	})
}
