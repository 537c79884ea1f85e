package move

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/fxamacker/cbor/v2"
	"github.com/google/go-cmp/cmp"

	"posthouse/mailstore"
	"posthouse/mailstore/journal/journaltest"
	"posthouse/mailstore/log"
	"posthouse/mailstore/mime"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/transport"
)

var failedOver = mesh.MailboxID{1}

// home is an office with the mailbox failedOver.
type home struct {
	Deps
	tb    testing.TB
	disk  *journaltest.Disk
	quota int64
	now   time.Time
}

func newHome(tb testing.TB) *home {
	h := &home{tb: tb, disk: journaltest.NewDisk(tb), now: time.Unix(1795348800, 0)}
	h.start()
	return h
}

func (h *home) start() {
	j := h.disk.Open(h.tb)
	options := mailstore.Options{KeepDeleted: 14, Quota: func(mesh.MailboxID) int64 { return h.quota }, Now: func() time.Time { return h.now }}
	h.Deps = Deps{Store: mailstore.New(j, options), Rows: rows.New(j, time.Now), Journal: j,
		RowPrefixes: func(m mesh.MailboxID) []string { return []string{"cal/" + m.String() + "/"} }}
	h.must(j.Start(h.tb.Context()))
}

func (h *home) must(err error) {
	h.tb.Helper()
	if err != nil {
		h.tb.Fatal(err)
	}
}

func (h *home) box() *mailstore.Mailbox {
	box, err := h.Store.Mailbox(failedOver)
	h.must(err)
	return box
}

func (h *home) draft(subject string) (*log.Draft, *mime.Structure) {
	text := fmt.Sprintf("Subject: %s\r\n\r\n%s\r\n", subject, strings.Repeat("x", 500))
	m, err := h.message(h.tb.Context(), strings.NewReader(text), &item{Size: int64(len(text))})
	h.must(err)
	return m.Draft, m.Structure
}

// deliver derives the delivery ID from the subject. Like a relay, each home adds a different header field.
func (h *home) deliver(subject string, place ...mailstore.Place) {
	h.tb.Helper()
	d := mailstore.Delivery{Rcpts: []transport.Recipient{{Mailbox: failedOver}}, Places: place, Trace: fmt.Appendf(nil, "X-Home: %p\r\n", h)}
	d.Draft, d.Structure = h.draft(subject)
	copy(d.Envelope.ID[:], rows.Sum([]byte(subject)))
	results, err := h.Store.Deliver(h.tb.Context(), &d)
	if err != nil || results[0].Outcome != transport.Delivered {
		h.tb.Errorf("deliver %s: %v, %v", subject, results, err)
	}
}

func (h *home) append(folder, subject string, flags ...mailstore.Flag) {
	f, err := h.box().EnsureFolder(h.tb.Context(), folder, "")
	h.must(err)
	draft, structure := h.draft(subject)
	_, _, err = f.Append(h.tb.Context(), []mailstore.AppendMessage{{Draft: draft, Structure: structure, Flags: flags}})
	h.must(err)
}

func (h *home) each(visit func(name string, f *mailstore.Folder, m *mailstore.Message)) {
	for _, x := range h.box().Folders() {
		if x.NoSelect {
			continue
		}
		f, err := h.box().Folder(x.Name)
		h.must(err)
		_, infos, err := f.List()
		h.must(err)
		for _, info := range infos {
			m, err := f.Message(info.UID)
			h.must(err)
			visit(x.Name, f, m)
		}
	}
}

func (h *home) find(subject string) (folder *mailstore.Folder, uids []mailstore.UID) {
	h.tb.Helper()
	h.each(func(_ string, f *mailstore.Folder, m *mailstore.Message) {
		if m.Structure.Envelope.Subject == subject {
			folder, uids = f, []mailstore.UID{m.Info.UID}
		}
	})
	if folder == nil {
		h.tb.Fatalf("there is no message %q", subject)
	}
	return folder, uids
}

func (h *home) remove(subjects ...string) {
	for _, subject := range subjects {
		f, uids := h.find(subject)
		_, err := f.Remove(h.tb.Context(), uids)
		h.must(err)
	}
}

func (h *home) move(subject, to string) {
	f, uids := h.find(subject)
	_, err := f.Move(h.tb.Context(), uids, to)
	h.must(err)
}

func (h *home) contents() (all []string) {
	h.each(func(name string, _ *mailstore.Folder, m *mailstore.Message) {
		all = append(all, name+": "+m.Structure.Envelope.Subject)
	})
	deleted, err := h.box().Deleted()
	h.must(err)
	for _, d := range deleted {
		m, err := d.Message()
		h.must(err)
		all = append(all, "deleted: "+m.Structure.Envelope.Subject)
	}
	slices.Sort(all)
	return all
}

func (h *home) check(want ...string) {
	h.tb.Helper()
	slices.Sort(want)
	if diff := cmp.Diff(want, h.contents()); diff != "" {
		h.tb.Errorf("the mailbox differs (-want +got):\n%s", diff)
	}
	h.must(h.Store.Check())
}

// exchange runs both ends of a transfer. The sender's line breaks after limitBytes.
func exchange(limitBytes int, send, receive func(*Conn) error) error {
	a, b := net.Pipe()
	received := make(chan error)
	go func() {
		err := receive(NewConn(b))
		b.Close()
		received <- err
	}()
	err := send(NewConn(&cutConn{a, limitBytes}))
	a.Close()
	return errors.Join(err, <-received)
}

const noLimit = 1 << 30

func noProgress(int, int64, int64) {}

func firstHome(tb testing.TB) *home {
	h := newHome(tb)
	h.must(h.Store.Create(tb.Context(), failedOver, 0))
	return h
}

// copyTo makes the last round of a move.
func (h *home) copyTo(other *home) {
	ctx := h.tb.Context()
	h.must(exchange(noLimit, func(c *Conn) error {
		err := Send(ctx, h.Deps, c, failedOver, true, noProgress)
		return err
	}, func(c *Conn) error {
		_, err := Receive(ctx, other.Deps, c, failedOver, nil, func() error { return nil })
		return err
	}))
}

// copied returns another office with an exact copy, and the baseline of a failover to it.
func (h *home) copied() (*home, Baseline) {
	other := newHome(h.tb)
	other.now = h.now
	h.copyTo(other)
	state, err := h.box().State()
	h.must(err)
	p := mailstore.Position{Epoch: state.Epoch, Counter: state.Counter, Record: h.Journal.Applied()}
	for _, f := range state.Folders {
		p.Folders = append(p.Folders, mailstore.FolderPosition{ID: f.ID, UIDNext: f.UIDNext, ModSeq: f.ModSeq})
	}
	return other, Baseline{Position: p, AsOf: h.now}
}

func (h *home) sender(from *mailstore.Mailbox, base Baseline) func(*Conn) error {
	return func(c *Conn) error {
		_, err := HandOver(h.tb.Context(), h.Deps, c, from, base, noProgress)
		return err
	}
}

func (h *home) tryHandOver(to *home, base Baseline, limitBytes int) (result HandoverResult, err error) {
	ctx, from, into := h.tb.Context(), h.box(), to.box()
	err = exchange(limitBytes, h.sender(from, base), func(c *Conn) error {
		return AcceptHandover(ctx, to.Deps, c, into, Handover{Position: base.Position, Key: "progress", Space: "progress",
			AcceptsFiling: base.AcceptsFiling,
			Finish:        func(_ rows.Reader, r HandoverResult) error { result = r; return nil }})
	})
	return result, err
}

func (h *home) handOver(to *home, base Baseline, want HandoverResult) {
	h.tb.Helper()
	if got, err := h.tryHandOver(to, base, noLimit); err != nil || got != want {
		h.tb.Errorf("the handover returns %+v, %v; want %+v", got, err, want)
	}
}

func TestHandoverFollowsFolders(t *testing.T) {
	ctx, former := t.Context(), firstHome(t)
	for _, name := range []string{"Renamed here", "Renamed there", "Deleted here", "Deleted there"} {
		former.must(former.box().CreateFolder(ctx, name, ""))
	}
	current, base := former.copied()
	former.must(current.box().RenameFolder(ctx, "Renamed here", "Work"))
	former.must(current.box().DeleteFolder(ctx, "Deleted here"))
	current.append("Created here", "takes the next folder ID")
	former.must(former.box().RenameFolder(ctx, "Renamed there", "Other"))
	former.must(former.box().DeleteFolder(ctx, "Deleted there"))
	former.append("Renamed here", "a", mailstore.Seen, "Later")
	former.append("Other", "b")
	former.append("Deleted here", "c")
	former.append("New/Child", "d")
	former.must(former.box().CreateFolder(ctx, "Empty", ""))
	former.deliver("e", mailstore.Place{Folders: []string{"Archive", "New"}})
	current.now, current.quota = current.now.Add(time.Hour), 1

	former.handOver(current, base, HandoverResult{Messages: 5})
	current.check("Work: a", "Renamed there: b", "Deleted here: c", "New/Child: d", "Archive: e", "New: e",
		"Created here: takes the next folder ID")
	f, uids := current.find("a")
	if infos, _ := f.Infos(uids); !slices.Equal(infos[0].Flags, []mailstore.Flag{mailstore.Seen, "Later"}) ||
		!infos[0].Received.Equal(former.now) {
		t.Errorf("the message arrived as %+v", infos[0])
	}
	former.must(current.box().DeleteFolder(ctx, "Empty"))
	former.handOver(current, base, HandoverResult{Messages: 5})
	if _, err := current.box().Folder("Empty"); err == nil {
		t.Error("a repeated handover created a deleted folder again")
	}
}

func TestHandoverNeitherRepeatsNorResurrectsMail(t *testing.T) {
	former := firstHome(t)
	for _, subject := range []string{"moved there", "deleted there", "deleted here", "copied there"} {
		former.append("INBOX", subject)
	}
	current, base := former.copied()
	former.move("moved there", "Archive")
	former.move("deleted here", "Archive")
	former.remove("deleted there")
	f, uids := former.find("copied there")
	_, err := f.Copy(t.Context(), uids, "Archive")
	former.must(err)
	for _, subject := range []string{"resent", "resent and deleted", "resent later", "came and went"} {
		former.deliver(subject)
	}
	former.remove("came and went")
	current.deliver("resent")
	current.deliver("resent and deleted")
	current.remove("deleted here", "resent and deleted")
	current.now = current.now.AddDate(0, 0, 20) // nothing is recoverable any more

	former.handOver(current, base, HandoverResult{Messages: 1, Recoverable: 1})
	current.disk.Close(t)
	current.start()
	current.deliver("resent later")
	current.deliver("came and went")
	current.check("INBOX: moved there", "INBOX: deleted there", "INBOX: copied there", "INBOX: resent", "INBOX: resent later",
		"deleted: came and went")
	deleted, _ := current.box().Deleted()
	inbox, _ := current.box().Folder("INBOX")
	if n, err := inbox.Restore(t.Context(), deleted); n != 1 || err != nil {
		t.Errorf("recovered %d messages: %v", n, err)
	}
}

func TestHandoverRecognizesResentMailAfterAMove(t *testing.T) {
	first := firstHome(t)
	second, _ := first.copied()
	replica, base := second.copied()
	first.deliver("just before the move")
	first.copyTo(second)

	replica.deliver("just before the move") // resent after a failover
	want := replica.contents()
	second.handOver(replica, base, HandoverResult{})
	replica.check(want...)
}

func TestHandoverRacesWithResending(t *testing.T) {
	former := firstHome(t)
	current, base := former.copied()
	var want []string
	for i := range 150 {
		former.deliver(fmt.Sprint(i))
		want = append(want, fmt.Sprint("INBOX: ", i))
	}
	var relays sync.WaitGroup
	for relay := range 3 {
		relays.Go(func() {
			for i := 149 - relay; i >= 0; i -= 3 {
				current.deliver(fmt.Sprint(i))
			}
		})
	}
	_, err := former.tryHandOver(current, base, noLimit)
	relays.Wait()
	former.must(err)
	current.check(want...)
}

func TestInterruptedHandoverKeepsWhatTheUserDeletedInBetween(t *testing.T) {
	const messages = 2*batchMessages + 10
	former := firstHome(t)
	current, base := former.copied()
	for i := range messages {
		former.append("Sent", fmt.Sprint(i))
	}
	var seen []string
	for attempt := 0; ; attempt++ {
		result, err := former.tryHandOver(current, base, 110_000)
		seen = append(seen, current.contents()...)
		current.must(current.box().DeleteFolder(t.Context(), "Sent"))
		current.now = current.now.AddDate(0, 0, 20)
		current.disk.Close(t)
		current.start()
		if err == nil {
			if attempt == 0 || result.Messages != messages {
				t.Errorf("attempt %d ended with %+v", attempt, result)
			}
			break
		}
		if attempt > 5 {
			t.Fatal(err)
		}
	}
	slices.Sort(seen)
	if total := len(seen); total != messages || len(slices.Compact(seen)) != messages {
		t.Errorf("the user saw %d messages, want %d different ones", total, messages)
	}
}

// The second home adopts a message and fails over before its replica has it. Both former homes then return.
func TestTwoFormerHomesHandOverAMessageOnce(t *testing.T) {
	first := firstHome(t)
	second, firstBase := first.copied()
	third, secondBase := second.copied()
	first.append("Sent", "written")
	first.deliver("received")
	first.handOver(second, firstBase, HandoverResult{Messages: 2})
	first.handOver(third, firstBase, HandoverResult{Messages: 2})
	third.remove("written", "received")
	third.now = third.now.AddDate(0, 0, 20)
	_, err := second.tryHandOver(third, secondBase, noLimit)
	third.must(err)
	third.check()
}

func TestOriginalContinuesAboveTheUIDsOfAnAbandonedTakeover(t *testing.T) {
	ctx, original := t.Context(), firstHome(t)
	original.deliver("before")
	abandoned, base := original.copied()
	abandoned.must(abandoned.box().JumpAhead(ctx, &base.Position))
	abandoned.deliver("abandoned")
	original.deliver("meanwhile")
	_, used := abandoned.find("abandoned")
	_, kept := original.find("meanwhile")

	base.Position.Record = 0
	for range 2 { // as after a lost confirmation
		original.must(exchange(noLimit, abandoned.sender(abandoned.box(), base),
			func(c *Conn) error {
				return AcceptHandover(ctx, original.Deps, c, original.box(), Handover{Position: base.Position, IsReversed: true,
					Key: "progress", Space: "progress", Finish: func(rows.Reader, HandoverResult) error { return nil }})
			}))
	}
	original.deliver("after")
	_, adopted := original.find("abandoned")
	_, after := original.find("after")
	_, still := original.find("meanwhile")
	if len(adopted) != 1 || adopted[0] <= used[0] || after[0] != adopted[0]+1 || !slices.Equal(still, kept) {
		t.Errorf("abandoned UID %v became %v, the next is %v, and %v became %v", used, adopted, after, kept, still)
	}
}

func TestRestoredHomeIsComparedByContent(t *testing.T) {
	original := firstHome(t)
	for _, subject := range []string{"kept", "deleted lately", "deleted long ago"} {
		original.append("INBOX", subject)
	}
	restored, _ := original.copied()
	original.deliver("delivered and deleted long ago")
	restored.deliver("delivered and deleted long ago") // unlike a move, a backup keeps the delivery record
	original.remove("deleted long ago", "delivered and deleted long ago")
	original.now = original.now.AddDate(0, 0, 20)
	original.remove("deleted lately")
	original.append("Projects", "after the backup")
	for i := range 5 {
		original.deliver(fmt.Sprint("after the backup ", i))
	}
	current, base := original.copied()
	want := current.contents()

	restored.must(restored.Store.Renew(t.Context()))
	restored.now = original.now.Add(-time.Hour) // its clock is wrong
	restored.deliver("has a reused UID")
	restored.now = original.now.Add(time.Hour)
	restored.append("Customers", "has a reused folder ID")
	restored.deliver("came and went")
	restored.remove("came and went")
	restored.handOver(current, base, HandoverResult{Messages: 2, Recoverable: 2, IsDiverged: true})
	current.check(append(want, "INBOX: has a reused UID", "Customers: has a reused folder ID", "deleted: came and went",
		"deleted: deleted long ago")...)
}

func TestUndetectedOldImageDoesNotContinueThePosition(t *testing.T) {
	p := mailstore.Position{Epoch: 1, Counter: 7, Folders: []mailstore.FolderPosition{{ID: 1, UIDNext: 5, ModSeq: 9}}}
	for _, test := range []struct {
		epoch, counter uint32
		uidNext        mailstore.UID
		modSeq         mailstore.ModSeq
		want           bool
	}{{1, 7, 5, 9, true}, {1, 8, 6, 10, true}, {2, 7, 5, 9, false}, {1, 6, 5, 9, false}, {1, 7, 4, 9, false}, {1, 7, 5, 8, false}} {
		state := mailstore.State{Epoch: test.epoch, Counter: test.counter,
			Folders: []mailstore.FolderState{{ID: 1, UIDNext: test.uidNext, ModSeq: test.modSeq}}}
		if got := Continues(&state, &p); got != test.want {
			t.Errorf("%+v: got %t", test, got)
		}
	}
}

func TestOlderFormerHomeDoesNotResurrectRecoverableMail(t *testing.T) {
	former := firstHome(t)
	former.append("INBOX", "deleted")
	current, _ := former.copied()
	former.deliver("new")
	current.remove("deleted")
	from, into := former.box(), current.box()
	former.must(exchange(noLimit, func(c *Conn) error { return Give(t.Context(), former.Deps, c, from, noProgress) }, func(c *Conn) error {
		return MergeExceptDeleted(t.Context(), current.Deps, c, into, "From praha", func(rows.Reader) error { return nil })
	}))
	current.check("From praha: new", "deleted: deleted")
}

func TestHandoverProgressFormat(t *testing.T) {
	progress := handoverProgress{Messages: 1, Recoverable: 2, Bytes: 3, Folders: []uint32{7},
		Pending: []pendingMessage{{ID: transport.MessageID{9}, Size: 4, IsRecoverable: true}}}
	const want = "a50101020203030481070581a3015009000000000000000000000000000000020403f5"
	if got, err := cbor.Marshal(&progress); err != nil || hex.EncodeToString(got) != want {
		t.Errorf("the row is %x, %v", got, err)
	}
}

func frames(tb testing.TB, values ...any) []byte {
	var b bytes.Buffer
	for _, v := range values {
		if text, ok := v.(string); ok {
			b.WriteString(text)
		} else if err := Write(&b, v); err != nil {
			tb.Fatal(err)
		}
	}
	return b.Bytes()
}

func (h *home) accept(input []byte) error {
	return AcceptHandover(h.tb.Context(), h.Deps, NewConn(stream{bytes.NewReader(input), io.Discard}), h.box(),
		Handover{Key: "progress", Space: "progress", Finish: func(rows.Reader, HandoverResult) error { return nil }})
}

func TestHandoverRefusesInvalidOffers(t *testing.T) {
	h := firstHome(t)
	h.quota = 1 << 20
	for name, offer := range map[string]handoverMessage{
		"far over the quota": {ID: transport.MessageID{1}, Size: 2 << 30},
		"negative size":      {ID: transport.MessageID{1}, Size: -1},
		"wrong size":         {ID: transport.MessageID{1}, Size: 1},
		"unknown folder":     {ID: transport.MessageID{1}, Size: 2, Folders: []uint32{9}},
		"no ID":              {Size: 2},
	} {
		input := frames(t, &handoverPlan{}, &handoverBatch{Messages: []handoverMessage{offer}}, &item{Size: 2}, "\r\n", &handoverBatch{}, &item{})
		if err := h.accept(input); err == nil || errors.Is(err, errHandoverTooLarge) != (name == "far over the quota") {
			t.Errorf("%s: %v", name, err)
		}
	}
	h.check()
}

// A record with more than 65,536 keywords could not be decoded, which would stop the store.
func TestHandoverRefusesEndlessFlags(t *testing.T) {
	h := firstHome(t)
	offer := handoverMessage{ID: transport.MessageID{1}, Size: 2, Folders: []uint32{1}}
	for i := range 2000 {
		offer.Flags = append(offer.Flags, mailstore.Flag(fmt.Sprint("k", i)))
	}
	input := frames(t, &handoverPlan{Folders: []handoverFolder{{ID: 1, Name: "INBOX"}}}, &handoverBatch{Messages: []handoverMessage{offer}},
		&item{Size: 2}, "\r\n", &handoverBatch{}, &item{})
	if err := h.accept(input); !errors.Is(err, mailstore.ErrTooMany) {
		t.Errorf("got %v", err)
	}
	h.check()
}

func TestHandoverLimitCountsEveryCopy(t *testing.T) {
	h := firstHome(t)
	h.quota = 1 << 20
	plan := &handoverPlan{Folders: []handoverFolder{{ID: 1, Name: "INBOX"}, {ID: 2, Name: "Archive"}}}
	progress, err := cbor.Marshal(&handoverProgress{Bytes: 2*h.quota + handoverSlackBytes - 1000})
	h.must(err)
	h.must(h.Rows.Update(t.Context(), "progress", func(t *rows.Tx) error { t.Put("progress", progress); return nil }))
	for _, size := range []int64{0, 600} {
		offer := handoverMessage{ID: transport.MessageID{1}, Size: size, Folders: []uint32{1, 2}}
		if err := h.accept(frames(t, plan, &handoverBatch{Messages: []handoverMessage{offer}})); !errors.Is(err, errHandoverTooLarge) {
			t.Errorf("two copies of %d bytes: %v", size, err)
		}
	}
}

func FuzzAcceptHandover(f *testing.F) {
	const text = "Subject: a\r\n\r\n"
	size := int64(len(text))
	seed := frames(f, &handoverPlan{Folders: []handoverFolder{{ID: 1, Name: "INBOX"}, {ID: 7, Name: "New", Use: mailstore.Sent}}},
		&handoverBatch{Messages: []handoverMessage{
			{ID: transport.MessageID{1}, Size: size, Flags: []mailstore.Flag{"Later"}, Folders: []uint32{1, 7}},
			{ID: transport.MessageID{2}, Size: size},
		}}, &item{Size: size}, text, &item{Size: size}, text, &handoverBatch{}, &item{Key: "cal/x", Value: []byte("v")}, &item{})
	h := firstHome(f)
	h.must(h.accept(seed))
	h.check("INBOX: a", "Sent: a", "deleted: a")
	f.Add(seed)
	f.Fuzz(func(t *testing.T, input []byte) {
		h.tb = t
		if err := h.accept(input); err == nil && len(input) == 0 {
			t.Fatal("an empty handover was accepted")
		}
		h.must(h.Store.Check())
	})
}
