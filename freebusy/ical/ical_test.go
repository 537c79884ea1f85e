package ical

import (
	"bytes"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func crlf(s string) []byte {
	return []byte(strings.ReplaceAll(strings.TrimLeft(s, "\n"), "\n", "\r\n"))
}

func mustParse(t testing.TB, s string) *Component {
	t.Helper()
	c, err := Parse(crlf(s))
	if err != nil {
		t.Fatal(err)
	}
	return c
}

const meeting = `
BEGIN:VCALENDAR
VERSION:2.0
X-WR-CALNAME;X-ODD=a,"b;c",^'d^':Strange\, but kept
BEGIN:VEVENT
UID:1
x-lower;Foo:untouched
DTSTART;TZID=Europe/Prague:20270111T100000
ATTENDEE;CN="Novák, Jan";PARTSTAT=NEEDS-ACTION:mailto:jan@company.test
SUMMARY:Přehled\; plán\nna rok
BEGIN:VALARM
ACTION:DISPLAY
END:VALARM
END:VEVENT
END:VCALENDAR
`

func TestUnknownContentIsPreserved(t *testing.T) {
	c := mustParse(t, meeting)
	if diff := cmp.Diff(string(crlf(meeting)), string(c.Bytes())); diff != "" {
		t.Error(diff)
	}
	e := c.Events()[0]
	a := e.Get("ATTENDEE")
	if a.Param("CN") != "Novák, Jan" || e.Text("SUMMARY") != "Přehled; plán\nna rok" {
		t.Errorf("%q %q", a.Param("CN"), e.Text("SUMMARY"))
	}
	a.SetParam("PARTSTAT", "ACCEPTED")
	a.SetParam("SCHEDULE-STATUS", "2.0")
	want := strings.Replace(string(crlf(meeting)), "PARTSTAT=NEEDS-ACTION:", "PARTSTAT=ACCEPTED;SCHEDULE-STATUS=2.0:", 1)
	got := strings.ReplaceAll(string(c.Bytes()), "\r\n ", "")
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

func TestLongLinesAreFoldedAtRuneBoundaries(t *testing.T) {
	c := New("")
	long := strings.Repeat("řeka a most, ", 40)
	c.SetText("X-LONG", long)
	for _, l := range strings.Split(string(c.Bytes()), "\r\n") {
		if len(l) > 75 {
			t.Errorf("%d bytes: %q", len(l), l)
		}
	}
	d, err := Parse(c.Bytes())
	if err != nil || d.Text("X-LONG") != long {
		t.Errorf("%v, %q", err, d.Text("X-LONG"))
	}
}

func TestBadDataIsRefused(t *testing.T) {
	deep := strings.Repeat("BEGIN:X\n", 100_000)
	for name, s := range map[string]string{
		"empty": "", "cut off": "BEGIN:VCALENDAR\n", "wrong end": "BEGIN:VCALENDAR\nEND:VEVENT\n",
		"no colon":             "BEGIN:VCALENDAR\nA;B=c\nEND:VCALENDAR\n",
		"open quote, no value": "BEGIN:VCALENDAR\nA;B=\"c\nEND:VCALENDAR\n", "deep": "BEGIN:VCALENDAR\n" + deep,
		"two":    "BEGIN:VCALENDAR\nEND:VCALENDAR\nBEGIN:VCALENDAR\nEND:VCALENDAR\n",
		"a card": "BEGIN:VCARD\nEND:VCARD\n", "outside": "A:b\n", "not UTF-8": "BEGIN:VCALENDAR\nA:\xff\nEND:VCALENDAR\n",
		"ends with a parameter": "BEGIN:VCALENDAR\nA;", "large": strings.Repeat("x", MaxSize+1),
	} {
		if _, err := Parse([]byte(s)); err == nil {
			t.Errorf("%s: taken", name)
		}
	}
	for name, s := range map[string]string{
		"a method": "METHOD:REQUEST\nBEGIN:VEVENT\nUID:1\nEND:VEVENT\n", "no uid": "BEGIN:VEVENT\nEND:VEVENT\n", "nothing": "",
		"two objects": "BEGIN:VEVENT\nUID:1\nEND:VEVENT\nBEGIN:VEVENT\nUID:2\nEND:VEVENT\n",
		"two kinds":   "BEGIN:VEVENT\nUID:1\nEND:VEVENT\nBEGIN:VTODO\nUID:1\nEND:VTODO\n",
	} {
		if _, _, err := mustParse(t, "BEGIN:VCALENDAR\n"+s+"END:VCALENDAR\n").Object(); err == nil {
			t.Errorf("%s: taken", name)
		}
	}
}

func TestFilesFromWindowsAppsAreAccepted(t *testing.T) {
	const text = "Učí se žít 🌉 u řeky"
	whole := "BEGIN:VCALENDAR\r\nBEGIN:VEVENT\r\nUID:1\r\nSUMMARY:" + text + "\r\n , daleko\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n"
	at := strings.Index(whole, text)
	for i := 1; i < len(text); i++ {
		for _, fold := range []string{"\r\n ", "\n\t"} {
			c, err := Parse([]byte("\ufeff" + whole[:at+i] + fold + whole[at+i:]))
			if err != nil || c.Events()[0].Text("SUMMARY") != text+", daleko" {
				t.Fatalf("broken after %d bytes: %v", i, err)
			}
		}
	}
	// Fold after every byte. Data that needs no cleaning stays unchanged.
	var lines []string
	for i := range len(text) {
		lines = append(lines, text[i:i+1])
	}
	if got := string(Clean([]byte(strings.Join(lines, "\r\n ")))); strings.ReplaceAll(got, "\r\n ", "") != text {
		t.Errorf("%q", got)
	}
	if got := string(Clean([]byte(whole))); got != whole {
		t.Errorf("%q", got)
	}
	if _, err := Parse([]byte("BEGIN:VCALENDAR\r\nX:\xc5\r\nY:\x99\r\nEND:VCALENDAR\r\n")); err == nil {
		t.Error("two lines are not one")
	}
}

func FuzzParse(f *testing.F) {
	f.Add([]byte("BEGIN:VCALENDAR\nATTENDEE;CN=\"a \\\"b\\\"\";X=\"c;SENT-BY=mailto:d:mailto:e\nEND:VCALENDAR\n"))
	f.Add([]byte("\ufeffBEGIN:VCALENDAR\nA:\xc5\n \x99\nEND:VCALENDAR"))
	const rules = "RRULE:FREQ=YEARLY;BYMONTH=10;BYDAY=-1SU;UNTIL=20141026T000000Z\nRDATE:20270901T000000\n"
	f.Add(crlf(zoned(`A\, B`, "A, B", observance("STANDARD", "20001029T030000", "+0300", "+0200", rules), "20270701")))
	f.Add(crlf(meeting))
	f.Add(crlf(weekly))
	f.Add([]byte("BEGIN:VCALENDAR\nA;B:\nA;B=\"\",x;C=:\n \n\nEND:VCALENDAR"))
	f.Fuzz(func(t *testing.T, b []byte) {
		c, err := Parse(b)
		if err != nil {
			return
		}
		once := c.Bytes()
		d, err := Parse(once)
		if err != nil {
			if len(once) > MaxSize {
				return // folding made it longer
			}
			t.Fatalf("what was written cannot be read: %v", err)
		}
		if !bytes.Equal(once, d.Bytes()) {
			t.Fatal("written twice it differs")
		}
		c.Occurrences(window.Start, window.End, nil)
	})
}

func TestSetParamRemovesRepetitions(t *testing.T) {
	for value, want := range map[string]string{
		"":         "ATTENDEE;CN=Anna:mailto:anna@x.test",
		"DECLINED": "ATTENDEE;PARTSTAT=DECLINED;CN=Anna:mailto:anna@x.test",
		"ACCEPTED": "ATTENDEE;PARTSTAT=ACCEPTED;CN=Anna:mailto:anna@x.test",
	} {
		params := []Param{{"PARTSTAT", []string{"DECLINED"}}, {"CN", []string{"Anna"}}, {"PARTSTAT", []string{"TENTATIVE"}}}
		p := &Property{Name: "ATTENDEE", Params: params, Value: "mailto:anna@x.test"}
		p.SetParam("PARTSTAT", value)
		if got := p.String(); got != want {
			t.Errorf("after setting %q: %s, want %s", value, got, want)
		}
	}
}
