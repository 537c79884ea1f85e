// Package items converts events (MS-ASCAL) and contacts (MS-ASCNTC) between their stored form and that of Exchange
// ActiveSync. It does no I/O.
//
// A device usually returns a whole item after an edit, and the protocol cannot express all that is stored. The package
// therefore compares each field with a Baseline of what the device had, and patches only the fields that differ.
package items

import (
	"errors"
	"hash/crc32"
	"maps"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/webapp/activesync/wbxml"
	"posthouse/freebusy"
	"posthouse/freebusy/ical"
)

// Version is a protocol version times ten.
type Version int

// The supported versions.
const (
	V140 Version = 140
	V141 Version = 141
	V160 Version = 160
	V161 Version = 161
)

// ErrInvalid means that a device has sent an item that cannot be stored.
var ErrInvalid = errors.New("invalid item")

// Converter converts the items of one user for one device.
type Converter struct {
	Version Version
	// DeviceType is the kind of client, as it appears in the query of a request.
	DeviceType string
	// Address, Name and Zone are the user's. IsOwn recognizes all of the user's addresses.
	Address, Name string
	Zone          *time.Location
	IsOwn         func(address string) bool
	Now           time.Time
	Bodies        []BodyPreference
	// Supported lists the fields that the device clears by omitting them. If it is nil, it clears all that way
	// (MS-ASCMD section 2.2.3.179).
	Supported []string
}

// fields holds values in a canonical spelling, by the name of their element. A cleared field has the value "".
type fields map[string]string

func (f fields) has(names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool {
		_, ok := f[name]
		return ok
	})
}

// readBody adds the text of a Body element. One that has a type but no Data changes nothing (MS-ASCMD section 2.2.3.24).
func (f fields) readBody(n *wbxml.Node) {
	if n.Has("Data") || len(n.Children) == 0 {
		f["Body"] = ReadText(n)
	}
}

// Baseline holds a checksum of each field that is not empty in a device's copy of an item.
type Baseline map[string]uint32

func checksum(value string) uint32 { return crc32.ChecksumIEEE([]byte(value)) }

// update enters fields under a prefix, and returns those that have changed.
func (b Baseline) update(prefix string, f fields) (changed fields) {
	changed = fields{}
	for name, value := range f {
		key := prefix + name
		sum := checksum(value)
		if b[key] != sum {
			changed[name] = value
		}
		b[key] = sum
		if value == "" {
			delete(b, key)
		}
	}
	return changed
}

// unknown replaces the checksum of a field of which a device may have either of two values.
const unknown = 1

// Either returns the baseline of a device that has b or other. A field in which they differ is compared with the stored item.
func (b Baseline) Either(other Baseline) Baseline {
	either := Baseline{}
	maps.Copy(either, b)
	maps.Copy(either, other)
	for name := range either {
		if b[name] != other[name] {
			either[name] = unknown
		}
	}
	return either
}

// clearOmitted adds an empty value for each of the named fields that the device has cleared by omitting it.
func (c *Converter) clearOmitted(f fields, names ...string) {
	for _, name := range names {
		isManaged := c.Supported == nil || slices.Contains(c.Supported, name)
		if isManaged && !f.has(name) {
			f[name] = ""
		}
	}
}

// readList returns the sorted values of an element's children, one on each line.
func readList(n *wbxml.Node) string {
	var values []string
	for _, child := range n.Elements() {
		values = append(values, ical.CleanText(child.Value))
	}
	slices.Sort(values)
	return strings.Join(values, "\n")
}

func renderList(name, childName string, values []string) *wbxml.Node {
	list := wbxml.New(name)
	for _, value := range values {
		list.Add(wbxml.Optional(childName, value))
	}
	return list.UnlessEmpty()
}

const (
	day         = 24 * time.Hour
	compactDate = "20060102"
	compactTime = "20060102T150405Z"
)

// FormatTime returns a time with separators, as everything but the calendar has it (MS-ASDTYPE section 2.3).
func FormatTime(t time.Time) string { return t.UTC().Format("2006-01-02T15:04:05.000Z") }

// ParseTime reads a time with or without separators, or a date. It returns the zero time for any other text.
func ParseTime(text string) time.Time {
	for _, layout := range []string{compactTime, time.RFC3339, compactDate, time.DateOnly} {
		if t, err := time.Parse(layout, text); err == nil {
			return t.UTC()
		}
	}
	return time.Time{}
}

func isMidnight(wall time.Time) bool { return wall.Equal(wall.Truncate(day)) }

// nearestDate returns the date that a time stands for. Devices send midnight in UTC, or about midnight in their zone.
func nearestDate(t time.Time, zone *time.Location) time.Time {
	if isMidnight(t) {
		return t
	}
	return freebusy.Wall(t, zone).Add(day/2 - time.Second).Truncate(day)
}
