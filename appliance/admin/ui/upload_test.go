package ui

import (
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/users/portal"
	"posthouse/mesh"
	"posthouse/simtest/bufpipe"
)

// pacedReader yields pieces of size bytes, each after a pause. It then ends, or stalls until stall is closed.
type pacedReader struct {
	pieces, size int
	pause        time.Duration
	stall        <-chan struct{}
	left         int // bytes of the current piece
}

func (r *pacedReader) Read(p []byte) (int, error) {
	if r.left == 0 {
		if r.pieces == 0 {
			if r.stall != nil {
				<-r.stall
			}
			return 0, io.EOF
		}
		time.Sleep(r.pause)
		r.pieces, r.left = r.pieces-1, r.size
	}
	n := min(len(p), r.left)
	r.left -= n
	return n, nil
}

// countBody responds with the size of the request body. Like the real handlers, it writes nothing once
// the request is canceled.
func countBody(w http.ResponseWriter, r *http.Request) {
	busy, _ := time.ParseDuration(r.URL.Query().Get("busy"))
	time.Sleep(busy)
	first, _ := io.CopyN(io.Discard, r.Body, 1)
	time.Sleep(busy)
	rest, err := io.CopyBuffer(struct{ io.Writer }{io.Discard}, r.Body, make([]byte, 1<<20))
	time.Sleep(busy)
	switch {
	case r.Context().Err() != nil:
	case err != nil:
		http.Error(w, err.Error(), http.StatusInternalServerError)
	default:
		io.WriteString(w, strconv.FormatInt(first+rest, 10))
	}
}

// serveInMemory runs a server on an in-memory network and returns a transport that reaches it.
func serveInMemory(t *testing.T, server *http.Server, http2 bool) *http.Transport {
	l := bufpipe.Listen(&net.TCPAddr{IP: net.IPv4(192, 0, 2, 1), Port: 443})
	server.Protocols = new(http.Protocols)
	server.Protocols.SetHTTP1(!http2)
	server.Protocols.SetUnencryptedHTTP2(http2)
	transport := &http.Transport{Protocols: server.Protocols, DialContext: func(context.Context, string, string) (net.Conn, error) {
		return l.Dial(&net.TCPAddr{IP: net.IPv4(10, 0, 0, 7), Port: 1})
	}}
	go server.Serve(l)
	t.Cleanup(func() {
		transport.CloseIdleConnections()
		server.Close()
	})
	return transport
}

func TestUploadDeadline(t *testing.T) {
	for _, c := range []struct {
		name   string
		body   pacedReader
		stalls bool
		query  string
		want   int
	}{
		{name: "slow line", body: pacedReader{pieces: 100, size: 8 << 10, pause: 2 * time.Second}, want: http.StatusOK},
		{name: "bursts", body: pacedReader{pieces: 5, size: 64 << 10, pause: 25 * time.Second}, want: http.StatusOK},
		{name: "busy server", body: pacedReader{pieces: 2, size: 64 << 10, pause: time.Second}, query: "?busy=1m", want: http.StatusOK},
		{name: "trickle", body: pacedReader{pieces: 100, size: 100, pause: 700 * time.Millisecond}, want: http.StatusRequestTimeout},
		{name: "pause after a fast start", body: pacedReader{pieces: 1, size: 512 << 10}, stalls: true, want: http.StatusRequestTimeout},
	} {
		for _, route := range []string{"/local", "/proxied"} {
			for protocol, http2 := range map[string]bool{"http1": false, "http2": true} {
				t.Run(c.name+route+"/"+protocol, func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) {
						home := serveInMemory(t, &http.Server{Handler: http.HandlerFunc(countBody)}, false)
						front := portal.New(portal.Deps{Gate: openGate{},
							Self: func() mesh.NodeID { return 1 }, HomeOffice: func(string) mesh.NodeID { return 9 },
							Transport: func(mesh.NodeID) http.RoundTripper { return home }, NodeName: func(mesh.NodeID) string { return "plzen" },
							Log: slog.New(slog.DiscardHandler)})
						s := &Server{d: Deps{PublicRoutes: map[string]http.Handler{"/local": http.HandlerFunc(countBody),
							"/proxied": front.RequireSession(nil)}}}
						client := http.Client{Transport: serveInMemory(t, &http.Server{Handler: s.PublicHandler()}, http2)}
						body := c.body
						if c.stalls {
							ctx, cancel := context.WithTimeout(t.Context(), 2*bodyTimeout)
							defer cancel()
							body.stall = ctx.Done()
						}
						r, err := http.NewRequest(http.MethodPut, "http://office"+route+c.query, &body)
						if err != nil {
							t.Fatal(err)
						}
						r.SetBasicAuth("david", "password")
						resp, err := client.Do(r)
						if err != nil {
							t.Fatal(err)
						}
						text, _ := io.ReadAll(resp.Body)
						resp.Body.Close()
						want := strconv.Itoa(c.body.pieces * c.body.size)
						if c.want != http.StatusOK {
							want = "30 seconds"
						}
						if resp.StatusCode != c.want || !strings.Contains(string(text), want) {
							t.Errorf("got %s %q, want %d %q", resp.Status, text, c.want, want)
						}
						time.Sleep(time.Hour) // virtual time: lets the sender and the handlers finish
					})
				})
			}
		}
	}
}

func TestCanceledUploadIsNotOK(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stopping, stop := context.WithCancel(t.Context())
		stop()
		s := &Server{d: Deps{PublicRoutes: map[string]http.Handler{"/local": http.HandlerFunc(countBody)}}}
		server := &http.Server{Handler: s.PublicHandler(), BaseContext: func(net.Listener) context.Context { return stopping }}
		client := http.Client{Transport: serveInMemory(t, server, false)}
		resp, err := client.Post("http://office/local", "text/plain", strings.NewReader("text"))
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		if resp.StatusCode != http.StatusServiceUnavailable {
			t.Errorf("got %s, want 503", resp.Status)
		}
	})
}

// A read of a chunked body returns only when the buffer is full or the chunk ends, however steadily bytes arrive.
func TestSlowUploadInOneChunk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &Server{d: Deps{PublicRoutes: map[string]http.Handler{"/local": http.HandlerFunc(countBody)}}}
		conn, err := serveInMemory(t, &http.Server{Handler: s.PublicHandler()}, false).DialContext(t.Context(), "", "")
		if err != nil {
			t.Fatal(err)
		}
		io.WriteString(conn, "PUT /local HTTP/1.1\r\nHost: x\r\nConnection: close\r\nTransfer-Encoding: chunked\r\n\r\n40000\r\n")
		io.Copy(conn, &pacedReader{pieces: 64, size: 4 << 10, pause: time.Second})
		io.WriteString(conn, "\r\n0\r\n\r\n")
		if got, _ := closedAfter(conn); !strings.HasSuffix(got, "262144") {
			t.Errorf("got %q", got)
		}
	})
}

func TestIncompleteBodyIsNotOK(t *testing.T) {
	for name, c := range map[string]struct{ request, want string }{
		"malformed chunk": {"POST /login HTTP/1.1\r\nHost: x\r\nContent-Type: application/x-www-form-urlencoded\r\n" +
			"Transfer-Encoding: chunked\r\n\r\nzz\r\n", "HTTP/1.1 400"},
		"stalled form": {slowForm, "HTTP/1.1 408"},
		"unread body":  {"GET /static/none HTTP/1.1\r\nHost: x\r\nContent-Length: 100\r\n\r\nna", "HTTP/1.1 404"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, _ := serveDoor(t)
				conn := l.dial("127.0.0.1:1")
				io.WriteString(conn, c.request)
				if got, _ := closedAfter(conn); !strings.HasPrefix(got, c.want) {
					t.Errorf("got %.40q, want %s", got, c.want)
				}
			})
		})
	}
}

func TestUploadStatusFollowsAnInterimResponse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := guardUploads(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(http.StatusContinue)
			w.WriteHeader(http.StatusPreconditionFailed)
		}))
		client := http.Client{Transport: serveInMemory(t, &http.Server{Handler: h}, false)}
		resp, err := client.Post("http://office/", "text/plain", strings.NewReader("text"))
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		if resp.StatusCode != http.StatusPreconditionFailed {
			t.Errorf("got %s, want 412", resp.Status)
		}
	})
}
