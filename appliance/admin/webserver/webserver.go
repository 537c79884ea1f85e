// Package webserver opens a node's control socket and its HTTPS and HTTP ports, and saves the administrators' sessions
// across restarts. Package admin/ui provides the handlers. The node starts it first, so that it can report a failed start.
package webserver

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"path/filepath"
	"time"

	"posthouse/appliance/core/config"
	"posthouse/appliance/core/lifecycle"
	"posthouse/appliance/core/part"
	"posthouse/mesh/panics"
)

// Console provides the handlers, the connection limits and the sessions. ui.Server implements it and documents the methods.
type Console interface {
	ControlHandler() http.Handler
	PublicHandler() http.Handler
	LimitListener(net.Listener) net.Listener
	ConnContext(context.Context, net.Conn) context.Context
	ConnState(net.Conn, http.ConnState)
	Changed() <-chan struct{}
	MarshalSessions() ([]byte, error)
	RestoreSessions([]byte) error
}

// Certificates secures the HTTPS port, and owns the HTTP port for ACME challenges.
type Certificates interface {
	TLSConfig(protocols ...string) *tls.Config
	// ListenHTTP returns nil if the HTTP port is not available.
	ListenHTTP(context.Context) net.Listener
	PlainHTTP() http.Handler
}

// Deps holds the dependencies of Start.
type Deps struct {
	Console      Console
	Certificates Certificates
	// Wrap adds the checks that precede every request to the HTTPS port.
	Wrap func(http.Handler) http.Handler
}

// Start opens the listeners and serves them until g is stopped.
func Start(h part.Host, g *lifecycle.Group, d Deps) error {
	keepSessions(h, g, d.Console)
	serve := func(l net.Listener, handler http.Handler) {
		s := &http.Server{Handler: panics.Handler(h.Log, handler), ReadHeaderTimeout: 10 * time.Second, IdleTimeout: 2 * time.Minute,
			MaxHeaderBytes: 64 << 10, ErrorLog: slog.NewLogLogger(h.Log.Handler(), slog.LevelDebug),
			BaseContext: func(net.Listener) context.Context { return g.Context }, ConnContext: d.Console.ConnContext, ConnState: d.Console.ConnState}
		g.Go("web server", func(ctx context.Context) error {
			defer context.AfterFunc(ctx, func() { s.Close() })()
			if err := s.Serve(l); !errors.Is(err, http.ErrServerClosed) {
				return err
			}
			return nil
		})
	}
	control, err := h.Env.Listen(g.Context, "unix", h.Config.ControlSocket)
	if err != nil {
		return fmt.Errorf("open the control socket: %w", err)
	}
	serve(control, d.Console.ControlHandler())
	if h.Config.Listen.HTTPS == config.Off {
		return nil
	}
	l, err := h.Env.Listen(g.Context, "tcp", h.Config.Listen.HTTPS)
	if err != nil {
		return fmt.Errorf("open the HTTPS port: %w", err)
	}
	serve(tls.NewListener(d.Console.LimitListener(l), d.Certificates.TLSConfig("h2", "http/1.1")), d.Wrap(d.Console.PublicHandler()))
	if l := d.Certificates.ListenHTTP(g.Context); l != nil {
		serve(d.Console.LimitListener(l), d.Certificates.PlainHTTP())
	}
	return nil
}

// keepSessions restores the sessions, and saves them at each change, so that they also survive a power failure.
func keepSessions(h part.Host, g *lifecycle.Group, console Console) {
	file := filepath.Join(h.Config.DataDir, "sessions.json")
	if saved, err := h.Env.Files.Read(file); err == nil {
		if err := console.RestoreSessions(saved); err != nil {
			h.Log.Warn("could not restore sessions; administrators must sign in again", "err", err)
		}
	}
	g.Go("sessions", func(ctx context.Context) error {
		for ctx.Err() == nil {
			select {
			case <-console.Changed():
			case <-ctx.Done():
			}
			saved, err := console.MarshalSessions()
			if err == nil {
				err = h.Env.Files.Write(file, saved, 0o600)
			}
			if err != nil {
				h.Log.Warn("could not save sessions; administrators may have to sign in again after a restart", "err", err)
			}
		}
		return nil
	})
}
