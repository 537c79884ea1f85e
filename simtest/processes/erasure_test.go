package processes

import (
	"archive/zip"
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/emersion/go-imap/v2"
	"github.com/emersion/go-imap/v2/imapclient"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/demo"
)

// A marker is a word of the form "qqOWNERPLACEqq" that a test has put into one place.
func marker(owner, place string) string { return "qq" + owner + place + "qq" }

var markedPlaces = []string{"attachment", "body", "contact", "event", "folder", "note", "sender", "subject"}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (m *Mesh) mustDAV(u demo.User, method, path, body string) {
	m.tb.Helper()
	if code, answer := m.dav(u, u.Home, method, path, body); code/100 != 2 {
		m.tb.Fatalf("%s %s: %d %s", method, path, code, answer)
	}
}

func contactCard(uid, name string) string {
	return "BEGIN:VCARD\r\nVERSION:3.0\r\nUID:" + uid + "\r\nFN:" + name + "\r\nN:" + name + ";;;;\r\nEND:VCARD\r\n"
}

func wordDocument(text string) []byte {
	var file bytes.Buffer
	z := zip.NewWriter(&file)
	part, _ := z.Create("_rels/.rels")
	fmt.Fprint(part, `<Relationships><Relationship Type="officeDocument" Target="word/document.xml"/></Relationships>`)
	part, _ = z.Create("word/document.xml")
	fmt.Fprintf(part, `<w:document xmlns:w="http://schemas.openxmlformats.org/wordprocessingml/2006/main"><w:body><w:p><w:r><w:t>%s</w:t>`+
		`</w:r></w:p></w:body></w:document>`, text)
	z.Close()
	return file.Bytes()
}

// plantMarkers gives a user one marker in each of markedPlaces. The message enters at the office via.
func (m *Mesh) plantMarkers(t *testing.T, u demo.User, owner, via string) {
	from := marker(owner, "sender") + "@example.net"
	s, err := m.FromOutside(from, via)
	must(t, err)
	defer s.Close()
	must(t, s.SendText("", Text(marker(owner, "subject"), from, u.Address)+marker(owner, "body")+"\r\n", u.Address))
	m.sendDocument(u, "offer.docx", wordDocument(marker(owner, "attachment")))

	c, _, err := m.folder(u, "INBOX")
	must(t, err)
	defer c.Close()
	must(t, c.Create(marker(owner, "folder"), nil).Wait())

	event := strings.Replace(meeting("marked", m.now(), u.Address), "Planning", marker(owner, "event"), 1)
	note := "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nBEGIN:VJOURNAL\r\nUID:note\r\nSUMMARY:" + marker(owner, "note") +
		"\r\nEND:VJOURNAL\r\nEND:VCALENDAR\r\n"
	m.mustDAV(u, "PUT", "calendar/marked.ics", event)
	m.mustDAV(u, "PUT", "contacts/marked.vcf", contactCard("marked", marker(owner, "contact")))
	m.mustDAV(u, "MKCALENDAR", "diary/", `<mkcalendar xmlns="urn:ietf:params:xml:ns:caldav"><set xmlns="DAV:"><prop>`+
		`<supported-calendar-component-set xmlns="urn:ietf:params:xml:ns:caldav"><comp name="VJOURNAL"/></supported-calendar-component-set>`+
		`</prop></set></mkcalendar>`)
	m.mustDAV(u, "PUT", "diary/marked.ics", note)
}

// deleteMarkers deletes what plantMarkers has stored.
func (m *Mesh) deleteMarkers(t *testing.T, u demo.User, owner string) {
	m.expunge(t, u, imap.SeqSet{{Start: 1}})
	c, _, err := m.folder(u, "INBOX")
	must(t, err)
	defer c.Close()
	must(t, c.Delete(marker(owner, "folder")).Wait())
	must(t, c.Unsubscribe(marker(owner, "folder")).Wait())
	for _, path := range []string{"calendar/marked.ics", "contacts/marked.vcf", "diary/marked.ics"} {
		m.mustDAV(u, "DELETE", path, "")
	}
}

func (m *Mesh) expunge(t *testing.T, u demo.User, messages imap.SeqSet) {
	c, _, err := m.folder(u, "INBOX")
	must(t, err)
	defer c.Close()
	must(t, c.Store(messages, &imap.StoreFlags{Op: imap.StoreFlagsAdd, Flags: []imap.Flag{imap.FlagDeleted}, Silent: true}, nil).Close())
	must(t, c.Expunge().Close())
}

// findMarkers returns the places of an owner's markers that are in any file of an office, each with the folders of those files.
func (m *Mesh) findMarkers(office, owner string) map[string][]string {
	found := map[string][]string{}
	pattern := regexp.MustCompile(marker(owner, "([a-z]+?)"))
	dir := m.Node(office).DataDir
	filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.Name() == "ballast" {
			return nil
		}
		content, _ := os.ReadFile(path)
		where, _ := filepath.Rel(dir, path)
		if folder := filepath.Dir(where); folder != "." {
			where = folder
		}
		for _, match := range pattern.FindAllSubmatch(content, -1) {
			if place := string(match[1]); !slices.Contains(found[place], where) {
				found[place] = append(found[place], where)
			}
		}
		return nil
	})
	return found
}

// awaitMarkers waits until each marker has reached an office's disk, and the words its search index. It calls pass meanwhile.
func (m *Mesh) awaitMarkers(office, owner string, pass func()) {
	var found map[string][]string
	defer func() { m.tb.Logf("%s, %s: %v", office, owner, found) }()
	m.WaitFor(office+" has the markers of "+owner, 0, func() bool {
		pass()
		found = m.findMarkers(office, owner)
		isMissing := func(place string) bool { return found[place] == nil }
		return !slices.ContainsFunc(markedPlaces, isMissing) && slices.Contains(found["body"], "view/words/db")
	})
}

func (m *Mesh) diskUsage(t *testing.T, office string) apitypes.DiskUsage {
	return JSON[apitypes.DiskUsage](t, run(t, m.bin, "disk", "show", "--json", "--socket", m.Node(office).ControlSocket))
}

func TestIntegrationAnErasureRequestIsAnsweredAtOnceAtAllOffices(t *testing.T) {
	t.Parallel()
	m := Up(t, "hq", "plzen")
	m.commands("replica on")
	leaver, stayer := m.User("plzen", 1), m.User("plzen", 0)
	m.commands("user set " + leaver.Address + " --show-titles")
	m.plantMarkers(t, leaver, "leaver", "plzen") // an office that relays a message keeps it for two days
	m.plantMarkers(t, stayer, "stayer", "plzen")
	for _, office := range []string{"hq", "plzen"} {
		m.awaitMarkers(office, "leaver", func() {})
		m.awaitMarkers(office, "stayer", func() {})
	}
	kept, err := m.Inbox(stayer)
	must(t, err)

	_, err = api.ReclaimDisk.Call(t.Context(), m.API("hq"), apitypes.ReclaimRequest{Mailbox: m.diskUsage(t, "plzen").Largest[0].ID})
	if err == nil || !strings.Contains(err.Error(), "Delete the user first") {
		t.Errorf("erasing the mailbox of an existing user: %v", err)
	}
	m.commands("user remove " + leaver.Address + " --yes")
	if ownerless := m.diskUsage(t, "plzen").Ownerless; len(ownerless) != 1 || ownerless[0].Address != leaver.Address {
		t.Errorf("the ownerless mailboxes are %+v", ownerless)
	}
	t.Log(m.typed("hq", "", "disk", "reclaim", "--user", leaver.Address, "--yes"))

	for _, office := range []string{"hq", "plzen"} {
		found := m.findMarkers(office, "leaver")
		delete(found, "sender") // the message trace has these two for 30 days
		delete(found, "subject")
		if len(found) > 0 {
			t.Errorf("%s still has %v", office, found)
		}
	}
	m.Kill("plzen")
	m.Start("plzen")
	if inbox, err := m.Inbox(stayer); err != nil || !slices.Equal(inbox, kept) || m.countMatches(stayer, marker("stayer", "attachment")) != 1 {
		t.Errorf("the other user has %q, %v; want %q", inbox, err, kept)
	}

	m.expunge(t, stayer, imap.SeqSet{{Start: 1}})
	run(t, m.bin, "disk", "reclaim", "--user", stayer.Address, "--yes", "--socket", m.Node("hq").ControlSocket) // before the replica has it
	for _, office := range []string{"hq", "plzen"} {
		if found := m.findMarkers(office, "stayer"); found["attachment"] != nil || found["body"] != nil {
			t.Errorf("%s still has a message that was just deleted: %v", office, found)
		}
	}

	m.commands("user restore " + leaver.Address)
	ledger := NewLedger()
	must(t, try(m, ledger, "hq", leaver.Address, 0))
	settle(t, m, ledger, 20*time.Second)
	m.mustDAV(leaver, "PUT", "calendar/new.ics", meeting("new", m.now(), leaver.Address))
}

// The backup has no checkpoint of its own, so its last changes are only in records.
func TestIntegrationLatestReleaseOpensAnErasedStoreAndRestoresItsBackup(t *testing.T) {
	t.Parallel()
	old := latestRelease(t).program(t)
	m := upWith(t, old, []string{"hq", "plzen"}, "--no-meetings", "--random-ports")
	u := m.User("hq", 0)
	printed := m.typed("hq", "", "backup", "on", "plzen")
	key := strings.Fields(printed[strings.Index(printed, "AGE-SECRET-KEY"):])[0]
	edit := func(change func(*imapclient.Client)) {
		c, _, err := m.folder(u, "INBOX")
		must(t, err)
		defer c.Close()
		change(c)
	}
	store := func(c *imapclient.Client, folder, subject string) {
		must(t, try(m, NewLedger(), "hq", u.Address, 0))
		text := Text(subject, u.Address, u.Address)
		a := c.Append(folder, int64(len(text)), nil)
		a.Write([]byte(text))
		a.Close()
		_, err := a.Wait()
		must(t, err)
	}
	edit(func(c *imapclient.Client) {
		must(t, c.Create("Old name", nil).Wait())
		store(c, "Old name", "first")
		must(t, c.Rename("Old name", "Kept", nil).Wait())
	})

	m.replace("hq", Binary(t))
	m.expunge(t, u, imap.SeqSet{{Start: 1}})
	m.commands("disk reclaim hq --deleted-mail --yes")
	edit(func(c *imapclient.Client) {
		store(c, "Kept", "last")
		_, err := c.Select("Kept", nil).Wait()
		must(t, err)
		must(t, c.Store(imap.SeqSetNum(1), &imap.StoreFlags{Op: imap.StoreFlagsAdd, Flags: []imap.Flag{imap.FlagFlagged}}, nil).Close())
	})
	m.commands("backup now")

	check := func(when, folder string) {
		messages, err := m.messages(u, folder)
		if err != nil || len(messages) != 2 || messages[1].Subject != "last" || !slices.Contains(messages[0].Flags, `\Flagged`) {
			t.Errorf("%s, the folder has %+v, %v", when, messages, err)
		}
	}
	m.replace("hq", old)
	check("after the rollback", "Kept")
	m.stop("hq")
	must(t, os.RemoveAll(filepath.Join(m.Node("hq").DataDir, "view")))
	m.Start("hq")
	check("after a rebuild", "Kept")

	edit(func(c *imapclient.Client) { must(t, c.Delete("Kept").Wait()) })
	m.typed("hq", key+"\n", "restore", "hq", "--user", u.Address, "--folder", "Kept")
	edit(func(c *imapclient.Client) {
		folders, err := c.List("", "*Kept", nil).Collect()
		if err != nil || len(folders) != 1 {
			t.Fatalf("the restored folders are %+v, %v", folders, err)
		}
		check("after a restore", folders[0].Mailbox)
	})
}
