package charset

import (
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"
)

// Bounds of the sample that a guess is based on.
const (
	maxSampleWords = 2000
	maxWordBytes   = 40
)

// alphabets are the non-ASCII letters of the languages that the single-byte encodings cover. A
// correctly decoded word almost always fits one of them.
var alphabets = []string{
	"áčďéěíňóřšťúůýž", "áäčďéíĺľňóôŕšťúýž", "ąćęłńóśźż", "áéíóöőúüű", "ăâîşţ", "čćđšž", // Central Europe
	"äöüßé", "àâæçéèêëîïôœùûüÿ", "áéíñóúüªº", "áâãàçéêíóôõúªº", "àèéìíòóùúïç", "åæøéäö", "áðéíóúýþæö", // Western Europe
	"çğıİöşüâî", "ąčęėįšųūž", "āčēģīķļņšūž", "äõöüšž", // Turkish and the Baltic languages
	"абвгдеёжзийклмнопрстуфхцчшщъыьэюяґєіїўђјљњћџ", "αβγδεζηθικλμνξοπρσςτυφχψωάέήίόύώϊϋΐ",
}

// sampleWords returns the first words of data that contain non-ASCII bytes.
func sampleWords(data []byte) (words [][]byte) {
	isLetter := func(b byte) bool { return b >= utf8.RuneSelf || b|0x20 >= 'a' && b|0x20 <= 'z' }
	for i := 0; i < len(data) && len(words) < maxSampleWords; i++ {
		start, isASCII := i, true
		for ; i < len(data) && isLetter(data[i]); i++ {
			isASCII = isASCII && data[i] < utf8.RuneSelf
		}
		if !isASCII {
			words = append(words, data[start:min(i, start+maxWordBytes)])
		}
	}
	return words
}

func decodeWord(word []byte, table *charmap.Charmap) []rune {
	letters := make([]rune, len(word))
	for i, b := range word {
		letters[i] = table.DecodeByte(b)
	}
	return letters
}

// guess returns the single-byte encoding in which the words of data look most like words. The Go ports of chardet and of
// ICU's detector are no substitute: they misread most lists of Central European names, and lack the DOS 850 and 852 code pages.
func guess(data []byte) string {
	words := sampleWords(data)
	preferred := centralOrWestern(words)
	best, lowest := "", 0
	for _, e := range singleByte {
		penalty := 0
		for _, word := range words {
			penalty += 2 * wordPenalty(decodeWord(word, e.table))
		}
		if e.Name == preferred {
			penalty--
		} else if e.Name != Windows1250 && e.Name != Windows1252 {
			penalty += len(words) / 20 // a few unusual words in a long file do not justify a rare encoding
		}
		if best == "" || penalty < lowest {
			best, lowest = e.Name, penalty
		}
	}
	return best
}

// wordPenalty rates how unlikely a decoded word is; 0 is plausible.
func wordPenalty(word []rune) (penalty int) {
	var letters []rune // non-ASCII, in lowercase
	hasASCII := false
	for i, r := range word {
		if i > 0 && unicode.IsUpper(r) && unicode.IsLower(word[i-1]) && max(r, word[i-1]) >= utf8.RuneSelf {
			penalty += 2
		}
		switch {
		case r < utf8.RuneSelf:
			hasASCII = true
		case r == utf8.RuneError || unicode.IsControl(r):
			penalty += 5
		case unicode.IsLetter(r):
			if r != 'İ' {
				r = unicode.ToLower(r)
			}
			letters = append(letters, r)
		case strings.ContainsRune("\u00a0–—’´·", r):
		case (i == 0 || i == len(word)-1) && strings.ContainsRune("„“”‘‚«»…€£°§•", r):
		case len(word) > 1:
			penalty += 3
		}
	}
	if len(letters) == 0 {
		return penalty
	}
	if !slices.ContainsFunc(alphabets, func(alphabet string) bool {
		return !slices.ContainsFunc(letters, func(r rune) bool { return !strings.ContainsRune(alphabet, r) })
	}) {
		penalty += 2
	}
	isLatin := unicode.Is(unicode.Latin, letters[0])
	if isLatin && !hasASCII && len(letters) > 2 || !isLatin && (hasASCII || len(word) == 1) {
		penalty += 3
	}
	return penalty
}

// CentralOrWestern guesses whether data is Central or Western European text from the letters in its
// words, and returns Windows1250 or Windows1252.
func CentralOrWestern(data []byte) string { return centralOrWestern(sampleWords(data)) }

// centralOrWestern weighs the letters that differ between the two encodings. Both give plausible
// words, because Central European letters replace Western ones: ř is ø, and č is è.
func centralOrWestern(words [][]byte) string {
	score := 0
	for _, word := range words {
		central, western := decodeWord(word, charmap.Windows1250), decodeWord(word, charmap.Windows1252)
		for i, c := range central {
			next := ' '
			if i+1 < len(central) {
				next = unicode.ToLower(central[i+1])
			}
			switch w := unicode.ToLower(western[i]); {
			case c == western[i]:
				if strings.ContainsRune("šžýŠŽÝ", c) { // in both encodings, but rare in the West
					score++
				}
			case !unicode.IsLetter(w) && unicode.IsLetter(c):
				score += 5 // ľ is ¾
			case !unicode.IsLetter(c):
				score -= 5
			case w == 'ø' || w == 'è': // Sørensen and Michèle, but Jiří and Kučera
				if strings.ContainsRune("bdglmnrstv", next) {
					score -= 2
				} else {
					score += 2
				}
			case strings.ContainsRune("åàñãæê", w):
				score -= 2
			default: // ě, ů, ň, ď, ő, ű
				score++
			}
		}
	}
	if score < 0 {
		return Windows1252
	}
	return Windows1250
}
