package compose

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/emersion/go-message/mail"
)

func TestEncodedMessageIsReadAsWritten(t *testing.T) {
	d := Draft{ID: "1@company.test", From: "anna@company.test", FromName: "Anna Malá", To: `"O\"Neil, Ž." <j@example.net>`,
		Subject: "Příliš žluťoučký kůň\r\nBcc: x@example.net"}
	for _, c := range []struct {
		text, html string
		files      []*Upload
		want       []string
	}{
		{text: "Dobrý den\n.\nFrom here \n", want: []string{"text/plain:Dobrý den\r\n.\r\nFrom here \r\n"}},
		{html: "<b>Hi</b>", want: []string{"text/plain:Hi\r\n", "text/html:<b>Hi</b>"}},
		{html: "<b>Hi</b>", want: []string{"text/plain:Hi\r\n", "text/html:<b>Hi</b>", "image/png:png", "application/octet-stream:a\nb"},
			files: []*Upload{{Name: "a.png", Type: "image/png", ContentID: "a", Content: strings.NewReader("png")},
				{Name: "a", Type: "multipart/mixed", Content: strings.NewReader("a\nb")}}},
	} {
		d.Text, d.HTML = c.text, c.html
		var b bytes.Buffer
		if err := Encode(&b, &d, time.Unix(0, 0), uploadsOf(c.files...), 1<<20); err != nil {
			t.Fatal(err)
		}
		r, err := mail.CreateReader(&b)
		if err != nil {
			t.Fatal(err)
		}
		subject, _ := r.Header.Subject()
		to, _ := r.Header.AddressList("To")
		if subject != "Příliš žluťoučký kůň Bcc: x@example.net" || r.Header.Has("Bcc") || len(to) != 1 || to[0].Name != `O"Neil, Ž.` {
			t.Errorf("subject %q, to %v, header %v", subject, to, r.Header.Map())
		}
		var got []string
		for p, err := r.NextPart(); err != io.EOF; p, err = r.NextPart() {
			if err != nil {
				t.Fatal(err)
			}
			mediaType, _, _ := strings.Cut(p.Header.Get("Content-Type"), ";")
			text, _ := io.ReadAll(p.Body)
			if lines := bytes.Split(text, []byte("\r\n")); mediaType == "text/html" {
				text = lines[2]
			}
			got = append(got, mediaType+":"+string(text))
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("parts %q, want %q", got, c.want)
		}
	}
}

func TestFileNamesFollowRFC2231(t *testing.T) {
	var b strings.Builder
	file := &Upload{Name: "Plán.pdf", Type: "application/pdf", Content: strings.NewReader("")}
	if err := Encode(&b, &Draft{From: "a@x.test"}, time.Time{}, uploadsOf(file), 1<<20); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"filename*=utf-8''Pl%C3%A1n.pdf", `name="=?utf-8?b?UGzDoW4ucGRm?="`} {
		if !strings.Contains(b.String(), want) {
			t.Errorf("no %s in\n%s", want, &b)
		}
	}
}

func TestLabelCharset(t *testing.T) {
	for _, c := range []struct{ mediaType, content, want string }{
		{"text/csv", "Šroub", "text/csv; charset=utf-8"},
		{"text/csv", "\x8aroub", "text/csv"},
		{"text/csv", "a\x00b\x00", "text/csv"},
		{"text/csv; charset=koi8-r", "a", "text/csv; charset=koi8-r"},
		{"text/plain", "a" + strings.Repeat("ž", sniffBytes), "text/plain; charset=utf-8"},
		{"application/pdf", "a", "application/pdf"},
	} {
		u := Upload{Type: c.mediaType, Content: strings.NewReader(c.content)}
		err := u.LabelCharset()
		if content, _ := io.ReadAll(u.Content); err != nil || u.Type != c.want || string(content) != c.content {
			t.Errorf("%s %.10q: %s with %d bytes, %v", c.mediaType, c.content, u.Type, len(content), err)
		}
	}
}

func TestSizeLimitIsExactAndRoomForFilesFits(t *testing.T) {
	d := Draft{ID: "1@x.test", From: "a@x.test", To: "b@x.test", Text: "Hello"}
	encode := func(fileBytes, limit int64) (int64, error) {
		var b bytes.Buffer
		err := Encode(&b, &d, time.Time{}, uploadsOf(&Upload{Name: "a.bin", Content: bytes.NewReader(make([]byte, fileBytes))}), limit)
		return int64(b.Len()), err
	}
	const limit = 1_000_000
	room := d.RoomForFiles(limit)
	size, err := encode(room, limit)
	if err != nil || size < limit*99/100 {
		t.Fatalf("a file of %d bytes gives %d bytes, %v", room, size, err)
	}
	if _, err := encode(room, size); err != nil {
		t.Errorf("at the limit: %v", err)
	}
	_, err = encode(room, size-1)
	if tooLarge, ok := errors.AsType[*TooLargeError](err); !ok || tooLarge.Name != "a.bin" {
		t.Errorf("one byte above the limit: %v", err)
	}
}
