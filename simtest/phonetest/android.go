package phonetest

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"errors"
	"fmt"
	"image"
	"image/jpeg"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/webapp/activesync/wbxml"
)

// Android is the Personality of Android's open-source Exchange client. Today's Gmail may differ.
type Android struct {
	// Zone is the phone's, which may not be the user's.
	Zone *time.Location
}

// Version implements Personality.
func (Android) Version() string { return "14.1" }

// Supported implements Personality.
func (Android) Supported() []string {
	return append(commonContactFields(), "OfficeLocation", "YomiCompanyName")
}

// HoldEvent implements Personality. The client reads the fields in order, and uses only what it has read so far.
func (a Android) HoldEvent(item *wbxml.Node) *wbxml.Node {
	event := wbxml.New("Event")
	for _, n := range cloneNode(item).Children {
		switch n.Name {
		case "AllDayEvent":
			isMidnight := event.Has("StartTime") && timeOf(event, "StartTime").In(a.Zone).Format("1504") == "0000"
			if event.Has("Timezone") && !isMidnight {
				n.Value = "0"
			}
		case "Exceptions":
			for i, exception := range n.Children {
				n.Children[i] = a.holdException(event, exception, i)
			}
		}
		event.Add(n)
	}

	if len(event.Find("Attendees").Elements()) > 50 {
		dropFields(event, "Attendees")
	}
	return event
}

// holdException ignores an exception's own attendees, reminder and categories.
func (Android) holdException(series, sent *wbxml.Node, index int) *wbxml.Node {
	n := pickFields(series, "StartTime EndTime Subject Location Body Sensitivity Reminder Attendees MeetingStatus")
	n.Name = "Exception"
	n.Add(wbxml.Int("BusyStatus", 2), wbxml.Bool("AllDayEvent", false)) // it stores no availability for an exception
	Merge(n, pickFields(sent, "Deleted ExceptionStartTime AllDayEvent StartTime EndTime Subject Location Body Sensitivity"))

	if n.Text("Reminder") == "0" {
		dropFields(n, "Reminder")
	}
	if index > 1 { // the client stops storing attendees once a download has 500 rows, which other events may have filled
		dropFields(n, "Attendees")
	}
	return n
}

// ReturnEvent implements Personality. The client sends the whole series after any edit.
func (a Android) ReturnEvent(event, _ *wbxml.Node) *wbxml.Node {
	item := pickFields(event, "Timezone UID OrganizerEmail OrganizerName")
	item.Add(a.eventFields(event)...)
	if rule := event.Find("Recurrence"); !isBlank(rule) {
		item.Add(a.returnRule(rule))
	}

	exceptions := wbxml.New("Exceptions")
	for _, n := range event.Find("Exceptions").Elements() {
		exception := wbxml.New("Exception", wbxml.Text("Deleted", cmp.Or(n.Text("Deleted"), "0")), n.Find("ExceptionStartTime"))
		exceptions.Add(exception.Add(a.eventFields(n)...))
	}
	return changeOf("Calendar", item.Add(exceptions.UnlessEmpty()))
}

func (Android) eventFields(held *wbxml.Node) []*wbxml.Node {
	n := pickFields(held, "AllDayEvent StartTime EndTime Location Reminder BusyStatus MeetingStatus Sensitivity")
	if n.Int("BusyStatus", 0) > 2 {
		setFields(n, wbxml.Int("BusyStatus", 1))
	}

	categories := wbxml.New("Categories")
	for _, category := range held.Find("Categories").Elements() {
		for part := range strings.SplitSeq(category.Value, `\`) {
			categories.Add(wbxml.Optional("Category", part))
		}
	}

	attendees := wbxml.New("Attendees")
	for _, attendee := range held.Find("Attendees").Elements() {
		attendees.Add(pickFields(attendee, "Name Email").Add(wbxml.Int("AttendeeType", 1)))
	}

	fields := slices.DeleteFunc(n.Add(categories, attendees).Children, isBlank)
	return append(fields, wbxml.Text("Subject", held.Text("Subject")), plainBody(held))
}

func (a Android) returnRule(held *wbxml.Node) *wbxml.Node {
	rule := pickFields(held, "Type Occurrences Interval MonthOfYear DayOfMonth WeekOfMonth DayOfWeek")
	if held.Has("Until") {
		rule.Add(wbxml.Text("Until", timeOf(held, "Until").In(a.Zone).Format("20060102")+"T000000Z"))
	}
	if rule.Text("Type") == "3" && rule.Text("DayOfWeek") == "127" {
		dropFields(rule, "WeekOfMonth")
	}
	return rule
}

// HoldContact implements Personality.
func (Android) HoldContact(item *wbxml.Node) *wbxml.Node {
	contact := cloneNode(item)
	if !contact.Has("CompanyName") {
		dropFields(contact, "JobTitle", "Department", "OfficeLocation")
	}
	if picture := contact.Find("Picture"); picture != nil {
		picture.Value = reducePicture(picture.Value)
	}
	return contact
}

// reducePicture returns the thumbnail that Android's database of contacts holds in place of a photo.
func reducePicture(picture string) string {
	photo, _, err := image.Decode(base64.NewDecoder(base64.StdEncoding, strings.NewReader(picture)))
	if err != nil {
		return ""
	}

	const sidePixels = 96
	size := photo.Bounds().Size()
	step := max(1, max(size.X, size.Y)/sidePixels)
	small := image.NewRGBA(image.Rectangle{Max: size.Div(step)})
	for y := range small.Rect.Dy() {
		for x := range small.Rect.Dx() {
			small.Set(x, y, photo.At(x*step+step/2, y*step+step/2))
		}
	}

	var out bytes.Buffer
	_ = jpeg.Encode(&out, small, &jpeg.Options{Quality: 90}) // a buffer does not fail
	return base64.StdEncoding.EncodeToString(out.Bytes())
}

// ReturnContact implements Personality.
func (Android) ReturnContact(contact *wbxml.Node) *wbxml.Node {
	item := cloneNode(contact)
	item.Children = slices.DeleteFunc(item.Children, isBlank)
	dropFields(item, "YomiCompanyName")
	setFields(item, plainBody(item), wbxml.Text("FileAs", item.Text("LastName")+", "+item.Text("FirstName")))

	renumber(item, "Email1Address", "Email2Address", "Email3Address")
	renumber(item, "BusinessPhoneNumber", "Business2PhoneNumber")
	renumber(item, "HomePhoneNumber", "Home2PhoneNumber")
	for _, n := range item.Children {
		if strings.HasPrefix(n.Name, "Email") {
			n.Value = fmt.Sprintf("%q <%s>", item.Text("LastName"), n.Value)
		}
	}

	if birthday, err := time.Parse(fullTime, item.Text("Birthday")); err == nil {
		setFields(item, wbxml.Text("Birthday", birthday.Round(24*time.Hour).Format(fullTime)))
	}
	return changeOf("Contacts", item)
}

// SendMail submits a message until a response arrives, with a new ClientId for each attempt.
func (Android) SendMail(p *Phone, message string) error {
	for {
		p.serial++
		if err := p.SendMail(fmt.Sprint("SendMail-", p.serial), message); !errors.Is(err, ErrLost) {
			return err
		}
	}
}
