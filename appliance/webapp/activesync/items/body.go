package items

import (
	"hash/crc32"
	"math"
	"slices"
	"strings"

	"posthouse/appliance/mailflow/compose"
	"posthouse/appliance/webapp/activesync/wbxml"
	"posthouse/freebusy/ical"
	"posthouse/mesh/textfit"
)

// The types of a body (MS-ASAIRS section 2.2.2.41).
const (
	PlainBody = 1
	HTMLBody  = 2
	MIMEBody  = 4
)

// BodyPreference is a form in which a device accepts bodies. It is stored.
type BodyPreference struct {
	Type         int  `cbor:"1,keyasint"`
	MaxBytes     int  `cbor:"2,keyasint"`
	IsAllOrNone  bool `cbor:"3,keyasint,omitempty"`
	PreviewChars int  `cbor:"4,keyasint,omitempty"`
}

// ReadBodyPreferences returns the preferences in an Options element, one for each type that we can produce.
func ReadBodyPreferences(options *wbxml.Node) (all []BodyPreference) {
	given := options.All("BodyPreference")
	for _, kind := range []int{PlainBody, HTMLBody, MIMEBody} {
		i := slices.IndexFunc(given, func(n *wbxml.Node) bool { return n.Int("Type", 0) == kind })
		if i < 0 {
			continue
		}
		all = append(all, ReadBodyPreference(given[i]))
	}
	return all
}

// ReadBodyPreference reads a BodyPreference or BodyPartPreference element.
func ReadBodyPreference(n *wbxml.Node) BodyPreference {
	return BodyPreference{
		Type:         n.Int("Type", 0),
		MaxBytes:     n.Int("TruncationSize", math.MaxInt32),
		IsAllOrNone:  n.Text("AllOrNone") == "1",
		PreviewChars: min(n.Int("Preview", 0), 255),
	}
}

// ChooseBody returns the preference for the first of the types that the device accepts, or else one for whole plain text.
func ChooseBody(preferences []BodyPreference, types ...int) BodyPreference {
	for _, kind := range types {
		for _, p := range preferences {
			if p.Type == kind {
				return p
			}
		}
	}
	return BodyPreference{Type: PlainBody, MaxBytes: math.MaxInt32}
}

// Truncate returns at most MaxBytes of data, without splitting a character.
func (p BodyPreference) Truncate(data string) string { return textfit.Cut(data, p.MaxBytes) }

// Render returns a Body element for data of the preferred type. sizeBytes is the size of the whole body.
func (p BodyPreference) Render(data string, sizeBytes int) *wbxml.Node {
	isTruncated := sizeBytes > p.MaxBytes
	data = p.Truncate(data)
	body := wbxml.New("AirSyncBase:Body", wbxml.Int("Type", p.Type), wbxml.Int("EstimatedDataSize", sizeBytes),
		wbxml.Bool("Truncated", isTruncated))
	switch {
	case isTruncated && p.IsAllOrNone:
		return body
	case p.Type == MIMEBody:
		return body.Add(wbxml.Raw("Data", data))
	}
	return body.Add(wbxml.Optional("Data", data))
}

// renderNote returns the body of an event or a contact.
func (c *Converter) renderNote(text string) *wbxml.Node {
	preference := ChooseBody(c.Bodies, PlainBody, HTMLBody)
	if preference.Type == HTMLBody && text != "" {
		text = compose.RichText(text)
	}
	text = strings.ReplaceAll(text, "\n", "\r\n")
	return preference.Render(text, len(text))
}

// ReadText returns the content of a Body element as plain text.
func ReadText(body *wbxml.Node) string {
	if body.Int("Type", PlainBody) == HTMLBody {
		return ical.CleanText(compose.PlainText(body.Text("Data"), true))
	}
	return ical.CleanText(body.Text("Data"))
}

// keepUnseen completes a changed Body with the end of the stored note that the device never had. seen is the checksum of what
// it had. An empty Body still deletes the whole note.
func (c *Converter) keepUnseen(changed fields, stored string, seen uint32) {
	edited := changed["Body"]
	if edited == "" {
		return
	}

	stored = ical.CleanText(stored)
	unseen, isFound := cutChecksum(stored, seen)
	if !isFound {
		shown := ReadText(c.renderNote(stored))
		unseen, _ = cutChecksum(stored, checksum(shown))
	}

	switch {
	case (unseen != "" || seen == unknown) && strings.HasPrefix(stored, edited): // a retry, or the device's own truncation
		delete(changed, "Body")
	case !strings.HasSuffix(edited, unseen): // otherwise, it has fetched the rest
		changed["Body"] = edited + unseen
	}
}

// cutChecksum returns what follows the beginning of a text that has the given checksum.
func cutChecksum(text string, want uint32) (rest string, isFound bool) {
	data := []byte(text)
	var sum uint32
	for i := range data {
		sum = crc32.Update(sum, crc32.IEEETable, data[i:i+1])
		if sum == want {
			return text[i+1:], true
		}
	}
	return "", false
}
