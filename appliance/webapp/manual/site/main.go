// Command site writes the manual, the changelog and the security policy as HTML files that need no server.
// packaging/release runs it at the top of the source tree, with the release's folder as the argument.
package main

import (
	"bytes"
	_ "embed"
	"fmt"
	"html/template"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"posthouse/appliance/webapp/manual"
)

//go:embed page.html
var frame string

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: site FOLDER")
		os.Exit(2)
	}
	if err := write(os.DirFS("."), os.Args[1]); err != nil {
		fmt.Fprintln(os.Stderr, "write the manual:", err)
		os.Exit(1)
	}
}

// write copies the documents of a source tree to the same paths in dir, and converts their Markdown.
func write(tree fs.FS, dir string) error {
	names := []string{"CHANGELOG.md", "SECURITY.md", "docs/openapi.json"}
	for _, pattern := range []string{"docs/*.md", "docs/*.png", "docs/*.svg"} {
		matches, _ := fs.Glob(tree, pattern) // the patterns are valid
		names = append(names, matches...)
	}
	if err := os.MkdirAll(filepath.Join(dir, "docs"), 0o755); err != nil {
		return err
	}

	for _, name := range names {
		content, err := fs.ReadFile(tree, name)
		if err == nil && path.Ext(name) == ".md" {
			content, err = render(name, content, names)
		}
		if err == nil {
			err = os.WriteFile(filepath.Join(dir, publishedName(name)), content, 0o644)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

func publishedName(name string) string {
	if page, ok := strings.CutSuffix(name, ".md"); ok {
		return page + ".html"
	}
	return name
}

// render returns a whole page. A link to a file of the source tree becomes text, unless that file is among the published ones.
func render(name string, source []byte, published []string) ([]byte, error) {
	body, err := manual.HTML(source, func(destination string) string {
		file, _, _ := strings.Cut(destination, "#")
		switch {
		case file == "" || strings.Contains(file, ":"):
			return destination
		case slices.Contains(published, path.Join(path.Dir(name), file)):
			return publishedName(file) + destination[len(file):]
		}
		return ""
	})
	if err != nil {
		return nil, err
	}

	title, _, _ := strings.Cut(strings.TrimPrefix(string(source), "# "), "\n")
	top := strings.Repeat("../", strings.Count(name, "/"))
	var page bytes.Buffer
	err = template.Must(template.New("").Parse(frame)).Execute(&page, map[string]any{"Title": title, "Top": top, "Body": body})
	return page.Bytes(), err
}
