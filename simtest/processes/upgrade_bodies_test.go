package processes

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/emersion/go-imap/v2"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/demo"
)

// sharedBodies is a company in which plzen stores the replicas of praha's users, and hq runs a release.
type sharedBodies struct {
	*workload
	bodies map[string]string // by subject
}

// rollBackSharedBodies follows two bodies that three replicas share: a large one, which is a file, and a small one,
// which is part of a segment. Each version compacts the store after a holder has gone, and the release takes over the last.
func rollBackSharedBodies(t *testing.T, old, current string) {
	t.Parallel()
	m := upRelease(t, old)
	s := &sharedBodies{workload: &workload{Mesh: m, t: t}, bodies: map[string]string{}}
	m.replace("praha", current)
	m.replace("plzen", current)
	m.agree(30*time.Second, three...)
	s.eventually("replicas are turned on", func() error {
		return api.ChangeReplicas.Do(t.Context(), m.API("hq"), apitypes.ReplicasChange{On: true})
	})
	for office, at := range map[string]string{"praha": "plzen", "plzen": "praha", "hq": "praha"} {
		m.typed("hq", "", "replica", "set", office, "--to", at)
	}
	first, second, last := m.User("praha", 0), m.User("praha", 1), m.User("praha", 2)
	s.send("large news", 100_000, first, second, last)
	s.send("small news", 1000, first, second, last)
	s.send("first waste", 500_000, first) // its disappearance shows that the segment was rewritten
	s.send("second waste", 500_000, second)
	s.checkCopies(map[string]int{"large news": 1, "small news": 1, "first waste": 1, "second waste": 1})

	s.removeHolder(first, current)
	s.checkCopies(map[string]int{"large news": 1, "small news": 1, "first waste": 0, "second waste": 1})
	m.bin = old
	m.Start("plzen")
	m.agree(30*time.Second, three...)
	s.send("news for a release", 1000, second, last)
	s.removeHolder(second, old)
	s.checkCopies(map[string]int{"large news": 1, "small news": 1, "news for a release": 1, "second waste": 0})
	for _, command := range []string{"verify", "rebuild"} {
		run(t, old, "store", command, "--data", m.Node("plzen").DataDir)
	}
	m.Start("plzen")
	m.agree(30*time.Second, three...)
	s.awaitReplicas()

	m.stop("praha")
	m.WaitFor("praha is down", 30*time.Second, func() bool { return api.PlanFailover.Do(t.Context(), m.API("hq"), "praha") == nil })
	m.agree(30*time.Second, "hq", "plzen")
	m.typed("hq", "", "office", "failover", "praha", "--yes")
	last.Home = "plzen"
	s.eventually("the last holder reads the messages at plzen", func() error {
		inbox, err := m.Messages(last)
		for _, subject := range []string{"large news", "small news", "news for a release"} {
			if !slices.ContainsFunc(inbox, func(x Message) bool { return x.Subject == subject && x.Body == s.bodies[subject] }) {
				return fmt.Errorf("%q is missing or differs: %v", subject, err)
			}
		}
		return nil
	})
}

// send returns when the replicas have the message.
func (s *sharedBodies) send(subject string, lines int, to ...demo.User) {
	s.t.Helper()
	sender, err := s.Submit(to[0], "praha")
	s.must(err)
	defer sender.Close()
	var addresses []string
	for _, u := range to {
		addresses = append(addresses, u.Address)
	}
	s.bodies[subject] = strings.Repeat("One of many lines.\r\n", lines) + lastLine(subject) + "\r\n"
	text := fmt.Sprintf("From: <%s>\r\nSubject: %s\r\n\r\n%s", to[0].Address, subject, s.bodies[subject])
	s.must(sender.SendText(subject, text, addresses...))
	for _, u := range to {
		(&replication{workload: s.workload}).awaitInInbox(u, "praha", subject)
	}
	s.awaitReplicas()
}

func (s *sharedBodies) awaitReplicas() {
	s.t.Helper()
	for _, office := range three {
		s.eventually("the replicas of "+office+" are current", func() error {
			report, err := api.OfficeReplicas.Call(s.t.Context(), s.API(office))
			for _, x := range report.Outgoing {
				if !x.IsComplete || x.Lag > 0 {
					return fmt.Errorf("%+v", x)
				}
			}
			return err
		})
	}
}

// removeHolder expunges a user's inbox, and compacts the store of plzen, which it leaves stopped. It also moves the
// user to hq, so that plzen drops the replica, because the expunged messages are recoverable.
func (s *sharedBodies) removeHolder(u demo.User, program string) {
	s.t.Helper()
	c := s.connect(u)
	defer c.Close()
	deleted := &imap.StoreFlags{Op: imap.StoreFlagsAdd, Flags: []imap.Flag{imap.FlagDeleted}, Silent: true}
	s.must(c.Store(imap.SeqSet{{Start: 1, Stop: 0}}, deleted, nil).Close())
	s.must(c.Expunge().Close())
	s.awaitReplicas()
	// The API stops listing a replica before its mail is gone, so wait for the last record of the removal.
	const mailboxRemoved = "\xa3\x01\x01\x02\x02\x03\x50"
	before := s.countInLog("*.seg", mailboxRemoved)
	s.typed("hq", "", "move", u.Address, "--to", "hq")
	s.WaitFor("plzen drops the replica", 90*time.Second, func() bool { return s.countInLog("*.seg", mailboxRemoved) > before })
	s.stop("plzen")
	run(s.t, program, "store", "compact", "--data", s.Node("plzen").DataDir)
}

// countInLog returns how often a text appears in some files of the message log at plzen.
func (s *sharedBodies) countInLog(pattern, text string) (n int) {
	s.t.Helper()
	names, err := filepath.Glob(filepath.Join(s.Node("plzen").DataDir, "log", pattern))
	s.must(err)
	for _, name := range names {
		data, err := os.ReadFile(name)
		s.must(err)
		n += bytes.Count(data, []byte(text))
	}
	return n
}

// checkCopies counts the bodies at plzen, by subject.
func (s *sharedBodies) checkCopies(want map[string]int) {
	s.t.Helper()
	for subject, n := range want {
		if got := s.countInLog("*.seg", lastLine(subject)) + s.countInLog("*.body", lastLine(subject)); got != n {
			s.t.Errorf("plzen stores %d copies of %q, want %d", got, subject, n)
		}
	}
}
