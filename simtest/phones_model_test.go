package simtest

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/emersion/go-imap/v2"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/freebusy/ical"
	"posthouse/simtest/phonetest"
)

// phoneModel makes random changes on a phone and with other clients, while a fifth of the phone's responses are lost.
type phoneModel struct {
	phoneStory
	random *rand.Rand
	phone  *phonetest.Phone
	serial int
	unsent []string // subjects
	// maxCopies has, for each subject, 1 plus the number of failovers, reverts and restores that its retries have crossed.
	maxCopies map[string]int
}

func TestPhoneEndsEqualToIMAPAndDAV(t *testing.T) {
	for seed, version := range []string{"14.0", "16.1"} {
		t.Run(version, func(t *testing.T) {
			runPhones(t, func(s phoneStory) { runPhoneModel(s, uint64(seed), version) })
		})
	}
}

func runPhoneModel(s phoneStory, seed uint64, version string) {
	m := &phoneModel{phoneStory: s, random: rand.New(rand.NewPCG(seed, 80)), phone: s.newPhone("M", version), maxCopies: map[string]int{}}
	backups := newHallStory(s.t, s.w, "hq")
	s.must(m.phone.SyncAll())
	m.phone.IsLost = func() bool { return m.random.IntN(5) == 0 }
	for _, office := range []string{"praha", "plzen"} {
		m.work()
		s.must(api.MoveMailbox.Do(Ctx(), s.hq.API(), apitypes.MoveRequest{User: plzenUser, To: office}))
		s.w.Until("the mailbox has moved", 5*time.Minute, func() bool {
			m.exchange()
			return s.w.homeOf(s.t, "plzen") == office
		})
		m.compare("a move")
	}
	if m.phone.Reloads > 0 {
		s.t.Errorf("lost responses and moves caused %d reloads", m.phone.Reloads)
	}

	files := backups.backUp()
	m.across("a restore", func() { backups.restoreMachine(s.plzen, files) })

	s.must(s.w.Image("plzen"))
	m.compare("a restart")
	m.across("a revert", func() { s.must(s.w.Restore("plzen")) })

	loss := newHomeLoss(s.t, s.w, "plzen", "hq")
	loss.replicate(s.plzen)
	m.across("a failover", func() {
		s.plzen.Kill()
		loss.failOver()
	})
	m.work()
	s.plzen.Start()
	loss.waitForHandover()
	m.compare("the former home's return")

	received := bySubject(s.t, s.w, "hq", "hq", "INBOX")
	for subject, limit := range m.maxCopies {
		if copies := len(received[subject]); copies < 1 || copies > limit {
			s.t.Errorf("%s arrived %d times, want 1 to %d", subject, copies, limit)
		}
	}
	s.t.Logf("%d changes, %d messages sent, %d reloads", m.serial, len(m.maxCopies), m.phone.Reloads)
}

func (m *phoneModel) across(name string, lose func()) {
	m.work()
	for _, subject := range m.unsent {
		m.maxCopies[subject]++
	}
	lose()
	m.compare(name)
}

// work makes changes, and ends with a sent message whose response is lost.
func (m *phoneModel) work() {
	for range 40 {
		m.serial++
		name := fmt.Sprint("item", m.serial)
		if m.random.IntN(2) == 0 {
			m.changeOnPhone(name)
		} else {
			m.changeElsewhere(name)
		}
		if m.random.IntN(3) == 0 {
			m.exchange()
		}
	}
	subject := fmt.Sprint("last", m.serial)
	m.write(subject)
	_ = m.phone.SendMail(subject, phoneMessage("hq@"+Domain, subject, "Hello")) // it is repeated in any case
	time.Sleep(time.Second)
}

func (m *phoneModel) write(subject string) {
	m.unsent = append(m.unsent, subject)
	m.maxCopies[subject] = 1
}

// exchange tries once to send and to synchronize everything, and reports whether all of that succeeded.
func (m *phoneModel) exchange() bool {
	m.unsent = slices.DeleteFunc(m.unsent, func(subject string) bool {
		return m.phone.SendMail(subject, phoneMessage("hq@"+Domain, subject, "Hello")) == nil
	})
	err := m.phone.SyncFolders()
	for _, id := range slices.Sorted(maps.Keys(m.phone.Folders)) {
		m.phone.Folders[id].Window = 4
		err = errors.Join(err, m.phone.Sync(m.phone.Folders[id]))
	}
	if errors.Is(err, phonetest.HTTPError(http.StatusUnauthorized)) || len(m.phone.Folders) == 0 {
		m.t.Fatalf("the phone has lost its account: %v", err)
	}
	return err == nil && len(m.unsent) == 0
}

func (m *phoneModel) changeOnPhone(name string) {
	p := m.phone
	f := p.Folder([]string{"Inbox", "Calendar", "Contacts"}[m.random.IntN(3)])
	ids := slices.Sorted(maps.Keys(f.Items))
	action := m.random.IntN(6)
	if action < 2 || len(ids) == 0 || f.Key == "" {
		switch f.Name {
		case "Inbox":
			m.write(name)
		case "Calendar":
			p.Add(f, eventFields(name, inDays(1)))
		default:
			p.Add(f, "<LastName>"+name+"</>")
		}
		return
	}
	id := ids[m.random.IntN(len(ids))]
	switch {
	case action == 2:
		f.Delete(id)
	case f.Name == "Inbox" && action == 3: // the next Sync shows whether it worked
		_, _ = p.Try("<Move:MoveItems><Move><SrcMsgId>%s</><SrcFldId>%s</><DstFldId>%s</></></>", id, f.ID, p.Folder("Trash").ID)
	case f.Name == "Inbox":
		p.Change(f, id, fmt.Sprintf("<Read>%d</>", action%2))
	default:
		p.Change(f, id, "<AirSyncBase:Body><Type>1</><Data>"+name+"</></>")
	}
}

func (m *phoneModel) changeElsewhere(name string) {
	slot := fmt.Sprint("slot", m.random.IntN(4))
	switch m.random.IntN(7) {
	case 0:
		m.put("calendar/"+slot, eventText(slot, "DTSTART:"+ical.UTC(inDays(2))+"\nDESCRIPTION:"+name))
	case 1:
		m.put("contacts/"+slot, cardText(slot, "NOTE:"+name))
	case 2:
		m.dav("DELETE", []string{"calendar/", "contacts/"}[m.random.IntN(2)]+slot, "")
	case 3, 4:
		m.w.mail("hq", "plzen", name, 2)
	default:
		m.changeByIMAP(slot)
	}
}

func (m *phoneModel) changeByIMAP(folder string) {
	c, err := m.w.LogInAs("hq", "plzen", testPassword)
	m.must(err)
	defer c.Close()
	box, err := c.Select("INBOX", nil).Wait()
	m.must(err)
	if box.NumMessages == 0 {
		return
	}
	one := imap.SeqSetNum(1 + m.random.Uint32N(box.NumMessages))
	switch {
	case m.random.IntN(2) == 0:
		err = c.Store(one, &imap.StoreFlags{Op: imap.StoreFlagsAdd, Flags: []imap.Flag{imap.FlagSeen}}, nil).Close()
	case c.Create(folder, nil).Wait() == nil:
		_, err = c.Move(one, folder).Wait()
	case c.Rename(folder, "Archive/"+folder, nil).Wait() != nil:
		err = c.Delete(folder).Wait()
	}
	m.must(err)
}

// compare lets the phone catch up, and compares it with what other clients see.
func (m *phoneModel) compare(after string) {
	m.t.Helper()
	isLost := m.phone.IsLost
	m.phone.IsLost = nil
	for range 2 {
		time.Sleep(time.Minute)
		m.w.Until("the phone is current after "+after, 5*time.Minute, m.exchange)
	}
	m.phone.IsLost = isLost
	var got []string
	for _, f := range m.phone.Folders {
		path := strings.Replace(m.phone.Path(f), "Inbox", "INBOX", 1)
		got = append(got, path)
		titles := map[string]bool{}
		for _, item := range f.Items {
			title := item.Text("Subject") + item.Text("LastName")
			got = append(got, path+" "+title+" "+cmp.Or(item.Text("Read"), item.Text("Body", "Data")))
			if titles[title] && !item.Has("Read") {
				m.t.Errorf("after %s, %s has %s twice", after, path, title)
			}
			titles[title] = true
		}
	}
	want := slices.Concat(m.listByIMAP(), m.listByDAV())
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		m.t.Fatalf("after %s, the phone has\n%q\nwant\n%q", after, got, want)
	}
}

func (m *phoneModel) listByIMAP() (all []string) {
	c, err := m.w.LogInAs("hq", "plzen", testPassword)
	m.must(err)
	defer c.Close()
	folders, err := c.List("", "*", nil).Collect()
	m.must(err)
	for _, f := range folders {
		if slices.Contains(f.Attrs, imap.MailboxAttrNoSelect) {
			continue
		}
		all = append(all, f.Mailbox)
		_, err := c.Select(f.Mailbox, nil).Wait()
		m.must(err)
		messages, err := c.Fetch(imap.UIDSet{{Start: 1}}, &imap.FetchOptions{Envelope: true, Flags: true}).Collect()
		m.must(err)
		for _, message := range messages {
			isRead := map[bool]string{false: "0", true: "1"}[slices.Contains(message.Flags, imap.FlagSeen)]
			all = append(all, f.Mailbox+" "+message.Envelope.Subject+" "+isRead)
		}
	}
	return all
}

func (m *phoneModel) listByDAV() (all []string) {
	const report = `<sync-collection xmlns="DAV:"><sync-token/><sync-level>1</sync-level><prop><getetag/></prop></sync-collection>`
	for _, folder := range []string{"Calendar", "Contacts"} {
		all = append(all, folder)
		_, list := m.dav("REPORT", strings.ToLower(folder)+"/", report)
		for _, path := range regexp.MustCompile(`/(\w+/[^/<]+)</\w*:?href>`).FindAllStringSubmatch(list, -1) {
			fields := map[string]string{}
			for line := range strings.Lines(m.get(path[1])) {
				name, value, _ := strings.Cut(strings.TrimSpace(line), ":")
				fields[name] = value
			}
			all = append(all, folder+" "+fields["SUMMARY"]+fields["FN"]+" "+fields["DESCRIPTION"]+fields["NOTE"])
		}
	}
	return all
}
