package ical

import (
	"bytes"
	"io"
	"slices"
	"time"

	"posthouse/freebusy"
)

// FileWriter streams calendar objects into one file. Each time zone is defined once, before the first event that uses it.
type FileWriter struct {
	w       io.Writer
	now     time.Time
	pending bytes.Buffer
	zones   map[string]string // the hash of each definition that was written, by TZID; "" for a zone with a known name
}

// NewFileWriter returns a writer for a calendar with the given name. It writes nothing until Write or Close is called.
func NewFileWriter(w io.Writer, name string, now time.Time) *FileWriter {
	f := &FileWriter{w: w, now: now, zones: map[string]string{}}
	head := New("")
	head.SetText("X-WR-CALNAME", name)
	f.pending.Write(bytes.TrimSuffix(head.Bytes(), []byte(fileEnd)))
	return f
}

const fileEnd = "END:VCALENDAR\r\n"

// Write adds the events or tasks of an object, which it may change.
func (f *FileWriter) Write(o *Component) error {
	names := map[string]string{}
	for _, e := range o.Events() {
		for _, p := range e.Props {
			id := p.zoneID()
			if id == "" {
				continue
			}
			if names[id] == "" {
				names[id] = f.defineZone(o, id)
			}
			if names[id] != id {
				p.SetParam("TZID", names[id])
			}
		}
		e.write(&f.pending)
	}
	_, err := f.pending.WriteTo(f.w)
	return err
}

// Close ends the file. It does not close the underlying writer.
func (f *FileWriter) Close() error {
	f.pending.WriteString(fileEnd)
	_, err := f.pending.WriteTo(f.w)
	return err
}

// defineZone writes a time zone of o unless the file has it, and returns its TZID in the file. Outlook calls different zones
// "Customized Time Zone", so all but the first get a suffix.
func (f *FileWriter) defineZone(o *Component, id string) string {
	written, isWritten := f.zones[id]
	if isWritten && written == "" {
		return id
	}
	if zone, isKnown := freebusy.Zone(id); isKnown { // the object's own definition may be missing, or cover only its own years
		f.zones[id] = ""
		zoneHistory(id, zone, f.now).write(&f.pending)
		return id
	}
	i := slices.IndexFunc(o.Sub, func(z *Component) bool { return z.Name == "VTIMEZONE" && z.Text("TZID") == id })
	if i < 0 {
		return id
	}
	definition := o.Sub[i].Clone()
	hash := shortHash(string(definition.Bytes()))
	if isWritten && written != hash {
		id += " " + hash[:8]
		definition.SetText("TZID", id)
	}
	if f.zones[id] == "" {
		f.zones[id] = hash
		definition.write(&f.pending)
	}
	return id
}

// zoneHistory defines a zone from firstYear on: past transitions one by one, and those that still repeat each year as rules.
func zoneHistory(id string, zone *time.Location, now time.Time) *Component {
	const yearsAhead = 12 // long enough to tell the fourth Sunday of a month from the last
	at, horizon := time.Date(firstYear, 1, 1, 0, 0, 0, 0, zone), now.AddDate(yearsAhead, 0, 0)
	all, last := []*Component{yearlyObservance(at)}, at
	for at.Before(horizon) {
		_, next := at.ZoneBounds()
		if next.IsZero() {
			break
		} else if !next.After(at) { // ZoneBounds does not advance on the last day of a leap year
			next = at.Add(24 * time.Hour)
		}
		at = next
		if c := yearlyObservance(at); c.Value("TZOFFSETFROM") != c.Value("TZOFFSETTO") {
			all, last = append(all, c), at
		}
	}
	isSame := func(a, b *Component) bool {
		return a.Value("RRULE") == b.Value("RRULE") && a.Value("TZOFFSETTO") == b.Value("TZOFFSETTO") &&
			a.Value("DTSTART")[len(dateFormat):] == b.Value("DTSTART")[len(dateFormat):]
	}
	end := len(all)
	for last.AddDate(1, 0, 0).After(horizon) && end > 3 && isSame(all[end-1], all[end-3]) {
		end--
	}
	rules := 2
	if len(all)-end < yearsAhead {
		end, rules = len(all), 0
	}
	z := &Component{Name: "VTIMEZONE", Sub: all[:end]}
	z.SetText("TZID", id)
	for _, c := range z.Sub[:end-rules] {
		c.Del("RRULE")
	}
	return z
}
