package access

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"

	"posthouse/mailstore"
	"posthouse/mailstore/journal/journaltest"
	"posthouse/mailstore/kv"
	"posthouse/mailstore/words"
	"posthouse/mesh"
)

// documentOffice runs both indexers. The text of a file is its content in UTF-8 or Windows-1250,
// and one that starts with "slow" takes 30 seconds.
type documentOffice struct {
	*office
	documents     *DocumentIndexer
	isOff, isDown atomic.Bool
	extractions   atomic.Int64
	changed       chan struct{}
	stop          func()
}

func startDocumentOffice(t *testing.T, disk *journaltest.Disk, kept *kv.Memory) *documentOffice {
	o := &documentOffice{office: &office{ctx: t.Context(), t: t}, changed: make(chan struct{})}
	j := disk.Open(t)
	o.store = mailstore.New(j, mailstore.Options{})
	var err error
	o.index, err = words.Open(o.ctx, kv.Options{Memory: true, Kept: kept})
	o.check(err)
	o.indexer = NewIndexer(o.index, o.store, slog.New(slog.DiscardHandler))
	isOn := func() bool { return !o.isOff.Load() }
	o.documents = NewDocumentIndexer(o.indexer, DocumentDeps{Extract: o.extract, IsOn: isOn, Changed: o.changed})

	o.check(j.Start(o.ctx))
	o.check(o.store.Create(o.ctx, mesh.MailboxID{1}, 0))
	deps := Deps{OpenMailbox: o.store.Mailbox, NewDraft: j.NewDraft, WaitForSpace: j.Admit, Index: o.index, Documents: o.documents}
	o.with, err = New(deps).Mailbox(mesh.MailboxID{1})
	o.check(err)

	ctx, cancel := context.WithCancel(o.ctx)
	var wg sync.WaitGroup
	wg.Go(func() { o.indexer.Run(ctx) })
	wg.Go(func() { o.documents.Run(ctx) })
	o.stop = sync.OnceFunc(func() {
		cancel()
		wg.Wait()
		o.close(t, disk)
	})
	t.Cleanup(o.stop)
	synctest.Wait()
	return o
}

func withDocumentOffice(t *testing.T, test func(*testing.T, *documentOffice)) {
	synctest.Test(t, func(t *testing.T) { test(t, startDocumentOffice(t, journaltest.NewDisk(t), nil)) })
}

func (o *documentOffice) extract(ctx context.Context, file io.ReadSeeker) (string, error) {
	if o.isDown.Load() {
		return "", errors.New("no extractor")
	}
	o.extractions.Add(1)
	text, _ := io.ReadAll(file)
	if !utf8.Valid(text) {
		text, _ = charmap.Windows1250.NewDecoder().Bytes(text)
	}
	if strings.HasPrefix(string(text), "slow") {
		mesh.Sleep(ctx, 30*time.Second)
	}
	return string(text), ctx.Err()
}

func (o *documentOffice) turn(isOn bool) {
	o.isOff.Store(!isOn)
	o.changed <- struct{}{}
	synctest.Wait()
}

// withFiles returns a message with the attachments 1.PDF, 2.PDF and so on.
func withFiles(subject string, files ...string) string {
	text := "Subject: " + subject + "\r\nContent-Type: multipart/mixed; boundary=x\r\n\r\n--x\r\n\r\nHello"
	for i, file := range files {
		text += fmt.Sprintf("\r\n--x\r\nContent-Type: application/octet-stream; name=%d.PDF\r\n\r\n%s", i+1, file)
	}
	return text + "\r\n--x--\r\n"
}

func (o *documentOffice) receive(text string) ID {
	id, err := o.with.Add(o.ctx, "INBOX", NewMessage{Content: strings.NewReader(text)})
	o.check(err)
	return id
}

// expect compares the subject and the file of each result, followed by the gap.
func (o *documentOffice) expect(q Query, want string) Page {
	o.t.Helper()
	page, err := o.with.Search(o.ctx, "", q, 0, 50)
	o.check(err)

	got := ""
	for _, m := range page.Messages {
		got += m.Envelope.Subject + " "
		if m.FoundIn != nil {
			got += m.FoundIn.Name + " "
		}
	}
	if got = strings.TrimSpace(got + string(page.DocumentGap)); got != want {
		o.t.Errorf("%q: got %q, want %q", q.Text, got, want)
	}
	return page
}

func (o *documentOffice) hasText(file string) bool {
	_, ok, err := o.index.Documents().Text(sha256.Sum256([]byte(file)))
	o.check(err)
	return ok
}

func textQuery(texts ...string) Query { return Query{Text: texts} }

func TestATextFileIsSearchedWhateverItsType(t *testing.T) {
	withDocumentOffice(t, func(t *testing.T, o *documentOffice) {
		o.receive(strings.NewReplacer("octet-stream", "vnd.ms-excel", "PDF", "csv").Replace(withFiles("A", "hornbeam;4")))
		time.Sleep(time.Minute)
		o.expect(textQuery("hornbeam"), "A 1.csv")
	})
}

func TestATextFileWithoutACharsetIsSearchedAsTheExtractorDecodesIt(t *testing.T) {
	withDocumentOffice(t, func(t *testing.T, o *documentOffice) {
		receive := func(subject, contentType string) {
			o.receive(strings.Replace(withFiles(subject, "Dvo\xf8\xe1k"), "application/octet-stream; name=1.PDF", contentType, 1))
		}
		receive("A", "text/csv; name=1.csv")
		receive("B", "text/plain\r\nContent-Disposition: attachment")
		receive("C", "text/csv; name=1.csv; charset=windows-1252")
		receive("D", "message/delivery-status")
		receive("E", "text/rfc822-headers")
		time.Sleep(time.Minute)
		o.expect(textQuery("Dvořák"), "B attachment.txt A 1.csv")
		if got := o.extractions.Load(); got > 2 {
			t.Errorf("%d files were extracted, but a bounce must not need the extractor", got)
		}
	})
}

func TestAPDFFileIsFoundByAHyphenAtTheEndOfALine(t *testing.T) {
	withDocumentOffice(t, func(t *testing.T, o *documentOffice) {
		const text = "in BadenWuerttemberg, invoice RE-202720417"
		o.receive(withFiles("A", text))
		o.receive(strings.ReplaceAll(withFiles("B", text), "PDF", "docx"))
		time.Sleep(time.Minute)
		o.expect(textQuery("Baden-Wuerttemberg"), "A 1.PDF")
		o.expect(textQuery("RE-2027-20417"), "A 1.PDF")
		o.expect(textQuery("Wuerttemberg-Baden"), "")
	})
}

func TestDocumentsAreSearched(t *testing.T) {
	withDocumentOffice(t, func(t *testing.T, o *documentOffice) {
		o.receive(withFiles("A"))
		o.expect(textQuery("oak"), "")
		o.receive(withFiles("B", "oak", strings.Repeat("ěš ", 500)+"Předávací\r\n protokol 御見積書です"))
		o.receive("Subject: C\r\nContent-Type: message/rfc822\r\n\r\n" + withFiles("inner", "", "oak"))
		o.expect(textQuery("oak"), "pending")

		time.Sleep(time.Minute)
		o.expect(textQuery("oak"), "C 2.PDF B 1.PDF")
		o.expect(Query{Text: []string{"oak"}, Order: OldestFirst}, "B 1.PDF C 2.PDF")
		o.expect(textQuery("hello", "見積"), "B 2.PDF")
		o.expect(textQuery("protokol predavaci"), "")
		o.expect(Query{Body: []string{"oak"}}, "C 2.PDF B 1.PDF")
		o.expect(Query{Not: []Query{textQuery("oak")}}, "A")
		o.expect(Query{Or: [][2]Query{{textQuery("ash"), textQuery("protokol")}}}, "B 2.PDF")

		found := o.expect(textQuery("predavaci protokol"), "B 2.PDF").Messages[0].FoundIn
		if !strings.HasSuffix(found.Excerpt, "ěš Předávací protokol 御見積書です") || o.extractions.Load() != 3 {
			t.Errorf("excerpt %q after %d extractions of three distinct files", found.Excerpt, o.extractions.Load())
		}
	})
}

func TestDocumentTextEndsWithItsLastMessage(t *testing.T) {
	withDocumentOffice(t, func(t *testing.T, o *documentOffice) {
		first := o.receive(withFiles("A", "oak", "ash"))
		o.receive(withFiles("B", "oak"))
		time.Sleep(time.Minute)

		o.isDown.Store(true) // must not prevent the removal
		o.receive(withFiles("C", "elm"))
		o.check(o.with.Delete(o.ctx, []ID{first}))
		time.Sleep(cleanEvery + time.Minute)
		o.expect(textQuery("oak"), "B 1.PDF off")
		if o.hasText("ash") || !o.documents.IsFailing() {
			t.Errorf("deleted text is stored: %t, failing: %t", o.hasText("ash"), o.documents.IsFailing())
		}

		o.isDown.Store(false)
		time.Sleep(2 * documentRetry)
		o.expect(textQuery("elm"), "C 1.PDF")
		if o.documents.IsFailing() {
			t.Error("the failure has not ended")
		}

		o.turn(false)
		o.expect(textQuery("oak"), "off")
		if o.hasText("oak") {
			t.Error("text is stored although the search is off")
		}
		o.turn(true)
		o.expect(textQuery("oak"), "B 1.PDF")
	})
}

func TestDocumentBacklogDelaysNoNewMailAndSurvivesARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, kept := journaltest.NewDisk(t), new(kv.Memory)
		o := startDocumentOffice(t, disk, kept)
		o.turn(false)
		for i := range 10 {
			o.receive(withFiles(fmt.Sprint(i), fmt.Sprint("slow", i)))
		}
		o.turn(true)

		o.receive(withFiles("new", "oak"))
		time.Sleep(80 * time.Second) // the current turn has two slow files: a recent one and the oldest
		o.expect(textQuery("oak"), "new 1.PDF pending")
		o.stop()

		o = startDocumentOffice(t, disk, kept)
		time.Sleep(time.Hour)
		for i := range 10 {
			o.expect(textQuery(fmt.Sprint("slow", i)), fmt.Sprint(i, " 1.PDF"))
		}
		o.expect(textQuery("oak"), "new 1.PDF")
		if got := o.extractions.Load(); got != 8 {
			t.Errorf("%d extractions after the restart, want 8", got)
		}
	})
}

func TestSlowDocumentsOfOneMessageAreCutOff(t *testing.T) {
	withDocumentOffice(t, func(t *testing.T, o *documentOffice) {
		o.receive(withFiles("A", "slow1", "slow2", "slow3", "slow4", "slow5", "slow6"))
		o.receive(withFiles("B", "oak"))
		time.Sleep(batchDelay + 2*maxMessageTime)
		o.expect(textQuery("oak"), "B 1.PDF")
	})
}

func TestMailThatArrivesDuringARestExtendsIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const worked = 50 * time.Millisecond
		for arrivals, want := range map[int64]time.Duration{0: worked, 3: 3 * documentRestPerArrival, 1000: busyRestFactor * worked} {
			began := time.Now()
			x := &DocumentIndexer{workStart: began.Add(-worked)}
			time.AfterFunc(worked/2, func() { x.arrived.Add(arrivals) })
			x.pause(t.Context())
			if rested := time.Since(began); rested != want {
				t.Errorf("with %d arrivals, it rested for %v", arrivals, rested)
			}
		}
	})
}
