package listener

import (
	"context"
	"log/slog"
	"net"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/alerts"
)

type fakeListener struct{ net.Listener }

func (fakeListener) Close() error { return nil }

func TestFollowsSettingAndReportsTakenPort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var isOn, isTaken, isServing atomic.Bool
		var changed func()
		board := alerts.New(nil)
		o := Optional{Protocol: "POP3", Address: ":995", ConfigKey: "listen.pop3s", IsOn: isOn.Load, Alerts: board,
			Log:   slog.New(slog.DiscardHandler),
			Watch: func(f func()) func() { changed = f; return func() {} },
			Listen: func(context.Context, string, string) (net.Listener, error) {
				if isTaken.Load() {
					return nil, &net.OpError{Op: "listen", Err: syscall.EADDRINUSE}
				}
				return fakeListener{}, nil
			},
			Serve: func(ctx context.Context, _ net.Listener) error {
				isServing.Store(true)
				<-ctx.Done()
				isServing.Store(false)
				return nil
			}}
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() { ended <- o.Run(ctx) }()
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
