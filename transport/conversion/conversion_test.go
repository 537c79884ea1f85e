package conversion

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"posthouse/mailstore/mime"
	"posthouse/transport"
)

type memory string

func (b memory) Size() int64 { return int64(len(b)) }
func (b memory) Open() (transport.BodyReader, error) {
	return struct {
		*strings.Reader
		io.Closer
	}{strings.NewReader(string(b)), io.NopCloser(nil)}, nil
}

func read(t testing.TB, b transport.Body) string {
	t.Helper()
	r, err := b.Open()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	text, err := io.ReadAll(r)
	if err != nil || int64(len(text)) != b.Size() {
		t.Fatalf("%d bytes of %d: %v", len(text), b.Size(), err)
	}
	return string(text)
}

// contents returns the type and decoded content of each leaf part.
func contents(t testing.TB, text string) (out []string) {
	t.Helper()
	s, err := mime.Parse(strings.NewReader(text), int64(len(text)))
	if err != nil {
		t.Fatal(err)
	}
	var walk func(p *mime.Part)
	walk = func(p *mime.Part) {
		if len(p.Children) == 0 {
			r, _ := mime.Decode(p.Encoding, strings.NewReader(text[p.Body:p.End]))
			b, _ := io.ReadAll(r)
			out = append(out, fmt.Sprintf("%s/%s %q", p.Type, p.Subtype, b))
		}
		for _, c := range p.Children {
			walk(c)
		}
	}
	walk(s.Root)
	return out
}

var long = strings.Repeat("<td>cena =  1 &nbsp;</td>", 200)

// newsletter is a message with every kind of part.
var newsletter = "From: shop@company.com\r\nMIME-Version: 1.0\r\nContent-Type: multipart/mixed; boundary=a\r\n" +
	"Content-Transfer-Encoding: 8bit\r\n\r\npreamble\r\n" +
	"--a\r\nContent-Type: multipart/alternative; boundary=b\r\n\r\n" +
	"--b\r\n\r\nplain \r\n.dot\r\n\r\n" +
	"--b\r\ncontent-transfer-encoding: 8BIT\r\nContent-Type: text/html; charset=utf-8\r\n\r\n<p>účet</p> \r\n" + long + "\r\n--b--\r\n" +
	"--a\r\nContent-Type: application/pdf\r\nContent-Transfer-Encoding: base64\r\n\r\n" + strings.Repeat("QUJD", 600) + "\r\n" +
	"--a\r\nContent-Type: application/x-data\r\n\r\nř\x01\x02\r\n" +
	"--a\r\nContent-Type: message/rfc822\r\nContent-Transfer-Encoding: 8bit\r\n\r\nSubject: inner\r\n\r\nvnitřní\r\n" +
	"--a--\r\n"

func TestEachPartKeepsItsContent(t *testing.T) {
	for name, text := range map[string]string{
		"every kind of part":            newsletter,
		"one long line":                 "Subject: x\r\n\r\n" + long,
		"one long line and its end":     "Subject: x\r\nContent-Type: text/html\r\n\r\n" + long + "\r\n",
		"8-bit text":                    "Subject: x\r\n\r\nžluťoučký\r\nkůň \r\n",
		"8-bit data":                    "Subject: x\r\nContent-Type: application/x-data\r\n\r\nžluťoučký\r\n",
		"no empty line before the text": "Subject: x\r\nžluťoučký kůň\r\nand more: of it\r\n",
	} {
		for _, sevenBit := range []bool{false, true} {
			c, err := Convert(memory(text), sevenBit)
			if err != nil {
				t.Fatal(err)
			}
			got := read(t, c)
			eight, tooLong, _ := scanText(strings.NewReader(got))
			if tooLong || eight && sevenBit {
				t.Errorf("%s, 7 bits %t: 8 bits %t, long lines %t in\n%.2000s", name, sevenBit, eight, tooLong, got)
			}
			if want, got := contents(t, text), contents(t, got); !slices.Equal(got, want) {
				t.Errorf("%s, 7 bits %t: parts became\n%.3000q, want\n%.3000q", name, sevenBit, got, want)
			}
			if sevenBit && strings.Contains(strings.ToLower(got), "encoding: 8bit") {
				t.Errorf("%s says 8bit still:\n%.2000s", name, got)
			}
			if again, err := Convert(c, sevenBit); err != nil || again != c {
				t.Errorf("%s is changed twice: %v", name, err)
			}
			r, _ := c.Open()
			if err := iotest.TestReader(io.NewSectionReader(r, 0, c.Size()), []byte(got)); err != nil {
				t.Errorf("%s: %v", name, err)
			}
			r.Close()
		}
	}
}

func TestConformingMessageIsUnchanged(t *testing.T) {
	signed := "Content-Type: multipart/signed; boundary=s\r\n\r\n--s\r\n\r\nžlutý" + long + "\r\n" +
		"--s\r\nContent-Type: application/pgp-signature\r\n\r\nx\r\n--s--\r\n"
	for name, c := range map[string]struct {
		text     string
		sevenBit bool
	}{
		"plain text":           {"Subject: x\r\n\r\n" + strings.Repeat("x", MaxLine) + "\r\n", true},
		"8 bits that may stay": {"Subject: ž\r\n\r\nž\r\n", false},
		"a signed part":        {signed, true},
		"a header alone":       {"Subject: x\r\n", true},
	} {
		if got, err := Convert(memory(c.text), c.sevenBit); err != nil || got != transport.Body(memory(c.text)) {
			t.Errorf("%s became %v %v", name, got, err)
		}
	}
}

func TestLongHeaderLinesAreFolded(t *testing.T) {
	to := "To: " + strings.Repeat("anna@company.com, ", 200) + "eva@company.com\r\n"
	text := to + "X-Key: " + strings.Repeat("k", 2000) + "\r\n\r\nx\r\n"
	c, err := Convert(memory(text), false)
	if err != nil {
		t.Fatal(err)
	}
	got := read(t, c)
	head, rest, _ := strings.Cut(got, "X-Key:")
	_, tooLong, _ := scanText(strings.NewReader(head))
	if tooLong || strings.ReplaceAll(head, "\r\n ", " ") != to || !strings.HasSuffix(text, rest) {
		t.Errorf("%q", got)
	}
}

// FuzzConvert checks that the result for any input is readable and has the size that it reports.
func FuzzConvert(f *testing.F) {
	f.Add([]byte(newsletter), true)
	f.Add([]byte("a: b\r\nž"), true)
	f.Fuzz(func(t *testing.T, text []byte, sevenBit bool) {
		c, err := Convert(memory(text), sevenBit)
		if err != nil {
			t.Fatal(err)
		}
		eight := func(r rune) bool { return r >= 0x80 }
		if got := read(t, c); !bytes.ContainsFunc(text, eight) && strings.ContainsFunc(got, eight) {
			t.Errorf("%q became %q", text, got)
		}
	})
}
