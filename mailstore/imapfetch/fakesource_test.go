package imapfetch_test

import (
	"bufio"
	"context"
	"fmt"
	"hash/crc64"
	"io"
	"math"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"posthouse/mailstore"
	"posthouse/mailstore/imapfetch"
	"posthouse/mailstore/journal/journaltest"
	"posthouse/mailstore/mime"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

// fakeSource is an IMAP server whose mailbox a test changes directly, between runs or from a hook.
type fakeSource struct {
	folders      []*fakeFolder
	hasCondstore bool
	// greeting names the server, and extensions are further capabilities, each after a space.
	greeting, extensions string
	// sameValidity gives all folders one UIDVALIDITY, as Exchange does.
	sameValidity bool
	// intercept may answer a command in place of the server. An answer without a tagged response closes the connection.
	intercept func(folder, command string) (answer string, ok bool)
	// cut returns how many bytes of an answer are sent before the connection is closed; all of them to keep it open.
	cut func(size int) int

	mu                        sync.Mutex
	counter                   uint32
	bodies, headers, listings int // that were sent
}

type fakeFolder struct {
	name, attributes          string
	validity, uidNext, modSeq uint32
	messages                  []*fakeMessage
}

type fakeMessage struct {
	uid   uint32
	text  string
	date  time.Time
	flags []string
}

func (s *fakeSource) folder(name string) *fakeFolder {
	if i := slices.IndexFunc(s.folders, func(f *fakeFolder) bool { return f.name == name }); i >= 0 {
		return s.folders[i]
	}
	f := &fakeFolder{name: name}
	s.renumber(f)
	s.folders = append(s.folders, f)
	return f
}

func (s *fakeSource) renumber(f *fakeFolder) {
	s.counter++
	if f.validity, f.uidNext = s.counter, 1; s.sameValidity {
		f.validity = 14
	}
	slices.Reverse(f.messages)
	for _, m := range f.messages {
		m.uid = f.uidNext
		f.uidNext++
	}
	s.touch(f)
}

func (s *fakeSource) touch(f *fakeFolder) { s.counter++; f.modSeq = s.counter }

func (s *fakeSource) add(folder string, m fakeMessage) *fakeMessage {
	f := s.folder(folder)
	m.uid, m.flags = f.uidNext, slices.Clone(m.flags)
	f.uidNext++
	f.messages = append(f.messages, &m)
	s.touch(f)
	return &m
}

func (s *fakeSource) folderOf(m *fakeMessage) *fakeFolder {
	return s.folders[slices.IndexFunc(s.folders, func(f *fakeFolder) bool { return slices.Contains(f.messages, m) })]
}

func (s *fakeSource) expunge(m *fakeMessage) {
	f := s.folderOf(m)
	f.messages = slices.DeleteFunc(f.messages, func(o *fakeMessage) bool { return o == m })
	s.touch(f)
}

func (s *fakeSource) move(m *fakeMessage, folder string) *fakeMessage {
	s.expunge(m)
	return s.add(folder, *m)
}

func (s *fakeSource) setFlags(m *fakeMessage, flags ...string) {
	m.flags = flags
	s.touch(s.folderOf(m))
}

func (s *fakeSource) deleteFolder(name string) {
	s.folders = slices.DeleteFunc(s.folders, func(f *fakeFolder) bool { return f.name == name })
}

func (s *fakeSource) serve(c net.Conn) {
	defer c.Close()
	io.WriteString(c, "* PREAUTH "+s.greeting+" ready\r\n")
	selected := ""
	for r := bufio.NewReader(c); ; {
		line, err := r.ReadString('\n')
		if err != nil {
			return
		}
		tag, command, _ := strings.Cut(strings.TrimSpace(line), " ")
		if command == "LOGOUT" { // a relay signs out after the run has returned, when the test already changes the source
			io.WriteString(c, tag+" OK done\r\n")
			return
		}
		if strings.HasPrefix(command, "EXAMINE") {
			selected = strings.Split(command, `"`)[1]
		}
		s.mu.Lock()
		answer, ok := "", false
		if s.intercept != nil {
			answer, ok = s.intercept(selected, command)
		}
		if !ok {
			answer = s.answer(selected, command)
		}
		isLast := !strings.Contains(answer, "TAG ")
		if answer = strings.Replace(answer, "TAG ", tag+" ", 1); s.cut != nil {
			n := s.cut(len(answer))
			answer, isLast = answer[:n], isLast || n < len(answer)
		}
		s.mu.Unlock()
		if _, err := io.WriteString(c, answer); err != nil || isLast {
			return
		}
	}
}

func (s *fakeSource) answer(selected, command string) string {
	var b strings.Builder
	words := strings.Fields(command)
	switch i := slices.IndexFunc(s.folders, func(f *fakeFolder) bool { return f.name == selected }); {
	case words[0] == "CAPABILITY" && s.hasCondstore:
		b.WriteString("* CAPABILITY IMAP4rev1 CONDSTORE" + s.extensions + "\r\n")
	case words[0] == "CAPABILITY":
		b.WriteString("* CAPABILITY IMAP4rev1" + s.extensions + "\r\n")
	case words[0] == "LIST":
		for _, f := range s.folders {
			fmt.Fprintf(&b, "* LIST (%s) \"/\" %q\r\n", f.attributes, f.name)
		}
	case words[0] != "EXAMINE" && words[0] != "UID":
	case i < 0:
		return "TAG NO [NONEXISTENT] no such folder\r\n"
	case words[0] == "EXAMINE":
		f := s.folders[i]
		fmt.Fprintf(&b, "* %d EXISTS\r\n* OK [UIDVALIDITY %d] ok\r\n* OK [UIDNEXT %d] ok\r\n", len(f.messages), f.validity, f.uidNext)
		if strings.HasSuffix(command, "(CONDSTORE)") {
			fmt.Fprintf(&b, "* OK [HIGHESTMODSEQ %d] ok\r\n", f.modSeq)
		}
	default:
		for n, m := range s.folders[i].messages {
			if isInSet(words[2], m.uid) || words[2] == "*" && n == len(s.folders[i].messages)-1 {
				fmt.Fprintf(&b, "* %d FETCH (UID %d %s)\r\n", n+1, m.uid, s.items(m, command))
			}
		}
	}
	return b.String() + "TAG OK done\r\n"
}

func (s *fakeSource) items(m *fakeMessage, command string) string {
	switch {
	case strings.Contains(command, "[HEADER.FIELDS"):
		s.headers++
		names := command[strings.LastIndex(command, "(")+1 : strings.Index(command, ")")]
		fields := mime.AppendFields(nil, []byte(m.text), strings.Fields(names), false)
		return fmt.Sprintf("BODY[HEADER.FIELDS (%s)] {%d}\r\n%s", names, len(fields), fields)
	case strings.Contains(command, "[HEADER]"):
		s.headers++
		header := m.text[:strings.Index(m.text, "\r\n\r\n")+4]
		return fmt.Sprintf("BODY[HEADER] {%d}\r\n%s", len(header), header)
	case strings.Contains(command, "[]"):
		s.bodies++
		return fmt.Sprintf("BODY[] {%d}\r\n%s", len(m.text), m.text)
	}
	s.listings++
	id := ""
	if strings.Contains(command, "X-GM-MSGID") {
		id = fmt.Sprintf("X-GM-MSGID %d ", crc64.Checksum([]byte(m.text), crc64.MakeTable(crc64.ISO)))
	}
	return id + fmt.Sprintf("FLAGS (%s) RFC822.SIZE %d INTERNALDATE %q", strings.Join(m.flags, " "), len(m.text),
		m.date.Format("02-Jan-2006 15:04:05 -0700"))
}

func isInSet(set string, uid uint32) bool {
	for part := range strings.SplitSeq(set, ",") {
		ends := strings.Split(strings.Replace(part, "*", fmt.Sprint(math.MaxInt32), 1), ":")
		first, _ := strconv.Atoi(ends[0])
		last, _ := strconv.Atoi(ends[len(ends)-1])
		if first <= int(uid) && int(uid) <= last {
			return true
		}
	}
	return false
}

// migration is a source and an office that imports from it. It needs a synctest bubble.
type migration struct {
	*office
	source *fakeSource
	store  *mailstore.Store
	quota  int64

	mu sync.Mutex
	// untilCrash counts down the checks that precede changes to the mailbox. From 0 on, the office writes nothing more.
	untilCrash int
}

const neverCrash = math.MaxInt

func newMigration(t *testing.T) *migration {
	m := &migration{office: &office{t: t, j: journaltest.NewDisk(t).Open(t)}, source: &fakeSource{}, untilCrash: neverCrash}
	m.store = mailstore.New(m.j, mailstore.Options{KeepDeleted: 14, Home: m.home, Quota: func(mesh.MailboxID) int64 { return m.quota }})
	m.r = rows.New(m.j, time.Now)
	m.must(m.j.Start(t.Context()))
	t.Cleanup(m.store.Close)
	m.useMailbox(mesh.MailboxID{1})
	m.source.folder("INBOX")
	return m
}

func (m *migration) useMailbox(id mesh.MailboxID) {
	m.must(m.store.Create(m.t.Context(), id, 0))
	var err error
	m.box, err = m.store.Mailbox(id)
	m.must(err)
}

func (m *migration) space() string { return "fetch/" + m.box.ID().String() + "/" }

// home simulates a crash just before or just after a change to the mailbox, which asks twice where it lives.
func (m *migration) home(id mesh.MailboxID) (mesh.NodeID, uint64) {
	m.mu.Lock()
	m.untilCrash--
	left := m.untilCrash
	m.mu.Unlock()
	if left == 0 {
		m.r.Hold(context.Background(), m.space())
	}
	if left < 0 {
		return 1, 1
	}
	return 0, 0
}

func (m *migration) fetcher() (*imapfetch.Fetcher, imapfetch.Source) {
	d := imapfetch.Deps{Now: time.Now, Rows: m.r, NewDraft: m.j.NewDraft, Admit: m.j.Admit, MaxMessage: func() int64 { return 1 << 20 }}
	return imapfetch.New(d), imapfetch.Source{URL: "imaps://old.company.test", Login: "petr",
		Connect: func(context.Context) (net.Conn, error) {
			mine, its := net.Pipe()
			go m.source.serve(its)
			return mine, nil
		}}
}

func (m *migration) trySync(deletions imapfetch.Deletions) (imapfetch.Result, error) {
	m.source.mu.Lock()
	m.source.bodies, m.source.headers, m.source.listings = 0, 0, 0
	m.source.mu.Unlock()
	f, src := m.fetcher()
	r, err := f.Sync(m.t.Context(), src, m.box, imapfetch.Options{Deletions: deletions}, func(imapfetch.Progress) {})
	m.untilCrash = neverCrash
	m.r.Release(m.space())
	return r, err
}

func (m *migration) sync(deletions imapfetch.Deletions) imapfetch.Result {
	m.t.Helper()
	r, err := m.trySync(deletions)
	m.must(err)
	return r
}

// localMessage is a message in the office's mailbox.
type localMessage struct {
	mailstore.Info
	folder              *mailstore.Folder
	folderName, subject string
}

func (m *migration) localMessages() (out []localMessage) {
	for _, x := range m.box.Folders() {
		f, err := m.box.Folder(x.Name)
		if err != nil {
			continue
		}
		_, infos, err := f.List()
		m.must(err)
		for _, info := range infos {
			message, err := f.Message(info.UID)
			m.must(err)
			out = append(out, localMessage{info, f, x.Name, message.Structure.Envelope.Subject})
		}
	}
	return out
}

// local returns the first message with a subject.
func (m *migration) local(subject string) localMessage {
	all := m.localMessages()
	return all[slices.IndexFunc(all, func(x localMessage) bool { return x.subject == subject })]
}

func (m *migration) userMoves(x localMessage, folder string) {
	_, err := m.box.EnsureFolder(m.t.Context(), folder, "")
	m.must(err)
	_, err = x.folder.Move(m.t.Context(), []mailstore.UID{x.UID}, folder)
	m.must(err)
}

func (m *migration) userDeletes(x localMessage) {
	_, err := x.folder.Remove(m.t.Context(), []mailstore.UID{x.UID})
	m.must(err)
}

func (m *migration) userFlags(x localMessage, op mailstore.FlagOp, flag mailstore.Flag) {
	_, _, err := x.folder.SetFlags(m.t.Context(), []mailstore.UID{x.UID}, op, []mailstore.Flag{flag}, 0)
	m.must(err)
}

// sample returns a message of about the given size. All have the same date.
func sample(subject string, size int, flags ...string) fakeMessage {
	text := fmt.Sprintf("From: jan@example.org\r\nSubject: %s\r\n\r\n%s\r\n", subject, strings.Repeat("x", size))
	return fakeMessage{text: text, date: time.Date(2019, 3, 4, 5, 6, 7, 0, time.UTC), flags: flags}
}
