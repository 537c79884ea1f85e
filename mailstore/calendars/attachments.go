package calendars

import (
	"bytes"
	"fmt"
	"maps"
	"mime"
	"slices"
	"strings"

	"posthouse/freebusy/ical"
	"posthouse/mailstore/mime/display"
)

// ErrTooLarge reports that an object exceeds ical.MaxSize with what the server has added to it.
var ErrTooLarge = fmt.Errorf("%w: the event is larger than %d bytes", ical.ErrInvalid, ical.MaxSize)

// maxMediaTypeBytes follows from RFC 6838 section 4.2.
const maxMediaTypeBytes = 255

// withoutContent returns a copy of an object that only refers to its files.
func withoutContent(object *ical.Component) *ical.Component {
	object = object.Clone()
	object.OmitContent()
	return object
}

// withFiles returns a MIME entity that has the entity body, followed by a part for each file. Mail clients and filters do not
// look for files inside a calendar part.
func withFiles(body []byte, files map[string]*ical.Property) []byte {
	if len(files) == 0 {
		return body
	}

	const boundary = "=_posthouse-files" // quoted-printable text cannot contain it
	var b bytes.Buffer
	fmt.Fprintf(&b, "Content-Type: multipart/mixed; boundary=%q\r\n\r\n--%s\r\n%s\r\n", boundary, boundary, body)
	for _, id := range slices.Sorted(maps.Keys(files)) {
		file := files[id]
		content, err := file.Content()
		if err != nil { // an app has written invalid base64
			content = []byte(file.Value)
		}
		disposition := mime.FormatMediaType("attachment", map[string]string{"filename": display.SafeName(file.FileName())})

		fmt.Fprintf(&b, "--%s\r\nContent-Type: %s\r\nContent-ID: <%s>\r\n", boundary, mediaTypeOf(file), id)
		fmt.Fprintf(&b, "Content-Disposition: %s\r\nContent-Transfer-Encoding: base64\r\n\r\n", disposition)
		writeBase64(&b, content)
	}
	fmt.Fprintf(&b, "--%s--\r\n", boundary)
	return b.Bytes()
}

// mediaTypeOf returns a type for a file's part that allows base64, and that no client takes for the invitation.
func mediaTypeOf(file *ical.Property) string {
	mediaType, _, err := mime.ParseMediaType(file.Param("FMTTYPE"))
	kind, _, hasSubtype := strings.Cut(mediaType, "/")
	isValid := err == nil && hasSubtype && len(mediaType) <= maxMediaTypeBytes
	isStructural := kind == "multipart" || kind == "message" || mediaType == "text/calendar"
	if !isValid || isStructural {
		return "application/octet-stream"
	}
	return mediaType
}
