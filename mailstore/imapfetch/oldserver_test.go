package imapfetch_test

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"

	"posthouse/mailstore"
	"posthouse/mailstore/imapfetch"
	"posthouse/simtest/testcert"
)

// oldServer maps command prefixes to responses; the longest prefix wins. A prefix may start with the name of the
// selected folder. T in a response is the command's tag; without one, OK is appended. "<END>" closes the connection.
type oldServer map[string]string

// ordinary is a server with two messages in each folder. "3:*" matches the last of them (RFC 3501 section 9).
var ordinary = oldServer{
	"":                        "T BAD what?\r\n",
	"CAPABILITY":              "* CAPABILITY IMAP4rev1\r\n",
	"LOGIN":                   "",
	"LOGOUT":                  "* BYE bye\r\n",
	"LIST":                    "* LIST () \"/\" INBOX\r\n",
	"EXAMINE":                 "* 2 EXISTS\r\n* OK [UIDVALIDITY 7] stays\r\n",
	"UID FETCH 1:*":           listing(1, `\Seen`) + listing(2, ""),
	"UID FETCH 3:*":           listing(2, ""),
	"UID FETCH 1 (UID FLAGS":  listing(1, `\Seen`),
	"UID FETCH 2 (UID FLAGS":  listing(2, ""),
	"UID FETCH 1:2 (UID BODY": text(1) + text(2),
	"UID FETCH 1 (UID BODY":   text(1),
	"UID FETCH 2 (UID BODY":   text(2),
}

func listing(uid int, flags string) string {
	return fmt.Sprintf("* %d FETCH (UID %[1]d RFC822.SIZE 14 INTERNALDATE \"0%[1]d-Mar-2019 05:06:07 +0000\" FLAGS (%s))\r\n", uid, flags)
}

func text(uid int) string {
	return fmt.Sprintf("* %d FETCH (UID %[1]d BODY[] {14}\r\nSubject: %[1]d\r\n\r\n)\r\n", uid)
}

func (o oldServer) with(changes oldServer) oldServer {
	o = maps.Clone(o)
	maps.Copy(o, changes)
	return o
}

func (o oldServer) to(folder, command string) string {
	best := ""
	for k := range o {
		if (strings.HasPrefix(command, k) || strings.HasPrefix(folder+" "+command, k)) && len(k) > len(best) {
			best = k
		}
	}
	return o[best]
}

func (o oldServer) serve(c net.Conn) {
	defer c.Close()
	greeting, ok := o["GREETING"]
	if !ok {
		greeting = "* OK hi\r\n"
	}
	greeting, isOver := strings.CutSuffix(greeting, "<END>")
	if io.WriteString(c, greeting); isOver {
		return
	}
	folder := ""
	for r := bufio.NewReader(c); ; {
		line, err := r.ReadString('\n')
		if err != nil {
			return
		}
		line = strings.TrimSuffix(line, "\r\n")
		for strings.HasSuffix(line, "}") {
			at, n := strings.LastIndexByte(line, '{'), 0
			fmt.Sscanf(line[at:], "{%d}", &n)
			io.WriteString(c, "+ go on\r\n")
			b := make([]byte, n)
			io.ReadFull(r, b)
			rest, _ := r.ReadString('\n')
			line = line[:at] + string(b) + strings.TrimSuffix(rest, "\r\n")
		}
		tag, command, _ := strings.Cut(line, " ")
		answer := o.to(folder, command)
		if strings.HasPrefix(answer, "+") {
			io.WriteString(c, answer)
			reply, _ := r.ReadString('\n')
			answer = o.to(folder, strings.TrimSuffix(reply, "\r\n"))
		}
		if name, ok := strings.CutPrefix(command, "EXAMINE "); ok {
			folder = name
		}
		answer, _, over := strings.Cut(answer, "<END>")
		if !over && !strings.HasPrefix(answer, "T ") && !strings.Contains(answer, "\nT ") {
			answer += "T OK done\r\n"
		}
		if strings.HasPrefix(answer, "T ") {
			answer = tag + answer[1:]
		}
		io.WriteString(c, strings.ReplaceAll(answer, "\nT ", "\n"+tag+" "))
		if over {
			return
		}
	}
}

// from returns a Fetcher that imports from s under the name host.
func (o *office) from(host string, s oldServer) *imapfetch.Fetcher {
	cert, roots := testcert.For(host)
	d := &imapfetch.Deps{Roots: roots}
	o.into("", d)
	d.Dial = func(context.Context, string, string) (net.Conn, error) {
		mine, its := net.Pipe()
		go s.serve(tls.Server(its, cert))
		return mine, nil
	}
	return imapfetch.New(*d)
}

// subjects returns folder, date, flags and subject of every message, sorted.
func (o *office) subjects() (out []string) {
	for _, m := range o.all() {
		m, _, _ = strings.Cut(m, "\r\n")
		out = append(out, strings.Replace(m, " +0000 UTC", "", 1))
	}
	slices.Sort(out)
	return out
}

// said returns a server's responses from a file in testdata.
func said(t *testing.T, file string) string {
	b, err := os.ReadFile("testdata/" + file)
	if err != nil {
		t.Fatal(err)
	}
	return strings.ReplaceAll("\n"+string(b), "\nS: ", "\n")[1:]
}

func TestUnusualResponsesDoNotEndTheImport(t *testing.T) {
	one, two := `INBOX2019-03-01 05:06:07 [\Seen]Subject: 1`, `INBOX2019-03-02 05:06:07 []Subject: 2`
	both := []string{one, two}
	in := func(folders ...string) (out []string) {
		for _, f := range folders {
			for _, m := range both {
				out = append(out, strings.Replace(m, "INBOX", f, 1))
			}
		}
		return out
	}
	long := strings.Repeat("long ", 300) + "name"
	list := func(line string) oldServer {
		return oldServer{"LIST": "* LIST () \"/\" INBOX\r\n* LIST " + line + "\r\n"}
	}
	for _, c := range []struct {
		name    string
		changes oldServer
		want    []string
		left    string // of the report; "" for nothing
	}{
		{"an ordinary server", nil, both, ""},
		{"a folder's name with tabs and without quotes", oldServer{"LIST": said(t, "old-server-tabs.imap"),
			"EXAMINE": "T NO there is no such folder\r\n", "EXAMINE \"INBOX\"": ordinary["EXAMINE"], "EXAMINE \"Sent\"": ordinary["EXAMINE"],
			"EXAMINE \"INBOX/From\tSubject\tReceived\t\"": ordinary["EXAMINE"]},
			in("INBOX", "INBOX/From_Subject_Received_", "Sent"), ""},
		{"the same, but it cannot be opened", oldServer{"LIST": said(t, "old-server-tabs.imap"),
			"EXAMINE \"INBOX/From": "T NO there is no such folder\r\n"},
			in("INBOX", "Sent"), "folder INBOX/From_Subject_Received_: old.company.test responded: there is no such folder"},
		{"flags with blanks and brackets in a folder", oldServer{"EXAMINE": said(t, "old-server-flags.imap")}, both, ""},
		{"the same at a message", oldServer{"UID FETCH 1:*": listing(1, `\Seen Mail-[Old]/Social`) + listing(2, "")}, both,
			"folder INBOX: message flags that could not be preserved: Mail-[Old]/Social"},
		{"a list of flags that ends too early", oldServer{"UID FETCH 1:*": listing(1, `\Seen) old)`) + listing(2, "")}, both, ""},
		{"a name in UTF-7", list(`() "/" "Vertr&AOQ-ge"`), in("INBOX", "Verträge"), ""},
		{"a name in raw UTF-8", list(`() "/" "Verträge"`), in("INBOX", "Verträge"), ""},
		{"a name in Latin-1", list("() \"/\" \"Vertr\xe4ge\""), in("INBOX", "Verträge"), ""},
		{"a name that is no UTF-7", list(`() "/" "R&D"`), in("INBOX", "R&D"), ""},
		{"a name with blanks and without quotes", list(`() "/" Old things`), in("INBOX", "Old things"), ""},
		{"a name with quotes inside", list(`() "/" "the "best" of"`), in("INBOX", `the "best" of`), ""},
		{"a name as literal", list("() \"/\" {3}\r\nOld"), in("INBOX", "Old"), ""},
		{"a backslash that is not escaped", list(`() "\" "Old\New"`), in("INBOX", "Old/New"), ""},
		{"a name that is too long here", list(`() "/" ` + long), both, "folder " + long + ": folder name not allowed"},
		{"no name", list(`() "/"`), both, `a folder with an unreadable name: () "/"`},
		{"answers that nobody asked for", oldServer{"LIST": "* X-THING {4}\r\n\r\n* (\r\n* OK\r\njunk\r\n* LIST () \"/\" INBOX\r\n\r\n",
			"EXAMINE": "* OK [UIDVALIDITY 7]\r\n* 2 EXISTS\r\n* 0 RECENT\r\nT OK\r\n* 9 FETCH (FLAGS ())\r\n"}, both, ""},
		{"days of one digit and odd zones", oldServer{
			"UID FETCH 1:*": strings.Replace(listing(1, `\Seen`), `"01-`, `"1-`, 1) +
				strings.Replace(listing(2, ""), `"02-Mar-2019 05:06:07 +0000"`, `"2-Mar-19 00:06:07 EST"`, 1),
		}, both, ""},
		{"no UIDVALIDITY", oldServer{"EXAMINE": "* 2 EXISTS\r\n"}, both, ""},
		{"NIL for a text", oldServer{"UID FETCH 1:2 (UID BODY": text(1) + "* 2 FETCH (UID 2 BODY[] NIL)\r\n",
			"UID FETCH 2 (UID BODY": "* 2 FETCH (UID 2 BODY[] NIL)\r\n"}, both[:1],
			"folder INBOX: messages that old.company.test lists but does not return: 1, dated 2019-03-02 05:06"},
		{"a text in quotes, one as literal8, and the UID last", oldServer{
			"UID FETCH 1:2 (UID BODY": "* 1 FETCH (BODY[] \"Subject: 1\" UID 1)\r\n" +
				"* 2 FETCH (BODY[] ~{14}\r\nSubject: 2\r\n\r\n UID 2)\r\n"}, both, ""},
		{"a text that is longer than the server says", oldServer{
			"UID FETCH 1:2 (UID BODY": strings.Replace(text(1), "14", "5", 1) + text(2),
			"UID FETCH 1 (UID BODY":   strings.Replace(text(1), "14", "5", 1)}, both[1:],
			"folder INBOX: messages that old.company.test lists but does not return: 1, dated 2019-03-01 05:06"},
		{"it stops at a message", oldServer{"UID FETCH 1:2 (UID BODY": "T NO internal error\r\n",
			"UID FETCH 1 (UID BODY": "T NO internal error\r\n"}, both[1:],
			"folder INBOX: messages that old.company.test lists but does not return: 1, dated 2019-03-01 05:06 " +
				"(old.company.test responded: internal error)"},
		{"it ends the connection at a message", oldServer{"UID FETCH 1:2 (UID BODY": "<END>",
			"UID FETCH 1 (UID BODY": "* BYE internal error\r\n<END>"}, both[1:],
			"folder INBOX: messages that old.company.test lists but does not return: 1, dated 2019-03-01 05:06 " +
				"(the connection to old.company.test failed: the server closed the connection: internal error)"},
		{"it ends the connection at a folder", list(`() "/" Sent`).with(oldServer{"EXAMINE \"INBOX": "* BYE internal error\r\n"}), in("Sent"),
			"folder INBOX: the connection to old.company.test failed: the server closed the connection: internal error"},
		{"a message without UID", oldServer{"UID FETCH 1:*": listing(1, `\Seen`) + "* 2 FETCH (RFC822.SIZE 14)\r\n",
			"UID FETCH 2:*": listing(1, ""), "UID FETCH 1 (": text(1)}, both[:1],
			"folder INBOX: messages that old.company.test lists in an unreadable format: 1"},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { // where retries cost no time
				here := newOffice(t)
				f := here.from("old.company.test", ordinary.with(c.changes))
				var p imapfetch.Progress
				src := imapfetch.Source{URL: "imaps://old.company.test", Login: "petr", Password: "x"}
				var wantErr error
				if strings.Contains(c.left, "old.company.test") { // the server is at fault, and may do better next time
					wantErr = imapfetch.ErrIncomplete
				}
				for _, want := range []int{len(c.want), 0} { // the second time nothing is new
					if err := f.Mailbox(t.Context(), src, here.box, func(x imapfetch.Progress) { p = x }); !errors.Is(err, wantErr) || p.Copied != want {
						t.Error(err, p)
					}
					if got := strings.Join(p.Left, "\n"); got != c.left && (want > 0 || got != "") {
						t.Errorf("left out: %s\nwant:     %s", got, c.left)
					}
				}
				slices.Sort(c.want)
				if d := cmp.Diff(c.want, here.subjects()); d != "" {
					t.Error(d)
				}
			})
		})
	}
}

// In Gmail, each label is a folder, and some folders repeat the messages of others.
func TestLabelsCreateNoDuplicates(t *testing.T) {
	other := func(line string, uid int) string {
		return regexp.MustCompile(`UID \d`).ReplaceAllString(line, fmt.Sprint("UID ", uid))
	}
	const all = `* LIST (\All \HasNoChildren) "/" "[Gmail]/All Mail"` + "\r\n"
	gmail := ordinary.with(oldServer{
		"LIST": `* LIST (\HasNoChildren) "/" "INBOX"` + "\r\n" +
			`* LIST (\HasChildren \Noselect) "/" "[Gmail]"` + "\r\n" + all +
			`* LIST (\HasNoChildren \Important) "/" "[Gmail]/Important"` + "\r\n" +
			`* LIST (\HasNoChildren \Sent) "/" "[Gmail]/Sent Mail"` + "\r\n" +
			`* LIST (\Flagged \HasNoChildren) "/" "[Gmail]/Starred"` + "\r\n" +
			`* LIST (\HasNoChildren) "/" "Projects"` + "\r\n",
		`EXAMINE "[Gmail]/Sent`:                              "* 0 EXISTS\r\n* OK [UIDVALIDITY 7] stays\r\n",
		`EXAMINE "[Gmail]/All`:                               "* 3 EXISTS\r\n* OK [UIDVALIDITY 7] stays\r\n",
		`"[Gmail]/All Mail" UID FETCH 1:*`:                   listing(1, `\Seen`) + listing(2, "") + listing(3, ""),
		`"[Gmail]/All Mail" UID FETCH 4:*`:                   listing(3, ""),
		`"[Gmail]/All Mail" UID FETCH 1:3 (UID BODY`:         text(1) + text(2) + text(3),
		`"[Gmail]/Important" UID FETCH 1:*`:                  other(listing(4, ""), 1) + other(listing(1, ""), 2),
		`"[Gmail]/Important" UID FETCH 1:2 (UID BODY.PEEK[]`: other(text(4), 1) + other(text(1), 2),
	})
	labels := []string{
		`INBOX2019-03-01 05:06:07 [\Seen]Subject: 1`, "INBOX2019-03-02 05:06:07 []Subject: 2",
		`Projects2019-03-01 05:06:07 [\Seen]Subject: 1`, "Projects2019-03-02 05:06:07 []Subject: 2",
	}
	for _, c := range []struct{ name, list, archived string }{
		{"a message that is in All Mail alone", gmail["LIST"], "Archive2019-03-03 05:06:07 []Subject: 3"},
		{"All Mail is hidden, and a message is among the important ones alone",
			strings.Replace(gmail["LIST"], all, "", 1), "Archive2019-03-04 05:06:07 []Subject: 4"},
	} {
		t.Run(c.name, func(t *testing.T) {
			here := newOffice(t)
			f := here.from("old.company.test", gmail.with(oldServer{"LIST": c.list}))
			src := imapfetch.Source{URL: "imaps://old.company.test", Login: "petr", Password: "x"}
			for range 2 {
				here.must(f.Mailbox(t.Context(), src, here.box, func(p imapfetch.Progress) {
					if len(p.Left) > 0 {
						t.Error(p.Left)
					}
				}))
				if d := cmp.Diff(append([]string{c.archived}, labels...), here.subjects()); d != "" {
					t.Error(d)
				}
			}
		})
	}
}

// The newest message is deleted locally, and the server lists it again when it is asked for newer ones.
func TestLocallyDeletedMessagesStayDeleted(t *testing.T) {
	here := newOffice(t)
	f := here.from("old.company.test", ordinary)
	src := imapfetch.Source{URL: "imaps://old.company.test", Login: "petr", Password: "x"}
	here.must(f.Mailbox(t.Context(), src, here.box, func(imapfetch.Progress) {}))
	inbox, err := here.box.Folder("INBOX")
	here.must(err)
	_, infos, err := inbox.List()
	here.must(err)
	_, _, err = inbox.SetFlags(t.Context(), []mailstore.UID{infos[1].UID}, mailstore.FlagsAdd, []mailstore.Flag{mailstore.Deleted}, 0)
	here.must(err)
	_, err = inbox.Expunge(t.Context(), nil)
	here.must(err)
	here.must(f.Mailbox(t.Context(), src, here.box, func(imapfetch.Progress) {}))
	if got := here.subjects(); len(got) != 1 {
		t.Error(got)
	}
}

func TestMasterPasswordOfKerio(t *testing.T) {
	here := newOffice(t)
	kerio := ordinary.with(oldServer{
		"X-MASTERAUTH":                     "+ 15a8f1@old\r\n",
		"413dc2b467092a9a73687465789af241": "", // of the challenge and the password
		"X-SETUSER \"petr\"":               "",
	})
	f := here.from("old.company.test", kerio)
	src := imapfetch.Source{URL: "imaps://old.company.test", Login: "petr", Password: "secret", Master: "master"}
	here.must(f.Mailbox(t.Context(), src, here.box, func(imapfetch.Progress) {}))
	if got := here.subjects(); len(got) != 2 {
		t.Error(got)
	}
}

func TestMicrosoftRefusalSuggestsAnAlternative(t *testing.T) {
	here := newOffice(t)
	f := here.from("outlook.office365.com", ordinary.with(oldServer{"LOGIN": "T NO LOGIN failed.\r\n"}))
	src := imapfetch.Source{URL: "imaps://outlook.office365.com", Login: "petr", Password: "x"}
	err := f.Mailbox(t.Context(), src, here.box, func(imapfetch.Progress) {})
	if !errors.Is(err, imapfetch.ErrLogin) || !strings.Contains(err.Error(), "petr: LOGIN failed. Microsoft no longer accepts passwords") {
		t.Error(err)
	}
}
