package imapfetch_test

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"posthouse/mailstore/imapfetch"
	"posthouse/simtest/testcert"
)

// provider is a migration whose source is reached over TLS, directly or through a relay.
type provider struct {
	*migration
	fetcher *imapfetch.Fetcher
	account imapfetch.Source
}

func withProvider(t *testing.T, name string, test func(p *provider, s *fakeSource)) {
	directAndRelayed(t, name, func(t *testing.T, route func(*imapfetch.Fetcher, imapfetch.Source) imapfetch.Source) {
		m := newMigration(t)
		cert, roots := testcert.For(oldHost)
		d := imapfetch.Deps{Roots: roots}
		m.into("", &d)
		d.Dial = func(context.Context, string, string) (net.Conn, error) {
			client, conn := net.Pipe()
			go m.source.serve(tls.Server(conn, cert))
			return client, nil
		}
		f := imapfetch.New(d)
		test(&provider{m, f, route(f, petr())}, m.source)
	})
}

// run imports with ApplyDeletions, and checks that a survey finds the same.
func (p *provider) run() imapfetch.Result {
	p.t.Helper()
	survey, err := p.fetcher.Survey(p.t.Context(), p.account)
	p.must(err)
	p.source.mu.Lock()
	p.source.bodies, p.source.headers = 0, 0
	p.source.mu.Unlock()
	r, err := p.fetcher.Sync(p.t.Context(), p.account, p.box, imapfetch.Options{Deletions: imapfetch.ApplyDeletions},
		func(imapfetch.Progress) {})
	p.must(err)
	if _, imported := totals(r); imported != survey.Messages || r.Copied+r.Existing != imported {
		p.t.Errorf("the survey counts %d messages, and the import %+v", survey.Messages, r)
	}
	if d := cmp.Diff(omissions(survey.LeftOut), omissions(r.LeftOut)); d != "" {
		p.t.Error("the survey differs from the import:", d)
	}
	return r
}

func totals(r imapfetch.Result) (atSource, imported int) {
	for _, f := range r.Folders {
		atSource, imported = atSource+f.AtSource, imported+f.Imported
	}
	return atSource, imported
}

// omissions returns sorted lines such as "Calendar items" or "Boss intended".
func omissions(list []imapfetch.LeftOut) (lines []string) {
	for _, x := range list {
		line := x.Folder
		for i, isSet := range []bool{x.IsIntended, x.HasItems, !x.IsFolder, !x.IsPermanent} {
			if isSet {
				line += []string{" intended", " items", " message", " pending"}[i]
			}
		}
		lines = append(lines, line)
	}
	slices.Sort(lines)
	return lines
}

func (p *provider) expectOmissions(r imapfetch.Result, want ...string) {
	p.t.Helper()
	if d := cmp.Diff(want, omissions(r.LeftOut)); d != "" {
		p.t.Error(d)
	}
	all := strings.Join(want, "\n")
	if r.Permanent != len(want) || r.Intended != strings.Count(all, " intended") || r.ItemFolders != strings.Count(all, " items") {
		p.t.Errorf("%d permanent, %d intended, %d with items; want %q", r.Permanent, r.Intended, r.ItemFolders, want)
	}
}

// message returns a message from lines that are separated by "\n".
func message(text string) fakeMessage {
	return fakeMessage{text: strings.ReplaceAll(text, "\n", "\r\n"), date: time.Date(2019, 3, 4, 5, 6, 7, 0, time.UTC)}
}

const noticeSubject = "Retrieval using the IMAP4 protocol failed for the following message: 7"

func notice() fakeMessage {
	return message("From: Microsoft Exchange Server\nTo: petr@company.test\nSubject: " + noticeSubject + "\n" +
		"Content-Type: text/plain; charset=utf-8\nContent-Transfer-Encoding: quoted-printable\n\n" +
		"The server couldn't retrieve the following message:\n\nSubject: \"Nab=C3=ADdka\"\nFrom: \"Jan Novak\" (jan@example.org)\n" +
		"Sent date: 04.03.2019 06:06:07\n\nThe message hasn't been deleted.\n")
}

func TestFoldersAreRecognizedByContent(t *testing.T) {
	invitation := "To: anna@company.test\nSubject: invitation\nContent-Type: text/calendar; method=REQUEST\n\nBEGIN:VCALENDAR\n"
	note := message("From: petr@company.test\nSubject: note\n\nmilk\n")
	withProvider(t, "Kerio with a hidden name", func(p *provider, s *fakeSource) {
		s.add("Calendar", kerioItem("VEVENT", "a", "Meeting"))
		s.add("Contacts", kerioCard("b", ""))
		s.folder("Tasks")
		s.add("Notes", note)
		s.add("Journal", message("Received: by mx\nSubject: issue\n\n"))
		for _, x := range []fakeMessage{kerioItem("VEVENT", "c", "Trip"), kerioItem("VEVENT", "d", "Fair"), message(invitation)} {
			s.add("Projects/Dates", x)
		}
		s.add("Invitations", message("Received: by mx\n"+invitation))
		s.add("Invited", message(invitation))
		s.add("Mixed", sample("old", 1))
		for i := range 40 {
			s.add("Mixed", kerioCard(fmt.Sprint(i), ""))
		}
		r := p.run()
		p.expectOmissions(r, "Calendar items", "Contacts items", "Notes", "Projects/Dates items", "Tasks intended")
		if r.Copied != 44 || p.count("Mixed") != 41 {
			p.t.Errorf("%+v", r)
		}
	})
	withProvider(t, "Exchange in Finnish, with its own greeting", func(p *provider, s *fakeSource) {
		s.add("Kalenteri", notice())
		s.folder("Kalenteri/Syntymapaivat")
		s.add("Yhteystiedot", notice())
		s.add("Synkronointiongelmat", message("From: petr@company.test\nTo: petr@company.test\nSubject: Synkronointiloki:\n\n"))
		s.add("Synkronointiongelmat/Ristiriidat", sample("conflict", 1))
		s.folder("Synkronointiongelmat/Paikalliset virheet")
		s.add("Notes", note)
		s.add("Questions", message("Received: by mx\nSubject: Synchronization Log:\n\n"))
		p.expectOmissions(p.run(), "Kalenteri items", "Kalenteri/Syntymapaivat intended", "Synkronointiongelmat intended",
			"Synkronointiongelmat/Paikalliset virheet intended", "Yhteystiedot items")
		p.expect("Synkronointiongelmat/Ristiriidat conflict", "Notes note", "Questions Synchronization Log:")
	})
	withProvider(t, "Exchange in Hungarian", func(p *provider, s *fakeSource) {
		s.greeting = "The Microsoft Exchange IMAP4 service is"
		s.add("Napt&AOE-r", notice())
		s.folder("N&AOk-vjegyalbum")
		s.add("Feljegyz&AOk-sek", note)
		s.add("Sync Issues", message("To: petr@company.test\nSubject: Szinkronizálási napló:\n\n"))
		p.expectOmissions(p.run(), "Feljegyzések", "Naptár items", "Névjegyalbum intended", "Sync Issues intended")
		p.expect()
	})
	withProvider(t, "an ordinary mailbox costs one header for each folder", func(p *provider, s *fakeSource) {
		for _, name := range []string{"INBOX", "Sent", "Calendar", "Contacts", "Projects"} {
			s.fill(name, 50)
		}
		s.add("Notes", note)
		s.folder("Tasks")
		for _, f := range s.folders[:5] {
			for _, x := range f.messages {
				x.text = "To: petr@company.test\r\n" + x.text
			}
		}
		r := p.run()
		if p.expectOmissions(r); r.Copied != 251 || s.headers != 5 || !p.hasFolder("Tasks") { // the note is read twice
			p.t.Errorf("%d headers: %+v", s.headers, r)
		}
	})
}

func TestKerioIsRecognizedByItsMasterLogin(t *testing.T) {
	directAndRelayed(t, "empty folders", func(t *testing.T, route func(*imapfetch.Fetcher, imapfetch.Source) imapfetch.Source) {
		f := newOffice(t).from(oldHost, ordinary.with(oldServer{"X-MASTERAUTH": "+ 15a8f1@old\r\n", "413dc2b467092a9a73687465789af241": "",
			"X-SETUSER": "", "LIST": listOf("/", "Calendar", "Contacts"), "EXAMINE": "* 0 EXISTS\r\n"}))
		s, err := f.Survey(t.Context(), route(f, imapfetch.Source{URL: petr().URL, Login: "petr", Password: "secret", Master: "master"}))
		if d := cmp.Diff([]string{"Calendar intended", "Contacts intended"}, omissions(s.LeftOut)); err != nil || d != "" {
			t.Error(err, d)
		}
	})
}

func TestNoticesAreLeftOut(t *testing.T) {
	withProvider(t, "Exchange", func(p *provider, s *fakeSource) {
		s.greeting = "The Microsoft Exchange IMAP4 service is"
		s.add("INBOX", notice())
		s.add("INBOX", message("Received: by mx\n"+strings.ReplaceAll(notice().text, "\r", ""))) // redirected by a colleague
		s.add("Filed", message("From: petr@company.test\nTo: help@company.test\nSubject: "+noticeSubject+"\n\nWhat is this?\n"))
		s.add("Filed", message("From: Microsoft Exchange Server 2010\nSubject: Fehler beim IMAP4-Abruf der Nachricht: 2\n\n?\n"))
		for range 2 {
			r := p.run()
			p.expectOmissions(r, "Filed message", "INBOX message")
			p.expect("INBOX "+noticeSubject, "Filed "+noticeSubject)
			if atSource, imported := totals(r); atSource != 4 || imported != 2 {
				p.t.Errorf("%+v", r.Folders)
			}
			survey, err := p.fetcher.Survey(p.t.Context(), p.account)
			x := r.LeftOut[0]
			if x.Subject != "Nabídka" || x.From != "Jan Novak (jan@example.org)" || !x.Date.Equal(notice().date) ||
				!strings.Contains(x.Reason, "sent 04.03.2019 06:06:07") || err != nil || survey.LeftOut[0] != x {
				p.t.Errorf("%+v\nthe survey: %+v, %v", x, survey.LeftOut, err)
			}
		}
	})
}

// serveRights makes a source answer as Zimbra does. Each share has its rights; with "" the server refuses to tell them.
func (s *fakeSource) serveRights(otherUsers string, shares map[string]string) {
	s.extensions = " NAMESPACE ACL"
	s.intercept = func(_, command string) (string, bool) {
		verb, name, _ := strings.Cut(command, " ")
		rights, isShared := shares[strings.Trim(name, `"`)]
		switch {
		case verb == "NAMESPACE":
			return `* NAMESPACE (("" "/")) (("` + otherUsers + `" "/")) NIL` + "\r\nTAG OK done\r\n", true
		case verb == "GETACL" && !isShared:
			return "* ACL " + name + ` "petr@company.test" lrswickxteda "anna@company.test" lr` + "\r\nTAG OK done\r\n", true
		case verb == "GETACL" && strings.Contains(rights, "a"):
			return "* ACL " + name + ` "boss@company.test" lrswickxteda "petr@company.test" ` + rights + "\r\nTAG OK done\r\n", true
		case verb == "MYRIGHTS" && rights != "":
			return "* MYRIGHTS " + name + " " + rights + "\r\nTAG OK done\r\n", true
		}
		return "TAG NO failed\r\n", verb == "GETACL" || verb == "MYRIGHTS"
	}
}

func TestSharesAreNotTheViewersOwn(t *testing.T) {
	shares := map[string]string{"Boss": "lr", "Boss/Staff": "lr", "Archive": "lrswickxted", "Team": "lrswickxteda", "Unclear": ""}
	fill := func(s *fakeSource) {
		for _, name := range []string{"INBOX", "Mine", "Boss", "Boss/Staff", "Archive", "Team", "Unclear"} {
			s.fill(name, 1)
		}
	}
	leftOut := []string{"Archive intended", "Boss intended", "Boss/Staff intended", "Team intended", "Unclear"}
	withProvider(t, "Zimbra", func(p *provider, s *fakeSource) {
		fill(s)
		s.serveRights("/home/", shares)
		p.expectOmissions(p.run(), leftOut...)
		p.expect("INBOX INBOX0", "Mine Mine0")
	})
	withProvider(t, "read-only folders of another server", func(p *provider, s *fakeSource) {
		fill(s)
		s.serveRights("shared/", shares)
		if r := p.run(); r.Copied != 7 || len(r.LeftOut)+len(r.Notes) > 0 {
			p.t.Errorf("%+v", r)
		}
	})
	withProvider(t, "without ACL, as through an older relay", func(p *provider, s *fakeSource) {
		fill(s)
		s.serveRights("/home/", shares)
		s.extensions = " NAMESPACE"
		if r := p.run(); r.Copied != 7 || r.Permanent != 1 || r.Intended != 0 || !strings.Contains(r.LeftOut[0].Reason, "imported too") {
			p.t.Errorf("%+v", r)
		}
		s.extensions += " ACL"
		r := p.run()
		if p.expectOmissions(r, leftOut...); r.Deleted != 0 || p.count("Boss") != 1 {
			p.t.Errorf("shares that were imported before count as deleted: %+v", r)
		}
	})
}

func TestSkippedFoldersAreNotDeleted(t *testing.T) {
	withProvider(t, "excluded or foreign", func(p *provider, s *fakeSource) {
		for _, name := range []string{"INBOX", "Old", "Old/2001", "Older", "shared/anna"} {
			s.fill(name, 1)
		}
		p.run()
		s.add("Old/2001", sample("new", 1))
		s.serveRights("shared/", nil)
		p.account.ExcludedFolders = []string{"old/", "Missing"}
		p.expectOmissions(p.run(), "Old intended", "Old/2001 intended", "shared intended")
		r, err := p.fetcher.Add(p.t.Context(), p.account, p.box, func(imapfetch.Progress) {})
		p.must(err)
		p.expectOmissions(r, "Old intended", "Old/2001 intended", "shared intended")
		p.expect("INBOX INBOX0", "Old Old0", "Old/2001 Old/20010", "Older Older0", "shared/anna shared/anna0")
		p.account.ExcludedFolders = nil
		if r := p.run(); r.Copied != 1 {
			p.t.Errorf("%+v", r)
		}
	})
}

func (s *fakeSource) becomeGmail() {
	s.extensions, s.folder(allMail).attributes = " X-GM-EXT-1", `\All`
}

func TestGmailFolderSizeLimit(t *testing.T) {
	withProvider(t, "1,000 messages", func(p *provider, s *fakeSource) {
		s.becomeGmail()
		all := s.fill(allMail, 1000)
		for range 2 {
			r := p.run()
			p.expectOmissions(r, allMail)
			if r.Deleted != 0 || p.hasFolder(imapfetch.DeletedFolder) || !strings.Contains(r.LeftOut[0].Reason, "Folder size limits") {
				p.t.Fatalf("%+v", r)
			}
			s.expunge(all[0])
			all = append(all[1:], s.add(allMail, sample(fmt.Sprint("new", all[0].uid), 1)))
		}
		s.add(allMail, sample("shown once the limit is off", 1))
		r := p.run()
		if p.expectOmissions(r); r.Deleted != 2 {
			p.t.Errorf("%+v", r)
		}
	})
	withMigration(t, func(m *migration, s *fakeSource) {
		s.becomeGmail()
		for _, x := range s.fill(allMail, 1001)[1:] {
			s.add("INBOX", *x)
		}
		r := m.sync(imapfetch.HoldDeletions)
		if atSource, imported := totals(r); len(r.LeftOut) > 0 || atSource != 1001 || imported != 1001 {
			t.Errorf("a label with a round number of messages: %+v", r)
		}
	})
}

func TestGmailMessagesAreDownloadedOnce(t *testing.T) {
	withProvider(t, "three labels", func(p *provider, s *fakeSource) {
		s.becomeGmail()
		all := append(s.fill(allMail, 100), s.add(allMail, sample("long", 9000)), s.add(allMail, sample("too large", 2<<20)))
		for _, x := range all {
			for _, label := range []string{"INBOX", "A", "B"} {
				s.add(label, *x)
			}
		}
		s.add(allMail, sample("archived", 1))
		r := p.run()
		if atSource, imported := totals(r); s.bodies != 102 || s.headers != 3 || r.Copied != 304 || atSource != 307 || imported != 304 {
			p.t.Errorf("%d bodies, %d headers: %+v", s.bodies, s.headers, r)
		}
		for _, x := range p.localMessages() {
			if x.subject == allMail+"0" && x.folderName == "INBOX" {
				p.userDeletes(x)
			} else if x.subject == allMail+"1" {
				p.userMoves(x, "Mine")
			}
		}
		s.add("C", *all[0])
		s.add("C", *all[1])
		if r := p.run(); s.bodies != 1 || r.Copied != 2 || p.count("C") != 2 {
			p.t.Errorf("a later label: %d bodies: %+v", s.bodies, r)
		}
	})
}
