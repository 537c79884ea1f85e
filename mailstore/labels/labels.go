// Package labels presents IMAP keywords (RFC 9051 section 2.3.2) as named, colored labels. It converts between names and
// keywords as Thunderbird does, and stores nothing: package access keeps each mailbox's Set.
package labels

import (
	"cmp"
	"errors"
	"hash/crc32"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"

	"posthouse/mailstore"
)

const (
	// MaxLabels is the number of labels that a mailbox lists.
	MaxLabels = 200
	// MaxNameChars is the length of the longest name.
	MaxNameChars = 60
	// Colors is the number of colors, which are numbered from 1. The first five are those of Thunderbird's default tags.
	Colors = 7
)

// The errors of Set.Prepare.
var (
	ErrInvalid = errors.New("invalid label")
	ErrExists  = errors.New("another label has this name")
	ErrTooMany = errors.New("too many labels")
)

// Label describes a keyword. The keyword never changes, so renaming touches no message.
type Label struct {
	Keyword mailstore.Flag `json:"keyword"`
	Name    string         `json:"name,omitempty"`  // "" if it derives from the keyword; see Title
	Color   int            `json:"color,omitempty"` // 0 if it derives from the keyword; see ShownColor
	// IsDeleted keeps the label out of lists, because folders remember keywords that no message has.
	IsDeleted bool `json:"deleted,omitempty"`
}

// Title returns the label's name for a reader of a language, such as "cs".
func (l Label) Title(language string) string {
	if l.Name != "" {
		return l.Name
	}
	if n := defaultNumber(l.Keyword); n > 0 {
		return DefaultNames(language)[n-1]
	}
	return decodeKeyword(string(l.Keyword))
}

// ShownColor returns a color from 1 to Colors.
func (l Label) ShownColor() int {
	sum := crc32.ChecksumIEEE([]byte(strings.ToLower(string(l.Keyword))))
	return cmp.Or(l.Color, defaultNumber(l.Keyword), int(sum%Colors)+1)
}

// IsNamed reports whether the label has a title in any language, ignoring case.
func (l Label) IsNamed(name string) bool {
	name = cleanName(name)
	if n := defaultNumber(l.Keyword); n > 0 && l.Name == "" {
		return n == defaultNumber(KeywordOf(name))
	}
	return strings.EqualFold(l.Title(""), name)
}

func (l Label) isValid() bool {
	isNameValid := l.Name == cleanName(l.Name) && utf8.RuneCountInString(l.Name) <= MaxNameChars
	return isNameValid && IsUsable(l.Keyword) && l.Color >= 0 && l.Color <= Colors
}

func cleanName(name string) string {
	isSeparator := func(r rune) bool { return unicode.IsSpace(r) || unicode.IsControl(r) || r == utf8.RuneError }
	return norm.NFC.String(strings.Join(strings.FieldsFunc(name, isSeparator), " "))
}

// Set is a list of labels with different keywords. Its methods do not modify it.
type Set []Label

// Find returns the label with a keyword. If the set has none, the result has only that keyword.
func (s Set) Find(keyword mailstore.Flag) (_ Label, isFound bool) {
	for _, l := range s {
		if strings.EqualFold(string(l.Keyword), string(keyword)) {
			return l, true
		}
	}
	return Label{Keyword: keyword}, false
}

// Filter returns the labels for which keep returns true.
func (s Set) Filter(keep func(Label) bool) Set {
	return slices.DeleteFunc(slices.Clone(s), func(l Label) bool { return !keep(l) })
}

// Listed returns the labels that are not deleted.
func (s Set) Listed() Set { return s.Filter(func(l Label) bool { return !l.IsDeleted }) }

// Of returns up to MaxLabels labels that flags stand for, including deleted ones and those that only a mail client knows.
func (s Set) Of(flags []mailstore.Flag) (found Set) {
	for _, flag := range flags {
		if len(found) == MaxLabels || !IsUsable(flag) {
			continue
		}

		l, isKnown := s.Find(flag)
		_, isRepeated := found.Find(flag)
		isListed := isKnown && !l.IsDeleted
		if !isRepeated && (isListed || !slices.Contains(ambiguousKeywords, flag)) {
			found = append(found, l)
		}
	}
	return found
}

// Merge returns the valid labels of the sets: up to MaxLabels listed ones, and as many deleted ones. The first with a keyword wins.
func Merge(sets ...Set) (merged Set) {
	counts := map[bool]int{}
	for _, l := range slices.Concat(sets...) {
		if counts[l.IsDeleted] == MaxLabels || !l.isValid() {
			continue
		}
		if _, isRepeated := merged.Find(l.Keyword); !isRepeated {
			merged = append(merged, l)
			counts[l.IsDeleted]++
		}
	}
	return merged
}

// Prepare checks a new or changed label, and returns it as it is to be stored. One without a keyword gets that of the label
// with its name, or else a new one.
func (s Set) Prepare(l Label) (Label, error) {
	l.Name = cleanName(l.Name)
	namesakes := s.Filter(func(other Label) bool { return other.IsNamed(l.Name) })
	if l.Keyword == "" && len(namesakes) > 0 {
		existing := append(namesakes.Listed(), namesakes...)[0]
		l.Keyword = existing.Keyword
		l.Color = cmp.Or(l.Color, existing.Color)
	} else if l.Keyword == "" {
		l.Keyword = s.freeKeyword(l.Name)
	}

	listed := s.Listed()
	_, isListed := listed.Find(l.Keyword)
	_, keepsName := namesakes.Find(l.Keyword)
	switch {
	case l.Name == "" || !l.isValid():
		return l, ErrInvalid
	case !keepsName && len(namesakes.Listed()) > 0:
		return l, ErrExists
	case !isListed && len(listed) >= MaxLabels:
		return l, ErrTooMany
	}
	return l, nil
}

// freeKeyword numbers a name's keyword if a renamed label has it, as Thunderbird does.
func (s Set) freeKeyword(name string) mailstore.Flag {
	keyword := KeywordOf(name)
	suffix := ""
	for n := 1; ; n++ {
		if _, isTaken := s.Find(keyword); !isTaken {
			return keyword
		}
		keyword = encodeName(name + suffix)
		suffix = "_" + strconv.Itoa(n)
	}
}
