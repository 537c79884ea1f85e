package outside

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"net"
	"net/smtp"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/certs/ca"
)

func listen(t *testing.T, cfg Config) *Internet {
	t.Helper()
	cfg.SMTPAddr = "127.0.0.1:0"
	cfg.DNSAddr = "127.0.0.1:0"
	in, err := Listen(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	return in
}

func TestRunReturnsIfItIsCanceledBeforeServing(t *testing.T) {
	in := listen(t, Config{MailDir: t.TempDir()})
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := in.Run(ctx, tls.Certificate{}); err != nil {
		t.Fatal(err)
	}
}

func TestMailToTheOutsideIsKeptAndNamesAreFound(t *testing.T) {
	cert, err := ca.SelfSigned("mail.example.net", time.Now(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	cfg := Config{Host: "mail.example.net", MailDir: filepath.Join(t.TempDir(), "mail"),
		Records: []string{
			"example.net. 60 IN MX 10 mail.example.net.", "mail.example.net. 60 IN A 127.0.0.1",
			"_posthouse._udp.company.test. 60 IN SRV 0 0 44337 hq.company.test."}}
	in := listen(t, cfg)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- in.Run(ctx, cert) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	r := &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "udp", in.udp.LocalAddr().String())
	}}
	mx, err := r.LookupMX(ctx, "example.net.")
	if err != nil || len(mx) != 1 || mx[0].Host != "mail.example.net." {
		t.Fatalf("MX %v, %v", mx, err)
	}
	if _, srv, err := r.LookupSRV(ctx, "posthouse", "udp", "company.test."); err != nil || srv[0].Port != 44337 {
		t.Errorf("SRV %v, %v", srv, err)
	}
	if _, err := r.LookupHost(ctx, "nobody.example.net."); err == nil || !err.(*net.DNSError).IsNotFound {
		t.Errorf("an unknown name gives %v", err)
	}
	if err := smtp.SendMail(in.mail.Addr().String(), nil, "a@company.test", []string{"b@example.net"},
		[]byte("Subject: x\r\n\r\nhello\r\n")); err == nil {
		t.Error("the test client should refuse the self-signed certificate")
	}
	c, err := smtp.Dial(in.mail.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if err := c.Mail("a@company.test"); err != nil {
		t.Fatal(err)
	}
	if err := c.Rcpt("refuse@example.net"); err == nil || !strings.HasPrefix(err.Error(), "550") {
		t.Errorf("refuse@ gives %v", err)
	}
	if err := c.Rcpt("b@example.net"); err != nil {
		t.Fatal(err)
	}
	w, err := c.Data()
	if err != nil {
		t.Fatal(err)
	}
	w.Write([]byte("Subject: x\r\n\r\nhello\r\n"))
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	got, _ := filepath.Glob(filepath.Join(cfg.MailDir, "*.eml"))
	if len(got) != 1 {
		t.Fatal(got)
	}
	if text, _ := os.ReadFile(got[0]); string(text) != "Subject: x\r\n\r\nhello\r\n" {
		t.Errorf("kept %q", text)
	}
}
