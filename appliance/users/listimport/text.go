package listimport

import (
	"strings"
	"unicode"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/charset"
)

// chooseEncoding returns the encoding to use if a file is not Unicode: the one that the
// administrator selected, or else the likelier one. The API offers only Windows-1250 and -1252.
func chooseEncoding(file []byte, selected string) string {
	switch selected {
	case "":
		return charset.CentralOrWestern(file)
	case apitypes.EncodingCentral:
		return charset.Windows1250
	}
	return charset.Windows1252
}

// checkEncoding refuses a file that is garbled in the encoding that it was read in. If the other
// encoding would give different text, it returns the API's name for the one used.
func checkEncoding(file []byte, used string) (ambiguous string, err error) {
	if used != charset.Windows1250 && used != charset.Windows1252 {
		return "", nil
	}
	central, western := charset.Decode(file, charset.Windows1250).Text, charset.Decode(file, charset.Windows1252).Text
	text, name := western, apitypes.EncodingWestern
	if used == charset.Windows1250 {
		text, name = central, apitypes.EncodingCentral
	}
	if r := misplacedCharacter(text); r != 0 {
		return "", wrong("The character encoding of this file is not recognized: %q appears inside a word. "+
			"Save the file as “CSV UTF-8” or as an Excel workbook.", r)
	}
	if central == western {
		return "", nil
	}
	return name, nil
}

// misplacedCharacter returns a character that cannot occur inside a word but does, as in a file
// from DOS or an old Mac, or 0.
func misplacedCharacter(text string) rune {
	letter := func(r rune) bool { return unicode.IsLetter(r) && !unicode.Is(unicode.Lm, r) }
	before, at := ' ', ' '
	for _, r := range text {
		if at >= 0x80 && unicode.IsUpper(at) && unicode.IsLower(before) {
			return at
		}
		if at >= 0x80 && !letter(at) && !strings.ContainsRune("\u00a0–—’‘´·", at) && letter(before) && letter(r) {
			return at
		}
		before, at = at, r
	}
	return 0
}
