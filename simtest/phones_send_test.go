package simtest

import (
	"fmt"
	"html"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/webapp/activesync/items"
	"posthouse/appliance/webapp/activesync/wbxml"
	"posthouse/freebusy/ical"
	"posthouse/simtest/phonetest"
)

// TestPhoneSendsWhatWasAsked has the checks of sending and searching that need the calendar store, the webmail or a restart.
func TestPhoneSendsWhatWasAsked(t *testing.T) {
	runPhones(t, func(s phoneStory) {
		for i, check := range []func(*phonetest.Phone){
			s.findUnderstandsKQL, s.recipientsAreResolved, s.schedulingNotesArriveOnce, s.responsesCanBeQuiet, s.meetingsAreForwarded,
			s.retriesSurviveARestart,
		} {
			check(s.newPhone(fmt.Sprint("S", i), "16.1"))
		}
	})
}

const outsideOrganizer = "keep@" + outsideDomain

// inviteFromOutside returns the ServerId of a new invitation in the inbox.
func (s phoneStory) inviteFromOutside(p *phonetest.Phone, uid string) string {
	invitation := schedulingMessage("REQUEST", uid, outsideOrganizer, ":mailto:"+plzenUser, plzenUser)
	s.deliver(strings.Replace(invitation, plzenUser, outsideOrganizer, 1))
	id, _ := p.Find(p.Open("Inbox"), "Phone: "+uid)
	return id
}

func (s phoneStory) wantSentOutside(subject string, count int) {
	s.t.Helper()
	time.Sleep(time.Minute)
	if got := s.w.timesSent(subject); got != count {
		s.t.Errorf("%q was sent %d times, want %d", subject, got, count)
	}
}

// withNote adds a text and a Message-ID to the result of schedulingMessage.
func withNote(message, note string) string {
	contentType, rest, _ := strings.Cut(message, "\r\n")
	header, event, _ := strings.Cut(rest, "\r\n\r\n")
	return header + "\r\nMessage-ID: <note@phone>\r\nContent-Type: multipart/alternative; boundary=b\r\n\r\n" +
		"--b\r\n\r\n" + note + "\r\n--b\r\n" + contentType + "\r\n\r\n" + event + "--b--\r\n"
}

func (s phoneStory) schedulingNotesArriveOnce(p *phonetest.Phone) {
	const guest = "praha@" + Domain
	p.Version = "14.1"
	id := s.inviteFromOutside(p, "ill")
	s.want(p.Do(meetingResponse, 3, p.Folder("Inbox").ID, id, ""), "<Status>1<")

	reply := schedulingMessage("REPLY", "ill", outsideOrganizer, ";PARTSTAT=DECLINED:mailto:"+plzenUser, outsideOrganizer)
	invitation := schedulingMessage("REQUEST", "notes", plzenUser, ":mailto:"+guest, guest)
	for i, note := range []string{"I am ill.", "I am ill.", "On Friday?"} {
		s.must(p.SendMail(fmt.Sprint("reply", i), withNote(reply, note)))
		s.must(p.SendMail(fmt.Sprint("invitation", i), withNote(invitation, note)))
	}
	s.wantSentOutside("Phone: ill", 2)
	s.want(s.wantMail("praha", "INBOX", "Phone: notes", 2), "I am ill.", "On Friday?")
	s.wantError(p.SendMail("typo", strings.Replace(invitation, "To: ", "To: hq@, ", 1)), "status 120")
}

func (s phoneStory) responsesCanBeQuiet(p *phonetest.Phone) {
	id := s.inviteFromOutside(p, "quiet")
	inbox := p.Folder("Inbox").ID
	accepted := p.Do(meetingResponse, 1, inbox, id, "")
	s.want(p.Open("Calendar").Items[accepted.Text("Result", "CalendarId")], "<ResponseType>3")
	s.want(p.Do(meetingResponse, 3, inbox, id, ""), "<Status>1<")
	s.want(s.plzen.answer("quiet", plzenUser), "DECLINED")
	s.wantSentOutside("Accepted: quiet", 0)
	s.wantSentOutside("Declined: quiet", 0)

	s.must(p.SendMail("own", schedulingMessage("REPLY", "quiet", outsideOrganizer, ";PARTSTAT=DECLINED:mailto:"+plzenUser, outsideOrganizer)))
	s.wantSentOutside("Phone: quiet", 1)
	s.want(p.Do(meetingResponse, 1, inbox, id, fmt.Sprintf(responseNote, strings.Repeat("x", 100_001))), "<Status>2<")
	s.want(p.Do(meetingResponse, 1, inbox, id, "<SendResponse/>"), "<Status>1<")
	s.wantSentOutside("Accepted: quiet", 1)
}

const responseNote = "<SendResponse><AirSyncBase:Body><Type>1</><Data>%s</></></>"

func (s phoneStory) meetingsAreForwarded(p *phonetest.Phone) {
	const (
		forward    = "<ComposeMail:SmartForward><ClientId>%s</><Source><FolderId>%s</><ItemId>%s</>%s</>%s</>"
		forwardees = "<AirSyncBase:Body><Type>1</><Data>Join us.</></><Forwardees><Forwardee><Name>P</><Email>praha@" + Domain + "</></></>"
	)
	s.put("calendar/board", eventText("board", "DTSTART:"+ical.UTC(inDays(2))+"\nDURATION:PT1H\nRRULE:FREQ=DAILY;COUNT=3\n"+
		"ORGANIZER:mailto:"+plzenUser+"\nATTENDEE:mailto:hq@"+Domain))
	calendar := p.Open("Calendar")
	id, _ := p.Find(calendar, "board")
	instance := func(day int) string { return "<InstanceId>" + items.FormatTime(inDays(day)) + "</>" }
	for range 2 {
		s.want(p.Do(forward, "1", calendar.ID, id, "", forwardees), "!Status")
	}
	s.want(p.Do(forward, "2", calendar.ID, id, instance(9), forwardees), "<Status>104<")
	message := s.inviteFromOutside(p, "fair")
	s.want(p.Do(forward, "3", p.Folder("Inbox").ID, message, "", forwardees), "!Status")

	p.Version = "14.1"
	mime := "<Mime>" + phoneMessage("praha@"+Domain, "one date", "Only then.") + "</>"
	s.want(p.Do(forward, "4", calendar.ID, id, instance(3), mime), "!Status")
	s.want(s.wantMail("praha", "INBOX", "Fwd: board", 1), "Join us.", "method=REQUEST")
	s.wantMail("plzen", "Sent", "Fwd: board", 1)
	s.wantMail("hq", "INBOX", "Invitation: board", 1)

	recipient := s.hq.newPhone("praha@"+Domain, "R", "16.1")
	inbox := recipient.Open("Inbox")
	for subject, want := range map[string]string{
		"Fwd: board": "<Occurrences>3", "one date": "<RecurrenceId>" + items.FormatTime(inDays(3)), "Fwd: Phone: fair": "<UID>fair",
	} {
		_, item := recipient.Find(inbox, subject)
		s.want(item.Find("MeetingRequest"), want)
	}
	message, _ = recipient.Find(inbox, "Fwd: board")
	s.want(recipient.Do(meetingResponse, 1, inbox.ID, message, "<SendResponse/>"), "<Status>1<")
	recipient.Find(recipient.Open("Calendar"), "board")
}

func (s phoneStory) retriesSurviveARestart(p *phonetest.Phone) {
	id := s.inviteFromOutside(p, "late")
	send := func(clientID string) {
		s.must(p.SendMail(clientID, "Message-ID: <once@phone>\r\n"+phoneMessage("hq@"+Domain, "once", "Hello")))
		s.want(p.Do(meetingResponse, 1, p.Folder("Inbox").ID, id, fmt.Sprintf(responseNote, "I will be late.")), "<Status>1<")
		s.wantSentOutside("Accepted: late", 1)
		s.wantMail("hq", "INBOX", "once", 1)
	}
	s.change(api.ChangeUser.Do(Ctx(), s.hq.API(), apitypes.UserChange{Address: plzenUser, Name: new("Eva Hill")}))
	send("1")
	s.want(s.w.header(s.t, "hq", "once"), `From: "Eva Hill" <`+plzenUser+">")

	s.plzen.enableWeb() // which restarts the office
	s.w.Until("the mesh is whole", time.Minute, s.w.isHealthy)
	send("2")
}

func (s phoneStory) findUnderstandsKQL(p *phonetest.Phone) {
	s.deliver("From: Pine <a@kolb.example>\r\nSubject: invoice\r\nMessage-ID: <root@kolb.example>\r\n\r\nNuts\r\n")
	s.deliver("From: Pine <a@kolb.example>\r\nSubject: lunch\r\n\r\nSoup\r\n")
	s.deliver("From: Oak <b@kolb.example>\r\nSubject: reminder\r\nReferences: <root@kolb.example>\r\n" +
		"Content-Type: multipart/mixed; boundary=b\r\n\r\n--b\r\n\r\nThe invoice\r\n--b\r\nContent-Type: application/pdf; name=due.pdf\r\n\r\n" +
		strings.Repeat("0123456789\r\n", 500) + "--b--\r\n")
	const find = "<Find:Find><SearchId>1</><ExecuteSearch><MailBoxSearchCriterion><Query>" +
		"<AirSync:CollectionId>%s</><FreeText>%s</></></></></>"
	inbox := p.Open("Inbox")
	past := inDays(-2).Format(time.DateOnly)
	future := inDays(2).Format(time.RFC3339)

	for _, c := range [][2]string{
		{`from:"Pine" AND (subject:"invoice" OR "invoice")`, "invoice"},
		{`from:Pine AND soup OR from=Oak`, "lunch reminder"},
		{`from:Pine NOT (nuts OR bolts)`, "lunch"},
		{`"invo*" -from:Oak`, "invoice"},
		{`ANY(soup nuts) NONE(lunch dinner)`, "invoice"},
		{`subject:(lunch OR invoice) subject<>lunch`, "invoice"},
		{`nuts NEAR(n=4) invoice`, "invoice"},
		{`invoice hasattachment:false isread:false`, "invoice"},
		{`participants:oak attachmentnames:due size>=5000`, "reminder"},
		{`soup received:` + past + ".." + future, "lunch"},
		{`soup received>` + future, ""},
		{`soup is:flagged`, ""},
		{`soup in:sent`, ""},
		{`(soup AND`, "lunch"},
	} {
		response := p.Do(find, inbox.ID, html.EscapeString(c[0])).Find("Response")
		var subjects []string
		for _, n := range response.All("Result") {
			subjects = append(subjects, n.Text("Properties", "Subject"))
		}
		slices.Sort(subjects)
		if strings.Join(subjects, " ") != c[1] || response.Text("Status") != "1" {
			s.t.Errorf("%s finds %q with status %s, want %q", c[0], subjects, response.Text("Status"), c[1])
		}
	}
	s.want(p.Do(find, "gone", "soup"), "<Status>3<")

	const search = "<Search:Search><Store><Name>Mailbox</><Query><And><ConversationId>%X</>%s</></></></>"
	_, item := p.Find(inbox, "invoice")
	thread := item.Text("ConversationId")
	s.want(p.Do(search, thread, "<FreeText>nuts</>"), "<Total>1<")
	s.want(p.Do(search, thread, "<AirSync:CollectionId>"+p.Folder("Trash").ID+"</>"), "<Total>0<")

	binary := phonetest.Parse(s.t, fmt.Sprintf(search, "", ""))
	*binary.Find("Store", "Query", "And", "ConversationId") = *wbxml.Opaque("ConversationId", thread)
	request, err := wbxml.Encode(binary)
	s.must(err)
	found, err := p.Post("Search", request)
	s.must(err)
	s.want(string(found), "invoice", "reminder", "!lunch")
}

func (s phoneStory) recipientsAreResolved(p *phonetest.Phone) {
	const resolve = "<ResolveRecipients:ResolveRecipients><To>%s</><Options><CertificateRetrieval>2</><MaxAmbiguousRecipients>%d</></></>"
	s.must(p.SyncFolders())
	s.want(p.Do(resolve, plzenUser, 0), "<Certificates><Status>7</><RecipientCount>1<")
	s.want(p.Do(resolve, "p", 9), "<Status>2<", "!<Certificates>")
	s.want(p.Do(resolve, "p", 0), "<Status>3<", "!<Recipient>")
}
