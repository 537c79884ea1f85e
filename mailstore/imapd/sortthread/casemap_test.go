package sortthread

import (
	"strings"
	"testing"
)

func TestCasemapOfLongTextIsThatOfItsCharacters(t *testing.T) {
	for r := range rune(300) {
		text, want := strings.Repeat("zAa"+string(r)+"{", 9), []byte(nil)
		for _, c := range text {
			want = appendCasemap(want, string(c))
		}
		if got := appendCasemap(nil, text); string(got) != string(want) {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}
