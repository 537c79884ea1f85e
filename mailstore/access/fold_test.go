package access

import (
	"strings"
	"testing"
	"testing/iotest"
)

func TestSearchIgnoresCaseAndAccents(t *testing.T) {
	for _, x := range []struct {
		text, sought string
		want         bool
	}{
		{"Eva Králová", "kralova", true},
		{"Eva Kralova", "KRÁLOVÁ", true},
		{"Kra\u0301lova\u0301", "králová", true}, // combining accents
		{"Łódź, Øresund, Straße", "lodz", true},
		{"Łódź, Øresund, Straße", "oresund, strasse", true},
		{"Žluťoučký kůň", "zlutoucky kun", true},
		{"ΟΔΟΣ", "οδός", true},
		{"Ёлка", "елка", true},
		{"İstanbul", "istanbul", true},
		{"plain THEN ŠKODA and MORE", "then skoda AND", true},
		{"日本語の手紙", "手紙", true},
		{"\xff\xfeBAD", "bad", true},
		{"Mr O’Dwyer", "O'Dwyer", true},
		{"Mr O'Dwyer", "o’dwyer", true},
		{"„Angebot“ and «offre»", `"angebot" and "offre"`, true},
		{"2026–27, e\u2011mail, \u22125", "2026-27, e-mail, -5", true},
		{"1\u00a0000\u202fKč\u2001a", "1 000 kc a", true},
		{"Rech\u00adnung\ufeff 4\u200b2", "rechnung 42", true},
		{"ﬁnal oﬃce…", "final office...", true},
		{"O’Dwyer", "odwyer", false},
		{"Králová", "kralovy", false},
		{"abc [@`{", "ab[", false},
	} {
		sought := fold(x.sought)
		var c candidate
		if got := c.contains(x.text, sought); got != x.want {
			t.Errorf("%q in %q: %v", x.sought, x.text, got)
		}
		for _, size := range []int{4, 5, 7, 64} { // for various read boundaries
			r := iotest.HalfReader(strings.NewReader("some text before it, " + x.text + " and behind"))
			got, err := (&candidate{buffer: make([]byte, size)}).streamContains(r, sought)
			if err != nil || got != x.want {
				t.Errorf("%q in a stream of %q through %d bytes: %v %v", x.sought, x.text, size, got, err)
			}
		}
	}
}

func TestAMatchAcrossReadsIsFound(t *testing.T) {
	for n := range 20 {
		text := strings.Repeat("x", n) + "Žluťoučký kůň" + strings.Repeat("y", 30)
		for size := 4; size < 12; size++ {
			ok, err := (&candidate{buffer: make([]byte, size)}).streamContains(strings.NewReader(text), fold("žluťoučký kůň"))
			if !ok || err != nil {
				t.Errorf("not found behind %d bytes by reads of %d: %v", n, size, err)
			}
			if ok, _ = (&candidate{buffer: make([]byte, size)}).streamContains(strings.NewReader(text), fold("žluťoučký kan")); ok {
				t.Error("found what is not there")
			}
		}
	}
}
