package webmail

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/net/html"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/mailflow/recall"
	"posthouse/appliance/users/sharing"
	"posthouse/appliance/webapp/outbox"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/mesh"
)

// fakeRecaller gives every recall the result that a test has set.
type fakeRecaller struct {
	mu                   sync.Mutex
	isOff                bool
	result               recall.Result
	recallErr, statusErr error
	requested            []string // Message-IDs
}

func (r *fakeRecaller) locked(f func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f()
}

func (r *fakeRecaller) IsEnabled() (isOn bool) {
	r.locked(func() { isOn = !r.isOff })
	return isOn
}

func (r *fakeRecaller) Recall(_ context.Context, sender mesh.MailboxID, messageID string) (recall.Result, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if sender != formUser.Mailbox {
		return recall.Result{}, recall.ErrNotFound
	} else if r.recallErr != nil {
		return recall.Result{}, r.recallErr
	}
	r.requested = append(r.requested, messageID)
	return r.result, nil
}

func (r *fakeRecaller) Status(sender mesh.MailboxID, messageID string) (recall.Result, bool, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.result, sender == formUser.Mailbox && slices.Contains(r.requested, messageID), r.statusErr
}

// StatusFor knows that Ida has recalled all her messages.
func (r *fakeRecaller) StatusFor(_ context.Context, _, writer, _ string) (recall.Result, bool, error) {
	return mixedResult(recall.Recalled), writer == "ida@company.test", nil
}

// mixedResult has each of the usual results, with the given one for Ida.
func mixedResult(ida recall.State) recall.Result {
	return recall.Result{RequestedAt: time.Now(), Recipients: []recall.Recipient{
		{Address: "david@company.test", Name: "David Novotný", State: recall.AlreadyRead, Office: "Praha"},
		{Address: "eva@company.test", Name: "Eva Malá", State: recall.Recalled, Office: "Praha"},
		{Address: "ida@company.test", Name: "Ida Králová", State: ida, Office: "Plzeň"},
		{Address: "petra@example.net", State: recall.External},
	}}
}

const priceList = "From: anna@company.test\nTo: david@company.test, Petra Novák <petra@example.net>\nCc: eva@company.test\n" +
	"Bcc: ida@company.test\nSubject: Price list\nMessage-ID: <prices@company.test>\n\nThe old prices.\n"

type recallFixture struct {
	*formFixture
	recaller *fakeRecaller
	now      time.Time
}

func newRecallFixture(t *testing.T) *recallFixture {
	f := &recallFixture{newFormFixture(t), &fakeRecaller{}, time.Now()}
	f.deps.Recall, f.deps.Now = f.recaller, func() time.Time { return f.now }
	f.deps.OurAddress = func(address string) bool { return strings.HasSuffix(address, "@company.test") }
	f.pages = f.restart().Pages()
	return f
}

func (f *recallFixture) add(folder, text string, age time.Duration, flags ...mailstore.Flag) string {
	f.Helper()
	id, err := f.mail.Add(f.Context(), folder,
		access.NewMessage{Content: strings.NewReader(strings.ReplaceAll(text, "\n", "\r\n")), Received: f.now.Add(-age), Flags: flags})
	f.must(err)
	return id.String()
}

func (f *recallFixture) page(path string) element {
	f.Helper()
	root, err := html.Parse(f.get(path).want(f, http.StatusOK).Body)
	f.must(err)
	return element{root}
}

func (f *recallFixture) recall(id string) formResponse {
	query := url.Values{"id": {id}, "back": {"/webmail?open=" + id}}
	r := httptest.NewRequest(http.MethodPost, "/webmail/act?"+query.Encode(), strings.NewReader("do=recall"))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	return f.do(r)
}

func TestRecallIsOffered(t *testing.T) {
	f := newRecallFixture(t)
	f.must(f.mail.CreateFolder(t.Context(), outbox.ScheduledFolder))
	for i, tc := range []struct {
		name, folder, header string
		age                  time.Duration
		flags                []mailstore.Flag
		isOff, want          bool
	}{
		{name: "to a colleague", folder: `\Sent`, header: "To: eva@company.test", age: 59 * time.Minute, want: true},
		{name: "Bcc to a colleague", folder: `\Sent`, header: "To: tom@example.net\nBcc: eva@company.test", want: true},
		{name: "deleted by the sender", folder: `\Trash`, header: "To: eva@company.test", want: true},
		{name: "after an hour", folder: `\Sent`, header: "To: eva@company.test", age: time.Hour},
		{name: "only external", folder: `\Sent`, header: "To: tom@example.net"},
		{name: "turned off", folder: `\Sent`, header: "To: eva@company.test", isOff: true},
		{name: "draft", folder: `\Drafts`, header: "To: eva@company.test", flags: []mailstore.Flag{mailstore.Draft}},
		{name: "scheduled", folder: outbox.ScheduledFolder, header: "To: eva@company.test", age: -time.Minute},
		{name: "sent by another member", folder: `\Sent`, header: "To: eva@company.test",
			flags: []mailstore.Flag{sharing.WrittenBy.Flag("ida@company.test")}},
		{name: "received", folder: inbox, header: "From: eva@company.test\nTo: anna@company.test"},
	} {
		if !strings.HasPrefix(tc.header, "From") {
			tc.header = "From: anna@company.test\n" + tc.header
		}
		f.recaller.isOff = tc.isOff
		id := f.add(tc.folder, fmt.Sprintf("%s\nMessage-ID: <%d@company.test>\n\nHello\n", tc.header, i), tc.age, tc.flags...)
		menu := f.page("/webmail?open="+id).find(".message-actions", ".menu").text()
		if menu == "" || strings.Contains(menu, "Recall message") != tc.want {
			t.Errorf("%s: the menu has %q", tc.name, menu)
		}
	}
}

func TestCopyShowsTheRecallByItsWriter(t *testing.T) {
	f := newRecallFixture(t)
	id := f.add(`\Sent`, priceList, time.Minute, sharing.WrittenBy.Flag("ida@company.test"))
	f.get("/webmail?open="+id).want(t, http.StatusOK, "Message partly recalled")
}

func TestRecalledMessageIsNotShownAsDelivered(t *testing.T) {
	f := newRecallFixture(t)
	f.deps.Sent = func(context.Context, apitypes.DeliveryReportRequest) (apitypes.DeliveryReport, error) {
		recipients := []apitypes.RecipientDelivery{
			{Address: "eva@company.test", State: apitypes.DeliveryDelivered},
			{Address: "petra@example.net", State: apitypes.DeliveryDelivered},
		}
		return apitypes.DeliveryReport{Messages: []apitypes.MessageDelivery{{ID: "prices@company.test", Recipients: recipients}}}, nil
	}
	f.pages = f.restart().Pages()
	f.recaller.result = mixedResult(recall.Recalled)
	id := f.add(`\Sent`, priceList, time.Minute)

	before := f.page("/webmail?open=" + id).find(".fate").text()
	f.recall(id)
	after := f.page("/webmail?open=" + id).find(".fate").text()
	if !strings.Contains(before, " and Petra") || !strings.Contains(after, "delivered to Petra") {
		t.Errorf("before the recall: %q, after it: %q", before, after)
	}
}

func TestRecallNamesEachRecipient(t *testing.T) {
	f := newRecallFixture(t)
	id := f.add(`\Sent`, priceList, time.Minute)
	confirmation := f.page("/webmail?open="+id).find(".message-actions", "@data-panel").attr("href")
	f.get(confirmation).want(t, http.StatusOK, "Price list", "only from colleagues who have not read it",
		"A phone may already have shown a preview, and forwarded copies are not recalled.")
	if len(f.recaller.requested) > 0 {
		t.Fatal("the confirmation recalled the message")
	}
	f.recaller.result = mixedResult(recall.Pending)
	after := f.recall(id).want(t, http.StatusSeeOther).Header().Get("Location")
	f.recaller.isOff, f.now = true, f.now.Add(48*time.Hour) // neither hides the result

	var crowd []recall.Recipient
	for i := range maxUnfoldedRecipients + 1 {
		crowd = append(crowd, recall.Recipient{Address: fmt.Sprintf("user%d@company.test", i), State: recall.Recalled})
	}
	for _, tc := range []struct {
		result recall.Result
		want   []string
	}{
		{mixedResult(recall.Pending), []string{"Recall in progress", "Recalled Eva Malá eva@company.test " +
			"Pending Ida Králová ida@company.test The office Plzeň is unreachable. The recall continues automatically. " +
			"Already read David Novotný david@company.test External Petra Novák petra@example.net"}},
		{mixedResult(recall.Recalled), []string{"Message partly recalled", "Recalled Eva Malá eva@company.test Ida Králová"}},
		{mixedResult(recall.OlderOffice), []string{"Not recalled Ida Králová ida@company.test The office Plzeň runs an older version"}},
		{mixedResult(recall.Disabled), []string{"Not recalled Ida Králová ida@company.test Your administrator has turned off"}},
		{mixedResult(recall.Failed), []string{"Not recalled Ida Králová ida@company.test The recipient’s office could not"}},
		{recall.Result{Recipients: []recall.Recipient{{State: recall.NoCopy}, {Name: "<b>Tom", Address: "t@x", State: recall.NoCopy}}},
			[]string{"Message not recalled", "(deleted user) <b>Tom t@x The message is not in the recipient’s mailbox"}},
		{recall.Result{Recipients: crowd}, []string{"Message recalled", "11 recipients user0@company.test", "user10@company.test"}},
		{recall.Result{WaitingFor: []string{"Plzeň", "Brno"}}, []string{"Recall in progress", "did not respond: Plzeň, Brno."}},
		{recall.Result{Err: recall.ErrTooLate}, []string{"Message not recalled", "only within an hour"}},
	} {
		f.recaller.result = tc.result
		for _, path := range []string{after, confirmation} {
			page := f.page(path)
			status := page.find(".recall-status")
			if slices.ContainsFunc(tc.want, func(text string) bool { return !strings.Contains(status.text(), text) }) {
				t.Errorf("%s shows %q, want %q", path, status.text(), tc.want)
			}
			if isPolled := status.attr("data-recall-url") != ""; isPolled != tc.result.IsPending() {
				t.Errorf("%s: polled = %t for %+v", path, isPolled, tc.result)
			}
		}
	}

	reply := f.add(inbox, "From: eva@company.test\nIn-Reply-To: <prices@company.test>\nMessage-ID: <why@company.test>\n\nWhy?\n", 0)
	if got := f.page("/webmail?open="+reply).find("#messages", ".shut").text(); !strings.Contains(got, "Message not recalled") {
		t.Errorf("the collapsed message shows %q", got)
	}
	f.recaller.statusErr = errors.New("damaged row")
	f.get(after).want(t, http.StatusOK, "The old prices.", "Recall status is not available")
}

func TestRecallRefusals(t *testing.T) {
	f := newRecallFixture(t)
	id := f.add(`\Sent`, priceList, time.Minute)
	for err, want := range map[error][]string{
		recall.ErrDisabled:    {"has turned off", ">Close<"},
		recall.ErrTooLate:     {"within an hour", ">Close<"},
		recall.ErrNotFound:    {"a record that you sent it", ">Close<"},
		recall.ErrTooMany:     {"No more than 100 recalls", ">Try again<"},
		recall.ErrBusy:        {"being moved", ">Try again<"},
		recall.ErrUnreachable: {"could not be reached", ">Try again<"},
	} {
		f.recaller.recallErr = fmt.Errorf("recall: %w", err)
		f.recall(id).want(t, http.StatusUnprocessableEntity, want...)
	}
	f.recaller.recallErr = nil
	f.recall(f.add(`\Sent`, "To: eva@company.test\n\nNo Message-ID\n", 0)).want(t, http.StatusUnprocessableEntity, "cannot be recalled")
	f.recall("x").want(t, http.StatusNotFound)

	// The page with the menu may have been open for a while.
	f.now = f.now.Add(time.Hour)
	f.get("/webmail?panel=recall&id="+id).want(t, http.StatusOK, "within an hour", ">Close<")
	f.recaller.isOff = true
	f.get("/webmail?panel=recall&id="+id).want(t, http.StatusOK, "has turned off", ">Close<")
}

func TestEditAndSendAgainKeepsTheMessage(t *testing.T) {
	const original = "From: anna@company.test\nTo: david@company.test\nCc: eva@company.test\nBcc: ida@company.test\nSubject: Re: Prices\n" +
		"Message-ID: <prices@company.test>\nIn-Reply-To: <question@company.test>\nReferences: <question@company.test>\n" +
		"Content-Type: multipart/mixed; boundary=a\n\n--a\nContent-Type: multipart/related; boundary=b\n\n" +
		"--b\nContent-Type: text/html\n\n<p>The <b>old</b> prices <img src=\"cid:chart@x\"></p>\n" +
		"--b\nContent-Type: image/png\nContent-ID: <chart@x>\nContent-Transfer-Encoding: base64\n\niVBORw0KGgo=\n--b--\n" +
		"--a\nContent-Type: application/pdf\nContent-Disposition: attachment; filename=prices.pdf\n\n%PDF\n--a--\n"
	for name, hasScript := range map[string]bool{"with the editor": true, "without JavaScript": false} {
		t.Run(name, func(t *testing.T) {
			f := newRecallFixture(t)
			id := f.add(`\Sent`, original, time.Minute)
			f.recaller.result = mixedResult(recall.Recalled)
			f.recall(id).want(t, http.StatusSeeOther)
			link := f.page("/webmail?open="+id).find(".recall", "@data-slot").attr("href")
			fields := f.get(link).want(t, http.StatusOK, "prices.pdf", "cid=chart%40x").fields
			want := []string{"Subject: Re: Prices", "In-Reply-To: <question@company.test>", "prices.pdf", "iVBORw0KGgo=", "old"}
			if hasScript {
				fields.Set("html", `<p>The <b>old</b> prices <img src="/webmail/view?id=`+id+`&amp;cid=chart%40x"></p>`)
				want = append(want, "<b>old</b>", "Content-Id: <chart@x>")
			}
			f.post(fields, nil, "do", "send").want(t, http.StatusSeeOther)
			sent := f.sent()
			if len(sent) != 1 || len(sent[0].To) != 3 || strings.Contains(sent[0].Content, "<prices@company.test>") ||
				slices.ContainsFunc(want, func(text string) bool { return !strings.Contains(sent[0].Content, text) }) {
				t.Errorf("sent %+v, want a new Message-ID, three recipients and %q", sent, want)
			}
			f.get("/webmail/write?resend=x").want(t, http.StatusNotFound)
		})
	}
}
