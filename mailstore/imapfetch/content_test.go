package imapfetch

import (
	"bytes"
	"strings"
	"testing"
	"unicode/utf8"

	"posthouse/mailstore/mime"
)

// FuzzContent checks what is read from a message: delivered mail is never anything else, and reports stay short.
func FuzzContent(f *testing.F) {
	f.Add([]byte("Content-Type: multipart/mixed; boundary=x\r\n\r\n--x\r\nContent-Type: text/vcard\r\n\r\nX-DL:TRUE\r\n--x--"))
	f.Add([]byte("Content-Type: text/calendar; charset=utf-16\r\nContent-Transfer-Encoding: base64\r\n\r\nQQ"))
	f.Add([]byte("From: Microsoft Exchange\r\nSubject: IMAP4: 1\r\n\r\nSubject: \"a\x01\"\r\nFrom: b\r\nSent date: c"))
	f.Fuzz(func(t *testing.T, message []byte) {
		var d Deps
		if delivered := append([]byte("Received: by mx\r\n"), message...); d.contentOf(delivered, true) != contentMail {
			t.Error("delivered mail is not mail")
		}
		for _, wanted := range []content{contentEvents, contentContacts} {
			if o := d.decodeItem(message, wanted); (o.Problem == "") == (len(o.Data) == 0) || !utf8.ValidString(o.Problem) {
				t.Errorf("%+v", o)
			}
		}
		s, _ := mime.Parse(bytes.NewReader(message), int64(len(message)))
		if n := readNotice(s, bytes.NewReader(message)); n != nil {
			if text := n.subject + n.from + n.sent; len(text) > 3000 || strings.ContainsAny(text, "\x01\r\n") {
				t.Errorf("%q", text)
			}
		}
	})
}
