package layout

import (
	"fmt"
	"hash/crc32"
	"html/template"
	"strings"
	"unicode"
)

// avatarTints is the number of the classes tint0, tint1 and so on in static/frame.css.
const avatarTints = 8

// Avatar returns a circle with a person's initials, whose color depends only on the address.
// Templates call it as {{avatar .Name .Address}}.
func Avatar(name, address string) template.HTML {
	tint := crc32.ChecksumIEEE([]byte(strings.ToLower(address))) % avatarTints
	return template.HTML(fmt.Sprintf(`<span class="avatar tint%d" aria-hidden="true">%s</span>`,
		tint, template.HTMLEscapeString(Initials(name, address))))
}

// Initials returns the first letters of the first and the last word of name. If name has no letters
// or digits, it uses address instead.
func Initials(name, address string) string {
	for _, text := range []string{name, address} {
		var first []rune
		for word := range strings.FieldsSeq(text) {
			for _, r := range word {
				if unicode.IsLetter(r) || unicode.IsDigit(r) {
					first = append(first, unicode.ToUpper(r))
					break
				}
			}
		}
		switch {
		case len(first) == 1:
			return string(first)
		case len(first) > 1:
			return string([]rune{first[0], first[len(first)-1]})
		}
	}
	return "?"
}
