package processes

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/emersion/go-imap/v2"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/demo"
	"posthouse/simtest/need"
)

// markWait is how long it takes until the peers have seen an office's latest mark.
const markWait = 12 * time.Second

// revertStory reverts offices as a hypervisor does, and keeps a ledger of the accepted mail.
type revertStory struct {
	*Mesh
	t      *testing.T
	ledger *Ledger
}

func newRevertStory(t *testing.T) *revertStory {
	need.Proof(t, "it waits for about a minute")
	t.Parallel()
	s := &revertStory{Mesh: Up(t, three...), t: t, ledger: NewLedger()}
	s.agree(30*time.Second, three...)
	return s
}

// copyDisk copies an office's data directory, and returns the function that puts the copy back while the office is off.
func (s *revertStory) copyDisk(office string) (revert func()) {
	dir, image := s.Node(office).DataDir, s.t.TempDir()+"/image"
	s.Kill(office)
	if out, err := exec.Command("cp", "-a", dir, image).CombinedOutput(); err != nil {
		s.t.Fatalf("copy %s: %v\n%s", dir, err, out)
	}
	s.Start(office)
	s.agree(30*time.Second, three...)
	return func() {
		if err := os.RemoveAll(dir); err != nil {
			s.t.Fatal(err)
		}
		if out, err := exec.Command("cp", "-a", image, dir).CombinedOutput(); err != nil {
			s.t.Fatalf("revert %s: %v\n%s", dir, err, out)
		}
	}
}

// send has an office accept n messages for a user.
func (s *revertStory) send(office string, to demo.User, n int) {
	sender, err := s.Submit(s.User(office, 1), office)
	if err != nil {
		s.t.Fatal(err)
	}
	defer sender.Close()
	for range n {
		if err := s.ledger.Send(sender, to.Address); err != nil {
			s.t.Fatal(err)
		}
	}
}

// awaitLedger waits until the users lack exactly wantLost of the accepted messages, and have none twice.
func (s *revertStory) awaitLedger(wantLost int, users ...demo.User) {
	var lost, doubled []string
	s.WaitFor("the accepted mail is there", time.Minute, func() bool {
		lost, doubled = nil, nil
		for _, u := range users {
			inbox, err := s.Inbox(u)
			if err != nil {
				return false
			}
			missing, twice := s.ledger.Missing(u.Address, inbox)
			lost, doubled = append(lost, missing...), append(doubled, twice...)
		}
		return len(lost) <= wantLost
	})
	s.t.Logf("accepted %d, lost %d, doubled %d", s.ledger.Total(), len(lost), len(doubled))
	if len(lost) != wantLost || len(doubled) > 0 {
		s.t.Errorf("lost %q, doubled %q; want %d lost", lost, doubled, wantLost)
	}
}

// awaitAlert waits until an office's alert has all of the given parts.
func (s *revertStory) awaitAlert(office, name string, parts ...string) {
	s.WaitFor(office+" shows "+name+" with "+strings.Join(parts, ", "), time.Minute, func() bool {
		status, _ := s.Status(office)
		return slices.ContainsFunc(status.Conditions, func(c alerts.Condition) bool {
			text := c.Text + " " + c.NextStep
			isIt := c.Name == name && !slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(text, part) })
			if isIt {
				s.t.Logf("%s: %s", office, text)
			}
			return isIt
		})
	})
}

func TestIntegrationRevertIsExplainedAndRecoveredFromTheBackup(t *testing.T) {
	const private, member = "private@example.org", "member@example.org"
	s := newRevertStory(t)
	eva, forwarder := s.User("plzen", 0), s.User("plzen", 2).Address
	list := "news" + eva.Address[strings.IndexByte(eva.Address, '@'):]
	key := regexp.MustCompile(`AGE-SECRET-KEY-\w+`).FindString(s.typed("hq", "", "backup", "on", "hq"))
	s.commands("mailing-list add "+list+" --office plzen --moderator "+eva.Address, "mailing-list member add "+list+" "+member,
		"user set "+forwarder+" --forward-to "+private)
	s.send("plzen", eva, 5)
	<-time.After(markWait)
	revert := s.copyDisk("plzen")

	s.commands("mailing-list member remove "+list+" "+member+" --yes", "user set "+forwarder+" --forward-to=")
	s.send("plzen", eva, 10)
	s.send("hq", eva, 5)
	s.awaitLedger(0, eva)
	s.commands("backup now --all")
	<-time.After(markWait)
	s.Kill("plzen")
	revert()
	s.Start("plzen")
	s.awaitAlert("plzen", alerts.RolledBack, "The backup of ", "posthouse recover plzen", private, member)
	s.agree(30*time.Second, three...)
	s.send("praha", eva, 5)
	if out, err := s.Command("backup", "now", "--socket", s.Node("plzen").ControlSocket); err == nil {
		t.Errorf("the newer backup was replaced: %s", out)
	}
	report := s.typed("hq", "", "backup", "report")
	t.Log(report)
	if !strings.Contains(report, "forwards all mail to "+private) || !strings.Contains(report, list+" has these members: "+member) {
		t.Error("the report lacks the forwarding or the list member")
	}
	s.typed("hq", key+"\n", "recover", "plzen", "--cause", "dead", "--yes")
	s.awaitLedger(0, eva)
}

func TestIntegrationRevertOfAllOfficesNamesTheNewest(t *testing.T) {
	s := newRevertStory(t)
	eva, jan, disabled := s.User("praha", 0), s.User("hq", 0), s.User("hq", 2)
	var reverts []func()
	for _, office := range three {
		if office == "praha" {
			s.commands("user disable " + disabled.Address)
		}
		s.send(office, eva, 2)
		s.awaitLedger(0, eva)
		reverts = append(reverts, s.copyDisk(office))
	}
	s.send("praha", eva, 3) // no copy will have these
	s.awaitLedger(0, eva)
	before := s.subjectsByUID(eva)
	for _, office := range three {
		s.Kill(office)
	}
	for i, office := range three {
		reverts[i]()
		s.Start(office)
	}
	for _, office := range three {
		s.awaitAlert(office, alerts.NoMaster, "praha has the newest users and settings", "mail between offices can be delayed")
	}
	s.send("praha", eva, 3)
	s.send("plzen", jan, 4)
	if out, err := s.Command("mesh", "promote", "--yes", "--socket", s.Node("hq").ControlSocket); err == nil ||
		!strings.Contains(out, "--discard-newer") {
		t.Fatalf("promoting the oldest: %v\n%s", err, out)
	}
	s.typed("praha", "", "mesh", "promote", "--yes")
	s.agree(time.Minute, three...)
	s.awaitLedger(3, eva, jan)
	for uid, subject := range s.subjectsByUID(eva) {
		if was, ok := before[uid]; ok && was != subject {
			t.Errorf("UID %s was %q, and is now %q", uid, was, subject)
		}
	}
	s.WaitFor("the user is disabled at hq", 30*time.Second, func() bool { _, err := s.Inbox(disabled); return err != nil })
}

// subjectsByUID returns the subjects in a user's INBOX by UIDVALIDITY and UID.
func (s *revertStory) subjectsByUID(u demo.User) map[string]string {
	c, box, err := s.folder(u, "INBOX")
	if err != nil {
		s.t.Fatal(err)
	}
	defer c.Close()
	messages, err := c.Fetch(imap.SeqSet{{Start: 1}}, &imap.FetchOptions{UID: true, Envelope: true}).Collect()
	if err != nil {
		s.t.Fatal(err)
	}
	subjects := map[string]string{}
	for _, m := range messages {
		subjects[fmt.Sprintf("%d/%d", box.UIDValidity, m.UID)] = m.Envelope.Subject
	}
	return subjects
}
