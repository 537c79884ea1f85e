package simtest

import (
	"encoding/binary"
	"fmt"
	"html"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/webapp/activesync/wbxml"
	"posthouse/freebusy/ical"
	"posthouse/simtest/phonetest"
)

// TestPhoneClientBehaviors has a check for each known peculiarity of a client. They share a company, whose start takes most
// of the time.
func TestPhoneClientBehaviors(t *testing.T) {
	runPhones(t, func(s phoneStory) {
		s.deliver(priceList)
		s.deliver("From: jitka@kolb.example\r\nSubject: long\r\n\r\n" + strings.Repeat("Twenty bytes long.\r\n", 12_000) + "The end\r\n")
		for i, check := range []func(*phonetest.Phone){
			s.gmailRestartsTheFolderList, s.gmailNeedsAllThatItAsksFor, s.gmailUploadsHundredsOfDrafts,
			s.androidProbesTheAccount, s.androidNeedsANewKeyForMore, s.androidUsesSemicolonsAndNeedsFileDetails,
			s.iOSFetchesAfterAPreview, s.iOSFailsOnUnrequestedElements, s.iOSPingsUnsyncedFolders, s.iOSAddsExistingEvents,
			s.iOSSendsAnEmptyPicture, s.iOSResendsInvitations, s.phonesGetTheTimeOfDayWrong, s.allDayEventsKeepTheirDate,
			s.draftsComeInTwoForms, s.nineWaitsInSync,
		} {
			check(s.newPhone(fmt.Sprint("P", i), "16.1"))
		}
	})
}

const truncation = "<AirSyncBase:BodyPreference><Type>1</><TruncationSize>%d</></>"

func (s phoneStory) gmailRestartsTheFolderList(p *phonetest.Phone) {
	key := p.Open("Inbox").Key
	p.FolderKey = ""
	s.want(p.Open("Inbox").Key, key)
}

func (s phoneStory) gmailNeedsAllThatItAsksFor(p *phonetest.Phone) {
	p.Options = fmt.Sprintf(truncation, 200_000)
	_, item := p.Find(p.Open("Inbox"), "long")
	s.want(len(item.Text("Body", "Data")), "200000")
	s.want(item, "<Truncated>1")
}

// syncTwice loses the response to a folder's commands, and repeats them.
func (s phoneStory) syncTwice(p *phonetest.Phone, f *phonetest.Folder) {
	s.t.Helper()
	p.IsLost = func() bool { return true }
	s.wantError(p.Sync(f), "lost")
	p.IsLost = nil
	s.must(p.Sync(f))
}

func (s phoneStory) gmailUploadsHundredsOfDrafts(p *phonetest.Phone) {
	drafts := p.Open("Drafts")
	for range 200 {
		p.Add(drafts, "<Subject>bulk</>")
	}
	s.plzen.SlowDisk(10 * time.Millisecond)
	began := time.Now()
	s.syncTwice(p, drafts)
	if took := time.Since(began); took > 20*time.Second {
		s.t.Errorf("two uploads took %v", took)
	}
	s.plzen.SlowDisk(0)
	s.wantMail("plzen", "Drafts", "bulk", 200)
}

func (s phoneStory) androidProbesTheAccount(p *phonetest.Phone) {
	p.ID = "validate"
	s.must(p.Provision())
	s.must(p.SyncFolders())
	s.wantError(p.Sync(p.Folder("Inbox")), "142")
	s.want(s.phones(), "!validate")
	const request = "<Autodiscover><Request><EMailAddress>" + plzenUser + "</EMailAddress><AcceptableResponseSchema>" +
		"http://schemas.microsoft.com/exchange/autodiscover/mobilesync/responseschema/2006</AcceptableResponseSchema></Request></Autodiscover>"
	for _, body := range []string{"", request} {
		_, response := s.hq.requestAs(plzenUser, "POST", "/autodiscover/autodiscover.xml", "text/xml", body)
		s.want(response, plzenUser, "/Microsoft-Server-ActiveSync<")
	}
}

func (s phoneStory) androidNeedsANewKeyForMore(p *phonetest.Phone) {
	s.must(p.SyncFolders())
	p.Folder("Inbox").Window = 1 // the model checks each key
	p.Find(p.Open("Inbox"), "prices")
}

func (s phoneStory) androidUsesSemicolonsAndNeedsFileDetails(p *phonetest.Phone) {
	s.must(p.SendMail("1", `To: "Head; Office" <hq@`+Domain+">; "+plzenUser+";\r\nSubject: both\r\n"+
		"Content-Type: multipart/mixed; boundary=o\r\n\r\n--o\r\n\r\nHello\r\n--o\r\nContent-Type: message/rfc822\r\n\r\n"+priceList+"--o--\r\n"))
	s.wantMail("hq", "INBOX", "both", 1)
	_, item := p.Find(p.Open("Inbox"), "both")
	s.want(item.Text("To"), `"Head; Office" <hq@`+Domain+">, plzen@")
	s.want(item.Find("Attachments"), "prices.eml<", "<EstimatedDataSize>3")
}

const fetch = "<ItemOperations:ItemOperations><Fetch><Store>Mailbox</>%s</></>"

func (s phoneStory) iOSFetchesAfterAPreview(p *phonetest.Phone) {
	p.Options = fmt.Sprintf(truncation, 500)
	id, item := p.Find(p.Open("Inbox"), "long")
	s.want(item, "!The end")
	found := p.Do("<Search:Search><Store><Name>Mailbox</><Query><And><FreeText>twenty</></></></></>")
	for _, reference := range []string{
		"<AirSync:CollectionId>" + p.Folder("Inbox").ID + "</><AirSync:ServerId>" + id + "</>",
		"<Search:LongId>" + found.Text("Response", "Store", "Result", "LongId") + "</>",
	} {
		whole := p.Do(fetch, reference+"<Options><AirSync:MIMESupport>2</><AirSyncBase:BodyPreference><Type>4</></></>")
		s.want(whole, "Subject: long", "The end", "<Truncated>0")
	}
}

func (s phoneStory) iOSFailsOnUnrequestedElements(p *phonetest.Phone) {
	inbox := p.Open("Inbox")
	_, item := p.Find(inbox, "prices")
	file := "<AirSyncBase:FileReference>" + item.Text("Attachments", "Attachment", "FileReference") + "</>"
	s.want(p.Do(fetch, file), "Ym9sdHMgMTI", "!<Range>")
	s.want(p.Do(fetch, file+"<Options><Range>6-99</></>"), "<Range>6-7</><Total>8</><Data>MTI=")
	request, err := wbxml.Encode(phonetest.Parse(s.t, fmt.Sprintf(fetch, file)))
	s.must(err)
	parts, err := p.Post("ItemOperations", request, "MS-ASAcceptMultiPart", "T")
	s.must(err)
	s.want("<"+string(parts[binary.LittleEndian.Uint32(parts[12:]):])+">", "<bolts 12>")
	s.want(p.Do(waitingSync, inbox.Key, inbox.ID), "!Collections")
}

const waitingSync = "<AirSync:Sync><Collections><Collection><SyncKey>%s</><CollectionId>%s</></></><Wait>1</></>"

func (s phoneStory) iOSPingsUnsyncedFolders(p *phonetest.Phone) {
	response, err := p.Ping(60, p.Open("Trash"), p.Folder("Inbox"))
	s.must(err)
	s.want(response, "<Status>1<")
}

func (s phoneStory) iOSAddsExistingEvents(p *phonetest.Phone) {
	calendar := p.Open("Calendar")
	s.hq.books("budget", plzenUser, inDays(1))
	time.Sleep(5 * time.Second)
	p.Add(calendar, eventFields("budget", inDays(1)))
	p.Add(calendar, eventFields("own", inDays(2))+fmt.Sprintf("<Attendees>"+attendee+"</>", "praha@"+Domain, 1))
	id, item := p.Find(p.Open("Calendar"), "budget")
	s.want(item, "<OrganizerEmail>hq@")
	s.want(string(s.plzen.event("own").Data), "ORGANIZER", "mailto:"+plzenUser)
	s.want(p.Do(meetingResponse, 2, calendar.ID, id, "<SendResponse/>"), "<CalendarId>"+id)
	s.w.Until("the organizer has the response", time.Minute, func() bool { return s.hq.answer("budget", plzenUser) == "TENTATIVE" })
}

func (s phoneStory) iOSSendsAnEmptyPicture(p *phonetest.Phone) {
	const photo = "PHOTO;ENCODING=b;TYPE=GIF:R0lGODlhAQABAAAAACw="
	s.put("contacts/kolb", cardText("Kolb", photo))
	id, item := p.Find(p.Open("Contacts"), "Kolb")
	s.want(item, "<Picture>R0lG")
	p.Change(p.Folder("Contacts"), id, "<JobTitle>Buyer</><Picture/>")
	p.Open("Contacts")
	s.want(s.get("contacts/kolb"), photo, "TITLE:Buyer")
}

func schedulingMessage(method, uid, organizer, guest, to string) string {
	event := eventText(uid, "DTSTART:"+ical.UTC(inDays(5))+"\nDURATION:PT1H\nORGANIZER:mailto:"+organizer+"\nATTENDEE"+guest)
	event = strings.Replace(event, "VERSION", "METHOD:"+method+"\nVERSION", 1)
	return "Content-Type: text/calendar; method=" + method + "\r\n" + phoneMessage(to, "Phone: "+uid, strings.ReplaceAll(event, "\n", "\r\n"))
}

func (s phoneStory) iOSResendsInvitations(p *phonetest.Phone) {
	const guest, outsider = "praha@" + Domain, "keep@" + outsideDomain
	p.Version = "14.1"
	calendar := p.Open("Calendar")
	for _, uid := range []string{"synced-first", "mailed-first"} {
		p.Add(calendar, eventFields(uid, inDays(5))+fmt.Sprintf("<Attendees>"+attendee+"</>", guest, 1))
		if uid == "synced-first" {
			p.Open("Calendar")
		}
		for i := range 3 {
			s.must(p.SendMail(fmt.Sprint(uid, i), schedulingMessage("REQUEST", uid, plzenUser, ":mailto:"+guest, guest+", hq@"+Domain)))
		}
		p.Find(p.Open("Calendar"), uid)
		s.wantMail("hq", "INBOX", "Phone: "+uid, 1) // a forward, of which the calendar knows nothing
		s.want(fmt.Sprint(s.praha.invitationCounts(uid)), "1 1")
	}

	// An outside organizer gets one reply, whether the phone responds first or mails first.
	for i, uid := range []string{"responded-first", "replied-first"} {
		invitation := schedulingMessage("REQUEST", uid, outsider, ":mailto:"+plzenUser, plzenUser)
		s.deliver(strings.Replace(invitation, plzenUser, outsider, 1))
		id, item := p.Find(p.Open("Inbox"), "Phone: "+uid)
		s.want(item, "<GlobalObjId>BAAAAIIA4AB0xbcQGoLgCA")
		steps := []func(){
			func() { s.want(p.Do(meetingResponse, 1, p.Folder("Inbox").ID, id, ""), "<Status>1<") },
			func() {
				s.must(p.SendMail(uid, schedulingMessage("REPLY", uid, outsider, ";PARTSTAT=ACCEPTED:mailto:"+plzenUser, outsider)))
			},
		}
		steps[i]()
		steps[1-i]()
		time.Sleep(time.Minute)
		s.want(fmt.Sprint(uid, s.w.timesSent("Phone: "+uid)+s.w.timesSent("Accepted: "+uid)), uid+"1")
	}

	// The calendar's own message lacks what the user has written or attached.
	for _, x := range []struct {
		name, method, part string
		copies             int
	}{
		{"description", "REQUEST", "\r\nThe  agenda", 0},
		{"attachment", "REQUEST", "Content-Type: application/pdf\r\n\r\nfigures", 1},
		{"empty page", "CANCEL", "Content-Type: text/html\r\n\r\n<html><body></body></html>", 0},
		{"reason", "CANCEL", "Content-Type: text/html\r\n\r\n<p>The agenda</p>", 1},
		{"note", "REPLY", "\r\nI will be late.", 1},
	} {
		uid, organizer, attendee, to := "synced-first", plzenUser, ":mailto:"+guest, guest
		if x.method == "REPLY" {
			uid, organizer, attendee, to = "responded-first", outsider, ";PARTSTAT=ACCEPTED:mailto:"+plzenUser, outsider
		}
		_, event, _ := strings.Cut(schedulingMessage(x.method, uid, organizer, attendee+"\nDESCRIPTION:The agenda", to), "\r\n\r\n")
		body := "--b\r\n" + x.part + "\r\n--b\r\nContent-Type: text/calendar; method=" + x.method + "\r\n\r\n" + event + "--b--"
		s.must(p.SendMail(x.name, "Content-Type: multipart/mixed; boundary=b\r\n"+phoneMessage(to, x.name, body)))
		time.Sleep(time.Minute)

		if to == outsider {
			s.want(fmt.Sprint(x.name, s.w.timesSent(x.name)), fmt.Sprint(x.name, x.copies))
		} else {
			s.wantMail("praha", "INBOX", x.name, x.copies)
		}
	}
}

func (s phoneStory) phonesGetTheTimeOfDayWrong(p *phonetest.Phone) {
	p.Version = "14.1"
	s.put("calendar/daily", eventText("daily", "DTSTART;TZID=America/Denver:20300301T190000\nRRULE:FREQ=DAILY"))
	id, _ := p.Find(p.Open("Calendar"), "daily")
	const deleted = "<Exception><Deleted>1</><ExceptionStartTime>%s</></>"
	p.Change(p.Folder("Calendar"), id, fmt.Sprintf("<Exceptions>"+deleted+deleted+"</>", "20300304T000000Z", "20300402T020000Z"))
	p.Open("Calendar")
	s.want(s.get("calendar/daily"), "Denver:20300304T190000", "Denver:20300401T190000")
	for i, birthday := range []string{"04-11T22:00", "04-12T00:00", "04-12T07:00", "04-12T11:59"} {
		name := fmt.Sprint("born", i)
		s.put("contacts/"+name, cardText(name, "NOTE:x"))
		id, _ := p.Find(p.Open("Contacts"), name)
		p.Change(p.Folder("Contacts"), id, "<Birthday>1985-"+birthday+":00.000Z</>")
		p.Open("Contacts")
		s.want(s.get("contacts/"+name), "BDAY:1985-04-12")
	}
}

func (s phoneStory) allDayEventsKeepTheirDate(p *phonetest.Phone) {
	for i, c := range []struct{ zone, version, start, end string }{
		{"Pacific/Auckland", "14.0", "20300109T110000Z", "20300110T110000Z"},
		{"Pacific/Auckland", "16.0", "20300110T000000Z", "20300111T000000Z"},
		{"America/Los_Angeles", "14.1", "20300110T080000Z", "20300111T075900Z"},
		{"America/Los_Angeles", "16.1", "20300110T000000Z", "20300111T000000Z"},
	} {
		s.set(apitypes.SettingsChange{TimeZone: &c.zone})
		p.Version = c.version
		uid := fmt.Sprint("day", i)
		p.Add(p.Open("Calendar"), fmt.Sprintf("<UID>%s</><Subject>%[1]s</><AllDayEvent>1</><StartTime>%s</><EndTime>%s</>", uid, c.start, c.end))
		p.Open("Calendar").Key = ""
		s.want(string(s.plzen.event(uid).Data), "DTSTART;VALUE=DATE:20300110", "DTEND;VALUE=DATE:20300111")
		_, item := p.Find(p.Open("Calendar"), uid)
		s.want(item, "<StartTime>"+c.start)
	}
}

func (s phoneStory) draftsComeInTwoForms(p *phonetest.Phone) {
	const (
		body = "<AirSyncBase:Body><Type>%d</><Data>%s</></>"
		file = "<AirSyncBase:Attachments><Add><ClientId>1</><Method>1</><DisplayName>%s.bin</><Content>%[1]s</></>%s</>"
	)
	drafts := p.Open("Drafts")
	p.Add(drafts, "<Subject>prices</>"+fmt.Sprintf(body, 4, html.EscapeString(priceList)))
	p.Open("Drafts")
	s.want(s.wantMail("plzen", "Drafts", "prices", 1), "bolts 12")

	p.Add(drafts, "<To>hq@"+Domain+"</><Subject>fields</>"+fmt.Sprintf(body, 1, "First")+fmt.Sprintf(file, "old", ""))
	id, _ := p.Find(p.Open("Drafts"), "fields")
	reference := drafts.Last.Text("Responses", "Add", "ApplicationData", "Attachments", "Attachment", "FileReference")
	p.Change(drafts, id, fmt.Sprintf(body, 1, "Second"))
	p.Open("Drafts")
	s.want(p.Do(fetch, "<AirSyncBase:FileReference>"+reference+"</>"), "<Data>b2xk")
	p.Change(drafts, id, fmt.Sprintf(file, "new", "<Delete><FileReference>"+reference+"</></>"))
	s.syncTwice(p, drafts)
	drafts.Queue(wbxml.New("Change", wbxml.Text("ServerId", id), wbxml.New("Email2:Send")))
	s.syncTwice(p, drafts)
	sent := s.wantMail("hq", "INBOX", "fields", 1)
	s.want(sent, "Second", "!old.bin")
	s.want(strings.Count(sent, "bmV3"), "1")
	s.want(p.Open("Drafts").Items, "!fields")

	// Two devices edit one draft.
	other := s.newPhone("other", "16.0")
	id, _ = other.Find(other.Open("Drafts"), "prices")
	for _, editor := range []*phonetest.Phone{p, other} {
		editor.Change(editor.Folder("Drafts"), id, fmt.Sprintf(body, 1, "By "+editor.ID))
		editor.Open("Drafts")
	}
	s.want(s.wantMail("plzen", "Drafts", "prices", 2), "By other", "By "+p.ID)
}

func (s phoneStory) nineWaitsInSync(p *phonetest.Phone) {
	inbox := p.Open("Inbox")
	p.UsesBase64 = true
	began := time.Now()
	if response := p.Do(waitingSync, inbox.Key, inbox.ID); response != nil || time.Since(began) < time.Minute {
		s.t.Errorf("after %v: %s", time.Since(began), response)
	}
	time.AfterFunc(10*time.Second, func() { s.w.mail("hq", "plzen", "pushed", 1) })
	for _, want := range []string{"pushed", "\x0313\x00"} { // an empty request repeats the last one, but only after an empty response
		response, err := p.Post("Sync", nil)
		s.must(err)
		s.want(string(response), want)
	}
	time.Sleep(time.Second)
}
