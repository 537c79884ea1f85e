package processes

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/emersion/go-imap/v2"
	"github.com/google/go-cmp/cmp"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/demo"
	"posthouse/simtest/need"
)

// An office and its disk are destroyed.
func TestIntegrationDestroyedOfficeIsRestoredAtAnother(t *testing.T) {
	t.Parallel()
	m := Up(t, "hq", "plzen", "praha")
	ctx, eva := t.Context(), m.User("plzen", 0)
	s, err := m.Submit(m.User("hq", 0), "hq")
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	send := func(id string) {
		t.Helper()
		if err := s.Send(id, eva.Address); err != nil {
			t.Fatal(err)
		}
	}
	var ids []string
	for range 120 {
		ids = append(ids, NewID())
		send(ids[len(ids)-1])
	}
	m.WaitFor("all mail is there", 20*time.Second, func() bool { in, _ := m.Inbox(eva); return len(in) >= len(ids) })
	c, _, err := m.folder(eva, "INBOX")
	if err != nil {
		t.Fatal(err)
	}
	large := Text("large", eva.Address, eva.Address) + strings.Repeat("A line of a large attachment.\r\n", 30_000)
	if err := c.Create("Contracts/2026", nil).Wait(); err != nil {
		t.Fatal(err)
	}
	a := c.Append("Contracts/2026", int64(len(large)), &imap.AppendOptions{Flags: []imap.Flag{imap.FlagFlagged, imap.FlagSeen},
		Time: time.Date(2024, 2, 3, 4, 5, 6, 0, time.UTC)})
	if _, err := a.Write([]byte(large)); err != nil {
		t.Fatal(err)
	}
	if err := a.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := a.Wait(); err != nil {
		t.Fatal(err)
	}
	c.Close()
	if code, answer := m.dav(eva, "plzen", "PUT", "calendar/old.ics", meeting("old", time.Now().AddDate(0, 0, 3), eva.Address)); code != 201 {
		t.Fatal(code, answer)
	}

	all := func(u demo.User) (out []string) {
		t.Helper()
		for _, folder := range []string{"INBOX", "Contracts/2026"} {
			ms, err := m.messages(u, folder)
			if err != nil {
				t.Fatal(err)
			}
			for _, x := range ms {
				if x.Err != nil {
					t.Error(x.Err)
				}
				out = append(out, fmt.Sprint(folder, " ", x.Subject, x.Flags, len(x.Body), x.Body))
			}
		}
		slices.Sort(out)
		return out
	}
	before := all(eva)

	b, err := api.ChangeBackup.Call(ctx, m.API("hq"), apitypes.BackupChange{To: "praha"})
	if err != nil || !strings.HasPrefix(b.Key, "AGE-SECRET-KEY") {
		t.Fatal(err, b)
	}
	backedUp := func() {
		t.Helper()
		m.Barrier("hq")
		since := time.Now()
		m.WaitFor("plzen has a backup", 30*time.Second, func() bool {
			api.BackUpNow.Call(ctx, m.API("plzen"), apitypes.BackupRequest{})
			x, err := api.OfficeBackup.Call(ctx, m.API("plzen"))
			return err == nil && x.At.After(since)
		})
	}
	backedUp()
	// The key is lost: a new one opens the next backup, and the old one does not.
	lost := b.Key
	if b, err = api.ChangeBackup.Call(ctx, m.API("hq"), apitypes.BackupChange{To: "praha", NewKey: true}); err != nil || b.Key == "" ||
		b.Key == lost {
		t.Fatal(err, b)
	}
	backedUp()

	m.Kill("plzen")
	if err := os.RemoveAll(filepath.Join(m.Dir, "plzen")); err != nil {
		t.Fatal(err)
	}
	if _, err := api.RevokeNode.Call(ctx, m.API("hq"), "plzen"); err != nil {
		t.Fatal(err)
	}
	old := "plzen"
	if _, err := api.ChangeNode.Call(ctx, m.API("hq"), apitypes.NodeChange{Name: "praha", Replaces: old}); err != nil {
		t.Fatal(err)
	}
	send("after the fire")
	eva.Home = "praha"
	m.WaitFor("the mailbox awaits its restore", 20*time.Second, func() bool {
		list, err := api.AwaitedRestores.Call(ctx, m.API("praha"))
		return err == nil && slices.ContainsFunc(list.Mailboxes, func(x apitypes.AwaitingMailbox) bool { return x.User == eva.Address })
	})

	if _, err := api.Restore.Call(ctx, m.API("praha"), apitypes.RestoreRequest{Office: "plzen", Key: lost}); err == nil {
		t.Error("another key opens it")
	}
	restore := func(r apitypes.RestoreRequest) (s apitypes.RestoreState) {
		t.Helper()
		if r.Key = b.Key; r.Office == "" {
			r.Office = "plzen"
		}
		if _, err := api.Restore.Call(ctx, m.API("praha"), r); err != nil {
			t.Fatal(err)
		}
		m.WaitFor("it is restored", 30*time.Second, func() bool {
			s, err = api.RestoreStatus.Call(ctx, m.API("praha"), r)
			return err == nil && !s.Running
		})
		if s.Error != "" || len(s.Skipped) > 0 {
			t.Fatalf("%+v", s)
		}
		return s
	}
	began := time.Now()
	if s, err := api.Backup.Call(ctx, m.API("hq")); err != nil || !slices.ContainsFunc(s.LatestStored(), func(o apitypes.OfficeBackup) bool {
		return o.Office == "plzen" && o.To == "praha" && !o.At.IsZero() && o.Error != ""
	}) {
		t.Errorf("the backup of the lost office is not shown: %v %+v", err, s)
	}
	// Its users are hosted at praha, so hq has none to restore.
	if _, err := api.Restore.Call(ctx, m.API("hq"), apitypes.RestoreRequest{Office: "plzen", Key: b.Key}); err != nil {
		t.Fatal(err)
	}
	m.WaitFor("hq names the right office", 30*time.Second, func() bool {
		s, err := api.RestoreStatus.Call(ctx, m.API("hq"), apitypes.RestoreRequest{})
		return err == nil && strings.Contains(s.Error, "are now hosted at praha")
	})
	first := restore(apitypes.RestoreRequest{})
	t.Logf("%d messages of %d people in %v", first.Messages, first.Users, time.Since(began))
	m.WaitFor("new mail arrives at praha", 20*time.Second, func() bool { in, _ := m.Inbox(eva); return slices.Contains(in, "after the fire") })
	after := slices.DeleteFunc(all(eva), func(x string) bool { return strings.HasPrefix(x, "INBOX after the fire") })
	if d := cmp.Diff(before, after); d != "" {
		t.Error(d)
	}
	if code, _ := m.dav(eva, "praha", "GET", "calendar/old.ics", ""); code != 200 {
		t.Error("the calendar is not there:", code)
	}
	if again := restore(apitypes.RestoreRequest{}); again.Messages != 0 || again.Existing != first.Messages {
		t.Errorf("restored twice: %+v", again)
	}
	// Deleted mail is restored to a separate folder.
	c, _, err = m.folder(eva, "Contracts/2026")
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if err := c.Store(imap.SeqSetNum(1), &imap.StoreFlags{Op: imap.StoreFlagsAdd, Flags: []imap.Flag{imap.FlagDeleted}},
		nil).Close(); err != nil {
		t.Fatal(err)
	}
	if err := c.Expunge().Close(); err != nil {
		t.Fatal(err)
	}
	if code, answer := m.dav(eva, "praha", "DELETE", "calendar/old.ics", ""); code != 204 {
		t.Fatal(code, answer)
	}
	if s := restore(apitypes.RestoreRequest{User: eva.Address, Folder: "contracts"}); s.Messages != 1 || s.Entries != 0 {
		t.Errorf("a folder without those below it: %+v", s)
	}
	if s := restore(apitypes.RestoreRequest{User: eva.Address}); s.Messages != 0 || s.Entries != 1 {
		t.Errorf("%+v", s)
	}
	if code, answer := m.dav(eva, "praha", "PROPFIND", "restored-calendar/", ""); code != 207 || !strings.Contains(answer, "Restored") {
		t.Error("the deleted event is in no calendar Restored:", code, answer)
	}
	if ms, err := m.messages(eva, "Restored/Contracts/2026"); err != nil || len(ms) != 1 {
		t.Error(err, ms)
	}

	// The same with a backup directory on another disk, from which one message is restored.
	disk, err := os.MkdirTemp("/dev/shm", "posthouse-backup-")
	if err != nil {
		need.Missing(t, "a second disk ("+err.Error()+")")
	}
	defer os.RemoveAll(disk)
	if b, err := api.ChangeBackup.Call(ctx, m.API("hq"), apitypes.BackupChange{To: disk}); err != nil || b.Key != "" {
		t.Fatal(err, "or another key")
	}
	m.WaitFor("praha has a backup in the folder", 30*time.Second, func() bool {
		api.BackUpNow.Call(ctx, m.API("praha"), apitypes.BackupRequest{})
		x, err := api.OfficeBackup.Call(ctx, m.API("praha"))
		return err == nil && x.To == disk && slices.ContainsFunc(x.Stored, func(k apitypes.StoredBackup) bool { return k.Office == "praha" })
	})
	if _, err := c.Select("INBOX", nil).Wait(); err != nil {
		t.Fatal(err)
	}
	if err := c.Store(imap.SeqSet{{Start: 1}}, &imap.StoreFlags{Op: imap.StoreFlagsAdd, Flags: []imap.Flag{imap.FlagDeleted}},
		nil).Close(); err != nil {
		t.Fatal(err)
	}
	if err := c.Expunge().Close(); err != nil {
		t.Fatal(err)
	}
	if s := restore(apitypes.RestoreRequest{Office: "praha", User: eva.Address, Message: "After the Fire"}); s.Messages != 1 {
		t.Errorf("%+v", s)
	}
	r := apitypes.RestoreRequest{Office: "praha", User: eva.Address, Message: "no such subject", Key: b.Key}
	if _, err := api.Restore.Call(ctx, m.API("hq"), r); err != nil {
		t.Fatal(err)
	}
	m.WaitFor("it is said that nothing matches", 30*time.Second, func() bool {
		s, err := api.RestoreStatus.Call(ctx, m.API("hq"), r)
		return err == nil && strings.Contains(s.Error, "matching messages")
	})
	if ms, err := m.messages(eva, "Restored/INBOX"); err != nil || len(ms) != 1 || ms[0].Subject != "after the fire" {
		t.Error(err, ms)
	}
	if out, err := m.Command("backup", "off", "--socket", m.Node("hq").ControlSocket); err != nil {
		t.Fatal(err, out)
	}
	if out, err := m.Command("backup", "status", "--socket", m.Node("hq").ControlSocket); err != nil ||
		!strings.Contains(out, "Backups are turned off. The most recent backups:") || !strings.Contains(out, "plzen") {
		t.Error(err, out)
	} else {
		t.Log(out)
	}
}
