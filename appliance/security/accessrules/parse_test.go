package accessrules

import (
	"encoding/base64"
	"regexp"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"posthouse/appliance/security/signin"
	"posthouse/mesh/domain"
)

// rangeForms and windowForms map a text to its canonical form, or to "" if it is invalid.
var (
	rangeForms = map[string]string{
		"10.1.2.3/8": "10.0.0.0/8", "10.0.0.0 - 10.0.0.255": "10.0.0.0/24", "10.0.0.1-10.0.0.2": "10.0.0.1-10.0.0.2", "10.0.0.1/32": "10.0.0.1",
		"0.0.0.0/0": "0.0.0.0/0", "2001:DB8::/32": "2001:db8::/32", "::ffff:10.0.0.1": "10.0.0.1", "::ffff:0:0/96": "0.0.0.0/0", "::/80": "::/80",
		"10.0.0.1-::ffff:10.0.0.9": "10.0.0.1-10.0.0.9",
		"":                         "", "10.0.0": "", "10.0.0.0/33": "", "10.0.0.9-10.0.0.1": "", "10.0.0.1-::1": "", "10.0.0.1-": "",
		"fe80::1%eth0": "", "010.0.0.1": "",
	}
	windowForms = map[string]string{
		"Mon-Fri 8-18": "mon-fri 08:00-18:00", "saturday, sunday": "sat-sun", "fri-mon": "mon,fri-sun", "22:00–6:30": "22:00-06:30",
		"mon,wed 18:00-00:00": "mon,wed 18:00-24:00", "00:00-24:00": "mon-sun",
		"": "", "mo": "", "mon,": "", "8": "", "8-8": "", "8-25": "", "24:00-01:00": "", "8:60-9": "", "8-9 mon": "", "mon 8-9,10-11": "",
	}
)

func TestRangesAndTimesHaveCanonicalForms(t *testing.T) {
	for text, want := range rangeForms {
		if r, err := parseRange(text); (err != nil) != (want == "") || err == nil && r.String() != want {
			t.Errorf("parseRange(%q) = %v, %v; want %q", text, r, err, want)
		}
	}
	for text, want := range windowForms {
		if w, err := parseWindow(text); (err != nil) != (want == "") || err == nil && w.String() != want {
			t.Errorf("parseWindow(%q) = %v, %v; want %q", text, w, err, want)
		}
	}
}

func FuzzParsers(f *testing.F) {
	for _, forms := range []map[string]string{rangeForms, windowForms} {
		for text := range forms {
			f.Add(text)
		}
	}
	f.Fuzz(func(t *testing.T, text string) {
		if r, err := parseRange(text); err == nil {
			if again, err := parseRange(r.String()); err != nil || again != r || !contains([]addrRange{r}, r.Last) {
				t.Errorf("the range %v becomes %v, %v", r, again, err)
			}
		}
		if w, err := parseWindow(text); err == nil {
			if again, err := parseWindow(w.String()); err != nil || again != w {
				t.Errorf("the period %v becomes %v, %v", w, again, err)
			}
		}
		if at, err := parseMoment(text, time.Unix(0, 0).UTC()); err != nil && !at.IsZero() {
			t.Errorf("the time is %v despite %v", at, err)
		}
	})
}

func FuzzMatchPattern(f *testing.F) {
	for _, seed := range [][2]string{{"temp-*", "temp-"}, {"*a*b", "aab/ab"}, {"?ofie", "žofie"}, {"*??", "ž"}, {"[a]", "a"}, {"", "a"}} {
		f.Add(seed[0], seed[1])
	}
	f.Fuzz(func(t *testing.T, pattern, text string) {
		got := matchPattern(pattern, text)
		expression := strings.NewReplacer(`\\`, `\\`, `\*`, ".*", `\?`, ".").Replace(regexp.QuoteMeta(pattern))
		if re, err := regexp.Compile("(?s)^" + expression + "$"); err == nil && utf8.ValidString(text) && got != re.MatchString(text) {
			t.Errorf("matchPattern(%q, %q) = %v", pattern, text, got)
		}
	})
}

func FuzzDecodeDocument(f *testing.F) {
	data, err := base64.RawStdEncoding.DecodeString(strings.Trim(pinnedDocument, "[]"))
	if err != nil {
		f.Fatal(err)
	}
	f.Add(data)
	f.Add(data[:len(data)/2])
	f.Fuzz(func(t *testing.T, data []byte) {
		set := compile(decodeDocument(base64.RawStdEncoding.EncodeToString(data)), domain.NewMachine(), time.UTC)
		for i := range set.rules {
			set.export(i)
		}
		if set.allows(set.subjectOf(signin.Attempt{Protocol: signin.IMAP}, false, time.Time{})) && set.isDamaged {
			t.Error("a damaged document allows a sign-in")
		}
	})
}
