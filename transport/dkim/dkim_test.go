package dkim

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/emersion/go-msgauth/dkim"

	"posthouse/transport"
	"posthouse/transport/conversion"
)

type memBody string

func (b memBody) Size() int64 { return int64(len(b)) }
func (b memBody) Open() (transport.BodyReader, error) {
	return struct {
		*bytes.Reader
		io.Closer
	}{bytes.NewReader([]byte(b)), io.NopCloser(nil)}, nil
}

// testKeys returns keys that have been serialized and parsed, as in the domain state.
var testKeys = sync.OnceValues(func() (*Keys, error) {
	k, err := NewKeys(rand.Reader, "ph1")
	if err != nil {
		return nil, err
	}
	text, err := k.Text()
	if err != nil {
		return nil, err
	}
	return ParseKeys("ph1", text)
})

func signer(t *testing.T) *Signer {
	t.Helper()
	if _, err := testKeys(); err != nil {
		t.Fatal(err)
	}
	return &Signer{Ours: func(d string) bool { return d == "company.com" || d == "xn--mller-kva.com" }, Keys: testKeys, Now: time.Now}
}

func sign(s *Signer, env *transport.Envelope, body transport.Body) ([]byte, error) {
	p, err := s.Prepare(context.Background(), env, body)
	if err != nil {
		return nil, err
	}
	return p.Sign(nil)
}

// verify returns the domains of the valid signatures.
func verify(t *testing.T, text string) (domains []string) {
	t.Helper()
	k, _ := testKeys()
	records, err := k.Records()
	if err != nil {
		t.Fatal(err)
	}
	vs, err := dkim.VerifyWithOptions(strings.NewReader(text),
		&dkim.VerifyOptions{MaxVerifications: 5, LookupTXT: func(name string) ([]string, error) {
			for _, r := range records {
				if strings.HasPrefix(name, r.Selector+"._domainkey.") {
					return []string{r.Text}, nil
				}
			}
			return nil, nil
		}})
	if err != nil {
		t.Fatal(err)
	}
	for _, v := range vs {
		if v.Err == nil {
			domains = append(domains, v.Domain)
		}
	}
	return domains
}

func TestOurMailIsSignedWithBothKeys(t *testing.T) {
	for name, text := range map[string]string{
		"a usual message": "From: Anna <anna@company.com>\r\nSubject: hello\r\n there\r\nTo: joe@example.net\r\n\r\nHi,\r\n\r\n.dots " +
			"\t and spaces \r\n\r\n\r\n",
		"no end of the last line":  "From: anna@company.com\r\n\r\nhello",
		"no text":                  "From: anna@company.com\r\n\r\n",
		"no empty line":            "From: anna@company.com\r\nSubject: x\r\n",
		"no end of the header":     "From: anna@company.com\r\nSubject: x",
		"8-bit":                    "From: Žofie <anna@company.com>\r\n\r\nPříliš\r\n",
		"another name of the mesh": "From: anna@Müller.com\r\n\r\nhello\r\n",
	} {
		t.Run(name, func(t *testing.T) {
			top, err := sign(signer(t), &transport.Envelope{Origin: transport.OriginSubmission}, memBody(text))
			if err != nil {
				t.Fatal(err)
			}
			sent := string(top) + text
			if !strings.HasSuffix(sent, "\r\n") {
				sent += "\r\n" // as smtpout does
			}
			if !strings.Contains(sent, "\r\n\r\n") {
				sent += "\r\n" // go-msgauth requires the empty line; other verifiers do not
			}
			if got := verify(t, sent); len(got) != 2 {
				t.Errorf("%d signatures hold:\n%s", len(got), sent)
			}
			for _, l := range strings.Split(string(top), "\r\n") {
				if len(l) > 200 {
					t.Errorf("a line of %d bytes: %s", len(l), l)
				}
			}
			if got := verify(t, "From: ceo@company.com\r\n"+sent); len(got) != 0 {
				t.Errorf("a second From was added, and %d signatures hold", len(got))
			}
		})
	}
}

func TestForeignMailIsNotSigned(t *testing.T) {
	const ours = "From: anna@company.com\r\n\r\nhello\r\n"
	for _, c := range []struct {
		name   string
		origin transport.Origin
		text   string
	}{
		{"forwarded from outside, with a From of ours", transport.OriginOutside, ours},
		{"a From of others", transport.OriginSubmission, "From: joe@example.net\r\n\r\nhello\r\n"},
		{"ours and others", transport.OriginSubmission, "From: anna@company.com, joe@example.net\r\n\r\nhello\r\n"},
		{"two From fields", transport.OriginSubmission, "From: anna@company.com\r\n" + ours},
		{"no From", transport.OriginSubmission, "Subject: x\r\n\r\nhello\r\n"},
	} {
		if top, err := sign(signer(t), &transport.Envelope{Origin: c.origin}, memBody(c.text)); err != nil || len(top) > 0 {
			t.Errorf("%s: %v\n%s", c.name, err, top)
		}
	}
}

func BenchmarkSign(b *testing.B) {
	if _, err := testKeys(); err != nil {
		b.Fatal(err)
	}
	s := &Signer{Ours: func(string) bool { return true }, Keys: testKeys, Now: time.Now}
	for _, size := range []int{4 << 10, 4 << 20} {
		text := memBody("From: anna@company.com\r\nSubject: x\r\n\r\n" + strings.Repeat(strings.Repeat("x", 70)+"\r\n", size/72))
		b.Run(fmt.Sprintf("%d KiB", size>>10), func(b *testing.B) {
			b.SetBytes(int64(len(text)))
			b.ReportAllocs()
			for b.Loop() {
				if _, err := sign(s, &transport.Envelope{Origin: transport.OriginSubmission}, text); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

// smtpout converts a message before it requests the signatures.
func TestConvertedMessageHasValidSignatures(t *testing.T) {
	text := "From: anna@company.com\r\nTo: x@example.net\r\nMIME-Version: 1.0\r\nContent-Type: multipart/mixed; boundary=b\r\n\r\n" +
		"--b\r\nContent-Type: text/html\r\n\r\n" +
		strings.Repeat("žluťoučký kůň ", 5000) + "\r\n--b--\r\n"
	body, err := conversion.Convert(memBody(text), true)
	if err != nil {
		t.Fatal(err)
	}
	top, err := sign(signer(t), &transport.Envelope{Origin: transport.OriginSubmission}, body)
	if err != nil {
		t.Fatal(err)
	}
	r, err := body.Open()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	sent, err := io.ReadAll(r)
	if got := verify(t, string(top)+string(sent)); err != nil || len(got) != 2 {
		t.Errorf("signatures that hold: %q %v", got, err)
	}
}

func TestADomainWithItsOwnKeys(t *testing.T) {
	s := signer(t)
	s.Keys = func() (*Keys, error) { return nil, nil }
	s.DomainKeys = func(domain string) (*Keys, error) {
		if domain != "company.com" {
			return nil, nil
		}
		return testKeys()
	}
	for from, want := range map[string]int{"anna@company.com": 2, "anna@xn--mller-kva.com": 0} {
		text := "From: " + from + "\r\n\r\nHello\r\n"
		signatures, err := sign(s, &transport.Envelope{Origin: transport.OriginSubmission}, memBody(text))
		if got := verify(t, string(signatures)+text); err != nil || len(got) != want {
			t.Errorf("%s: signed by %v, error %v", from, got, err)
		}
	}
}
