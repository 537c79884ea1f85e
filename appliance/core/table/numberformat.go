package table

import (
	"fmt"
	"math"
	"math/big"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"posthouse/appliance/core/i18n"
)

// Excel's number formats (ECMA-376 part 1, sections 18.8.30 and 18.8.31). Excel takes the separators from the reader's system,
// so these are English. So are the names of months and days, unless a format names a locale in one of our languages.

// Excel's own limits are lower.
const (
	maxFormats     = 1000
	maxFormatBytes = 1000
)

// builtInFormats holds the codes that a workbook refers to without defining them. 14 and 22 depend on the reader's system.
var builtInFormats = map[string]string{
	"1": "0", "2": "0.00", "3": "#,##0", "4": "#,##0.00", "9": "0%", "10": "0.00%",
	"14": "yyyy-mm-dd", "15": "d-mmm-yy", "16": "d-mmm", "17": "mmm-yy", "22": "yyyy-mm-dd h:mm",
	"18": "h:mm AM/PM", "19": "h:mm:ss AM/PM", "20": "h:mm", "21": "h:mm:ss", "45": "mm:ss", "46": "[h]:mm:ss", "47": "mm:ss.0",
	"37": "#,##0;(#,##0)", "38": "#,##0;(#,##0)", "39": "#,##0.00;(#,##0.00)", "40": "#,##0.00;(#,##0.00)",
}

var (
	formatToken = regexp.MustCompile(`(?is)"[^"]*"|\[[^]]*\]|[\\_*].|general|am/pm|e[+-]|y+|m+|d+|h+|s+(?:\.0{1,3})?|.`)
	dateToken   = regexp.MustCompile(`^(?:[ymdhs]|am/pm|\[(?:h+|m+|s+)\])`)
	// conditionToken matches a comparison and its operand, as in [<=9999999].
	conditionToken = regexp.MustCompile(`^\[([<>=]+) *(.*)\]$`)
	// localeToken matches the language of [$-cs-CZ], or the hexadecimal Windows locale ID of [$-405].
	localeToken = regexp.MustCompile(`^\[\$[^-]*-(\w+)`)
)

// token is a placeholder in lowercase, or else literal text.
type token struct{ code, literal string }

func (t token) isDigit() bool { return t.code == "0" || t.code == "#" || t.code == "?" }

// section is the part of a format for positive numbers, negative numbers or zero, or for the numbers that meet a condition.
type section struct {
	tokens     []token
	isDate     bool           // or a time
	language   *i18n.Language // may be nil
	comparison string         // such as "<=", or "" for all numbers
	operand    float64
}

func (s section) accepts(number float64) bool {
	switch {
	case s.comparison == "":
		return true
	case number < s.operand:
		return strings.Contains(s.comparison, "<")
	case number > s.operand:
		return strings.Contains(s.comparison, ">")
	}
	return strings.Contains(s.comparison, "=")
}

// numberFormat is nil for the formats that are not supported: fractions and exponents.
type numberFormat []section

func parseFormat(code string) numberFormat {
	if code == "" || len(code) > maxFormatBytes {
		return nil
	}

	format := numberFormat{{}}
	for _, text := range formatToken.FindAllString(strings.TrimSuffix(code, ";@"), -1) { // that section is for text
		s := &format[len(format)-1]
		t := token{code: strings.ToLower(text)}
		if locale := localeToken.FindStringSubmatch(t.code); locale != nil {
			s.language = languageOf(locale[1])
		}

		switch condition := conditionToken.FindStringSubmatch(text); {
		case text == ";":
			format = append(format, section{})
			continue
		case condition != nil:
			operand, err := strconv.ParseFloat(condition[2], 64)
			if err != nil {
				return nil
			}
			s.comparison, s.operand = condition[1], operand
			continue
		case t.code == "e+", t.code == "e-", text == "/" && slices.ContainsFunc(s.tokens, token.isDigit):
			return nil
		case dateToken.MatchString(t.code):
			s.isDate = true
		case text == "@":
			t.code = "general"
		case t.code != "general" && !strings.Contains("0#?.,%", text):
			t = token{literal: literalOf(text)}
		}
		s.tokens = append(s.tokens, t)
	}

	if len(format) == 2 && format[0].comparison == "" {
		format[0].comparison = ">="
	}
	for i, implied := range []string{">", "<"} {
		if len(format) > 2 && format[i].comparison == "" {
			format[i].comparison = implied
		}
	}
	return format
}

// languageOf returns the language of a lowercase language code or locale ID, or nil.
func languageOf(locale string) *i18n.Language {
	const languageBits, czech, german = 0x3ff, 0x05, 0x07 // MS-LCID section 2.2
	switch id, _ := strconv.ParseUint(locale, 16, 32); id & languageBits {
	case czech:
		locale = "cs"
	case german:
		locale = "de"
	}
	return i18n.ByCode(locale)
}

// sectionFor returns the index of the section that displays a number, or -1.
func (f numberFormat) sectionFor(number float64) int {
	return slices.IndexFunc(f, func(s section) bool { return s.accepts(number) })
}

func literalOf(text string) string {
	switch text[0] {
	case '"':
		return strings.Trim(text, `"`)
	case '\\':
		return text[1:]
	case '_', '*': // padding
		return " "
	case '[': // a color, or a currency and a locale as in [$€-407]
		currency, isCurrency := strings.CutPrefix(strings.TrimSuffix(text, "]"), "[$")
		if !isCurrency {
			return ""
		}
		currency, _, _ = strings.Cut(currency, "-")
		return currency
	}
	return text
}

// generalNumber returns a number with the 15 digits that Excel works with.
func generalNumber(number float64) string {
	return plainNumber(strconv.FormatFloat(number, 'g', 15, 64))
}

// Czech and German systems display other separators, and users type numbers without those of thousands.
var (
	czechSeparators  = strings.NewReplacer(",", " ", ".", ",")
	germanSeparators = strings.NewReplacer(",", ".", ".", ",")
	ungroupedPoint   = strings.NewReplacer(",", "")
	ungroupedComma   = strings.NewReplacer(",", "", ".", ",")
)

// apply returns a finite number as it is displayed, and other spellings of it: as stored, and as other systems display it.
func (f numberFormat) apply(number float64, epoch time.Time) (shown string, others []string) {
	const maxSerialDay = 2_958_465 // December 31, 9999
	stored := generalNumber(number)
	index := f.sectionFor(number)
	if index < 0 {
		return stored, []string{czechSeparators.Replace(stored)}
	}

	// A section that is only for negative numbers has its own sign.
	s, sign := f[index], ""
	isSameSection := func(other float64) bool { return f.sectionFor(other) == index }
	if number < 0 && slices.ContainsFunc([]float64{0, math.SmallestNonzeroFloat64, -number}, isSameSection) {
		sign = "-"
	}

	if !s.isDate {
		shown = s.formatNumber(math.Abs(number))
		if strings.ContainsAny(shown, "123456789") {
			shown = sign + shown
		}
		for _, separators := range []*strings.Replacer{czechSeparators, germanSeparators, ungroupedPoint, ungroupedComma} {
			others = append(others, separators.Replace(shown))
		}
		return shown, append(others, stored)
	}
	if number < 0 || number > maxSerialDay {
		return stored, nil
	}

	shown, t := s.formatDate(number, epoch)
	if number < 1 {
		return shown, nil
	}
	return shown, []string{t.Format(time.DateOnly), t.Format("02.01.2006"), t.Format("2.1.2006"), t.Format("1/2/2006")}
}

// formatNumber formats a number that is not negative.
func (s section) formatNumber(number float64) string {
	point := slices.Index(s.tokens, token{code: "."})
	if point < 0 {
		point = len(s.tokens)
	}

	// Excel rounds the decimal number, so 1.005 becomes 1.01.
	value, _ := new(big.Rat).SetString(strconv.FormatFloat(number, 'e', 14, 64))
	decimals, isGrouped := 0, false
	for i, t := range s.tokens {
		switch {
		case t.isDigit() && i > point:
			decimals++
		case t.code == "%":
			value.Mul(value, big.NewRat(100, 1))
		case t.code == "," && i < point && slices.ContainsFunc(s.tokens[i:point], token.isDigit):
			isGrouped = true
		case t.code == "," && slices.ContainsFunc(s.tokens[:i], token.isDigit):
			value.Mul(value, big.NewRat(1, 1000))
		}
	}
	whole, fraction, _ := strings.Cut(value.FloatString(decimals), ".")

	parts := make([]string, len(s.tokens))
	fillWhole(parts[:point], s.tokens[:point], strings.TrimLeft(whole, "0"), isGrouped)
	fraction = strings.TrimRight(fraction, "0")
	for i, t := range s.tokens {
		switch {
		case t.code == "general":
			parts[i] = generalNumber(number)
		case i == point && whole != "0" && !slices.ContainsFunc(s.tokens[:i], token.isDigit):
			parts[i] = whole + "."
		case !t.isDigit():
			parts[i] = t.literal + strings.TrimPrefix(t.code, ",")
		case i > point && fraction != "":
			parts[i], fraction = fraction[:1], fraction[1:]
		case i > point && t.code == "0":
			parts[i] = "0"
		}
	}
	return strings.Join(strings.Fields(strings.Join(parts, "")), " ")
}

// fillWhole distributes digits over the placeholders from the right. The first placeholder takes all that remain.
func fillWhole(parts []string, tokens []token, digits string, isGrouped bool) {
	first := slices.IndexFunc(tokens, token.isDigit)
	written := 0
	for i, t := range slices.Backward(tokens) {
		if t.code == "0" && digits == "" {
			digits = "0"
		}
		for t.isDigit() && digits != "" && (i == first || parts[i] == "") {
			if isGrouped && written > 0 && written%3 == 0 {
				parts[i] = "," + parts[i]
			}
			parts[i] = digits[len(digits)-1:] + parts[i]
			digits = digits[:len(digits)-1]
			written++
		}
	}
}

// formatDate formats a number of days since the epoch, and returns the time that it stands for.
func (s section) formatDate(days float64, epoch time.Time) (string, time.Time) {
	milliseconds := int64(math.Round(days * 86_400_000))
	if !slices.ContainsFunc(s.tokens, func(t token) bool { return strings.Contains(t.code, "s.") }) {
		milliseconds = (milliseconds + 500) / 1000 * 1000
	}
	at := time.UnixMilli(epoch.UnixMilli() + milliseconds).UTC()
	hour := at.Hour()
	if slices.Contains(s.tokens, token{code: "am/pm"}) {
		hour = (hour+11)%12 + 1
	}

	var b strings.Builder
	for i, t := range s.tokens {
		code, _, _ := strings.Cut(strings.Trim(t.code, "[]"), ".")
		unit := t.unit()
		switch {
		case unit == 0:
			b.WriteString(t.literal + t.code)
		case t.code[0] == '[':
			fmt.Fprintf(&b, "%0*d", len(code), milliseconds/elapsedMilliseconds[unit])
		case unit == 'h':
			fmt.Fprintf(&b, "%0*d", min(len(code), 2), hour)
		case unit == 'm' && len(code) <= 2 && s.isMinute(i):
			fmt.Fprintf(&b, "%0*d", len(code), at.Minute())
		case (unit == 'm' || unit == 'd') && len(code) > 2 && s.language != nil:
			b.WriteString(s.localName(at, unit, len(code) == 3))
		default:
			layouts := dateLayouts[unit]
			b.WriteString(at.Format(layouts[min(len(code), len(layouts))-1] + t.code[len(code):]))
		}
	}
	return strings.TrimSpace(b.String()), at
}

// shortMonths holds the abbreviations of Windows, by language.
var shortMonths = map[string][]string{
	"en": strings.Fields("Jan Feb Mar Apr May Jun Jul Aug Sep Oct Nov Dec"),
	"cs": strings.Fields("led úno bře dub kvě čvn čvc srp zář říj lis pro"),
	"de": strings.Fields("Jan Feb Mrz Apr Mai Jun Jul Aug Sep Okt Nov Dez"),
}

// localName returns the name of a day or a month in the section's language. Czech inflects a month that comes with a day.
func (s section) localName(at time.Time, unit byte, isShort bool) string {
	switch {
	case unit == 'd' && isShort:
		return s.language.T(at.Format("Mon"))
	case unit == 'd':
		return s.language.T(at.Weekday().String())
	case isShort && shortMonths[s.language.Code] != nil:
		return shortMonths[s.language.Code][at.Month()-1]
	case slices.Contains(s.tokens, token{code: "d"}), slices.Contains(s.tokens, token{code: "dd"}):
		return s.language.T(at.Month().String())
	}
	return s.language.T(at.Month().String() + "§alone")
}

// dateLayouts holds the layouts of package time for each unit, by the length of the placeholder.
var dateLayouts = map[byte][]string{
	'y': {"06", "06", "2006"},
	'm': {"1", "01", "Jan", "January"},
	'd': {"2", "02", "Mon", "Monday"},
	's': {"5", "05"},
	'a': {"PM"},
}

var elapsedMilliseconds = map[byte]int64{'h': 3_600_000, 'm': 60_000, 's': 1000}

// unit returns the letter of a date's or time's placeholder, or 0.
func (t token) unit() byte {
	if code := strings.TrimPrefix(t.code, "["); code != "" && strings.IndexByte("ymdhsa", code[0]) >= 0 {
		return code[0]
	}
	return 0
}

// isMinute reports whether the "m" at an index follows hours or precedes seconds. Otherwise it is the month.
func (s section) isMinute(index int) bool {
	isUnit := func(t token) bool { return t.unit() != 0 }
	after := s.tokens[index+1:]
	if next := slices.IndexFunc(after, isUnit); next >= 0 && after[next].unit() == 's' {
		return true
	}

	for _, t := range slices.Backward(s.tokens[:index]) {
		if isUnit(t) {
			return t.unit() == 'h'
		}
	}
	return false
}
