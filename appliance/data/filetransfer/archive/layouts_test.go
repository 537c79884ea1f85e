package archive

import (
	"archive/zip"
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"path"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"posthouse/appliance/data/filetransfer/mailfile"
)

const (
	event   = "BEGIN:VCALENDAR\nBEGIN:VEVENT\nUID:1\nDTSTART:20200101T100000Z\nEND:VEVENT\nEND:VCALENDAR\n"
	contact = "BEGIN:VCARD\nFN:Jan\nEND:VCARD\n"
	emlx    = "26   \n" + message + "<?xml version=\"1.0\"?><plist/>"
	mork    = "// <!-- <mdb:mork:z v=\"1.4\"/> -->\n"
)

func TestRealLayouts(t *testing.T) {
	// An entry is a path, whose content is an mbox file unless it follows "=".
	contents := map[string]string{"": mbox, "eml": message, "ics": event, "msf": mork, "0": "", "two": mbox + "\n" + mbox, "x": "x",
		"zip": string(zipOf("a", mbox)), "cache": "\x00\x01\nFrom: a\nBEGIN:VCARD\n", "cut": "ext\n\n" + mbox}
	for _, test := range []struct{ name, entries, want string }{
		{"Thunderbird's folders with reserved names", "L/cur;L/cur.msf=msf;L/cur.sbd/new;L/tmp;L/Info.plist;L/dovecot.x;L/cur.sbd/mbox;" +
			"L/subscriptions=0;L/subscriptions.msf=msf;L/a.eml;L/a.eml.msf=msf;L/posthouse-export.json",
			"mbox=Info.plist(1), mbox=a.eml(1), mbox=cur(1), mbox=cur|mbox(1), mbox=cur|new(1), mbox=dovecot.x(1), " +
				"mbox=posthouse-export.json(1), mbox=subscriptions(1), mbox=tmp(1)"},
		{"Thunderbird's maildir store", "L/Inbox.msf=msf;L/Inbox/cur/a@b.eml;L/cur/=0;L/cur/cur/1583143200123.eml=eml;" +
			"L/Inbox.sbd/tmp/cur/c.eml=eml;L/Inbox.sbd/tmp/tmp/=0", "maildir=Inbox(1), maildir=Inbox|tmp(1), maildir=cur(1)"},
		{"a profile", "p/ImapMail/x.org/INBOX;p/ImapMail/x.org/INBOX.msf=msf;p/ImapMail/x.org/INBOX.sbd/A;p/Mail/Local Folders/B;" +
			"p/Mail/Local Folders/B.msf=msf", "mbox=INBOX(1), mbox=INBOX|A(1), mbox=Local Folders|B(1)"},
		{"two accounts", "ImapMail/x.org/INBOX;ImapMail/x.org/INBOX.msf=msf;Mail/y.org/Inbox;Mail/y.org/Inbox.msf=msf",
			"mbox=x.org|INBOX(1), mbox=y.org|Inbox(1)"},
		{"wrong extensions", "a.eml=two;b.eml=ics;c.zip;d.mbox=zip;e.eml;f.ics=eml",
			"d.mbox: " + ErrPacked.Error() + ", eml=(2), ics=(1), mbox=a(1), mbox=c.zip(1)"},
		{"metadata", "a;dovecot.index.cache=cache;subscriptions=cut", "mbox=a(1), subscriptions: " + ErrUnknown.Error()},
		{"plain folders of messages", "x/cur/1.eml=eml;x/new/1.eml=eml;x/tmp/1.eml=eml", "eml=cur(1), eml=new(1), eml=tmp(1)"},
		{"Courier", "eva/cur/1=eml;eva/courierimapuiddb=x;eva/courierimapkeywords/:list=x", "maildir=INBOX(1)"},
		{"new mail only", "eva/new/1583143200.x=eml;eva/maildirsize=x", "maildir=INBOX(1)"},
		{"LAYOUT=fs", "eva/cur/1=eml;eva/dovecot-uidvalidity=x;eva/A/cur/2=eml;eva/A/B/cur/=0", "maildir=A(1), maildir=A|B(0), maildir=INBOX(1)"},
		{"one Maildir folder", "Orders/cur/1=eml;Orders/dovecot-uidlist=x", "maildir=Orders(1)"},
		{"a translated name beside the inbox", "m/cur/1=eml;m/.Posteingang/cur/2=eml", "maildir=INBOX(1), maildir=Posteingang(1)"},
		{"readpst", "Posteingang.mbox;Orders.mbox;Contacts.contacts=ics", "ics=(1), mbox=INBOX(1), mbox=Orders(1)"},
		{"readpst -r with an empty inbox", "O/Inbox/cur/mbox;O/Inbox/new/mbox", "mbox=Inbox|cur(1), mbox=Inbox|new(1)"},
		{"readpst -r with mail at the top", "O/mbox;O/Doručená pošta/mbox;O/Doručená pošta/A/mbox", "mbox=(1), mbox=INBOX(1), mbox=INBOX|A(1)"},
		{"readpst -e", "O/Inbox/1.eml=eml;O/Inbox/A/1.eml=eml;O/Calendar/1.ics=ics", "eml=Inbox(1), eml=Inbox|A(1), ics=(1)"},
		{"readpst -M", "O/Inbox/1=eml;O/new/1=eml", "eml=Inbox(1), eml=new(1)"},
		{"Outlook's wrapper", "a/Top of Personal Folders/Inbox/Inbox.mbox;a/Top of Personal Folders/Inbox/A/A.mbox;a/Recovered/Recovered.mbox",
			"mbox=Inbox(1), mbox=Inbox|A(1), mbox=Recovered(1)"},
		{"an export from Microsoft 365", "a/Top-of-Information-Store/Inbox/mbox;a/Top-of-Information-Store/Sent-Items/A-B/mbox;" +
			"a/Top-of-Information-Store/Inbox/Recoverable-Items/mbox;a/Recoverable-Items/Purges/1.eml=eml;" +
			"a/Recoverable-Items/Versions/1.ics=ics;a/TeamsMessagesData/mbox;a/Other/mbox",
			"a/Recoverable-Items 2×: " + ErrPurged.Error() + ", a/TeamsMessagesData 1×: " + ErrServiceData.Error() +
				", mbox=Inbox(1), mbox=Inbox|Recoverable-Items(1), mbox=Other(1), mbox=Sent Items|A-B(1)"},
		{"a subfolder with its parent's name", "A.mbox;A/A.mbox", "mbox=A(1), mbox=A|A(1)"},
		{"a wrapper with a folder's name", "A/A.mbox;A/B.mbox;A/mbox", "mbox=A(1), mbox=B(1), mbox=mbox(1)"},
		{"an inbox in a subfolder", "Old/Inbox.mbox;Work.mbox", "mbox=Old|Inbox(1), mbox=Work(1)"},
	} {
		var entries []string
		for entry := range strings.SplitSeq(test.entries, ";") {
			name, content, _ := strings.Cut(entry, "=")
			entries = append(entries, name, contents[content])
		}
		if got, err := scan(zipOf(entries...)); got != test.want || err != nil {
			t.Errorf("%s:\n got %s, %v\nwant %s", test.name, got, err, test.want)
		}
	}
}

// Whatever its path, a file is in exactly one source of its content's format, or is reported. Only metadata may be neither.
func TestEveryFileIsAccountedFor(t *testing.T) {
	names := []string{"cur", "new", "tmp", "subscriptions", "Info.plist", "dovecot.x", "dovecot-keywords", "a", "a.msf", "a.sbd", "a.mbox",
		"mbox", "1", "1-a", "1.eml", "1583143200.x:2,S", "a.ics", "a.zip", "#msgs", "#assoc", "status.fld", "index.fld", "__MACOSX", "._a",
		".a", "..", "...", "Inbox", "Mail", "IPM_SUBTREE", "Messages/1.emlx", "Attachments/1/2", "filter.siv", ManifestFile, SettingsFile,
		IncompleteFile}
	formats := map[string][]Format{mbox + "\n" + mbox: {Mbox}, mbox: {Mbox, Maildir, Messages}, message: {Maildir, Messages},
		emlx: {Maildir, Messages}, event: {Calendar}, contact: {Contacts}}
	contents := []string{mbox + "\n" + mbox, mbox, message, emlx, event, contact, "!BDN", string(zipOf("a", mbox)), mork, "T2\n", ""}
	rapid.Check(t, func(t *rapid.T) {
		for range 10 {
			var entries []string
			directories := []string{""}
			for range rapid.IntRange(1, 12).Draw(t, "files") {
				name := rapid.SampledFrom(directories).Draw(t, "directory")
				for _, level := range rapid.SliceOfN(rapid.SampledFrom(names), 1, 3).Draw(t, "levels") {
					directories, name = append(directories, name), name+"/"+level
				}
				entries = append(entries, name, rapid.SampledFrom(contents).Draw(t, "content"))
			}
			data := zipOf(entries...)
			files, err := Open(bytes.NewReader(data), int64(len(data)), "")
			if err != nil || len(files) != len(entries)/2 {
				t.Fatal(len(files), err)
			}
			reasons, used := map[string][]error{}, map[*File]int{}
			found, err := Scan(t.Context(), files, func(path string, reason error) { reasons[path] = append(reasons[path], reason) })
			if err != nil {
				t.Fatal(err)
			}
			for _, source := range found.Sources {
				for _, f := range source.Files {
					text, _ := f.Read(f.Size)
					if used[f]++; f.Size > 0 && !slices.Contains(formats[string(text)], source.Format) {
						t.Fatalf("%s with %q has the format %d", f.Path, text, source.Format)
					}
					for _, attachment := range source.Attachments[f.Path] {
						used[attachment] = 1
					}
				}
			}
			for i := range files {
				f := &files[i]
				text, _ := f.Read(f.Size)
				isMetadata := slices.Contains(contents[8:], string(text)) && hasMetadataName(f.Path)
				switch {
				case used[f] == 1, used[f] == 0 && isMetadata:
				case used[f] > 1 || len(reasons[f.Path]) == 0:
					t.Fatalf("%s with %q is imported %d times and not reported", f.Path, text, used[f])
				case formats[string(text)] != nil && !slices.ContainsFunc(reasons[f.Path], func(reason error) bool {
					return reason == ErrUndelivered || reason == ErrDetached || path.Base(path.Dir(f.Path)) == kerioHidden
				}):
					t.Fatalf("%s with %q is left out: %v", f.Path, text, reasons[f.Path])
				}
			}
		}
	})
}

func TestNamesInCodePages(t *testing.T) {
	field := func(name, unicode string) []byte {
		le := binary.LittleEndian
		return append(le.AppendUint32(append(le.AppendUint16([]byte("up"), uint16(5+len(unicode))), 1), crc32.ChecksumIEEE([]byte(name))),
			unicode...)
	}
	for _, test := range []struct {
		name, want string
		extra      []byte
	}{
		{"Odeslan\xa0 po\xe7ta", "Odeslaná pošta", nil}, {"Entw\x81rfe", "Entwürfe", nil}, {"R\x8agles", "Règles", nil},
		{"Espa\xa4a", "España", nil}, {"Wys\x88ane", "Wysłane", nil}, {"\x82\xe5\xae\xa4\xef\xe9\xa8\xa5", "Входящие", nil},
		{"Doru\xe8en\xe1 po\x9ata", "Doručená pošta", nil}, // Windows-1250
		{"__", "受信", field("__", "受信")}, {"renamed", "renamed", field("__", "受信")}, {"cut", "cut", field("cut", "x")[:6]},
	} {
		var data bytes.Buffer
		z := zip.NewWriter(&data)
		z.CreateRaw(&zip.FileHeader{Name: test.name, Extra: test.extra})
		z.Close()
		if files, err := Open(bytes.NewReader(data.Bytes()), int64(data.Len()), ""); err != nil {
			t.Errorf("%s: %v", test.want, err)
		} else if files[0].Path != test.want {
			t.Errorf("got %q, want %q", files[0].Path, test.want)
		}
	}
}

func FuzzStores(f *testing.F) {
	f.Add("Content-Type: text/calendar\n\n" + event)
	f.Add("U00000001 F80000001 S1133 D43032abf\n")
	f.Add("From: a\nContent-Type: multipart/mixed; boundary=b\n\n--b\nContent-Type: message/rfc822\nX-Apple-Content-Length: 1\n\n\n--b--\n")
	f.Add("X-Apple-Content-Length: 1")
	f.Fuzz(func(t *testing.T, text string) {
		if got, err := scan(zipOf("a/#msgs/00000001.eml", text)); got == "" || err != nil {
			t.Errorf("the file is neither imported nor reported: %v", err)
		}
		mailfile.ReadKerioIndex(strings.NewReader(text))
		mailfile.ReadEmlx(fmt.Appendf(nil, "%d\n%s", len(text), text), func(string) []byte { return []byte("x") })
	})
}
