package processes

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/emersion/go-imap/v2"
	"github.com/emersion/go-imap/v2/imapclient"
	"github.com/google/go-cmp/cmp"

	"posthouse/appliance/core/api"
	"posthouse/appliance/demo"
)

// workload is the daily work of some users during an upgrade. The old release creates their data. Each
// replacement of an office's program starts a round, which checks all earlier data and adds to it.
//
// Each office has one resident, who uses the webmail of the next office and the shares of all offices.
// Whenever versions are mixed, an old office therefore reads from a new home, and the reverse.
type workload struct {
	*Mesh
	t         *testing.T
	round     int
	residents []*workloadUser
	mover     *workloadUser // moves to another office in each round
	shares    []workloadShare
	listings  map[string]any // by command line: its JSON output under the old release
	forwarded []string       // subjects that the users' rules and the mailing lists have forwarded to Friend
}

type workloadUser struct {
	*demo.User
	name    string
	folders map[string]folderFlags // the expected contents
	sent    map[string][]string    // subjects sent from the webmail, by the folder that gets the copy
	web     *webSession
}

// folderFlags holds the sorted, lowercase flags of a folder's messages, by subject.
type folderFlags map[string][]string

// workloadShare is a shared folder, or the inbox of a shared mailbox.
type workloadShare struct {
	owner    *workloadUser // nil for a shared mailbox
	address  string        // of a shared mailbox
	path     string        // as other users see it
	subject  string        // of the message that they read and tag
	contents folderFlags
}

const vacationText = "Back next week. " + czech

func nextOffice(office string) string { return three[(slices.Index(three, office)+1)%len(three)] }

// teamAddress is the address of an office's shared mailbox.
func teamAddress(office string) string { return "team-" + office + "@company.test" }

// officeList is the address of an office's mailing list.
func officeList(office string) string { return "news-" + office + "@company.test" }

// sharedPath is the folder under which other users see the mailbox with an address.
func sharedPath(address string) string {
	return "Shared/" + strings.TrimSuffix(address, "@company.test")
}

// newWorkload creates the users' data. All offices still run the old release. The caller moves the
// mailbox of mover and keeps its Home current.
func newWorkload(t *testing.T, m *Mesh, mover *demo.User) *workload {
	t.Helper()
	w := &workload{Mesh: m, t: t, listings: map[string]any{}, mover: &workloadUser{User: mover}}
	for _, office := range three {
		u := &demo.User{Address: "clerk-" + office + "@company.test", Password: "seven green boats", Home: office}
		m.typed("hq", u.Password+"\n", "user", "add", u.Address, "--office", office)
		w.residents = append(w.residents, &workloadUser{User: u})
	}
	for _, u := range w.users() {
		u.name, _, _ = strings.Cut(u.Address, "@")
		u.sent = map[string][]string{}
		w.fillMailbox(u)
	}
	w.createShares()
	for _, office := range three {
		m.commands("mailing-list add "+officeList(office)+" --policy=anyone --office="+office,
			"mailing-list member add "+officeList(office)+" "+Friend)
	}
	// no mail is sent to this domain
	m.typed("hq", "relay password\n", "route", "add", "partner.test", "--host", "relay.partner.test:587", "--user", "company")
	w.listings["route list"] = w.listing("hq", "route list")
	// no message matches this rule
	m.commands("mail-rule add Macros --direction incoming --if attachment=docm,xlsm --if subject=urgent --action quarantine --yes")
	w.listings["mail-rule list"] = w.listing("hq", "mail-rule list")
	w.deliver("hq")
	w.checkMailboxes("hq")
	return w
}

func (w *workload) users() []*workloadUser { return append(slices.Clone(w.residents), w.mover) }

// recipient gets what the users send from the webmail.
func (w *workload) recipient() demo.User { return w.User("hq", 2) }

func (w *workload) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

// eventually waits until check succeeds, and logs its last error if it never does.
func (w *workload) eventually(what string, check func() error) {
	w.t.Helper()
	var err error
	defer func() {
		if err != nil {
			w.t.Logf("%s: %v", what, err)
		}
	}()
	w.WaitFor(fmt.Sprintf("round %d: %s", w.round, what), 30*time.Second, func() bool { err = check(); return err == nil })
}

func (w *workload) connect(u demo.User) *imapclient.Client {
	w.t.Helper()
	c, _, err := w.folder(u, "INBOX")
	w.must(err)
	return c
}

// fillMailbox gives a user folders, flags, drafts and rules.
func (w *workload) fillMailbox(u *workloadUser) {
	w.t.Helper()
	c := w.connect(*u.User)
	defer c.Close()
	w.must(c.Create("Projects", nil).Wait())
	w.must(c.Create("Invoices", nil).Wait())
	u.folders = map[string]folderFlags{"Projects": {}, "Invoices": {}, "Drafts": {}}
	u.folders["Projects"]["plan of "+u.name] = w.appendMessage(c, "Projects", "plan of "+u.name, "$later", `\flagged`, `\seen`)
	u.folders["Drafts"]["notes of "+u.name] = w.appendMessage(c, "Drafts", "notes of "+u.name, `\draft`)
	w.typed("hq", "", "user", "set", u.Address, "--forward-to", Friend, "--keep-copy", "--vacation", vacationText)
	u.web = w.signInToWebmail(w.t, *u.User, nextOffice(u.Home))
	u.web.submit(u.web.get("/me/rules/edit"), "/me/rules/edit",
		url.Values{"do": {"save"}, "what": {"subject"}, "text": {"invoice"}, "folder": {"Invoices"}, "flag": {"on"}})
	w.saveDraft(u)
}

// createShares creates a shared mailbox at each office, and shares each user's Projects with the residents.
func (w *workload) createShares() {
	w.t.Helper()
	var members []string
	for _, u := range w.residents {
		members = append(members, u.Address)
	}
	for _, office := range three {
		w.typed("hq", "", "shared", "add", teamAddress(office), "--office", office, "--member", strings.Join(members, ","))
	}
	commands := []string{"shared list"}
	for _, u := range w.users() {
		for _, member := range members {
			if member != u.Address {
				w.typed("hq", "", "folder", "share", u.Address, "Projects", member, "--write")
			}
		}
		w.shares = append(w.shares, workloadShare{owner: u, path: sharedPath(u.Address) + "/Projects", subject: "plan of " + u.name,
			contents: u.folders["Projects"]})
		commands = append(commands, "folder list "+u.Address)
	}
	w.Barrier("hq")
	c := w.connect(*w.residents[0].User)
	defer c.Close()
	for _, office := range three {
		address := teamAddress(office)
		share := workloadShare{address: address, path: sharedPath(address), subject: "order for " + address}
		share.contents = folderFlags{share.subject: w.appendMessage(c, share.path, share.subject, `\seen`)}
		w.shares = append(w.shares, share)
	}
	for _, line := range commands {
		w.listings[line] = w.listing("hq", line)
	}
}

func (w *workload) listing(office, line string) any {
	w.t.Helper()
	return JSON[any](w.t, w.typed(office, "", append(strings.Fields(line), "--json")...))
}

// beforeReplacing starts a round. The office's resident sends messages that are normally still in the
// webmail's undo period when the office stops. It must send them before it stops.
func (w *workload) beforeReplacing(office string) {
	w.t.Helper()
	w.round++
	u := w.residents[slices.Index(three, office)]
	w.send(u, u.Address, fmt.Sprintf("pending %d of %s", w.round, u.name))
	w.send(u, teamAddress(nextOffice(office)), fmt.Sprintf("pending reply %d of %s", w.round, u.name))
}

// useWebmail has each resident send the draft of the previous round, save a new one, and send as a shared
// mailbox. check waits for these messages later, so that other work fills the undo period.
func (w *workload) useWebmail() {
	w.t.Helper()
	for _, u := range w.residents {
		u.web = w.signInToWebmail(w.t, *u.User, nextOffice(u.Home))
		subject := draftSubject(u, w.round-1)
		u.web.submit(w.openDraft(u, subject), "/webmail/write", url.Values{"do": {"send"}})
		w.expectSent(u, u.Address, subject)
		delete(u.folders["Drafts"], subject)
		w.saveDraft(u)
		address := teamAddress(nextOffice(u.Home))
		w.readInWebmail(u, sharedPath(address), "order for "+address) // waits for the office, which may just have restarted
		w.send(u, address, fmt.Sprintf("reply %d of %s", w.round, u.name))
	}
}

// check ends a round. It delivers new mail from an office, and checks the data of all rounds so far.
func (w *workload) check(office string) {
	w.t.Helper()
	w.deliver(office)
	w.tagShares()
	w.mover.web = w.signInToWebmail(w.t, *w.mover.User, nextOffice(w.mover.Home))
	w.openDraft(w.mover, draftSubject(w.mover, 0))
	for _, u := range w.users() {
		w.readInWebmail(u, "Projects", "plan of "+u.name)
	}
	for u, share := range w.eachShare {
		w.readInWebmail(u, share.path, share.subject)
	}
	w.checkSent()
	w.checkMailboxes(office)
}

// eachShare yields each resident with each share that the resident uses and does not own.
func (w *workload) eachShare(yield func(*workloadUser, workloadShare) bool) {
	for _, u := range w.residents {
		for _, share := range w.shares {
			if share.owner != u && !yield(u, share) {
				return
			}
		}
	}
}

// deliver sends a message to each shared mailbox and mailing list, and one to each user that the user's rules act on.
func (w *workload) deliver(office string) {
	w.t.Helper()
	s, err := w.Submit(w.User(office, 1), office)
	w.must(err)
	defer s.Close()
	for _, u := range w.users() {
		subject := fmt.Sprintf("invoice %d for %s", w.round, u.name)
		w.must(s.Send(subject, u.Address))
		w.forwarded = append(w.forwarded, subject)
		u.folders["Invoices"][subject] = []string{`\flagged`}
	}
	for _, share := range w.shares {
		if share.owner == nil {
			subject := fmt.Sprintf("inquiry %d for %s", w.round, share.address)
			w.must(s.Send(subject, share.address))
			share.contents[subject] = nil
		}
	}
	for _, home := range three {
		subject := fmt.Sprintf("news %d from %s", w.round, home)
		w.must(s.Send(subject, officeList(home)))
		w.forwarded = append(w.forwarded, subject)
	}
}

// tagShares has each resident add a keyword to a message in each share.
func (w *workload) tagShares() {
	w.t.Helper()
	for _, u := range w.residents {
		c := w.connect(*u.User)
		defer c.Close()
		keyword := fmt.Sprintf("%s-%d", u.Home, w.round)
		for _, share := range w.shares {
			if share.owner == u {
				continue
			}
			w.eventually(u.name+" opens "+share.path, func() error { _, err := c.Select(share.path, nil).Wait(); return err })
			add := &imap.StoreFlags{Op: imap.StoreFlagsAdd, Flags: []imap.Flag{imap.Flag(keyword)}, Silent: true}
			w.must(c.Store(imap.SeqSetNum(1), add, nil).Close())
			share.contents[share.subject] = append(share.contents[share.subject], keyword)
			slices.Sort(share.contents[share.subject])
		}
	}
}

// checkMailboxes checks folders, shares and forwarding. It also asks an office for rules and share lists.
func (w *workload) checkMailboxes(office string) {
	w.t.Helper()
	for _, u := range w.users() {
		c := w.connect(*u.User)
		defer c.Close()
		want := maps.Clone(u.folders)
		for user, share := range w.eachShare {
			if user == u {
				want[share.path] = share.contents
			}
		}
		for folder, contents := range want {
			w.eventually(folder+" of "+u.name, func() error {
				got, _, err := readFolderFlags(c, folder)
				if diff := cmp.Diff(contents, got); err == nil && diff != "" {
					return fmt.Errorf("-want +got:\n%s", diff)
				}
				return err
			})
		}
		rules, err := api.MailRules.Call(w.t.Context(), w.API(office), u.Address)
		if err != nil || rules.ForwardTo != Friend || !rules.KeepCopy || rules.AutoReply != vacationText {
			w.t.Errorf("round %d: rules of %s at %s: %+v, %v", w.round, u.name, office, rules, err)
		}
	}
	w.eventually("forwarded mail", func() error { return eachOnce(w.OutsideMail(), w.forwarded) })
	for line, was := range w.listings {
		if is := w.listing(office, line); !covers(is, was) {
			w.t.Errorf("round %d: %s at %s prints %v, was %v", w.round, line, office, is, was)
		}
	}
}

// checkSent waits until each message sent from the webmail has arrived, is in its Sent folder,
// and is no longer a draft.
func (w *workload) checkSent() {
	w.t.Helper()
	recipient := w.connect(w.recipient())
	defer recipient.Close()
	for _, u := range w.residents {
		c := w.connect(*u.User)
		defer c.Close()
		for folder, subjects := range u.sent {
			w.awaitOnce(recipient, "INBOX", subjects)
			w.awaitOnce(c, folder, subjects)
			w.eventually("no draft of a message in "+folder, func() error {
				sent, _, sentErr := readFolderFlags(c, folder)
				drafts, _, draftsErr := readFolderFlags(c, strings.TrimSuffix(folder, "Sent")+"Drafts")
				for _, subject := range subjects {
					if _, isInDrafts := drafts[subject]; isInDrafts || slices.Contains(sent[subject], `\draft`) {
						return fmt.Errorf("%q is still a draft", subject)
					}
				}
				return errors.Join(sentErr, draftsErr)
			})
		}
	}
}

// awaitOnce waits until a folder has exactly one message with each of the subjects.
func (w *workload) awaitOnce(c *imapclient.Client, folder string, subjects []string) {
	w.t.Helper()
	w.eventually("new mail in "+folder, func() error {
		_, got, err := readFolderFlags(c, folder)
		if err != nil {
			return err
		}
		return eachOnce(got, subjects)
	})
}

func eachOnce(got, want []string) error {
	for _, subject := range want {
		if n := count(got, subject); n != 1 {
			return fmt.Errorf("%d copies of %q, want 1", n, subject)
		}
	}
	return nil
}

func draftSubject(u *workloadUser, round int) string {
	return fmt.Sprintf("draft %d of %s", round, u.name)
}

func (w *workload) saveDraft(u *workloadUser) {
	w.t.Helper()
	subject := draftSubject(u, w.round)
	w.compose(u, "save", u.Address, subject)
	u.folders["Drafts"][subject] = []string{`\draft`, `\seen`}
}

func (w *workload) send(u *workloadUser, from, subject string) {
	w.t.Helper()
	w.compose(u, "send", from, subject)
	w.expectSent(u, from, subject)
}

func (w *workload) expectSent(u *workloadUser, from, subject string) {
	folder := "Sent"
	if from != u.Address {
		folder = sharedPath(from) + "/Sent"
	}
	u.sent[folder] = append(u.sent[folder], subject)
}

// compose fills in the form for a new message and presses a button, "save" or "send".
func (w *workload) compose(u *workloadUser, button, from, subject string) {
	w.t.Helper()
	u.web.submit(u.web.get("/webmail/write"), "/webmail/write",
		url.Values{"do": {button}, "from": {from}, "to": {w.recipient().Address}, "subject": {subject}, "text": {czech}})
}

// openDraft opens a draft that saveDraft has saved, and checks the form.
func (w *workload) openDraft(u *workloadUser, subject string) webPage {
	w.t.Helper()
	page := w.openMessage(u, "Drafts", subject)
	got := formValues(u.web.form(page, "/webmail/write"))
	if got.Get("subject") != subject || !strings.Contains(got.Get("to"), w.recipient().Address) || got.Get("text") != czech {
		w.t.Errorf("round %d: the form for %q has %v", w.round, subject, got)
	}
	return page
}

// readInWebmail opens a message that appendMessage has stored, and checks its text.
func (w *workload) readInWebmail(u *workloadUser, folder, subject string) {
	w.t.Helper()
	page := w.openMessage(u, folder, subject)
	if text := nodeText(page.root); !strings.Contains(text, lastLine(subject)) {
		w.t.Errorf("round %d: %s does not show the text of %q to %s: %s", w.round, page.url, subject, u.name, text)
	}
}

func (w *workload) openMessage(u *workloadUser, folder, subject string) webPage {
	w.t.Helper()
	var link string
	w.eventually("the webmail lists "+folder+" for "+u.name, func() (err error) {
		link, err = u.web.findMessage(folder, subject)
		return err
	})
	return u.web.get(link)
}

func lastLine(subject string) string { return "This is the end of " + subject }

// appendMessage stores a message over IMAP and returns its flags. The text is long enough that the
// preview in a message list does not reach its last line.
func (w *workload) appendMessage(c *imapclient.Client, folder, subject string, flags ...string) []string {
	w.t.Helper()
	text := fmt.Sprintf("From: <%s>\r\nSubject: %s\r\nMessage-ID: <%s@test.invalid>\r\n\r\n", Friend, subject, NewID()) +
		strings.Repeat("This line only makes the message longer than a preview.\r\n", 12) + lastLine(subject) + "\r\n"
	options := &imap.AppendOptions{}
	for _, f := range flags {
		options.Flags = append(options.Flags, imap.Flag(f))
	}
	a := c.Append(folder, int64(len(text)), options)
	io.WriteString(a, text) // Wait reports any error
	a.Close()
	_, err := a.Wait()
	w.must(err)
	return flags
}

// readFolderFlags returns the flags of a folder's messages, and their subjects with any duplicates.
func readFolderFlags(c *imapclient.Client, folder string) (flags folderFlags, subjects []string, err error) {
	flags = folderFlags{}
	box, err := c.Select(folder, &imap.SelectOptions{ReadOnly: true}).Wait()
	if err != nil || box.NumMessages == 0 {
		return flags, nil, err
	}
	messages, err := c.Fetch(imap.SeqSet{{Start: 1, Stop: 0}}, &imap.FetchOptions{Flags: true, Envelope: true}).Collect()
	for _, m := range messages {
		var list []string
		for _, f := range m.Flags {
			list = append(list, strings.ToLower(string(f)))
		}
		slices.Sort(list)
		key := m.Envelope.Subject
		if slices.Contains(subjects, key) {
			key += " (duplicate)"
		}
		flags[key], subjects = list, append(subjects, m.Envelope.Subject)
	}
	return flags, subjects, err
}
