package webmail

import (
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/part/parttest"
	"posthouse/appliance/users/portal"
	"posthouse/appliance/webapp/unsubscribe"
	"posthouse/appliance/webapp/unsubscribe/unsubscribetest"
	"posthouse/mailstore"
)

const newsletter = unsubscribetest.Newsletter

func newListFixture(t *testing.T, options ...func(*fakes)) (mailPageFixture, *unsubscribetest.List) {
	list := unsubscribetest.New(t)
	base, mail, _ := newWebmail(t, append(options, func(d *fakes) {
		d.Unsubscribe = unsubscribe.New(list.Connect(parttest.NewOffice(t)))
		d.Senders = func(u portal.User) []string { return []string{u.Address, "info@company.test"} }
	})...)
	return mailPageFixture{t: t, url: base, mail: mail}, list
}

// confirmation stores a message and follows its Unsubscribe link.
func (f mailPageFixture) confirmation(message string) element {
	f.t.Helper()
	return f.get(f.open(f.store(inbox, message, time.Hour)).find(".author", "@data-panel").attr("href"), "en").find("main")
}

func TestUnsubscribeWithoutJavaScript(t *testing.T) {
	f, list := newListFixture(t)
	f.store(inbox, strings.NewReplacer("<deals.", "<other-deals.", "January prices", "Another list").Replace(newsletter), 2*time.Hour)
	f.store(inbox, strings.Replace(newsletter, "January", "December", 1), 3*time.Hour)
	page := f.confirmation(list.Sign(newsletter))
	if text := page.text(); !strings.Contains(text, "Unsubscribe from Weekly Deals?") || !strings.Contains(text, "to lists.shop.test.") {
		t.Errorf("the confirmation reads %q", text)
	}
	if len(list.Requests()) > 0 {
		t.Fatal("a request was sent without confirmation")
	}
	client := newFormClient(t, f.url)
	list.RespondWith(http.StatusServiceUnavailable)
	client.press(page.find("form").attr("action"), "do", "unsubscribe")
	for _, text := range []string{"HTTP status 503", "Try again</button>", "Unsubscribe by email", "Go to website"} {
		client.wantText(text)
	}
	list.RespondWith(http.StatusOK)
	client.press(page.find("form").attr("action"), "do", "unsubscribe")
	for _, text := range []string{"Unsubscribed from Weekly Deals", "Archive 2 messages", "find=list%3A%3Cdeals.shop.test%3E", "message="} {
		client.wantText(text)
	}
	client.open("/webmail?find=list%3A%3Cdeals.shop.test%3E").wantText("2 messages found")
}

func TestUnsubscribeFallbacks(t *testing.T) {
	f, list := newListFixture(t)
	page := f.confirmation(strings.NewReplacer("To: anna", "To: info", "Weekly Deals", "").Replace(newsletter))
	links := page.all("a")
	if len(links) != 3 || page.find("button").node != nil || page.find("h1").text() != "Unsubscribe from Tool World?" {
		t.Fatalf("the confirmation reads %q", page.text())
	}
	got := []string{links[0].parameter("from"), links[0].parameter("to"), links[0].parameter("subject"), links[1].attr("href")}
	if !slices.Equal(got, []string{"info@company.test", "leave@shop.test", "Leave 42", "https://lists.shop.test/leave?id=42"}) {
		t.Errorf("got %q", got)
	}
	client := newFormClient(t, f.url)
	client.open(links[0].attr("href")).wantText(`value="Leave 42"`)

	tampered := f.confirmation(strings.Replace(list.Sign(newsletter), "id=42", "id=43", 1))
	client.press(tampered.find("form").attr("action"), "do", "unsubscribe").wantText("Nothing was sent")
	client.wantText("Unsubscribe by email")

	junk := f.store(string(mailstore.Junk), list.Sign(newsletter), time.Hour)
	client.press("/webmail/act?id="+junk.String(), "do", "unsubscribe").wantText("does not offer a way to unsubscribe")
	for name, page := range map[string]element{
		"junk": f.open(junk), "not a list": f.open(f.store(inbox, "From: ida@company.test\nSubject: Hi\n\nHello\n", time.Hour)),
	} {
		if author := page.find(".author").text(); author == "" || strings.Contains(author, "Unsubscribe") {
			t.Errorf("%s: the header reads %q", name, author)
		}
	}
	if requests := list.Requests(); len(requests) > 0 {
		t.Errorf("sent %+v", requests)
	}
}
