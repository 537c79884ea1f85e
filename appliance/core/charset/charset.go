// Package charset determines the character encoding of a file that a user imports and converts the
// file to UTF-8. The imports of users, contacts and calendars share it. Mail, which always declares
// its encoding, is decoded by mailstore/mime.
package charset

import (
	"bytes"
	"io"
	"math"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/htmlindex"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"posthouse/appliance/core/i18n"
)

// Names of the encodings that callers treat specially.
const (
	// UTF8 is the name of the UTF-8 encoding.
	UTF8 = "utf-8"
	// UTF16LE is the name of little-endian UTF-16.
	UTF16LE = "utf-16le"
	// UTF16BE is the name of big-endian UTF-16.
	UTF16BE = "utf-16be"
	// Windows1250 is the name of the Central European Windows code page.
	Windows1250 = "windows-1250"
	// Windows1252 is the name of the Western European Windows code page.
	Windows1252 = "windows-1252"
)

const utf8BOM = "\ufeff"

// Choice is an encoding that a user can select when the detected one is wrong.
type Choice struct {
	// Name identifies the encoding to Decode and Convert, such as "windows-1250".
	Name string
	// Label is the untranslated menu text, such as "Central European (Windows-1250)".
	Label i18n.Text
}

// singleByte lists the encodings that can be detected. The earlier one wins a tie.
var singleByte = []struct {
	Choice
	table *charmap.Charmap
}{
	{Choice{Windows1250, i18n.Text("Central European (Windows-1250)")}, charmap.Windows1250},
	{Choice{Windows1252, i18n.Text("Western European (Windows-1252)")}, charmap.Windows1252},
	{Choice{"iso-8859-2", i18n.Text("Central European (ISO 8859-2)")}, charmap.ISO8859_2},
	{Choice{"iso-8859-15", i18n.Text("Western European (ISO 8859-15)")}, charmap.ISO8859_15},
	{Choice{"windows-1251", i18n.Text("Cyrillic (Windows-1251)")}, charmap.Windows1251},
	{Choice{"koi8-r", i18n.Text("Cyrillic (KOI8-R)")}, charmap.KOI8R},
	{Choice{"windows-1253", i18n.Text("Greek (Windows-1253)")}, charmap.Windows1253},
	{Choice{"windows-1254", i18n.Text("Turkish (Windows-1254)")}, charmap.Windows1254},
	{Choice{"windows-1257", i18n.Text("Baltic (Windows-1257)")}, charmap.Windows1257},
	{Choice{"ibm852", i18n.Text("Central European (DOS 852)")}, charmap.CodePage852},
	{Choice{"ibm850", i18n.Text("Western European (DOS 850)")}, charmap.CodePage850},
	{Choice{"macintosh", i18n.Text("Western European (Mac)")}, charmap.Macintosh},
}

// Choices returns every encoding that Detect can guess, for a menu.
func Choices() []Choice {
	var choices []Choice
	for _, e := range singleByte {
		choices = append(choices, e.Choice)
	}
	return append(choices, Choice{UTF8, i18n.Text("Unicode (UTF-8)")})
}

// lookup returns the encoding with a name, or nil.
func lookup(name string) encoding.Encoding {
	for _, e := range singleByte {
		if e.Name == name {
			return e.table
		}
	}
	switch name {
	case UTF16LE:
		return unicode.UTF16(unicode.LittleEndian, unicode.UseBOM)
	case UTF16BE:
		return unicode.UTF16(unicode.BigEndian, unicode.UseBOM)
	}
	if e, err := htmlindex.Get(name); err == nil && e != encoding.Replacement {
		return e
	}
	return nil
}

// Result is a decoded file.
type Result struct {
	// Text is the file's content in UTF-8, without a byte order mark. A UTF-8 file may fold lines
	// in the middle of a character (RFC 5545 section 3.1). Text is then valid UTF-8 only after
	// unfolding.
	Text string
	// Encoding is the name of the encoding that the file was decoded from, such as "utf-8".
	Encoding string
	// IsGuess is true if Encoding was guessed from the letters in the file, so the user should
	// check the text.
	IsGuess bool
}

// Decode detects a file's encoding and converts the file to UTF-8. declared is the encoding that
// the file is said to have, or "" (see Identify). Bytes that the encoding does not define become
// U+FFFD.
func Decode(data []byte, declared string) Result {
	name, isGuess := Detect(data, declared)
	if name == UTF8 && !isGuess {
		return Result{Text: string(bytes.TrimPrefix(data, []byte(utf8BOM))), Encoding: name}
	}
	text, _ := Convert(data, name, math.MaxInt)
	return Result{text, name, isGuess}
}

// Convert converts data from the named encoding, a result of Detect, to valid UTF-8 without a byte
// order mark. ok is false if the text would exceed maxBytes. Convert then stops without allocating
// more than that.
func Convert(data []byte, name string, maxBytes int) (text string, ok bool) {
	data = bytes.TrimPrefix(data, []byte(utf8BOM))
	e := lookup(name)
	if e == nil {
		e = unicode.UTF8
	}
	if e == unicode.UTF8 && len(data) <= maxBytes && utf8.Valid(data) {
		return string(data), true
	}
	var out strings.Builder
	out.Grow(min(3*len(data), maxBytes)) // no byte becomes more than three
	decoder, chunk := e.NewDecoder(), make([]byte, min(3*len(data)+utf8.UTFMax, 32<<10))
	for {
		written, read, err := decoder.Transform(chunk, data, true)
		if out.Len()+written > maxBytes {
			return "", false
		}
		out.Write(chunk[:written])
		if data = data[read:]; err != transform.ErrShortDst { // decoders replace bad input instead of failing
			return out.String(), true
		}
	}
}

// ConvertBytes is Convert for large files. It calls reserve with the size of the result before it allocates
// exactly that much, and returns the error of reserve.
func ConvertBytes(data []byte, name string, reserve func(bytes int64) error) ([]byte, error) {
	e := lookup(name)
	if e == nil {
		e = unicode.UTF8
	}
	data = bytes.TrimPrefix(data, []byte(utf8BOM))
	size, _ := io.Copy(io.Discard, e.NewDecoder().Reader(bytes.NewReader(data))) // decoders replace bad input instead of failing
	if err := reserve(size); err != nil {
		return nil, err
	}
	text := make([]byte, size)
	_, err := io.ReadFull(e.NewDecoder().Reader(bytes.NewReader(data)), text)
	return text, err
}

// Detect returns the name of a file's encoding. declared is the encoding that the file is said to
// have, or "". If Identify cannot determine the encoding, Detect guesses it from the letters in the
// file and sets isGuess.
func Detect(data []byte, declared string) (name string, isGuess bool) {
	if name := Identify(data, declared); name != "" {
		return name, false
	}
	if valid, invalid := countUTF8(data, 1000); invalid > 0 && valid > 2*invalid { // such as a field cut off inside a character
		return UTF8, true
	}
	return guess(data), true
}

// Identify returns the name of a file's encoding, or "" if it cannot tell without guessing.
// declared is the encoding named by the file's source or selected by the user, or "". It is ignored
// if it is unsupported or contradicts the data. It is also ignored if the data is recognizably
// Unicode, because servers and editors often convert a file without updating its label.
func Identify(data []byte, declared string) string {
	if name := DetectUTF16(data); name != "" {
		return name
	}
	declared = strings.ToLower(strings.TrimSpace(declared))
	if declared == "iso-2022-jp" && bytes.IndexByte(data, 0x1b) >= 0 { // seven bits, so also valid UTF-8
		return declared
	}
	if valid, invalid := countUTF8(data, 1); invalid == 0 && (valid == 0 || !isAccidentalUTF8(data)) {
		return UTF8
	}
	isFalse := strings.Contains(declared, "utf") || strings.Contains(declared, "ascii") || strings.Contains(declared, "unicode")
	if isFalse || lookup(declared) == nil {
		return ""
	}
	return declared
}

// DetectUTF16 returns UTF16LE or UTF16BE for a file in UTF-16, with or without a byte order mark,
// and "" for any other file.
func DetectUTF16(data []byte) string {
	switch {
	case bytes.HasPrefix(data, []byte{0xff, 0xfe}):
		return UTF16LE
	case bytes.HasPrefix(data, []byte{0xfe, 0xff}):
		return UTF16BE
	}
	sample := data[:min(len(data), 1000)]
	var zeros [2]int // at even and odd offsets: every ASCII character has one
	for i, b := range sample {
		if b == 0 {
			zeros[i%2]++
		}
	}
	switch {
	case len(sample) < 4 || 4*(zeros[0]+zeros[1]) < len(sample): // a few are stray bytes
		return ""
	case zeros[0] > zeros[1]:
		return UTF16BE
	}
	return UTF16LE
}

// countUTF8 counts the valid multibyte characters and the invalid bytes in data, up to maxInvalid of those.
func countUTF8(data []byte, maxInvalid int) (valid, invalid int) {
	for i := 0; i < len(data) && invalid < maxInvalid; {
		if data[i] < utf8.RuneSelf {
			i++
		} else if size := foldedRuneSize(data[i:]); size > 0 {
			valid, i = valid+1, i+size
		} else {
			invalid, i = invalid+1, i+1
		}
	}
	return valid, invalid
}

// foldedRuneSize returns the length of the multibyte character at the start of data, including any
// line folds inside it, or 0 if there is no such character.
func foldedRuneSize(data []byte) int {
	var char [utf8.UTFMax]byte
	size := 0
	for n := 0; n < len(char) && size < len(data); n++ {
		if c := data[size]; c == '\r' || c == '\n' {
			rest := bytes.TrimPrefix(data[size:], []byte("\r"))
			if len(rest) < 3 || rest[0] != '\n' || rest[1] != ' ' && rest[1] != '\t' {
				return 0
			}
			size = len(data) - len(rest) + 2
		}
		char[n], size = data[size], size+1
		if utf8.FullRune(char[:n+1]) {
			if utf8.Valid(char[:n+1]) {
				return size
			}
			return 0
		}
	}
	return 0
}

// isAccidentalUTF8 reports whether valid UTF-8 is more likely a name in capitals in a single-byte
// encoding. In Windows-1250, the ÍŠ of MÍŠA is also the UTF-8 of a rare combining mark.
func isAccidentalUTF8(data []byte) bool {
	isCapital := func(i int) bool { return i >= 0 && i < len(data) && data[i] >= 'A' && data[i] <= 'Z' }
	for i := 0; i < len(data); {
		r, size := utf8.DecodeRune(data[i:])
		isRare := r >= 0x340 && r < 0x370 || r >= 0x680 && r < 0x800
		if r >= utf8.RuneSelf && !(isRare && (isCapital(i-1) || isCapital(i+size))) {
			return false
		}
		i += size
	}
	return true
}
