package imapfetch

import (
	"encoding/hex"
	"strings"
	"testing"
	"time"

	"github.com/fxamacker/cbor/v2"

	"posthouse/mesh"
)

// The rows of a folder and of one message in it, as version 1 stores them.
var (
	pinnedFolder = "ab0101026141035001000000000000000000000000000000040305614206614307f508f50b614409a401040205030604070aa201080209"
	pinnedChunk  = "a3010102826b24576f726b205c5365656e600398808f02020405186418c8060700010109200a0f" +
		strings.Repeat("8f000000000000000001010000000000", chunkEntries-1)
)

func emptyState() *state {
	return &state{
		folders: map[folderID]*folderState{}, chunks: map[int32]*[chunkEntries]entry{}, dirty: map[int32]bool{}, flags: newFlagTable(),
	}
}

func TestStateFormatIsStable(t *testing.T) {
	s := emptyState()
	f := s.newFolder(2, "")
	f.folderRow = folderRow{
		Version: 1, Name: "A", Mailbox: mesh.MailboxID{1}, LocalValidity: 3, LocalName: "B", GivenName: "C", IsCreated: true, IsRenamed: true,
		NextName: "D", Settled: folderStatus{4, 5, 6, 7}, Covered: uidPosition{8, 9},
	}
	seen, _ := s.flags.intern([]string{`\Seen`, "$Work"})
	e := s.add(entry{
		status: statusLive, folder: 2, validity: 4, uid: 5, listed: stamp{100, 200}, header: 6, sum: 7, flags: seen, home: 1, localUID: 9,
		local: stamp{99, 210}, localSum: 8,
	})
	changes, err := s.takeChanges()
	if err != nil {
		t.Fatal(err)
	}
	loaded := emptyState()
	for i, want := range []struct{ key, value string }{{"folder/00000002", pinnedFolder}, {"messages/00000001", pinnedChunk}} {
		if got := hex.EncodeToString(changes[i].value); changes[i].key != want.key || got != want.value {
			t.Errorf("%s is stored as %.300s", changes[i].key, got)
		}
		if err := loaded.loadRow(changes[i].key, changes[i].value); err != nil {
			t.Fatal(err)
		}
	}
	if loaded.folders[2].folderRow != f.folderRow || loaded.chunks[1][0] != *e {
		t.Errorf("loaded %+v and %+v", loaded.folders[2], loaded.chunks[1][0])
	}
}

func TestFailuresFormatIsStable(t *testing.T) {
	const pinned = "81a301a30102020403050201031864"
	var written failureLog
	id := itemID{Folder: 2, Validity: 4, UID: 5}
	written.add(id, time.Unix(100, 0))
	value, err := written.encode()
	if got := hex.EncodeToString(value); err != nil || got != pinned {
		t.Fatal(got, err)
	}
	s := emptyState()
	if err := s.loadRow("failures/00000000", value); err != nil || s.failures.items[id] != (itemFailure{Item: id, Days: 1, CountedAt: 100}) {
		t.Error(s.failures, err)
	}
}

// FuzzStateRow covers rows that another office has sent with a mailbox.
func FuzzStateRow(f *testing.F) {
	for _, text := range []string{pinnedFolder, pinnedChunk} {
		value, _ := hex.DecodeString(text)
		f.Add(value)
	}
	f.Fuzz(func(t *testing.T, value []byte) {
		s := emptyState()
		s.loadRow("folder/2", value)
		s.loadRow(failuresKey, value)
		if s.loadRow("messages/1", value) != nil {
			return
		}
		again, err := cbor.Marshal(s.encodeChunk(1))
		if err == nil {
			err = s.loadRow("messages/2", again)
		}
		if err != nil {
			t.Error(err)
		}
	})
}
