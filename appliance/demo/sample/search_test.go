package sample

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode"

	"posthouse/appliance/demo"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/mailstore/journal/journaltest"
	"posthouse/mailstore/log"
	"posthouse/mailstore/mime/searchtext"
	"posthouse/mesh"
	mailarchive "posthouse/transport/archive"
)

// wordsOf returns the words of texts as they are written, and as they are typed without accents.
func wordsOf(texts []string) []string {
	text := strings.Join(texts, " ")
	isSeparator := func(r rune) bool { return !unicode.In(r, unicode.Letter, unicode.Digit) }
	words := strings.FieldsFunc(text+" "+searchtext.Fold(text), isSeparator)
	return slices.Compact(slices.Sorted(slices.Values(words)))
}

func TestArchiveFindsEveryWordThatTheWebmailFinds(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ctx, dir, mailbox := t.Context(), t.TempDir(), mesh.MailboxID{1}
	j := journaltest.NewDisk(t).Open(t)
	store := mailstore.New(j, mailstore.Options{})
	stored := mailarchive.New(mailarchive.Deps{Journal: j, FS: log.Disk{}, Dir: dir, Now: time.Now})
	must(j.Start(ctx))
	t.Cleanup(store.Close)
	must(store.Create(ctx, mailbox, 0))
	mail, err := access.New(access.Deps{OpenMailbox: store.Mailbox, NewDraft: j.NewDraft, WaitForSpace: j.Admit}).Mailbox(mailbox)
	must(err)

	// The records have no envelope, so only the message can match.
	l := &loader{demo: &demo.State{Domain: "company.test"}, clock: clock{time.Now()}}
	var packer mailarchive.Packer
	var texts []string
	numbers := map[mailstore.UID]uint64{}
	for _, c := range conversations(l.clock) {
		for i, m := range c.messages {
			content := l.encode(c, i)
			id, err := mail.Add(ctx, inbox, access.NewMessage{Content: bytes.NewReader(content), Size: int64(len(content)), Received: time.Now()})
			must(err)

			record := &mailarchive.Record{Kind: mailarchive.Taken}
			record.Text, err = packer.Pack(bytes.NewReader(content))
			must(err)
			must(stored.Add(record))

			numbers[id.UID] = record.Number
			texts = append(texts, c.subject, m.text, m.html, findPerson(m.from).name)
			texts = append(texts, searchtext.All(content)...)
		}
	}
	must(mailarchive.NewIndexer(log.Disk{}).Update(ctx, dir))

	matches := 0
	for _, word := range wordsOf(texts) {
		page, err := mail.Search(ctx, inbox, access.Query{Text: []string{word}}, 0, len(numbers))
		must(err)
		archived, err := mailarchive.Search(ctx, log.Disk{}, dir, mailarchive.Query{Text: word, Limit: len(numbers)})
		must(err)

		for _, m := range page.Messages {
			matches++
			if !slices.ContainsFunc(archived, func(x mailarchive.Record) bool { return x.Number == numbers[m.ID.UID] }) {
				t.Errorf("the archive does not find %q in %q", word, m.Envelope.Subject)
			}
		}
	}
	if matches < 10*len(numbers) {
		t.Errorf("the webmail found only %d words in %d messages", matches, len(numbers))
	}
}
