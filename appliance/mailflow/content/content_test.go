package content

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/mailstore/journal/journaltest"
	"posthouse/mesh"
)

func newMailbox(t testing.TB) access.Mail {
	j := journaltest.NewDisk(t).Open(t)
	boxes := mailstore.New(j, mailstore.Options{Quota: func(mesh.MailboxID) int64 { return 1 << 30 }})
	if err := j.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(boxes.Close)
	id := mesh.MailboxID{0: 1}
	if err := boxes.Create(t.Context(), id, 0); err != nil {
		t.Fatal(err)
	}
	mail, err := access.New(access.Deps{OpenMailbox: boxes.Mailbox, NewDraft: j.NewDraft, WaitForSpace: j.Admit}).Mailbox(id)
	if err != nil {
		t.Fatal(err)
	}
	return mail
}

// office serves a mailbox to a client, and counts the requests.
type office struct {
	handler  http.Handler
	requests int
}

func (o *office) RoundTrip(r *http.Request) (*http.Response, error) {
	o.requests++
	if r.Body == nil { // a server never sees that
		r = r.Clone(r.Context())
		r.Body = http.NoBody
	}
	w := httptest.NewRecorder()
	o.handler.ServeHTTP(w, r)
	return w.Result(), nil
}

func connect(mail access.Mail) (access.Mail, *office) {
	open := func(context.Context, mesh.MailboxID) (access.Mail, error) { return mail, nil }
	o := &office{handler: access.Handler(access.Path, open, nil, slog.New(slog.DiscardHandler))}
	return access.NewClient("brno", access.Path, mesh.MailboxID{0: 1}, o), o
}

func store(t *testing.T, mail access.Mail, parts ...string) *access.Message {
	raw := "Content-Type: multipart/related; boundary=b\r\n\r\n--b\r\n" + strings.Join(parts, "\r\n--b\r\n") + "\r\n--b--\r\n"
	id, err := mail.Add(t.Context(), "INBOX", access.NewMessage{Content: strings.NewReader(raw)})
	if err != nil {
		t.Fatal(err)
	}
	m, err := mail.Message(t.Context(), id)
	if err != nil {
		t.Fatal(err)
	}
	return m
}

func mustLoad(t *testing.T, mail access.Mail, m *access.Message) *Content {
	c, err := Load(t.Context(), mail, m)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

func readAll(p *Part) (string, error) {
	r, err := p.Open()
	if err != nil {
		return "", err
	}
	defer r.Close()
	b, err := io.ReadAll(r)
	return string(b), err
}

func TestLoadAtAnyOffice(t *testing.T) {
	local := newMailbox(t)
	remote, _ := connect(local)
	const want = `1 text/html; charset=utf-8 "<img src=cid:a><svg><img src=cid:b>" | 2 image/png "a" | 3 image/png "b"` +
		` 4 text/csv; charset=windows-1250; header=present "\x8aroub" 5 application/zip "begin 644 a" |`
	for name, mail := range map[string]access.Mail{"local": local, "remote": remote} {
		got := mustLoad(t, mail, store(t, mail,
			"Content-Type: text/html; charset=utf-8\r\n\r\n<img src=cid:a><svg><img src=cid:b>",
			"Content-Type: image/png\r\nContent-ID: <a>\r\n\r\na", "Content-Type: image/png\r\nContent-ID: <b>\r\n\r\nb",
			"Content-Type: text/csv; charset=windows-1250; header=present; name=a.csv\r\nContent-Transfer-Encoding: base64\r\n\r\ninJvdWI=",
			"Content-Type: application/zip\r\nContent-Transfer-Encoding: x-uuencode\r\n\r\nbegin 644 a"))
		var words []string
		for _, parts := range [][]*Part{got.Texts, got.Images, got.Attachments} {
			for _, p := range parts {
				data, err := readAll(p)
				if err != nil {
					t.Fatalf("%s: %v", name, err)
				}
				words = append(words, fmt.Sprintf("%s %s %q", p.ID, p.ContentType(), data))
			}
			words = append(words, "|")
		}
		if got := strings.Join(words, " "); got != want {
			t.Errorf("%s:\ngot  %s\nwant %s", name, got, want)
		}
	}
}

func TestReadingAllPartsTakesFewRequests(t *testing.T) {
	local := newMailbox(t)
	var parts []string
	body := func(i int) string { return fmt.Sprint(i, strings.Repeat(".", 2000)) }
	for i := range 900 {
		parts = append(parts, "Content-Type: application/zip\r\n\r\n"+body(i))
	}
	client, office := connect(local)
	c := mustLoad(t, client, store(t, client, parts...))
	for i, p := range c.Attachments {
		if got, err := readAll(p); got != body(i) || err != nil {
			t.Fatalf("part %s is %.20q, %v", p.ID, got, err)
		}
	}
	if len(c.Attachments) != len(parts) || office.requests > 2*maxSingleOpens {
		t.Errorf("%d requests for %d attachments", office.requests, len(c.Attachments))
	}
}

func TestTextIsReadCompletely(t *testing.T) {
	mail := newMailbox(t)
	want := strings.Repeat("A line of a long text.\r\n", 250_000) + "The end."
	got, isTruncated, err := mustLoad(t, mail, store(t, mail, "\r\n"+want)).Texts[0].ReadText(NoLimit)
	if got != want || isTruncated || err != nil {
		t.Errorf("read %d of %d bytes, truncated %v, %v", len(got), len(want), isTruncated, err)
	}
}

// interruptedMail ends the raw message early, as a lost connection can.
type interruptedMail struct{ access.Mail }

func (m interruptedMail) Open(ctx context.Context, id access.ID, number string) (io.ReadSeekCloser, error) {
	r, err := m.Mail.Open(ctx, id, number)
	if err != nil || number != "" {
		return r, err
	}
	return struct {
		io.Reader
		io.Seeker
		io.Closer
	}{io.LimitReader(r, 200), r, r}, nil
}

func TestInterruptedReadIsAnError(t *testing.T) {
	mail := interruptedMail{newMailbox(t)}
	c := mustLoad(t, mail, store(t, mail, "Content-Type: application/zip\r\nContent-Transfer-Encoding: x\r\n\r\n"+strings.Repeat("a", 500)))
	if got, err := readAll(c.Attachments[0]); !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("read %d bytes, %v", len(got), err)
	}
}

// BenchmarkList measures a page of 50 messages. A logo makes the first listing read the HTML.
func BenchmarkList(b *testing.B) {
	for name, field := range map[string]string{"attachment": "Content-Disposition: attachment", "logo": "Content-ID: <a>"} {
		mail := newMailbox(b)
		raw := "Content-Type: multipart/related; boundary=b\r\n\r\n--b\r\nContent-Type: text/html\r\n" +
			"Content-Transfer-Encoding: quoted-printable\r\n\r\n<img src=3Dcid:a>" +
			strings.Repeat("<p style=3D\"margin:0\">A paragraph of a long thread.</p>\r\n", 500) +
			"--b\r\nContent-Type: image/png\r\n" + field + "\r\n\r\na\r\n--b--\r\n"
		for range 50 {
			if _, err := mail.Add(b.Context(), "INBOX", access.NewMessage{Content: strings.NewReader(raw)}); err != nil {
				b.Fatal(err)
			}
		}
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				if _, err := mail.Search(b.Context(), "INBOX", access.Query{}, 0, 50); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

func TestLinesThatEndInCRAlone(t *testing.T) {
	const raw = "Subject: Old\rContent-Type: multipart/mixed; boundary=b\r\r--b\r\rOne\rTwo\r--b\r" +
		"Content-Type: application/pdf\rContent-Transfer-Encoding: base64\r\rJVBERg0K\r--b--\r"
	mail := newMailbox(t)
	id, err := mail.Add(t.Context(), "INBOX", access.NewMessage{Content: strings.NewReader(raw)})
	if err != nil {
		t.Fatal(err)
	}
	m, err := mail.Message(t.Context(), id)
	if err != nil {
		t.Fatal(err)
	}
	if text, _, err := FirstText(t.Context(), mail, m, 100); text != "One\nTwo" || err != nil {
		t.Errorf("the first text is %q, %v", text, err)
	}
	c := mustLoad(t, mail, m)
	if len(c.Texts) != 1 || len(c.Attachments) != 1 {
		t.Fatalf("%d texts and %d attachments, want one of each", len(c.Texts), len(c.Attachments))
	}
	for p, want := range map[*Part]string{c.Texts[0]: "One\nTwo", c.Attachments[0]: "%PDF\r\n", c.Original(): raw} {
		if got, err := readAll(p); got != want || err != nil {
			t.Errorf("part %s is %q, %v; want %q", p.ID, got, err, want)
		}
	}
}
