package pagesearch

import (
	_ "embed"
	"slices"
	"strings"
	"unicode"

	"posthouse/mailstore/access"
)

//go:embed synonyms.txt
var synonymsFile string

const (
	minStemBytes   = 3
	maxPhraseWords = 3
)

// grammar is what the search knows about a language. Its words are in lower case and have no accents.
type grammar struct {
	stopWords []string
	// endings are removed in rounds. Each round removes the first of its endings that the word has.
	endings      [][]string
	hasCompounds bool
}

func grammarOf(language string) grammar {
	switch language {
	case "cs":
		return grammar{
			stopWords: strings.Fields("a co do jak je k kde kdo na nebo o od po pro s se si u v ve z za ze"),
			endings: [][]string{
				strings.Fields("ovani ovat eni ani ich ych ami ach ech eho emu ovi ymi ou em um ym im at it et a e i o u y"),
				strings.Fields("ovan ov en an"),
			},
		}
	case "de":
		return grammar{
			stopWords:    strings.Fields("als am an auf das dem den der des die e ein eine einen fur ich im in ist mit oder und von wie wo zu"),
			endings:      [][]string{strings.Fields("ungen ung ern en er es e s"), {"t", "n"}},
			hasCompounds: true,
		}
	}
	return grammar{
		stopWords: strings.Fields("a an and are as at be by can cant did do does e for from get has how i if in into is it its me my of on or " +
			"our see show that the their this to too up view want was we what when where which why with you your"),
		endings: [][]string{{"s"}, {"ing", "ed", "ion", "ment"}, {"ie", "e", "y", "i"}},
	}
}

// stem reduces the forms of a word to one text, which need not be a word.
func (g grammar) stem(word string) string {
	for _, round := range g.endings {
		for _, ending := range round {
			rest, ok := strings.CutSuffix(word, ending)
			if ok && len(rest) >= minStemBytes {
				word = rest
				break
			}
		}
	}

	if n := len(word); n > minStemBytes && word[n-1] == word[n-2] { // as in "stopped"
		return word[:n-1]
	}
	return word
}

// split returns the words of a text and their stems.
func (g grammar) split(text string) (words, stems []string) {
	for _, apostrophe := range []string{"'", "’"} { // often not typed
		text = strings.ReplaceAll(text, apostrophe, "")
	}

	words = strings.FieldsFunc(access.Fold(text), func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) })
	for _, word := range words {
		stems = append(stems, g.stem(word))
	}
	return words, stems
}

// analyzer turns text into terms. A term is the stem of a word, or the stems of a phrase of synonyms.txt.
type analyzer struct {
	grammar
	synonyms map[string][]string // by term
}

func newAnalyzer(language string) analyzer {
	a := analyzer{grammar: grammarOf(language), synonyms: map[string][]string{}}
	for line := range strings.Lines(synonymsFile) {
		list, ok := strings.CutPrefix(line, language+":")
		if !ok {
			continue
		}

		var group []string
		for phrase := range strings.SplitSeq(list, ",") {
			_, stems := a.split(phrase)
			group = append(group, strings.Join(stems, " "))
		}
		for _, term := range group {
			a.synonyms[term] = append(a.synonyms[term], group...)
		}
	}
	return a
}

// terms returns the distinct terms of a text.
func (a analyzer) terms(text string) (terms []string) {
	words, stems := a.split(text)
	for i := 0; i < len(words); {
		length := a.phraseLength(stems[i:])
		term := strings.Join(stems[i:i+length], " ")
		isStopWord := length == 1 && slices.Contains(a.stopWords, words[i])
		if !isStopWord && !slices.Contains(terms, term) {
			terms = append(terms, term)
		}
		i += length
	}
	return terms
}

// phraseLength returns the number of words in the longest phrase with which stems begins, or 1.
func (a analyzer) phraseLength(stems []string) int {
	for n := min(maxPhraseWords, len(stems)); n > 1; n-- {
		if a.synonyms[strings.Join(stems[:n], " ")] != nil {
			return n
		}
	}
	return 1
}
