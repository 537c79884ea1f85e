package dnscheck

import (
	"context"
	"crypto/tls"
	"net"
	"net/textproto"
	"strings"
	"testing"

	"posthouse/simtest/bufpipe"
	"posthouse/simtest/testcert"
)

func TestCertificateCheckGreetsAsADeliveryDoes(t *testing.T) {
	o, c := newChecker(t)
	config, _ := testcert.For("mx.company.test")
	client, server := bufpipe.New(&net.TCPAddr{}, &net.TCPAddr{})
	o.Env.Resolver = fixedResolver{at: "192.0.2.1"}
	o.Env.Dial = func(context.Context, string, string) (net.Conn, error) { return client, nil }

	greeting := make(chan string)
	go func() {
		text := textproto.NewConn(server)
		text.PrintfLine("220 hello")
		line, _ := text.ReadLine()
		text.PrintfLine("250-hello\r\n250 STARTTLS")
		text.ReadLine()
		text.PrintfLine("220 go ahead")
		tls.Server(server, config).Handshake()
		greeting <- line
	}()

	err := c.verifyCertificate(t.Context(), "mx.company.test")
	client.Close()
	if got := <-greeting; got != "EHLO "+c.h.Config.Host {
		t.Errorf("greeted with %q", got)
	}
	if err == nil || !strings.Contains(err.Error(), "x509: ") {
		t.Errorf("an untrusted certificate gives %v", err)
	}
}
