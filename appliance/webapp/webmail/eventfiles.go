package webmail

import (
	"bytes"
	"cmp"
	"net/url"
	"slices"

	"posthouse/appliance/mailflow/content"
	"posthouse/freebusy/ical"
	"posthouse/mailstore/access"
)

// A file that an invitation embeds may be too large for the calendar. Its only copy is then in the message.

// eventFileParam names such a file by its ical ContentID.
const eventFileParam = "event-file"

// omittedFileLinks returns the links to the files that ical.Fit has left out of a message's calendar data.
func omittedFileLinks(m *access.Message, data []byte) (links []attachmentLink) {
	object, err := ical.Parse(data)
	if err != nil {
		return nil
	}
	for _, event := range object.Sub {
		for _, file := range event.OmittedFiles() {
			query := url.Values{"id": {m.Ref().String()}, eventFileParam: {file.Value}}
			link := attachmentLink{Name: eventFileName(file), DownloadURL: "/webmail/file?" + query.Encode()}
			if len(links) < maxPreviews && !slices.Contains(links, link) {
				links = append(links, link)
			}
		}
	}
	return links
}

func eventFileName(file *ical.Property) string {
	return content.SafeName(cmp.Or(file.FileName(), "attachment"))
}

// downloadEventFile sends a file that a calendar part of a message embeds.
func downloadEventFile(v *request, m *access.Message, id string) error {
	for _, p := range m.Body.CalendarParts() {
		data, err := readWithFiles(v, m, p)
		if err != nil {
			return err
		}
		file := ical.FindFile(data, id)
		if file == nil {
			continue
		}
		decoded, err := file.Content()
		if err != nil {
			break
		}
		serveFile(v, eventFileName(file), bytes.NewReader(decoded), downloadType, "attachment", downloadPolicy)
		return nil
	}
	return fileNotFound()
}
