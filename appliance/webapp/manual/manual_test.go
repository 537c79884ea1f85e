package manual

import (
	"html"
	"io/fs"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"posthouse/appliance/core/api"
	"posthouse/appliance/users/layout"
	"posthouse/appliance/webapp/browsertest"
	"posthouse/docs"
)

func get(h http.Handler, path string) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
	return w
}

// headings returns the IDs of a page's headings.
func headings(body string) (ids []string) {
	for _, match := range regexp.MustCompile(`<h\d id="([^"]*)"`).FindAllStringSubmatch(body, -1) {
		ids = append(ids, match[1])
	}
	return ids
}

// TestEveryLinkResolves crawls the manual from its table of contents and from the webmail's Help links. That includes the links
// that replace moved sections.
func TestEveryLinkResolves(t *testing.T) {
	h := newHandler(slog.New(slog.DiscardHandler))
	servedByNode := []string{"/", "/static/icon.svg", "/static/style.css", api.OpenAPIPath}
	link := regexp.MustCompile(`<(?:a|img|link) [^>]*?(?:href|src)="([^"]*)"`)
	bodies, headingsOf := map[string]string{}, map[string][]string{}
	var visit func(from, path string)
	visit = func(from, path string) {
		if _, ok := bodies[path]; ok {
			return
		}
		w := get(h, path)
		if bodies[path] = w.Body.String(); w.Code != http.StatusOK || !strings.HasPrefix(path, prefix) {
			t.Errorf("%s links to %s, which does not exist", from, path)
			return
		}
		headingsOf[path] = headings(bodies[path])
		for _, match := range link.FindAllStringSubmatch(bodies[path], -1) {
			target, err := (&url.URL{Path: path}).Parse(html.UnescapeString(match[1]))
			if err != nil {
				t.Errorf("%s: %v", path, err)
			} else if target.Scheme == "" && !slices.Contains(servedByNode, target.Path) {
				visit(path, target.Path)
				if target.Fragment != "" && !slices.Contains(headingsOf[target.Path], target.Fragment) {
					t.Errorf("%s links to %s, which has no such heading", path, target)
				}
			}
		}
	}
	visit("the admin console", prefix)
	for _, section := range []string{"mail", "calendar", "people", "settings"} {
		visit("the webmail", layout.Page{Section: section}.HelpURL())
	}
	for _, page := range unlistedPages() {
		visit("a bookmark", page.Path)
	}

	names, err := fs.Glob(docs.Files, "*.md")
	if err != nil || len(names) < 20 {
		t.Fatalf("found %d pages, %v", len(names), err)
	}
	for _, name := range names {
		name = strings.TrimSuffix(name, ".md")
		if name != contentsName && !strings.Contains(bodies[prefix+name], "<h1 id=") {
			t.Errorf("%s is not listed in docs/README.md or has no title", name)
		}
		source, _ := Source(name)
		for _, match := range regexp.MustCompile(`\]\((\.\./[^)#]+)`).FindAllSubmatch(source, -1) {
			if _, err := os.Stat(filepath.Join("../../../docs", string(match[1]))); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		}
	}
	for _, path := range []string{prefix + "none", prefix + "none.png", prefix + "backup.md"} {
		if code := get(h, path).Code; code != http.StatusNotFound {
			t.Errorf("%s: got status %d", path, code)
		}
	}
}

// Bookmarks and other sites lead to the URLs of the manuals from 1.6 on. RECORD_RELEASE=1 adds the current ones to the list.
func TestReleasedURLsKeepWorking(t *testing.T) {
	const list = "testdata/released.txt"
	text, err := os.ReadFile(list)
	released := strings.Fields(string(text))
	if err != nil || len(released) == 0 {
		t.Fatalf("found %d URLs, %v", len(released), err)
	}
	h := newHandler(slog.New(slog.DiscardHandler))
	for _, u := range released {
		path, id, hasID := strings.Cut(u, "#")
		w := get(h, path)
		if w.Code == http.StatusFound {
			w = get(h, w.Header().Get("Location"))
		}
		if w.Code != http.StatusOK {
			t.Errorf("%s: got status %d", u, w.Code)
		}
		if n := strings.Count(w.Body.String(), ` id="`+id+`"`); hasID && n != 1 {
			t.Errorf("%s occurs %d times, want once: as a heading or in moved.txt", u, n)
		}
	}
	if os.Getenv("RECORD_RELEASE") == "" {
		return
	}
	for _, page := range Pages() {
		for _, id := range headings(get(h, page.Path).Body.String()) {
			released = append(released, page.Path+"#"+id)
		}
	}
	slices.Sort(released)
	if err := os.WriteFile(list, []byte(strings.Join(slices.Compact(released), "\n")+"\n"), 0o644); err != nil {
		t.Fatal(err)
	}
}

func TestPartOldAnchorsLeadToMovedSections(t *testing.T) {
	server := httptest.NewServer(newHandler(slog.New(slog.DiscardHandler)))
	t.Cleanup(server.Close)
	b := browsertest.Start(t)
	for old, heading := range map[string]string{
		"version-reference#after-finalizing":             "Company settings",    // on another page
		"version-reference#version-numbers":              "Version numbers",     // moved with its page
		"version-reference#mixed-versions-and-rollbacks": "Roll back an office", // also renamed
		"security#app-passwords":                         "App passwords",       // not moved
	} {
		b.Open(server.URL + prefix + old)
		b.WaitText(":is(h1, h2):target", heading)
	}

	b.DisableScripts()
	b.Open(server.URL + prefix + "version-reference#after-finalizing")
	b.Click(".moved:target")
	b.WaitText("h2:target", "Company settings")
}

func TestContentsHaveThePagesTitles(t *testing.T) {
	for _, page := range Pages() {
		source, _ := Source(page.Name)
		if !strings.HasPrefix(string(source), "# "+page.Title+"\n") {
			t.Errorf("docs/README.md lists %s.md as %q, which is not its title", page.Name, page.Title)
		}
	}
}

func TestContentsOmitUnlistedPages(t *testing.T) {
	h := newHandler(slog.New(slog.DiscardHandler))
	body := get(h, prefix).Body.String()
	for _, page := range unlistedPages() {
		if strings.Contains(body, `href="`+page.Path+`"`) {
			t.Errorf("the table of contents links to %s", page.Path)
		}
	}
}

func TestConvert(t *testing.T) {
	doc, err := convert([]byte("## Use `log_level`, é!\n## Same\n## Same\n<script>x</script>\n\n" +
		"[a](backup.md#keys) [the *log*](../CHANGELOG.md) `<table>`\n\n| A |\n|--:|\n| 1 |\n"))
	if err != nil || strings.Contains(string(doc.Body), "<script") {
		t.Fatal(doc.Body, err)
	}
	for _, want := range []string{`id="use-log_level-é"`, `id="same-1"`, `<div class="scroll" tabindex="0"><table>`, `<td align="right">`,
		`<a href="/help/backup#keys">a</a> the <em>log</em> <code>&lt;table&gt;</code>`} {
		if !strings.Contains(string(doc.Body), want) {
			t.Errorf("%s is missing in\n%s", want, doc.Body)
		}
	}
}
