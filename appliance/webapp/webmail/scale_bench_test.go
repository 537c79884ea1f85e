package webmail

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"posthouse/appliance/users/portal"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/mailstore/journal"
	"posthouse/mailstore/kv"
	"posthouse/mailstore/log"
	"posthouse/mailstore/mime"
	"posthouse/mailstore/words"
	"posthouse/mesh"
)

// largeMailbox is an indexed mailbox on disk, and a webmail that serves it.
type largeMailbox struct {
	b       *testing.B
	mail    *access.Mailbox
	browser *formClient
	newest  access.ID // in the inbox
	next    int       // the number of the next message
}

// threadFolders are the folders of the five messages of each conversation.
var threadFolders = []string{"Archive", "Sent", "Archive", inbox, inbox}

func threadedMessage(i int) string {
	first, references := i-i%len(threadFolders), ""
	for n := first; n < i; n++ {
		references += fmt.Sprintf(" <%d@example.net>", n)
	}
	return fmt.Sprintf("From: ida@example.net\r\nTo: anna@company.test\r\nSubject: Order %06d\r\nMessage-ID: <%d@example.net>\r\n"+
		"In-Reply-To: <%d@example.net>\r\nReferences:%s\r\n\r\nHello.\r\n", first, i, max(first, i-1), references)
}

func newLargeMailbox(b *testing.B, messages int) *largeMailbox {
	x, ctx, dir := &largeMailbox{b: b}, context.Background(), b.TempDir()
	j, err := journal.Open(ctx, journal.Options{Log: log.Options{Dir: dir + "/log"}, View: kv.Options{Dir: dir + "/view", Ballast: -1}})
	x.check(err)
	store := mailstore.New(j, mailstore.Options{})
	index, err := words.Open(ctx, kv.Options{Dir: dir + "/words", Delay: time.Second, OverlayBytes: 8 << 20, MemTable: 8 << 20, Ballast: -1})
	x.check(err)
	b.Cleanup(func() { index.Close(); j.Close(); store.Close() })
	indexer := access.NewIndexer(index, store, slog.New(slog.DiscardHandler))
	x.check(j.Start(ctx))
	x.check(store.Create(ctx, mesh.MailboxID{1}, 0))
	x.mail, err = access.New(access.Deps{OpenMailbox: store.Mailbox, NewDraft: j.NewDraft, WaitForSpace: j.Admit, Index: index}).
		Mailbox(mesh.MailboxID{1})
	x.check(err)
	for x.next < messages {
		x.append(j, 1000)
	}
	x.check(indexer.CatchUp(ctx))
	server, _, _ := newWebmail(b, func(d *fakes) {
		d.Mail = func(context.Context, portal.User) (access.Mail, error) { return x.mail, nil }
	})
	x.browser = newFormClient(b, server)
	return x
}

func (x *largeMailbox) check(err error) {
	x.b.Helper()
	if err != nil {
		x.b.Fatal(err)
	}
}

// append stores n messages with one request for each folder.
func (x *largeMailbox) append(j *journal.Journal, n int) {
	byFolder := map[string][]mailstore.AppendMessage{}
	for range n {
		text, draft, name := threadedMessage(x.next), j.NewDraft(), threadFolders[x.next%len(threadFolders)]
		_, err := io.WriteString(draft, text)
		x.check(err)
		x.check(draft.Seal(x.b.Context()))
		structure, err := mime.Parse(strings.NewReader(text), int64(len(text)))
		x.check(err)
		byFolder[name] = append(byFolder[name], mailstore.AppendMessage{
			Draft: draft, Structure: structure, Flags: []mailstore.Flag{mailstore.Seen}, Received: time.Unix(int64(1_700_000_000+x.next), 0),
		})
		x.next++
	}
	for name, messages := range byFolder {
		f, err := x.mail.Box.Folder(name)
		x.check(err)
		validity, uids, err := f.Append(x.b.Context(), messages)
		if x.check(err); name == inbox {
			x.newest = access.ID{Folder: validity, UID: uids[len(uids)-1]}
		}
	}
}

// listAndOpen makes the mailbox requests of a page with an open message, without rendering it.
func (x *largeMailbox) listAndOpen() {
	ctx := x.b.Context()
	_, err := x.mail.Folders(ctx)
	x.check(err)
	_, err = x.mail.Wait(ctx, 0)
	x.check(err)
	page, err := x.mail.Search(ctx, inbox, access.Query{}, 0, 50)
	x.check(err)
	var ids []access.ID
	for _, m := range page.Messages {
		ids = append(ids, m.ID)
	}
	summaries, err := x.mail.ConversationSummaries(ctx, ids)
	x.check(err)
	conversation, err := x.mail.Conversation(ctx, x.newest)
	if x.check(err); len(conversation) != len(threadFolders) || summaries[49].Messages != len(threadFolders) {
		x.b.Fatalf("the conversations have %d and %d messages", len(conversation), summaries[49].Messages)
	}
}

func processCPUTime() time.Duration {
	var usage syscall.Rusage
	syscall.Getrusage(syscall.RUSAGE_SELF, &usage)
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// BenchmarkMailboxSize compares a mailbox of 100,000 messages with one of 5,000. It alternates
// between them and reports medians and their ratios. The target for the complete requests, list and
// open, is a ratio below 1.5. The other sort orders list the whole inbox, two fifths of the messages.
func BenchmarkMailboxSize(b *testing.B) {
	mailboxes := []*largeMailbox{newLargeMailbox(b, 5_000), newLargeMailbox(b, 100_000)}
	for _, c := range []struct {
		name    string
		request func(*largeMailbox)
	}{
		{"list", func(x *largeMailbox) { x.browser.open("/webmail").wantText(fmt.Sprintf("Order %06d", x.next-5)) }},
		{"open", func(x *largeMailbox) { x.browser.open("/webmail?open=" + x.newest.String()).wantText("Hello.") }},
		{"oldest", func(x *largeMailbox) { x.browser.open("/webmail?sort=oldest").wantText("Order 000000") }},
		{"size", func(x *largeMailbox) {
			x.browser.open("/webmail?sort=size").wantText(fmt.Sprintf("Order %06d", x.next-5))
		}},
		{"sender", func(x *largeMailbox) {
			x.browser.open("/webmail?sort=sender").wantText(fmt.Sprintf("Order %06d", x.next-5))
		}},
		{"access", (*largeMailbox).listAndOpen},
		{"move and access", func(x *largeMailbox) {
			for _, to := range []string{"Archive", inbox} {
				ids, err := x.mail.Move(b.Context(), []access.ID{x.newest}, to)
				x.check(err)
				x.newest = ids[0]
				x.listAndOpen()
			}
		}},
	} {
		b.Run(c.name, func(b *testing.B) {
			var wall, cpu [2][]time.Duration
			for b.Loop() {
				for i, x := range mailboxes {
					start, startCPU := time.Now(), processCPUTime()
					c.request(x)
					wall[i], cpu[i] = append(wall[i], time.Since(start)), append(cpu[i], processCPUTime()-startCPU)
				}
			}
			median := func(d []time.Duration) float64 { slices.Sort(d); return d[len(d)/2].Seconds() * 1000 }
			for clock, times := range map[string][2][]time.Duration{"wall": wall, "cpu": cpu} {
				b.ReportMetric(median(times[0]), clock+"-ms-5k")
				b.ReportMetric(median(times[1]), clock+"-ms-100k")
				b.ReportMetric(median(times[1])/median(times[0]), clock+"-ratio")
			}
		})
	}
}
