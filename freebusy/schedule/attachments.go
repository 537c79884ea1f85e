package schedule

import (
	"slices"
	"strings"

	"posthouse/freebusy/ical"
)

// maxSharedFileBytes limits the files in one round of ShareAnswers, summed over its recipients.
const maxSharedFileBytes = 1 << 20

// attachmentIDs returns the IDs of an event's attachments that match, for comparison. event may be nil.
func attachmentIDs(event *ical.Component, matches func(*ical.Property) bool) string {
	var ids []string
	for _, p := range orEmpty(event).All("ATTACH") {
		if matches(p) {
			ids = append(ids, p.ContentID())
		}
	}
	slices.Sort(ids)
	return strings.Join(ids, " ")
}

func anyAttachment(*ical.Property) bool { return true }

// heldContent identifies the files whose content is in an event, which may be nil.
func heldContent(event *ical.Component) string {
	return attachmentIDs(event, (*ical.Property).HasContent)
}

func hasNewFile(oldObject, newObject *ical.Component) bool {
	oldFiles := oldObject.Files()
	for id := range newObject.Files() {
		if oldFiles[id] == nil {
			return true
		}
	}
	return false
}

// withholdFromRoom removes what only guests may have, because other users can read a room's calendar.
func withholdFromRoom(event *ical.Component) {
	event.Del("ATTACH")
	event.RemoveCalls()
}

// KeepAttachments restores what an app without support for attachments and calls has dropped from newObject. A call stays only
// while the description has its link.
func (c *Calendar) KeepAttachments(oldObject, newObject *ical.Component) {
	oldDates := c.dates(oldObject)
	for date, newEvent := range c.dates(newObject) {
		oldEvent := oldDates.ownOrSeries(date)
		if oldEvent == nil || oldEvent.Name != "VEVENT" {
			continue
		}

		isPresent := map[string]bool{}
		for _, p := range newEvent.All("ATTACH") {
			isPresent[p.ContentID()] = true
		}
		for _, p := range oldEvent.All("ATTACH") {
			if p.IsFile() && !isPresent[p.ContentID()] {
				newEvent.Add(p.Clone())
			}
		}

		link := oldEvent.Text("CONFERENCE")
		if newEvent.Get("CONFERENCE") == nil && strings.Contains(newEvent.Text("DESCRIPTION"), link) {
			copyProperty(newEvent, oldEvent, "CONFERENCE")
		}
	}
}
