package processes

import (
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/emersion/go-imap/v2"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/demo"
	"posthouse/mailstore/kv"
)

// The days by which docs/erasure.md promises that deleted data is in no file.
const (
	dataErasedByDay = 125
	nameErasedByDay = 500
)

// years is a company of two offices with replicas and backups, whose live data stays the same size.
type years struct {
	*clocks
	day     int
	workers []demo.User
	ledger  *Ledger
	deleted map[string]bool // the IDs of the messages that their users have deleted
	temps   []string        // the addresses of the temporary staff, oldest first
}

func TestPartThreeYears(t *testing.T) {
	if !canMountDisks(t) {
		return
	}
	m := upWith(t, buildWithProbe(t), []string{"hq", "plzen"}, "--no-meetings")
	d := m.onDisk(t, "hq")
	backups := t.TempDir()
	run(t, "mount", "-t", "tmpfs", "backups", backups)
	t.Cleanup(func() { d.unmount(backups) })
	m.commands("replica on", "backup on "+backups+" --keep")
	y := &years{clocks: adoptWithClocks(t, m, "hq", "plzen"), ledger: NewLedger(), deleted: map[string]bool{},
		workers: []demo.User{m.User("hq", 0), m.User("plzen", 0)}}
	y.reconnect()

	y.deleteMarkedData()
	y.liveUntil(dataErasedByDay, 1)
	y.checkErased("stayer", "leaver")
	y.liveUntil(nameErasedByDay, 5) // nobody joins or leaves
	y.checkErased("name")

	y.missADeletion()
	y.liveUntil(700, 7)
	y.fillDisk(d)
	y.liveUntil(850, 7)
	before := y.measure()
	y.liveUntil(3*365, 7)
	y.checkLevel(before, y.measure())
	y.checkMail()
	y.command("hq", "backup", "now", "--all")
}

func (y *years) deleteMarkedData() {
	m := y.m
	stayer, leaver := m.User("hq", 1), m.User("plzen", 1)
	m.commands("user set " + leaver.Address + " --show-titles --name=" + marker("name", "user"))
	m.plantMarkers(y.t, stayer, "stayer", "plzen")
	m.plantMarkers(y.t, leaver, "leaver", "hq")
	for office := range y.offices {
		m.awaitMarkers(office, "stayer", func() { y.jump(2 * time.Second) })
		m.awaitMarkers(office, "leaver", func() { y.jump(2 * time.Second) })
	}

	m.deleteMarkers(y.t, stayer, "stayer")
	m.commands("user remove " + leaver.Address + " --yes")
}

func (y *years) checkErased(owners ...string) {
	for office := range y.offices {
		for _, owner := range owners {
			if found := y.m.findMarkers(office, owner); len(found) > 0 {
				y.t.Errorf("on day %d, %s still has the markers of %q: %v", y.day, office, owner, found)
			}
		}
	}
}

// liveUntil skips to a day in steps. Users work every fifth day at most, and an office crashes every hundred days.
func (y *years) liveUntil(day, step int) {
	for y.day < day {
		nights := min(step, day-y.day)
		y.passNights(nights)
		y.day += nights
		if y.day%5 < nights {
			y.work()
		}
		if y.day > nameErasedByDay && y.day%28 < nights {
			y.replaceTemp()
		}
		if office := y.workers[y.day/100%2].Home; y.day%100 < nights {
			y.stop(office, syscall.SIGKILL)
			y.start(office)
			y.reconnect()
		}
	}
	y.t.Logf("day %d", y.day)
}

// work gives each user new mail, an event and a contact, and deletes as much of the older ones.
func (y *years) work() {
	const keptMessages = 20
	for _, u := range y.workers {
		for _, size := range []int{1 << 10, 20 << 10, 300 << 10} {
			must(y.t, try(y.m, y.ledger, "hq", u.Address, size))
		}
		for _, temp := range y.temps {
			must(y.t, try(y.m, NewLedger(), u.Home, temp, 20<<10))
		}

		if inbox := y.awaitMail(u); len(inbox) > keptMessages+3 { // the oldest stay, so the deleted ones lie between other mail
			y.m.expunge(y.t, u, imap.SeqSet{{Start: keptMessages / 2, Stop: uint32(len(inbox) - keptMessages/2)}})
			for _, id := range inbox[keptMessages/2-1 : len(inbox)-keptMessages/2] {
				y.deleted[id] = true
			}
		}

		id := NewID()
		y.m.mustDAV(u, "PUT", "calendar/"+id+".ics", meeting(id, y.m.now(), u.Address))
		y.m.mustDAV(u, "PUT", "contacts/"+id+".vcf", contactCard(id, id))
		y.m.mustDAV(u, "DELETE", "calendar/"+id+".ics", "")
		y.m.mustDAV(u, "DELETE", "contacts/"+id+".vcf", "")
	}
}

// awaitMail returns a user's inbox once it has each accepted message that was not deleted.
func (y *years) awaitMail(u demo.User) (inbox []string) {
	y.m.WaitFor(fmt.Sprintf("on day %d, %s has all mail", y.day, u.Address), 20*time.Second, func() bool {
		var err error
		inbox, err = y.m.Inbox(u)
		missing, doubled := y.ledger.Missing(u.Address, slices.Concat(inbox, slices.Collect(maps.Keys(y.deleted))))
		if len(doubled) > 0 {
			y.t.Fatalf("on day %d, %s has %v twice, or after their deletion", y.day, u.Address, doubled)
		}
		return err == nil && len(missing) == 0
	})
	return inbox
}

func (y *years) checkMail() {
	for _, u := range y.workers {
		y.awaitMail(u)
		messages, err := y.m.Messages(u)
		must(y.t, err)
		for _, x := range messages {
			if x.Err != nil {
				y.t.Errorf("%s cannot read a message: %v", u.Address, x.Err)
			}
		}
	}
}

func (y *years) addTemp() {
	y.temps = append(y.temps, fmt.Sprintf("temp%d@company.test", y.day))
	y.command("hq", "user", "add", y.temps[len(y.temps)-1], "--office=plzen", "--generate")
}

func (y *years) removeTemps() {
	for _, temp := range y.temps {
		y.command("hq", "user", "remove", temp, "--yes")
	}
	y.temps = nil
}

func (y *years) replaceTemp() {
	y.removeTemps()
	y.addTemp()
	y.m.Barrier("hq")
}

// command does not wait for the other office.
func (y *years) command(office string, args ...string) string {
	return run(y.t, y.m.bin, append(args, "--socket", y.m.Node(office).ControlSocket)...)
}

// missADeletion keeps plzen switched off until the company has forgotten one of its users.
func (y *years) missADeletion() {
	y.replaceTemp()
	y.work()
	y.stop("plzen", syscall.SIGTERM)
	y.removeTemps()
	y.passNights(40)
	y.day += 40
	y.addTemp()
	y.start("plzen")
	y.reconnect()

	y.liveUntil(y.day+35, 1)
	ownerless := y.m.diskUsage(y.t, "plzen").Ownerless
	i := slices.IndexFunc(ownerless, func(x apitypes.StoredMailbox) bool { return x.Address == "" && x.Messages > 0 })
	if i < 0 || !y.m.hasAlert("plzen", alerts.MailboxOwnerless) {
		y.t.Fatalf("the unknown user's mailbox is not kept and reported: %+v", ownerless)
	}
	y.command("hq", "disk", "reclaim", "--mailbox", ownerless[i].ID, "--yes")
	if y.m.hasAlert("plzen", alerts.MailboxOwnerless) {
		y.t.Error("the notice stays after the mailbox was erased")
	}
}

// fillDisk has another program fill hq's disk for two nights.
func (y *years) fillDisk(d *disk) {
	to := y.workers[0].Address
	release := d.fill("filler")
	y.m.WaitFor("mail is refused", 10*time.Second, func() bool { return code(try(y.m, y.ledger, "hq", to, 0)) == 452 })
	y.passNights(1)
	y.passNights(1)
	y.day += 2
	release()
	y.m.WaitFor("mail is accepted", 10*time.Second, func() bool { return try(y.m, y.ledger, "hq", to, 0) == nil })
	if y.m.hasAlert("hq", alerts.DeletedMailGivenUp) {
		y.t.Error("recoverable mail was given up, although that could not end the full disk")
	}
}

// measure returns the bytes in each folder of each office, and the number of rows of each kind. It restarts the offices.
func (y *years) measure() map[string]int {
	// The indexer takes the day's mail after a delay. After the reclaim, it would leave the segments that it merges in the files.
	y.jump(time.Minute)
	y.awaitIdle()
	y.reconnect()
	y.command("hq", "disk", "reclaim", "--yes") // otherwise the sizes depend on the time since the last compaction
	sizes := map[string]int{}
	for office := range y.offices {
		dir := y.m.Node(office).DataDir
		y.stop(office, syscall.SIGTERM)
		filepath.WalkDir(dir, func(path string, entry fs.DirEntry, _ error) error {
			if info, err := entry.Info(); err == nil && !entry.IsDir() && entry.Name() != "ballast" {
				name, _, _ := strings.Cut(strings.TrimPrefix(path, dir+"/"), "/")
				sizes[office+": bytes in "+name] += int(info.Size())
			}
			return nil
		})
		y.countRows(filepath.Join(dir, "view"), office+": rows ", 2, sizes)
		y.countRows(filepath.Join(dir, "view", "words"), office+": rows of the search index ", 1, sizes)
		y.start(office)
		y.reconnect()
	}
	return sizes
}

// rowKind matches the part of a key that has no ID in it, or only that of a mailbox.
var (
	rowKind   = regexp.MustCompile(`^r/[a-z.-]+(/M)?(/[a-z.-]+/)?`)
	mailboxID = regexp.MustCompile(`[0-9a-f]{32}|[0-9a-z]{26}`)
)

// countRows adds the rows of a closed view to counts. The first bytes of a key give its kind, except in package rows.
func (y *years) countRows(dir, label string, kindBytes int, counts map[string]int) {
	copied := y.t.TempDir()
	must(y.t, os.CopyFS(filepath.Join(copied, "db"), os.DirFS(filepath.Join(dir, "db"))))
	v, err := kv.Open(y.t.Context(), kv.Options{Dir: copied, Ballast: -1})
	must(y.t, err)
	defer v.Close()
	_, err = v.Dump(func(key, _ []byte) bool {
		kind := key[:min(kindBytes, len(key))]
		if named := rowKind.Find(mailboxID.ReplaceAll(key, []byte("M"))); named != nil && kindBytes > 1 {
			kind = named
		}
		counts[fmt.Sprintf("%s%q", label, kind)]++
		return true
	})
	must(y.t, err)
}

// boundedByCount has the kinds of rows that level off at a fixed number, later than this small company reaches it.
var boundedByCount = map[string]int{
	`"mX"`:               8192,    // the expunges of one folder
	`"r/marks"`:          1 << 14, // the ring of rollback.Trail
	`"r/publish/piece/"`: 1000,    // the removals of one office
}

func (y *years) checkLevel(before, after map[string]int) {
	for _, name := range slices.Sorted(maps.Keys(after)) {
		slack := 20 // the queue's rows follow the alerts of the last 100 days
		if strings.Contains(name, "bytes in") {
			slack = 256 << 10
		}
		y.t.Logf("%s: %d, then %d", name, before[name], after[name])
		_, kind, _ := strings.Cut(name, ": rows ")
		if after[name] > max(before[name]*11/10+slack, boundedByCount[kind]) {
			y.t.Errorf("%s grew from %d to %d, although the live data did not", name, before[name], after[name])
		}
	}
}
