package processes

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/demo"
	"posthouse/simtest/need"
)

// restoreWithRelease has a release restore an empty machine from a backup of the current version that includes the archive.
func restoreWithRelease(t *testing.T, old string) {
	t.Parallel()
	disk, err := os.MkdirTemp("/dev/shm", "posthouse-backup-")
	if err != nil {
		need.Missing(t, "a second disk ("+err.Error()+")")
	}
	t.Cleanup(func() { os.RemoveAll(disk) })
	m := Up(t, "hq")
	w, user := &workload{Mesh: m, t: t}, m.User("hq", 0)
	m.typed("hq", "", "archive", "on")
	sender, err := m.Submit(user, "hq")
	w.must(err)
	w.must(sender.Send("contract", user.Address))
	sender.Close()
	m.WaitFor("the message is archived", 30*time.Second, func() bool {
		return strings.Contains(m.typed("hq", "", "archive", "search", user.Address), "contract")
	})
	(&replication{workload: w}).awaitInInbox(user, "hq", "contract")
	key := regexp.MustCompile(`AGE-SECRET-KEY\S+`).FindString(m.typed("hq", "", "backup", "on", disk, "--keep"))
	m.typed("hq", "", "backup", "now")
	if files, err := filepath.Glob(filepath.Join(disk, "*", "archive_*")); len(files) == 0 {
		t.Fatal("the backup has no archive: ", err)
	}

	m.Kill("hq")
	w.must(os.RemoveAll(m.Node("hq").DataDir))
	m.bin = old
	empty := &Proc{m: m, Office: "hq"}
	t.Cleanup(empty.Kill)
	empty.Exec()
	empty.Ready(30 * time.Second)
	m.typed("hq", key+"\n", "restore", "--from", disk, "--accept-unverified")
	(&replication{workload: w}).awaitInInbox(user, "hq", "contract")
	if files, err := filepath.Glob(filepath.Join(m.Node("hq").DataDir, "log", "archive*")); len(files) > 0 || err != nil {
		t.Errorf("archive files in the message log: %v, %v", files, err)
	}
}

// recoverBesideRelease damages a message at praha and makes a room and an organizer there due for a comparison, while the
// replica and the other halves of the bookings are at offices that run a release.
func recoverBesideRelease(t *testing.T, old, current string) {
	t.Parallel()
	m := upRelease(t, old)
	s := &sharedBodies{workload: &workload{Mesh: m, t: t}, bodies: map[string]string{}}
	m.typed("hq", "", "room", "add", hallAddress, "--office", "hq")
	m.typed("hq", "", "room", "add", hqRoom, "--office", "hq")
	m.typed("hq", "", "replica", "on")
	m.typed("hq", "", "replica", "set", "praha", "--to", "plzen")
	rooms, start := &roomBookings{workload: s.workload}, meetingDay().Add(9*time.Hour)
	staying, moving, reader := m.User("plzen", 0), m.User("hq", 1), m.User("praha", 0)
	book := func(u demo.User, uid, room, want string) {
		t.Helper()
		rooms.put(u, uid, meeting(uid, start, u.Address, room))
		rooms.awaitAnswers(u, uid, start, room, func(int) string { return want })
	}
	book(staying, "in-hall", hallAddress, "ACCEPTED")
	book(moving, "at-hq", hqRoom, "ACCEPTED")
	m.replace("praha", current)
	m.agree(30*time.Second, three...)
	for _, address := range []string{hallAddress, moving.Address} {
		m.typed("hq", "", "move", address, "--to", "praha")
	}
	moving.Home = "praha"
	checkBookings := func(uid string) {
		t.Helper()
		rooms.awaitAnswers(staying, "in-hall", start, hallAddress, func(int) string { return "ACCEPTED" })
		rooms.awaitAnswers(moving, "at-hq", start, hqRoom, func(int) string { return "ACCEPTED" })
		book(m.User("praha", 1), uid+"-hall", hallAddress, "DECLINED")
		book(m.User("praha", 1), uid+"-hq", hqRoom, "DECLINED")
	}

	const subject = "large news"
	s.send(subject, 100_000, reader) // a file of its own, so that the office starts despite the damage
	m.stop("praha")
	files, err := filepath.Glob(filepath.Join(m.Node("praha").DataDir, "log", "*.body"))
	if err != nil || len(files) != 1 {
		t.Fatal(files, err)
	}
	body, err := os.ReadFile(files[0])
	s.must(err)
	s.must(os.WriteFile(files[0], bytes.Replace(body, []byte("many"), []byte("MANY"), 1), 0o600))
	m.Start("praha")
	m.agree(30*time.Second, three...)
	read := func() error {
		inbox, err := m.Messages(reader)
		inbox = slices.DeleteFunc(inbox, func(x Message) bool { return x.Subject != subject })
		if len(inbox) != 1 || inbox[0].Body != s.bodies[subject] {
			return fmt.Errorf("%d copies, or another body: %v", len(inbox), err)
		}
		return nil
	}
	m.WaitFor("the message is repaired from the release", 2*time.Minute, func() bool { return read() == nil })
	checkBookings("before")

	m.replace("plzen", current)
	m.agree(30*time.Second, three...)
	s.eventually("the repaired message is still there", read)
	checkBookings("after")
}
