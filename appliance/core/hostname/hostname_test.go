package hostname

import (
	"strings"
	"testing"
)

func TestComplete(t *testing.T) {
	for host, want := range map[string]string{
		"praha": "praha.company.test", "Praha.": "praha.company.test", "plzeň": "xn--plze-y2a.company.test",
		"Praha.other.test": "Praha.other.test", "praha.other.test.": "praha.other.test",
		"": "", "localhost": "", "localhost.localdomain": "", "praha.localdomain": "", "a.localhost": "", "192.0.2.1": "", "::1": "",
		"[192.0.2.1]": "", "a..test": "", "-a.test": "", "a_b.test": "", "a b": "", "a.test\r\n": "", "*.company.test": "",
		strings.Repeat("a", 64): "", strings.Repeat("a.", 126) + "test": "",
	} {
		got, err := Complete(host, "company.test")
		if got != want || (err == nil) != (want != "") {
			t.Errorf("%q: got %q, %v; want %q", host, got, err, want)
		}
	}
}

// A completed name is stable, or an office would restart again and again.
func FuzzComplete(f *testing.F) {
	for _, seed := range []string{"praha", "a.test..", "plzeň.test", "a。test", "10.0.0.1"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, host string) {
		got, err := Complete(host, "company.test")
		if err != nil {
			return
		}
		again, err := Complete(got, "other.test")
		if again != got || err != nil {
			t.Errorf("%q became %q, and then %q, %v", host, got, again, err)
		}
	})
}
