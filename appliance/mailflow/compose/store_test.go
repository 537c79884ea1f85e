package compose

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/users/sharing"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
)

func offer() Draft {
	return Draft{From: "anna@company.test", To: "jan@example.net", Subject: "Offer", Text: "One"}
}

// wantDrafts compares the messages in a folder, each written as its body and its sorted file names.
func (f *fixture) wantDrafts(folder string, want ...string) {
	f.Helper()
	var got []string
	for _, m := range f.list(folder) {
		body, files := f.contents(m.ID)
		got = append(got, strings.Join(append([]string{strings.TrimSpace(body)}, slices.Sorted(maps.Keys(files))...), " "))
	}
	slices.Sort(got)
	if slices.Sort(want); !slices.Equal(got, want) {
		f.Errorf("drafts %q, want %q", got, want)
	}
}

// rewrite changes a draft's message as a mail client does.
func (f *fixture) rewrite(message access.ID, old, new string) {
	f.Helper()
	text := strings.Replace(f.raw(message), old, new, 1)
	_, err := f.Mail.SaveDraft(f.Context(), access.NewMessage{Content: strings.NewReader(text)}, message)
	f.must(err)
}

func TestAutosaveWritesOnlyTheRow(t *testing.T) {
	f := newFixture(t)
	editor := f.newTab("a", offer())
	first := editor.save(Autosave, "plan.txt").Message
	for _, text := range []string{"Two", "Three"} {
		editor.Draft.Text = text
		editor.save(Autosave)
		f.wait(IdleTime - time.Second)
	}
	if got := f.list(draftsFolder); len(got) != 1 || got[0].ID != first.ID {
		t.Fatalf("the message was rewritten while typing: %+v", got)
	}
	if text := f.openTab("b", first).Draft.Text; text != "Three" {
		t.Errorf("another tab opens %q", text)
	}
	f.wait(time.Second)
	f.wantDrafts(draftsFolder, "Three plan.txt")
	if text := f.openTab("b", first).Draft.Text; text != "Three" {
		t.Errorf("a link to the replaced message opens %q", text)
	}
	editor.Draft.Text = "Four" // the tab has not heard of the new message
	editor.save(Close)
	f.wantDrafts(draftsFolder, "Four plan.txt")
	editor.Draft.Files = nil
	editor.save(Autosave)
	f.wantDrafts(draftsFolder, "Four")
}

func TestIdleDraftIsWrittenAfterARestart(t *testing.T) {
	f := newFixture(t)
	editor := f.newTab("a", offer())
	editor.save(Autosave)
	editor.Draft.Text = "Two"
	editor.save(Autosave)
	f.elapsed.Add(int64(IdleTime))
	state, err := f.Mail.Wait(t.Context(), 0)
	f.must(err)
	ctx, stop := context.WithCancel(t.Context())
	stopped := make(chan error)
	go func() { stopped <- NewStore(f.store.d).Run(ctx) }()
	_, err = f.Mail.Wait(t.Context(), state)
	stop()
	f.must(errors.Join(err, <-stopped))
	f.wantDrafts(draftsFolder, "Two")
}

func TestStaleTabGetsACopy(t *testing.T) {
	f := newFixture(t)
	desk := f.newTab("desk", offer())
	message := desk.save(Autosave, "plan.txt", "old.txt").Message
	phone := f.openTab("phone", message)
	phone.Draft.Text, phone.Draft.Files = "From the phone", phone.Draft.Files[:1]
	phone.save(Autosave, "photo.txt")

	if result := desk.save(Close); !result.IsOutdated {
		t.Errorf("closing a stale tab without changes: %+v", result)
	}
	desk.Draft.Text = "From the desk"
	if result := desk.post(Autosave); !result.IsCopy || !slices.Equal(result.MissingFiles, []string{"old.txt"}) {
		t.Errorf("saving a stale tab: %+v", result)
	}
	if result := desk.save(Close); !result.IsCopy { // the first response was lost
		t.Errorf("saving it again: %+v", result)
	}
	if result := desk.save(Close); result.IsCopy {
		t.Error("the copy conflicts with itself")
	}
	f.wantDrafts(draftsFolder, "From the desk plan.txt", "From the phone photo.txt plan.txt")
}

func TestRetriedAndReorderedSavesDoNotConflict(t *testing.T) {
	f := newFixture(t)
	editor := f.newTab("a", offer())
	editor.post(Autosave, "plan.txt")
	editor.Sequence--
	editor.post(Autosave, "plan.txt")
	editor.save(Autosave, "plan.txt")
	delayed := *editor
	delayed.Draft.Text, editor.Draft.Text = "Two", "Three"
	editor.Sequence++
	editor.post(Close)
	if result := delayed.post(Close); !result.IsOutdated {
		t.Errorf("an overtaken request: %+v", result)
	}
	f.wantDrafts(draftsFolder, "Three plan.txt")
}

// Tabs and a mail client add words at random, and responses get lost. Every saved word must remain in some draft.
func TestNoSavedWordIsLost(t *testing.T) {
	for seed := range uint64(5) {
		f, random := newFixture(t), rand.New(rand.NewPCG(seed, 0))
		tabs := []*tab{f.newTab("first", offer())}
		tabs[0].save(Autosave, "plan.txt")
		var words []string
		for step := range 40 {
			word, drafts := fmt.Sprintf("w%02d", step), f.list(draftsFolder)
			editor, message := tabs[random.IntN(len(tabs))], drafts[random.IntN(len(drafts))]
			switch action := random.IntN(8); action {
			case 0:
				tabs = append(tabs, f.openTab(word, message.Ref()))
			case 1:
				f.wait(IdleTime)
			case 2:
				f.rewrite(message.ID, "One", "One\r\n"+word)
				words = append(words, word)
			default:
				editor.Draft.Text += "\n" + word
				if words = append(words, word); action == 3 {
					editor.post(Autosave)
				} else {
					editor.save(Reason(random.IntN(2)))
				}
			}
		}
		f.wait(SweepInterval)
		all := ""
		for _, m := range f.list(draftsFolder) {
			body, files := f.contents(m.ID)
			if all += body; len(files) != 1 {
				t.Errorf("seed %d: a draft has the files %q", seed, files)
			}
		}
		for _, word := range words {
			if !strings.Contains(all, word) {
				t.Errorf("seed %d: %s is lost", seed, word)
			}
		}
	}
}

func TestRecipientsReturnAsTyped(t *testing.T) {
	f := newFixture(t)
	d := offer()
	d.To, d.Cc = "tom@example.net;eva@company.test,  petra@", "Zdena Malá; jitka@example.net"
	message := f.newTab("a", d).save(Close).Message
	if got := f.openTab("b", message).Draft; got.To != d.To || got.Cc != d.Cc {
		t.Errorf("To %q, Cc %q", got.To, got.Cc)
	}
	f.must(f.store.deleteRow(t.Context(), f.Account, f.list(draftsFolder)[0].Envelope.MessageID)) // as a colleague sees it
	if got := f.openTab("b", message).Draft; got.To != "tom@example.net, eva@company.test, petra@" || got.Cc != d.Cc {
		t.Errorf("without the row: To %q, Cc %q", got.To, got.Cc)
	}
}

func TestMailClientDrafts(t *testing.T) {
	f := newFixture(t)
	editor := f.openTab("a", f.add(draftsFolder, "draft-with-reply-to.eml"))
	editor.Draft.Text = "Changed"
	editor.save(Close)
	if sent, _ := editor.send(); !strings.Contains(f.raw(sent), "Reply-To: info@company.test\r\n") {
		t.Error(f.raw(sent))
	}

	// Drafts without a Message-ID, or with the same one, stay apart.
	var messages []access.Ref
	for _, text := range []string{"Subject: 1\n\nA", "Subject: 2\n\nB", "Message-ID: <1@x>\n\nC", "Message-ID: <1@x>\n\nD"} {
		messages = append(messages, f.add(draftsFolder, text))
	}
	for _, message := range messages {
		editor := f.openTab("a", message)
		editor.Draft.Text += "2"
		editor.save(Autosave)
	}
	f.wait(IdleTime)
	f.wantDrafts(draftsFolder, "A2", "B2", "C2", "D2")

	if _, err := f.store.OpenMessage(t.Context(), f.Account, f.add("INBOX", "thread-1.eml")); !errors.Is(err, ErrNotFound) {
		t.Errorf("a received message opens as a draft: %v", err)
	}
	long := strings.Repeat("A line of a long text.\r\n", 100_000)
	sent, _ := f.openTab("a", f.add(draftsFolder, "From: anna@company.test\n\n"+long)).send()
	if _, files := f.contents(sent); !strings.Contains(fmt.Sprint(files), long) {
		t.Error("a text that is too long for the editor was shortened")
	}
}

func TestChangesOfMailClients(t *testing.T) {
	remove := func(f *fixture, message access.ID) { f.must(f.Mail.Delete(f.Context(), []access.ID{message})) }
	change := func(f *fixture, message access.ID) { f.rewrite(message, "One", "Client") }
	trash := func(f *fixture, message access.ID) {
		_, err := f.Mail.Move(f.Context(), []access.ID{message}, string(mailstore.Trash))
		f.must(err)
	}
	for name, c := range map[string]struct {
		client   func(*fixture, access.ID)
		isTyping bool
		want     []string
	}{
		"deleted":              {remove, false, nil},
		"changed":              {change, false, []string{"Client plan.txt"}},
		"deleted while typing": {remove, true, []string{"Two"}},
		"trashed while typing": {trash, true, []string{"Two plan.txt"}},
		"changed while typing": {change, true, []string{"Client plan.txt", "Two plan.txt"}},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			editor := f.newTab("a", offer())
			message := editor.save(Autosave, "plan.txt").Message.ID
			wantRows := 0
			if c.isTyping {
				editor.Draft.Text, wantRows = "Two", 1
				editor.save(Autosave)
			}
			c.client(f, message)
			f.wait(SweepInterval)
			if f.wantDrafts(draftsFolder, c.want...); f.countRows() != wantRows {
				t.Errorf("%d rows, want %d", f.countRows(), wantRows)
			}
			editor.Draft.Text = "Three"
			result := editor.save(Autosave)
			if result.IsCopy != strings.HasPrefix(name, "changed") || len(result.MissingFiles) > 0 != strings.HasPrefix(name, "deleted") {
				t.Errorf("the next save: %+v", result)
			}
		})
	}
}

func TestReplyInSharedMailbox(t *testing.T) {
	f := newFixture(t)
	o := f.original(sharedInbox, "thread-1.eml")
	editor := f.newTab("a", Reply(testAuthor(), o, false))
	editor.SharedNumber = sharedNumber
	message := editor.save(Close).Message
	if got := f.list(sharedInbox + "/" + draftsFolder); len(got) != 1 || sharing.WrittenBy.Address(got[0].Flags) != f.Address {
		t.Fatalf("shared drafts %+v", got)
	}
	if saved, err := f.store.OpenReply(t.Context(), f.Account, o); err != nil || saved.Draft.ID != editor.Draft.ID {
		t.Errorf("replying again: %+v, %v", saved, err)
	}
	f.Account = &Account{Owner: Owner{Address: "david@company.test"}, Mail: f.Mail, Shared: f.Shared}
	if _, err := f.store.OpenReply(t.Context(), f.Account, o); !errors.Is(err, ErrNotFound) {
		t.Errorf("a colleague's reply continues Anna's draft: %v", err)
	}
	if _, out := f.openTab("b", message).send(); out.Answers != o.Ref {
		t.Errorf("sent by a colleague, it answers %v, want %v", out.Answers, o.Ref)
	}
	f.wantDrafts(sharedInbox + "/" + draftsFolder)
}

func TestTooLargeUploadKeepsTheText(t *testing.T) {
	f := newFixture(t)
	editor := f.newTab("a", offer())
	editor.save(Autosave, "plan.txt")
	editor.Draft.Text = "Two"
	editor.Uploads = uploadsOf(&Upload{Name: "video.mp4", Content: strings.NewReader(strings.Repeat("x", 4<<20))})
	if tooLarge, ok := errors.AsType[*TooLargeError](editor.save(Autosave).Refusal); !ok || tooLarge.Name != "video.mp4" {
		t.Errorf("refusal %v", tooLarge)
	}
	f.wantDrafts(draftsFolder, "Two plan.txt")
}

func TestRestoreAfterSending(t *testing.T) {
	f := newFixture(t)
	d := offer()
	d.Text, d.HTML = "", `<b>One</b><img src="cid:logo">`
	editor := f.newTab("a", d)
	editor.Uploads = uploadsOf(&Upload{Name: "logo.png", Type: "image/png", ContentID: "logo", Content: strings.NewReader("png")})
	editor.save(Autosave)
	editor.Uploads = nil
	editor.save(Autosave, "plan.txt")
	sent, out := editor.send()
	if f.wantDrafts(draftsFolder); f.countRows() != 0 {
		t.Error("the row of a sent draft remains")
	}
	for range 2 {
		f.must(f.store.Restore(t.Context(), f.Account, out.Snapshot, 0, openerOf(f.raw(sent))))
		f.must(f.store.Remove(t.Context(), f.Account, out.Snapshot))
	}
	if result := editor.post(Send); !result.IsOutdated {
		t.Errorf("a late repeat of Send: %+v", result)
	}
	restored := f.list(draftsFolder)
	if len(restored) != 1 {
		t.Fatalf("%d drafts", len(restored))
	}
	again, _ := f.openTab("b", restored[0].Ref()).send()
	want := map[string]string{"logo.png": "image/png\npng", "plan.txt": "text/plain\nplan.txt"}
	if body, files := f.contents(again); !strings.Contains(body, d.HTML) || !maps.Equal(files, want) {
		t.Errorf("body %q, files %q", body, files)
	}
}

func TestDraftSentFromAnotherOfficeGoesToTrash(t *testing.T) {
	f := newFixture(t)
	saved := f.newTab("a", offer()).save(Autosave, "plan.txt")
	var sent strings.Builder
	f.must(Encode(&sent, &saved.Draft, f.store.d.Now().Add(time.Minute), nil, 1<<20))
	f.add(string(mailstore.Sent), sent.String())
	f.wait(SweepInterval)
	f.wantDrafts(draftsFolder)
	f.wantDrafts(string(mailstore.Trash), "One plan.txt")
}

func TestSharedMailboxThatFails(t *testing.T) {
	for name, failure := range map[string]error{"unreachable": errors.New("timeout"), "forbidden": access.ErrForbidden} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			typing, sending := f.newTab("a", offer()), f.newTab("b", offer())
			typing.SharedNumber, sending.SharedNumber = sharedNumber, sharedNumber
			typing.save(Autosave)
			typing.Draft.Text = "Two"
			typing.save(Autosave)
			sent, out := sending.send()

			f.sharedErr = failure
			f.reconnect()
			typing.Draft.Text = "Three"
			typing.save(Autosave)
			f.elapsed.Add(int64(IdleTime))
			if err := f.store.flush(t.Context(), f.Account, typing.Draft.ID); err == nil {
				t.Error("the draft was written to a mailbox that fails")
			}
			f.must(f.store.Restore(t.Context(), f.Account, out.Snapshot, 0, openerOf(f.raw(sent))))
			f.wantDrafts(draftsFolder, "One")

			f.sharedErr = nil
			f.reconnect()
			f.wait(SweepInterval)
			f.wantDrafts(sharedInbox+"/"+draftsFolder, "Three")
		})
	}
}

// BenchmarkSave shows that the cost of an autosave does not depend on the attachments.
func BenchmarkSave(b *testing.B) {
	for _, c := range []struct {
		name      string
		reason    Reason
		fileBytes int
	}{{"autosave/1B", Autosave, 1}, {"autosave/3MB", Autosave, 3_000_000}, {"close/3MB", Close, 3_000_000}} {
		b.Run(c.name, func(b *testing.B) {
			editor := newFixture(b).newTab("a", offer())
			editor.Uploads = uploadsOf(&Upload{Name: "a.bin", Content: strings.NewReader(strings.Repeat("x", c.fileBytes))})
			editor.save(Autosave)
			editor.Uploads = nil
			for b.Loop() {
				editor.Draft.Text = fmt.Sprint(editor.Sequence)
				editor.save(c.reason)
			}
		})
	}
}
