package move

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/fxamacker/cbor/v2"
	"github.com/google/go-cmp/cmp"

	"posthouse/mailstore"
	"posthouse/mailstore/rows"
)

// takenOver returns an office whose copy has become the live mailbox and accepts the filing of h.
func (h *home) takenOver() (*home, Baseline) {
	current, base := h.copied()
	h.must(current.box().JumpAhead(h.tb.Context(), &base.Position))
	base.AcceptsFiling = true
	return current, base
}

func homeWith(tb testing.TB, subjects ...string) *home {
	h := firstHome(tb)
	for _, subject := range subjects {
		h.append("INBOX", subject)
	}
	return h
}

func (h *home) flag(subject string, op mailstore.FlagOp, flags ...mailstore.Flag) {
	f, uids := h.find(subject)
	_, _, err := f.SetFlags(h.tb.Context(), uids, op, flags, 0)
	h.must(err)
}

func (h *home) copy(subject, to string) {
	f, uids := h.find(subject)
	_, err := f.Copy(h.tb.Context(), uids, to)
	h.must(err)
}

// moveByFlag moves a message as clients without MOVE do.
func (h *home) moveByFlag(subject, to string) {
	f, uids := h.find(subject)
	h.copy(subject, to)
	_, _, err := f.SetFlags(h.tb.Context(), uids, mailstore.FlagsAdd, []mailstore.Flag{mailstore.Deleted}, 0)
	h.must(err)
}

// filing returns the folder and flags of each copy, by subject.
func (h *home) filing() map[string][]string {
	all := map[string][]string{}
	h.each(func(name string, _ *mailstore.Folder, m *mailstore.Message) {
		for _, flag := range slices.Sorted(slices.Values(m.Info.Flags)) {
			name += " " + string(flag)
		}
		subject := m.Structure.Envelope.Subject
		all[subject] = append(all[subject], name)
	})
	return all
}

func (h *home) checkFiling(want map[string][]string) {
	h.tb.Helper()
	if diff := cmp.Diff(want, h.filing()); diff != "" {
		h.tb.Errorf("the filing differs (-want +got):\n%s", diff)
	}
	h.must(h.Store.Check())
}

// forgetProgress leaves the mailbox as a crash before the handover's last write does.
func (h *home) forgetProgress() {
	h.must(h.Rows.Update(h.tb.Context(), "progress", func(t *rows.Tx) error { t.Delete("progress"); return nil }))
}

func TestHandoverKeepsFiling(t *testing.T) {
	ctx := t.Context()
	former := homeWith(t, "same", "read", "unread", "filed", "copied", "deleted", "hidden", "moved by flag", "and back", "appended again")
	former.append("Old", "in a deleted folder")
	former.append("Trash", "emptied")
	former.flag("unread", mailstore.FlagsAdd, mailstore.Seen, "Later")
	current, base := former.takenOver()
	_, uidBefore := current.find("and back")

	former.flag("read", mailstore.FlagsAdd, mailstore.Seen, mailstore.Flagged, "$label1")
	former.flag("unread", mailstore.FlagsSet)
	former.must(former.box().CreateFolder(ctx, "New/Child", ""))
	former.move("filed", "New/Child")
	former.flag("filed", mailstore.FlagsAdd, mailstore.Answered)
	former.copy("copied", "Archive")
	former.flag("hidden", mailstore.FlagsAdd, mailstore.Deleted, mailstore.Seen)
	former.moveByFlag("moved by flag", "Archive")
	former.move("and back", "Archive")
	former.move("and back", "INBOX")
	former.remove("deleted", "emptied", "appended again")
	former.append("Archive", "appended again")
	former.must(former.box().DeleteFolder(ctx, "Old"))
	former.append("INBOX", "new and hidden", mailstore.Deleted)
	former.append("INBOX", "new and moved by flag")
	former.moveByFlag("new and moved by flag", "Archive")

	result := HandoverResult{Messages: 2, Filing: Filing{Refiled: 6, Trashed: 3}}
	former.handOver(current, base, result)
	former.handOver(current, base, result)
	current.disk.Close(t)
	current.start()
	current.checkFiling(map[string][]string{
		"same":                  {"INBOX"},
		"read":                  {`INBOX $label1 \Flagged \Seen`},
		"unread":                {"INBOX"},
		"filed":                 {`New/Child \Answered`},
		"copied":                {"INBOX", "Archive"},
		"deleted":               {"Trash"},
		"hidden":                {`Trash \Seen`},
		"moved by flag":         {"Archive"},
		"and back":              {"INBOX"},
		"appended again":        {"Archive"},
		"in a deleted folder":   {"Trash"},
		"emptied":               {"Trash"},
		"new and hidden":        {"Trash"},
		"new and moved by flag": {"Archive"},
	})
	if _, uid := current.find("and back"); !slices.Equal(uid, uidBefore) {
		t.Errorf("UID %v became %v", uidBefore, uid)
	}
}

func TestResentMailFollowsTheFormerHome(t *testing.T) {
	former := firstHome(t)
	current, base := former.takenOver()
	for _, subject := range []string{"same", "read", "filed", "deleted", "flagged here", "moved here"} {
		former.deliver(subject)
		current.deliver(subject)
	}
	former.flag("read", mailstore.FlagsAdd, mailstore.Seen)
	former.move("filed", "Archive")
	former.remove("deleted", "flagged here", "moved here")
	current.flag("flagged here", mailstore.FlagsAdd, mailstore.Flagged)
	current.move("moved here", "Junk")

	former.handOver(current, base, HandoverResult{Filing: Filing{Refiled: 2, Trashed: 1}})
	current.checkFiling(map[string][]string{"same": {"INBOX"}, "read": {`INBOX \Seen`}, "filed": {"Archive"}, "deleted": {"Trash"},
		"flagged here": {`INBOX \Flagged`}, "moved here": {"Junk"}})
}

// The replica has a round's new message, but neither the flag change nor the expunge that came before it.
func TestFilingIncludesAnInterruptedRound(t *testing.T) {
	former := homeWith(t, "read", "deleted")
	current, base := former.copied()
	checkpoint := base.Position
	former.flag("read", mailstore.FlagsAdd, mailstore.Seen)
	former.remove("deleted")
	former.append("INBOX", "new")
	current.flag("read", mailstore.FlagsAdd, mailstore.Draft) // uses up the two mod-sequences
	current.flag("read", mailstore.FlagsRemove, mailstore.Draft)
	current.append("INBOX", "new")

	var err error
	base.Position, err = current.box().Extent(checkpoint)
	former.must(errors.Join(err, current.box().JumpAhead(t.Context(), &base.Position)))
	base.Behind = checkpoint.Behind(&base.Position)
	base.AcceptsFiling = true
	former.handOver(current, base, HandoverResult{Filing: Filing{Refiled: 1, Trashed: 1}})
	current.checkFiling(map[string][]string{"read": {`INBOX \Seen`}, "deleted": {"Trash"}, "new": {"INBOX"}})
}

func TestFilingNeedsNoExpungeHistory(t *testing.T) {
	original := homeWith(t, "first", "kept", "middle", "also kept", "last")
	current, base := original.takenOver()
	original.remove("first", "middle", "last")
	former, _ := original.copied() // a copy forgets the expunges
	former.must(current.box().DeleteFolder(t.Context(), "Trash"))

	former.handOver(current, base, HandoverResult{Filing: Filing{Trashed: 3}})
	current.check("INBOX: kept", "INBOX: also kept", "Trash: first", "Trash: middle", "Trash: last")
}

func TestFilingIsDiscarded(t *testing.T) {
	for _, reason := range []string{"not accepted", "forked", "restored"} {
		t.Run(reason, func(t *testing.T) {
			former := homeWith(t, "read", "filed", "deleted")
			current, base := former.takenOver()
			want := current.filing()
			former.flag("read", mailstore.FlagsAdd, mailstore.Seen)
			former.move("filed", "Archive")
			former.remove("deleted")
			base.AcceptsFiling = reason != "not accepted"
			base.HasForked = reason == "forked"
			if reason == "restored" {
				former.must(former.Store.Renew(t.Context()))
			}

			former.handOver(current, base, HandoverResult{IsDiverged: base.AcceptsFiling})
			current.checkFiling(want)
		})
	}
}

// changeAtRandom makes one change that a user can see. All subjects have one length, so only content tells messages apart.
func (h *home) changeAtRandom(r *rand.Rand, subject string) {
	places := h.filing()[subject]
	if len(places) == 0 {
		return
	}
	to := []string{"INBOX", "Archive", "Junk", "Trash", "Projects"}[r.IntN(5)]
	_, err := h.box().EnsureFolder(h.tb.Context(), to, "")
	h.must(err)
	flag := []mailstore.Flag{mailstore.Seen, mailstore.Flagged, "Later"}[r.IntN(3)]
	isThere := slices.ContainsFunc(places, func(place string) bool { return strings.HasPrefix(place, to) })

	switch kind := r.IntN(6); {
	case kind == 0:
		h.remove(subject)
	case kind == 1 && !isThere:
		h.copy(subject, to)
	case kind <= 3 && !isThere:
		h.move(subject, to)
	case strings.Contains(places[len(places)-1], string(flag)):
		h.flag(subject, mailstore.FlagsRemove, flag)
	default:
		h.flag(subject, mailstore.FlagsAdd, flag)
	}
}

func TestFilingFollowsTheFormerHomeUnlessTheNewOneHasChanged(t *testing.T) {
	for seed := range uint64(20) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 1))
			subjects := strings.Split("abcdefghijkl", "")
			former := homeWith(t, subjects...)
			current, base := former.takenOver()
			for range 30 {
				former.changeAtRandom(r, subjects[r.IntN(len(subjects))])
			}
			want := former.filing()
			for _, subject := range subjects {
				if r.IntN(3) == 0 {
					current.changeAtRandom(r, subject)
					want[subject] = current.filing()[subject]
				} else if want[subject] == nil {
					want[subject] = []string{"Trash"}
				}
				if want[subject] == nil {
					delete(want, subject)
				}
			}

			if _, err := former.tryHandOver(current, base, r.IntN(100)); err == nil {
				t.Fatal("the line did not break")
			}
			_, err := former.tryHandOver(current, base, noLimit)
			former.must(err)
			current.checkFiling(want)

			for range 20 {
				current.changeAtRandom(r, subjects[r.IntN(len(subjects))])
			}
			current.forgetProgress()
			want = current.filing()
			_, err = former.tryHandOver(current, base, noLimit)
			former.must(err)
			current.checkFiling(want)
		})
	}
}

func TestRepeatedHandoverDoesNotCopyAgain(t *testing.T) {
	former := homeWith(t, "copied")
	current, base := former.takenOver()
	former.copy("copied", "Archive")
	former.handOver(current, base, HandoverResult{Filing: Filing{Refiled: 1}})
	current.remove("copied") // the copy in Archive
	current.forgetProgress()
	former.handOver(current, base, HandoverResult{})
	current.check("INBOX: copied")
}

func TestFilingCostsOnlyWhatChanged(t *testing.T) {
	const messages = 2*filingBatchEntries + 100
	ctx, former := t.Context(), firstHome(t)
	inbox, err := former.box().Folder("INBOX")
	former.must(err)
	var batch []mailstore.AppendMessage
	var uids []mailstore.UID
	for i := range messages {
		draft, structure := former.draft(fmt.Sprint(i))
		batch = append(batch, mailstore.AppendMessage{Draft: draft, Structure: structure})
		uids = append(uids, mailstore.UID(i+1))
	}
	_, _, err = inbox.Append(ctx, batch)
	former.must(err)

	for _, test := range []struct {
		name       string
		change     func() error
		limitBytes int
		want       Filing
	}{
		{"all are read and three are filed", func() error {
			_, _, flagErr := inbox.SetFlags(ctx, uids, mailstore.FlagsAdd, []mailstore.Flag{mailstore.Seen}, 0)
			_, err := inbox.Move(ctx, []mailstore.UID{5, 500, 1500}, "Junk")
			return errors.Join(flagErr, err)
		}, 400, Filing{Refiled: messages}},
		{"the others are filed", func() error {
			_, err := inbox.Move(ctx, uids, "Archive")
			return err
		}, 40 * messages, Filing{Refiled: messages - 3}},
	} {
		current, base := former.takenOver()
		former.must(test.change())
		if got, err := former.tryHandOver(current, base, test.limitBytes); err != nil || got.Filing != test.want {
			t.Errorf("%s: got %+v, %v", test.name, got, err)
		}
		current.checkFiling(former.filing())
	}
}

func TestRefileSkipsAMessageThatHasJustChanged(t *testing.T) {
	h := homeWith(t, "changed", "same")
	archive, err := h.box().Folder("Archive")
	h.must(err)
	var messages [][]mailstore.RefileStep
	h.each(func(_ string, f *mailstore.Folder, m *mailstore.Message) {
		messages = append(messages, []mailstore.RefileStep{{From: f, UID: m.Info.UID, ModSeq: m.Info.ModSeq, To: archive}})
	})
	h.flag("changed", mailstore.FlagsAdd, mailstore.Seen)

	if isApplied, err := h.box().Refile(t.Context(), messages); err != nil || !slices.Equal(isApplied, []bool{false, true}) {
		t.Errorf("got %v, %v", isApplied, err)
	}
	h.checkFiling(map[string][]string{"changed": {`INBOX \Seen`}, "same": {"Archive"}})
}

func TestFilingProgressFormat(t *testing.T) {
	progress := handoverProgress{IsFiled: true, Filing: Filing{Refiled: 3, Trashed: 4}}
	if got, err := cbor.Marshal(&progress); err != nil || hex.EncodeToString(got) != "a206f507a201030204" {
		t.Errorf("the row is %x, %v", got, err)
	}
}

func (h *home) acceptFiling(base Baseline, input []byte) error {
	return AcceptHandover(h.tb.Context(), h.Deps, NewConn(stream{bytes.NewReader(input), io.Discard}), h.box(), Handover{
		Position: base.Position, AcceptsFiling: base.AcceptsFiling, Key: "progress", Space: "progress",
		Finish: func(rows.Reader, HandoverResult) error { return nil },
	})
}

func filingFrames(tb testing.TB, isDiverged bool, b filingBatch) []byte {
	b.IsLast = true
	folders := []handoverFolder{{ID: 1, Name: "INBOX"}, {ID: 99, Name: "New"}}
	return frames(tb, &handoverPlan{Folders: folders, HasFiling: true, IsDiverged: isDiverged}, &handoverBatch{}, &b, &item{})
}

// placementOf describes a copy of a message in a folder.
func (h *home) placementOf(subject string, folder uint32) placement {
	f, uids := h.find(subject)
	infos, err := f.Infos(uids)
	h.must(err)
	return placement{Folder: folder, Received: infos[0].Received.Unix(), Size: infos[0].Size, Sum: shortSum(f, uids[0])}
}

func TestInvalidFilingIsRefused(t *testing.T) {
	h, base := homeWith(t, "a").takenOver()
	all := uidRange{Folder: 1, First: 1, Last: 9}
	for name, input := range map[string][]byte{
		"diverged":           filingFrames(t, true, filingBatch{Gone: []uidRange{all}}),
		"overlapping ranges": filingFrames(t, false, filingBatch{Gone: []uidRange{all, all}}),
		"endless flags":      filingFrames(t, false, filingBatch{Flagged: []uidRange{{1, 1, 1, make([]mailstore.Flag, 100)}}}),
		"large batch":        filingFrames(t, false, filingBatch{Placed: make([]placement, filingBatchEntries+1)}),
		"unknown folder":     filingFrames(t, false, filingBatch{Placed: []placement{h.placementOf("a", 50)}}),
	} {
		if err := h.acceptFiling(base, input); !errors.Is(err, errHandover) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if err := h.acceptFiling(Baseline{Position: base.Position}, filingFrames(t, false, filingBatch{Gone: []uidRange{all}})); err == nil {
		t.Error("a filing was applied although none was accepted")
	}

	h.quota = 1 << 20
	progress, err := cbor.Marshal(&handoverProgress{Bytes: 2*h.quota + handoverSlackBytes})
	h.must(err)
	h.must(h.Rows.Update(t.Context(), "progress", func(t *rows.Tx) error { t.Put("progress", progress); return nil }))
	copied := filingBatch{Placed: []placement{h.placementOf("a", 99)}}
	if err := h.acceptFiling(base, filingFrames(t, false, copied)); !errors.Is(err, errHandoverTooLarge) {
		t.Errorf("a copy beyond the limit: %v", err)
	}
	h.checkFiling(map[string][]string{"a": {"INBOX"}})
}

// FuzzAcceptFiling checks that no description removes a message or flags it as deleted.
func FuzzAcceptFiling(f *testing.F) {
	former := homeWith(f, "a", "b", "c")
	f.Add(filingFrames(f, false, filingBatch{
		Gone:    []uidRange{{Folder: 1, First: 1, Last: 2}},
		Flagged: []uidRange{{Folder: 1, First: 2, Last: 3, Flags: []mailstore.Flag{`\DELETED`, "Later"}}},
		Placed:  []placement{former.placementOf("a", 99), former.placementOf("a", 1)},
	}))
	f.Fuzz(func(t *testing.T, input []byte) {
		former.tb = t
		h, base := former.takenOver()
		err := h.acceptFiling(base, input)
		got := h.filing()
		for _, subject := range []string{"a", "b", "c"} {
			if len(got[subject]) == 0 || slices.ContainsFunc(got[subject], func(s string) bool { return strings.Contains(s, ` \Deleted`) }) {
				t.Errorf("%s is in %q after the result %v", subject, got[subject], err)
			}
		}
		h.must(h.Store.Check())
	})
}
