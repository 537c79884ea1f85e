package footers

import (
	"cmp"
	"html"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/mailflow/content/sanitize"
	"posthouse/transport/footer"
)

var (
	placeholderPattern = regexp.MustCompile(`\{[A-Za-z_]+\}`)
	// separatorPattern divides a line into items, each of which is left out if its placeholders are all empty.
	separatorPattern = regexp.MustCompile(`[\s\x{a0}]*[|·•][\s\x{a0}]*|,[\s\x{a0}]+`)
)

// details maps placeholders to a sender's values, each of which is a single line.
type details map[string]string

func (d details) fill(s string) string {
	return placeholderPattern.ReplaceAllStringFunc(s, func(placeholder string) string { return d[placeholder] })
}

// lacksAll reports whether s has placeholders, and none of them has a value.
func (d details) lacksAll(s string) bool {
	found := placeholderPattern.FindAllString(s, -1)
	return len(found) > 0 && !slices.ContainsFunc(found, func(placeholder string) bool { return d[placeholder] != "" })
}

// render returns a sender's footer in both formats, or the zero value if no text remains of it.
func render(t apitypes.FooterTemplate, d details) footer.Footer {
	f := footer.Footer{Text: fillText(t.Text, d)}
	if t.HTML != "" {
		// The result becomes part of another document, so it must have balanced tags and no style sheet.
		f.HTML = strings.TrimSpace(sanitize.Fragment(fillHTML(t.HTML, d), func(src string) string {
			if !isPublicImage(src) {
				return ""
			}
			return src
		}))
	}
	if f.Text = cmp.Or(f.Text, footer.PlainText(f.HTML)); f.Text == "" {
		return footer.Footer{}
	}
	f.HTML = strings.ReplaceAll(cmp.Or(f.HTML, strings.ReplaceAll(html.EscapeString(f.Text), "\n", "<br>\n")), "\r", "")
	f.HTML = `<div style="margin-top:1em">` + f.HTML + "</div>"
	return f
}

func isPublicImage(src string) bool { return strings.HasPrefix(strings.ToLower(src), "https://") }

func fillText(template string, d details) string {
	var lines []string
	for line := range strings.SplitSeq(template, "\n") {
		if d.isEmptyLine(line) {
			continue
		}
		var out string
		separators, hasItem := separatorPattern.FindAllString(line, -1), false
		for i, item := range separatorPattern.Split(line, -1) {
			if d.lacksAll(item) {
				continue
			}
			if hasItem {
				out += separators[i-1]
			}
			out, hasItem = out+d.fill(item), true
		}
		lines = append(lines, out)
	}
	return strings.Trim(strings.Join(lines, "\n"), "\n")
}

func (d details) isEmptyLine(line string) bool {
	return !slices.ContainsFunc(separatorPattern.Split(line, -1), func(item string) bool { return !d.lacksAll(item) })
}

// validate returns a template as it is stored, or the reason why it cannot be used.
func validate(t apitypes.FooterTemplate) (apitypes.FooterTemplate, error) {
	for _, s := range []*string{&t.Text, &t.HTML} {
		*s = strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(*s)
		*s = strings.TrimLeft(strings.TrimRightFunc(*s, unicode.IsSpace), "\n")
	}
	if size := len(t.Text) + len(t.HTML); size > maxTemplateBytes {
		return t, apitypes.Errorf(apitypes.Usage, "footer.size", "The footer is %d bytes long. "+
			"Shorten the text and the HTML to %d bytes in total.",
			size, maxTemplateBytes)
	}
	both := t.Text + "\n" + t.HTML
	if !utf8.ValidString(both) || strings.ContainsFunc(both, func(r rune) bool { return unicode.IsControl(r) && r != '\n' && r != '\t' }) {
		return t, apitypes.Errorf(apitypes.Usage, "footer.binary", "The footer contains control characters. Save it as plain text or HTML.")
	}
	if t.Text == "" && footer.PlainText(t.HTML) == "" {
		return t, apitypes.Errorf(apitypes.Usage, "footer.empty", "The footer has no text.")
	}
	for _, placeholder := range placeholderPattern.FindAllString(both, -1) {
		if !slices.Contains(apitypes.FooterPlaceholders, placeholder) {
			return t, apitypes.Errorf(apitypes.Usage, "footer.placeholder", "The footer contains the unknown placeholder %s. Use one of these: %s.",
				placeholder, strings.Join(apitypes.FooterPlaceholders, ", "))
		}
	}
	hasPrivateImage := false
	sanitize.Fragment(t.HTML, func(src string) string {
		hasPrivateImage = hasPrivateImage || !isPublicImage(src)
		return ""
	})
	if hasPrivateImage {
		return t, apitypes.Errorf(apitypes.Usage, "footer.image",
			"Recipients cannot load one of the footer's images. Put it on your website, and use its https address.")
	}
	return t, nil
}
