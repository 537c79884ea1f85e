package replica

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fxamacker/cbor/v2"

	"posthouse/mailstore"
	"posthouse/mailstore/rows"
	"posthouse/transport"
)

// change makes one random change at the home. Many are refused, such as a rename to a name in use.
func (p *pair) change(r *rand.Rand) {
	ctx := p.tb.Context()
	names := []string{"INBOX", "INBOX", "Trash", "A", "B", "A/C"}
	pick := func() string { return names[r.IntN(len(names))] }
	var uids []mailstore.UID
	f, err := p.box.Folder(pick())
	if err != nil {
		f = folderOf(p.tb, p.box, "INBOX")
	}
	_, infos, _ := f.List()
	for _, i := range infos {
		if r.IntN(3) == 0 {
			uids = append(uids, i.UID)
		}
	}
	flags := []mailstore.Flag{mailstore.Seen, mailstore.Flagged, "work", "later"}[r.IntN(4):][:1]
	switch r.IntN(16) {
	case 0, 1:
		p.deliver(r.IntN(3000))
	case 2, 3:
		p.deliver(2048+r.IntN(1000), transport.Recipient{Mailbox: colleagueMailbox})
	case 4:
		draft, structure := newDraft(p.tb, p.home, p.nextText(100))
		f.Append(ctx, []mailstore.AppendMessage{{Draft: draft, Structure: structure, Flags: flags, Received: time.Unix(1e9, 0)}})
	case 5, 6:
		f.SetFlags(ctx, uids, mailstore.FlagOp(1+r.IntN(3)), flags, 0)
	case 7:
		f.Remove(ctx, uids)
	case 8:
		f.Move(ctx, uids, pick())
	case 9:
		f.Copy(ctx, uids[:min(len(uids), 2)], pick())
	case 10:
		p.box.CreateFolder(ctx, pick(), "")
	case 11:
		p.box.RenameFolder(ctx, names[3+r.IntN(3)], pick())
	case 12:
		p.box.DeleteFolder(ctx, pick())
	case 13:
		p.box.Subscribe(ctx, pick(), r.IntN(2) == 0)
	case 14:
		if deleted, _ := p.box.Deleted(); len(deleted) > 0 {
			f.Restore(ctx, deleted[:1])
		}
	case 15:
		p.setRow(fmt.Sprint(r.IntN(5)), [][]byte{nil, {}, fmt.Append(nil, r.Int())}[r.IntN(3)])
	}
}

// Rounds are cut at random bytes and the home restarts at random. Wherever the replica stops, a
// failover and a resend would lose no message and deliver none twice.
func TestReplicaFollowsRandomChanges(t *testing.T) {
	seeds := 6
	if n, err := strconv.Atoi(os.Getenv("POSTHOUSE_CASES")); err == nil {
		seeds = n
	}
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r, p := rand.New(rand.NewPCG(uint64(seed), 1)), newPair(t)
			var had map[int]bool
			for range 40 {
				for range r.IntN(12) {
					p.change(r)
				}
				if r.IntN(8) == 0 {
					p.source = NewSource(p.home, testMailbox)
				}
				if r.IntN(3) == 0 {
					p.catchUp()
					p.checkEqual()
					had = read(t, p.holder.d).live
					continue
				}
				for range 2 {
					p.round(int64(r.IntN(8<<10)), false, []int{r.IntN(6000), noCut}[r.IntN(2)])
				}
				home, replica := read(t, p.home), read(t, p.holder.d)
				for serial := range home.live {
					isKnown, isThere := wasDelivered(t, p.holder.d, deliveryID(serial)), replica.live[serial] || replica.deleted[serial]
					if !isThere && (isKnown || had[serial]) {
						t.Fatalf("message %d would be lost", serial)
					}
					if isThere && !isKnown && wasDelivered(t, p.home, deliveryID(serial)) {
						t.Fatalf("message %d would be delivered twice", serial)
					}
				}
			}
			p.catchUp()
			if n := p.verify(); n != 0 {
				t.Errorf("a current replica needed %d repairs", n)
			}
			p.checkEqual()
		})
	}
}

func uidsUpTo(n int) (uids []mailstore.UID) {
	for i := range n {
		uids = append(uids, mailstore.UID(i+1))
	}
	return uids
}

func TestRoundsSendOnlyWhatChanged(t *testing.T) {
	p, ctx := newPair(t), t.Context()
	for i := range 200 {
		p.deliver(2000)
		p.setRow(fmt.Sprint(i), bytes.Repeat([]byte("e"), 500))
	}
	p.catchUp()
	inbox := folderOf(t, p.box, "INBOX")
	for _, c := range []struct {
		name     string
		maxBytes int
		change   func()
	}{
		{"a delivery", 2400, func() { p.deliver(2000) }},
		{"a flag", 200, func() { inbox.SetFlags(ctx, uidsUpTo(1), mailstore.FlagsAdd, []mailstore.Flag{mailstore.Seen}, 0) }},
		{"a row", 200, func() { p.setRow("7", []byte("new")) }},
		{"a move", 500, func() { inbox.Move(ctx, uidsUpTo(3), "Archive") }},
		{"a rename", 500, func() { p.box.RenameFolder(ctx, "Archive", "Old") }},
		{"a deletion", 200, func() { inbox.Remove(ctx, []mailstore.UID{9}) }},
		{"a recovery", 300, func() { deleted, _ := p.box.Deleted(); inbox.Restore(ctx, deleted) }},
		{"a restart, which lists the last two days' delivery IDs", 5000, func() { p.source = NewSource(p.home, testMailbox) }},
	} {
		c.change()
		if p.source.BehindSince().IsZero() {
			t.Errorf("%s was not noticed", c.name)
		}
		if n := p.catchUp(); n > c.maxBytes {
			t.Errorf("%s took %d bytes, want at most %d", c.name, n, c.maxBytes)
		}
		p.checkEqual()
	}
}

func TestReplacedDraftsAreNotRecoverableAtTheReplica(t *testing.T) {
	p := newPair(t)
	drafts := folderOf(t, p.box, "Drafts")
	var uid mailstore.UID
	for range 3 {
		draft, structure := newDraft(t, p.home, p.nextText(10))
		var err error
		_, uid, err = drafts.Replace(t.Context(), uid, mailstore.AppendMessage{Draft: draft, Structure: structure})
		must(t, err)
		p.catchUp()
	}
	if c := read(t, p.holder.d); len(c.live) != 1 || len(c.deleted) != 0 {
		t.Errorf("the replica has %v, and can recover %v", c.live, c.deleted)
	}
}

func TestOverflowingBacklogLosesNothing(t *testing.T) {
	p := newPair(t)
	p.catchUp()
	for i := range 12 {
		p.setRow(fmt.Sprint(i), bytes.Repeat([]byte{byte(i)}, maxBacklogRowBytes/4))
		p.deliver(10)
	}
	_, err := folderOf(t, p.box, "INBOX").Remove(t.Context(), uidsUpTo(2))
	must(t, err)
	p.setRow("0", nil)
	p.catchUp()
	p.checkEqual()
}

func TestRestoredHomeNeverShrinksItsReplica(t *testing.T) {
	for name, restore := range map[string]func(p *pair){
		"renewed": func(p *pair) { must(t, p.home.Store.Renew(t.Context())) },
		"empty with the same epoch": func(p *pair) {
			must(t, p.home.Store.Remove(t.Context(), testMailbox))
			must(t, p.home.Store.Create(t.Context(), testMailbox, 3))
		},
	} {
		p := newPair(t)
		p.deliver(10)
		p.catchUp()
		before := read(t, p.holder.d)
		restore(p)
		for range 3 { // it stays stopped when the home's counters have caught up
			if r := p.round(8<<10, false, noCut); !errors.Is(r.Err, mailstore.ErrDiverged) {
				t.Errorf("%s: the round ended with %v", name, r.Err)
			}
			p.deliver(10)
		}
		if !slices.Equal(read(t, p.holder.d).lines, before.lines) || !p.holder.checkpoint.IsDiverged {
			t.Errorf("%s: the replica was changed or is not marked", name)
		}
	}
}

func TestFirstCopyStartsAgainIfTheHomeIsRenewed(t *testing.T) {
	p := newPair(t)
	for range 5 {
		p.deliver(3000)
	}
	p.round(1, false, noCut)
	p.round(1, false, noCut)
	must(t, p.home.Store.Renew(t.Context()))
	if r := p.round(1, false, noCut); !errors.Is(r.Err, ErrStale) {
		t.Fatalf("the round ended with %v", r.Err)
	}
	p.catchUp()
	p.checkEqual()
}

func TestReplicaKeepsItsUIDValidityWhenItsOwnStoreIsRenewed(t *testing.T) {
	p := newPair(t)
	p.deliver(5000)
	p.catchUp()
	must(t, p.holder.d.Store.Renew(t.Context()))
	p.source.Forget()
	if p.round(8<<10, false, noCut); p.source.BehindSince().IsZero() {
		t.Error("the replica counts as current")
	}
	if n := p.catchUp(); n > 1000 {
		t.Errorf("the mailbox was copied again: %d bytes", n)
	}
	p.checkEqual()
}

func TestVerificationRepairsTheReplica(t *testing.T) {
	p, ctx := newPair(t), t.Context()
	for range 8 {
		p.deliver(1000)
	}
	p.setRow("kept", []byte("1"))
	p.catchUp()

	d := p.holder.d
	inbox := folderOf(t, mailboxOf(t, d), "INBOX")
	_, err := inbox.Remove(ctx, []mailstore.UID{2, 4})
	must(t, err)
	_, _, err = inbox.SetFlags(ctx, []mailstore.UID{3}, mailstore.FlagsAdd, []mailstore.Flag{"wrong"}, 0)
	must(t, err)
	must(t, d.Rows.Update(ctx, rowPrefix, func(t *rows.Tx) error {
		t.Put(rowPrefix+"kept", []byte("2"))
		t.Put(rowPrefix+"surplus", nil)
		return nil
	}))
	m, err := folderOf(t, p.box, "INBOX").Message(4)
	altered := strings.Replace(textOf(t, m, err), "xx", "xy", 1)
	p.plant(4, m.Info.Received, altered)

	if n := p.verify(); n != 5 {
		t.Errorf("%d repairs, want a missing, an altered and a flagged message, and two rows", n)
	}
	p.checkEqual()
	if n := p.verify(); n != 0 {
		t.Errorf("%d repairs the second time", n)
	}
}

func TestTakeoverJumpsPastWhatClientsSawAtTheHome(t *testing.T) {
	p, ctx := newPair(t), t.Context()
	p.deliver(10)
	p.deliver(10)
	p.catchUp()
	p.deliver(10)
	lost := folderOf(t, p.box, "INBOX")
	lost.SetFlags(ctx, uidsUpTo(1), mailstore.FlagsAdd, []mailstore.Flag{mailstore.Seen}, 0)
	must(t, p.box.CreateFolder(ctx, "New", ""))
	seen, _ := lost.Status()
	seenFolder, _ := folderOf(t, p.box, "New").Status()

	mb := mailboxOf(t, p.holder.d)
	extent, err := mb.Extent(p.holder.checkpoint.Position)
	must(t, errors.Join(err, mb.JumpAhead(ctx, &extent)))
	inbox := folderOf(t, mb, "INBOX")
	changes, err := inbox.ChangesSince(seen.HighestModSeq)
	must(t, err)
	if s := changes.Status; s.UIDValidity != seen.UIDValidity || s.UIDNext <= seen.UIDNext || !changes.Forgotten || len(changes.Changed) != 2 {
		t.Errorf("a client that saw %+v gets %+v", seen, changes)
	}
	must(t, mb.CreateFolder(ctx, "New", ""))
	if s, _ := folderOf(t, mb, "New").Status(); s.UIDValidity == seenFolder.UIDValidity {
		t.Errorf("UIDVALIDITY %d is used again", s.UIDValidity)
	}
	inbox.SetFlags(ctx, uidsUpTo(1), mailstore.FlagsAdd, []mailstore.Flag{mailstore.Flagged}, 0)
	before := read(t, p.holder.d)
	must(t, mb.JumpAhead(ctx, &extent))
	if !slices.Equal(read(t, p.holder.d).lines, before.lines) {
		t.Error("repeating the jump changed the mailbox")
	}
	must(t, p.holder.d.Store.Check())
}

func TestCheckpointFormat(t *testing.T) {
	stored, err := cbor.Marshal(&Checkpoint{Round: 1, IsComplete: true, IsDiverged: true, AsOf: 2, Position: mailstore.Position{
		Epoch: 3, Counter: 4, Folders: []mailstore.FolderPosition{{ID: 5, UIDNext: 6, ModSeq: 7}}, Record: 8, Day: 9, ShapeSum: 10}})
	must(t, err)
	if got, want := hex.EncodeToString(stored), "a5010102a6010302040381a301050206030704080509060a03f504f50502"; got != want {
		t.Errorf("a checkpoint is stored as %s, want %s", got, want)
	}
}

type stream struct {
	io.Reader
	io.Writer
}

func encodeExchange(tb testing.TB, parts ...any) []byte {
	var b bytes.Buffer
	for _, x := range parts {
		if text, ok := x.(string); ok {
			b.WriteString(text)
		} else {
			must(tb, writeFrame(&b, x))
		}
	}
	return b.Bytes()
}

// FuzzReceive checks that no home can damage the store of the replica's node, or write other rows.
func FuzzReceive(f *testing.F) {
	first := &mailstore.Delta{Epoch: 3, Counter: 2,
		Shape:   &mailstore.Shape{Folders: []mailstore.ShapeFolder{{ID: 1, Name: "INBOX"}, {ID: 2, Name: "A"}}, Subscribed: []string{"A"}},
		Folders: []mailstore.FolderDelta{{FolderPosition: mailstore.FolderPosition{ID: 1, UIDNext: 3, ModSeq: 4}}},
		Messages: []mailstore.DeltaMessage{{Folder: 1, UID: 1, ModSeq: 2, Created: 2, Size: 4, Keywords: []string{"k"}},
			{Folder: 1, UID: 2, DeletedOn: 20000}},
		Delivered: bytes.Repeat([]byte{1}, 20)}
	second := &mailstore.Delta{Epoch: 3, Counter: 2, Shape: &mailstore.Shape{Folders: first.Shape.Folders[:1]},
		Folders: []mailstore.FolderDelta{{FolderPosition: mailstore.FolderPosition{ID: 1, UIDNext: 3, ModSeq: 9}, ListsAll: true,
			Changed: []byte{1, 5, 3, 1}, Expunged: [][2]mailstore.UID{{2, 2}}}}}
	good := encodeExchange(f,
		&request{Plans: []plan{{Mailbox: testMailbox, Delta: first, ListsRows: true, RowList: []rows.Name{{Key: rowPrefix + "x"}}}}},
		&header{Size: 4}, "a: b\x00", &header{}, "\x00", &row{Key: rowPrefix + "x", Value: []byte("v")},
		&request{Plans: []plan{{Mailbox: testMailbox, Round: 1, Delta: second, Rows: []row{{Key: rowPrefix + "x"}}}}})
	h := &memoryHolder{d: openStores(f, func(Deps) {})}
	receive := func(tb testing.TB, input []byte) {
		must(tb, h.Restart(tb.Context(), testMailbox))
		for c := NewConn(stream{bytes.NewReader(input), io.Discard}); c.Receive(tb.Context(), h.d, h) == nil; {
		}
		must(tb, h.d.Store.Check())
		must(tb, h.d.Rows.Scan("", func(key string, _ []byte) bool {
			if !bytes.HasPrefix([]byte(key), []byte(rowPrefix)) {
				tb.Errorf("row %q was written", key)
			}
			return true
		}))
	}
	if receive(f, good); h.checkpoint.Round != 2 {
		f.Fatalf("only %d of two valid rounds were accepted", h.checkpoint.Round)
	}
	f.Add(good)
	for _, key := range []string{rowPrefix + "x", "epoch"} {
		f.Add(encodeExchange(f, &request{Plans: []plan{{Mailbox: testMailbox, PagedDelta: first}}},
			&header{}, "\x00", &header{}, "\x00", []rows.Name{{Key: key}}, []byte("v"), []rows.Name{}))
	}
	f.Add(encodeExchange(f, &request{Plans: []plan{{Mailbox: testMailbox, Delta: first, Rows: []row{{Key: "epoch", Value: []byte{1}}}}}},
		&header{}, "\x00", &header{}, "\x00"))
	offered, offer := *first, &mailstore.BodyOffer{Delivered: deliveryID(1)}
	offered.Messages = []mailstore.DeltaMessage{{Folder: 1, UID: 1, ModSeq: 3, Created: 2, Size: 4, Offer: offer},
		{Folder: 1, UID: 2, DeletedOn: 20000, Offer: offer}, {Folder: 1, UID: 1, DeletedOn: 20000, Offer: offer}}
	f.Add(encodeExchange(f, &request{Plans: []plan{{Mailbox: testMailbox, Delta: &offered}}}, &header{Size: 4}, "a: b\x00", &header{}, "\x00"))
	f.Fuzz(func(t *testing.T, input []byte) { receive(t, input) })
}

func TestARoundIsDatedFromItsDescription(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		p.catchUp()
		p.deliver(100)
		described := time.Now()
		r, err := p.source.Next(t.Context(), 1, 1<<20, false)
		must(t, err)

		time.Sleep(5 * time.Second) // a slow disk
		p.send(r, 1<<30)
		if got := p.holder.checkpoint.AsOf; got != described.Unix() {
			t.Errorf("the replica claims %d s more than it has", got-described.Unix())
		}
	})
}

func TestReplicaHasTheKeywordsOfAMessageInAFullFolder(t *testing.T) {
	p := newPair(t)
	var used []mailstore.Flag
	for i := range mailstore.MaxKeywords {
		used = append(used, mailstore.Flag(fmt.Sprint("k", i)))
	}
	for name, flags := range map[string][]mailstore.Flag{"Trash": used, "INBOX": {"VIP", "Work"}} {
		draft, structure := newDraft(t, p.home, p.nextText(100))
		_, _, err := folderOf(t, p.box, name).Append(t.Context(), []mailstore.AppendMessage{{Draft: draft, Structure: structure, Flags: flags}})
		must(t, err)
	}
	moved, err := folderOf(t, p.box, "INBOX").Move(t.Context(), uidsUpTo(1), "Trash")
	must(t, err)
	p.catchUp()
	p.checkEqual()

	infos, _, err := folderOf(t, p.box, "Trash").SetFlags(t.Context(), moved.Dest, mailstore.FlagsRemove, []mailstore.Flag{"VIP"}, 0)
	if err != nil || fmt.Sprint(infos[0].Flags) != "[Work]" {
		t.Fatalf("got %v, %v", infos, err)
	}
	p.catchUp()
	p.checkEqual()
	if n := p.verify(); n != 0 {
		t.Errorf("a current replica needed %d repairs", n)
	}
}
