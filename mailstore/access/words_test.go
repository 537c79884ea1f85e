package access

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"

	"posthouse/mailstore"
	"posthouse/mailstore/journal/journaltest"
	"posthouse/mailstore/kv"
	"posthouse/mailstore/words"
	"posthouse/mesh"
	"posthouse/mesh/panics"
	"posthouse/transport"
)

// office is a store with one mailbox, which is searched both with and without an index.
type office struct {
	ctx     context.Context
	t       rapid.TB
	store   *mailstore.Store
	index   *words.Index
	indexer *Indexer
	with    *Mailbox
	without *Mailbox
}

// newOffice opens the store on disk and the index in kept.
func newOffice(tb testing.TB, t rapid.TB, disk *journaltest.Disk, kept *kv.Memory) *office {
	o := &office{ctx: context.Background(), t: t}
	j := disk.Open(tb)
	o.store = mailstore.New(j, mailstore.Options{KeepDeleted: 14})
	var err error
	o.index, err = words.Open(tb.Context(), kv.Options{Memory: true, Kept: kept})
	o.check(err)
	o.indexer = NewIndexer(o.index, o.store, slog.New(slog.DiscardHandler))
	o.check(j.Start(tb.Context()))
	id := mesh.MailboxID{0: 1}
	o.check(o.store.Create(tb.Context(), id, 0))
	deps := Deps{OpenMailbox: o.store.Mailbox, NewDraft: j.NewDraft, WaitForSpace: j.Admit}
	o.without, err = New(deps).Mailbox(id)
	o.check(err)
	deps.Index = o.index
	o.with, err = New(deps).Mailbox(id)
	o.check(err)
	return o
}

func (o *office) check(err error) {
	if err != nil {
		o.t.Helper()
		o.t.Fatal(err)
	}
}

func (o *office) close(tb testing.TB, disk *journaltest.Disk) {
	o.check(o.index.Close())
	disk.Close(tb)
	o.store.Close()
}

// vocabulary has the difficult cases: accents, punctuation, substrings of other words and long
// words.
var vocabulary = []string{
	"Králová", "kral", "lova", "Faktura", "faktury", "za", "říjen", "2026", "12.50", "a", "ada@company.com", "<b>", "R&D", "Łódź",
	"straße", "don't",
	"příloha", "řeka-most", strings.Repeat("dlouhé", 12), strings.Repeat("x", 63) + "y", strings.Repeat("0123456789", 20), "日本語テキスト",
}

func drawWords(t *rapid.T, most int) string {
	between := rapid.SampledFrom([]string{" ", ", ", "\r\n", ""}).Draw(t, "between")
	return strings.Join(rapid.SliceOfN(rapid.SampledFrom(vocabulary), 0, most).Draw(t, "words"), between)
}

func drawMessage(t *rapid.T) string {
	line := func() string { return strings.ReplaceAll(drawWords(t, 3), "\r\n", " ") }
	text := "From: " + line() + " <eva@company.com>\r\nTo: ada@company.com\r\nX-Other: " + line() + "\r\nSubject: " + line() +
		"\r\nMIME-Version: 1.0\r\n"
	switch rapid.IntRange(0, 2).Draw(t, "form") {
	case 0:
		return text + "Content-Type: text/plain; charset=utf-8\r\n\r\n" + drawWords(t, 8)
	case 1:
		return text + "Content-Type: text/html; charset=utf-8\r\n\r\n<p title=\"" + line() + "\">" +
			drawWords(t, 4) + "<i>" + drawWords(t, 4) + "</i><br>za"
	}
	return text + "Content-Type: multipart/mixed; boundary=x\r\n\r\n--x\r\n\r\n" + drawWords(t, 8) +
		"\r\n--x\r\nContent-Type: application/pdf; name=\"faktura.pdf\"\r\n\r\n" + drawWords(t, 8) + "\r\n--x--\r\n"
}

// drawPart returns a substring of text that may occur in a message.
func drawPart(t *rapid.T) string {
	s := []rune(strings.ReplaceAll(drawWords(t, 3), "\r\n", " "))
	from := rapid.IntRange(0, len(s)).Draw(t, "from")
	return string(s[from:rapid.IntRange(from, len(s)).Draw(t, "to")])
}

func drawQuery(t *rapid.T, depth int) Query {
	var q Query
	for range rapid.IntRange(1, 2).Draw(t, "keys") {
		s := drawPart(t)
		switch kind := rapid.IntRange(0, 7).Draw(t, "key"); {
		case kind == 0:
			q.Participants = append(q.Participants, s)
		case kind == 1:
			q.Subject = append(q.Subject, s)
		case kind == 2:
			q.Body = append(q.Body, s)
		case kind == 3:
			q.Fields = append(q.Fields, Field{rapid.SampledFrom([]string{"From", "to", "X-Other", "Subject"}).Draw(t, "field"), s})
		case kind == 4 && depth > 0:
			q.Not = append(q.Not, drawQuery(t, depth-1))
		case kind == 5 && depth > 0:
			q.Or = append(q.Or, [2]Query{drawQuery(t, depth-1), drawQuery(t, depth-1)})
		default:
			q.Text = append(q.Text, s)
		}
	}
	return q
}

// compare checks that a query has the same results with and without the index.
func (o *office) compare(q Query) {
	o.t.Helper()
	for _, folder := range []string{"", "INBOX"} {
		want, err := o.without.Search(o.ctx, folder, q, 0, 1000)
		o.check(err)
		got, err := o.with.Search(o.ctx, folder, q, 0, 1000)
		o.check(err)
		if fmt.Sprint(ids(got.Messages)) != fmt.Sprint(ids(want.Messages)) {
			o.t.Fatalf("%+v in %q: with the index %v, without %v", q, folder, ids(got.Messages), ids(want.Messages))
		}
	}
	f, err := o.with.Box.Folder("INBOX")
	o.check(err)
	want, err := o.without.Find(o.ctx, f, &q)
	o.check(err)
	got, err := o.with.Find(o.ctx, f, &q)
	o.check(err)
	if !slices.Equal(got, want) {
		o.t.Fatalf("%+v: with the index %v, without %v", q, got, want)
	}
}

func ids(ms []Message) (all []ID) {
	for _, m := range ms {
		all = append(all, m.ID)
	}
	return all
}

func (o *office) add(folder, text string) {
	_, err := o.with.Add(o.ctx, folder, NewMessage{Content: strings.NewReader(text)})
	o.check(err)
}

func TestIndexedSearchMatchesFullScan(t *testing.T) {
	rapid.Check(t, func(r *rapid.T) {
		disk, kept := journaltest.NewDisk(t), new(kv.Memory)
		o := newOffice(t, r, disk, kept)
		defer func() { o.close(t, disk) }()
		for range rapid.IntRange(1, 12).Draw(r, "steps") {
			switch rapid.IntRange(0, 6).Draw(r, "step") {
			case 0, 1, 2:
				for range rapid.IntRange(1, 5).Draw(r, "messages") {
					o.add(rapid.SampledFrom([]string{"INBOX", "Archive"}).Draw(r, "folder"), drawMessage(r))
				}
			case 3:
				o.check(o.indexer.CatchUp(o.ctx))
			case 4:
				p, err := o.with.Search(o.ctx, "INBOX", Query{}, 0, 3)
				o.check(err)
				_, err = o.with.Move(o.ctx, ids(p.Messages), "Archive")
				o.check(err)
			case 5:
				p, err := o.with.Search(o.ctx, "Archive", Query{}, 1, 2)
				o.check(err)
				o.check(o.with.Delete(o.ctx, ids(p.Messages)))
				o.check(o.indexer.clean(o.ctx))
			case 6:
				o.close(t, disk)
				o = newOffice(t, r, disk, kept)
			}
			for range 4 {
				o.compare(drawQuery(r, 2))
			}
		}
	})
}

// An older version delivers without updating the index. The next version catches up.
func TestIndexCatchesUpAfterARollback(t *testing.T) {
	disk, kept := journaltest.NewDisk(t), new(kv.Memory)
	o := newOffice(t, t, disk, kept)
	o.add("INBOX", simple("first"))
	o.check(o.indexer.CatchUp(t.Context()))
	o.close(t, disk)

	older := newOffice(t, t, disk, new(kv.Memory))
	older.add("INBOX", simple("second"))
	older.close(t, disk)

	o = newOffice(t, t, disk, kept)
	seen := func(want string) {
		t.Helper()
		o.check(o.indexer.CatchUp(t.Context()))
		found, err := o.index.Find(o.with.Box.ID(), []words.Term{{Kinds: []words.Kind{words.KindSubject}, Folded: []byte("s")}})
		o.check(err)
		_, infos := o.inbox()
		got := ""
		for _, i := range infos {
			if at := found.IndexOf(i.Record); at < 0 {
				got += "-"
			} else {
				got += fmt.Sprint(found.Match(0, at))
			}
		}
		if got != want {
			t.Errorf("the index says %s, want %s", got, want)
		}
	}
	seen("22") // both have an s
	o.add("INBOX", simple("third"))
	seen("221")

	// Messages that are not retained leave the index, and searches read them.
	_, infos := o.inbox()
	o.check(o.index.Retain(t.Context(), o.with.Box.ID(), []uint64{infos[1].Record}))
	seen("-2-")
	o.check(o.index.Retain(t.Context(), o.with.Box.ID(), nil))
	if boxes, err := o.index.Mailboxes(); err != nil || len(boxes) != 0 {
		t.Error(boxes, err)
	}
	o.close(t, disk)
}

func (o *office) inbox() (*mailstore.Folder, []mailstore.Info) {
	f, err := o.with.Box.Folder("INBOX")
	o.check(err)
	_, infos, err := f.List()
	o.check(err)
	return f, infos
}

func TestConversationsWithAnIndex(t *testing.T) {
	disk := journaltest.NewDisk(t)
	o := newOffice(t, t, disk, new(kv.Memory))
	for i := range 40 {
		text := fmt.Sprintf("Message-ID: <%d@x>\r\nIn-Reply-To: <%d@x>\r\nSubject: %d\r\n\r\n", i, i-2, i)
		o.add([]string{"INBOX", "Sent", "Archive"}[i%3], text)
		if i == 20 {
			o.check(o.indexer.CatchUp(t.Context()))
		}
	}
	p, err := o.with.Search(t.Context(), "", Query{Subject: []string{"14"}}, 0, 1)
	o.check(err)
	ms, err := o.with.Conversation(t.Context(), p.Messages[0].ID)
	o.check(err)
	var numbers, want []string
	for _, m := range ms {
		numbers = append(numbers, m.Envelope.Subject)
	}
	for i := 0; i < 40; i += 2 {
		want = append(want, fmt.Sprint(i))
	}
	slices.Sort(want)
	if slices.Sort(numbers); !slices.Equal(numbers, want) {
		t.Errorf("the conversation is %s, want %s", numbers, want)
	}
	o.close(t, disk)
}

// The indexer yields to deliveries, but not indefinitely.
func TestTheIndexerRestsWhileMailArrives(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := &Indexer{workStart: time.Now(), due: time.Now().Add(maxDelay)}
		rest := func(arrived int64) time.Duration {
			time.Sleep(workSlice)
			x.arrived.Add(arrived)
			start := time.Now()
			x.pause(t.Context())
			return time.Since(start)
		}
		quiet, some, many := rest(0), rest(10), rest(10_000)
		if quiet != restFactor*workSlice || some <= quiet || many != maxRest {
			t.Errorf("it rests %v when nothing arrives, %v after some messages and %v after many", quiet, some, many)
		}
		time.Sleep(maxDelay)
		x.workStart = time.Now()
		if late := rest(10_000); late <= quiet || late >= many {
			t.Errorf("it rests %v although messages have waited for long", late)
		}
	})
}

// panickingBody panics when it is read.
type panickingBody struct {
	transport.Body
	transport.BodyReader
}

func (b panickingBody) Size() int64                         { return b.Body.Size() }
func (b panickingBody) Open() (transport.BodyReader, error) { return b, nil }
func (panickingBody) Close() error                          { return nil }

func TestIndexerSkipsAMessageThatPanics(t *testing.T) {
	disk := journaltest.NewDisk(t)
	o := newOffice(t, t, disk, new(kv.Memory))
	defer o.close(t, disk)
	reports := 0
	o.indexer.log = slog.New(panics.Watch(slog.DiscardHandler, func(string) { reports++ }))
	o.indexer.content = func(s mailstore.Stored) (*mailstore.Message, error) {
		m, err := o.store.Content(s)
		if err == nil && m.Structure.Envelope.Subject == "poison" {
			m.Body = panickingBody{Body: m.Body}
		}
		return m, err
	}
	for _, subject := range []string{"first", "poison", "last"} {
		o.add("INBOX", "Subject: "+subject+"\r\n\r\nneedle\r\n")
	}
	o.check(o.indexer.CatchUp(t.Context()))
	_, infos := o.inbox()
	position, err := o.index.Position()
	if o.check(err); reports == 0 || position != infos[2].Record {
		t.Errorf("%d reports and position %d, want some and %d", reports, position, infos[2].Record)
	}
	found, err := o.with.Search(o.ctx, "INBOX", Query{Body: []string{"needle"}}, 0, 10)
	if o.check(err); len(found.Messages) != 3 {
		t.Errorf("found %d messages, want 3", len(found.Messages))
	}
}
