package davd

import (
	"bytes"
	"net/http"
	"strings"

	"posthouse/freebusy/ical"
)

// omitsAttachments reports whether a client loses an event's files when its user edits it. DAVx5 drops properties above 25,000
// bytes, and the Outlook add-in does not synchronize attachments. Neither lets the user remove one.
func omitsAttachments(r *http.Request) bool {
	return strings.HasPrefix(r.UserAgent(), "DAVx5") || strings.HasPrefix(r.UserAgent(), "CalDavSynchronizer")
}

// omitFilesAttribute, on calendar-data, requests events without the content of their files. The web calendar's lists use it.
const omitFilesAttribute = "posthouse-omit-files"

func withoutFileContent(data []byte) []byte {
	if !bytes.Contains(data, []byte("\nATTACH;")) {
		return data
	}
	object, err := ical.Parse(data)
	if err != nil {
		return data
	}
	object.OmitContent()
	return object.Bytes()
}
