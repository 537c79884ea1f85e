package main

import (
	"bytes"
	"io"
	"mime"
	"mime/multipart"
	"net/mail"
	"strings"
	"testing"
)

// Figures from different runs are comparable only as long as the messages stay the same.
func TestMessagesNeverChange(t *testing.T) {
	for _, tc := range []struct {
		count, sizeBytes int
		want             string
	}{
		{600, 4 * kib, "c4e276b7d07e2e02562fc6e28a33a628"},
		{3, 100 * kib, "2140f86da291b5d63e556864e07c29b4"},
	} {
		g := newGenerator(1)
		var all []byte
		for i := range tc.count {
			all = append(all, g.folderMessage(i, userAddress(0, mailDomain), tc.sizeBytes)...)
		}
		if got := digest(all); got != tc.want {
			t.Errorf("%d messages of %d bytes have the digest %s, want %s", tc.count, tc.sizeBytes, got, tc.want)
		}
	}
}

func TestProseNeverChanges(t *testing.T) {
	const want = "c01fa813de68e328336aa811a2b41eef"
	text := strings.Join(newProse(1).paragraphs, "\n")
	if got := digest([]byte(text)); got != want {
		t.Errorf("the backlog's text has the digest %s, want %s", got, want)
	}
}

func TestMessagesAreDistinctAndWellFormed(t *testing.T) {
	g, bodies := newGenerator(7), map[string]bool{}
	for _, size := range []int{shortMessageBytes, 4 * kib, 100 * kib} {
		for range 20 {
			message := g.message(messageSpec{from: envelopeSender, to: envelopeSender, tag: "t-1", sizeBytes: size})
			parsed, err := mail.ReadMessage(bytes.NewReader(message))
			if err != nil {
				t.Fatal(err)
			}
			hash := parsed.Header.Get("X-Bench-Hash")
			if bodies[hash] {
				t.Errorf("two messages of %d bytes have the same body", size)
			}
			bodies[hash] = true
			if len(message) > size || len(message) < size-400 {
				t.Errorf("a message has %d bytes, want a little less than %d", len(message), size)
			}
			if bytes.Contains(message, []byte("\n.")) || bytes.Count(message, []byte("\n")) != bytes.Count(message, []byte("\r\n")) {
				t.Errorf("a message of %d bytes cannot be sent over SMTP as it is", size)
			}
			if tagOf(message) != "t-1" || !isIntact(message) {
				t.Errorf("tag %q, intact %t, want t-1 and true", tagOf(message), isIntact(message))
			}
			if isIntact(message[:len(message)-1]) {
				t.Error("a shortened message counts as intact")
			}
		}
	}
}

// Deflate reduces prose with an HTML alternative to about a quarter. Text that compresses better would flatter Posthouse.
func TestProseIsDistinctAndNotTooCompressible(t *testing.T) {
	if s := measureProse(); min(s.Deflate, s.Zstd) < 0.25 || s.Bytes < 7e6 || s.Bytes > 8e6 {
		t.Errorf("got %+v, want 7 to 8 MB and ratios of at least 0.25", *s)
	}
	p, texts := newProse(1), map[string]bool{}
	for range backlogMessages {
		message := p.message(messageSpec{from: envelopeSender, to: otherSender, tag: "t-1", sizeBytes: proseBytes})
		parsed, err := mail.ReadMessage(bytes.NewReader(message))
		if err != nil {
			t.Fatal(err)
		}
		_, parameters, _ := mime.ParseMediaType(parsed.Header.Get("Content-Type"))
		part, err := multipart.NewReader(parsed.Body, parameters["boundary"]).NextPart()
		if err != nil {
			t.Fatal(err)
		}
		text, err := io.ReadAll(part)
		if err != nil || texts[string(text)] || !isIntact(message) {
			t.Fatalf("error %v, seen before %t, intact %t", err, texts[string(text)], isIntact(message))
		}
		texts[string(text)] = true
	}
}
