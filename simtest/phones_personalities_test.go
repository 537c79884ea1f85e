package simtest

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/webapp/activesync/wbxml"
	"posthouse/freebusy"
	"posthouse/freebusy/ical"
	"posthouse/simtest/phonetest"
)

// TestPhonePersonalitiesNotifyOnlyAffectedGuests runs a few cases of the properties in package items with real guests.
func TestPhonePersonalitiesNotifyOnlyAffectedGuests(t *testing.T) {
	runPhones(t, func(s phoneStory) {
		zone, _ := freebusy.Zone("Europe/Prague")
		for i, who := range []phonetest.Personality{phonetest.Android{Zone: zone}, phonetest.IOS{Zone: zone}} {
			p := s.newPhone(fmt.Sprint("Personality", i), who.Version())
			s.editSeriesAs(who, p)
			s.editContactAs(who, p)
		}
	})
}

// loseResponses makes a phone miss its next two responses.
func loseResponses(p *phonetest.Phone) {
	responses := 0
	p.IsLost = func() bool {
		responses++
		return responses <= 2
	}
}

// sentOutsideAbout counts the messages to outsiders whose subject contains a text.
func (s phoneStory) sentOutsideAbout(text string) (count int) {
	s.w.Outside.mu.Lock()
	defer s.w.Outside.mu.Unlock()
	for d, acceptances := range s.w.Outside.got {
		if strings.Contains(d.subject, text) {
			count += len(acceptances)
		}
	}
	return count
}

// editSeriesAs edits a series with an optional guest in praha and an outsider. Its second date also has the user of hq.
func (s phoneStory) editSeriesAs(who phonetest.Personality, p *phonetest.Phone) {
	const colleague, outsider = "praha@" + Domain, "keep@" + outsideDomain
	const guests = "\nDURATION:PT1H\nORGANIZER:mailto:" + plzenUser + "\nATTENDEE;ROLE=OPT-PARTICIPANT:mailto:" + colleague +
		"\nATTENDEE:mailto:" + outsider
	uid := p.ID
	first := inDays(5)
	rule := "RRULE:FREQ=DAILY;UNTIL=" + ical.UTC(first.AddDate(0, 0, 3))
	override := fmt.Sprintf("\nEND:VEVENT\nBEGIN:VEVENT\nUID:%s\nSUMMARY:%[1]s\nRECURRENCE-ID:%s\nDTSTART:%[2]s\nATTENDEE:mailto:hq@%s",
		uid, ical.UTC(first.AddDate(0, 0, 1)), Domain)
	s.put("calendar/"+uid, eventText(uid, rule+"\nDTSTART:"+ical.UTC(first)+guests+override+guests))
	time.Sleep(time.Minute)
	id, _ := p.Find(p.Open("Calendar"), uid)

	for _, step := range []struct {
		date          time.Time
		field         *wbxml.Node
		stored, mails string // mails counts all so far in praha, outside and in hq
	}{
		{time.Time{}, wbxml.Text("Subject", "New: "+uid), "SUMMARY:New", "1 1 1"},
		{time.Time{}, wbxml.Int("Reminder", 25), "-PT25M", "1 1 1"},
		{first.AddDate(0, 0, 2), wbxml.Text("Location", "Roof"), "LOCATION:Roof", "2 2 1"},
		{first.AddDate(0, 0, 3), wbxml.Bool("Deleted", true), "EXDATE", "3 3 1"},
	} {
		calendar := p.Open("Calendar")
		held := who.HoldEvent(calendar.Items[id])
		target := held
		if !step.date.IsZero() {
			target = phonetest.Exception(held, step.date)
		}
		phonetest.Merge(target, wbxml.New("Edit", step.field))
		loseResponses(p)
		s.must(p.Upload(calendar, id, who.ReturnEvent(held, target)))

		if android, ok := who.(phonetest.Android); ok && step.date.IsZero() { // it mails the guests after any edit
			loseResponses(p)
			s.must(android.SendMail(p, schedulingMessage("REQUEST", uid, plzenUser, ":mailto:"+colleague, colleague+", "+outsider)))
		}
		time.Sleep(time.Minute)

		_, inPraha := s.praha.invitationCounts(uid)
		_, inHQ := s.hq.invitationCounts(uid)
		s.want(fmt.Sprintln(uid, inPraha, s.sentOutsideAbout(uid), inHQ), step.mails)
		s.want(s.get("calendar/"+uid), step.stored, rule, "mailto:hq@", "!REQ-PARTICIPANT", "!ATTACH")
	}
	s.want(string(s.hq.event(uid).Data), "!CANCELLED")
}

func (s phoneStory) editContactAs(who phonetest.Personality, p *phonetest.Phone) {
	const deleted = "EMAIL;TYPE=WORK:a@k.test\n"
	const kept = "EMAIL;TYPE=HOME:b@k.test\nEMAIL:c@k.test\nEMAIL:d@k.test\n" +
		"TEL;TYPE=WORK,PREF:1\nTEL;TYPE=WORK:2\nTITLE:Buyer\nBDAY:1985-04-12"
	s.put("contacts/"+p.ID, cardText(p.ID, deleted+kept))
	p.Declare(p.Folder("Contacts"), who)
	id, item := p.Find(p.Open("Contacts"), p.ID)

	held := who.HoldContact(item)
	held.Find("Email1Address").Value = ""
	loseResponses(p)
	s.must(p.Upload(p.Folder("Contacts"), id, who.ReturnContact(held)))
	s.want(strings.ReplaceAll(s.get("contacts/"+p.ID), "\r", ""), cardText(p.ID, kept))
}
