package rules

import (
	"strings"
	"testing"
)

func FuzzPreparedTextKeepsEveryPhrase(f *testing.F) {
	f.Add(" pay\r\n\t now\u3000žluť\u0085\xff x ")
	f.Fuzz(func(t *testing.T, text string) {
		if got, want := collapseSpace(text), strings.Join(strings.Fields(text), " "); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
		filter := newTrigrams(text)
		for i := range len(text) {
			if phrase := text[i:min(i+5, len(text))]; !filter.mayContain(phrase) {
				t.Errorf("%q is ruled out", phrase)
			}
		}
	})
}
