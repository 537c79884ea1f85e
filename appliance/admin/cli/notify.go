package cli

import (
	"context"
	"net"
	"net/http"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"

	"posthouse/mesh"
)

// probeEvery is the interval at which a starting node is probed.
const probeEvery = 100 * time.Millisecond

// notify tells systemd when the node at a control socket answers, and from then on,
// if the unit has a watchdog, each time that it still does. Without systemd it
// returns at once.
func notify(ctx context.Context, socket string) {
	if told, _ := daemon.SdNotify(false, "STATUS=Posthouse is starting"); !told {
		return
	}
	limit, err := daemon.SdWatchdogEnabled(false)
	watched := err == nil && limit > 0
	node := http.Client{Timeout: max(limit/4, time.Second),
		Transport: &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", socket)
		}}}
	defer node.CloseIdleConnections()
	state, pause := daemon.SdNotifyReady, probeEvery
	var lastStatus string
	for {
		if !mesh.Sleep(ctx, pause) {
			daemon.SdNotify(false, daemon.SdNotifyStopping+"\nSTATUS=Posthouse is stopping")
			return
		}
		resp, err := node.Get("http://node/livez")
		if err != nil {
			continue
		}
		resp.Body.Close()

		status := "Running; see posthouse status for details"
		isLocked := resp.StatusCode == http.StatusServiceUnavailable
		if isLocked {
			status = "Locked; see posthouse status for details"
		}
		if status != lastStatus {
			state += "\nSTATUS=" + status
			lastStatus = status
		}
		daemon.SdNotify(false, state)

		state, pause = daemon.SdNotifyWatchdog, limit/4
		if isLocked {
			pause = time.Second
		} else if !watched {
			<-ctx.Done()
			pause = 0
		}
	}
}
