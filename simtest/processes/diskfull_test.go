package processes

import (
	"errors"
	"fmt"
	"net/textproto"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/emersion/go-imap/v2"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/demo"
)

// code returns the SMTP code of an error, 0 if it has none.
func code(err error) int {
	if answer, ok := errors.AsType[*textproto.Error](err); ok {
		return answer.Code
	}
	return 0
}

// sizeOf returns the size of the kth body: up to 160 KiB, except that every tenth is large enough to be spooled to a
// file before it is accepted.
func sizeOf(k int) int {
	if k%10 == 9 {
		return 400 << 10
	}
	return k % 10 * 20 << 10
}

// try sends one message in a session of its own.
func try(m *Mesh, l *Ledger, office, to string, size int) error {
	s, err := m.FromOutside("somebody@example.net", office)
	if err != nil {
		return err
	}
	defer s.Close()
	id := NewID()
	err = s.SendText(id, filled(id, s.from, to, size), to)
	l.Sent(id, to, err)
	return err
}

func TestPartFullDiskDefersMailAndRecovers(t *testing.T) {
	if !canMountDisks(t) {
		return
	}
	m := Up(t, "hq", "plzen")
	d := m.onDisk(t, "hq")
	l := NewLedger()
	to, there := m.User("hq", 0), m.User("plzen", 0)
	pid := m.Node("hq").PID
	pids := map[string]int{"hq": pid, "plzen": m.Node("plzen").PID}
	level := m.Level(pids)
	for k := range 50 {
		if err := try(m, l, "hq", to.Address, sizeOf(k)); err != nil {
			t.Fatal(err)
		}
	}

	// Mail keeps arriving while another process fills the disk. The only allowed replies are 250 and 452.
	stop := make(chan struct{})
	var wg sync.WaitGroup
	var mu sync.Mutex
	answers := map[int]int{}
	for range 3 {
		wg.Go(func() {
			for k := 0; ; k++ {
				select {
				case <-stop:
					return
				case <-time.After(20 * time.Millisecond):
				}
				err := try(m, l, "hq", to.Address, sizeOf(k))
				c := code(err)
				if err == nil {
					c = 250
				} else if c == 0 {
					t.Logf("while the disk was full: %v", err)
				}
				mu.Lock()
				answers[c]++
				mu.Unlock()
			}
		})
	}
	// The other office keeps accepting mail for hq, and queues it.
	s, err := m.Submit(there, "plzen")
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	relayed := func(n int) {
		for range n {
			if err := l.Send(s, to.Address); err != nil {
				t.Errorf("the other office refused: %v", err)
			}
		}
	}
	relayed(20)
	// One long period, then repeated short ones.
	holds := []time.Duration{time.Duration(Count(3, 60)) * time.Second}
	for range Count(0, 9) {
		holds = append(holds, 2*time.Second)
	}
	var healed time.Duration
	for _, hold := range holds {
		release := d.fill("filler")
		full := time.Now()
		m.WaitFor("mail is refused with 452", 10*time.Second, func() bool { return code(try(m, l, "hq", to.Address, 0)) == 452 })
		relayed(20)
		for time.Since(full) < hold {
			if _, err := m.Messages(to); err != nil {
				t.Errorf("mail cannot be read while the disk is full: %v", err)
			}
			st, err := m.Status("hq")
			if err != nil || st.Health.OK || !strings.Contains(st.Health.Summary, "disk") {
				t.Errorf("the status says %q, %v", st.Health.Summary, err)
			}
			if err := try(m, l, "hq", to.Address, 0); code(err) != 452 {
				t.Errorf("while the disk is full: %v", err)
			}
			time.Sleep(500 * time.Millisecond)
		}
		release()
		healed = max(healed, m.WaitFor("mail is taken again", 15*time.Second, func() bool { return try(m, l, "hq", to.Address, 0) == nil }))
		relayed(20)
	}
	close(stop)
	wg.Wait()
	// The mail that hq deferred arrives when hq announces that it has space.
	after := settle(t, m, l, 20*time.Second)
	checkBodies(t, m, l)
	if now := m.Node("hq").PID; now != pid || demo.HasExited(pid) {
		t.Errorf("hq was process %d and is %d now", pid, now)
	}
	for c := range answers {
		if c != 250 && c != 452 {
			t.Errorf("answers: %v", answers)
		}
	}
	m.WaitFor("the status says that all is well", 10*time.Second, func() bool { st, err := m.Status("hq"); return err == nil && st.Health.OK })
	if len(m.openDescriptors("plzen", pids["plzen"]).above(level["plzen"])) == 0 {
		t.Error("our own session at plzen, which is open still, is not seen")
	}
	s.Close()
	back := m.BackTo(level, pids)
	t.Logf("full for %v: answers %v, taken again at most %v after there was room, all %d messages in place %v after the last; nothing more "+
		"open than after the start %v later",
		holds, answers, healed.Round(time.Millisecond), l.Total(), after.Round(time.Millisecond), back.Round(time.Millisecond))

	t.Run("and at boot", func(t *testing.T) { startOnAFullDisk(t, m, d, l, to) })
}

func startOnAFullDisk(t *testing.T, m *Mesh, d *disk, l *Ledger, to demo.User) {
	// The first time, the node can delete its ballast, so users can still read. The ballast is recreated by a write
	// after the disk was full.
	ballast := filepath.Join(m.Node("hq").DataDir, "view", "ballast")
	m.WaitFor("the ballast is there again", 30*time.Second, func() bool {
		f, err := os.Stat(ballast)
		if err == nil && f.Size() >= 8<<20 {
			return true
		}
		try(m, l, "hq", to.Address, 0)
		return false
	})
	m.Kill("hq")
	releases := []func(){d.fill("filler-1")}
	m.Start("hq")
	if there, err := m.Messages(to); err != nil || len(there) < 20 {
		t.Errorf("%d messages can be read on a full disk, %v", len(there), err)
	}
	// Then there is nothing left to free, unless it finds a view that was set aside. It waits, or starts and accepts no
	// mail, and reports that either way.
	m.Kill("hq")
	releases = append(releases, d.fill("filler-2"))
	started := make(chan error, 1)
	go func() {
		out, err := m.Command("demo", "start", "--dir", m.Dir, "hq")
		if err != nil {
			err = fmt.Errorf("%w: %s", err, out)
		}
		started <- err
	}()
	m.WaitFor("the node explains itself, or has made room", 10*time.Second, func() bool {
		st, err := m.Status("hq")
		return err == nil && !demo.HasExited(m.Node("hq").PID) &&
			(strings.Contains(st.Health.Summary, "full") || st.Health.OK && d.free(t) >= 16<<20)
	})
	pid := m.Node("hq").PID
	time.Sleep(2 * time.Second)
	for _, release := range releases {
		release()
	}
	if err := <-started; err != nil {
		t.Errorf("hq did not start by itself when there was room: %v", err)
	}
	if m.Node("hq").PID != pid || demo.HasExited(pid) {
		t.Error("hq is another process")
	}
	m.WaitFor("mail is taken", 5*time.Second, func() bool { return try(m, l, "hq", to.Address, 0) == nil })
	settle(t, m, l, 30*time.Second)
	checkBodies(t, m, l)
}

// Mail has filled most of the disk, and other programs the rest. Only the mail's owners can free space.
func TestPartDeletingMailOnFullDiskFreesSpace(t *testing.T) {
	if !canMountDisks(t) {
		return
	}
	m := Up(t, "hq", "plzen")
	d := m.onDisk(t, "hq")
	m.Kill("plzen")
	for range 2 { // these stay queued
		if err := try(m, NewLedger(), "hq", m.User("plzen", 0).Address, 100<<10); err != nil {
			t.Fatal(err)
		}
	}
	keeps, deletes := NewLedger(), NewLedger()
	keeper, deleter := m.User("hq", 0), m.User("hq", 1)
	k := 0
	for answer := 0; answer != 452; k++ { // every fifth message is kept
		l, to := deletes, deleter
		if k%5 == 0 {
			l, to = keeps, keeper
		}
		s, err := m.FromOutside("somebody@example.net", "hq")
		if err != nil {
			t.Fatal(err)
		}
		for range 20 {
			id := NewID()
			err := s.SendText(id, filled(id, s.from, to.Address, 100<<10+k%10*30<<10), to.Address)
			l.Sent(id, to.Address, err)
			if answer = code(err); answer == 452 {
				break
			} else if err != nil {
				t.Fatal(err)
			}
		}
		s.Close()
	}
	release := d.fill("filler")
	defer release()
	if err := try(m, keeps, "hq", keeper.Address, 0); code(err) != 452 {
		t.Errorf("on a full disk: %v", err)
	}

	out, err := m.Command("queue", "remove", "--to", "plzen", "--yes", "--socket", m.Node("hq").ControlSocket)
	if err != nil || !strings.Contains(out, "2 messages deleted.") {
		t.Errorf("an administrator deletes mail that waits on a full disk: %v %s", err, out)
	}
	m.Start("plzen")

	gone, err := m.Inbox(deleter)
	if err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	box, _, err := m.folder(deleter, "INBOX")
	if err != nil {
		t.Fatal(err)
	}
	defer box.Close()
	all := imap.SeqSet{{Start: 1}}
	// Most clients move messages to Trash first, and then empty it.
	if _, err := box.Move(all, "Trash").Wait(); err != nil {
		t.Fatalf("move to the trash on a full disk: %v", err)
	}
	if _, err := box.Select("Trash", nil).Wait(); err != nil {
		t.Fatal(err)
	}
	deleted := &imap.StoreFlags{Op: imap.StoreFlagsAdd, Flags: []imap.Flag{imap.FlagDeleted}, Silent: true}
	if err := box.Store(all, deleted, nil).Close(); err != nil {
		t.Fatalf("flag as deleted on a full disk: %v", err)
	}
	if err := box.Expunge().Close(); err != nil {
		t.Fatalf("expunge on a full disk: %v", err)
	}
	took := time.Since(began)
	m.WaitFor("mail is taken again", 30*time.Second, func() bool { return try(m, keeps, "hq", keeper.Address, 0) == nil })
	room := time.Since(began)
	settle(t, m, keeps, 20*time.Second)
	checkBodies(t, m, keeps)
	m.Kill("hq") // deleted mail must not return, and nothing else may be lost
	m.Start("hq")
	settle(t, m, keeps, 20*time.Second)
	checkBodies(t, m, keeps)
	// The last messages before the disk was full may have been queued for space.
	there, err := m.Inbox(deleter)
	if err != nil || slices.ContainsFunc(there, func(id string) bool { return slices.Contains(gone, id) }) {
		t.Errorf("deleted messages are there again, %v", err)
	}
	if missing, _ := deletes.Missing(deleter.Address, append(there, gone...)); len(missing) > 0 {
		t.Errorf("lost: %v", missing)
	}
	t.Logf("%d messages filled the disk; deleting %d took %v, and mail was taken again after %v, with %d MiB free",
		keeps.Total()+deletes.Total(), len(gone), took.Round(time.Millisecond), room.Round(time.Millisecond), d.free(t)>>20)
}

// fillToBelowFloor has another program leave 4 MiB less than an office needs.
func (d *disk) fillToBelowFloor(t *testing.T, m *Mesh, to demo.User) (release func()) {
	const floor = 32 << 20
	filler := filepath.Join(d.dir, "filler")
	run(t, "sync", "-f", d.dir)
	run(t, "fallocate", "-l", fmt.Sprint(d.free(t)-floor+4<<20), filler)
	m.WaitFor("mail is refused", 10*time.Second, func() bool { return code(try(m, NewLedger(), "hq", to.Address, 0)) == 452 })
	return func() { must(t, os.Remove(filler)) }
}

// storeInterleaved stores 200 MB, of which every tenth message is for the first user.
func storeInterleaved(t *testing.T, m *Mesh, l *Ledger, size int, few, most demo.User) {
	s, err := m.FromOutside("somebody@example.net", "hq")
	must(t, err)
	defer s.Close()
	for k := range 200 << 20 / size {
		id := NewID()
		if k%10 == 0 {
			must(t, s.SendText(id, filled(id, s.from, few.Address, size), few.Address))
		} else {
			l.Sent(id, most.Address, s.SendText(id, filled(id, s.from, most.Address, size), most.Address))
		}
	}
	settle(t, m, l, 30*time.Second)
}

func TestPartDeletingScatteredMailEndsAFullDisk(t *testing.T) {
	if !canMountDisks(t) {
		return
	}
	for _, size := range []int{1 << 20, 50 << 10} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			m := Up(t, "hq")
			d := m.onDisk(t, "hq")
			l := NewLedger()
			anna, david := m.User("hq", 0), m.User("hq", 1)
			storeInterleaved(t, m, l, size, anna, david)
			d.fillToBelowFloor(t, m, anna)

			began := time.Now()
			m.expunge(t, anna, imap.SeqSet{{Start: 1}})
			m.WaitFor("mail is accepted", 3*time.Minute, func() bool { return try(m, l, "hq", david.Address, 0) == nil })
			t.Logf("mail was accepted %v after the deletion", time.Since(began).Round(time.Second))
			if !m.hasAlert("hq", alerts.DeletedMailGivenUp) {
				t.Error("no alert says that recoverable mail was given up")
			}
			browser := m.visitor(t, "hq")
			browser.logIn(anna)
			if page := browser.ask("GET", "/me/deleted", "", nil); !strings.Contains(page, "may be missing") {
				t.Errorf("the user is not told: %s", page)
			}
			settle(t, m, l, 20*time.Second)
			checkBodies(t, m, l)
		})
	}
}

func TestPartAFullDiskKeepsRecoverableMailThatCannotEndItAndLetsAMailboxLeave(t *testing.T) {
	if !canMountDisks(t) {
		return
	}
	m := Up(t, "hq", "plzen")
	d := m.onDisk(t, "hq")
	anna, david := m.User("hq", 0), m.User("hq", 1)
	l := NewLedger()
	for range 20 {
		must(t, try(m, l, "hq", anna.Address, 1<<20))
	}
	must(t, try(m, NewLedger(), "hq", david.Address, 1<<20))
	settle(t, m, l, 20*time.Second)
	d.fillToBelowFloor(t, m, david)

	m.expunge(t, david, imap.SeqSet{{Start: 1}})
	m.typed("hq", "", "move", anna.Address, "--to", "plzen")
	m.WaitFor("mail is accepted", 3*time.Minute, func() bool { return try(m, l, "hq", david.Address, 0) == nil })
	if usage := m.diskUsage(t, "hq"); usage.RecoverableBytes < 1e6 || m.hasAlert("hq", alerts.DeletedMailGivenUp) {
		t.Errorf("the deleted message was given up: %+v", usage)
	}
	settle(t, m, l, 20*time.Second)
	checkBodies(t, m, l)
}
