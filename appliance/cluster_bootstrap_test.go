package appliance

import (
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"testing"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/config"
	"posthouse/appliance/core/environment"
	"posthouse/mesh"
)

// running starts a node on loopback that stops with the test or by stop.
func running(t testing.TB, dir string) (n *Node, stop func()) {
	t.Helper()
	cfg, _ := config.Parse(`host = "hq.company.test"`)
	cfg.DataDir, cfg.ControlSocket = dir, filepath.Join(t.TempDir(), "s")
	cfg.Listen = config.Listen{SMTP: config.Off, Submission: config.Off, Submissions: config.Off, IMAP: config.Off, IMAPS: config.Off,
		HTTPS: config.Off, Mesh: "127.0.0.1:0"}
	n, err := New(cfg, environment.System("", slog.New(slog.DiscardHandler)), "test")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		if err := n.Run(ctx); err != nil {
			t.Error(err)
		}
	}()
	for changed := n.life.Changes.Wait(); n.life.CheckReady() != nil; changed = n.life.Changes.Wait() {
		select {
		case <-changed:
		case <-ended:
			t.Fatal("the node has ended")
		}
	}
	stop = func() { cancel(); <-ended }
	t.Cleanup(stop)
	return n, stop
}

// An init that failed, or was cut off anywhere, can be typed again.
func TestAFoundingThatWasCutOffIsRepeated(t *testing.T) {
	dir := t.TempDir()
	r := apitypes.InitRequest{Domain: "company.test", AdminPassword: "correct horse"}
	n, stop := running(t, dir)
	bad := r
	bad.AdminName = "ad min"
	var e *apitypes.Error
	if _, err := n.members.Init(t.Context(), bad); !errors.As(err, &e) || e.Kind != apitypes.Usage || *n.peers.Phase.Load() != mesh.Fresh {
		t.Errorf("%v, the node is %s", err, *n.peers.Phase.Load())
	}
	n.cfg.Host = "hq..company.test" // the master refuses it
	if _, err := n.members.Init(t.Context(), r); !errors.As(err, &e) || e.Kind != apitypes.Usage || *n.peers.Phase.Load() != mesh.Fresh {
		t.Errorf("%v, the node is %s", err, *n.peers.Phase.Load())
	}
	if _, err := n.members.firstLineage(t.Context()); err != nil { // as far as an init came that was killed then
		t.Fatal(err)
	}
	stop()
	other, _ := running(t, t.TempDir()) // the same without a restart
	if _, err := other.members.firstLineage(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, err := other.members.Init(t.Context(), r); err != nil {
		t.Error(err)
	}

	n, stop = running(t, dir)
	if _, err := n.members.Init(t.Context(), r); err != nil {
		t.Fatal(err)
	}
	if _, err := n.members.Init(t.Context(), r); !errors.As(err, &e) || e.Code != "mesh.member" {
		t.Errorf("founded again: %v", err)
	}
	// Killed before it had noted that it is a member.
	if err := n.record.Update(func(r *record) { r.Member = false }); err != nil {
		t.Fatal(err)
	}
	stop()

	n, _ = running(t, dir)
	if _, err := n.members.Init(t.Context(), r); !errors.As(err, &e) || e.Kind != apitypes.Conflict {
		t.Errorf("founded again: %v", err)
	}
	if !n.record.Get().Member || len(n.state.Users()) != 1 {
		t.Error("the node does not belong to the mesh that it founded")
	}
}
