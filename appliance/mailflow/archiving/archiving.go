// Package archiving provides the company-wide mail archive. Each office writes its own archive,
// master candidates store copies of other offices' archives (archives.go), and a search queries all
// of them (search.go) and merges the results into pages. The archive format is implemented by
// transport/archive. The node registers the package's operations for the admin console and the
// command line.
package archiving

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"net/url"
	"slices"
	"strconv"

	"posthouse/appliance/core/apitypes"
)

// Cursor is a position in a paged search. It maps the node ID of each archive to the number of the
// last message shown from that archive. The position for an archive with no more matches is past
// its end, so that the archive is not scanned again for every page.
type Cursor map[string]uint64

// ParseCursor parses the format produced by Cursor.String.
func ParseCursor(s string) (Cursor, error) {
	v, err := url.ParseQuery(s)
	if err != nil {
		return nil, fmt.Errorf("parse search cursor: %w", err)
	}
	p := Cursor{}
	for id := range v {
		if p[id], err = strconv.ParseUint(v.Get(id), 10, 64); err != nil {
			return nil, fmt.Errorf("parse search cursor: %w", err)
		}
	}
	return p, nil
}

// String encodes the cursor as a URL query string.
func (p Cursor) String() string {
	v := url.Values{}
	for id, n := range p {
		v.Set(id, strconv.FormatUint(n, 10))
	}
	return v.Encode()
}

// Results holds the matches from each archive, keyed by the ID of the archive's node.
type Results map[string][]apitypes.ArchivedMessage

// Add records search matches for the archive whose node ID is id. They may come from the archive or
// from a copy of it, so duplicates are allowed. Calling Add with no messages records that the archive
// has no more matches.
func (f Results) Add(id string, ms ...apitypes.ArchivedMessage) { f[id] = append(f[id], ms...) }

// Page returns one page of results, sorted by time, and the cursor for the next page, or nil on the
// last page. The after argument is the cursor where the previous page ended. A page holds at most limit
// messages in total (unlimited if limit is negative) and at most perArchive from each archive. The
// search must have requested perArchive+1 messages from every archive, so that Page can tell whether
// more remain.
func (f Results) Page(after Cursor, newestFirst bool, limit, perArchive int) (page []apitypes.ArchivedMessage, next Cursor) {
	sign, end := 1, uint64(math.MaxInt64)
	if newestFirst {
		sign, end = -1, 1
	}
	next, page = Cursor{}, []apitypes.ArchivedMessage{}
	maps.Copy(next, after)
	more := map[string]bool{} // the archives with more matches than this page may show
	ids := slices.Sorted(maps.Keys(f))
	for _, id := range ids {
		ms := f[id]
		slices.SortFunc(ms, func(a, b apitypes.ArchivedMessage) int { return sign * cmp.Compare(a.Number, b.Number) })
		ms = slices.CompactFunc(ms, func(a, b apitypes.ArchivedMessage) bool { return a.Number == b.Number })
		ms = slices.DeleteFunc(ms, func(m apitypes.ArchivedMessage) bool { // a faulty office must not repeat a page
			return after[id] > 0 && sign*cmp.Compare(m.Number, after[id]) <= 0
		})
		more[id], f[id] = len(ms) > perArchive, ms[:min(len(ms), perArchive)]
	}
	for len(page) != limit {
		// Within an archive, the record number decides the order, even if the clock was set back.
		first := ""
		for _, id := range ids {
			if len(f[id]) > 0 && (first == "" || sign*f[id][0].At.Compare(f[first][0].At) < 0) {
				first = id
			}
		}
		if first == "" {
			break
		}
		m := f[first][0]
		page, f[first], next[first] = append(page, m), f[first][1:], m.Number
	}
	ended := 0
	for _, id := range ids {
		if len(f[id]) == 0 && !more[id] {
			next[id] = end
			ended++
		}
	}
	if ended == len(ids) {
		next = nil
	}
	return page, next
}
