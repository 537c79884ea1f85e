package processes

import (
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/demo"
	"posthouse/simtest/need"
)

// lossStory records the mail for one user of a company with replicas.
type lossStory struct {
	*Mesh
	t      *testing.T
	user   demo.User
	ledger *Ledger
}

func newLossStory(t *testing.T, home string) *lossStory {
	need.Proof(t, "it waits for offices to time out")
	t.Parallel()
	m := Up(t, three...)
	m.typed("praha", "", "replica", "on")
	return &lossStory{Mesh: m, t: t, user: m.User(home, 1), ledger: NewLedger()}
}

func (s *lossStory) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// deliver has a colleague at an office send messages, and waits for the last one.
func (s *lossStory) deliver(office string, count int) {
	s.t.Helper()
	sender, err := s.Submit(s.User(office, 0), office)
	s.must(err)
	defer sender.Close()
	var id string
	for range count {
		id = NewID()
		s.must(sender.Send(id, s.user.Address))
		s.ledger.Sent(id, s.user.Address, nil)
	}
	s.WaitFor("the mail arrives", 30*time.Second, func() bool {
		there, _ := s.Inbox(s.user)
		return slices.Contains(there, id)
	})
}

func (s *lossStory) awaitReplicas(office, at string, state apitypes.ReplicaState) (status apitypes.ReplicaStatus) {
	s.t.Helper()
	s.WaitFor("the replicas of "+office+" are "+string(state), time.Minute, func() bool {
		all, _ := api.Replicas.Call(s.t.Context(), s.API("praha"))
		i := slices.IndexFunc(all.Offices, func(x apitypes.ReplicaStatus) bool { return x.Office == office })
		if i < 0 {
			return false
		}
		status = all.Offices[i]
		isCurrent := status.LagSeconds == 0 || state != apitypes.ReplicasReplicating
		return status.State == state && status.At == at && len(status.Incomplete) == 0 && isCurrent
	})
	return status
}

func (s *lossStory) placeReplicas(office, at string) {
	s.t.Helper()
	s.typed("praha", "", "replica", "set", office, "--to", at)
	s.awaitReplicas(office, at, apitypes.ReplicasReplicating)
}

func (s *lossStory) validity() uint32 {
	s.t.Helper()
	c, box, err := s.folder(s.user, "INBOX")
	s.must(err)
	c.Close()
	return box.UIDValidity
}

// checkLedger waits until all accepted mail is in the inbox.
func (s *lossStory) checkLedger() {
	s.t.Helper()
	var lost, doubled []string
	compare := func() bool {
		there, _ := s.Inbox(s.user)
		lost, doubled = s.ledger.Missing(s.user.Address, there)
		return len(lost) == 0
	}
	s.WaitFor("no mail is missing", time.Minute, compare)
	time.Sleep(5 * time.Second) // a duplicate would arrive meanwhile
	if !compare() || len(doubled) > 0 {
		s.t.Errorf("lost: %q, doubled: %q", lost, doubled)
	}
	s.t.Logf("accepted %d, lost %d, doubled %d", s.ledger.Total(), len(lost), len(doubled))
}

func TestIntegrationOfficeThatIsRevertedWithoutItsLineLosesNoMail(t *testing.T) {
	s := newLossStory(t, "plzen")
	s.placeReplicas("plzen", "hq")
	dir := s.Node("plzen").DataDir
	s.stop("plzen")
	s.must(exec.Command("cp", "-a", dir, dir+".image").Run())
	s.Start("plzen")
	s.deliver("plzen", 5)
	s.deliver("praha", 5)
	s.awaitReplicas("plzen", "hq", apitypes.ReplicasReplicating)
	first := s.validity()

	line := func(words ...string) {
		t.Helper()
		if out, err := s.Command(append(words, "--dir", s.Dir)...); err != nil {
			t.Fatal(out, err)
		}
	}
	line("demo", "cut", "plzen")
	s.Kill("plzen")
	s.must(os.RemoveAll(dir))
	s.must(os.Rename(dir+".image", dir))
	s.Start("plzen")
	s.deliver("plzen", 24)
	line("demo", "heal")
	if status := s.awaitReplicas("plzen", "hq", apitypes.ReplicasDiverged); strings.Contains(status.Summary, "no mail would be missing") {
		t.Error(status.Summary)
	}
	second := s.validity()
	out, err := s.Command("replica", "verify", "--socket", s.Node("praha").ControlSocket)
	if err == nil || strings.Contains(out, "Repaired") {
		t.Errorf("the drill ended with %v", err)
	}
	t.Log(out)

	t.Log(s.typed("praha", "", "recover", "plzen", "--yes"))
	s.checkLedger()
	if third := s.validity(); first >= second || second >= third {
		t.Errorf("UIDVALIDITY was %d, %d and %d", first, second, third)
	}
}

func TestIntegrationMailboxFromABackupGetsWhatTheRelayKeeps(t *testing.T) {
	s := newLossStory(t, "hq")
	s.placeReplicas("hq", "plzen")
	s.placeReplicas("plzen", "praha")
	s.WaitFor("praha has no replica from hq", time.Minute, func() bool {
		mailbox := JSON[apitypes.User](t, s.typed("praha", "", "user", "show", s.user.Address, "--json")).Mailbox
		here, err := api.OfficeReplicas.Call(t.Context(), s.API("praha"))
		return err == nil && !slices.ContainsFunc(here.Stored, func(x apitypes.StoredReplica) bool { return x.Mailbox.String() == mailbox })
	})
	key := regexp.MustCompile(`AGE-SECRET-KEY\S+`).FindString(s.typed("praha", "", "backup", "on", "praha"))
	s.deliver("praha", 10)
	s.typed("praha", "", "backup", "now", "--all")
	s.deliver("praha", 10)
	for _, office := range []string{"hq", "plzen"} {
		s.Kill(office)
		s.must(os.RemoveAll(s.Node(office).DataDir))
	}
	s.WaitFor("praha misses both offices", time.Minute, func() bool {
		return !slices.ContainsFunc([]string{"hq", "plzen"}, func(office string) bool {
			plan, _ := api.PlanRecovery.Call(t.Context(), s.API("praha"), apitypes.RecoveryRequest{Office: office, Cause: apitypes.MachineDead})
			return plan.IsRehearsal
		})
	})
	s.typed("praha", key+"\n", "recover", "plzen", "--cause", "dead", "--yes")
	out := s.typed("praha", key+"\n", "recover", "hq", "--cause", "dead", "--yes")
	if !regexp.MustCompile(s.user.Address + `\s+praha\s+\d+\s+backup`).MatchString(out) {
		t.Errorf("the mailbox is not from the backup:\n%s", out)
	}
	s.user.Home = "praha"
	s.checkLedger()
}
