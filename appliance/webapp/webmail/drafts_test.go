package webmail

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"

	"posthouse/appliance/mailflow/compose"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
)

const offerQuery = "to=jan@example.net&subject=Offer"

var planUpload = formUpload{"file", "plan.txt", "text/plain", "plan"}

// undo presses Undo for the action that a response confirmed.
func (f *formFixture) undo(confirmation formResponse) formResponse {
	next, err := url.Parse(confirmation.Header().Get("Location"))
	f.must(err)
	form := url.Values{"do": {"undo"}, "did": next.Query()["did"]}
	r := httptest.NewRequest(http.MethodPost, "/webmail/act", strings.NewReader(form.Encode()))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	return f.do(r)
}

func TestUserIsToldWhatTheEditorCannotHoldOfADraft(t *testing.T) {
	f := newFormFixture(t)
	for want, body := range map[string]string{
		"cannot keep all of this draft's formatting": "<style>div p{color:red}</style><p>Sale</p>",
		"so it is attached as a file":                strings.Repeat("<p>Sale</p>\n", 200_000),
	} {
		draft := f.store(`\Drafts`, "Content-Type: text/html\n\n"+body)
		f.get("/webmail/write?draft="+draft.String()).want(t, http.StatusOK, want)
	}
}

func TestStaleTabIsToldAndSendsNothing(t *testing.T) {
	f := newFormFixture(t)
	desk := f.openTab(offerQuery).write("One")
	desk.press("save")
	id := desk.fields.Get("id")
	f.openTab("id="+id).write("Phone").press("save", planUpload)
	desk.close()
	desk.press("discard").want(t, http.StatusNoContent, "/webmail/write?")
	desk.write("Desk").press("send").want(t, http.StatusConflict, "saved as a separate draft", url.QueryEscape(id))
	if f.wantDrafts("Desk", "Phone file:plan.txt"); len(f.sent()) > 0 {
		t.Error("a stale tab sent its version without a question")
	}
	desk.press("send").want(t, http.StatusNoContent)
	f.wantDrafts("Phone file:plan.txt")
}

func TestDiscardCanBeUndone(t *testing.T) {
	f := newFormFixture(t)
	f.openTab("").press("discard").want(t, http.StatusNoContent)
	tab := f.openTab(offerQuery).write("One")
	tab.press("save", planUpload)
	discarded := tab.write("Two").press("discard").want(t, http.StatusNoContent, "did=")
	f.wantDrafts()
	f.undo(discarded).want(t, http.StatusSeeOther)
	f.wantDrafts("Two file:plan.txt")
}

func TestReplyContinuesItsDraftAndMarksTheOriginal(t *testing.T) {
	f := newFormFixture(t)
	query := "answer=" + f.store(inbox, offerWithLogo).String()
	first := f.openTab(query).write("One")
	first.press("save")
	first.write("Two").press("save")
	if got := f.openTab(query + "&new=yes").fields; got.Get("id") == first.fields.Get("id") {
		t.Error("a new reply continues the draft")
	}
	second := f.openTab(query)
	if text := second.fields.Get("text"); text != "Two\n" {
		t.Errorf("the second reply starts with %q", text)
	}
	second.press("send").want(t, http.StatusNoContent)
	if sent := f.sent(); len(sent) != 1 || !f.list(inbox)[0].HasFlag(mailstore.Answered) {
		t.Errorf("%d sent, original %+v", len(sent), f.list(inbox)[0])
	}
}

func TestSendHappensOnce(t *testing.T) {
	f := newFormFixture(t)
	tab := f.openTab(offerQuery).write("One")
	tab.press("save", planUpload)
	var requests sync.WaitGroup
	codes := make([]int, 4)
	for i := range codes {
		requests.Go(func() { codes[i] = f.post(tab.fields, nil, "do", "send").Code })
	}
	requests.Wait()
	if slices.ContainsFunc(codes, func(code int) bool { return code != http.StatusNoContent }) {
		t.Errorf("statuses %v", codes)
	}
	for range 2 { // before and after the undo period
		f.get(tab.write("One").press("send").want(t, http.StatusNoContent).Header().Get("Location")).want(t, http.StatusOK, "1 message sent")
		tab.press("save").want(t, http.StatusConflict, "can no longer be edited")
		tab.write("One, and more").press("send").want(t, http.StatusConflict, "can no longer be edited")
		f.get("/webmail/write?id="+tab.fields.Get("id")).want(t, http.StatusSeeOther)
		if f.wantDrafts(); len(f.sent()) != 1 {
			t.Fatalf("%d messages were sent", len(f.sent()))
		}
	}
}

func TestTextTypedInASecondTabSurvivesSending(t *testing.T) {
	f := newFormFixture(t)
	first := f.openTab(offerQuery).write("One")
	first.press("save")
	idle := f.openTab("id=" + first.fields.Get("id"))
	second := f.openTab("id=" + first.fields.Get("id"))
	first.write("Two").press("send").want(t, http.StatusNoContent)

	idle.press("save").want(t, http.StatusConflict, "can no longer be edited")
	f.wantDrafts()
	second.write("One, and more").press("save").want(t, http.StatusOK, "has been sent meanwhile")
	f.wantDrafts("One, and more")
	if len(f.sent()) != 1 {
		t.Errorf("%d messages were sent", len(f.sent()))
	}
}

func TestUndoRestoresTheDraftAfterARestart(t *testing.T) {
	f := newFormFixture(t)
	tab := f.openTab(offerQuery + "&bcc=eva@example.net").write("One")
	tab.press("save", planUpload)
	confirmation := tab.write("Two").press("send").want(t, http.StatusNoContent)
	f.wantDrafts()
	f.pages = f.restart().Pages()
	f.get(confirmation.Header().Get("Location")).want(t, http.StatusOK, `value="undo"`)
	reopened := f.undo(confirmation).want(t, http.StatusSeeOther).Header().Get("Location")
	tab.press("send").want(t, http.StatusNoContent, "/webmail/write?") // a late repeat
	if f.wantDrafts("Two file:plan.txt"); len(f.sent()) > 0 {
		t.Fatal("an undone message was sent")
	}
	confirmation = f.openTab(strings.TrimPrefix(reopened, "/webmail/write?")).press("send").want(t, http.StatusNoContent, "did=")
	if sent := f.sent(); len(sent) != 1 || len(sent[0].To) != 2 || !strings.Contains(sent[0].Content, "plan.txt") {
		t.Errorf("sent %+v", sent)
	}
	f.undo(confirmation).want(t, http.StatusGone, "already been sent")
}

func TestSendIsRefusedByName(t *testing.T) {
	f := newFormFixture(t)
	f.outbox.Queue.HourlyLimit = 1500
	form := url.Values{"to": {"jan@example.net"}, "subject": {"Offer"}, "text": {"Hello"}, "do": {"send"}}
	for _, c := range []struct {
		want    string // "" if it is sent
		changes []string
	}{
		{"“david” is not a valid email address.", []string{"to", "david"}},
		{"Add at least one recipient.", []string{"to", " ; "}},
		{"not allowed to send as <boss@company.test>", []string{"from", "boss@company.test"}},
		{"This message has no subject. Your message mentions an attachment", []string{"subject", "", "text", "See the attached plan"}},
		{"", []string{"subject", "", "do", "sure"}},
		{"at most 1,000 recipients", []string{"to", addressList("to", 400), "cc", addressList("cc", 400), "bcc", addressList("bcc", 400)}},
		{"at most 1,000 recipients", []string{"to", addressList(strings.Repeat("x", 50), 4000)}},
		{"", []string{"to", addressList("to", 1000), "cc", addressList("to", 600)}},
		{"the limit is 1500", []string{"to", addressList("to", 700)}},
		{"The maximum size is 977 KB", []string{"text", strings.Repeat("ž", 200_000)}},
	} {
		r := f.post(form, nil, c.changes...)
		if c.want == "" {
			r.want(t, http.StatusSeeOther, "did=")
			continue
		}
		r.want(t, http.StatusUnprocessableEntity, c.want)
		reopened := f.openTab("draft=" + r.fields.Get("draft")).fields
		for _, name := range []string{"id", "to", "cc", "bcc", "subject", "text"} {
			if reopened.Get(name) != r.fields.Get(name) {
				t.Errorf("%s: the saved draft has a different %s", c.want, name)
			}
		}
	}
	if sent := f.sent(); len(sent) != 2 {
		t.Errorf("%d messages were sent, want 2", len(sent))
	}
}

func TestLimitsOfFilesAndText(t *testing.T) {
	f := newFormFixture(t)
	tab := f.openTab(offerQuery).write("One")
	video := formUpload{"file", "video.mp4", "video/mp4", strings.Repeat("x", 735_000)}
	tab.press("send", video).want(t, http.StatusRequestEntityTooLarge, "“video.mp4” is too large", "at most 713 KB")
	f.wantDrafts("One")
	tab.press("save", planUpload, video).want(t, http.StatusRequestEntityTooLarge, "Attach your files again.")
	for _, size := range []int{compose.MaxTextBytes + 1, maxFieldBytes} {
		f.post(tab.fields, nil, "html", strings.Repeat("x", size)).want(t, http.StatusRequestEntityTooLarge, "can be at most 2 MB")
	}
	video.content = video.content[:729_000]
	tab.press("send", video).want(t, http.StatusNoContent)
}

func TestForwardOfADeletedMessageIsNotSentWithoutItsFiles(t *testing.T) {
	f := newFormFixture(t)
	original := f.store(inbox, strings.Replace(offerWithLogo, "--b--", "--b\nContent-Type: application/pdf; name=a.pdf\n\npdf\n--b--", 1))
	tab := f.openTab("forward=" + original.String())
	tab.fields.Set("to", "eva@example.net")
	f.must(f.mail.Delete(t.Context(), []access.ID{original}))
	tab.press("send").want(t, http.StatusUnprocessableEntity, "must be attached again: a.pdf")
	tab.press("sure").want(t, http.StatusUnprocessableEntity, "An image in the text is no longer available")
}

func TestRefusalAtAnotherOfficeAsksOnlyForFilesThatAreLost(t *testing.T) {
	f := newFormFixture(t)
	f.pages = f.restart().Away()
	for _, test := range []struct {
		page    string
		changes []string
		isLost  bool
	}{
		{"without a script", []string{"do", "send"}, true},
		{"with the script, sending", []string{"do", "send", "script", "yes", "seq", "1"}, false},
	} {
		body := f.post(f.get("/webmail/write?to=bor").fields, []formUpload{planUpload}, test.changes...).Body.String()
		if !strings.Contains(body, "data-unsaved") || strings.Contains(body, "Attach your files again.") != test.isLost {
			t.Errorf("page %s: want an unsaved form that asks for the files: %v, got:\n%s", test.page, test.isLost, body)
		}
	}
}

func TestSendingWhileHomeIsUnreachable(t *testing.T) {
	f := newFormFixture(t)
	tab := f.openTab(offerQuery).write("One")
	tab.press("save", planUpload)
	f.pages = f.restart().Away()
	tab.press("save").want(t, http.StatusServiceUnavailable, "Plzeň has been unreachable")
	for range 2 { // the form that comes back still names the file
		tab.press("sure").want(t, http.StatusUnprocessableEntity, "plan.txt: The attachments are stored at the office Plzeň")
	}
	tab.fields.Del("keep")
	tab.write(`<img src="/webmail/view?id=1-1&cid=logo">`).press("send").want(t, http.StatusUnprocessableEntity, "An image in the text")
	tab.write("One")
	f.post(tab.fields, nil, "do", "send", "to", addressList("to", 1001)).want(t, http.StatusUnprocessableEntity, "at most 1,000 recipients")
	for _, content := range []string{"plan", "plan", "new plan"} {
		tab.press("send", formUpload{"file", "plan.txt", "text/plain", content}).want(t, http.StatusNoContent, "sent=yes")
	}
	if sent := f.sent(); len(sent) != 2 || !strings.Contains(sent[0].Content, "text/plain; charset=utf-8; name=\"plan.txt\"") {
		t.Errorf("sent %+v", sent)
	}
}

func TestImageIsFoundAfterItsDraftWasSavedAgain(t *testing.T) {
	f := newFormFixture(t)
	tab := f.openTab(offerQuery).write(`<img src="blob:https://mail.test/1#logo">`)
	tab.press("save", formUpload{"cid:logo", "logo.png", "image/png", "\x89PNG\r\n\x1a\n"})

	query := url.Values{"id": {"1-999"}, "cid": {"logo"}, "draft": {tab.fields.Get("id")}}
	location := f.get("/webmail/view?"+query.Encode()).want(t, http.StatusSeeOther).Header().Get("Location")
	f.get(location).want(t, http.StatusOK, "PNG")
}
