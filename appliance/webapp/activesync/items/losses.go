package items

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"posthouse/appliance/webapp/activesync/wbxml"
	"posthouse/freebusy"
	"posthouse/freebusy/ical"
)

// This file tells a user's edits from what a device has changed because it cannot hold it.

// tbSync is the DeviceType of Thunderbird's add-on, which has none of Android's losses.
const tbSync = "TbSync"

// isLossy reports whether the device may have the losses of Android's Exchange client. Vendors ship that client under
// their own device types, so this is assumed before version 16. A wrong guess only ignores an edit that looks like a loss.
func (c *Converter) isLossy() bool {
	return c.DeviceType == "Android" || c.Version < V160 && c.DeviceType != tbSync
}

// isAndroidException reports whether an exception has Android's form, which repeats all fields and inherits none.
func (c *Converter) isAndroidException(n *wbxml.Node) bool {
	return c.isLossy() && n.Has("Deleted") && n.Has("MeetingStatus")
}

// androidAttendees is the number of attendees above which Android holds none.
const androidAttendees = 50

// noteMark starts the name of an entry in a Baseline that is a note about a field.
const noteMark = "~"

func isAttendeeField(name string) bool { return strings.HasPrefix(name, attendeePrefix) }

// spansWholeDays reports whether a timed item may be an all-day event, as Android shows one outside the user's zone.
func (c *Converter) spansWholeDays(item *wbxml.Node) bool {
	start := freebusy.Wall(ParseTime(item.Text("StartTime")), c.Zone)
	end := freebusy.Wall(ParseTime(item.Text("EndTime")), c.Zone)
	endDate := end.Round(day)
	return isMidnight(start) && endDate.After(start) && end.Sub(endDate).Abs() <= time.Hour // for daylight saving time
}

// dropLosses removes the losses from the fields of an event or an exception. b has its baseline under prefix.
func dropLosses(f, stored fields, b Baseline, prefix string) {
	const tentative, outOfOffice = "1", "3"
	if f["BusyStatus"] == tentative && b[prefix+"BusyStatus"] == checksum(outOfOffice) {
		delete(f, "BusyStatus")
	}

	if strings.Contains(stored["Categories"], `\`) { // Android's separator
		parts := strings.FieldsFunc(stored["Categories"], func(r rune) bool { return r == '\\' || r == '\n' })
		if f["Categories"] == readList(renderList("Categories", "Category", parts)) {
			delete(f, "Categories")
		}
	}

	counts := map[string]int{} // by type, which is "" for a removed attendee
	for name, kind := range f {
		if isAttendeeField(name) {
			counts[kind]++
		}
	}
	hasTypes := counts[strconv.Itoa(optionalAttendee)] > 0 || counts[strconv.Itoa(resourceAttendee)] > 0
	hasLostAll := len(counts) == 1 && counts[""] >= androidAttendees // the user may be one more
	maps.DeleteFunc(f, func(name, kind string) bool {
		hasLostType := !hasTypes && kind != "" && b[prefix+name] != 0
		return isAttendeeField(name) && (hasLostType || hasLostAll)
	})
}

// dropInherited removes the attendees and the reminder that Android has copied from the series into an exception.
// series is the baseline before the device's command.
func dropInherited(f fields, series, b Baseline, prefix string) {
	for name, value := range f {
		isInherited := series[name] == unknown
		switch {
		case b[prefix+name] == checksum(value):
			continue
		case name == "Reminder":
			isDropped := value == "" && series[name] == checksum("0")
			isInherited = isInherited || isDropped || series[name] == checksum(value)
		case isAttendeeField(name) && (value == "" || value == strconv.Itoa(requiredAttendee)):
			isInherited = isInherited || (series[name] == 0) == (value == "")
		default:
			continue
		}

		// The copy stays when the user edits the series, so a note identifies it in later commands.
		note := prefix + noteMark + name
		if isInherited || b[note] == checksum(noteMark+value) {
			b[note] = checksum(noteMark + value)
			delete(f, name)
		}
	}
}

// inviteToExceptions repeats the invitations to a series, and the removals from it, for its exceptions. Phones
// leave that to the server. series is the baseline before the device's command.
func (e *Event) inviteToExceptions(changed fields, series Baseline, item *wbxml.Node) {
	for _, component := range e.object.Events() {
		isInvited := map[string]bool{}
		for _, p := range component.All("ATTENDEE") {
			isInvited[attendeePrefix+ical.Address(p)] = true
		}

		hasAllGuests := true // a date that leaves some out is not for a new guest either
		for name := range series {
			if isAttendeeField(name) && !isInvited[name] {
				hasAllGuests = false
			}
		}

		needed := fields{}
		for name, kind := range changed {
			isAdded := kind != "" && hasAllGuests && !isInvited[name]
			isRemoved := kind == "" && isInvited[name]
			if isAttendeeField(name) && (isAdded || isRemoved) {
				needed[name] = kind
			}
		}
		e.patch(component, needed, wbxml.New("Item", item.Find("Attendees")), e.c.Zone)
	}
}

// isRuleOfOlderRelease reports whether a rule is what Android returns for the one that release 1.4 has sent it.
// That had the stored UNTIL, whose date may be after the last one of the series.
func (e *Event) isRuleOfOlderRelease(rule string, b Baseline) bool {
	exact := *e.c
	exact.DeviceType = tbSync
	start := e.start(e.main)
	sent := exact.renderRecurrence(e.main, start)
	if !sent.Has("Until") {
		return false
	}
	sentRule, _ := exact.readRecurrence(sent, e.main, start, start.Zone) // it was rendered from a valid rule

	date := freebusy.Wall(ParseTime(sent.Text("Until")), e.c.Zone).Truncate(day)
	sent.Find("Until").Value = ical.UTC(date)
	returned, _ := e.c.readRecurrence(sent, e.main, start, start.Zone)
	return b["Recurrence"] == checksum(sentRule) && rule == returned
}

// dropContactLosses removes the fields that Android omits although it declares them as supported.
func dropContactLosses(f fields, item *wbxml.Node, b Baseline) {
	lost := []string{"YomiCompanyName"}
	if b["CompanyName"] == 0 || b["CompanyName"] == unknown {
		lost = append(lost, "JobTitle", "Department", "OfficeLocation")
	}

	for _, name := range lost {
		if !item.Has(name) {
			delete(f, name)
			delete(b, name) // the device does not have it, even after it gets a company
		}
	}
}

// numberedFields are the fields that devices hold as lists, and number again when they return a contact.
var numberedFields = [][]string{
	{"Email1Address", "Email2Address", "Email3Address"},
	{"BusinessPhoneNumber", "Business2PhoneNumber"},
	{"HomePhoneNumber", "Home2PhoneNumber"},
	{"IMAddress", "IMAddress2", "IMAddress3"},
}

// restoreNumbering moves each value back to the field in which the device got it, so that it keeps its label.
func (c *Converter) restoreNumbering(f fields, b Baseline, names []string) {
	restored := fields{}
	var edited []string
	for _, name := range names {
		isOrigin := func(other string) bool { return b[other] == checksum(f[name]) && !restored.has(other) }
		switch i := slices.IndexFunc(names, isOrigin); {
		case f[name] == "":
		case i < 0:
			edited = append(edited, name)
		default:
			restored[names[i]] = f[name]
		}
	}

	vacated := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return b[name] == 0 || restored.has(name) || !f.has(name) })
	if len(vacated)+len(edited) == 0 && c.DeviceType == tbSync { // the user has changed the order
		return
	}

	for _, name := range edited {
		choices := slices.Concat(vacated, []string{name}, names)
		if slices.Contains(vacated, name) {
			choices = slices.Insert(choices, 0, name)
		}
		free := slices.IndexFunc(choices, func(other string) bool { return !restored.has(other) })
		restored[choices[free]] = f[name]
	}
	for _, name := range names {
		if f.has(name) || restored.has(name) {
			f[name] = restored[name]
		}
	}
}
