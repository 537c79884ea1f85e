package processes

import (
	"net"
	"net/url"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"posthouse/appliance/core/alerts"
)

// onLoopDisk moves the data directory of a stopped office to a new file system, which is removed when the test ends.
func onLoopDisk(t *testing.T, data string) {
	t.Helper()
	image := filepath.Join(t.TempDir(), "disk.img")
	makeFS(t, image, diskSize)
	run(t, "mv", data, data+".was")
	run(t, "mkdir", data)
	run(t, "mount", "-o", "loop", image, data)
	t.Cleanup(func() { (&disk{t: t}).unmount(data) })
	run(t, "cp", "-a", data+".was/.", data)
}

// watchdog simulates systemd. It returns the arguments that make a command notify it, and a function that returns the longest
// time without a notification since the first.
func watchdog(t *testing.T) (words []string, longestSilence func() time.Duration) {
	socket := filepath.Join(t.TempDir(), "notify")
	c, err := net.ListenPacket("unixgram", socket)
	if err != nil {
		t.Fatal(err)
	}
	var times []time.Time
	var wg sync.WaitGroup
	wg.Go(func() {
		for b := make([]byte, 512); ; {
			n, _, err := c.ReadFrom(b)
			if err != nil {
				return
			}
			if text := string(b[:n]); text == "WATCHDOG=1" || strings.HasPrefix(text, "READY=1") {
				times = append(times, time.Now())
			}
		}
	})
	t.Cleanup(func() { c.Close() })
	return []string{"env", "NOTIFY_SOCKET=" + socket, "WATCHDOG_USEC=60000000"}, func() (longest time.Duration) {
		c.Close()
		wg.Wait()
		if len(times) == 0 {
			t.Fatal("the node has never notified systemd")
		}
		for i, next := range append(times[1:], time.Now()) {
			longest = max(longest, next.Sub(times[i]))
		}
		return longest
	}
}

func TestPartFrozenMasterIsReplacedAndResumes(t *testing.T) {
	if !canMountDisks(t) {
		return
	}
	m := Up(t, three...)
	data := m.Node("hq").DataDir
	m.Kill("hq")
	onLoopDisk(t, data)
	words, longestSilence := watchdog(t)
	m.inside = map[string][]string{"hq": append(words, "GOGC=10")} // a collection must not wait for the disk
	hq := &Proc{m: m, Office: "hq"}
	t.Cleanup(hq.Kill)
	hq.Exec()
	hq.Ready(5 * time.Second)
	m.WaitFor("hq leads", time.Minute, func() bool {
		master, _ := m.agree(30*time.Second, three...)
		return master == "hq"
	})

	l := NewLedger()
	anna, petr := m.User("hq", 0), m.User("plzen", 0)
	fromPlzen := func(to string) (id string) {
		t.Helper()
		s, err := m.Submit(petr, "plzen")
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		id = NewID()
		if err := s.Send(id, to); err != nil {
			t.Fatalf("plzen refused mail for %s: %v", to, err)
		}
		l.Sent(id, to, nil)
		return id
	}
	for range 10 {
		fromPlzen(Friend)
		fromPlzen(anna.Address)
	}
	if err := try(m, l, "hq", anna.Address, 0); err != nil { // the index gets this message only after the freeze has begun
		t.Fatal(err)
	}
	t.Cleanup(func() { exec.Command("fsfreeze", "-u", data).Run() }) // fails if the test has thawed it
	run(t, "fsfreeze", "-f", data)
	frozen := time.Now()

	external := fromPlzen(Friend)
	fromPlzen(anna.Address)
	s, err := m.FromOutside("somebody@example.net", "hq")
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	refused := NewID()
	if err := s.Send(refused, anna.Address); code(err) != 451 {
		t.Errorf("a message that waits for the disk: %v", err)
	}
	t.Logf("a waiting message was deferred %v after the freeze", time.Since(frozen).Round(time.Millisecond))
	m.WaitFor("plzen's external mail has left", time.Minute, func() bool { return slices.Contains(m.OutsideMail(), external) })
	left := time.Since(frozen)
	if left > 90*time.Second {
		t.Error("external mail took over 90 s")
	}
	t.Logf("plzen's external mail left %v after the freeze", left.Round(time.Millisecond))
	m.WaitFor("another master", 30*time.Second, func() bool {
		master, _ := m.agree(30*time.Second, "plzen", "praha")
		return master != "hq"
	})
	t.Logf("another office led %v after the freeze", time.Since(frozen).Round(time.Millisecond))
	// Mesh.Command would wait until hq has applied the change.
	add := exec.Command(m.bin, "user", "add", "new@company.test", "--generate", "--socket", m.Node("plzen").ControlSocket)
	if out, err := add.CombinedOutput(); err != nil {
		t.Errorf("user add: %v\n%s", err, out)
	}

	for time.Since(frozen) < 75*time.Second { // longer than the watchdog's limit
		for _, office := range three {
			st, err := m.Status(office)
			isNamed := func(c alerts.Condition) bool { return c.Name == alerts.DiskHung && c.Subject == "hq" }
			if err != nil || !slices.ContainsFunc(st.Conditions, isNamed) {
				t.Fatalf("the status at %s: %+v, %v", office, st.Conditions, err)
			}
		}
		if err := try(m, l, "hq", petr.Address, 400<<10); code(err) != 451 {
			t.Errorf("port 25 at hq: %v", err)
		}
		fromPlzen(anna.Address)
		fromPlzen(Friend)
		time.Sleep(3 * time.Second)
	}
	if s, err = m.Submit(anna, "hq"); err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if err := l.Send(s, Friend); code(err) != 451 {
		t.Errorf("submission at hq: %v", err)
	}
	out, _ := exec.Command(m.bin, "status", "--socket", m.Node("hq").ControlSocket).CombinedOutput()
	if !strings.Contains(string(out), data) {
		t.Error("posthouse status does not name the disk")
	}
	t.Logf("posthouse status:\n%s", out)
	admin := m.State().Admin
	form := url.Values{"name": {admin.Name}, "password": {admin.Password}}.Encode()
	page := m.visitor(t, "hq").ask("POST", "/login", "application/x-www-form-urlencoded", strings.NewReader(form))
	if !strings.Contains(page, data) {
		t.Errorf("the Overview page does not name the disk:\n%s", page)
	}

	run(t, "fsfreeze", "-u", data)
	thawed := time.Now()
	m.WaitFor("hq accepts mail", 5*time.Second, func() bool { return try(m, l, "hq", petr.Address, 0) == nil })
	settle(t, m, l, 20*time.Second)
	t.Logf("all %d accepted messages had arrived %v after the thaw", l.Total(), time.Since(thawed).Round(time.Millisecond))
	m.WaitFor("hq leads again, and its queue is empty", 90*time.Second, func() bool {
		st, err := m.Status("hq")
		return err == nil && st.Master == "hq" && st.Health.OK && st.QueuedMessages == 0
	})
	settle(t, m, l, 0) // nothing was sent twice meanwhile
	if inbox, err := m.Inbox(anna); err != nil || slices.Contains(inbox, refused) {
		t.Errorf("the deferred message was delivered, or the INBOX is unreadable: %v", err)
	}
	silence := longestSilence()
	if silence >= time.Minute {
		t.Error("systemd would have killed the node")
	}
	t.Logf("the longest time without a notification of the watchdog was %v", silence.Round(time.Millisecond))
}
