package publish

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"testing"

	"github.com/google/go-cmp/cmp"
)

var update = flag.Bool("update", false, "write the fixtures anew")

func TestVersion1FormatsAreStable(t *testing.T) {
	const file = "testdata/v1/formats.txt"
	x := piece{Name: "busy/anna@company.test", Number: 7, At: 1797539558, Data: []byte("9-10"), Sweep: 2}
	s := state{V: 1, Epoch: 1, Number: 7, Private: true, Sweep: 2, Sweeping: true, Bytes: 99, AsOf: 1797539558}
	q := request{V: 1, Epoch: 1, Number: 5, Private: true}
	a := frame{V: 1, Epoch: 1, Number: 7, Private: true, Full: true, More: true,
		Pieces: []piece{{Name: "busy/adam@company.test", Number: 6, At: 1797539557, Gone: true}}}
	now := fmt.Sprintf("piece %x\nstate %x\nquestion %x\nanswer %x\n", x.row(), encode(&s), encode(&q), encode(&a))
	if *update {
		if err := os.WriteFile(file, []byte(now), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	old, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(string(old), now); diff != "" {
		t.Errorf("version 1 was written differently: %s", diff)
	}
	var rows [4][]byte
	if _, err := fmt.Fscanf(bytes.NewReader(old), "piece %x\nstate %x\nquestion %x\nanswer %x\n", &rows[0], &rows[1], &rows[2],
		&rows[3]); err != nil {
		t.Fatal(err)
	}
	x.V, x.Name = version, ""
	check(t, rows[0], x)
	check(t, rows[1], s)
	check(t, rows[2], q)
	check(t, rows[3], a)
}

func check[T any](t *testing.T, row []byte, want T) {
	t.Helper()
	var got T
	if err := decode(row, &got); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}
