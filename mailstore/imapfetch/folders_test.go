package imapfetch_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"posthouse/mailstore"
	"posthouse/mailstore/imapfetch"
)

// listOf returns the LIST responses for names, each of which may begin with an attribute and a space.
func listOf(delimiter string, names ...string) (list string) {
	for _, name := range names {
		attribute := ""
		if name[0] == '\\' {
			attribute, name, _ = strings.Cut(name, " ")
		}
		list += fmt.Sprintf("* LIST (%s) %q {%d}\r\n%s\r\n", attribute, delimiter, len(name), name)
	}
	return list
}

func withNamespaces(namespaces string) oldServer {
	return oldServer{"CAPABILITY": "* CAPABILITY IMAP4rev1 NAMESPACE\r\n", "NAMESPACE": "* NAMESPACE " + namespaces + "\r\n"}
}

func TestFoldersAreClassified(t *testing.T) {
	exchange := oldServer{"GREETING": "* OK The Microsoft Exchange IMAP4 service is ready.\r\n"}
	headers := func(headers ...string) (responses string) {
		for i, h := range headers {
			responses += fmt.Sprintf("* %d FETCH (UID %[1]d BODY[HEADER.FIELDS (TO)] {%d}\r\n%s\r\n\r\n)\r\n", i+1, len(h)+4, h)
		}
		return responses
	}
	const event = "To: anna@company.test\r\nContent-Type: text/calendar"
	for _, c := range []struct {
		name             string
		server           oldServer
		list             string
		folders, leftOut string
	}{
		{"English names", nil, listOf("/", "Sent Items", "Sent Messages", "Deleted Items", "Junk E-mail", "DRAFTS", "Archives", "Old/Sent"),
			`Sent Items\Sent, Sent Messages\Sent, Deleted Items\Trash, Junk E-mail\Junk, DRAFTS\Drafts, Archives\Archive, Old/Sent`, ""},
		{"other languages", nil, listOf("/", "Odeslan&AOE- po&AWE-ta", "Gelöschte Elemente", "Courrier indésirable", "Wersje robocze"),
			`Odeslaná pošta\Sent, Gelöschte Elemente\Trash, Courrier indésirable\Junk, Wersje robocze\Drafts`, ""},
		{"a mark wins", nil, listOf("/", `\Sent Outgoing`, "Sent Items", `\Junk Trash`), `Outgoing\Sent, Sent Items, Trash\Junk`, ""},
		{"below INBOX", nil, listOf(".", "INBOX.Sent", "INBOX.Trash", "Kôš"), `INBOX.Sent\Sent, INBOX.Trash, Kôš\Trash`, ""},
		{"Exchange", exchange, listOf("/", "Calendar", "Contacts", "Tasks", "Notes", "Journal", "Notizen", "Projects/Tasks"),
			"Notizen, Projects/Tasks", "Calendar, Contacts, Tasks, Notes, Journal"},
		{"Exchange in Czech", exchange, listOf("/", "Kalendář", "Kontakty", "Úkoly", "Notes"), "Notes", "Kalendář, Kontakty, Úkoly"},
		{"Exchange that hides its own folders", exchange, listOf("/", "Contacts", "Notes"), "Contacts, Notes", ""},
		{"the same names on Dovecot", nil, listOf("/", "Calendar", "Contacts", "Notes"), "Calendar, Contacts, Notes", ""},
		{"subfolders on Kerio", oldServer{"GREETING": "* OK Kerio Connect 9 IMAP4rev1 server ready\r\n",
			`"Calendar/Team" UID FETCH 1:2 (UID BODY.PEEK[H`:  headers(event, event),
			`"Calendar/Mixed" UID FETCH 1:2 (UID BODY.PEEK[H`: headers(event, "To: petr@company.test"),
			`"Contacts/Mail" UID FETCH 1:2 (UID BODY.PEEK[H`:  headers("Subject: Anna", "Received: by mx"),
			`"Contacts/Shy" UID FETCH 1:2 (UID BODY.PEEK[H`:   "T NO not supported\r\n"},
			listOf("/", "Calendar", "Calendar/Team", "Calendar/Mixed", "Contacts", "Contacts/Mail", "Contacts/Shy"),
			"Calendar/Mixed, Contacts/Mail, Contacts/Shy", "Calendar, Calendar/Team, Contacts"},
		{"namespaces of Dovecot", withNamespaces("((\"\" \"/\")) (({7}\r\nshared/ \"/\")) ((\"Public/\" \"/\"))"),
			listOf("/", "INBOX", "shared/anna/INBOX", "shared/karl/INBOX", "Public", "Publications"), "INBOX, Publications", "shared, Public"},
		{"namespaces of Cyrus", withNamespaces(`(("INBOX." ".")) (("user." ".")) (("" "."))`),
			listOf(".", "INBOX", "INBOX.Sent", "user.anna", "news.local"), `INBOX, INBOX.Sent\Sent`, "user, news"},
		{"no namespaces", nil, listOf("/", "#public/News", "#1 customers"), "#1 customers", "#public"},
	} {
		directAndRelayed(t, c.name, func(t *testing.T, route func(*imapfetch.Fetcher, imapfetch.Source) imapfetch.Source) {
			here := newOffice(t)
			f := here.from(oldHost, ordinary.with(c.server).with(oldServer{"LIST": c.list}))
			s, err := f.Survey(t.Context(), route(f, petr()))
			here.must(err)
			var folders, leftOut []string
			for _, x := range s.Folders {
				folders = append(folders, x.Source+string(x.Use))
			}
			for _, x := range s.LeftOut {
				if leftOut = append(leftOut, x.Folder); !x.IsFolder || !x.IsPermanent || x.Reason == "" {
					t.Errorf("%+v", x)
				}
			}
			if d := cmp.Diff([]string{c.folders, c.leftOut}, []string{strings.Join(folders, ", "), strings.Join(leftOut, ", ")}); d != "" {
				t.Error(d)
			}
		})
	}
}

func TestAGuessedFolderIsNotImportedTwice(t *testing.T) {
	here := newOffice(t)
	here.put("Sent Items", "Subject: 1\r\n\r\n", time.Date(2019, 3, 1, 5, 6, 7, 0, time.UTC), mailstore.Seen) // by an earlier release
	f := here.from(oldHost, ordinary.with(oldServer{"LIST": listOf("/", "Sent Items", "Deleted Items")}))
	for range 2 {
		here.must(f.Mailbox(t.Context(), petr(), here.box, func(imapfetch.Progress) {}))
		want := []string{`Sent Items2019-03-01 05:06:07 [\Seen]Subject: 1`, "Sent Items2019-03-02 05:06:07 []Subject: 2",
			`Trash2019-03-01 05:06:07 [\Seen]Subject: 1`, "Trash2019-03-02 05:06:07 []Subject: 2"}
		if d := cmp.Diff(want, here.subjects()); d != "" {
			t.Error(d)
		}
	}
}
