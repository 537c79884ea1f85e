package api

import (
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/mesh"
	"posthouse/mesh/panics"
)

// Nodes ask each other for operations as the command line asks its node: by HTTP,
// over a stream between the two, which proves who they are. Who acts stands before
// the request and not in a header of it, since the port for browsers reads headers
// too. A stream begins with the length of the actor's name (1 byte) and the name.

// maxActor bounds an actor's name, in bytes.
const maxActor = 255

// maxDrainedBytes is the size up to which a request is read even if its handler refuses it early.
const maxDrainedBytes = 256 << 10

// NewStreamClient returns a client for the API of another node, which is identified by name. The
// client calls dial to open a stream (a connection to that node) for each request. actor is the name
// of the caller on whose behalf the requests are made.
func NewStreamClient(name, actor string, dial func(context.Context) (net.Conn, error)) *Client {
	c := NewClient("at "+name, NewStreamTransport(actor, dial))
	c.isPeer = true
	return c
}

// NewStreamTransport returns a transport that sends HTTP requests to another node on behalf of
// actor, opening a separate stream for each request. Pass "" as actor if the requests already
// identify the caller.
func NewStreamTransport(actor string, dial func(context.Context) (net.Conn, error)) *http.Transport {
	actor = actor[:min(len(actor), maxActor)]
	return &http.Transport{
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			c, err := dial(ctx)
			if err != nil {
				return nil, err
			}
			if _, err := c.Write(append([]byte{byte(len(actor))}, actor...)); err != nil {
				c.Close()
				return nil, err
			}
			return c, nil
		},
		DisableKeepAlives: true, DisableCompression: true,
	}
}

// ClientHeader carries the original client's IP address. It is read only in requests from other nodes.
const ClientHeader = "X-Posthouse-Client"

// ForwardClient passes the client address in the request's context to another node, for its audit log.
func ForwardClient(r *http.Request) {
	if address := apitypes.ClientFromContext(r.Context()); address != "" {
		r.Header.Set(ClientHeader, address)
	}
}

type peerKey struct{}

// WithPeer returns a copy of ctx that records which node sent the request; see PeerFromContext.
func WithPeer(ctx context.Context, peer mesh.NodeID) context.Context {
	return context.WithValue(ctx, peerKey{}, peer)
}

// PeerFromContext returns the authenticated ID of the node that sent a request to a StreamServer.
// It returns 0 for any other request.
func PeerFromContext(ctx context.Context) mesh.NodeID {
	peer, _ := ctx.Value(peerKey{}).(mesh.NodeID)
	return peer
}

// StreamServer serves operations to other nodes. Each request arrives on a stream, which is one of
// the connections multiplexed over the link between two nodes.
type StreamServer struct{ conns chan net.Conn }

// NewStreamServer returns a server for API calls from other nodes. Call Run to start it.
func NewStreamServer() *StreamServer { return &StreamServer{make(chan net.Conn)} }

// Run serves requests with handler until ctx is done. Each request's context carries the actor.
func (s *StreamServer) Run(ctx context.Context, handler http.Handler, log *slog.Logger) error {
	withClient := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		address, _ := netip.ParseAddr(r.Header.Get(ClientHeader))
		handler.ServeHTTP(w, r.WithContext(apitypes.WithClient(r.Context(), address)))
		// If the stream closed while the caller was still writing, the caller would get that error instead of the response.
		if r.ContentLength > 0 && r.ContentLength <= maxDrainedBytes {
			_, _ = io.Copy(io.Discard, r.Body) // the response is sent in any case
		}
	})
	server := &http.Server{Handler: panics.Handler(log, withClient), ReadHeaderTimeout: 10 * time.Second, MaxHeaderBytes: 16 << 10,
		ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelDebug),
		ConnContext: func(ctx context.Context, c net.Conn) context.Context {
			if link, ok := c.(*stream).Conn.(interface{ Peer() mesh.NodeID }); ok {
				ctx = WithPeer(ctx, link.Peer())
			}
			return apitypes.WithActor(ctx, c.(*stream).actor)
		}}
	stop := context.AfterFunc(ctx, func() { server.Close() })
	defer stop()
	if err := server.Serve(&streamListener{ctx, s.conns}); ctx.Err() == nil {
		return err
	}
	return nil
}

// Serve handles the API requests that another node sends on the stream c, and then closes c. The
// stream begins with the caller's name, which resolveActor converts to an Actor. If resolveActor
// returns the zero Actor, the caller has no permissions.
func (s *StreamServer) Serve(ctx context.Context, c net.Conn, resolveActor func(name string) apitypes.Actor) error {
	var n [1]byte
	if _, err := io.ReadFull(c, n[:]); err != nil {
		c.Close()
		return err
	}
	name := make([]byte, n[0])
	if _, err := io.ReadFull(c, name); err != nil {
		c.Close()
		return err
	}
	x := &stream{Conn: c, actor: resolveActor(string(name)), ended: make(chan struct{})}
	select {
	case s.conns <- x:
	case <-ctx.Done():
		return c.Close()
	}
	select {
	case <-x.ended:
	case <-ctx.Done():
		x.Close()
	}
	return nil
}

// stream is a connection of the HTTP server that signals when it is closed.
type stream struct {
	net.Conn
	actor apitypes.Actor
	once  sync.Once
	ended chan struct{}
}

// Close implements net.Conn: it closes the connection and lets StreamServer.Serve return.
func (x *stream) Close() error {
	x.once.Do(func() { close(x.ended) })
	return x.Conn.Close()
}

// streamListener hands the streams of Serve to the HTTP server.
type streamListener struct {
	ctx   context.Context
	conns <-chan net.Conn
}

// Accept implements net.Listener: it returns the next stream that was passed to StreamServer.Serve.
func (l *streamListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.ctx.Done():
		return nil, context.Cause(l.ctx)
	}
}

// Close implements net.Listener. It does nothing, because the listener ends with its context.
func (*streamListener) Close() error { return nil }

// Addr implements net.Listener: it returns a placeholder address.
func (*streamListener) Addr() net.Addr { return &net.UnixAddr{Name: "node", Net: "unix"} }
