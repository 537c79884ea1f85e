package i18n

import (
	"io/fs"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

// textCall matches translatable page texts: {{say "…"}} and {{count .N "…"}} in templates, and
// T("…"), Count(n, "…"), Date(t, "…") and Text("…") in Go source.
var textCall = regexp.MustCompile(
	`(?:[({=]-?\s*(?:say|(?:count|date) (?:[.$\w]+|\([^()]*\))) |\b(?:T|Text)\(|\b(?:Count|Date)\([^"\n]+,\s+)"((?:[^"\\]|\\.)+)"`)

// fields finds the texts in struct fields of the administration pages. The second group matches if
// a value is appended to the text, which makes it a sentence of the operations catalogs.
var fields = regexp.MustCompile(`\b(?:(?:Title|Text|Button|ConfirmLabel|Message):\s+|x\.Title[^="]*= )"((?:[^"\\]|\\.)+)"( \+)?`)

// nonText matches false positives: comments, functions of the same names, and reads of an iCalendar property.
var nonText = regexp.MustCompile(`(?m)^\s*//.*$|\b(?:bytes|strings)\.Count\(|\.Text\("[A-Z][A-Z-]+"\)`)

// lineBreak separates the pieces of a string literal that is too long for one line.
var lineBreak = regexp.MustCompile(`" ?\+\n\s*"`)

// pageTexts returns all translatable texts of the pages, sorted.
func pageTexts(t *testing.T) []string {
	texts := append(slices.Concat(months, days), "Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun", "Drafts§folder", "Sent§folder",
		"Junk§folder", "Trash§folder", "Archive§folder")
	for _, dir := range []string{"core/i18n", "webapp/webmail", "webapp/contacts", "webapp/feeds", "users/layout", "users/welcome",
		"mailflow/mailinglists/notices.go", "mailflow/filtering/filtering.go", "data/hosted/labelnotices.go", "mailflow/sendercheck",
		"webapp/onboarding/pages", "webapp/onboarding/welcome.go", "data/migration", "webapp/scheduling", "users/portal", "webapp/preferences",
		"users/passwords/restriction.go", "webapp/eventtext", "mailflow/compose", "webapp/outbox", "webapp/signatures",
		"webapp/push", "webapp/calendar", "webapp/assistants/notice.go", "admin/ui", "admin/setup", "admin/screen", "admin/protect/sheet.go",
		"mailflow/officemail", "monitor/internetmail", "webapp/calendarserver", "webapp/mailsettings", "webapp/websignin",
		"users/autoconfig", "webapp/listpages", "mailflow/content", "webapp/outage", "mailflow/ruleform", "webapp/activesync/devices",
		"core/charset", "webapp/calendarfiles", "mailflow/recall", "../mailstore/calendars", "../freebusy/recurrence", "security"} {
		err := filepath.WalkDir(filepath.Join("../..", dir), func(path string, d fs.DirEntry, err error) error {
			if err != nil || d.IsDir() || strings.HasSuffix(path, "_test.go") || !slices.Contains([]string{".go", ".html"}, filepath.Ext(path)) {
				return err
			}
			b, err := os.ReadFile(path)
			b = lineBreak.ReplaceAll(nonText.ReplaceAll(b, nil), nil)
			found := textCall.FindAllSubmatch(b, -1)
			if dir == "admin/ui" {
				found = append(found, fields.FindAllSubmatch(b, -1)...)
			}
			for _, m := range found {
				if len(m) < 3 || m[2] == nil {
					texts = append(texts, string(m[1]))
				}
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	slices.Sort(texts)
	return slices.Compact(texts)
}

var verb = regexp.MustCompile(`%[a-z]`)

func TestPageTextsAreTranslated(t *testing.T) {
	texts := pageTexts(t)
	if len(texts) < 50 {
		t.Fatalf("only %d texts were found", len(texts))
	}
	for _, l := range All[1:] {
		for _, text := range texts {
			with, ok := l.catalog().texts[text]
			if !ok {
				t.Errorf("%s: %q is missing", l.Name, text)
				continue
			}
			want := verb.FindAllString(strings.Split(text, "|")[0], -1)
			for form := range strings.SplitSeq(with, "|") {
				if got := verb.FindAllString(form, -1); !slices.Equal(got, want) {
					t.Errorf("%s: %q has %v, the English text %v", l.Name, form, got, want)
				}
			}
		}
		for text := range l.catalog().texts {
			if !slices.Contains(texts, text) {
				t.Errorf("%s: %q is unused", l.Name, text)
			}
		}
	}
}

func TestPluralsAndDatesAreLocalized(t *testing.T) {
	const text = "%d message moved|%d messages moved"
	cs, now := ByCode("cs"), time.Date(2026, 12, 24, 10, 0, 0, 0, time.UTC)
	for n, want := range map[int]string{1: "1 zpráva přesunuta", 2: "2 zprávy přesunuty", 5: "5 zpráv přesunuto", 0: "0 zpráv přesunuto"} {
		if got := cs.Count(n, text); got != want {
			t.Errorf("%d: %q, want %q", n, got, want)
		}
	}
	for _, c := range []struct{ code, want string }{{"en", "Thursday, 24 December 10:00"}, {"cs", "čtvrtek 24. prosince 10:00"},
		{"de", "Donnerstag, 24. Dezember 10:00"}} {
		if got := ByCode(c.code).Date(now, "Monday, 2 January 15:04"); got != c.want {
			t.Errorf("%s: %q, want %q", c.code, got, c.want)
		}
	}
	if got := cs.Date(now, "Mon"); got != "čt" {
		t.Errorf("a Thursday is %q", got)
	}
	for ago, want := range map[time.Duration]string{2 * time.Hour: "08:00", 30 * time.Hour: "st", 30 * 24 * time.Hour: "24. listopadu",
		400 * 24 * time.Hour: "19. listopadu 2025"} {
		if got := cs.ShortDate(now.Add(-ago), now); got != want {
			t.Errorf("%v ago: %q, want %q", ago, got, want)
		}
	}
	for accept, want := range map[string]string{"cs-CZ,cs;q=0.9,en;q=0.8": "cs", "fr, de;q=0.7": "de", "": "en", "sk": "en"} {
		if got := FromAcceptLanguage(accept).Code; got != want {
			t.Errorf("%q: %s, want %s", accept, got, want)
		}
	}
}

func TestLanguageSelectionIsStoredInACookie(t *testing.T) {
	cookies := ""
	for _, c := range []struct{ address, want string }{
		{"/me", "de"}, {"/me?language=cs", "cs"}, {"/webmail", "cs"}, {"/me?language=xx", "de"}, {"/me?language=cs", "cs"},
		{"/me?language=", "de"}, {"/webmail", "de"},
	} {
		r, w := httptest.NewRequest("GET", c.address, nil), httptest.NewRecorder()
		r.Header.Set("Accept-Language", "de")
		r.Header.Set("Cookie", cookies)
		if got := FromRequest(r).Code; got != c.want {
			t.Errorf("%s: %s, want %s", c.address, got, c.want)
		}
		SaveSelection(w, r)
		for _, k := range w.Result().Cookies() {
			if cookies = k.Name + "=" + k.Value; k.MaxAge < 0 {
				cookies = ""
			}
		}
	}
}

// These patterns find the visible text of a template. ignoredMarkup matches the parts that need no translation.
var (
	ignoredMarkup = regexp.MustCompile(`(?s)\{\{.*?\}\}|<code.*?</code>|<pre.*?</pre>|<title>.*?</title>`)
	element       = regexp.MustCompile(`(?s)<[^<>]*>`)
	attribute     = regexp.MustCompile(`(?:placeholder|aria-label|title|data-l)="([^"]*)"`)
	word          = regexp.MustCompile(`\pL{3,}`)
	sentence      = regexp.MustCompile(`^\pL+ \pL+`)
)

// untranslatedWords are the same in every language.
var untranslatedWords = []string{"Posthouse", "JSON", "TCP", "UDP", "Let", "Encrypt"}

func TestAdminPagesHaveNoUntranslatedText(t *testing.T) {
	pages, err := filepath.Glob("../../admin/*/pages/*.html")
	if err != nil || len(pages) < 20 {
		t.Fatal(pages, err)
	}
	for _, page := range pages {
		b, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		text := ignoredMarkup.ReplaceAllString(string(b), "")
		for _, w := range word.FindAllString(element.ReplaceAllString(text, "\n"), -1) {
			if !slices.Contains(untranslatedWords, w) {
				t.Errorf("%s has the untranslated text %q", page, w)
			}
		}
		for _, a := range attribute.FindAllStringSubmatch(text, -1) {
			if sentence.MatchString(a[1]) {
				t.Errorf("%s has the untranslated text %q", page, a[1])
			}
		}
	}
}
