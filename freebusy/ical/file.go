package ical

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode/utf8"
)

// MaxFileComponents is the number of components that a file may have, including the changed occurrences of its series.
const MaxFileComponents = 500_000

// MaxIndexBytes limits File.IndexBytes.
const MaxIndexBytes = 64 << 20

const (
	// maxGroupBytes limits the memory for parsing the components that have one UID. It is far more than one object needs, because
	// some programs give all events the same UID.
	maxGroupBytes = 40 << 20
	// nodeBytes is the approximate memory of one property, parameter, group or rawComponent, without its text.
	nodeBytes = 120
)

// parsedBytes estimates the memory that data takes once it is parsed.
func parsedBytes(data []byte) int {
	return 2*len(data) + nodeBytes*(bytes.Count(data, []byte("\n"))+bytes.Count(data, []byte(";"))+bytes.Count(data, []byte(",")))
}

// Errors of ReadFile. They wrap ErrInvalid.
var (
	ErrNoCalendar        = bad("the data is not a calendar")
	ErrTruncated         = bad("the data is truncated")
	ErrTooManyComponents = bad("too many components: the limit is %d", MaxFileComponents)
	ErrIndexTooLarge     = bad("too many entries and time zones: the limit is %d bytes of memory", MaxIndexBytes)
)

// File is an iCalendar file with many events, such as an export or a feed. It is safe for concurrent use.
type File struct {
	// Calendar has the properties of the file's first VCALENDAR, such as its name.
	Calendar *Component
	// IndexBytes estimates the memory that the File holds besides its text: its time zones and its list of entries.
	IndexBytes int

	groups []*group // in the order of the file
	byUID  map[string]*group
	zones  map[[sha256.Size]byte]*Component // by their text, which concatenated files repeat
}

// group holds the components that have one UID.
type group struct {
	uid   string
	parts []rawComponent
}

// rawComponent is a component that has not been parsed yet.
type rawComponent struct {
	kind     string
	data     []byte
	line     int
	calendar *fileCalendar
}

// fileCalendar is one VCALENDAR. In concatenated files, each one has its own meaning for a TZID.
type fileCalendar struct {
	method string
	zones  map[string]*Component
}

// Problem is the reason why an entry of a file cannot be stored.
type Problem string

// The problems of entries.
const (
	Malformed   Problem = "malformed"
	NoStart     Problem = "start"     // DTSTART is missing or is not a date
	TooLarge    Problem = "large"     // it exceeds MaxSize or another limit of Parse
	Unsupported Problem = "kind"      // it is not an event, a task or a note
	Duplicate   Problem = "duplicate" // the file has it twice
)

// Entry is an event, a series with its changed occurrences, or a task.
type Entry struct {
	// Object is the entry as a calendar object (RFC 4791 section 4.1), or nil if there is a Problem. Its time zones are shared with
	// other entries and must not be changed.
	Object  *Component
	Problem Problem
	UID     string
	Kind    string // such as VEVENT
	Title   string
	Line    int    // where it begins in the file
	Method  string // of its VCALENDAR, in capitals
	// HasInvalidLines is true if lines that are not properties were left out.
	HasInvalidLines bool
	// SourceUID differs from UID if an earlier entry has the same UID in the file. HasAmbiguousUID is true if the file has no UID for
	// the entry, or the same for entries that are not evidently its versions.
	SourceUID       string
	HasAmbiguousUID bool
}

// ReadFile splits a file in UTF-8 into its entries, and takes over b. It is more tolerant than Parse, because the user cannot fix the
// file: a fault in one line or event does not hide the others, and text around the calendar is ignored.
func ReadFile(b []byte) (*File, error) {
	if b = Clean(b); !bytes.Contains(b, []byte("\n")) {
		for i, c := range b {
			if c == '\r' {
				b[i] = '\n'
			}
		}
	}
	f := &File{byUID: map[string]*group{}, zones: map[[sha256.Size]byte]*Component{}}
	var (
		head                                 []byte // the properties of the current VCALENDAR
		current                              rawComponent
		depth, start, end, lines, components int
	)
	for line := range bytes.Lines(b) {
		end, lines = end+len(line), lines+1
		isBegin, kind := delimiter(line)
		switch {
		case depth == 0:
			if isBegin && kind == "VCALENDAR" {
				depth, head, current.calendar = 1, nil, &fileCalendar{zones: map[string]*Component{}}
			} else if isBegin && IsEntry(kind) {
				return nil, ErrTruncated
			}
		case kind == "":
			if depth == 1 && len(head)+len(line) < MaxSize/2 { // the rest can be no name or method
				head = append(head, line...)
			}
		case isBegin:
			if depth > 1 && IsEntry(kind) { // the previous component has no END
				current.data, depth = b[start:end-len(line)], 1
				f.add(current)
			}
			if depth++; depth == 2 {
				if components++; components > MaxFileComponents {
					return nil, ErrTooManyComponents
				}
				start, current.kind, current.line = end-len(line), kind, lines
			}
		case depth == 1:
			if kind != "VCALENDAR" {
				continue
			}
			calendar, err := parse(slices.Concat([]byte("BEGIN:VCALENDAR\n"), head, []byte("\nEND:VCALENDAR\n")), kind, true)
			if err != nil {
				return nil, err
			}
			current.calendar.method = strings.ToUpper(strings.TrimSpace(calendar.Value("METHOD")))
			if f.IndexBytes += 3*nodeBytes + len(head); f.Calendar == nil {
				f.Calendar, f.IndexBytes = calendar, f.IndexBytes+parsedBytes(head)
			}
			depth = 0
		default:
			if depth--; depth == 1 || kind == current.kind {
				current.data, depth = b[start:end], 1
				f.add(current)
			}
		}
		if f.IndexBytes > MaxIndexBytes {
			return nil, ErrIndexTooLarge
		}
	}
	if depth > 0 {
		return nil, ErrTruncated
	} else if f.Calendar == nil {
		return nil, ErrNoCalendar
	}
	return f, nil
}

// IsEntry reports whether a kind of component is an event, a task or a note.
func IsEntry(kind string) bool { return kind == "VEVENT" || kind == "VTODO" || kind == "VJOURNAL" }

// delimiter returns the kind of component that a line begins or ends, or "" for any other line.
func delimiter(line []byte) (isBegin bool, kind string) {
	line = bytes.TrimPrefix(line, []byte("\ufeff")) // where files were concatenated
	if isBegin = hasPrefixFold(line, "BEGIN:"); !isBegin && !hasPrefixFold(line, "END:") {
		return false, ""
	}
	_, value, _ := bytes.Cut(line, []byte(":"))
	return isBegin, strings.ToUpper(strings.Trim(string(value[:min(len(value), 100)]), " \t\r\n\x00\x1a"))
}

func (f *File) addZone(c rawComponent) {
	key := sha256.Sum256(c.data)
	z := f.zones[key]
	if z == nil {
		var err error
		if z, err = parse(c.data, c.kind, true); err != nil {
			return
		}
		f.zones[key], f.IndexBytes = z, f.IndexBytes+parsedBytes(c.data)
	}
	id := z.Text("TZID")
	f.IndexBytes += len(id)
	if c.calendar.zones[id] = z; strings.TrimSpace(id) != id { // events do not repeat the space at the end of the line
		z, f.IndexBytes = z.Clone(), f.IndexBytes+parsedBytes(c.data)
		c.calendar.zones[z.SetText("TZID", strings.TrimSpace(id)).Text()] = z
	}
}

func (f *File) add(c rawComponent) {
	if f.IndexBytes += nodeBytes + len(c.kind); c.kind == "VTIMEZONE" {
		f.addZone(c)
		return
	}
	uid := scanUID(c.data)
	if uid == "" {
		uid = fmt.Sprint("line ", c.line)
		if e, err := parse(c.data, c.kind, true); err == nil {
			uid = derivedUID(e)
		}
	}
	g := f.byUID[uid]
	if g == nil {
		g, f.IndexBytes = &group{uid: uid}, f.IndexBytes+nodeBytes+len(uid)
		f.byUID[uid], f.groups = g, append(f.groups, g)
	}
	g.parts = append(g.parts, c)
}

// scanUID returns the UID of a component without parsing its other lines, or "".
func scanUID(data []byte) string {
	depth, offset := 0, 0
	for line := range bytes.Lines(data) {
		if isBegin, kind := delimiter(line); isBegin {
			depth++
		} else if kind != "" {
			depth--
		} else if depth == 1 && (hasPrefixFold(line, "UID:") || hasPrefixFold(line, "UID;")) { // an alarm may have its own
			for whole := range unfolded(data[offset:min(len(data), offset+MaxSize)]) {
				if p, err := parseLine(whole); err == nil {
					return strings.Clone(strings.TrimSpace(p.Value))
				}
				break
			}
		}
		offset += len(line)
	}
	return ""
}

// derivedUID identifies an event by its time and title, which stay the same in each version of a file.
func derivedUID(e *Component) string {
	return shortHash(e.Value("DTSTART") + "\n" + e.Value("DTEND") + "\n" + e.Value("SUMMARY"))
}

func shortHash(s string) string {
	h := sha256.Sum256([]byte(s))
	return hex.EncodeToString(h[:16])
}

// Len returns the number of different UIDs in the file.
func (f *File) Len() int { return len(f.groups) }

// Entries yields all entries, including those that cannot be stored. No two objects have the same UID.
func (f *File) Entries() iter.Seq[Entry] {
	return func(yield func(Entry) bool) {
		for _, g := range f.groups {
			entries := f.entriesOf(g)
			for i, entry := range entries {
				entries[i] = Entry{} // an object grows when the caller resolves its time zones
				if !yield(entry) {
					return
				}
			}
		}
	}
}

// entriesOf returns one entry for a series and its changed occurrences, and one for each event that has the same UID by mistake.
func (f *File) entriesOf(g *group) []Entry {
	size := 0
	for _, raw := range g.parts {
		if size += 4 * nodeBytes; !raw.isTooLarge() { // a larger one is not parsed
			size += parsedBytes(raw.data)
		}
		if size > maxGroupBytes {
			_, entry := g.parts[0].read()
			entry.UID, entry.Problem = g.uid, TooLarge
			return []Entry{entry}
		}
	}
	var (
		main   Entry
		others []Entry
		events []*Component
		// An occurrence belongs to the series before it. series is 0 for main, and otherwise a position in others, from 1.
		series    int
		sequences []string // of the different entries
	)
	dates, uids, contents, otherEvents := map[string]bool{}, map[string]bool{}, map[string]int{}, map[int][]*Component{}
	calendars := map[int]*fileCalendar{} // like otherEvents, by position in others
	components, entries := make([]*Component, len(g.parts)), make([]Entry, len(g.parts))
	for i, raw := range g.parts {
		components[i], entries[i] = raw.read()
	}
	dateOf := g.parts[0].calendar.recurrenceKeys(components)
	for i, raw := range g.parts {
		e, entry := components[i], entries[i]
		if entry.UID, entry.SourceUID = g.uid, g.uid; e == nil {
			others = append(others, entry)
			continue
		}
		content := ""
		if len(g.parts) > 1 {
			content = New("", e).Fingerprint()
		}
		date := dateOf(e)
		if date != "" && series > 0 {
			date, content = fmt.Sprint(series, " ", date), ""
		}
		earlier, isRepeated := contents[content]
		if isRepeated = isRepeated && content != ""; date == "" && !isRepeated {
			sequences = append(sequences, cmp.Or(e.Value("SEQUENCE"), "0"))
		}
		switch {
		case isRepeated && date == "":
			series = earlier
			fallthrough
		case date != "" && dates[date]:
			entry.Problem = Duplicate
			others = append(others, entry)
			continue
		case date != "" && series > 0:
			dates[date], otherEvents[series] = true, append(otherEvents[series], e)
		case dates[date] || len(events) > 0 && events[0].Name != e.Name:
			if entry.UID += "-" + derivedUID(e); uids[entry.UID] || f.byUID[entry.UID] != nil {
				entry.UID = g.uid + "-" + content
			}
			if others = append(others, entry); e.Get("RRULE") != nil || e.Get("RDATE") != nil {
				series = len(others)
			}
			uids[entry.UID], otherEvents[len(others)], calendars[len(others)] = true, []*Component{e}, raw.calendar
		default:
			hasInvalidLines := main.HasInvalidLines || entry.HasInvalidLines
			if len(events) == 0 || date == "" {
				main = entry
			}
			main.HasInvalidLines, dates[date], events = hasInvalidLines, true, append(events, e)
		}
		contents[content] = series
	}
	main.HasAmbiguousUID = scanUID(g.parts[0].data) == "" || len(sequences) > 2 || len(sequences) == 2 && sequences[0] == sequences[1]
	for n, events := range otherEvents {
		others[n-1].HasAmbiguousUID = main.HasAmbiguousUID
		others[n-1] = others[n-1].with(calendars[n], events...)
	}
	if len(events) == 0 {
		return others
	}
	return append([]Entry{main.with(g.parts[0].calendar, events...)}, others...)
}

// recurrenceKeys returns a function that identifies the occurrence that one of the components replaces, however its
// RECURRENCE-ID is spelled. The key of a series is "". Components may be nil.
func (calendar *fileCalendar) recurrenceKeys(components []*Component) func(*Component) string {
	events := slices.DeleteFunc(slices.Clone(components), func(e *Component) bool { return e == nil })
	o := &Component{Sub: append(calendar.zonesOf(events), events...)}
	var series *Series
	return func(e *Component) string {
		if len(events) > 1 && len(events) <= maxComponents && e.Get("RECURRENCE-ID") != nil { // more are refused anyway
			if series == nil {
				series = o.Series(time.UTC)
			}
			if id, ok := series.ID(o, e); ok {
				return UTC(id.Time)
			}
		}
		return e.Value("RECURRENCE-ID")
	}
}

// zonesOf returns the time zones that the events use, sorted by their TZID.
func (calendar *fileCalendar) zonesOf(events []*Component) (out []*Component) {
	zones := map[string]*Component{}
	for _, e := range events {
		for _, p := range e.Props {
			if id := p.zoneID(); id != "" && calendar.zones[id] != nil {
				zones[id] = calendar.zones[id]
			}
		}
	}
	for _, id := range slices.Sorted(maps.Keys(zones)) {
		out = append(out, zones[id])
	}
	return out
}

// isTooLarge reports whether a component cannot be stored even without its files.
func (c rawComponent) isTooLarge() bool {
	return len(c.data) > MaxSizeWithCopies || len(c.data) > MaxSize && !bytes.Contains(c.data, []byte("\nATTACH;"))
}

// read parses a component. It returns nil if the entry has a Problem.
func (c rawComponent) read() (*Component, Entry) {
	entry := Entry{Kind: c.kind, Line: c.line, Method: c.calendar.method}
	if c.isTooLarge() {
		entry.Problem = TooLarge
		return nil, entry
	}
	data := c.data
	if !utf8.Valid(data) {
		data, entry.HasInvalidLines = bytes.ToValidUTF8(data, []byte("\ufffd")), true
	}
	e, err := parseAnySize(data, c.kind, false)
	if err != nil {
		e, err = parseAnySize(data, c.kind, true)
		entry.HasInvalidLines = true
	}
	entry.Title = e.Text("SUMMARY")
	switch {
	case err != nil:
		entry.Problem = Malformed
	case !IsEntry(c.kind):
		entry.Problem = Unsupported
	case c.kind == "VEVENT" && !hasValidDate(e.Get("DTSTART")):
		entry.Problem = NoStart
	default:
		return e, entry
	}
	return nil, entry
}

// with returns the entry with an object that holds the events and the time zones that they use.
func (entry Entry) with(calendar *fileCalendar, events ...*Component) Entry {
	for _, e := range events {
		if e.Value("UID") != entry.UID {
			e.Set("UID", entry.UID)
		}
		if e.Get("DTSTAMP") == nil {
			e.Set("DTSTAMP", "19700101T000000Z")
		}
	}
	o := New("", append(calendar.zonesOf(events), events...)...)
	o.adoptAllDayFlags()
	o.AdoptBusyStatus(nil)
	if o.FileBytes() > 0 && len(o.Bytes()) > MaxSize {
		o.fit()
	}
	if components, properties, depth := o.measure(); components > maxComponents || properties > maxProperties || depth > maxDepth ||
		len(o.Bytes()) > MaxSize {
		entry.Problem = TooLarge
	} else {
		entry.Object = o
	}
	return entry
}

// measure returns the figures that Parse limits.
func (c *Component) measure() (components, properties, depth int) {
	for _, s := range c.Sub {
		n, p, d := s.measure()
		components, properties, depth = components+n, properties+p, max(depth, d)
	}
	return components + 1, properties + len(c.Props), depth + 1
}

// Objects calls yield with the events of a feed until it returns false. They have no alarms, which are the publisher's.
func (f *File) Objects(yield func(uid string, o *Component) bool) {
	for entry := range f.Entries() {
		if entry.Object == nil || entry.Kind != "VEVENT" {
			continue
		}
		for _, e := range entry.Object.Events() {
			e.Sub = nil
		}
		if !yield(entry.UID, entry.Object) {
			return
		}
	}
}
