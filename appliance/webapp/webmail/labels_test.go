package webmail

import (
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/webapp/browsertest"
	"posthouse/mailstore"
	"posthouse/mailstore/labels"
	"posthouse/mailstore/rules"
)

func (e element) texts(selector string) string {
	var all []string
	for _, found := range e.all(selector) {
		all = append(all, found.text())
	}
	return strings.Join(all, ", ")
}

func (f mailPageFixture) saveLabel(mailbox string, l labels.Label) mailstore.Flag {
	f.t.Helper()
	l, err := f.mail.ChangeLabel(f.t.Context(), mailbox, l)
	if err != nil {
		f.t.Fatal(err)
	}
	return l.Keyword
}

func TestInboxShowsLabelsOnlyToTheirUsers(t *testing.T) {
	f := newMailPageFixture(t)
	page := f.open(f.store(inbox, f.sample("thread-2"), 0, "NonJunk", "$Forwarded", "$MailFlagBit0"))
	shown := page.texts(".label") + page.texts(".labels") + page.texts("@data-label")
	if shown != "" || page.find("#folders").texts("h2") != "Folders" {
		t.Errorf("without labels, the page shows their heading or %q", shown)
	}

	f.storeNumbered(pageSize)
	f.store(inbox, f.sample("thread-1"), 2*time.Hour, "$label1") // on the second page
	for language, want := range map[string]string{"en": "Important", "cs": "Důležité", "de": "Wichtig"} {
		if got := f.get("/webmail", language).find(".row").texts(".label"); got != want {
			t.Errorf("the conversation has the labels %q, want %q", got, want)
		}
	}
}

func TestEachMailboxHasItsOwnLabels(t *testing.T) {
	f := newSearchFixture(t)
	urgent := f.saveLabel(inbox, labels.Label{Keyword: "$label1", Name: "Velmi nutné"})
	odd := f.saveLabel(inbox, labels.Label{Name: `<b>"請求" (x)*`})
	f.saveLabel(salesInbox, labels.Label{Name: "Trash"})
	own := f.store(inbox, "Subject: mine\n\n", time.Minute, urgent, odd)
	shared := f.store(salesInbox, "Subject: ours\n\n", 2*time.Minute, f.saveLabel(salesInbox, labels.Label{Name: "Velmi nutné"}))
	f.store(salesInbox, "Subject: important\n\n", 3*time.Minute, "$label1")

	for search, want := range map[string]string{
		"label:velmi-nutne":                              "mine",
		`label:"Velmi nutné" in:anywhere`:                "mine, ours",
		"label:important in:anywhere":                    "important",
		"in:inbox -label:velmi-nutne":                    "own, lookalike",
		"label:{important velmi-nutne} in:" + salesInbox: "ours, important",
		"label:trash":                                    "deleted",
	} {
		if got := f.get("/webmail?find="+url.QueryEscape(search), "en").texts(".subject"); got != want {
			t.Errorf("%s finds %q, want %q", search, got, want)
		}
	}

	for mailbox, want := range map[string]string{inbox: `<b>"請求" (x)*: mine`, salesInbox: "Important: important"} {
		link := f.get("/webmail?in="+mailbox, "en").find("@data-label")
		if got := link.text() + ": " + f.get(link.attr("href"), "en").texts(".subject"); got != want {
			t.Errorf("the first label of %s is %q, want %q", mailbox, got, want)
		}
	}

	c := newFormClient(t, f.url)
	c.press("/webmail/act", "do", "label "+string(odd), "id", shared.String()).wantText("Each mailbox has its own labels")
	c.press("/webmail/act", "do", "label $label1", "id", shared.String(), "id", own.String()).wantText("Each mailbox has its own labels")
	c.press("/webmail/act", "do", "flag", "all", fmt.Sprint(time.Now().Unix()), "back", "/webmail?scope=*&find=label:velmi-nutne")
	c.wantText("2 messages flagged")
}

func TestLabelRefusalsNameTheirReason(t *testing.T) {
	base, mail, _ := newWebmail(t, func(d *fakes) {
		if err := d.Rules().SetList(t.Context(), formUser.Mailbox, []rules.Rule{{Then: rules.Action{Label: "k1"}}}); err != nil {
			t.Fatal(err)
		}
	})
	var keywords []mailstore.Flag
	for i := range mailstore.MaxKeywords {
		keywords = append(keywords, mailstore.Flag(fmt.Sprint("k", i)))
	}
	id := mailPageFixture{t: t, mail: mail}.store(inbox, "Subject: full\n\n", 0, keywords...).String()

	c := newFormClient(t, base)
	c.press("/webmail/act", "do", "newlabel", "id", id, "name", strings.Repeat("x", 61)).wantText("at most 60 characters")
	c.wantText(id)
	c.press("/webmail/act", "do", "newlabel", "id", id, "name", "More").wantText("at most 59 different labels")
	c.press("/webmail/act", "do", "savelabel", "keyword", "k1", "name", "k2").wantText("already exists")
	c.press("/webmail/act", "do", "deletelabel", "keyword", "k1", "agreed", "yes").wantText("One of your rules")
	c.press("/webmail/act", "do", "deletelabel", "keyword", "k2", "agreed", "yes")
	c.press("/webmail/act", "do", "label More", "id", id).wantText("Label “More” added")
}

// waitForLabels waits until the rows have these labels. "|" separates the rows.
func (b mailPageBrowser) waitForLabels(want string) {
	b.t.Helper()
	b.Wait(fmt.Sprintf(`document.documentElement.dataset.connection === "open" && !document.querySelector(".htmx-request") &&
		[...document.querySelectorAll(".row")].map((r) => [...r.querySelectorAll(".label")].map((l) => l.textContent)).join("|") === %q`, want))
}

func (b mailPageBrowser) auditLabels(name string) {
	b.t.Helper()
	if dir := os.Getenv("PICTURES"); dir != "" {
		b.Screenshot(filepath.Join(dir, "labels-"+name+".png"))
	}
	b.Wait(`[...document.querySelectorAll("#tools, .chosen")].every((bar) => bar.scrollWidth <= bar.clientWidth && bar.clientHeight < 60)`)
	b.Press("Escape") // an open menu covers other controls
	b.Audit()
}

// TestPartLabels uses labels in Chromium, with real key, mouse and touch events.
func TestPartLabels(t *testing.T) {
	f := newMailPageFixture(t)
	b := mailPageBrowser{browsertest.Start(t), f, newFaultyLine(t, f.url)}
	f.storeNumbered(3)

	b.visit("/webmail")
	b.Press("j")
	b.waitForConversation("Mail 02")
	b.auditLabels("none")
	b.Press("l")
	b.Wait(`document.activeElement.name === "name"`)
	b.Type("Účty\n")
	b.waitForLabels("Účty||")
	b.Press("l")
	b.Press("Enter")
	b.waitForLabels("||")
	b.Press("z")
	b.waitForLabels("Účty||")

	b.Drag(".row:not(.open) .subject", "#folders [data-label]")
	b.waitForLabels("Účty|Účty|")
	b.Click("#folders [data-label]")
	b.waitForLabels("Účty|Účty")
	b.Click("#folders [href*='panel=labels']")
	b.Click(".label-list a")
	b.WaitText("h2", "Edit label")
	b.Fill("[name=name]", "Bills")
	b.Click(".label-colors .hue3")
	b.Click("[value=savelabel]")
	b.WaitText(".label-list .hue3", "Bills")

	b.Phone()
	b.visit("/webmail")
	for _, want := range []string{"Bills|Bills|Bills", "||", "Bills|Bills|Bills"} {
		b.Click(".filters > input")
		b.Click(".chosen .labels summary")
		b.ClickText(".chosen .labels button", "Bills")
		b.waitForLabels(want)
	}
	b.Click(".elsewhere summary")
	b.Click(".elsewhere [href*='panel=labels']")
	b.Click(".label-list a")
	b.Click("[value=deletelabel]")
	b.Click("[name=agreed] ~ button")
	b.WaitText("h2", "New label")
	b.visit("/webmail")
	b.waitForLabels("||")

	long := f.saveLabel(inbox, labels.Label{Name: strings.Repeat("請求書", 20), Color: 6})
	ref := f.store(inbox, f.sample("thread-1"), 0, "$label2", "$label4", long)
	for _, language := range []string{"en", "cs", "de"} {
		b.line.set(func(_ http.ResponseWriter, r *http.Request) bool {
			r.Header.Set("Accept-Language", language)
			return false
		})
		b.Dark(language == "cs")
		for size, resize := range map[string]func(){"1280": b.Desktop, "390": b.Phone} {
			resize()
			b.visit("/webmail?open=" + ref.String())
			b.WaitText("#read", labels.DefaultNames(language)[1])
			b.Click("#tools .labels summary")
			b.auditLabels("menu-" + language + size)
			b.visit("/webmail")
			b.Click(".filters > input")
			b.auditLabels("list-" + language + size)
			b.Open(b.line.URL + labelsURL(inbox))
			b.auditLabels("page-" + language + size)
		}
	}
}

func TestLabelNamedDoneIsNotTheMarkOfFinishedWork(t *testing.T) {
	f := newSearchFixture(t)
	f.store(salesInbox, "Subject: finished\n\n", 0, "done")
	newFormClient(t, f.url).press("/webmail/act", "do", "savelabel", "in", salesInbox, "name", "Done")
	page := f.get("/webmail?in="+salesInbox, "en")
	if page.find("@data-label").text() != "Done" || page.find(".row").texts(".label") != "" {
		t.Error("the label is missing, or the finished message has it")
	}
}
