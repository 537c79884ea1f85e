package join

import (
	"strings"
	"testing"
)

func TestParseCommand(t *testing.T) {
	for text, want := range map[string][2]string{
		"posthouse join PH1-ABC --at hq.company.com":           {"PH1-ABC", "hq.company.com"},
		"  sudo posthouse join 'PH1-ABC' --at=10.1.0.10:44337": {"PH1-ABC", "10.1.0.10:44337"},
		"“posthouse join PH1-ABC\n--at hq.company.com”\n":      {"PH1-ABC", "hq.company.com"},
		"posthouse join PH1-AB\\\n  CD \\\n --at hq":           {"PH1-ABCD", "hq"},
		"posthouse join PH1-AB\r\nCD\r\n--at\r\nhq":            {"PH1-ABCD", "hq"},
		"$ posthouse join --at hq PH1-ABC --branch-only":       {"PH1-ABC", "hq"},
		"posthouse join PH1-ABC --at ph1-hq.company.com":       {"PH1-ABC", "ph1-hq.company.com"},
		"ph1-abc":                       {"ph1-abc", ""},
		"hq.company.com":                {"hq.company.com", ""},
		"posthouse join hq.company.com": {"hq.company.com", ""},
		"":                              {"", ""},
		"posthouse join --at":           {"", ""},
	} {
		if target, at := ParseCommand(text); target != want[0] || at != want[1] {
			t.Errorf("%q: %q at %q", text, target, at)
		}
	}
}

func TestIsToken(t *testing.T) {
	half := strings.Repeat("A", 37)
	for want, targets := range map[bool][]string{
		true:  {"PH1-" + half + half, " ph1-abc", "PH1-ABC.", "PH1" + half + half, "PH1-" + half + "." + half},
		false: {"", "hq", "ph1", "ph1.company.com", "PH1-hq.company.com", "ph1-hq:44337", half + half},
	} {
		for _, target := range targets {
			if IsToken(target) != want {
				t.Errorf("%q: want %v", target, want)
			}
		}
	}
}

func TestParseAddresses(t *testing.T) {
	for text, want := range map[string]string{
		"hq.test,192.0.2.1":                 "hq.test 192.0.2.1 https://hq.test:443",
		"hq.test:5000,https://hq.test:8443": "hq.test:5000 https://hq.test:8443",
		"https://hq.test/":                  "hq.test https://hq.test:443",
		"https://[2001:db8::1]:8443":        "2001:db8::1 https://[2001:db8::1]:8443",
		"hq.test,https://hq.test:99999":     "hq.test https://hq.test:99999 https://hq.test:443",
	} {
		names, https := ParseAddresses(text)
		if got := strings.Join(append(names, https.URL()), " "); got != want {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}
