package archive

import "slices"

// ngramFilter is a Bloom filter of the sequences of three and four bytes in a text. These n-grams
// are used instead of words because a search also matches inside words. Three bytes alone are not
// selective enough: a long message contains all trigrams of many words that it does not contain.
type ngramFilter []byte

const (
	minNgramBytes = 3
	maxNgramBytes = 4
	// filterBitsPerNgram, with two hash functions, lets about 11% of absent n-grams pass. A word
	// passes only if all of its n-grams do.
	filterBitsPerNgram = 5
	ngramKeyBits       = 24
	hashMultiplier     = 0x9e3779b97f4a7c15 // 2^64 divided by the golden ratio
)

// ngramKey hashes an n-gram to ngramKeyBits bits.
func ngramKey(ngram string) uint32 {
	var n uint64
	for i := range len(ngram) {
		n = n<<8 | uint64(ngram[i])
	}
	return uint32(n * hashMultiplier >> (64 - ngramKeyBits))
}

// positions returns the two bits that stand for an n-gram.
func (f ngramFilter) positions(key uint32) (a, b uint64) {
	h := uint64(key) * hashMultiplier
	h = (h ^ h>>32) * hashMultiplier
	bits := uint64(len(f)) * 8
	return (h >> 32) * bits >> 32, uint64(uint32(h)) * bits >> 32
}

// mayContainAll reports whether the text may contain each term. An empty filter matches nothing.
func (f ngramFilter) mayContainAll(terms []string) bool {
	return len(f) > 0 && !slices.ContainsFunc(terms, func(term string) bool { return !f.mayContain(term) })
}

// mayContain passes every word that is shorter than three bytes. f must not be empty.
func (f ngramFilter) mayContain(word string) bool {
	for n := minNgramBytes; n <= maxNgramBytes; n++ {
		for i := range len(word) - n + 1 {
			if a, b := f.positions(ngramKey(word[i : i+n])); f[a/8]&(1<<(a%8)) == 0 || f[b/8]&(1<<(b%8)) == 0 {
				return false
			}
		}
	}
	return true
}

// ngramSet is reusable memory for building filters. The zero value is ready to use.
type ngramSet struct {
	seen []byte // one bit for each possible key
	keys []uint32
}

// filterOf returns the filter of the texts, which is never empty.
func (s *ngramSet) filterOf(texts ...string) ngramFilter {
	if s.seen == nil {
		s.seen = make([]byte, 1<<ngramKeyBits/8)
	}
	s.keys = s.keys[:0]
	for _, text := range texts {
		run := 0 // bytes since the last space, which no search word contains
		for i := range len(text) {
			if run++; text[i] == ' ' || text[i] == '\r' || text[i] == '\n' {
				run = 0
			}
			for n := minNgramBytes; n <= min(run, maxNgramBytes); n++ {
				if k := ngramKey(text[i+1-n : i+1]); s.seen[k/8]&(1<<(k%8)) == 0 {
					s.seen[k/8] |= 1 << (k % 8)
					s.keys = append(s.keys, k)
				}
			}
		}
	}
	f := make(ngramFilter, len(s.keys)*filterBitsPerNgram/8+1)
	for _, k := range s.keys {
		s.seen[k/8] = 0
		a, b := f.positions(k)
		f[a/8] |= 1 << (a % 8)
		f[b/8] |= 1 << (b % 8)
	}
	return f
}
