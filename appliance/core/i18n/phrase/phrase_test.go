package phrase

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

func TestNewHasTheTextOfSprintf(t *testing.T) {
	for _, test := range []struct {
		format     string
		args       []any
		wantFormat string
	}{
		{"%s has %d%%.", []any{"100%s", 5}, "%s has %d%%."},
		{"%.3q or %5.1f", []any{"abcdef", 1.25}, "%q or %f"},
		{"%v Again.", []any{New("%s failed.", "hq")}, "%v Again."},
		{"%[2]s %[1]s", []any{"a", "b"}, "%s"},
		{"%s and %s", []any{"a"}, "%s"},
	} {
		m := New(test.format, test.args...)
		if want := fmt.Sprintf(test.format, test.args...); m.String() != want || m.Format != test.wantFormat {
			t.Errorf("%q: got %q with the format %q, want %q", test.format, m, m.Format, want)
		}
	}
}

func TestDecodingIsBounded(t *testing.T) {
	nested := func(depth int) string {
		return strings.Repeat(`{"format":"%v","args":[{"message":`, depth) + `{"format":"x"}` + strings.Repeat("}]}", depth)
	}
	for data, want := range map[string]string{
		nested(5):  "x",
		nested(50): "",
		`{"format":"` + strings.Repeat("x", maxBytes) + `"}`: "",
		`{"format":"%999999999d %s","args":[{"text":"x"}]}`:  "%999999999d x",
		`{"format":"%s %s","args":[{"text":"x"}]}`:           "",
		`{"format":"x","args":7}`:                            "",
		`"x"`:                                                "",
	} {
		var m Message
		if err := json.Unmarshal([]byte(data), &m); err != nil || m.String() != want {
			t.Errorf("%.60s: got %q, %v; want %q", data, &m, err, want)
		}
	}
}

func FuzzDecode(f *testing.F) {
	f.Add([]byte(`{"format":"%s: %v%%","args":[{"text":"hq"},{"message":{"format":"x"}}]}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		var m Message
		// One invalid byte decodes to a replacement character of three bytes.
		if json.Unmarshal(data, &m) == nil && len(m.String()) > 3*len(data) {
			t.Errorf("%d bytes expand to %d", len(data), len(m.String()))
		}
	})
}
