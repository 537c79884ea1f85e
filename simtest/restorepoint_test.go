package simtest

import (
	"errors"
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
	"posthouse/mailstore/calendars"
	"posthouse/mailstore/log/simfs"
	"posthouse/mesh/election"
)

// pointStory is a company that keeps restore points. Its time zone is 14 hours ahead of UTC, and its
// backups are made at 8:00, so each day's date differs from that in UTC.
type pointStory struct {
	*lifecycle
	zone   *time.Location
	offset time.Duration // of all clocks
	at     string        // the office where restores are requested
}

func newPointStory(t *testing.T, w *World) *pointStory {
	zone, keep := "Pacific/Kiritimati", apitypes.ProposedRetention()
	s := &pointStory{lifecycle: &lifecycle{t: t, w: w}, zone: time.FixedZone(zone, 14*3600), at: "hq"}
	s.must(api.ChangeSettings.Do(Ctx(), w.Office("hq").API(), apitypes.SettingsChange{TimeZone: &zone}))
	s.nextDay()
	b, err := api.ChangeBackup.Call(Ctx(), w.Office("hq").API(), apitypes.BackupChange{To: "hq", Keep: &keep})
	s.must(err)
	s.backupKey = b.Key
	w.Until("all offices have the settings", time.Minute, w.Equal)
	return s
}

func (s *pointStory) now() time.Time { return time.Now().Add(s.offset).In(s.zone) }

func (s *pointStory) nextDay() {
	now := s.now()
	s.offset += time.Date(now.Year(), now.Month(), now.Day()+1, 8, 0, 0, 0, s.zone).Sub(now)
	for _, name := range s.w.Names() {
		s.w.Office(name).Clock(s.offset)
	}
}

// endDay backs up the offices, sets the clocks to the next morning, and returns the date of the backup.
func (s *pointStory) endDay(offices ...string) string {
	began := s.now()
	for _, name := range offices {
		s.must(api.BackUpNow.Do(Ctx(), s.w.Office(name).API(), apitypes.BackupRequest{}))
		s.w.Until(name+" is backed up", 3*time.Minute, func() bool {
			b, err := api.OfficeBackup.Call(Ctx(), s.w.Office(name).API())
			return err == nil && !b.Running && !b.At.Before(began)
		})
	}
	s.nextDay()
	return began.Format(time.DateOnly)
}

func (s *pointStory) store(office, user, folder string, sizeBytes int, subjects ...string) {
	c, err := s.w.LogInAs(office, user, testPassword)
	s.must(err)
	defer c.Close()
	for _, subject := range subjects {
		s.appendMail(c, folder, sizedText("shop@example.net", user+"@"+Domain, subject, sizeBytes))
	}
}

func (s *pointStory) emptyFolder(office, user, folder string) {
	c, err := s.w.LogInAs(office, user, testPassword)
	s.must(err)
	defer c.Close()
	_, err = c.Select(folder, nil).Wait()
	s.must(err)
	deleted := &imap.StoreFlags{Op: imap.StoreFlagsAdd, Flags: []imap.Flag{imap.FlagDeleted}, Silent: true}
	s.must(errors.Join(c.Store(imap.SeqSet{{Start: 1}}, deleted, nil).Close(), c.Expunge().Close()))
}

func (s *pointStory) write(office string, w calendars.Write) {
	s.t.Helper()
	_, err := s.w.Office(office).process().node.Calendars().Write(Ctx(), w)
	s.must(err)
}

// writeContact stores a contact in a user's default address book, or deletes it if name is "".
func (s *pointStory) writeContact(office, user, uid, name string) {
	s.t.Helper()
	contact := calendars.Write{Mailbox: s.w.Office(office).mailbox(user), Collection: calendars.DefaultContacts, Name: uid}
	if name != "" {
		contact.Data = []byte("BEGIN:VCARD\r\nVERSION:3.0\r\nUID:" + uid + "\r\nFN:" + name + "\r\nEND:VCARD\r\n")
	}
	s.write(office, contact)
}

// wantContacts compares a user's contacts, each as "BOOK: NAME", with a sorted list.
func (s *pointStory) wantContacts(office, user string, want ...string) {
	s.t.Helper()
	store, m := s.w.Office(office).process().node.Calendars(), s.w.Office(office).mailbox(user)
	books, err := store.Collections(m)
	s.must(err)
	var got []string
	for _, book := range books {
		if book.ID == calendars.DefaultContacts {
			book.Name = "default"
		}
		s.must(store.Objects(m, book.ID, func(o *calendars.Object) bool {
			if _, rest, ok := strings.Cut(string(o.Data), "\nFN:"); ok {
				name, _, _ := strings.Cut(rest, "\r")
				got = append(got, book.Name+": "+name)
			}
			return true
		}))
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		s.t.Errorf("the contacts of %s are %q, want %q", user, got, want)
	}
}

// damageState damages the company configuration in the latest backup of an office.
func (s *pointStory) damageState(office string) {
	s.t.Helper()
	hq := s.w.Office("hq")
	members := hq.Status().Members
	id := members[slices.IndexFunc(members, func(m apitypes.Member) bool { return m.Name == office })].ID
	dir := filepath.Join(hq.cfg.DataDir, "backups", id)
	files, err := hq.disk().ReadDir(dir)
	s.must(err)
	for _, f := range files {
		if strings.HasPrefix(f.Name, "office-") {
			hq.disk().Poke(filepath.Join(dir, f.Name), make([]byte, f.Size))
			return
		}
	}
	s.t.Fatalf("%s has no configuration", dir)
}

// copyBackups copies the backups that hq stores to a new folder on a disk.
func (s *pointStory) copyBackups(disk *simfs.FS) string {
	folder, hq := s.t.TempDir(), s.w.Office("hq")
	var copyDir func(from, to string)
	copyDir = func(from, to string) {
		files, err := hq.disk().ReadDir(from)
		s.must(errors.Join(err, disk.MkdirAll(to), os.MkdirAll(to, 0o700))) // the node checks its permissions on the real file system
		for _, f := range files {
			if f.Dir {
				copyDir(filepath.Join(from, f.Name), filepath.Join(to, f.Name))
			} else {
				disk.Poke(filepath.Join(to, f.Name), slices.Concat([]byte{}, hq.disk().Peek(filepath.Join(from, f.Name))))
			}
		}
	}
	copyDir(filepath.Join(hq.cfg.DataDir, "backups"), folder)
	return folder
}

// restore runs a restore that is requested at s.at and returns its final state.
func (s *pointStory) restore(r apitypes.RestoreRequest) apitypes.RestoreState {
	s.t.Helper()
	r.Key = s.backupKey
	state, err := api.Restore.Call(Ctx(), s.w.Office(s.at).API(), r)
	s.must(err)
	status := apitypes.RestoreRequest{User: state.User}
	s.w.Until("the restore has ended", 5*time.Minute, func() bool {
		state, err = api.RestoreStatus.Call(Ctx(), s.w.Office(s.at).API(), status)
		return err == nil && !state.Running
	})
	return state
}

func (s *pointStory) wantRestored(r apitypes.RestoreRequest, office, day string, messages int) apitypes.RestoreState {
	s.t.Helper()
	got := s.restore(r)
	if got.Error != "" || len(got.Skipped) > 0 || got.Office != office || got.BackupTime.Format(time.DateOnly) != day ||
		got.Messages != messages {
		s.t.Fatalf("%+v ended with %+v, want %d messages from the backup of %s from %s", r, got, messages, office, day)
	}
	return got
}

func (s *pointStory) wantRefused(r apitypes.RestoreRequest, text string) {
	s.t.Helper()
	r.Key = s.backupKey
	if err := api.Restore.Do(Ctx(), s.w.Office(s.at).API(), r); err == nil || !strings.Contains(err.Error(), text) {
		s.t.Errorf("%+v returned %v, want %q", r, err, text)
	}
}

func TestRestoreAsOfFollowsAUserAndReadsLittle(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		const eva, ewa, plzen = "eva@" + Domain, "ewa@" + Domain, "plzen@" + Domain
		s, hq := newPointStory(t, w), w.Office("hq").API()
		s.must(w.addUser("hq", "eva", "plzen"))
		w.Until("the user exists", time.Minute, w.Equal)
		var bulk []string
		for i := range 200 {
			bulk = append(bulk, fmt.Sprint("newsletter-", i))
		}
		s.store("plzen", "eva", "News", 60_000, bulk[:100]...)
		s.store("plzen", "eva", "Bills", 60_000, "invoice", "reminder")
		s.store("plzen", "eva", "News", 60_000, bulk[100:]...)
		event := calendars.Write{Mailbox: w.Office("hq").mailbox(eva), Collection: calendars.DefaultCalendar, Name: "audit",
			Data: []byte("BEGIN:VCALENDAR\r\nBEGIN:VEVENT\r\nUID:audit\r\nDTSTART:20300101T090000Z\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n")}
		s.write("plzen", event)
		s.writeContact("plzen", eva, "auditor", "Alice Auditor")
		s.writeContact("plzen", eva, "supplier", "Sam Supplier")
		first := s.endDay(two...)

		// On the second day, Eva loses her mail, the event and a contact, edits the other contact, moves, and is renamed.
		s.emptyFolder("plzen", "eva", "Bills")
		event.Data = nil
		s.write("plzen", event)
		s.writeContact("plzen", eva, "auditor", "")
		s.writeContact("plzen", eva, "supplier", "Sam Newname")
		s.must(api.MoveMailbox.Do(Ctx(), hq, apitypes.MoveRequest{User: eva, To: "hq"}))
		w.Until("the mailbox has moved", 5*time.Minute, func() bool { return w.lastMove(t, "plzen").State == apitypes.MoveDone })
		address := ewa
		s.must(errors.Join(api.ChangeUser.Do(Ctx(), hq, apitypes.UserChange{Address: eva, NewAddress: &address}),
			api.DeleteAlias.Do(Ctx(), hq, eva)))
		s.store("hq", "ewa", "Bills", 1000, "receipt")
		second := s.endDay(two...)
		s.damageState("plzen") // the former home's newer point is not needed for the second day

		s.wantRefused(apitypes.RestoreRequest{User: ewa, AsOf: "1990-01-01"}, "Restore points exist for these days: "+first+", "+second+".")
		if got := s.restore(apitypes.RestoreRequest{User: ewa, AsOf: second, Message: "invoice"}); !strings.Contains(got.Error, "No matching") {
			t.Errorf("the second day has the invoice: %+v", got)
		}
		got := s.wantRestored(apitypes.RestoreRequest{Office: "hq", User: eva, AsOf: first, Message: "invoice"}, "plzen", first, 1)
		t.Logf("one message: %d of %d bytes", got.FetchedBytes, got.BackupBytes)
		if got.User != ewa || got.FetchedBytes == 0 || got.FetchedBytes*25 > got.BackupBytes {
			t.Errorf("restoring one message for %s read %d of %d bytes, want at most 4%%", got.User, got.FetchedBytes, got.BackupBytes)
		}
		s.wantRestored(apitypes.RestoreRequest{User: ewa, AsOf: first, Folder: "Bills"}, "plzen", first, 1)
		if got := s.wantRestored(apitypes.RestoreRequest{User: ewa, AsOf: first}, "plzen", first, 0); got.Entries != 3 || got.Existing != 202 {
			t.Errorf("restoring the user: %+v, want 1 event, 2 contacts and 202 existing messages", got)
		}
		s.wantContacts("hq", ewa, "Restored: Alice Auditor", "Restored: Sam Supplier", "default: Sam Newname")
		if n := w.messageCount("hq", "ewa", "Restored/Bills"); n != 2 {
			t.Errorf("Restored/Bills has %d messages", n)
		}

		// The mail of a deleted user goes to a colleague only on request, and never to the address's next owner.
		s.must(api.DeleteUser.Do(Ctx(), hq, ewa))
		s.wantRefused(apitypes.RestoreRequest{User: ewa, AsOf: second}, "has been deleted")
		s.must(w.addUser("hq", "eva", "plzen"))
		w.Until("the address has a new owner", time.Minute, w.Equal)
		s.wantRefused(apitypes.RestoreRequest{User: eva, AsOf: first}, "contains the mailbox of")
		s.wantRestored(apitypes.RestoreRequest{User: ewa, To: plzen, AsOf: second, Folder: "Bills"}, "hq", second, 1)
		if n := w.messageCount("plzen", "plzen", "Restored/Bills"); n != 1 {
			t.Errorf("the colleague has %d messages", n)
		}
	})
}

func TestRestoreIgnoresReplicasAndFollowsAFailover(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		const user = "plzen@" + Domain
		s, hq := newPointStory(t, w), w.Office("hq").API()
		s.store("plzen", "plzen", "Bills", 1000, "invoice")
		s.store("hq", "hq", "Bills", 1000, "order")
		s.must(api.ChangeReplicas.Do(Ctx(), hq, apitypes.ReplicasChange{On: true}))
		w.Until("hq has a replica", 2*time.Minute, func() bool {
			here, err := api.OfficeReplicas.Call(Ctx(), hq)
			return err == nil && len(here.Stored) == 1 && here.Stored[0].IsComplete
		})
		first := s.endDay("plzen", "hq") // the newer backup has only the replica

		s.wantRestored(apitypes.RestoreRequest{Office: "hq"}, "hq", first, 0) // and does not list the user of plzen as skipped
		if got := s.restore(apitypes.RestoreRequest{Office: "hq", User: user}); !strings.Contains(got.Error, "only a replica") {
			t.Errorf("restoring from a replica ended with %+v", got)
		}

		w.Kill("plzen")
		w.Until("plzen has failed over", 3*time.Minute, func() bool {
			return api.FailOver.Do(Ctx(), hq, apitypes.FailoverRequest{Office: "plzen", Promote: true}) == nil
		})
		w.Until("hq serves the mailbox", time.Minute, func() bool { return w.messageCount("hq", "plzen", "Bills") == 1 })
		s.emptyFolder("hq", "plzen", "Bills")
		s.wantRestored(apitypes.RestoreRequest{Office: "hq", User: user, AsOf: first}, "plzen", first, 1)
	})
}

func TestLostOfficeIsRestoredAsOfADay(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		s, plzen := newPointStory(t, w), w.Office("plzen")
		s.store("plzen", "plzen", "Bills", 1000, "invoice")
		s.store("hq", "hq", "Bills", 1000, "order")
		s.writeContact("hq", "hq@"+Domain, "auditor", "Alice Auditor")
		s.writeContact("plzen", "plzen@"+Domain, "supplier", "Sam Supplier")
		first := s.endDay(two...)
		s.emptyFolder("plzen", "plzen", "Bills")
		s.emptyFolder("hq", "hq", "Bills")
		s.writeContact("hq", "hq@"+Domain, "auditor", "")
		s.writeContact("plzen", "plzen@"+Domain, "supplier", "")
		s.endDay(two...)
		s.wantRestored(apitypes.RestoreRequest{Office: "hq", AsOf: first}, "hq", first, 1)
		s.wantContacts("hq", "hq@"+Domain) // only a user's restore brings back a deleted contact
		if n := w.messageCount("hq", "hq", "Bills"); n != 1 {
			t.Errorf("hq has %d messages in the original folder", n)
		}

		disk := simfs.New()
		folder := s.copyBackups(disk)
		plzen.PowerCut(simfs.LoseAll, DropView)
		plzen.waitExited()
		plzen.wipe(disk, election.NewMemStorage())
		s.must(os.RemoveAll(plzen.cfg.DataDir))
		plzen.votesOnDisk = true // the restore writes the election's files
		plzen.Start()
		w.Until("the empty machine has started", time.Minute, func() bool { return plzen.Status().State == "fresh" && plzen.Status().Code != "" })
		func() {
			defer plzen.lock()() // delays the restart
			empty := plzen.process()
			s.must(api.Restore.Do(Ctx(), empty.api, apitypes.RestoreRequest{From: folder, Key: s.backupKey, AsOf: first, AcceptsUnverified: true}))
			w.Until("the node exits to become the office", time.Minute, func() bool { return !s.isRestoring(empty) && !plzen.Up() })
			s.must(plzen.installStaged())
			plzen.start()
		}()
		w.Until("the office has the first day's mail", 5*time.Minute, func() bool { return w.messageCount("plzen", "plzen", "Bills") == 1 })
		s.wantContacts("plzen", "plzen@"+Domain, "default: Sam Supplier")
	})
}

func TestReplacementRestoresTheReplacedMachinesBackup(t *testing.T) {
	runPartlyJoined(t, []string{"hq", "plzen", "praha"}, 3, func(t *testing.T, w *World) {
		const user = "plzen@" + Domain
		type request = apitypes.RestoreRequest
		s, hq, plzen := newPointStory(t, w), w.Office("hq"), w.Office("plzen")
		s.at = "plzen"
		s.store("plzen", "plzen", "Bills", 1000, "alpha", "beta", "gamma", "delta", "epsilon")
		first, oldID := s.endDay("plzen"), hq.sees("plzen").ID
		w.LoseDisk("plzen")
		s.must(w.Replace("plzen", 5*time.Minute))
		w.Until("the user has an empty mailbox", time.Minute, func() bool { return w.Equal() && w.messageCount("plzen", "plzen", "INBOX") == 0 })
		second, newID := s.endDay("plzen"), hq.sees("plzen").ID
		folder := s.copyBackups(plzen.disk())

		s.wantRestored(request{Office: "plzen", User: user, Message: "alpha"}, "plzen", first, 1)
		s.wantRestored(request{User: user, Message: "beta"}, "plzen", first, 1)
		s.wantRestored(request{Office: "plzen", User: user, AsOf: second, Message: "gamma"}, "plzen", first, 1)
		s.wantRestored(request{Office: "plzen", User: user, From: folder, Message: "delta"}, "plzen", first, 1)
		s.wantRestored(request{Office: newID}, "plzen", second, 0)
		s.emptyFolder("plzen", "plzen", "Restored/Bills")

		partial := s.copyBackups(plzen.disk()) // as on a new backup disk
		for _, dir := range []string{oldID, oldID + ".history"} {
			files, err := plzen.disk().ReadDir(filepath.Join(partial, dir))
			s.must(err)
			for _, f := range files {
				if !f.Dir {
					s.must(plzen.disk().Remove(filepath.Join(partial, dir, f.Name)))
				}
			}
		}
		s.wantRefused(request{Office: "plzen", From: partial}, "replaced machine "+oldID)

		s.wantRestored(request{Office: "plzen"}, "plzen", first, 5)
		s.wantRestored(request{Office: "plzen", From: folder}, "plzen", first, 0) // the new machine's backup there is still empty

		s.store("plzen", "plzen", "Orders", 1000, "zeta")
		third := s.endDay("plzen")
		s.emptyFolder("plzen", "plzen", "Orders")
		s.wantRestored(request{Office: "plzen"}, "plzen", third, 1)
		s.wantRestored(request{User: user}, "plzen", third, 0)
		s.wantRestored(request{Office: "plzen", AsOf: second}, "plzen", first, 0)
		s.wantRestored(request{Office: oldID, AsOf: third}, "plzen", first, 0)
		s.wantRestored(request{Office: newID, From: folder}, "plzen", second, 0)

		b, err := api.Backup.Call(Ctx(), hq.API())
		s.must(err)
		if listed := fmt.Sprint(b.LatestStored()); !strings.Contains(listed, oldID) || !strings.Contains(listed, newID) ||
			strings.Count(listed, "revoked or removed") != 1 {
			t.Errorf("the status does not tell the machines apart: %s", listed)
		}
	})
}
