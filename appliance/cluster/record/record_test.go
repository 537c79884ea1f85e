package record

import (
	"bytes"
	"crypto/rand"
	"os"
	"path/filepath"
	"testing"

	"posthouse/appliance/cluster/join"
	"posthouse/appliance/core/environment"
	"posthouse/mesh"
)

func TestUpdateDoesNotModifyEarlierResultsOfGet(t *testing.T) {
	f := New(environment.DiskFiles(), t.TempDir())
	peers := []join.Peer{{ID: 7, Key: mesh.KeyHash{1}}}
	if err := f.Update(func(r *Record) { r.Peers = peers }); err != nil {
		t.Fatal(err)
	}
	had := f.Get()
	had.Peers[0].KeyHex = "as it was" // represents data that another goroutine reads
	if err := f.Update(func(r *Record) { r.BootCount++ }); err != nil {
		t.Fatal(err)
	}
	if had.Peers[0].KeyHex != "as it was" {
		t.Error("Update modified an earlier result of Get")
	}
	if now := f.Get(); now.BootCount != 1 || now.Peers[0].KeyHex != peers[0].Key.String() {
		t.Errorf("%+v", now)
	}
}

func TestDamagedRecordIsRefused(t *testing.T) {
	dir := t.TempDir()
	f := New(environment.DiskFiles(), dir)
	if err := f.Open(rand.Reader); err != nil {
		t.Fatal(err)
	}
	if err := f.Update(func(r *Record) {
		r.BootCount, r.Member, r.Domain, r.Peers = 3, true, "company.test", []join.Peer{{ID: 7, Key: mesh.KeyHash{1}, Name: "hq"}}
	}); err != nil {
		t.Fatal(err)
	}
	whole, err := os.ReadFile(f.name)
	if err != nil {
		t.Fatal(err)
	}
	for i := range 8 * len(whole) {
		b := bytes.Clone(whole)
		b[i/8] ^= 1 << (i % 8)
		if err := os.WriteFile(f.name, b, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := New(environment.DiskFiles(), dir).Open(rand.Reader); err == nil {
			t.Fatalf("with bit %d flipped at the end of %q the record is accepted", i%8, whole[:i/8+1])
		}
	}
	if err := os.WriteFile(filepath.Join(dir, "node.key"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(f.name); err != nil {
		t.Fatal(err)
	}
	if err := New(environment.DiskFiles(), dir).Open(rand.Reader); err == nil {
		t.Error("a node with a key but without a record gets a new ID")
	}
}
