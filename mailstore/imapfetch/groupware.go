package imapfetch

import (
	"bytes"
	"regexp"
	"slices"
	"strings"
)

// content is what a message is, or what a folder holds.
type content uint8

const (
	contentMail   content = iota
	contentUnsure         // a sent message, or an item with attendees or attachments; a folder that could not be read
	contentNothing
	contentEvents // or tasks
	contentContacts
	contentNotices // see isNotice
	contentNotes
	contentLogs    // of Outlook's synchronization
	contentJournal // items that look like notes, in another built-in folder
)

// notesPosition is the index of the notes in the result of builtInNames.
const notesPosition = 3

// builtInNames returns the folders in which Exchange and Kerio would keep other items than mail in this mailbox: the calendar, the
// contacts, the tasks, the notes and the journal. Names in another language than the mailbox's are a user's own. The names decide only
// what the content cannot, so a missing language causes no loss: its notes are imported as mail.
func builtInNames(list []folder) (names []string) {
	isMissing := func(name string) bool {
		return !slices.ContainsFunc(list, func(f folder) bool { return f.here == name })
	}
	most := 0
	for _, language := range [][]string{
		{"Calendar", "Contacts", "Tasks", "Notes", "Journal", "Suggested Contacts"},
		{"Kalender", "Kontakte", "Aufgaben", "Notizen", "Journal", "Vorgeschlagene Kontakte"},
		{"Kalendář", "Kontakty", "Úkoly", "Poznámky", "Deník", "Navrhované kontakty"},
		{"Kalendár", "Kontakty", "Úlohy", "Poznámky", "Denník"},
		{"Kalendarz", "Kontakty", "Zadania", "Notatki", "Dziennik"},
		{"Calendrier", "Contacts", "Tâches", "Notes", "Journal"},
		{"Calendario", "Contactos", "Tareas", "Notas", "Diario"},
		{"Calendario", "Contatti", "Attività", "Note", "Diario"},
		{"Agenda", "Contactpersonen", "Taken", "Notities", "Logboek"},
		{"Naptár", "Névjegyalbum", "Feladatok", "Feljegyzések", "Napló"},
		{"Naptár", "Partnerek", "Feladatok", "Feljegyzések", "Napló"},
	} {
		present := len(slices.DeleteFunc(slices.Clone(language), isMissing))
		if present > most && !isMissing(language[0]) && !isMissing(language[1]) {
			names, most = language, present
		}
	}
	return names
}

// classify sets the content of the folders. It leaves contentNothing only on empty folders that are not meant for mail.
func (r *remote) classify(list []folder) error {
	if r.isGmail() || r.isPosthouse {
		return nil
	}
	names, isGroupware := builtInNames(list), r.greets(exchangeName) || r.greets(kerioName)
	isProven, contents := isGroupware, map[string]content{}
	for i, f := range list {
		if f.use != "" || f.name == "INBOX" {
			continue
		}
		top, _, _ := strings.Cut(f.here, "/")
		position := slices.Index(names, f.here)
		isReserved := isGroupware && position >= 0 && position < 3
		c, err := r.readContent(f.raw, slices.Contains(names, top), isReserved)
		if err != nil {
			return err
		}
		switch {
		case isReserved && c == contentNotes: // Exchange has reduced the items to plain text
			c = contentNotices
		case isReserved && c <= contentUnsure && position == 1:
			c = contentContacts
		case isReserved && c <= contentUnsure:
			c = contentEvents
		}
		list[i].content, contents[f.here] = c, c
		isProven = isProven || position >= 0 && c.hasItems()
	}
	for i, f := range list {
		top, _, _ := strings.Cut(f.here, "/")
		isBuiltIn := isProven && slices.Contains(names, top)
		if !isBuiltIn && (f.content == contentNotes || f.content == contentNothing && !contents[top].hasItems() && contents[top] != contentLogs) {
			list[i].content = contentMail
		} else if f.content == contentNotes && top != names[notesPosition] {
			list[i].content = contentJournal
		}
	}
	return nil
}

func (c content) hasItems() bool {
	return c == contentEvents || c == contentContacts || c == contentNotices
}

// omission returns why a folder with this content is not imported as mail, or "" if it is.
func (c content) omission() string {
	switch c {
	case contentNothing:
		return "is empty and not meant for mail"
	case contentEvents, contentContacts:
		return "holds calendar entries, contacts or tasks instead of mail"
	case contentNotices:
		return "holds only placeholders for calendar entries, contacts or other items that the server cannot send over IMAP"
	case contentNotes:
		return "holds notes instead of mail"
	case contentJournal:
		return "holds journal entries or other items that cannot be imported"
	case contentLogs:
		return "holds only Outlook's synchronization logs"
	}
	return ""
}

func isListable(s folderStatus) bool { return s.Messages <= maxListed }

// sampleMessages is the number of headers that readContent requests first.
const sampleMessages = 16

// readContent finds out what a folder holds. For mail it usually needs only the newest header. Otherwise it reads all headers unless
// isSampled, because one real message makes a mail folder. Its error ends the run.
func (r *remote) readContent(raw string, mayHoldNotes, isSampled bool) (content, error) {
	var count [contentLogs + 1]int
	headers := &textReceiver{limit: maxHeaderBytes, handle: func(_ *remoteMessage, header []byte) {
		count[r.d.contentOf(header, mayHoldNotes)]++
	}}
	items := func() int { return count[contentEvents] + count[contentContacts] }
	losses := r.losses
	defer func() { r.losses = min(r.losses, losses) }() // see downloadOne
	var l listing
	err := r.do(maxAttempts/2, func() error {
		return r.retry(func() (err error) {
			if l.status, err = r.examineStatus(raw); err != nil || l.status.Messages == 0 {
				return err
			}
			return r.optional(r.fetchSet("*", contentFields, maxHeaderBytes, headers.read, func(uint32) { headers.accept(&remoteMessage{}) }))
		})
	})
	if err == nil && l.status.Messages > 0 && count[contentMail] == 0 {
		clear(count[:])
		l, err = r.listAll(raw, isListable, newRemoteMessage)
	}
	rest := l.messages
	for n := sampleMessages; err == nil && len(rest) > 0 && count[contentMail] == 0 && count[contentUnsure] < items()+sampleMessages; {
		var missing []remoteMessage
		from := max(len(rest)-n, 0)
		missing, err = r.request(selection{raw, l.status.Validity}, rest[from:], contentFields, maxAttempts/2, headers)
		count[contentUnsure] += len(missing)
		if rest, n = rest[:from], batchMessages; isSampled {
			break
		}
	}
	switch count[contentUnsure] += l.missing; {
	case isItemFailure(err):
		return contentUnsure, nil
	case err != nil, count[contentMail] > 0, count[contentUnsure] >= max(items(), 1):
		return contentMail, err
	case count[contentContacts] > count[contentEvents]:
		return contentContacts, nil
	}
	for c := contentEvents; c <= contentLogs; c++ {
		if count[c] > 0 {
			return c, nil
		}
	}
	if l.status.Messages > 0 { // too many to list
		return contentMail, nil
	}
	return contentNothing, nil
}

// logSubject matches "Synchronization Log:" in most languages, and the subject of Outlook's other log.
var logSubject = regexp.MustCompile(`(?i)(s[yiz]+n[ck]h?ron|синхрон|同期|同步).*[:：]$|^Modification Resolution$`)

// contentOf classifies a message by its header. In doubt it is mail.
func (d *Deps) contentOf(header []byte, mayBeNote bool) content {
	s, err := d.parse(bytes.NewReader(header), int64(len(header)))
	if err != nil || s.Received > 0 {
		return contentMail
	}
	isAddressed, method := len(s.Envelope.To)+len(s.Envelope.Cc) > 0, strings.ToUpper(s.Root.Param("method"))
	switch c := contentOfPart(s.Root); {
	case isNotice(s):
		return contentNotices
	case c == contentEvents && (method == "" || method == "PUBLISH"), c != contentMail && !isAddressed:
		return c
	case logSubject.MatchString(s.Envelope.Subject):
		return contentLogs
	case mayBeNote && !isAddressed:
		return contentNotes
	case c != contentMail, s.Root.Type == "multipart":
		return contentUnsure
	}
	return contentMail
}
