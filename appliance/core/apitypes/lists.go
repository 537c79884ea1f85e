package apitypes

import (
	"slices"
	"strings"
)

// MergeList applies the additions and removals between base and edited to current. If base is nil, it returns edited.
// Entries with the same key are equal. See "Concurrent edits" in admin/DESIGN.md.
func MergeList[K comparable](base, edited, current []string, key func(string) K) []string {
	if base == nil {
		return edited
	}
	set := func(entries []string) map[K]bool {
		keys := map[K]bool{}
		for _, entry := range entries {
			keys[key(entry)] = true
		}
		return keys
	}
	inBase, inEdited, inCurrent := set(base), set(edited), set(current)
	return slices.Concat(
		slices.DeleteFunc(slices.Clone(edited), func(entry string) bool { return inBase[key(entry)] && !inCurrent[key(entry)] }),
		slices.DeleteFunc(slices.Clone(current), func(entry string) bool { return inBase[key(entry)] || inEdited[key(entry)] }))
}

// MergeWords is MergeList for a setting that holds its entries as comma-separated text. It ignores case.
func MergeWords(base []string, edited, current string) string {
	if base == nil {
		return edited
	}
	return strings.Join(MergeList(Words(strings.Join(base, ",")), Words(edited), Words(current), strings.ToLower), ",")
}

// Words splits text at commas, semicolons and white space. The result is never nil.
func Words(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return strings.ContainsRune(" ,;\r\n\t", r) })
}
