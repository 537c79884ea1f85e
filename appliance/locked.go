package appliance

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"golang.org/x/net/netutil"

	"posthouse/appliance/admin/setup"
	"posthouse/appliance/admin/ui"
	"posthouse/appliance/certs/ca"
	"posthouse/appliance/cluster/escrow"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/config"
	"posthouse/appliance/core/cryptdir"
	"posthouse/appliance/core/environment"
	"posthouse/appliance/core/lifecycle"
	"posthouse/appliance/core/proxies"
	"posthouse/mesh"
)

// lockedOffice runs in place of a Node while the disk is locked. It writes nothing and opens no mail port.
type lockedOffice struct {
	cfg    *config.Config
	env    *environment.Environment
	dir    cryptdir.Dir
	reason atomic.Pointer[apitypes.Error]
}

// AwaitUnlock returns the configuration for New, whose DataDir may be an encrypted directory. While that is locked, it
// requests the master's half of the key and serves the unlocking page. It returns the error of ctx if that ends first.
func AwaitUnlock(ctx context.Context, cfg *config.Config, env environment.Environment) (*config.Config, error) {
	o := &lockedOffice{cfg: cfg, env: env.WithDefaults()}
	o.dir = cryptdir.New(o.env, cfg)
	opened, err := o.dir.Open()
	if !errors.Is(err, cryptdir.ErrLocked) {
		return opened, err
	}

	o.reason.Store(cryptdir.ErrLocked)
	control, err := env.Listen(ctx, "unix", cfg.ControlSocket)
	if err != nil {
		return nil, fmt.Errorf("open the control socket: %w", err)
	}

	g := lifecycle.NewGroup(func(err error) { env.Logger.Error("one way to unlock this office has failed", "err", err) })
	defer g.Stop()
	g.Go("control socket", func(ctx context.Context) error { return o.serve(ctx, control, http.HandlerFunc(o.refuse)) })
	g.Go("unlocking page", o.servePage)
	g.Go("request for the key", o.askMaster)

	for mesh.Sleep(ctx, time.Second) { // posthouse unlock and the screen give the key straight to the kernel
		opened, err = o.dir.Open()
		if !errors.Is(err, cryptdir.ErrLocked) {
			return opened, err
		}
	}
	return nil, ctx.Err()
}

// refuse responds to every operation, and to the watchdog's probe, with the reason.
func (o *lockedOffice) refuse(w http.ResponseWriter, _ *http.Request) {
	api.WriteError(w, o.reason.Load())
}

// askMaster repeats the request until it succeeds. The pause stays short, because an approval takes effect only at the next one.
func (o *lockedOffice) askMaster(ctx context.Context) error {
	file, err := o.dir.Read()
	if err != nil {
		o.reason.Store(cryptdir.ErrLocked.WithText("This office is locked, and its own half of the key is missing or damaged."))
		return err
	}

	try := func(half cryptdir.Half) error { return o.dir.Unlock(cryptdir.Combine(file.DiskHalf, half)) }
	for pause := time.Second; ; pause = min(2*pause, 10*time.Second) {
		err := escrow.Ask(ctx, o.env, o.cfg, file, try)
		if err == nil || ctx.Err() != nil {
			return nil
		}

		reason := cryptdir.ErrLocked.WithText("%v %v", cryptdir.ErrLocked.TextPhrase(), err)
		if refusal, ok := errors.AsType[*apitypes.Error](err); ok {
			reason = reason.WithText("%v %v", cryptdir.ErrLocked.TextPhrase(), refusal.TextPhrase()).WithNext("%v", refusal.NextPhrase())
		}
		if o.reason.Swap(reason).Text != reason.Text {
			o.env.Logger.Warn("the disk is locked", "err", err)
		}
		mesh.Sleep(ctx, pause)
	}
}

func (o *lockedOffice) servePage(ctx context.Context) error {
	if o.cfg.Listen.HTTPS == config.Off {
		return nil
	}

	page, pageErr := setup.LockedPage(o.cfg, o.env.Logger, new(ui.Parts).Static(), o.reason.Load, o.dir.UnlockWithText)
	certificate, certErr := ca.SelfSigned(o.cfg.Host, o.env.Now(), o.env.Random)
	if err := errors.Join(pageErr, certErr); err != nil {
		return err
	}

	listen := proxies.New(o.cfg, o.env.Logger).Listen(o.env.Listen)
	l, err := listen(ctx, "tcp", o.cfg.Listen.HTTPS)
	if err != nil {
		o.env.Logger.Warn("the unlocking page waits for its port", "err", err)
	}
	for err != nil { // at boot, the machine may not have the configured address yet
		if !mesh.Sleep(ctx, time.Second) {
			return nil
		}
		l, err = listen(ctx, "tcp", o.cfg.Listen.HTTPS)
	}

	const maxConnections = 500
	secure := tls.NewListener(netutil.LimitListener(l, maxConnections), &tls.Config{Certificates: []tls.Certificate{certificate}})
	return o.serve(ctx, secure, page)
}

// serve lets a request finish when ctx is done, because it may be the one that has unlocked the disk.
func (o *lockedOffice) serve(ctx context.Context, l net.Listener, handler http.Handler) error {
	s := &http.Server{
		Handler:        handler,
		ReadTimeout:    10 * time.Second, // also ends idle connections
		WriteTimeout:   30 * time.Second,
		MaxHeaderBytes: 64 << 10,
		ErrorLog:       slog.NewLogLogger(o.env.Logger.Handler(), slog.LevelDebug),
	}
	defer s.Close()
	defer context.AfterFunc(ctx, func() { l.Close() })()
	err := s.Serve(l)

	grace, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	return errors.Join(err, s.Shutdown(grace))
}
