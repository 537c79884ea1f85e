package processes

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/textproto"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"posthouse/appliance/demo"
)

// stream sends messages until stop is closed or the session ends. to(k) is the recipient of the kth.
func stream(t *testing.T, l *Ledger, stop <-chan struct{}, open func() (*Sender, error), to func(k int) string) {
	s, err := open()
	if err != nil {
		return
	}
	defer s.Close()
	for k := 0; ; k++ {
		select {
		case <-stop:
			return
		default:
		}
		id, rcpt := NewID(), to(k)
		size := 0
		if k%25 == 7 {
			size = 100 << 10 // some have a file of their own in the log
		}
		err := s.SendText(id, filled(id, s.from, rcpt, size), rcpt)
		l.Sent(id, rcpt, err)
		var answer *textproto.Error
		if errors.As(err, &answer) && answer.Code >= 500 {
			t.Errorf("mail to %s was refused for good: %v", rcpt, err)
		}
		if err != nil {
			return
		}
	}
}

// filled returns a message with a body of about size bytes that is derived from its ID.
func filled(id, from, to string, size int) string {
	return Text(id, from, to) + filling(id, size/66) + ending(id)
}

func filling(id string, lines int) string {
	var b strings.Builder
	for i := range lines {
		sum := sha256.Sum256(fmt.Append(nil, id, i))
		b.WriteString(hex.EncodeToString(sum[:]) + "\r\n")
	}
	return b.String()
}

func ending(id string) string { return "The end of " + id + ".\r\n" }

// cutPower cuts the power of hq, whose data is on d, while mail arrives by every route, and restarts hq.
func cutPower(t *testing.T, m *Mesh, d *disk, l *Ledger, random *rand.Rand, round int) {
	t.Helper()
	stop := make(chan struct{})
	var wg sync.WaitGroup
	here := []demo.User{m.User("hq", 0), m.User("hq", 1), m.User("hq", 2)}
	there := m.User("plzen", 0)
	for i := range 4 {
		wg.Go(func() {
			stream(t, l, stop, func() (*Sender, error) { return m.FromOutside("somebody@example.net", "hq") },
				func(k int) string { return here[(i+k)%3].Address })
		})
	}
	wg.Go(func() {
		stream(t, l, stop, func() (*Sender, error) { return m.Submit(here[0], "hq") }, func(int) string { return there.Address })
	})
	wg.Go(func() {
		stream(t, l, stop, func() (*Sender, error) { return m.Submit(there, "plzen") }, func(k int) string { return here[k%3].Address })
	})
	time.Sleep(100*time.Millisecond + time.Duration(random.IntN(700))*time.Millisecond)
	pid := m.Node("hq").PID
	kill := func() { syscall.Kill(pid, syscall.SIGKILL) }
	if round%2 == 0 {
		// The process ends first, so every sync that it had begun completes.
		kill()
		for !demo.HasExited(pid) {
			time.Sleep(time.Millisecond)
		}
	} else {
		// The disk fails first, so syncs in progress are lost, and the node must not acknowledge anything more.
		before := kill
		kill = func() { time.Sleep(30 * time.Millisecond); before() }
	}
	d.cut(kill, func() bool { return demo.HasExited(pid) })
	close(stop)
	wg.Wait()
	m.Start("hq")
}

func TestPartPowerCutLosesNoAcknowledgedMail(t *testing.T) {
	if !canMountDisks(t) {
		return
	}
	m := Up(t, "hq", "plzen")
	d := m.onDisk(t, "hq")
	l := NewLedger()
	random := newRandom(t)
	cuts := Count(5, 50)
	var slowest time.Duration
	for i := range cuts {
		cutPower(t, m, d, l, random, i)
		slowest = max(slowest, settle(t, m, l, 60*time.Second))
	}
	checkBodies(t, m, l)
	t.Logf("%d power cuts, %d messages answered: none lost, none twice; all mail was in place at most %v after a start", cuts, l.Total(),
		slowest.Round(time.Millisecond))
}

var errBody = errors.New("the body is not what was sent")

// ofDemo reports whether the demo itself has sent a message.
func ofDemo(subject string) bool {
	return strings.HasPrefix(subject, "Welcome") || subject == "Hello from outside"
}

// checkBodies reads every message in full and compares it with the body derived from its ID.
func checkBodies(t *testing.T, m *Mesh, l *Ledger) {
	t.Helper()
	for _, u := range m.State().Users {
		all, err := m.Messages(u)
		if err != nil {
			t.Errorf("%s: %v", u.Address, err)
			continue
		}
		for _, x := range all {
			if ofDemo(x.Subject) {
				continue
			}
			if err := x.check(); err != nil {
				t.Errorf("%s, UID %d, %s: %v", u.Address, x.UID, x.Subject, err)
			}
		}
	}
}
