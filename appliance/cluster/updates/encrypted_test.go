package updates

import (
	"context"
	"net/netip"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/diskstate"
	"posthouse/mesh"
)

// encrypt records an encrypted disk, and sets the office's path to the master hq.
func (s *server) encrypt(disk diskstate.Record, path string) {
	disk.UnlockingKey = "key"
	s.Apply(diskstate.Records.For(s.ID.String()).Command(disk))
	s.d.Status = func(context.Context) (apitypes.Status, error) {
		return apitypes.Status{State: "serving", Master: "hq", Members: []apitypes.Member{{Name: "hq", Path: path}}}, nil
	}
}

func seenBy(office *server) map[mesh.NodeID]netip.Prefix {
	return map[mesh.NodeID]netip.Prefix{office.ID: netip.MustParsePrefix("192.0.2.7/32")}
}

func TestServerThatWouldStayLockedIsNotRestarted(t *testing.T) {
	withServers(t, func(t *testing.T, ctx context.Context, hq, _, zlin *server, wantRequests func(...string)) {
		zlin.encrypt(diskstate.Record{Seen: seenBy(hq)}, "via praha")
		wantRefusal(t, hq.restart(ctx, "zlin"), "could not unlock it")

		zlin.encrypt(diskstate.Record{}, "direct") // as behind a router that hides its address
		wantRefusal(t, hq.restart(ctx, "zlin"), "could not unlock it")

		must(t, hq.restartAll(ctx, api.None{}))
		hq.runFor(t, time.Minute)
		wantRequests("praha")
	})
}

func TestServerWithItsKeyOnDiskRestartsAnywhere(t *testing.T) {
	withServers(t, func(t *testing.T, ctx context.Context, hq, _, zlin *server, wantRequests func(...string)) {
		zlin.encrypt(diskstate.Record{IsKeyOnDisk: true}, "via praha")
		must(t, hq.restart(ctx, "zlin"))
		wantRequests("zlin")
	})
}

func TestMasterStaysUpWhileAnEncryptedServerRestarts(t *testing.T) {
	withServers(t, func(t *testing.T, ctx context.Context, hq, _, zlin *server, wantRequests func(...string)) {
		zlin.encrypt(diskstate.Record{Seen: seenBy(hq)}, "direct")
		must(t, hq.restartAll(ctx, api.None{}))
		hq.runFor(t, time.Minute)
		wantRequests("zlin")

		zlin.IsCutOff.Store(true)
		hq.runFor(t, 10*time.Minute)
		wantRefusal(t, hq.restart(ctx, "hq"), "zlin is restarting")
		hq.runFor(t, time.Hour)
		wantRequests("zlin")
	})
}
