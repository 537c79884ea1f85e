package simtest

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/emersion/go-imap/v2"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/webapp/activesync/wbxml"
	"posthouse/freebusy/ical"
	"posthouse/simtest/phonetest"
)

// TestPhonesGetWhatTheSpecificationsPromise checks values. The model phone checks the form of every response.
func TestPhonesGetWhatTheSpecificationsPromise(t *testing.T) {
	runPhones(t, func(s phoneStory) {
		s.checkMessageClasses()
		s.checkBodyChoices(s.newPhone("bodies", "14.1"))
		s.checkConversations(s.newPhone("threads", "16.1"))
		s.checkPeriod(s.newPhone("period", "14.0"))
		s.checkFolderOrder(s.newPhone("folders", "16.0"))
		s.checkPolicyDemands()
		s.checkWipeProofs()
	})
}

// storeAged puts a message with a subject and the rest of its text into a folder, as if it had arrived some days ago.
func (s phoneStory) storeAged(folder string, days int, subject, rest string) {
	s.t.Helper()
	c, err := s.w.LogInAs("plzen", "plzen", testPassword)
	s.must(err)
	defer c.Close()

	text := "Subject: " + subject + "\r\n" + rest
	upload := c.Append(folder, int64(len(text)), &imap.AppendOptions{Time: time.Now().AddDate(0, 0, -days)})
	_, err = upload.Write([]byte(text))
	s.must(err)
	s.must(upload.Close())
	_, err = upload.Wait()
	s.must(err)
}

func (s phoneStory) checkMessageClasses() {
	multipart := func(subtype, second string) string {
		return "Content-Type: multipart/" + subtype + "; boundary=b\r\n\r\n--b\r\n\r\nText\r\n--b\r\nContent-Type: " + second + "\r\n--b--\r\n"
	}
	const outsider = "jitka@kolb.example"
	series := ":mailto:" + plzenUser + "\nRRULE:FREQ=MONTHLY;COUNT=3\nLOCATION:Hall"
	classes := map[string]string{
		"IPM.Note":                       multipart("signed", "application/pgp-signature\r\n\r\nx"),
		"IPM.Note.SMIME":                 "Content-Type: application/pkcs7-mime; smime-type=enveloped-data\r\n\r\nx\r\n",
		"IPM.Note.SMIME.MultipartSigned": multipart("signed", "application/pkcs7-signature\r\n\r\nx"),
		"REPORT.IPM.Note.NDR":            multipart("report", "message/delivery-status\r\n\r\nAction: failed"),
		"REPORT.IPM.Note.IPNRN":          multipart("report", "message/disposition-notification\r\n\r\nDisposition: a/b; displayed"),
		"IPM.Schedule.Meeting.Request":   schedulingMessage("REQUEST", "a", outsider, series, plzenUser),
		"IPM.Schedule.Meeting.Resp.Neg":  schedulingMessage("REPLY", "b", plzenUser, ";PARTSTAT=DECLINED:mailto:"+outsider, plzenUser),
	}
	for class, text := range classes {
		s.storeAged("INBOX", 0, class, strings.Replace(text, "Subject:", "Comments:", 1))
	}

	for _, version := range []string{"14.0", "14.1", "16.0", "16.1"} {
		p := s.newPhone("classes", version)
		inbox := p.Open("Inbox")
		for class := range classes {
			_, item := p.Find(inbox, class)
			s.want(item, "<MessageClass>"+class+"<", "!<Sender>")
		}
	}
}

func (s phoneStory) checkBodyChoices(p *phonetest.Phone) {
	const asMIME = "<AirSync:MIMESupport>2</><AirSyncBase:BodyPreference><Type>4</><Preview>9</></>"
	s.storeAged("INBOX", 0, "latin", "Sender: desk@kolb.example\r\n"+
		"Content-Type: text/plain; charset=iso-8859-2\r\nContent-Transfer-Encoding: 8bit\r\n\r\nP\xf8\xedli\xb9\r\n")
	p.Options = asMIME
	id, item := p.Find(p.Open("Inbox"), "latin")
	s.want(item, "iso-8859-2", "base64\r\n\r\nUPjtbGm5DQo=", "<Truncated>0", "<Sender>desk@kolb.example")

	request := fmt.Sprintf(fetch, "<Search:LongId>"+id+"</><Options>%s</>")
	body, err := wbxml.Encode(phonetest.Parse(s.t, fmt.Sprintf(request, asMIME)))
	s.must(err)
	parts, err := p.Post("ItemOperations", body, "MS-ASAcceptMultiPart", "T")
	s.must(err)
	s.want(string(parts), "8bit\r\n\r\nP\xf8\xedli\xb9")

	s.want(p.Do(request, asMIME), "UPjtbGm5DQo=")
	s.want(p.Do(request, "<Schema><Email:Subject/></>"), "<Properties><Subject>latin</></>")
	s.want(p.Do(request, "<AirSyncBase:BodyPreference><Type>1</><Preview>9</></>"), "Příliš", "!<Preview>")
	s.want(p.Do(request, "<AirSyncBase:BodyPartPreference><Type>2</></>"), "<BodyPart><Status>1</><Type>2", "Příliš", "!<Body>")
	s.want(p.Do(request, `<AirSyncBase:BodyPreference><Type>1</><TruncationSize>2</><AllOrNone>1</></>
		<AirSyncBase:BodyPreference><Type>2</></>`), "<Body><Type>2", "Příliš")
}

func (s phoneStory) checkConversations(p *phonetest.Phone) {
	s.storeAged("INBOX", 30, "question", "Message-ID: <1@kolb.example>\r\n\r\n")
	s.storeAged("Sent", 20, "answer", "Message-ID: <2@kolb.example>\r\nIn-Reply-To: <1@kolb.example>\r\n\r\n")
	s.storeAged("INBOX", 0, "thanks", "In-Reply-To: <2@kolb.example>\r\nReferences: <1@kolb.example>\r\n <2@kolb.example>\r\n\r\n")
	s.storeAged("INBOX", 30, "nameless", "\r\n")
	idOf := func(folder, subject string) string {
		_, item := p.Find(p.Open(folder), subject)
		return item.Text("ConversationId")
	}
	thread := idOf("Inbox", "question")
	single := idOf("Inbox", "nameless")
	if idOf("Sent", "answer") != thread || idOf("Inbox", "thanks") != thread || single == thread {
		s.t.Error("the conversation IDs do not follow the thread")
	}

	inbox := p.Folder("Inbox")
	const lastWeek = "<AirSync:ConversationMode>%d</><AirSync:Options><FilterType>3</></>"
	const estimate = "<GetItemEstimate:GetItemEstimate><Collections><Collection><AirSync:SyncKey>%s</><CollectionId>%s</>%s</></></>"
	s.want(p.Do(estimate, inbox.Key, inbox.ID, fmt.Sprintf(lastWeek, 0)), "<Estimate>2<")
	s.want(p.Do(estimate, inbox.Key, inbox.ID, fmt.Sprintf(lastWeek, 1)), "<Estimate>1<")
	nameless, _ := p.Find(inbox, "nameless")
	s.want(p.Do(syncWith, inbox.Key, inbox.ID, fmt.Sprintf(lastWeek, 1)), "<Commands><SoftDelete><ServerId>"+nameless+"</></></>")

	move := func(id, folder string) *wbxml.Node {
		request := phonetest.Parse(s.t, fmt.Sprintf(`<ItemOperations:ItemOperations><Fetch><Store>Mailbox</><Search:LongId>x</></>
			<Move><ConversationId/><DstFldId>%s</><Options><MoveAlways/></></></>`, p.Folder(folder).ID))
		*request.Find("Move", "ConversationId") = *wbxml.Opaque("ConversationId", id)
		response, err := p.Send(request)
		s.must(err)
		return response.Find("Response", "Move")
	}
	s.want(move(thread, "Calendar"), "<Status>156<")
	s.want(move("0123456789abcdef", "Trash"), "<Status>6<")
	for _, id := range []string{thread, thread, single} {
		s.want(move(id, "Trash"), "<Status>1<", id)
	}
	s.want(p.Open("Trash").Items, "question", "thanks", "nameless", "!answer", "!latin")

	p.Add(p.Open("Drafts"), "<Subject>new</>")
	s.want(p.Open("Drafts").Last, "<ConversationId>", "<ConversationIndex>")
}

const syncWith = "<AirSync:Sync><Collections><Collection><SyncKey>%s</><CollectionId>%s</>%s</></></>"

func (s phoneStory) checkPeriod(p *phonetest.Phone) {
	for _, name := range []string{"aged", "deleted"} {
		s.storeAged("INBOX", 30, name, "\r\n")
		s.put("calendar/"+name, eventText(name, "DTSTART:"+ical.UTC(inDays(-30))))
	}

	s.put("calendar/ongoing", eventText("ongoing", "DURATION:P40D\nDTSTART:"+ical.UTC(inDays(-30))))

	other := s.newPhone("other", "16.1")
	for _, name := range []string{"Inbox", "Calendar"} {
		f := p.Open(name)
		aged, _ := p.Find(f, "aged")
		deleted, _ := p.Find(f, "deleted")
		other.Open(name).Delete(deleted)
		other.Open(name)

		s.want(p.Do(syncWith, f.Key, f.ID, "<Options><FilterType>4</></>"), "<SoftDelete><ServerId>"+aged, "<Delete><ServerId>"+deleted)
	}
	s.want(p.Open("Calendar").Items, "ongoing", "!aged")
}

func (s phoneStory) checkFolderOrder(p *phonetest.Phone) {
	other := s.newPhone("other", "16.1")
	change := func(command, fields string) string {
		other.FolderKey = ""
		s.must(other.SyncFolders())
		return other.Do("<FolderHierarchy:%s><SyncKey>%s</>%s</>", command, other.FolderKey, fields).Text("ServerId")
	}
	child := change("FolderCreate", "<ParentId>0</><DisplayName>Child</><Type>12</>")
	p.Open("Child")

	parent := change("FolderCreate", "<ParentId>0</><DisplayName>Parent</><Type>12</>")
	change("FolderUpdate", "<ServerId>"+child+"</><ParentId>"+parent+"</><DisplayName>Child</>")
	p.Open("Parent/Child")
}

func (s phoneStory) checkPolicyDemands() {
	r, err := http.NewRequest(http.MethodOptions, "https://"+s.hq.cfg.Host+"/Microsoft-Server-ActiveSync", nil)
	s.must(err)
	r.SetBasicAuth(plzenUser, testPassword)
	options, err := s.hq.webTransport().RoundTrip(r)
	s.must(err)
	options.Body.Close()
	s.want(options.Header, "X-Aspnet-Version")

	wantStatus := func(p *phonetest.Phone, status string) {
		s.t.Helper()
		response, err := p.Send(phonetest.Parse(s.t, "<FolderHierarchy:FolderSync><SyncKey>0</></>"))
		s.must(err)
		s.want(response, "<Status>"+status+"<")
	}
	probe := s.newPhone("validate", "14.1")
	p := s.newPhone("android", "14.1")
	wantStatus(probe, "1")
	wantStatus(p, "1")
	s.want(s.phones(), "android active", "!validate")

	s.set(apitypes.SettingsChange{PhoneScreenLock: new(true)})
	wantStatus(probe, "142")
	wantStatus(p, "142")
	s.must(p.Provision())
	wantStatus(p, "1")

	s.set(apitypes.SettingsChange{PhoneScreenLock: new(false)})
	wantStatus(p, "143") // so that the phone lifts the requirement
}

func (s phoneStory) checkWipeProofs() {
	const acknowledge = "<Provision:Provision><AccountOnlyRemoteWipe><Status>%d</></></>"
	const accepted = "<Provision><Status>1</></>"
	p := s.praha.newPhone(plzenUser, "lost", "16.1")
	p.Open("Sent")
	stranger := *p
	stranger.Password = "a guess"
	wantState := func(state string) {
		s.t.Helper()
		time.Sleep(10 * time.Second)
		s.want(s.phones(), "lost "+state)
	}

	s.order("lost", apitypes.WipePhone)
	s.want(p.Do(acknowledge, 2), "<Status>2</><AccountOnlyRemoteWipe>")
	wantState("wipe-sent")
	s.want(stranger.Do(acknowledge, 1), accepted)
	wantState("wipe-unverified")
	s.want(p.Do(acknowledge, 1), accepted)
	wantState("wipe-confirmed")
	s.change(api.MoveMailbox.Do(Ctx(), s.hq.API(), apitypes.MoveRequest{User: plzenUser, To: "praha"}))
	wantState("wipe-confirmed")

	// A new order needs a new proof, and guesses are delayed like any wrong password.
	s.order("lost", apitypes.AllowPhone)
	s.order("lost", apitypes.WipePhone)
	wantState("wipe-requested")
	began := time.Now()
	for i := range 4 {
		stranger.Password = fmt.Sprint("guess ", i)
		s.want(stranger.Do(acknowledge, 1), accepted)
	}
	if took := time.Since(began); took < (1+2+4+8)*time.Second {
		s.t.Errorf("four guesses took only %v", took)
	}
	wantState("wipe-unverified")
}
