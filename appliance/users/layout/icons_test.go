package layout

import (
	"encoding/xml"
	"regexp"
	"strings"
	"testing"
)

func TestIconsAreWellFormedAndSelfContained(t *testing.T) {
	symbols := string(iconSymbols())
	for name, shapes := range iconShapes {
		markup, err := Icon(name)
		if err != nil {
			t.Fatal(err)
		}
		if err := xml.Unmarshal([]byte(markup), new(struct{})); err != nil || !strings.HasPrefix(shapes, "<") {
			t.Errorf("%s: %v in %s", name, err, markup)
		}
		if strings.Contains(string(markup), "<use") {
			if len(markup) > 100 || !strings.Contains(symbols, `id="icon-`+name+`"`+iconAttributes+">"+shapes) {
				t.Errorf("%s is not a short reference to its symbol: %s", name, markup)
			}
		} else if !strings.Contains(string(markup), shapes) {
			t.Errorf("%s has no shapes: %s", name, markup)
		}
	}
	if _, err := Icon("no-such-icon"); err == nil {
		t.Error("an unknown icon was accepted")
	}
}

// A template names an icon in a call of icon. Go code returns the name from a method called Icon, or sets such a field.
func TestEveryIconIsUsed(t *testing.T) {
	var uses strings.Builder
	use := regexp.MustCompile(`(?s)\b[iI]con:? "[\w-]+"|\) Icon\(\) string \{.*?\n\}`)
	for _, text := range readFiles(t, "../../*/*/pages/*.html", "../../*/*/*/pages/*.html",
		"../../webapp/webmail/*.go", "../../admin/ui/*.go") {
		uses.WriteString(strings.Join(use.FindAllString(text, -1), " "))
	}
	for name := range iconShapes {
		if !strings.Contains(uses.String(), `"`+name+`"`) {
			t.Errorf("icons/%s.svg is not used", name)
		}
	}
	// Otherwise a wrong name would fail only when a user reaches that part of the page.
	for _, call := range regexp.MustCompile(`\b[iI]con:? "([\w-]+)"`).FindAllStringSubmatch(uses.String(), -1) {
		if iconShapes[call[1]] == "" {
			t.Errorf("icons/%s.svg is missing", call[1])
		}
	}
}
