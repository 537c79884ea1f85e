package sendmail

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"posthouse/appliance/core/apitypes"
	"posthouse/mesh"
	"posthouse/transport"
)

// taken is a message that the node received.
type taken struct {
	from, to, text string
}

// serve runs a Server for hq.company.test, which hosts anna, and returns its socket.
func serve(t *testing.T, got *taken) string {
	t.Helper()
	socket := filepath.Join(t.TempDir(), "mail.sock")
	l, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	s := New(Deps{
		Host: func() string { return "hq.company.test" }, Domain: func() string { return "company.test" },
		MaxMessageBytes: func() int64 { return 1000 },
		Log:             slog.New(slog.DiscardHandler),
		OfficeMayUse:    func(string) bool { return true },
		AddressExists:   func(a mesh.Address) bool { return a.Local == "anna" },
		QueueMessage: func(_ context.Context, _ transport.MessageID, from mesh.Address, to []mesh.Address, body io.Reader) (string, error) {
			for _, a := range to {
				if a.Local == "nobody" {
					return "", transport.Faultf(550, "5.1.1", "No such user here")
				}
			}
			b, err := io.ReadAll(body)
			*got = taken{from.String(), fmt.Sprint(to), string(b)}
			return "1", err
		},
	})
	server := &http.Server{Handler: s, ConnContext: func(ctx context.Context, c net.Conn) context.Context {
		if ctx = ConnContext(ctx, c); ctx.Value(userKey{}) != userName(uint32(os.Geteuid())) {
			t.Errorf("the peer is %q instead of this process's user", ctx.Value(userKey{}))
		}
		return context.WithValue(ctx, userKey{}, "root")
	}}
	go server.Serve(l)
	t.Cleanup(func() { server.Close() })
	return socket
}

func TestProgramsSendMail(t *testing.T) {
	null, anna := "", "anna@company.test"
	root := `From: "root at hq.company.test" <postmaster@company.test>` + "\r\n"
	for _, c := range []struct {
		name  string
		m     Options
		in    string
		wants taken
	}{
		{"a bare line of text", Options{To: []string{anna}}, "disk is full: 97%\n",
			taken{"postmaster@company.test", "[anna@company.test]", root + "\r\ndisk is full: 97%\r\n"}},
		{"a text without its last line end", Options{To: []string{"petr@example.net"}}, "hi",
			taken{"postmaster@company.test", "[petr@example.net]", root + "\r\nhi\r\n"}},
		{"cron", Options{To: []string{"root"}, FullName: "CronDaemon"},
			"From: root (Cron Daemon)\nTo: root\nSubject: Cron <root@hq> date\n\nThursday\n",
			taken{"postmaster@company.test", "[postmaster@company.test]",
				"From: \"Cron Daemon\" <postmaster@company.test>\r\nTo: root\r\nSubject: Cron <root@hq> date\r\n\r\nThursday\r\n"}},
		{"recipients of the header", Options{UseHeaderRecipients: true},
			"From: Anna <anna@company.test>\nTo: Petr <petr@example.net>,\n anna\nBcc: root@localhost\n\nx\n",
			taken{"postmaster@company.test", "[petr@example.net anna@company.test postmaster@company.test]",
				"From: Anna <anna@company.test>\r\nTo: Petr <petr@example.net>,\r\n anna\r\nBcc: root@localhost\r\n\r\nx\r\n"}},
		{"a sender that is named", Options{To: []string{"a@example.net, b@example.net"}, From: &anna}, "Subject: x\r\n\r\ny\r\n",
			taken{anna, "[a@example.net b@example.net]", `From: "root at hq.company.test" <anna@company.test>` + "\r\nSubject: x\r\n\r\ny\r\n"}},
		{"the null sender", Options{To: []string{anna}, From: &null}, "x\n", taken{"", "[anna@company.test]", root + "\r\nx\r\n"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			var got taken
			if err := Send(t.Context(), serve(t, &got), c.m, strings.NewReader(c.in)); err != nil {
				t.Fatal(err)
			}
			if got.from == "@" {
				got.from = ""
			}
			if got != c.wants {
				t.Errorf("got  %q\nwant %q", got, c.wants)
			}
		})
	}
}

func TestRefusalsSayWhy(t *testing.T) {
	for _, c := range []struct{ name, to, in, says string }{
		{"an unknown person", "nobody@company.test", "x\n", "No such user"},
		{"no address", "a..b@company.test", "x\n", "is not a valid address"},
		{"nobody", ",", "x\n", "has no recipients"},
		{"a NUL", "anna", "x\x00y\n", "NUL"},
		{"too much", "anna", strings.Repeat("x", 1001), "exceeds the maximum message size"},
	} {
		t.Run(c.name, func(t *testing.T) {
			var got taken
			err := Send(t.Context(), serve(t, &got), Options{To: []string{c.to}}, strings.NewReader(c.in))
			var e *apitypes.Error
			if !errors.As(err, &e) || e.Kind != apitypes.NotFound || !strings.Contains(e.Text, c.says) {
				t.Errorf("%v, want a refusal that says %q", err, c.says)
			}
		})
	}
}

// FuzzText checks that whatever a program writes becomes lines that end with CRLF,
// behind a header that ends with an empty line.
func FuzzText(f *testing.F) {
	for _, s := range []string{"", "\n", "a: b\n\nc", "a\r\rb\r\n", "From x\na: b\n c\nd", " x\n", ":\n"} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, in []byte) {
		head, rest, err := split(newText(bytes.NewReader(in), 1<<20))
		if err != nil {
			return
		}
		body, err := io.ReadAll(rest)
		if err != nil {
			return
		}
		if !bytes.HasSuffix(head, []byte("\r\n")) || len(head) > 2 && !bytes.HasSuffix(head, []byte("\r\n\r\n")) {
			t.Errorf("header %q", head)
		}
		all := string(head) + string(body)
		if bare := strings.ReplaceAll(all, "\r\n", ""); strings.ContainsAny(bare, "\r\n\x00") || !strings.HasSuffix(all, "\r\n") {
			t.Errorf("text %q", all)
		}
	})
}
