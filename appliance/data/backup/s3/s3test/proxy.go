package s3test

import (
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
)

// Line is a TCP proxy on loopback that counts downloads, and can drop connections as a bad line does.
type Line struct {
	Endpoint string
	// DropEveryBytes, if not 0, closes the connection that carries each such multiple of DownloadedBytes.
	DropEveryBytes         atomic.Int64
	DownloadedBytes, Drops atomic.Int64
}

// NewLine runs a proxy for an HTTP endpoint until the test ends.
func NewLine(tb testing.TB, endpoint string) *Line {
	tb.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { listener.Close() })
	l := &Line{Endpoint: "http://" + listener.Addr().String()}
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			go l.relay(client, strings.TrimPrefix(endpoint, "http://"))
		}
	}()
	return l
}

func (l *Line) relay(client net.Conn, address string) {
	defer client.Close()
	server, err := net.Dial("tcp", address)
	if err != nil {
		return
	}
	defer server.Close()
	go func() {
		io.Copy(server, client)
		server.Close()
	}()
	buffer := make([]byte, 32<<10)
	for err == nil {
		var n int
		if n, err = server.Read(buffer); err != nil {
			return
		}
		total := l.DownloadedBytes.Add(int64(n))
		if every := l.DropEveryBytes.Load(); every > 0 && total%every < int64(n) {
			l.Drops.Add(1)
			return
		}
		_, err = client.Write(buffer[:n])
	}
}
