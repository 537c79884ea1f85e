package listener

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/config"
	"posthouse/appliance/core/environment"
	"posthouse/appliance/core/lifecycle"
	"posthouse/appliance/core/part"
)

type fakeListener struct{ net.Listener }

func (fakeListener) Close() error { return nil }

func TestFollowsSettingAndReportsTakenPort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var isOn, isTaken, isServing atomic.Bool
		var changed func()
		board := alerts.New(nil)
		h := part.Host{Alerts: board, Log: slog.New(slog.DiscardHandler), Env: &environment.Environment{
			Listen: func(context.Context, string, string) (net.Listener, error) {
				if isTaken.Load() {
					return nil, &net.OpError{Op: "listen", Err: syscall.EADDRINUSE}
				}
				return fakeListener{}, nil
			}}}
		o := Optional{IsOn: isOn.Load, Watch: func(f func()) func() { changed = f; return func() {} },
			Port: Port{Protocol: "POP3", Address: ":995", ConfigKey: "listen.pop3s", Serve: func(ctx context.Context, _ net.Listener) error {
				isServing.Store(true)
				<-ctx.Done()
				isServing.Store(false)
				return nil
			}}}
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() { ended <- o.Run(ctx, h) }()
		expect := func(step string, wantsServing, wantsAlert bool) {
			t.Helper()
			synctest.Wait()
			all := board.Conditions()
			hasAlert := len(all) == 1 && strings.Contains(all[0].Text, "another program is using port 995")
			if isServing.Load() != wantsServing || hasAlert != wantsAlert || len(all) > 0 && !hasAlert {
				t.Fatalf("%s: serving is %v, and the alerts are %v", step, isServing.Load(), all)
			}
		}
		turn := func(on bool) { isOn.Store(on); changed() }
		expect("at first", false, false)
		turn(true)
		expect("on", true, false)
		turn(false)
		expect("off", false, false)
		isTaken.Store(true)
		turn(true)
		expect("taken", false, true)
		turn(false)
		expect("taken, but off", false, false)
		turn(true)
		expect("taken again", false, true)
		isTaken.Store(false)
		time.Sleep(retryInterval)
		expect("free again", true, false)
		cancel()
		if err := <-ended; err != nil || isServing.Load() {
			t.Errorf("Run returned %v; serving is %v", err, isServing.Load())
		}
	})
}

// failingHost returns a host whose ports fail to open with err during the first minute.
func failingHost(err error) part.Host {
	end := time.Now().Add(time.Minute)
	failure := func() error {
		if time.Now().Before(end) {
			return &net.OpError{Op: "listen", Err: err}
		}
		return nil
	}
	return part.Host{Alerts: alerts.New(nil), Log: slog.New(slog.DiscardHandler), Lifecycle: new(lifecycle.State),
		Config: &config.Config{Listen: config.Listen{Mesh: ":44337"}},
		Env: &environment.Environment{
			Listen:       func(context.Context, string, string) (net.Listener, error) { return fakeListener{}, failure() },
			ListenPacket: func(string) (net.PacketConn, error) { return nil, failure() }}}
}

func TestOnlyARequiredPortWithAnUnusableAddressStopsTheStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := lifecycle.NewGroup(func(err error) { t.Error(err) })
		defer g.Stop()
		h := failingHost(syscall.EACCES)
		err := Port{Protocol: HTTP, Address: ":80"}.Start(h, g)
		if all := h.Alerts.Conditions(); err != nil || !IsClosed(all, HTTP) || CheckOpen(all) != nil {
			t.Errorf("HTTP: %v, with the alerts %v", err, all)
		}
		err = Port{Protocol: SMTP, Address: ":25"}.Start(h, g)
		if !errors.Is(err, syscall.EACCES) {
			t.Errorf("SMTP: %v", err)
		}
	})
}

func TestStartWaitsForTheMeshPort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := failingHost(syscall.EADDRINUSE)
		h.Lifecycle.SetStage("starting")
		ended := make(chan error)
		go func() {
			_, err := OpenMesh(t.Context(), h)
			ended <- err
		}()
		synctest.Wait()
		if err := CheckOpen(h.Alerts.Conditions()); err == nil || !strings.Contains(h.Lifecycle.Stage(), "UDP port 44337") {
			t.Errorf("while the port is taken: %v, at the stage %q", err, h.Lifecycle.Stage())
		}
		err := <-ended
		if all := h.Alerts.Conditions(); err != nil || len(all) != 0 || h.Lifecycle.Stage() != "starting" {
			t.Errorf("once it is free: %v, with the alerts %v at the stage %q", err, all, h.Lifecycle.Stage())
		}
	})
}
