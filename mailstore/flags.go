package mailstore

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"
)

// bits is a message's flags: the low bits are the system flags, the others the
// folder's keywords by their index in its keywordTable.
type bits uint64

const (
	bitSeen bits = 1 << iota
	bitAnswered
	bitFlagged
	bitDeleted
	bitDraft

	systemBits = 5
	systemMask = 1<<systemBits - 1
)

var systemFlags = [systemBits]Flag{Seen, Answered, Flagged, Deleted, Draft}

// Is reports whether two flags are the same.
func (f Flag) Is(other Flag) bool { return strings.EqualFold(string(f), string(other)) }

// maxNamedFlags bounds the flags of one request. A record with very many could not be decoded, which would stop the store.
const maxNamedFlags = 1024

// splitFlags separates flags into system bits and distinct keywords. It omits system flags that are not stored, such as
// `\Recent`.
func splitFlags(flags []Flag) (sys bits, words []string, err error) {
	if len(flags) > maxNamedFlags {
		return 0, nil, ErrTooMany
	}
next:
	for _, f := range flags {
		for i, s := range systemFlags {
			if strings.EqualFold(string(s), string(f)) {
				sys |= 1 << i
				continue next
			}
		}
		w := string(f)
		if w == "" || w[0] == '\\' || slices.ContainsFunc(words, func(o string) bool { return strings.EqualFold(o, w) }) {
			continue
		}
		if len(w) > MaxKeyword {
			return 0, nil, ErrTooMany
		}
		if !utf8.ValidString(w) {
			return 0, nil, fmt.Errorf("keyword %q is not valid UTF-8", w)
		}
		words = append(words, w)
	}
	return sys, words, nil
}

// keywordTable names the keyword bits of a folder. When it is full, an entry that no message uses
// is replaced; see Folder.addKeywords.
type keywordTable []string

func (t keywordTable) find(word string) (bits, bool) {
	for i, w := range t {
		if strings.EqualFold(w, word) {
			return 1 << (systemBits + i), true
		}
	}
	return 0, false
}

// known returns the bits of those words that the table has.
func (t keywordTable) known(words []string) (b bits) {
	for _, w := range words {
		k, _ := t.find(w)
		b |= k
	}
	return b
}

// words returns the keywords of b.
func (t keywordTable) words(b bits) (ws []string) {
	for i, w := range t {
		if b&(1<<(systemBits+i)) != 0 {
			ws = append(ws, w)
		}
	}
	return ws
}

// flags converts b to a list of flags.
func (t keywordTable) flags(b bits) []Flag {
	var fs []Flag
	for i, s := range systemFlags {
		if b&(1<<i) != 0 {
			fs = append(fs, s)
		}
	}
	for _, w := range t.words(b) {
		fs = append(fs, Flag(w))
	}
	return fs
}

// combine returns the result of applying op with arg to old.
func (op FlagOp) combine(old, arg bits) bits {
	switch op {
	case FlagsSet:
		return arg
	case FlagsAdd:
		return old | arg
	case FlagsRemove:
		return old &^ arg
	}
	return old
}
