package simtest

import (
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/webapp/activesync/wbxml"
	"posthouse/freebusy/ical"
	"posthouse/simtest/phonetest"
)

// phoneStory is a company with ActiveSync, in which the user of plzen has phones that connect to hq.
type phoneStory struct {
	t                *testing.T
	w                *World
	hq, plzen, praha *Office
}

func runPhones(t *testing.T, story func(s phoneStory)) {
	runMesh(t, three, func(t *testing.T, w *World) {
		for _, o := range w.Offices {
			o.enableWeb()
			w.Until("the mesh is whole", time.Minute, w.isHealthy)
		}
		s := phoneStory{t, w, w.Office("hq"), w.Office("plzen"), w.Office("praha")}
		s.wantError(s.newPhone("early", "16.1").SyncFolders(), "HTTP status 403")
		s.set(apitypes.SettingsChange{ActiveSync: new(true), TimeZone: new("Europe/Prague")})
		story(s)
	})
}

func (s phoneStory) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// change checks that a change of the company succeeded, and waits until all offices know it.
func (s phoneStory) change(err error) {
	s.t.Helper()
	s.must(err)
	time.Sleep(10 * time.Second)
}

func (s phoneStory) set(c apitypes.SettingsChange) {
	s.change(api.ChangeSettings.Do(Ctx(), s.hq.API(), c))
}

func (s phoneStory) newPhone(id, version string) *phonetest.Phone {
	return s.hq.newPhone(plzenUser, id, version)
}

var endTag = regexp.MustCompile(`</\w*>`)

// want checks that a value contains each text, or lacks it if the text starts with "!". End tags have no names.
func (s phoneStory) want(value any, texts ...string) {
	s.t.Helper()
	got := endTag.ReplaceAllString(fmt.Sprint(value), "</>")
	for _, text := range texts {
		text, isUnwanted := strings.CutPrefix(text, "!")
		if strings.Contains(got, text) == isUnwanted {
			s.t.Errorf("has %q is %t in %.2500s", text, isUnwanted, got)
		}
	}
}

func (s phoneStory) wantError(err error, text string) {
	s.t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		s.t.Errorf("the error is %v, want %s", err, text)
	}
}

// wantMail waits a little, checks how many messages with a subject a folder has, and returns their text.
func (s phoneStory) wantMail(user, folder, subject string, count int) string {
	s.t.Helper()
	time.Sleep(3 * time.Second)
	all := bySubject(s.t, s.w, "hq", user, folder)
	if len(all[subject]) != count {
		s.t.Errorf("%s of %s has %q %d times, want %d: %q", folder, user, subject, len(all[subject]), count, slices.Sorted(maps.Keys(all)))
	}
	return fmt.Sprint(all[subject])
}

func (s phoneStory) deliver(message string) {
	s.w.deliverFromOutside(s.t, "jitka@kolb.example", plzenUser, message)
	time.Sleep(2 * time.Second)
}

func phoneMessage(to, subject, text string) string {
	return "From: " + plzenUser + "\r\nTo: " + to + "\r\nSubject: " + subject + "\r\n\r\n" + text + "\r\n"
}

// dav makes a request for "calendar/NAME" or "contacts/NAME".
func (s phoneStory) dav(method, path, body string) (int, string) {
	kind := map[bool]string{true: "calendars", false: "contacts"}[strings.HasPrefix(path, "calendar")]
	contentType := map[bool]string{true: "text/calendar", false: "text/vcard"}[kind == "calendars"]
	code, text := s.hq.requestAs(plzenUser, method, "/dav/"+kind+"/"+plzenUser+"/"+path, contentType, strings.ReplaceAll(body, "\n", "\r\n"))
	return code, strings.ReplaceAll(text, "\r\n ", "")
}

func (s phoneStory) put(path, body string) {
	s.t.Helper()
	if code, text := s.dav("PUT", path, body); code >= 300 {
		s.t.Fatal(code, text)
	}
}

func (s phoneStory) get(path string) string {
	_, text := s.dav("GET", path, "")
	return text
}

func eventText(uid, lines string) string {
	return "BEGIN:VCALENDAR\nVERSION:2.0\nBEGIN:VEVENT\nUID:" + uid + "\nSUMMARY:" + uid + "\n" + lines + "\nEND:VEVENT\nEND:VCALENDAR\n"
}

func cardText(name, lines string) string {
	return fmt.Sprintf("BEGIN:VCARD\nVERSION:3.0\nUID:%s\nFN:%[1]s\nN:%[1]s;;;;\n%s\nEND:VCARD\n", name, lines)
}

// inDays returns 9:00 UTC on a day from now.
func inDays(days int) time.Time {
	return time.Now().UTC().Truncate(24 * time.Hour).Add(time.Duration(24*days+9) * time.Hour)
}

func eventFields(uid string, start time.Time) string {
	return fmt.Sprintf("<UID>%s</><Subject>%[1]s</><StartTime>%s</><EndTime>%s</>", uid, ical.UTC(start), ical.UTC(start.Add(time.Hour)))
}

// pingDuring returns the response to a Ping that is waiting when act runs, which must come at once.
func (s phoneStory) pingDuring(p *phonetest.Phone, act func(), folders ...*phonetest.Folder) (response *wbxml.Node) {
	s.t.Helper()
	done := make(chan error, 1)
	go func() {
		var err error
		response, err = p.Ping(600, folders...)
		done <- err
	}()
	time.Sleep(20 * time.Second)
	if len(done) > 0 {
		s.t.Fatalf("Ping did not wait: %v, %s", <-done, response)
	}
	act()
	acted := time.Now()
	s.must(<-done)
	if time.Since(acted) > time.Second {
		s.t.Errorf("Ping ended %v after the change", time.Since(acted))
	}
	return response
}

func TestPhoneReadsAndSendsMail(t *testing.T) {
	runPhones(t, func(s phoneStory) {
		r, err := http.NewRequest(http.MethodOptions, "https://"+s.hq.cfg.Host+"/Microsoft-Server-ActiveSync", nil)
		s.must(err)
		r.SetBasicAuth(`COMPANY\`+plzenUser, testPassword)
		options, err := s.hq.webTransport().RoundTrip(r)
		s.must(err)
		options.Body.Close()
		s.want(options.Header, "14.0,14.1,16.0,16.1", "SmartReply")

		p := s.newPhone("A1", "16.1")
		inbox := p.Open("Inbox")
		s.want(s.pingDuring(p, func() { s.w.deliverFromOutside(s.t, "jitka@kolb.example", plzenUser, priceList) }, inbox), "<Folder>"+inbox.ID)
		s.want(p.Do(`<GetItemEstimate:GetItemEstimate><Collections><Collection><AirSync:SyncKey>%s</><CollectionId>%s</></></></>`,
			inbox.Key, inbox.ID), "<Estimate>1<")
		id, item := p.Find(p.Open("Inbox"), "prices")
		s.want(item, `"Jitka" <jitka@kolb.example>`, "The list is ready.", "<Read>0", "list.bin")
		p.Change(inbox, id, "<Read>1</><Flag><Status>2</></>")
		s.want(p.Open("Inbox").Last, "!<Commands>", "!MoreAvailable")

		const smart = `<ComposeMail:%s><ClientId>%[1]s</><Source><FolderId>%s</><ItemId>%s</></><SaveInSentItems/><Mime>%s</></>`
		for _, command := range []string{"SmartReply", "SmartForward", "SmartForward"} {
			s.want(p.Do(smart, command, inbox.ID, id, phoneMessage("praha@"+Domain, command, "See below.")), "!Status")
		}
		s.want(s.wantMail("praha", "INBOX", "SmartReply", 1), "See below.", "> The list is ready.", "!list.bin")
		s.want(s.wantMail("praha", "INBOX", "SmartForward", 1), "See below.", "The list is ready.", "Ym9sdHMgMTI")
		s.wantMail("plzen", "Sent", "SmartForward", 1)
		s.want(p.Open("Inbox").Items[id], "<LastVerbExecuted>1", "<Read>1", "<Status>2")

		s.must(p.SendMail("hidden", "Bcc: hq@"+Domain+"\r\n"+phoneMessage("praha@"+Domain, "hidden", "Hello")))
		s.wantMail("hq", "INBOX", "hidden", 1)
		s.want(s.w.header(s.t, "praha", "hidden"), "!Bcc")
		for range 2 {
			s.wantError(p.SendMail("typo", phoneMessage("nobody@"+Domain, "typo", "Hello")), "status 120")
		}
		s.want(s.wantMail("plzen", "INBOX", "Message not sent", 1), "nobody@")
		s.wantError(p.SendMail("forged", strings.Replace(phoneMessage("hq@"+Domain, "forged", ""), "plzen@", "praha@", 1)), "status 120")
		s.change(api.AddCompanyRule.Do(Ctx(), s.hq.API(), apitypes.CompanyRule{Name: "secrets", Action: apitypes.RuleReject,
			Conditions: []apitypes.RuleCondition{{Kind: "subject", Text: "secret"}}}))
		s.must(p.SendMail("late", phoneMessage("hq@"+Domain, "secret", "Hello")))
		s.wantMail("plzen", "Drafts", "secret", 1)
		s.wantMail("plzen", "INBOX", "Message not sent", 3)

		s.want(p.Do(`<Find:Find><SearchId>1</><ExecuteSearch><MailBoxSearchCriterion><Query><AirSync:CollectionId>%s</>
			<FreeText>to:"jitka" OR from:"jitka" OR "zzz"</></><Options><Range>0-9</></></></></>`, inbox.ID), id, "<Total>1<", "<Preview>The list")
		s.checkPhoneCategories(p, id)
		s.checkPhoneFolders(p, id)
		s.checkPhoneSettings(p)
	})
}

func (s phoneStory) checkPhoneFolders(p *phonetest.Phone, message string) {
	change := func(command, fields string) *wbxml.Node {
		response := p.Do("<FolderHierarchy:%s><SyncKey>%s</>%s</>", command, p.FolderKey, fields)
		p.FolderKey = ""
		s.must(p.SyncAll())
		return response
	}
	id := change("FolderCreate", "<ParentId>0</><DisplayName>Offers</><Type>12</>").Text("ServerId")
	s.want(change("FolderCreate", "<ParentId>0</><DisplayName>Offers</><Type>12</>"), "<Status>2<")
	moved := p.Do("<Move:MoveItems><Move><SrcMsgId>%s</><SrcFldId>%s</><DstFldId>%s</></></>", message, p.Folder("Inbox").ID, id)
	change("FolderUpdate", "<ServerId>"+id+"</><ParentId>0</><DisplayName>Nabídky</>")
	s.want(p.Folders[id].Items[moved.Text("Response", "DstMsgId")], "prices")
	s.want(change("FolderDelete", "<ServerId>"+p.Folder("Inbox").ID+"</>"), "<Status>3<")
	p.Do("<FolderHierarchy:FolderDelete><SyncKey>%s</><ServerId>%s</></>", p.FolderKey, id) // the response is lost
	change("FolderDelete", "<ServerId>"+id+"</>")
	s.wantMail("plzen", "Trash/Nabídky", "prices", 1)
	p.Do("<ItemOperations:ItemOperations><EmptyFolderContents><AirSync:CollectionId>%s</></></>", id)
	s.wantMail("plzen", "Trash/Nabídky", "prices", 0)
	change("FolderDelete", "<ServerId>"+id+"</>")
	s.want(p.Folders[id], "<nil>")

	s.put("calendar/trip", eventText("trip", "DTSTART:"+ical.UTC(inDays(1))))
	id = change("FolderCreate", "<ParentId>0</><DisplayName>Travel</><Type>13</>").Text("ServerId")
	trip, _ := p.Find(p.Folder("Calendar"), "trip")
	p.Do("<Move:MoveItems><Move><SrcMsgId>%s</><SrcFldId>%s</><DstFldId>%s</></></>", trip, p.Folder("Calendar").ID, id)
	p.Find(p.Open("Travel"), "trip")
	s.want(p.Open("Calendar").Items, "!trip")
}

func (s phoneStory) checkPhoneSettings(p *phonetest.Phone) {
	const set = `<Settings:Settings><Oof><Set><OofState>2</><StartTime>%s</><EndTime>%s</>
		<OofMessage><AppliesToInternal/><Enabled>1</><ReplyMessage>In Rome</></>
		<OofMessage><AppliesToExternalUnknown/><Enabled>%d</><ReplyMessage>Away</></></></></>`
	s.want(p.Do(set, ical.UTC(inDays(1)), ical.UTC(inDays(3)), 0), "<Oof><Status>1")
	s.want(p.Do(set, ical.UTC(inDays(1)), ical.UTC(inDays(3)), 1), "<Oof><Status>1")
	rules, err := api.MailRules.Call(Ctx(), s.hq.API(), plzenUser)
	s.must(err)
	s.want(fmt.Sprintf("%+v", rules), " AutoReply:Away", "InternalAutoReply:In Rome", "Until:"+inDays(3).Format(time.DateOnly))
	s.want(p.Do(`<Settings:Settings><Oof><Get/></><UserInformation><Get/></></>`), "<OofState>2", "In Rome", "<SMTPAddress>"+plzenUser)
}

const attendee = "<Attendee><Email>%s</><Name>Guest</><AttendeeType>%d</></>"

func TestPhoneSchedulesMeetings(t *testing.T) {
	runPhones(t, func(s phoneStory) {
		s.change(api.CreateRoom.Do(Ctx(), s.hq.API(), apitypes.RoomChange{Address: hall, Name: new("Hall")}))
		p := s.newPhone("A1", "16.1")
		s.want(p.Do("<Search:Search><Store><Name>GAL</><Query>hal</></></>"), "<EmailAddress>"+hall)
		calendar := p.Open("Calendar")
		guests := fmt.Sprintf("<Attendees>"+attendee+attendee+"</>", "praha@"+Domain, 1, hall, 3)
		p.Add(calendar, eventFields("review", inDays(2))+guests+"<Recurrence><Type>0</><Occurrences>5</></>")
		p.Open("Calendar")
		s.wantMail("praha", "INBOX", "Invitation: review", 1)
		time.Sleep(time.Minute)
		id, item := p.Find(p.Open("Calendar"), "review")
		s.want(item, "<AttendeeStatus>3</><AttendeeType>3")
		s.want(p.Do(`<ResolveRecipients:ResolveRecipients><To>%s</><To>hal@%s</><Options><Availability><StartTime>%s</><EndTime>%s</></></></>`,
			hall, Domain, ical.UTC(inDays(2).Add(-time.Hour)), ical.UTC(inDays(2).Add(2*time.Hour))), ">002200<", "<Status>4")

		guest := s.hq.newPhone("praha@"+Domain, "B1", "16.1")
		message, invitation := guest.Find(guest.Open("Inbox"), "Invitation: review")
		s.want(invitation, "IPM.Schedule.Meeting.Request", "<UID>review", "<Occurrences>5")
		s.want(s.pingDuring(p, func() {
			response := guest.Do(meetingResponse, 1, guest.Folder("Inbox").ID, message, "<SendResponse/>")
			s.want(guest.Open("Calendar").Items[response.Text("Result", "CalendarId")], "<ResponseType>3")
			time.Sleep(time.Minute)
		}, calendar), calendar.ID)

		instance := func(verb string, day int) *wbxml.Node {
			return wbxml.New(verb, wbxml.Text("ServerId", id), wbxml.Text("AirSyncBase:InstanceId", ical.UTC(inDays(day))))
		}
		calendar.Queue(instance("Delete", 3))
		calendar.Queue(instance("Change", 4).Add(p.Fields(calendar, "<Subject>last review</>")))
		s.want(p.Open("Calendar").Items[id], "<AttendeeStatus>3</><AttendeeType>1")
		time.Sleep(10 * time.Second)
		copied, item := guest.Find(guest.Open("Calendar"), "review")
		s.want(item, "<Deleted>1</><InstanceId>"+ical.UTC(inDays(3)), "last review")

		guest.Change(guest.Folder("Calendar"), copied, "<StartTime>"+ical.UTC(inDays(2).Add(-time.Hour))+"</>")
		s.want(guest.Open("Calendar").Last, "<Status>7")
		s.want(guest.Folder("Calendar").Items[copied], "<StartTime>"+ical.UTC(inDays(2)))

		proposal := fmt.Sprintf("<InstanceId>%s</><SendResponse><ProposedStartTime>%s</><ProposedEndTime>%s</></>",
			ical.UTC(inDays(5)), ical.UTC(inDays(7)), ical.UTC(inDays(7).Add(time.Hour)))
		for range 2 {
			s.want(guest.Do(meetingResponse, 2, guest.Folder("Calendar").ID, copied, proposal), "<Status>1<")
			time.Sleep(time.Minute)
		}
		s.want(s.wantMail("plzen", "INBOX", "New time proposed: review", 1), "COUNTER")
		s.want(p.Open("Calendar").Items[id], "<InstanceId>"+ical.UTC(inDays(5)), "<AttendeeStatus>2<")

		// The protocol cannot express this series, so the phone gets its dates.
		s.put("calendar/odd", eventText("odd", "DTSTART:"+ical.UTC(inDays(1))+"\nRDATE:"+ical.UTC(inDays(9))))
		for id, item := range p.Open("Calendar").Items {
			if item.Text("StartTime") == ical.UTC(inDays(9)) {
				calendar.Delete(id)
			}
		}
		p.Find(p.Open("Calendar"), "odd")
		s.want(s.get("calendar/odd"), "EXDATE:"+ical.UTC(inDays(9)))
	})
}

const meetingResponse = "<MeetingResponse:MeetingResponse><Request><UserResponse>%d</><CollectionId>%s</><RequestId>%s</>%s</></>"
