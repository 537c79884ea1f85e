package activesync

import (
	"io"
	"slices"
	"strings"
	"testing"

	"posthouse/mailstore/mime"
)

const latin2Part = "Content-Type: text/plain; charset=iso-8859-2\r\nContent-Transfer-Encoding: 8bit\r\n\r\nP\xf8\xedli\xb9\r\n"

func multipartOf(subtype string, parts ...string) string {
	return "Content-Type: multipart/" + subtype + "; boundary=b\r\n\r\n--b\r\n" + strings.Join(parts, "\r\n--b\r\n") + "\r\n--b--\r\n"
}

// decodedParts returns the type and the content of each part without children.
func decodedParts(t *testing.T, message string) (all []string) {
	structure, err := mime.Parse(strings.NewReader(message), int64(len(message)))
	if err != nil {
		t.Fatal(err)
	}

	for parts := []*mime.Part{structure.Root}; len(parts) > 0; parts = append(parts[1:], parts[0].Children...) {
		p := parts[0]
		if len(p.Children) > 0 {
			continue
		}
		data, err := io.ReadAll(p.Open(strings.NewReader(message)))
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, p.Subtype, p.Param("charset"), string(data))
	}
	return all
}

func TestInlineMessageKeepsItsContent(t *testing.T) {
	const utf8Part = "Content-Type: text/plain; charset=utf-8\r\nContent-Transfer-Encoding: 8bit\r\n\r\nPříliš\r\n"
	for name, c := range map[string]struct{ message, want string }{
		"UTF-8":            {utf8Part, utf8Part},
		"8-bit text":       {latin2Part, "MIME-Version: 1.0"},
		"8-bit header":     {"Subject: P\xf8\xedli\xb9\r\n" + multipartOf("mixed", latin2Part), "Subject: Příliš\r\n"},
		"one of two parts": {multipartOf("mixed", latin2Part, utf8Part) + "epilogue \xff", utf8Part},
		"no header":        {multipartOf("mixed", "\r\n\xff"), "base64"},
		"signed":           {multipartOf("signed", latin2Part, "\r\nsignature"), "signature"},
		"attached message": {multipartOf("mixed", "Content-Type: message/rfc822\r\n\r\n"+latin2Part), "MIME-Version: 1.0"},
		"binary":           {"Content-Type: image/gif\r\nContent-Transfer-Encoding: binary\r\n\r\na\x00\nb", "base64"},
		"false encoding":   {"Content-Transfer-Encoding: quoted-printable\r\n\r\n=F8\xed", "base64"},
		"unknown encoding": {"Content-Transfer-Encoding: 8-bit\r\n\r\n\xed", "base64"},
	} {
		got, err := toInlineMessage(c.message)
		if err != nil || !strings.Contains(got, c.want) || !slices.Equal(decodedParts(t, got), decodedParts(t, c.message)) {
			t.Errorf("%s: %q, %v", name, got, err)
		}

		for length := range len(c.message) + 1 {
			if got, err := toInlineMessage(c.message[:length]); err != nil || !fitsInline(got) {
				t.Errorf("%s, first %d bytes: %q, %v", name, length, got, err)
			}
		}
	}
}

func FuzzToInlineMessage(f *testing.F) {
	f.Add(multipartOf("mixed", latin2Part, "Content-Type: message/rfc822\r\n\r\n"+latin2Part))
	f.Fuzz(func(t *testing.T, message string) {
		if got, err := toInlineMessage(message); err != nil || !fitsInline(got) {
			t.Errorf("%q, %v", got, err)
		}
	})
}
