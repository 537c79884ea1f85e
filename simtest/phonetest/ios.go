package phonetest

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/webapp/activesync/wbxml"
)

// IOS is the Personality of an iPhone, according to MS-ASCAL's rules for version 16.1 and reports about other servers.
// Its list of supported fields, and the loss of categories, are assumptions.
type IOS struct {
	// Zone is the phone's, which may not be the user's.
	Zone *time.Location
}

// Version implements Personality.
func (IOS) Version() string { return "16.1" }

// Supported implements Personality.
func (IOS) Supported() []string { return commonContactFields() }

const iOSEventFields = "AllDayEvent StartTime EndTime Subject Location Body Sensitivity BusyStatus Reminder Attendees MeetingStatus"

// HoldEvent implements Personality. An exception inherits the fields that it omits (MS-ASCAL section 3.2.5.3.2).
func (IOS) HoldEvent(item *wbxml.Node) *wbxml.Node {
	event := pickFields(item, iOSEventFields+" Timezone Recurrence Exceptions")
	for _, n := range event.Find("Exceptions").Elements() {
		inherited := pickFields(event, iOSEventFields)
		Merge(inherited, n)
		n.Children = inherited.Children
	}
	return event
}

// ReturnEvent implements Personality. The client sends either the series or one occurrence, which has no time zone.
func (IOS) ReturnEvent(event, edited *wbxml.Node) *wbxml.Node {
	instance := wbxml.Optional("AirSyncBase:InstanceId", cmp.Or(edited.Text("InstanceId"), edited.Text("ExceptionStartTime")))
	if edited.Text("Deleted") == "1" {
		return wbxml.New("Delete", instance)
	}

	item := pickFields(edited, iOSEventFields)
	if edited == event {
		Merge(item, pickFields(event, "Timezone Recurrence"))
	}
	for _, attendee := range item.Find("Attendees").Elements() {
		dropFields(attendee, "AttendeeStatus") // MS-ASCAL section 2.2.2.5
	}

	place := wbxml.Optional("DisplayName", item.Text("Location")+item.Text("Location", "DisplayName"))
	setFields(item, plainBody(item), wbxml.New("AirSyncBase:Location", place))

	withoutContent := wbxml.New("Add", wbxml.Int("ClientId", 1), wbxml.Int("Method", 1), wbxml.Text("DisplayName", "a.pdf"))
	item.Add(wbxml.New("AirSyncBase:Attachments", withoutContent))
	return wbxml.New("Change", instance).Add(changeOf("Calendar", item).Children...)
}

// HoldContact implements Personality. The client does not return a photo that it got from the server.
func (i IOS) HoldContact(item *wbxml.Node) *wbxml.Node {
	contact := pickFields(item, "Body "+strings.Join(i.Supported(), " "))
	dropFields(contact, "Picture")
	return contact
}

// ReturnContact implements Personality.
func (i IOS) ReturnContact(contact *wbxml.Node) *wbxml.Node {
	item := cloneNode(contact)
	item.Children = slices.DeleteFunc(item.Children, isBlank)
	setFields(item, plainBody(item), wbxml.Text("Picture", item.Text("Picture")))
	renumber(item, "Email1Address", "Email2Address", "Email3Address")

	for _, name := range []string{"Birthday", "Anniversary"} {
		if date, err := time.Parse(fullTime, item.Text(name)); err == nil {
			midnight := time.Date(date.Year(), date.Month(), date.Day(), 0, 0, 0, 0, i.Zone)
			setFields(item, wbxml.Text(name, midnight.UTC().Format(fullTime)))
		}
	}
	return changeOf("Contacts", item)
}
