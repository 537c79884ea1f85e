package simtest

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// After a disaster, mail and archive are complete or the loss was named, no one has gained access, and no room has two
// organizers. Eva's data is always in a backup. The changes that no backup has are those of Rita, who works at the lost office.

// officeGroup starts the address of the automatic group of an office.
const officeGroup = "all-"

// disasterModel extends the model for sequences with disasters.
type disasterModel struct {
	bucket   *apitypes.BucketAccess
	rita     *account
	listed   []string // local parts of the hall and of the offices' groups
	archived []string // subjects of the messages that were accepted since the archive was turned on
	rebuilt  []string // subjects of the messages that a rebuilt index may have lacked

	slots         []time.Time // for which users compete in the hall
	first, second *account    // the organizers of the latest two slots
}

// beforeLoss describes the company just before an office is lost.
type beforeLoss struct {
	at     time.Time
	mail   string   // the subject of Rita's message that no backup has
	access []string // see listAccess
}

// prepareForDisasters turns on the archive and the backups to a bucket, and adds Rita, the hall, and a shared mailbox
// for the users of each office.
func (l *lifecycle) prepareForDisasters() {
	ctx, admin := Ctx(), l.admin()
	d := &disasterModel{bucket: l.startBucket(), rita: l.addUser("rita", "rita", "plzen"), listed: []string{"hall"}}
	l.must(api.ChangeArchive.Do(ctx, admin, apitypes.ArchiveChange{On: true, Days: 366}))
	l.must(api.ChangeBackup.Do(ctx, admin, apitypes.BackupChange{To: bucketURL, Bucket: d.bucket}))
	l.must(api.CreateRoom.Do(ctx, admin, apitypes.RoomChange{Address: l.at("hall"), Home: new("hq")}))
	for _, office := range l.w.Names() {
		group, files := officeGroup+office, &account{role: "files-" + office, local: "files-" + office, isShared: true}
		l.must(api.PutGroup.Do(ctx, admin, apitypes.GroupChange{New: true, NewDynamicScope: &office,
			Group: apitypes.Group{Address: l.at(group)}}))
		l.must(api.CreateSharedMailbox.Do(ctx, admin,
			apitypes.SharedMailboxChange{Address: l.address(files), Home: new("hq"), Add: []string{l.at(group)}}))
		d.listed, l.accounts = append(d.listed, group), append(l.accounts, files)
	}
	l.settle()
	l.disasters = d
	l.sendProbes() // so that a first disaster finds an archive
	l.settle()
}

func (l *lifecycle) sendToRita(office string) (subject string) {
	to, subject := l.address(l.disasters.rita), l.newSubject("rita")
	if code := l.send(office, nil, customerAddress, to, text(customerAddress, to, subject)); code != 250 {
		l.t.Fatalf("%s refuses mail for Rita: %d", office, code)
	}
	l.deliver(l.disasters.rita, nil, subject)
	return subject
}

// withoutRebuiltTwins removes the second copies of messages that were added again after a rebuild of the index. The
// backup keeps their original records too, so a later restore returns both.
func (d *disasterModel) withoutRebuiltTwins(mail []string) (rest []string) {
	for _, line := range mail {
		isRebuilt := slices.ContainsFunc(d.rebuilt, func(subject string) bool { return strings.Contains(line, subject) })
		if !isRebuilt || !slices.Contains(rest, line) && !strings.Contains(line, "Restored/") {
			rest = append(rest, line)
		}
	}
	return rest
}

// listAccess returns "ROLE: FOLDER" for each office's shared mailbox that a user can open.
func (l *lifecycle) listAccess() (all []string) {
	for _, a := range l.accounts {
		if !a.canSignIn() {
			continue
		}
		c := l.imap(a)
		folders, err := c.List("", "Shared/files-%", nil).Collect()
		c.Close()
		l.must(err)
		for _, f := range folders {
			all = append(all, a.role+": "+f.Mailbox)
		}
	}
	return all
}

func (l *lifecycle) shareRitasCalendar(access string) {
	l.must(api.ShareCalendar.Do(Ctx(), l.admin(),
		apitypes.CalendarShare{Owner: l.address(l.disasters.rita), With: l.address(l.dana), Access: access}))
}

// prepareLoss moves Rita, and sometimes the hall, to an office, and creates the share and the booking that end after the backup.
func (l *lifecycle) prepareLoss(o *Office) {
	d := l.disasters
	rooms, err := api.Rooms.Call(Ctx(), l.admin())
	l.must(err)
	hall := rooms[slices.IndexFunc(rooms, func(r apitypes.Room) bool { return r.Address == l.at("hall") })]
	if to := pickOne(l, []string{o.Name, "hq"}); hall.Home != to {
		l.move(hall.Address, hall.Home, to)
	}
	if d.rita.home != o.Name {
		l.move(l.address(d.rita), d.rita.home, o.Name)
	}
	l.settle()
	if d.first, d.second = d.rita, l.olga; l.random.IntN(2) == 0 {
		d.first, d.second = d.second, d.first
	}
	for range 2 {
		d.slots = append(d.slots, l.start["dentist"].Add(time.Duration(len(d.slots))*time.Hour))
	}
	l.shareRitasCalendar(apitypes.AccessRead)
	l.bookHall(d.first, len(d.slots)-2)
	l.settle()
	l.checkOutside() // Eva forwards the reports of the moves, and may be offboarded before the next check
}

// workAfterBackup makes the changes that no backup has: one booking is passed on, another is made, Rita ends her share,
// and she receives a message.
func (l *lifecycle) workAfterBackup() beforeLoss {
	d := l.disasters
	passed := len(d.slots) - 2
	l.succeed(d.first, http.MethodDelete, l.events(d.first, d.first)[slotUID(d.first, passed)].Path, "", "")
	l.settle()
	l.bookHall(d.second, passed)
	l.bookHall(d.first, passed+1)
	l.shareRitasCalendar(apitypes.AccessNone)
	x := beforeLoss{at: time.Now(), mail: l.sendToRita(d.rita.home)}
	l.settle()
	if x.access = l.listAccess(); len(x.access) == 0 {
		l.t.Fatal("no one can open the shared mailbox of an office")
	}
	return x
}

// checkLoss accepts the loss of what workAfterBackup has done only where it was named, and updates the model. A third
// user then requests the same times in the hall.
func (l *lifecycle) checkLoss(x beforeLoss, isMailNamed, isArchiveNamed bool) {
	d := l.disasters
	l.settle()
	isLate := func(subject string) bool { return subject == x.mail }
	if mail, _ := l.listMail(d.rita); isMailNamed && !slices.Contains(mail, "INBOX: "+x.mail) {
		l.note("Rita's last message is lost")
		d.rita.mail["INBOX"] = slices.DeleteFunc(d.rita.mail["INBOX"], isLate)
	}
	if isArchiveNamed {
		d.archived = slices.DeleteFunc(d.archived, isLate)
	}
	if l.events(l.dana, d.rita) != nil {
		l.note("Rita's share is back")
		list, err := api.RestoreReports.Call(Ctx(), l.admin())
		l.must(err)
		isShare := func(r apitypes.Reference) bool { return l.owner(r.Holder) == d.rita && l.owner(r.Target) == l.dana }
		if !slices.ContainsFunc(list.Reports, func(r apitypes.RestoreReport) bool { return slices.ContainsFunc(r.Review, isShare) }) {
			l.t.Errorf("Dana can read Rita's calendar again, and no report names the share: %+v", list)
		}
	}
	l.shareRitasCalendar(apitypes.AccessNone)
	l.compare("the access to the offices' shared mailboxes", l.listAccess(), x.access)
	for slot := len(d.slots) - 2; slot < len(d.slots); slot++ {
		l.bookHall(l.owner(l.at("admin")), slot)
	}
	for _, o := range l.w.members() {
		l.must(api.AcknowledgeAlerts.Do(Ctx(), o.API(), apitypes.AlertAcknowledgment{}))
	}
	l.replicateIfOn()
}

func slotUID(user *account, slot int) string { return fmt.Sprint("slot-", slot, "-", user.role) }

func (l *lifecycle) bookHall(user *account, slot int) {
	uid := slotUID(user, slot)
	l.putEvent(user, l.calendarPath(user, user)+uid+".ics", fmt.Sprintf("BEGIN:VCALENDAR\nVERSION:2.0\nPRODID:test\nBEGIN:VEVENT\n"+
		"UID:%s\nSUMMARY:%[1]s\nSEQUENCE:0\nDTSTART:%s\nDURATION:PT30M\nORGANIZER:mailto:%s\nATTENDEE;PARTSTAT=ACCEPTED:mailto:%[3]s\n"+
		"ATTENDEE;PARTSTAT=NEEDS-ACTION;RSVP=TRUE:mailto:%s\nEND:VEVENT\nEND:VCALENDAR\n",
		uid, icalTime(l.disasters.slots[slot]), l.address(user), l.at("hall")))
}

// checkHall checks that the hall has responded to every request, and is booked exactly when one organizer sees an acceptance.
func (l *lifecycle) checkHall() {
	d := l.disasters
	if len(d.slots) == 0 {
		return
	}
	var accepted, unanswered, busy []string
	l.w.within(5*time.Minute, func() bool { // rooms and calendars compare their bookings in the background
		accepted, unanswered, busy = nil, nil, nil
		for _, user := range []*account{d.rita, l.olga, l.owner(l.at("admin"))} {
			events := l.events(user, user)
			for slot, start := range d.slots {
				if e, ok := events[slotUID(user, slot)]; ok {
					switch l.find(`\nATTENDEE.*PARTSTAT=([A-Z-]+).*:mailto:hall@`, e.Data) {
					case "ACCEPTED":
						accepted = append(accepted, icalTime(start))
					case "NEEDS-ACTION":
						unanswered = append(unanswered, slotUID(user, slot))
					}
				}
			}
		}
		published, err := api.FreeBusy.Call(Ctx(), l.admin(),
			apitypes.FreeBusyRequest{Address: l.at("hall"), From: d.slots[0], To: d.slots[0].AddDate(0, 0, 1)})
		for _, period := range published.Busy {
			busy = append(busy, icalTime(period.Start))
		}
		if slices.Sort(accepted); err == nil && len(unanswered) == 0 && slices.Equal(accepted, busy) {
			return true
		}
		time.Sleep(5 * time.Second)
		return false
	})
	l.compare("the requests without a response from the hall", unanswered, nil)
	l.compare("the acceptances that organizers see, compared with the hall's bookings", accepted, busy)
	if len(busy) == 0 {
		l.t.Error("the hall has no bookings")
	}
}

// checkArchive checks that all archives and copies are intact, and that a search finds each accepted message once.
func (l *lifecycle) checkArchive() {
	found, err := api.SearchArchive.Call(Ctx(), l.admin(), apitypes.ArchiveSearch{Text: testSubject})
	if l.must(err); len(found.Unreachable) > 0 || found.NextPage != "" {
		l.t.Errorf("the archive search is incomplete: %q, %q", found.Unreachable, found.NextPage)
	}
	var subjects []string
	seen, isRead := map[string]bool{}, map[string]bool{}
	for _, m := range found.Messages {
		if seen[m.ID] {
			l.t.Errorf("the archive search repeats %+v", m)
		}
		if seen[m.ID] = true; slices.Contains(l.disasters.archived, m.Subject) && !slices.Contains(subjects, m.Subject) {
			subjects = append(subjects, m.Subject) // forwarded copies have the same subject
		}
		if source := m.Office + m.Copy; !isRead[source] {
			isRead[source] = true
			if content, err := api.ShowArchived.Call(Ctx(), l.admin(), m.Ref()); err != nil || !strings.Contains(string(content.Text), testSubject) {
				l.t.Errorf("the archived message %+v is unreadable: %v", m, err)
			}
		}
	}
	l.compare("the archived mail", subjects, l.disasters.archived)
	check, err := api.VerifyArchive.Call(Ctx(), l.admin())
	l.must(err)
	for _, a := range check.Archives {
		l.compare("the problems of the archive of "+a.Office+" at "+a.StoredAt, a.Problems, nil)
	}
}
