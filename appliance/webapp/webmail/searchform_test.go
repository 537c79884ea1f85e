package webmail

import (
	"io/fs"
	"net/url"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

func formOf(search string) (searchForm, string) {
	d := testParser("en")
	return parseSearchForm(search, d, func(name string) string { return map[string]string{"plans": "Plans"}[name] })
}

func TestSearchFormAndQueryAgree(t *testing.T) {
	for search, form := range map[string]searchForm{
		"":                                         {},
		`from:"Ida Hill" OR from:tom to:anna`:      {From: "Ida Hill OR tom", To: "anna"},
		`subject:a OR subject:b subject:"c d"`:     {Subject: `a OR b "c d"`},
		`offer OR quote -lunch -"big room"`:        {Words: "offer OR quote", Without: `lunch "big room"`},
		"since:2026-03-01 before:2026-04-01":       {Since: "2026-03-01", Until: "2026-03-31"},
		"is:unread is:flagged has:file":            {Filters: []string{"is:unread", "is:flagged", "has:file"}},
		"from:a from:b OR to:c older_than:1y 2026": {From: "a", Words: "from:b OR to:c older_than:1y 2026"},
		"is:unread OR is:flagged in:nowhere":       {Words: "is:unread OR is:flagged in:nowhere"},
	} {
		if got := form.query(); got != search {
			t.Errorf("%+v: got %s, want %s", form, got, search)
		}
		if got, _ := formOf(search); !reflect.DeepEqual(got, form) {
			t.Errorf("%s: got %+v, want %+v", search, got, form)
		}
	}
	got, folder := formOf("in:plans has:attachment on:2025")
	if want := (searchForm{Since: "2025-01-01", Until: "2025-12-31", Filters: []string{"has:file"}}); !reflect.DeepEqual(got, want) ||
		folder != "Plans" {
		t.Errorf("got %+v in %q", got, folder)
	}
}

// Whatever is typed into the text fields, the other conditions still apply.
func FuzzSearchForm(f *testing.F) {
	f.Add(`Ida "Hill`, `a OR`, `OR b OR`, `-c OR "d`)
	f.Add(`(a`, `-(b {c) d`, `{e AND`, `--{f`)
	f.Add(` OR `, `"`, `e OR OR`, `- OR`)
	f.Fuzz(func(t *testing.T, from, subject, words, without string) {
		search := searchForm{From: from, Subject: subject, Words: words, Without: without, Filters: []string{"has:file"}}.query()
		form, _ := formOf(search)
		for _, text := range []string{search, form.query()} {
			if q := testParser("en").parse(text); !q.HasAttachments && !strings.Contains(q.refusal, "at most") {
				t.Errorf("%q does not require an attachment", text)
			}
		}
	})
}

func TestSearchFormWithoutJavaScript(t *testing.T) {
	f := newMailPageFixture(t)
	for subject, received := range map[string]string{"before": "2020-02-29T23:59:00Z", "first": "2020-03-01T00:00:00Z",
		"last": "2020-03-31T23:59:00Z", "after": "2020-04-01T00:00:01Z"} {
		at, _ := time.Parse(time.RFC3339, received)
		f.store(inbox, "From: ida@company.test\nSubject: "+subject+"\n\nHello\n", time.Since(at)-time.Millisecond)
	}
	link := f.get("/webmail?in=INBOX&find=from:ida&sort=oldest", "en").find(".search-box", "a")
	form := f.get(link.attr("href"), "en").find("main", "form")
	fields := url.Values{"in": {form.find("@selected").attr("value")}}
	for _, input := range form.all("input") {
		if input.attr("type") != "checkbox" {
			fields.Set(input.attr("name"), input.attr("value"))
		}
	}
	fields.Set("since", "2020-03-01")
	fields.Set("until", "2020-03-31")
	client := newFormClient(t, f.url).open("/webmail?" + fields.Encode())
	want := url.Values{"find": {"from:ida since:2020-03-01 before:2020-04-01"}, "in": {inbox}, "sort": {"oldest"}}
	if got := client.url.Query(); !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	var found []string
	for _, subject := range f.get(client.url.RequestURI(), "en").all(".subject") {
		found = append(found, subject.text())
	}
	if !slices.Equal(found, []string{"first", "last"}) {
		t.Errorf("found %q", found)
	}
	for query, message := range map[string]string{
		"words=kept&since=2020-03-02&until=2020-03-01":   "The end date is before the start date.",
		"words=kept&since=March":                         "Enter dates in the format",
		"words=kept&without=" + strings.Repeat("a+", 50): "at most 50 terms",
	} {
		client.open("/webmail?panel=search&" + query).wantText(message)
		client.wantText(`value="kept"`)
	}
}

func TestShortcutListIsComplete(t *testing.T) {
	var listed []string
	for _, group := range shortcutGroups() {
		for _, s := range group.Shortcuts {
			listed = append(listed, strings.TrimPrefix(s.Keys[0], "Shift+"))
		}
	}
	names, err := fs.Glob(pages, "pages/*.html")
	if err != nil || len(names) == 0 {
		t.Fatal(names, err)
	}
	for _, name := range names {
		text, _ := pages.ReadFile(name)
		for _, match := range regexp.MustCompile(`data-key="([^"]+)"`).FindAllStringSubmatch(string(text), -1) {
			if !slices.Contains(listed, match[1]) {
				t.Errorf("%s: the shortcut %s is not listed", name, match[1])
			}
		}
	}
}
