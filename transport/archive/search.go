package archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"posthouse/mailstore/log"
	"posthouse/mailstore/mime/searchtext"
	"posthouse/mesh/textsearch"
)

// Query selects archived messages.
type Query struct {
	Text     string    // words that must all occur in the envelope or the message; see packages textsearch and searchtext
	From, To time.Time // To is exclusive; a zero time means no bound
	// Zone is that of held calendar entries that have none, such as all-day events. The default is UTC.
	Zone   *time.Location
	Person *Person // nil for anyone's
	// Newest searches backward from the newest message.
	Newest bool
	// Seen is the number of the last record on the previous page, or 0 for the first page.
	Seen  uint64
	Limit int // maximum number of results
}

// Search returns the messages in dir that match q, in search order and without their content. It skips the records that
// the index rules out (index.go, dates.go). The At of a held calendar entry is when it first takes place within the period.
func Search(ctx context.Context, fs log.FS, dir string, q Query) (out []Record, err error) {
	names, err := files(fs, dir)
	if err != nil {
		return nil, err
	}
	words := textsearch.Words(q.Text, searchtext.Fold)
	for i := range names {
		if q.Newest {
			i = len(names) - 1 - i
		}
		if q.wasSeen(firstNumber(names[i])) && (q.Newest || i+1 < len(names) && q.wasSeen(firstNumber(names[i+1])-1)) {
			continue // all its records precede this page
		}
		if err := search(ctx, fs, filepath.Join(dir, names[i]), firstNumber(names[i]), &q, words, &out); err != nil || len(out) >= q.Limit {
			return out, err
		}
	}
	return out, nil
}

// fileName returns the name of the file whose first record has the given number.
func fileName(first uint64) string { return fmt.Sprintf("%012d.arc", first) }

// firstNumber returns the number of a file's first record, which is the file's name.
func firstNumber(name string) uint64 {
	n, _ := strconv.ParseUint(strings.TrimSuffix(name, ".arc"), 10, 64)
	return n
}

func search(ctx context.Context, fs log.FS, name string, number uint64, q *Query, words textsearch.Query, out *[]Record) error {
	f, err := fs.OpenFile(name)
	if err != nil {
		return err
	}
	defer f.Close()
	entries := readIndexFor(fs, name, f, q)
	places := []int64{header}
	for _, e := range entries {
		places = append(places, e.end)
	}
	unindexed, size, err := offsetsFrom(f, places[len(entries)])
	if err != nil {
		return err
	}
	places = append(places[:len(entries)], unindexed...)
	terms := foldAll(words.Terms())
	records := &envelopeReader{f: f, size: size}
	if q.Person != nil {
		records.isWanted = q.Person.screen()
	}
	for i := range places {
		if q.Newest {
			i = len(places) - 1 - i
		}
		if len(*out) >= q.Limit {
			return nil
		}
		if q.wasSeen(number+uint64(i)) || i < len(entries) && !q.mayMatch(&entries[i], terms) {
			continue
		}
		if err := ctx.Err(); err != nil {
			return err
		}
		x, err := q.read(records, places[i], words)
		if err != nil {
			return err
		}
		if x == nil || !x.matches(words) {
			continue
		}
		if at, ok := q.dateOf(x); ok {
			x.At = at
			x.Text = nil
			*out = append(*out, *x)
		}
	}
	return nil
}

// foldAll returns texts in the form in which they are indexed.
func foldAll(texts []string) (folded []string) {
	for _, text := range texts {
		folded = append(folded, searchtext.Fold(text))
	}
	return folded
}

// mayMatch reports whether a record has to be read.
func (q *Query) mayMatch(e *indexEntry, terms []string) bool {
	return (e.isEvent || q.includes(e.at)) && e.filter.mayContainAll(terms)
}

// read returns as much of a record as the query needs, or nil if it is damaged or its envelope rules it out. Verify reports damage.
func (q *Query) read(records *envelopeReader, at int64, words textsearch.Query) (*Record, error) {
	if q.Person != nil || !q.From.IsZero() || !q.To.IsZero() {
		x, err := records.read(at)
		if x == nil || !x.isEvent() && !q.includes(x.At) {
			return nil, err
		}
		if q.Person != nil && !q.Person.HasSent(x) && !q.Person.HasReceived(x) {
			return nil, nil
		}
		if words.IsEmpty() && !x.isEvent() {
			return x, nil
		}
	}

	x, _, _, err := readRecord(records.f, at, records.size)
	if errors.Is(err, errCut) {
		return nil, nil
	}
	return x, err
}

// wasSeen reports whether a record precedes the requested page.
func (q *Query) wasSeen(number uint64) bool {
	return q.Seen > 0 && (number == q.Seen || number < q.Seen != q.Newest)
}

// offsets returns the start offsets of a file's records.
func offsets(f log.File) (at []int64, size int64, err error) { return offsetsFrom(f, header) }

// offsetsFrom is like offsets, for the records from start on.
func offsetsFrom(f log.File, start int64) (at []int64, size int64, err error) {
	if size, err = f.Size(); err != nil {
		return nil, 0, err
	}
	for next := start; ; {
		end, err := recordEnd(f, next, size)
		if err == io.EOF || errors.Is(err, errCut) {
			return at, size, nil
		}
		if err != nil {
			return nil, 0, err
		}
		at, next = append(at, next), end
	}
}

// includes reports whether a time is within the query's date range.
func (q *Query) includes(unixSeconds int64) bool { return isWithin(unixSeconds, q.From, q.To) }

func isWithin(unixSeconds int64, from, to time.Time) bool {
	at := time.Unix(unixSeconds, 0)
	return (from.IsZero() || !at.Before(from)) && (to.IsZero() || at.Before(to))
}

// envelope returns the addresses, subject and ID of a message.
func (x *Record) envelope() []string { return append([]string{x.From, x.Subject, x.Message}, x.To...) }

func (x *Record) matches(words textsearch.Query) bool {
	if x.Kind != Taken {
		return false
	}
	missing := words.Missing(x.envelope()...)
	return missing.IsEmpty() || missing.Matches(x.texts()...)
}

// texts returns the searchable texts of a message.
func (x *Record) texts() []string {
	message, err := x.Open()
	if err != nil {
		return nil
	}
	if x.isEvent() || x.Held != nil && x.Held.Kind == HeldContact {
		message = foldedLine.ReplaceAll(message, nil)
	}
	return searchtext.All(message)
}

// Find returns the record with a number, or nil.
func Find(fs log.FS, dir string, number uint64) (*Record, error) {
	names, err := files(fs, dir)
	if err != nil {
		return nil, err
	}
	for _, name := range slices.Backward(names) {
		if firstNumber(name) > number {
			continue
		}
		f, err := fs.OpenFile(filepath.Join(dir, name))
		if err != nil {
			return nil, err
		}
		defer f.Close()
		places, size, err := offsets(f)
		if i := number - firstNumber(name); err != nil || i >= uint64(len(places)) {
			return nil, err
		} else if x, _, _, err := readRecord(f, places[i], size); err != nil || x == nil || x.Number == number {
			return x, err
		}
		return nil, nil
	}
	return nil, nil
}
