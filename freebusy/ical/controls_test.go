package ical

import "testing"

func TestControlCharactersJoinNoWordsAndBreakNoSyntax(t *testing.T) {
	for line, want := range map[string]string{
		"DESCRIPTION:Door 4471\vSecond floor": "DESCRIPTION:Door 4471 Second floor",
		"summary;LANGUAGE=en:a\v\r\n b\fc":    "summary;LANGUAGE=en:a b c",
		"item1.ADR:a\r\n \vb":                 "item1.ADR:a b",
		"\fSUM\vMARY:a\x10b\v":                "SUMMARY:ab",
		"DTSTART:20270123\vT090000Z\x00":      "DTSTART:20270123T090000Z",
		"UID:a\vb\r\n\v c":                    "UID:abc",
	} {
		c, err := Parse([]byte("BEGIN:VCALENDAR\r\n" + line + "\r\nEND:VCALENDAR\r\n\f\x1a"))
		if err != nil {
			t.Fatalf("%q: %v", line, err)
		}
		if got := c.Props[0].String(); got != want {
			t.Errorf("%q is read as %q, want %q", line, got, want)
		}
	}
}

func TestSoftBreakIsWrittenAsALineBreak(t *testing.T) {
	p := &Property{Name: "DESCRIPTION", Value: "a\vb"}
	if got := p.String(); got != `DESCRIPTION:a\nb` {
		t.Errorf("got %q", got)
	}
}
