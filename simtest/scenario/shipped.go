package scenario

import (
	"embed"
	"fmt"
	"io/fs"
	"strings"
)

//go:embed shipped/*.toml
var shipped embed.FS

// Shipped returns the sorted names of the built-in scenarios.
func Shipped() (names []string) {
	files, _ := fs.ReadDir(shipped, "shipped") // cannot fail for an embedded directory
	for _, f := range files {
		names = append(names, strings.TrimSuffix(f.Name(), ".toml"))
	}
	return names
}

// Open returns the text of a built-in scenario.
func Open(name string) (string, error) {
	text, err := shipped.ReadFile("shipped/" + name + ".toml")
	if err != nil {
		return "", fmt.Errorf("no built-in scenario %q; the built-in scenarios are %s", name, strings.Join(Shipped(), ", "))
	}
	return string(text), nil
}
