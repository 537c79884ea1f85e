package layout

import (
	"embed"
	"fmt"
	"html/template"
	"regexp"
	"slices"
	"strings"
)

// iconFiles holds unchanged files of the npm package lucide-static. Their license is icons/LICENSE.
//
//go:embed icons/*.svg
var iconFiles embed.FS

// repeatedIcons appear in many rows of one page. The "top" template defines each of them once as a
// symbol, whether the page uses it or not, so that a fragment that is loaded later can refer to it.
var repeatedIcons = []string{"calendar", "flag", "folder", "forward", "paperclip", "reply", "x"}

// Size and stroke are attributes, and the shapes are in the page, because the office that serves the
// static files may be older than the one that renders the page.
const (
	iconTag        = `<svg class="icon" width="18" height="18" aria-hidden="true"`
	iconAttributes = ` viewBox="0 0 24 24" fill="none" stroke="currentColor" stroke-width="2" stroke-linecap="round" stroke-linejoin="round"`
)

var (
	svgContent    = regexp.MustCompile(`(?s)<svg[^>]*>(.*)</svg>`)
	svgWhitespace = regexp.MustCompile(`\s*\n\s*`)
	iconShapes    = readIconShapes()
)

// readIconShapes returns the content of each icon's svg element, by icon name.
func readIconShapes() map[string]string {
	entries, err := iconFiles.ReadDir("icons")
	if err != nil {
		panic(err) // the directory is embedded
	}
	shapes := map[string]string{}
	for _, entry := range entries {
		text, err := iconFiles.ReadFile("icons/" + entry.Name())
		if err != nil {
			panic(err)
		}
		content := svgWhitespace.ReplaceAllString(string(svgContent.FindSubmatch(text)[1]), " ")
		shapes[strings.TrimSuffix(entry.Name(), ".svg")] = strings.NewReplacer(" />", "/>", " <", "<").Replace(strings.TrimSpace(content))
	}
	return shapes
}

// Icon returns the SVG markup of the named icon from the Lucide set. The page must include the "top"
// template. The icon is hidden from screen readers, so the control that contains it needs its own
// label. Templates call it as {{icon "archive"}}.
func Icon(name string) (template.HTML, error) {
	shapes, ok := iconShapes[name]
	switch {
	case !ok:
		return "", fmt.Errorf("unknown icon %q", name)
	case slices.Contains(repeatedIcons, name):
		return template.HTML(iconTag + `><use href="#icon-` + name + `"/></svg>`), nil
	}
	return template.HTML(iconTag + iconAttributes + ">" + shapes + "</svg>"), nil
}

// iconSymbols returns the definitions of repeatedIcons.
func iconSymbols() template.HTML {
	var b strings.Builder
	b.WriteString("<div hidden><svg>")
	for _, name := range repeatedIcons {
		b.WriteString(`<symbol id="icon-` + name + `"` + iconAttributes + ">" + iconShapes[name] + "</symbol>")
	}
	b.WriteString("</svg></div>")
	return template.HTML(b.String())
}
