package backup

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"posthouse/mailstore/log"
	"posthouse/mailstore/log/simfs"
	"posthouse/mesh"
)

func TestArchiveIsListedApartAndRestored(t *testing.T) {
	const node, own, copied = mesh.NodeID(1), "archive/000000000001.arc", "archive-copies/00000000000000ab/000000000007.arc"
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	disk := simfs.New()
	for name, text := range map[string]string{"log/1.seg": "mail", own: "records, and an unfinished one", copied: "former"} {
		must(disk.MkdirAll(filepath.Dir("data/" + name)))
		write(t, disk, "data/"+name, text)
	}
	store := &Store{FS: disk, Dir: "kept", Retention: func() Retention { return Retention{Daily: 3} }, Now: time.Now}
	dial := func(context.Context) (net.Conn, error) { return store.Connect(node), nil }
	secret, public, err := NewKey()
	must(err)
	push := func(archive ...string) int64 {
		s := Source{FS: disk, Dir: "data/log", FileNames: []string{"1.seg"}, ArchiveNames: archive, Node: node, PublicKey: public}
		sent, err := Push(t.Context(), s, Summary{Office: "hq", At: time.Now()}, dial)
		must(err)
		return sent
	}
	names := []string{"archive_000000000001.arc_7", "archive-copies_00000000000000ab_000000000007.arc_6"}
	if first, second := push(names...), push(names...); first != 4+7+6 || second != 0 {
		t.Errorf("the backups sent %d and %d bytes", first, second)
	}
	for _, name := range []string{"/backup.json", ".history/point-1.json"} {
		var stored struct{ Files, Versions, Archive []any }
		must(json.NewDecoder(strings.NewReader(read(t, disk, "kept/"+node.String()+name))).Decode(&stored))
		if len(stored.Files) != 1 || len(stored.Versions) > 1 || len(stored.Archive) != 2 {
			t.Errorf("%s has %+v", name, stored)
		}
	}

	push() // a sender cannot take the archive out of a restore point
	data, point := t.TempDir(), AtPoint(dial, 1)
	dir := filepath.Join(data, staged)
	must(Fetch(t.Context(), log.Disk{}, filepath.Join(dir, "log"), node, secret, point, func(int) {}))
	if err := FetchArchive(t.Context(), log.Disk{}, dir, node, secret, point, func(int64) error { return ErrFull }); !errors.Is(err, ErrFull) {
		t.Errorf("without room: %v", err)
	}
	must(FetchArchive(t.Context(), log.Disk{}, dir, node, secret, point, func(int64) error { return nil }))
	must(Install(data))
	for name, want := range map[string]string{own: "records", copied: "former"} {
		if got := read(t, log.Disk{}, filepath.Join(data, name)); got != want {
			t.Errorf("%s has %q, want %q", name, got, want)
		}
	}
	if files, err := os.ReadDir(filepath.Join(data, "log")); err != nil || len(files) != 1 {
		t.Errorf("the log has %v, %v", files, err)
	}
}
