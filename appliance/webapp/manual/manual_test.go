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
	"posthouse/docs"
)

func get(h http.Handler, path string) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
	return w
}

// TestEveryLinkResolves crawls the manual from its table of contents and from the webmail's Help links.
func TestEveryLinkResolves(t *testing.T) {
	h := newHandler(slog.New(slog.DiscardHandler))
	servedByNode := []string{"/", "/static/icon.svg", "/static/style.css", api.OpenAPIPath}
	link := regexp.MustCompile(`<(?:a|img|link) [^>]*?(?:href|src)="([^"]*)"`)
	bodies := map[string]string{}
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
		for _, match := range link.FindAllStringSubmatch(bodies[path], -1) {
			target, err := (&url.URL{Path: path}).Parse(html.UnescapeString(match[1]))
			if err != nil {
				t.Errorf("%s: %v", path, err)
			} else if target.Scheme == "" && !slices.Contains(servedByNode, target.Path) {
				visit(path, target.Path)
				if target.Fragment != "" && !strings.Contains(bodies[target.Path], ` id="`+target.Fragment+`"`) {
					t.Errorf("%s links to %s, which has no such heading", path, target)
				}
			}
		}
	}
	visit("the admin console", prefix)
	for _, section := range []string{"mail", "calendar", "people", "settings"} {
		visit("the webmail", layout.Page{Section: section}.HelpURL())
	}

	names, err := fs.Glob(docs.Files, "*.md")
	if err != nil || len(names) < 20 {
		t.Fatalf("found %d pages, %v", len(names), err)
	}
	for _, name := range names {
		name = strings.TrimSuffix(name, ".md")
		if !strings.Contains(bodies[prefix+name], "<h1 id=") {
			t.Errorf("%s is not linked or has no title", name)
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
