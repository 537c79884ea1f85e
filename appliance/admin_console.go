package appliance

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"time"

	"posthouse/appliance/admin/ui"
	"posthouse/appliance/core/config"
	"posthouse/appliance/core/lifecycle"
	"posthouse/appliance/monitor/metrics"
	"posthouse/appliance/security/signin"
)

// keepSessions lets administrators stay logged in on the pages while the node restarts, also after a
// power cut.
func (n *Node) keepSessions(g *lifecycle.Group, server *ui.Server) {
	file := filepath.Join(n.cfg.DataDir, "sessions.json")
	if saved, err := n.env.Files.Read(file); err == nil {
		if err := server.RestoreSessions(saved); err != nil {
			n.log.Warn("could not restore sessions; administrators must sign in again", "err", err)
		}
	}
	g.Go("sessions", func(ctx context.Context) error {
		for ctx.Err() == nil {
			select {
			case <-server.Changed():
			case <-ctx.Done():
			}
			saved, err := server.MarshalSessions()
			if err == nil {
				err = n.env.Files.Write(file, saved, 0o600)
			}
			if err != nil {
				n.log.Warn("could not save sessions; administrators may have to sign in again after a restart", "err", err)
			}
		}
		return nil
	})
}

// newConsole returns the admin console of this node.
func (n *Node) newConsole() (*ui.Server, error) {
	return ui.New(ui.Deps{API: n.operations(), WatchStatus: n.status.Watch, AuthenticateAdmin: n.logins.AuthenticateAdmin,
		ResumeSession: n.resumeAdmin, LookupAdmin: n.lookupAdmin, AdminNotBefore: n.adminNotBefore,
		Gate: n.security.gate, TwoFactor: new(twoFactorDeps(n)), NotifyAdmin: n.notifyAccount, Now: n.now,
		CheckAdminSignIn: n.mayAdminister, OfficeName: n.cfg.Name, DisplayName: n.state.OfficeCalled, CandidateURL: n.members.CandidateURL,
		BranchURL:      n.members.BranchURL,
		BranchOnlyName: n.members.BranchOnlyName, SignedInUser: n.logins.SignedInUser,
		IsMailbox: n.logins.IsMailbox, AdminHasMailbox: n.logins.AdminHasMailbox,
		IsAdministrator: n.logins.IsAdministrator, CompanyName: n.company().Name, IsAllowedAddr: n.ofOffice, PublicRoutes: n.parts.web(),
		ProviderLabel: func() string { return signin.ProviderLabel(n.state) },
		CheckReady:    n.life.CheckReady, TimeZone: n.company().TimeZone, Language: n.company().ChosenLanguage,
		Metrics: metrics.New(n.status.Status, func() []metrics.Metric {
			return slices.Concat(n.storage.figures(), n.failover.Metrics(), n.disk.Metrics())
		}),
		LogoURL: n.logo.URL, Version: n.version, Log: n.logger("web")})
}

// servePages opens the control socket and the HTTPS port.
func (n *Node) servePages(g *lifecycle.Group) error {
	server, err := n.newConsole()
	if err != nil {
		return err
	}
	n.keepSessions(g, server)
	control, err := n.env.Listen(g.Context, "unix", n.cfg.ControlSocket)
	if err != nil {
		return fmt.Errorf("open the control socket: %w", err)
	}
	serve := func(l net.Listener, h http.Handler) {
		s := &http.Server{Handler: h, ReadHeaderTimeout: 10 * time.Second, IdleTimeout: 2 * time.Minute, MaxHeaderBytes: 64 << 10,
			ErrorLog:    slog.NewLogLogger(n.logger("web").Handler(), slog.LevelDebug),
			BaseContext: func(net.Listener) context.Context { return g.Context }, ConnContext: server.ConnContext, ConnState: server.ConnState}
		g.Go("web server", func(ctx context.Context) error {
			stop := context.AfterFunc(ctx, func() { s.Close() })
			defer stop()
			if err := s.Serve(l); !errors.Is(err, http.ErrServerClosed) {
				return err
			}
			return nil
		})
	}
	serve(control, server.ControlHandler())
	if n.cfg.Listen.HTTPS == config.Off {
		return nil
	}
	l, err := n.env.Listen(g.Context, "tcp", n.cfg.Listen.HTTPS)
	if err != nil {
		return fmt.Errorf("open the HTTPS port: %w", err)
	}
	serve(tls.NewListener(server.LimitListener(l), n.certs.TLSConfig("h2", "http/1.1")),
		n.setup.pages.RedirectToSetup(n.catchUp.Hold(server.PublicHandler())))
	if l := n.certs.ListenHTTP(g.Context); l != nil {
		serve(server.LimitListener(l), n.certs.PlainHTTP())
	}
	return nil
}
