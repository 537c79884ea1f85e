package peerjson

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"reflect"
	"strings"
	"testing"
	"testing/iotest"
)

type large struct{ Padding [512]int64 }

// repeated yields its text forever.
type repeated struct {
	text   string
	offset int
}

func (r *repeated) Read(p []byte) (n int, err error) {
	for n < len(p) {
		k := copy(p[n:], r.text[r.offset:])
		n, r.offset = n+k, (r.offset+k)%len(r.text)
	}
	return n, nil
}

func endless(start, text string) io.Reader {
	return io.MultiReader(strings.NewReader(start), &repeated{text: strings.Repeat(text, 1024)})
}

func TestShortJSONForLargeValuesIsRefusedEarly(t *testing.T) {
	type tree struct {
		Left, Right *tree
		large
	}
	for name, c := range map[string]struct {
		target      any
		start, text string
	}{
		"slice":              {new([]large), "[", "0,"},
		"slice of pointers":  {new([]*large), "[", "0,"},
		"slice in a struct":  {new(struct{ A struct{ B []large } }), `{"A":{"B":[`, "{},"},
		"map":                {new(map[string]large), "{", `"a":0,`},
		"pointer in a slice": {new([]struct{ P *large }), "[", `{"P":0},`},
		"tree":               {new(tree), "{", `"Left":{},`},
	} {
		n, err := io.Copy(io.Discard, NewReader(endless(c.start, c.text), c.target))
		if !errors.Is(err, ErrTooLarge) || n > 1<<20 {
			t.Errorf("%s: read %d bytes, then %v", name, n, err)
		}
	}
}

func TestNothingIsDecodedAfterARefusal(t *testing.T) {
	var v []large
	text := "[" + strings.Repeat("{},", 100_000) + "{}]"
	if err := json.NewDecoder(NewReader(strings.NewReader(text), &v)).Decode(&v); !errors.Is(err, ErrTooLarge) || v != nil {
		t.Errorf("got %d values and %v", len(v), err)
	}
}

func TestIntegrationLengthIsBounded(t *testing.T) {
	for length, want := range map[int64]error{maxBytes: nil, maxBytes + 1: ErrTooLarge} {
		// The brackets and commas are inside a string, so only the length counts.
		_, err := io.Copy(io.Discard, NewReader(io.LimitReader(endless(`["`, `[,{\"\\`), length), new([]large)))
		if !errors.Is(err, want) {
			t.Errorf("%d bytes: got %v, want %v", length, err, want)
		}
	}
}

func TestFieldsThatOccurOnceOrAreNotDecodedCostNothing(t *testing.T) {
	type response struct {
		Once    *large
		Skipped []large `json:"-"`
		Numbers []int64
	}
	if got, want := costsOf(reflect.TypeFor[response]()), (costs{element: 8}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

// countItems counts the elements and members of a decoded value, and an empty container as one item.
func countItems(v any) (elements, members int64) {
	add := func(child any) {
		e, m := countItems(child)
		elements, members = elements+e, members+m
	}
	switch v := v.(type) {
	case []any:
		elements = int64(max(len(v), 1))
		for _, child := range v {
			add(child)
		}
	case map[string]any:
		members = int64(max(len(v), 1))
		for _, child := range v {
			add(child)
		}
	}
	return elements, members
}

func FuzzReader(f *testing.F) {
	for _, seed := range []string{`[1,[],{"a":[2,3],"b":{}}]`, `["\\","\",[",{"]":","}]`, `]],{`, `"`, ``} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		scan := func(text []byte) int64 {
			r := &reader{r: iotest.OneByteReader(bytes.NewReader(text)), costs: costs{element: 1, member: 100}}
			if got, err := io.ReadAll(r); err != nil || !bytes.Equal(got, text) {
				t.Fatalf("read %q and %v", got, err)
			}
			return r.decodedBytes
		}
		scan(text)
		var v any
		if json.Unmarshal(text, &v) != nil {
			return
		}
		text, _ = json.Marshal(v) // without duplicate keys
		if elements, members := countItems(v); scan(text) != elements+100*members {
			t.Errorf("counted %d in %s, which has %d elements and %d members", scan(text), text, elements, members)
		}
	})
}
