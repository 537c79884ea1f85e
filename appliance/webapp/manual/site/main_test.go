package main

import (
	"os"
	"path"
	"regexp"
	"strings"
	"testing"
)

func TestEveryLinkOfTheReleasesManualResolves(t *testing.T) {
	dir := t.TempDir()
	if err := write(os.DirFS("../../../.."), dir); err != nil {
		t.Fatal(err)
	}

	link := regexp.MustCompile(`<(?:a href|img src)="([^":#]*)(?:#([^"]*))?"`)
	contents := map[string]string{"index.html": ""} // packaging/release-page writes it
	var visit func(from, name string)
	visit = func(from, name string) {
		if _, ok := contents[name]; ok {
			return
		}
		content, err := os.ReadFile(path.Join(dir, name))
		if err != nil {
			t.Errorf("%s: %v", from, err)
		}
		contents[name] = string(content)

		for _, match := range link.FindAllStringSubmatch(contents[name], -1) {
			target := name
			if match[1] != "" {
				target = path.Join(path.Dir(name), match[1])
			}
			visit(name, target)
			if match[2] != "" && !strings.Contains(contents[target], ` id="`+match[2]+`"`) {
				t.Errorf("%s links to %s#%s, which has no such heading", name, target, match[2])
			}
		}
	}
	visit("index.html", "SECURITY.html")

	for name, want := range map[string]string{
		"docs/updates.html": `<a href="../CHANGELOG.html">changelog</a>`,
		"CHANGELOG.html":    "<title>Changelog · Posthouse</title>",
		"docs/concepts.svg": "<svg",
	} {
		if !strings.Contains(contents[name], want) {
			t.Errorf("%s lacks %s", name, want)
		}
	}
}
