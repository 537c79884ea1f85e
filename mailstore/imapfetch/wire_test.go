package imapfetch

import (
	"bytes"
	"io"
	"net"
	"strings"
	"testing"
	"time"
)

// canned is a connection with prerecorded responses.
type canned struct{ io.Reader }

func (canned) Write(p []byte) (int, error)      { return len(p), nil }
func (canned) Close() error                     { return nil }
func (canned) LocalAddr() net.Addr              { return nil }
func (canned) RemoteAddr() net.Addr             { return nil }
func (canned) SetDeadline(time.Time) error      { return nil }
func (canned) SetReadDeadline(time.Time) error  { return nil }
func (canned) SetWriteDeadline(time.Time) error { return nil }

// FuzzWire parses arbitrary input as the responses to a series of commands. Each message must have its announced size
// and content.
func FuzzWire(f *testing.F) {
	f.Add([]byte("* OK [CAPABILITY IMAP4rev1] hi\r\n* LIST (\\All) \"/\" \"a\\\"b\" (\"X\" (1))\r\n* LIST () \"\\\" &AOQ-&x\r\nT1 OK\r\n"))
	f.Add([]byte("* OK\r\n* 1 FETCH (UID 1 FLAGS (a (b) \"c d\") RFC822.SIZE 3 " +
		"INTERNALDATE \"1-Jan-20 0:0 CET\" BODY[] {3}\r\nabc)\r\nT1 OK\r\n"))
	f.Add([]byte("* OK\r\n* 1 FETCH (BODY[]{3+}\r\nabc MODSEQ (4) UID 1)\r\nT1 OK\r\n* 1 FETCH (BODY[] ~{99999999999}\r\nabc"))
	f.Add([]byte("* BYE\r\n"))
	f.Fuzz(func(t *testing.T, said []byte) {
		w := newWire(canned{bytes.NewReader(said)})
		if _, err := w.greeting(); err != nil {
			return
		}
		for !w.dead {
			w.do(func(a *answer) error {
				switch a.kind {
				case "LIST":
					a.list()
					_, raw := a.folder()
					if name := nameHere(decodeName(raw), "", "/"); strings.ContainsFunc(name, func(r rune) bool { return r < ' ' }) {
						t.Errorf("%q is no name of a folder", name)
					}
				case "FETCH":
					a.message(func(size int64, r io.Reader) error {
						text, err := io.ReadAll(r)
						if err == nil && int64(len(text)) != size {
							t.Errorf("%d bytes instead of %d", len(text), size)
						}
						if a.literal && !bytes.Contains(said, text) {
							t.Errorf("%q is nothing that the server sent", text)
						}
						return err
					})
				}
				return nil
			}, "NOOP")
		}
	})
}
