package tunnel

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strconv"

	"github.com/coder/websocket"
)

// Target is another node's HTTPS port.
type Target struct {
	Addr netip.AddrPort
	// Host is the node's host name, or "". It is never resolved, but firewalls and proxies expect it in the request.
	Host string
}

// Probe returns nil if the target accepts tunnels.
func (t Target) Probe(ctx context.Context, dial DialFunc) error {
	ws, err := t.open(ctx, dial)
	if err == nil {
		ws.CloseNow()
	}
	return err
}

func (t Target) open(ctx context.Context, dial DialFunc) (*websocket.Conn, error) {
	// The connection is made here because http.Transport would continue a dial after ctx has ended.
	tcp, err := dial(ctx, "tcp", t.Addr.String())
	if err != nil {
		return nil, fmt.Errorf("open tunnel to %v: %w", t.Addr, err)
	}
	// QUIC authenticates and encrypts everything inside. The outer certificate cannot: a joining node does not know the
	// company's CA, and a firewall may substitute its own.
	conn := tls.Client(tcp, &tls.Config{ServerName: t.Host, InsecureSkipVerify: true, NextProtos: []string{"http/1.1"}})
	client := &http.Client{
		Transport: &http.Transport{MaxResponseHeaderBytes: 16 << 10, DisableCompression: true,
			DialTLSContext: func(context.Context, string, string) (net.Conn, error) { return conn, nil }},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	host := net.JoinHostPort(cmp.Or(t.Host, t.Addr.Addr().String()), strconv.Itoa(int(t.Addr.Port())))
	at := url.URL{Scheme: "https", Host: host, Path: path}
	var ws *websocket.Conn
	if err = conn.HandshakeContext(ctx); err == nil {
		ws, _, err = websocket.Dial(ctx, at.String(), &websocket.DialOptions{HTTPClient: client, Subprotocols: []string{protocol}})
	}
	if err != nil {
		tcp.Close()
		return nil, fmt.Errorf("open tunnel to %v: %w", t.Addr, err)
	}
	return ws, nil
}
