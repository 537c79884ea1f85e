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
	"posthouse/appliance/core/listener"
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

// Certificates secures the HTTPS port, and answers ACME challenges on the HTTP port.
type Certificates interface {
	TLSConfig(protocols ...string) *tls.Config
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
	serve := func(ctx context.Context, l net.Listener, handler http.Handler) error {
		s := &http.Server{Handler: panics.Handler(h.Log, handler), ReadHeaderTimeout: 10 * time.Second, IdleTimeout: 2 * time.Minute,
			MaxHeaderBytes: 64 << 10, ErrorLog: slog.NewLogLogger(h.Log.Handler(), slog.LevelDebug),
			BaseContext: func(net.Listener) context.Context { return ctx }, ConnContext: d.Console.ConnContext, ConnState: d.Console.ConnState}
		defer context.AfterFunc(ctx, func() { s.Close() })()
		if err := s.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			return err
		}
		return nil
	}
	control, err := h.Env.Listen(g.Context, "unix", h.Config.ControlSocket)
	if err != nil {
		return fmt.Errorf("open the control socket: %w", err)
	}
	controlHandler := d.Console.ControlHandler()
	g.Go("control socket", func(ctx context.Context) error { return serve(ctx, control, controlHandler) })
	if h.Config.Listen.HTTPS == config.Off {
		return nil
	}
	pages, plainPages := d.Wrap(d.Console.PublicHandler()), d.Certificates.PlainHTTP()
	secure := listener.Port{Protocol: listener.HTTPS, ConfigKey: "listen.https", Address: h.Config.Listen.HTTPS,
		Serve: func(ctx context.Context, l net.Listener) error {
			return serve(ctx, tls.NewListener(d.Console.LimitListener(l), d.Certificates.TLSConfig("h2", "http/1.1")), pages)
		}}
	if err := secure.Start(h, g); err != nil {
		return err
	}
	plain := listener.Port{Protocol: listener.HTTP, ConfigKey: "listen.http", Address: h.Config.Listen.HTTP,
		Serve: func(ctx context.Context, l net.Listener) error {
			return serve(ctx, d.Console.LimitListener(l), plainPages)
		}}
	return plain.Start(h, g)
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
