package words

import (
	"bytes"
	"cmp"
	"slices"

	"posthouse/mesh"
)

// Term is a substring to search for. It may begin and end in the middle of a word.
type Term struct {
	// Kinds lists the parts of a message to search.
	Kinds []Kind
	// Folded is the text to find, in lowercase and without accents.
	Folded []byte
}

// Match indicates whether a message contains a term.
type Match uint8

// The possible values of Match.
const (
	// MatchMaybe means that the caller must read the message to find out. Either the index knows only
	// that the term's words occur somewhere in the message, or it cannot tell at all.
	MatchMaybe Match = iota
	// MatchNo means that the message does not contain the term.
	MatchNo
	// MatchYes means that the message contains the term.
	MatchYes
)

// Results is a search of one mailbox, which reports for each message whether it contains each term.
// It is not safe for concurrent use and should be short-lived.
//
// The search is lazy. The index is divided into segments, each covering a range of messages, and a
// segment is searched for a term only when one of its messages is first checked. It is therefore
// cheap to stop after the newest messages and to check rare terms first.
type Results struct {
	x       *Index
	mailbox mesh.MailboxID
	records []uint64 // in ascending order
	unsure  bits     // the messages that have to be read
	texts   []searchTerm
	all     []stretch
	last    int // index in all of the last segment used
	place   int // the last position that IndexOf returned
}

// stretch is the range of a segment's messages in Results.records.
type stretch struct {
	id       uint64
	from, to int
}

// bits is a set of positions in Results.records.
type bits []uint64

func newBits(n int) bits      { return make(bits, (n+63)/64) }
func (b bits) has(i int) bool { return b[i/64]&(1<<(i%64)) != 0 }
func (b bits) set(i int)      { b[i/64] |= 1 << (i % 64) }

// searchTerm is a text to find. It is split at word boundaries, and each fragment must occur within a word of the
// message.
type searchTerm struct {
	*Term
	fragments []*fragment
	sure      bool // a message with the fragments certainly has the text
	read      bits // of Results.all
}

type fragment struct {
	text    []byte // with a 0 at each end that must be a word boundary
	found   bits
	missing int // messages of the current segment in which it has not been found yet
}

// cut splits the text into fragments.
func (s *searchTerm) cut() {
	t := s.Term
	for i := 0; i < len(t.Folded); i++ {
		if !inWord(t.Folded[i]) {
			continue
		}
		from := i
		for i < len(t.Folded) && inWord(t.Folded[i]) {
			i++
		}
		word := t.Folded[from:i]
		if len(word) > maxFragment {
			s.fragments = append(s.fragments, &fragment{text: word[:maxFragment]})
			continue
		}
		s.sure = len(word) == len(t.Folded)
		text := make([]byte, 0, len(word)+2)
		if from > 0 {
			text = append(text, 0)
		}
		if text = append(text, word...); i < len(t.Folded) {
			text = append(text, 0)
		}
		s.fragments = append(s.fragments, &fragment{text: text})
	}
}

// Find starts a search for terms in a mailbox.
func (x *Index) Find(m mesh.MailboxID, terms []Term) (*Results, error) {
	segs, err := x.segments(m)
	if err != nil {
		return nil, err
	}
	f := &Results{x: x, mailbox: m, texts: make([]searchTerm, len(terms)), all: make([]stretch, len(segs))}
	n := 0
	for i := range segs {
		f.all[i] = stretch{id: segs[i].id, from: n, to: n + len(segs[i].messages)}
		n = f.all[i].to
	}
	f.records, f.unsure = make([]uint64, 0, n), newBits(n)
	for i := range segs {
		for _, m := range segs[i].messages {
			if m.large {
				f.unsure.set(len(f.records))
			}
			f.records = append(f.records, m.record)
		}
	}
	for i := range terms {
		s := &f.texts[i]
		s.Term, s.read = &terms[i], newBits(len(segs))
		s.cut()
		for _, w := range s.fragments {
			w.found = newBits(n)
		}
	}
	return f, nil
}

// look searches for a text in the segment that holds a position, unless that was already done.
func (f *Results) look(s *searchTerm, place int) {
	if l := &f.all[f.last]; place < l.from || place >= l.to {
		f.last, _ = slices.BinarySearchFunc(f.all, place, func(l stretch, place int) int { return cmp.Compare(l.to, place+1) })
	}
	if s.read.has(f.last) {
		return
	}
	s.read.set(f.last)
	if l := &f.all[f.last]; !f.read(s, l) {
		for i := l.from; i < l.to; i++ {
			f.unsure.set(i)
		}
	}
}

// read searches for a text in a segment, and reports whether the segment existed throughout.
func (f *Results) read(s *searchTerm, l *stretch) bool {
	for _, w := range s.fragments {
		w.missing = l.to - l.from
	}
	for _, k := range s.Kinds {
		var bad error
		err := f.x.v.Scan(rowKey(f.x.key(keyWords), f.mailbox, k, l.id, 0)[:26], nil, func(key, words []byte) bool {
			r := row{x: f.x, key: key, words: words, in: l}
			more := false
			for _, w := range s.fragments {
				if w.missing > 0 {
					r.search(w)
					more = more || w.missing > 0
				}
			}
			bad = r.err
			return bad == nil && more
		})
		if err != nil || bad != nil {
			return false // the view logs the cause
		}
	}
	// A segment's rows are removed atomically with the row that lists it.
	for _, named := range []byte{f.x.key(keySegment), f.x.key(keyDropped)} {
		if _, ok, err := f.x.v.Get(numberedKey(named, f.mailbox, l.id)); ok || err != nil {
			return err == nil
		}
	}
	return false
}

// row is a row of words that is searched, with its lists once they are needed.
type row struct {
	x          *Index
	in         *stretch
	key, words []byte
	lists      []byte
	err        error

	left reader // the lists, starting with that of word number at
	at   int
}

// search finds the words that contain a fragment.
func (r *row) search(w *fragment) {
	r.left, r.at = reader{b: r.lists}, 0
	number := -1 // of the word before offset i
	for i := 0; r.err == nil && w.missing > 0; {
		n := bytes.Index(r.words[i:], w.text)
		if n < 0 {
			return
		}
		end := i + n + 1 // within the word, or at its start
		number += bytes.Count(r.words[i:end], []byte{0})
		r.add(w, number)
		n = bytes.IndexByte(r.words[end:], 0)
		if n < 0 {
			r.err = errRow
		}
		i = end + n
	}
}

// add adds a word's messages to the results. Word numbers must increase from call to call.
func (r *row) add(w *fragment, number int) {
	if r.lists == nil {
		var ok bool
		if r.lists, ok, r.err = r.x.v.Get(append([]byte{r.x.key(keyLists)}, r.key[1:]...)); r.err == nil && !ok {
			r.err = errRow
		}
		r.left = reader{b: r.lists}
	}
	var list []byte
	for ; r.at <= number; r.at++ {
		list = r.left.bytes(r.left.uint())
	}
	if r.left.bad {
		r.err = errRow
	}
	left := reader{b: list}
	for at := r.in.from - 1; len(left.b) > 0; {
		if at += int(left.uint()); at >= r.in.to {
			r.err = errRow
			return
		}
		if !w.found.has(at) {
			w.found.set(at)
			w.missing--
		}
	}
}

// IndexOf returns a message's position within the results, to pass to Results.Match. record is the
// message's sequence number in the message log. The result is -1 if the message is not indexed.
func (f *Results) IndexOf(record uint64) int {
	for _, i := range [...]int{f.place - 1, f.place + 1} { // messages are usually requested in order
		if i >= 0 && i < len(f.records) && f.records[i] == record {
			f.place = i
			return i
		}
	}
	if i, ok := slices.BinarySearch(f.records, record); ok {
		f.place = i
		return i
	}
	return -1
}

// Match reports whether the message at messageIndex (see IndexOf) contains the term at termIndex.
func (f *Results) Match(termIndex, messageIndex int) Match {
	s := &f.texts[termIndex]
	if messageIndex < 0 || len(s.fragments) == 0 {
		return MatchMaybe
	}
	if f.look(s, messageIndex); f.unsure.has(messageIndex) {
		return MatchMaybe
	}
	for _, w := range s.fragments {
		if !w.found.has(messageIndex) {
			return MatchNo
		}
	}
	if s.sure {
		return MatchYes
	}
	return MatchMaybe
}
