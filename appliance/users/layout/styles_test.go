package layout

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// readFiles returns the text of all files that match one of the patterns, by path.
func readFiles(t *testing.T, patterns ...string) map[string]string {
	t.Helper()
	all := map[string]string{}
	for _, pattern := range patterns {
		paths, err := filepath.Glob(pattern)
		if err != nil || len(paths) == 0 {
			t.Fatal(pattern, paths, err)
		}
		for _, path := range paths {
			text, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			all[path] = string(text)
		}
	}
	return all
}

// A new style for the admin console must not be able to break a user page.
func TestUserPagesDoNotLoadAdminStyles(t *testing.T) {
	for path, text := range readFiles(t, "../../*/*/pages/*.html", "../../*/*/*/pages/*.html") {
		administrators := strings.HasPrefix(path, "../../admin/")
		if !administrators && strings.Contains(text, "administration.css") {
			t.Errorf("%s loads the styles of the admin console", path)
		}
	}
}

func TestEveryStyleIsUsed(t *testing.T) {
	used := map[string]bool{}
	word := regexp.MustCompile(`[A-Za-z][\w-]*`)
	for path, text := range readFiles(t, "../../*/*/pages/*.html", "../../*/*/*/pages/*.html", "../../*/*/static/*.js", "../../*/*/*.go",
		"../../security/*/*/*.go") {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		for _, w := range word.FindAllString(text, -1) {
			used[w] = true
		}
	}
	comments, selectors := regexp.MustCompile(`(?s)/\*.*?\*/`), regexp.MustCompile(`[^{};]*\{`)
	class := regexp.MustCompile(`\.([A-Za-z][\w-]*)`)
	for path, text := range readFiles(t, "../../*/*/static/*.css", "../../*/*/pages/*.css") {
		styles := strings.Join(selectors.FindAllString(comments.ReplaceAllString(text, ""), -1), "")
		for _, c := range class.FindAllStringSubmatch(styles, -1) {
			// level2 is written as level{{.Level}}
			if !used[c[1]] && !used[strings.TrimRight(c[1], "0123456789")] {
				t.Errorf("%s: no page has the class %q", path, c[1])
			}
		}
	}
}
