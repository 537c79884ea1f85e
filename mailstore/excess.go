package mailstore

import (
	"encoding/binary"
	"slices"
	"unique"
)

// maxExcessNames bounds Folder.excessNames, which is part of the folder's row.
const maxExcessNames = 256

// excess holds, by name, those keywords of a message for which its folder had no bit. A message can therefore enter any folder
// with all of its keywords. The zero value has none, and equal lists are equal values.
type excess struct {
	encoded unique.Handle[string] // see appendStrings
}

func newExcess(words []string) excess {
	if len(words) == 0 {
		return excess{}
	}
	return excess{unique.Make(string(appendStrings(nil, words)))}
}

func (e excess) isEmpty() bool { return e == excess{} }

func (e excess) words() []string {
	if e.isEmpty() {
		return nil
	}
	r := rowReader{b: []byte(e.encoded.Value())}
	return r.strings()
}

// keywordsOf returns all keywords of a message whose bits t names.
func (t keywordTable) keywordsOf(m *msg) []string {
	return append(t.words(m.flags), m.excess.words()...)
}

// without returns the words that t lacks.
func (t keywordTable) without(words []string) (rest []string) {
	for _, w := range words {
		if !slices.ContainsFunc(t, func(known string) bool { return Flag(known).Is(Flag(w)) }) {
			rest = append(rest, w)
		}
	}
	return rest
}

// combineWords is combine for keywords by name.
func (op FlagOp) combineWords(old, arg []string) []string {
	switch op {
	case FlagsSet:
		return arg
	case FlagsAdd:
		return keywordTable(old).with(arg)
	}
	return keywordTable(arg).without(old)
}

// represent returns the stored form of a message's flags, after addKeywords has seen the words. It leaves out and reports the
// words beyond the MaxKeywords of one message. Only Apply calls it.
func (f *Folder) represent(system bits, words []string, b *batch) (bits, excess) {
	kept := words[:min(len(words), MaxKeywords)]
	if b.isLive {
		for _, w := range words[len(kept):] {
			f.reportOmitted(w)
		}
	}
	return system&systemMask | f.keywords.known(kept), newExcess(f.keywords.without(kept))
}

// hasFlags reports whether a message has exactly these flags, whichever of its keywords have bits.
func (f *Folder) hasFlags(m *msg, system bits, words []string) bool {
	own := f.keywords.keywordsOf(m)
	return m.flags&systemMask == system&systemMask && len(own) == len(words) && len(keywordTable(words).without(own)) == 0
}

// noteExcess adds the excess keywords of a message to excessNames, and drops the oldest names beyond the limit.
func (f *Folder) noteExcess(m *msg) {
	names := f.excessNames.with(m.excess.words())
	f.excessNames = names[max(len(names)-maxExcessNames, 0):]
}

// packExcess returns the excess keywords of those messages that have some, each after its UID as a uvarint.
func packExcess(msgs []msg) (b []byte) {
	for i := range msgs {
		if m := &msgs[i]; !m.excess.isEmpty() {
			b = binary.AppendUvarint(b, uint64(m.uid))
			b = append(b, m.excess.encoded.Value()...)
		}
	}
	return b
}

// unpackExcess gives messages their keywords from a result of packExcess, which may come from another node.
func unpackExcess(b []byte, msgs []msg) error {
	r := rowReader{b: b}
	for len(r.b) > 0 {
		uid := r.uint()
		words := r.strings()
		i := slices.IndexFunc(msgs, func(m msg) bool { return uint64(m.uid) == uid })
		if r.bad || i < 0 || !areKeywords(words) {
			return errState
		}

		msgs[i].excess = newExcess(words)
		msgs = msgs[i+1:]
	}
	return nil
}
