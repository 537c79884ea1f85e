package ical

import (
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// A file is an ATTACH with inline content (RFC 5545 section 3.8.1.1). An override repeats the properties of its series, so two
// of them could exceed MaxSize. An object therefore has each file's content once. Its other events refer to that by a cid: URL.

const (
	referencePrefix = "cid:"
	referenceSuffix = "@posthouse.invalid"

	// MaxSizeWithCopies limits the input of Shrink, in bytes.
	MaxSizeWithCopies = 8 * MaxSize
	// MaxSizeWithFiles limits the input of Fit, in bytes.
	MaxSizeWithFiles = 32 * MaxSize

	// omittedFileProperty takes the place of a file that Fit has left out. Its value is the file's ContentID.
	omittedFileProperty = "X-POSTHOUSE-OMITTED-FILE"
)

// NewFile returns an ATTACH with inline content. mediaType may be "".
func NewFile(name, mediaType string, content []byte) *Property {
	p := &Property{Name: "ATTACH", Value: base64.StdEncoding.EncodeToString(content)}
	p.SetParam("FMTTYPE", mediaType)
	p.SetParam("ENCODING", "BASE64")
	p.SetParam("VALUE", "BINARY")
	p.SetParam("FILENAME", name)         // RFC 8607
	p.SetParam("X-FILENAME", name)       // Outlook
	p.SetParam("X-APPLE-FILENAME", name) // Apple Calendar
	p.digest = digestOf(p.Value)
	return p
}

func digestOf(value string) uint64 {
	sum := sha256.Sum256([]byte(value))
	return binary.BigEndian.Uint64(sum[:])
}

// HasContent reports whether p is an ATTACH with inline content.
func (p *Property) HasContent() bool {
	return p.Name == "ATTACH" && strings.EqualFold(p.Param("ENCODING"), "BASE64")
}

func (p *Property) isReference() bool {
	return p.Name == "ATTACH" && strings.HasPrefix(p.Value, referencePrefix) && strings.HasSuffix(p.Value, referenceSuffix)
}

// IsFile reports whether p has a file's content or refers to it. It is false for a link to the web.
func (p *Property) IsFile() bool { return p.HasContent() || p.isReference() }

// ContentID identifies the value of an ATTACH. A file and the references to it have the same ID.
func (p *Property) ContentID() string {
	if p.isReference() && !p.HasContent() {
		return strings.TrimPrefix(p.Value, referencePrefix)
	}
	digest := p.digest
	if digest == 0 {
		digest = digestOf(p.Value)
	}
	return fmt.Sprintf("%016x%s", digest, referenceSuffix)
}

// FileName returns the untrusted name of an ATTACH, or "".
func (p *Property) FileName() string {
	return cmp.Or(p.Param("FILENAME"), p.Param("X-FILENAME"), p.Param("X-APPLE-FILENAME"))
}

// Content decodes an ATTACH for which HasContent is true.
func (p *Property) Content() ([]byte, error) {
	return base64.RawStdEncoding.DecodeString(strings.TrimRight(p.Value, "="))
}

// ContentBytes returns the size of the inline content, or 0.
func (p *Property) ContentBytes() int {
	if !p.HasContent() {
		return 0
	}
	return base64.RawStdEncoding.DecodedLen(len(strings.TrimRight(p.Value, "=")))
}

func (p *Property) asReference() *Property {
	reference := &Property{Name: p.Name, Params: p.Params, Value: referencePrefix + p.ContentID()}
	reference.SetParam("ENCODING", "")
	reference.SetParam("VALUE", "")
	return reference
}

func (p *Property) withContentOf(source *Property) *Property {
	file := &Property{Name: p.Name, Params: p.Params, Value: source.Value, digest: source.digest}
	file.SetParam("ENCODING", "BASE64")
	file.SetParam("VALUE", "BINARY")
	return file
}

// Files returns the properties with content of the object c, which may be nil, by their ContentID.
func (c *Component) Files() map[string]*Property {
	files := map[string]*Property{}
	if c == nil {
		return files
	}
	for _, event := range c.Sub {
		for _, p := range event.Props {
			if p.HasContent() {
				files[p.ContentID()] = p
			}
		}
	}
	return files
}

// FileBytes returns the total size of the object's distinct files.
func (c *Component) FileBytes() (total int) {
	for _, file := range c.Files() {
		total += file.ContentBytes()
	}
	return total
}

// PackFiles leaves each file's content in one event of the object c: the series if it has the file, or else the first override
// that does. Content that c lacks is taken from source, which may be nil.
func (c *Component) PackFiles(source *Component) {
	own := c.Files()
	other := source.Files()
	if len(own)+len(other) == 0 {
		return
	}

	events := c.Events()
	if i := slices.IndexFunc(events, func(e *Component) bool { return e.Get("RECURRENCE-ID") == nil }); i > 0 {
		events[0], events[i] = events[i], events[0]
	}

	isPlaced := map[string]bool{}
	for _, event := range events {
		for i, p := range event.Props {
			if !p.IsFile() {
				continue
			}
			id := p.ContentID()
			file := cmp.Or(own[id], other[id])
			switch {
			case isPlaced[id] && p.HasContent():
				event.Props[i] = p.asReference()
			case !isPlaced[id] && !p.HasContent() && file != nil:
				event.Props[i] = p.withContentOf(file)
			}
			isPlaced[id] = true
		}
	}
}

// OmitContent replaces the files of an event, or of all events of an object, with references.
func (c *Component) OmitContent() {
	for i, p := range c.Props {
		if p.HasContent() {
			c.Props[i] = p.asReference()
		}
	}
	if c.Name == "VCALENDAR" {
		for _, event := range c.Sub {
			event.OmitContent()
		}
	}
}

// Shrink applies PackFiles to data above MaxSize, as from a client that copies the files into each override. It returns other
// data unchanged. The result may still be too large.
func Shrink(data []byte) []byte {
	if len(data) <= MaxSize || len(data) > MaxSizeWithCopies {
		return data
	}
	object, err := parseAnySize(data, "VCALENDAR", false)
	if err != nil || object.FileBytes() == 0 {
		return data
	}
	object.PackFiles(nil)
	return object.Bytes()
}

// Fit leaves out the largest files of an object that could not be stored with them; see OmittedFiles. It returns other data
// unchanged. The result may still be too large.
func Fit(data []byte) []byte {
	if len(data) <= MaxSize/2 || len(data) > MaxSizeWithFiles { // folding lines adds to the size
		return data
	}
	object, err := parseAnySize(data, "VCALENDAR", false)
	if err != nil || object.FileBytes() == 0 || max(len(data), len(object.Bytes())) <= MaxSize {
		return data
	}
	object.fit()
	return object.Bytes()
}

// fit is Fit for the parsed object c.
func (c *Component) fit() {
	const roomForResponses = 16 << 10
	c.PackFiles(nil)
	excess := len(c.Bytes()) + roomForResponses - MaxSize

	files := c.Files()
	largestFirst := func(a, b string) int { return cmp.Or(len(files[b].Value)-len(files[a].Value), strings.Compare(a, b)) }
	isOmitted := map[string]bool{}
	for _, id := range slices.SortedFunc(maps.Keys(files), largestFirst) {
		isOmitted[id] = excess > 0
		excess -= len(files[id].Value)
	}

	for _, event := range c.Sub {
		for i, p := range event.Props {
			if p.IsFile() && isOmitted[p.ContentID()] {
				event.Props[i] = &Property{Name: omittedFileProperty, Value: p.ContentID()}
				event.Props[i].SetParam("FILENAME", p.FileName())
			}
		}
	}
}

// OmittedFiles returns a property for each file that Fit has left out of an event, which may be nil. It has the file's
// FileName, and its ContentID as the value.
func (c *Component) OmittedFiles() []*Property {
	if c == nil {
		return nil
	}
	return c.All(omittedFileProperty)
}

// FindFile returns the file with a ContentID in data that has not passed Fit, or nil.
func FindFile(data []byte, id string) *Property {
	if len(data) > MaxSizeWithFiles {
		return nil
	}
	object, err := parseAnySize(data, "VCALENDAR", false)
	if err != nil {
		return nil
	}
	return object.Files()[id]
}

// HasOmittedFile reports whether Fit has left a file out of any event of the object c.
func (c *Component) HasOmittedFile() bool {
	return slices.ContainsFunc(c.Sub, func(event *Component) bool { return event.Get(omittedFileProperty) != nil })
}
