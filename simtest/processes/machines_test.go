package processes

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/simtest/need"
)

func (m *Mesh) hasAlert(office, name string) bool {
	s, err := m.Status(office)
	return err == nil && slices.ContainsFunc(s.Conditions, func(c alerts.Condition) bool { return c.Name == name })
}

func (m *Mesh) awaitQueued(office string, count int) {
	m.WaitFor(fmt.Sprintf("%s has %d queued messages", office, count), time.Minute, func() bool {
		s, err := m.Status(office)
		return err == nil && s.QueuedMessages == count
	})
}

func TestIntegrationARevertRightAfterADeliveryIsFound(t *testing.T) {
	t.Parallel()
	m := Up(t, "hq", "plzen")
	plzen := m.Adopt("plzen")
	m.serves("plzen", 2, 10*time.Second)
	dir, image := m.Node("plzen").DataDir, t.TempDir()+"/image"
	plzen.Signal(syscall.SIGSTOP)
	run(t, "cp", "-a", dir, image)
	plzen.Signal(syscall.SIGCONT)

	sender, err := m.FromOutside("joe@example.net", "hq")
	if err != nil {
		t.Fatal(err)
	}
	defer sender.Close()
	for range 3 {
		if err := sender.Send(NewID(), m.User("plzen", 0).Address); err != nil {
			t.Fatal(err)
		}
	}
	m.awaitQueued("hq", 0)
	plzen.Kill()

	if err := os.RemoveAll(dir); err != nil {
		t.Fatal(err)
	}
	run(t, "cp", "-a", image, dir)
	plzen.Exec()
	m.WaitFor("plzen reports its revert", 10*time.Second, func() bool { return m.hasAlert("plzen", alerts.RolledBack) })
}

func TestPartAnUnverifiedOfficeReachesOnlyThePostmaster(t *testing.T) {
	need.Root(t)
	t.Parallel()
	if !namespaced(t) {
		return
	}
	const public = "192.0.2.21" // a loopback address cannot be announced
	run(t, "ip", "address", "add", public, "dev", "lo")

	m := Up(t, "hq")
	spare := m.Spare("brno", 21)
	spare.Kill()
	hq, brno := m.Node("hq"), m.Node("brno")
	run(t, "sed", "-i", `/^mesh\|^advertise/s/`+brno.Address+"/"+public+"/", brno.ConfigFile)
	spare.Exec()
	spare.Ready(5 * time.Second)

	m.typed("hq", "", "office", "expect", "brno", "--from", public)
	m.join("brno", apitypes.JoinRequest{Target: fmt.Sprintf("%s:%d", hq.Address, hq.Ports.Mesh)})
	m.serves("brno", 2, 15*time.Second)
	m.WaitFor("brno knows that it is unverified", time.Minute, func() bool { return m.hasAlert("brno", alerts.OfficeUnverified) })

	author, colleague := m.User("hq", 1), m.User("hq", 2)
	for _, to := range []string{colleague.Address, "joe@example.net", "postmaster@company.test"} {
		c := exec.Command(m.bin, "sendmail", "-f", author.Address, to)
		c.Env = append(os.Environ(), "POSTHOUSE_SOCKET="+brno.ControlSocket)
		c.Stdin = strings.NewReader(Text("forged", author.Address, to))
		if out, err := c.CombinedOutput(); err != nil {
			t.Fatalf("sendmail: %v\n%s", err, out)
		}
	}
	m.awaitQueued("brno", 2)
	m.WaitFor("both are refused", time.Minute, func() bool {
		return strings.Count(m.typed("brno", "", "queue", "list", "--json"), "can write only to the postmaster") >= 2
	})

	inbox, err := m.Inbox(colleague)
	if err != nil || slices.Contains(slices.Concat(inbox, m.OutsideMail()), "forged") {
		t.Errorf("the colleague has %q, and the Internet %q; %v", inbox, m.OutsideMail(), err)
	}
}
