package election

import (
	"log/slog"
	"testing"

	"github.com/hashicorp/raft"
)

func TestCopyOfAStorageHasItsSnapshot(t *testing.T) {
	original := NewMemStorage()
	opened, err := original.open(slog.New(slog.DiscardHandler), func(err error) { t.Error(err) })
	if err != nil {
		t.Fatal(err)
	}
	_, transport := raft.NewInmemTransport("")
	voters := raft.Configuration{Servers: []raft.Server{{Suffrage: raft.Voter, ID: "1", Address: "1"}}}
	sink, err := opened.snapshots.Create(raft.SnapshotVersionMax, 28, 4, voters, 1, transport)
	if err != nil {
		t.Fatal(err)
	}
	if err := sink.Close(); err != nil {
		t.Fatal(err)
	}
	image, err := original.Copy()
	if err != nil {
		t.Fatal(err)
	}
	snapshots, err := image.now.snaps.List()
	if err != nil || len(snapshots) != 1 || snapshots[0].Index != 28 {
		t.Errorf("the copy has %+v, %v", snapshots, err)
	}
}
