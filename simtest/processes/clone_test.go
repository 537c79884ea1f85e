package processes

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/demo"
	"posthouse/appliance/webapp/browsertest"
	"posthouse/simtest/need"
)

// clone copies the data directory of a running office, as a VM snapshot does, and starts the copy at another address.
func (m *Mesh) clone(original *Proc) *Proc {
	m.tb.Helper()
	like := m.Node(original.Office)
	n := like
	n.Name = like.Name + "-clone"
	n.Address = like.Address[:strings.LastIndexByte(like.Address, '.')+1] + "99"
	base := filepath.Join(m.Dir, n.Name)
	n.DataDir, n.LogFile, n.ControlSocket, n.ConfigFile = base, base+".log", base+".sock", base+".toml"
	original.Signal(syscall.SIGSTOP)
	out, err := exec.Command("cp", "-a", like.DataDir, n.DataDir).CombinedOutput()
	original.Signal(syscall.SIGCONT)
	if err != nil {
		m.tb.Fatalf("cp: %v\n%s", err, out)
	}
	text, err := os.ReadFile(like.ConfigFile)
	if err != nil {
		m.tb.Fatal(err)
	}
	moved := strings.NewReplacer(like.Address+":", n.Address+":", like.ControlSocket, n.ControlSocket, like.DataDir, n.DataDir)
	if err := os.WriteFile(n.ConfigFile, []byte(moved.Replace(string(text))), 0o600); err != nil {
		m.tb.Fatal(err)
	}
	m.spares = map[string]demo.Node{n.Name: n}
	m.hosts = map[string]string{n.Address: like.Name + ".company.test"}
	p := &Proc{m: m, Office: n.Name}
	m.tb.Cleanup(p.Kill)
	p.Exec()
	return p
}

// awaitTwins waits until the status of each machine names the addresses of plzen and its clone.
func (m *Mesh) awaitTwins(machines ...string) time.Duration {
	m.tb.Helper()
	namesBoth := func(c alerts.Condition) bool {
		return c.Name == alerts.Twins && strings.Contains(c.Text, m.Node("plzen").Address+":") &&
			strings.Contains(c.Text, m.Node("plzen-clone").Address+":")
	}
	return m.WaitFor("every status names both addresses", 10*time.Second, func() bool {
		return !slices.ContainsFunc(machines, func(name string) bool {
			s, err := m.Status(name)
			return err != nil || !slices.ContainsFunc(s.Conditions, namesBoth)
		})
	})
}

// A clone runs beside its original and is switched off. Then it runs again, and an administrator chooses the original.
func TestIntegrationCloneBesideItsOriginalLosesNoMail(t *testing.T) {
	need.Proof(t, "the offices wait 45 s for a clone that is switched off")
	t.Parallel()
	m := Up(t, "hq", "plzen", "praha")
	original := m.Adopt("plzen")
	m.serves("plzen", 3, 10*time.Second)
	user, ledger := m.User("plzen", 0), NewLedger()
	open := func(machine string) (*Sender, error) {
		if strings.HasPrefix(machine, "plzen") { // twins defer mail from the Internet
			return m.Submit(m.User("plzen", 1), machine)
		}
		return m.FromOutside("somebody@example.net", machine)
	}
	send := func(n int, machines ...string) {
		t.Helper()
		for i := range n {
			s, err := open(machines[i%len(machines)])
			if err != nil {
				t.Fatal(err)
			}
			if err := ledger.Send(s, user.Address); err != nil {
				t.Fatal(err)
			}
			s.Close()
			time.Sleep(200 * time.Millisecond)
		}
	}
	check := func(step string) {
		t.Helper()
		var lost, doubled []string
		took := m.WaitFor(step, time.Minute, func() bool {
			there, err := m.Inbox(user)
			lost, doubled = ledger.Missing(user.Address, there)
			return err == nil && len(lost) == 0
		})
		t.Logf("%s: %d accepted, %d lost, %d doubled, after %.1f s", step, ledger.Total(), len(lost), len(doubled), took.Seconds())
		if len(doubled) > 0 {
			t.Errorf("%s: doubled: %v", step, doubled)
		}
	}
	send(4, "hq", "praha")
	check("before the clone")

	clone := m.clone(original)
	send(40, "hq", "praha")
	m.awaitTwins("hq", "praha", "plzen", clone.Office)
	clone.Kill()
	check("the clone is switched off")

	clone.Exec()
	m.awaitTwins("hq", "praha", "plzen", clone.Office)
	clone.Ready(10 * time.Second)
	send(20, "hq", "praha", "plzen", clone.Office)
	began := time.Now()
	chosen := JSON[apitypes.ChosenTwin](t, m.typed("praha", "", "office", "choose", "plzen", m.Node("plzen").Address, "--yes", "--json"))
	t.Logf("chose in %.1f s: %+v", time.Since(began).Seconds(), chosen)
	t.Log(m.typed("praha", "", "recover", "plzen", "--yes"))
	check("the original is chosen, and the clone recovered")
}

// PICTURES=directory saves screenshots.
func TestPartConsoleChoosesATwin(t *testing.T) {
	t.Parallel()
	b := browsertest.Start(t)
	m := Up(t, "hq", "plzen")
	original := m.Adopt("plzen")
	m.serves("plzen", 2, 10*time.Second)
	m.clone(original)
	m.awaitTwins("hq")
	hq, plzen, admin := m.Node("hq"), m.Node("plzen"), m.State().Admin
	origin := "https://" + net.JoinHostPort(hq.Address, strconv.Itoa(hq.Ports.HTTPS))
	audit := func(name string) {
		t.Helper()
		if dir := os.Getenv("PICTURES"); dir != "" {
			b.Screenshot(filepath.Join(dir, name+".png"))
		}
		b.Audit()
	}
	b.Open(origin + "/login")
	b.Fill("[name=name]", admin.Name)
	b.Fill("[name=password]", admin.Password+"\n")
	b.WaitVisible("#state")
	b.Open(origin + "/system/office?name=plzen")
	audit("twins")
	button := fmt.Sprintf("Choose %s:%d", plzen.Address, plzen.Ports.Mesh)
	b.ClickText("#twins button", button+"…")
	b.WaitText("body", "will be locked out")
	audit("confirmation")
	b.ClickText("[data-waits] button", button)
	b.WaitText("#twin-mail", m.Node("plzen-clone").Address)
	audit("chosen")
	b.ClickText("#twin-mail a", "Recover…")
	b.WaitText("#recovery", "which was not chosen")
	audit("plan")
}
