package rules

// trigrams is a Bloom filter of a text's consecutive three-byte pieces. It rules out most phrases without a search, so
// that many Body conditions cost little more than one.
type trigrams [1 << 8]uint64

// trigramBit returns the position of the first three bytes of s.
func trigramBit(s string) (word uint8, mask uint64) {
	hash := (uint32(s[0]) | uint32(s[1])<<8 | uint32(s[2])<<16) * 0x9e3779b1
	return uint8(hash >> 24), 1 << (hash >> 18 & 63)
}

func newTrigrams(text string) *trigrams {
	t := new(trigrams)
	for ; len(text) >= 3; text = text[3:] {
		word, mask := trigramBit(text)
		t[word] |= mask
	}
	return t
}

// mayContain tries the three ways in which a phrase can line up with the pieces.
func (t *trigrams) mayContain(phrase string) bool {
	return t.hasPieces(phrase) || t.hasPieces(phrase[1:]) || t.hasPieces(phrase[2:])
}

func (t *trigrams) hasPieces(s string) bool {
	for ; len(s) >= 3; s = s[3:] {
		if word, mask := trigramBit(s); t[word]&mask == 0 {
			return false
		}
	}
	return true
}
