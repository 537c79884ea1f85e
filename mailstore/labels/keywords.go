package labels

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"hash/crc32"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"posthouse/mailstore"
	"posthouse/mailstore/mime"
)

const defaultPrefix = "$label"

var (
	// defaultNames are Thunderbird's names for the keywords $label1 to $label5.
	defaultNames = map[string][5]string{
		"en": {"Important", "Work", "Personal", "To Do", "Later"},
		"cs": {"Důležité", "Pracovní", "Osobní", "K vyřízení", "Později"},
		"de": {"Wichtig", "Dienstlich", "Persönlich", "Zu erledigen", "Später"},
	}

	// internalKeyword matches the keywords that mail clients, including the webmail, set for themselves.
	internalKeyword = regexp.MustCompile(`(?i)^(\$|(for|by|re):|kmail|` +
		`((no[nt]?)?junk|junkrecorded|forwarded|redirected|mdnsent|receipt-handled|unknown-\d+)$)`)
	// ambiguousKeywords are set by programs, but are likely names too. In this spelling, they are labels only if the mailbox has one.
	ambiguousKeywords = []mailstore.Flag{"done", "Old"}

	escapedByte = regexp.MustCompile(`=[[:xdigit:]]{2}`)
	utf7Run     = regexp.MustCompile(`&[a-z0-9+,]*-`)
)

// DefaultNames returns the names of Thunderbird's five default tags in a language, or else in English.
func DefaultNames(language string) [5]string {
	return cmp.Or(defaultNames[language], defaultNames["en"])
}

// defaultNumber returns 1 to 5 for the keyword of a default tag, and otherwise 0.
func defaultNumber(keyword mailstore.Flag) int {
	digit, ok := strings.CutPrefix(strings.ToLower(string(keyword)), defaultPrefix)
	if !ok || len(digit) != 1 {
		return 0
	}
	return strings.Index("12345", digit) + 1
}

// IsUsable reports whether a flag can be the keyword of a label: it is an atom (RFC 9051 section 9) with no other meaning.
func IsUsable(flag mailstore.Flag) bool {
	text := string(flag)
	isSpecial := func(r rune) bool {
		return r == ' ' || !unicode.IsPrint(r) || strings.ContainsRune("(){%*\"\\]\ufffd", r)
	}
	if text == "" || len(text) > mailstore.MaxKeyword || strings.ContainsFunc(text, isSpecial) {
		return false
	}
	if slices.ContainsFunc([]byte(text), func(c byte) bool { return 0x80 <= c && c <= 0x9f }) { // IMAP refuses these
		return false
	}
	return defaultNumber(flag) > 0 || !internalKeyword.MatchString(text)
}

// KeywordOf returns the keyword of Thunderbird's tag with a name, if that is usable, and otherwise a similar one.
func KeywordOf(name string) mailstore.Flag {
	for _, names := range defaultNames {
		if i := slices.IndexFunc(names[:], func(other string) bool { return strings.EqualFold(name, other) }); i >= 0 {
			return mailstore.Flag(defaultPrefix + strconv.Itoa(i+1))
		}
	}
	return encodeName(name)
}

// encodeName escapes bytes as "=XX". Unlike Thunderbird it keeps capitals, which IMAP ignores, so that the keyword spells the name.
func encodeName(name string) mailstore.Flag {
	const checksumBytes = 9
	var keyword []byte
	fitting := 0
	for i, c := range []byte(name) {
		if utf8.RuneStart(c) && len(keyword) <= mailstore.MaxKeyword-checksumBytes {
			fitting = len(keyword)
		}

		isSpecial := c <= ' ' || c > '~' || strings.IndexByte(`=()[]{}%*"\<>;&`, c) >= 0
		if isSpecial || i == 0 && internalKeyword.MatchString(name) {
			keyword = fmt.Appendf(keyword, "=%02x", c)
		} else {
			keyword = append(keyword, c)
		}
	}

	if len(keyword) > mailstore.MaxKeyword {
		keyword = fmt.Appendf(keyword[:fitting], "~%08x", crc32.ChecksumIEEE([]byte(name)))
	}
	return mailstore.Flag(keyword)
}

// decodeKeyword returns the name from which a keyword was probably made.
func decodeKeyword(keyword string) string {
	name := escapedByte.ReplaceAllStringFunc(keyword, func(escape string) string {
		b, _ := hex.DecodeString(escape[1:])
		return string(b)
	})
	hasLostCase := keyword == strings.ToLower(keyword)
	if hasLostCase && name == keyword { // older versions of Thunderbird write underscores and modified UTF-7
		name = utf7Run.ReplaceAllStringFunc(strings.ReplaceAll(name, "_", " "), decodeUTF7Run)
	}

	name = cmp.Or(cleanName(name), keyword)
	if first, size := utf8.DecodeRuneInString(name); hasLostCase {
		return string(unicode.ToTitle(first)) + name[size:]
	}
	return name
}

// decodeUTF7Run decodes a run of modified UTF-7 (RFC 3501 section 5.1.3) whose Base64 has lost its case. It takes the first
// spelling that gives up to three accented Latin letters. Other scripts are too ambiguous, and stay encoded.
func decodeUTF7Run(run string) string {
	const maxDigits = 8
	digits := strings.ReplaceAll(run[1:len(run)-1], ",", "/")
	if digits == "" {
		return "&"
	}

	for lowered := 0; len(digits) <= maxDigits && lowered < 1<<len(digits); lowered++ {
		spelling := []byte(strings.ToUpper(digits))
		for i := range spelling {
			if lowered>>i&1 == 1 {
				spelling[i] = digits[i]
			}
		}

		units, err := base64.RawStdEncoding.Strict().DecodeString(string(spelling))
		var letters []rune
		for ; len(units) >= 2; units = units[2:] {
			letters = append(letters, rune(units[0])<<8|rune(units[1]))
		}
		if err == nil && len(units) == 0 && slices.Min(letters) >= 'À' && slices.Max(letters) <= 'ž' {
			return string(letters)
		}
	}
	return run
}

// Categories returns keywords for the Outlook categories in the Keywords field of a header. Any sender can write that field
// (RFC 5322 section 3.6.5), so it counts only beside a field that Exchange keeps within an organization.
func Categories(header []byte) (keywords []mailstore.Flag) {
	names := ""
	isFromExchange := false
	for f := range mime.Fields(header) {
		if f.Is("Keywords") {
			names = mime.DecodeText(f.Value)
		}
		isFromExchange = isFromExchange || bytes.HasPrefix(bytes.ToLower(f.Name), []byte("x-ms-exchange-organization-"))
	}
	if !isFromExchange {
		return nil
	}

	for name := range strings.SplitSeq(names, ",") {
		name = cleanName(name)
		if name != "" && len(keywords) <= mailstore.MaxKeywords { // one more than fits, so that the import reports the limit
			keywords = append(keywords, KeywordOf(name))
		}
	}
	return keywords
}
