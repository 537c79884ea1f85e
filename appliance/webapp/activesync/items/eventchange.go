package items

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"posthouse/appliance/webapp/activesync/wbxml"
	"posthouse/appliance/webapp/contacts/card"
	"posthouse/appliance/webapp/eventtext"
	"posthouse/freebusy"
	"posthouse/freebusy/editing"
	"posthouse/freebusy/ical"
	"posthouse/freebusy/recurrence"
)

// Limits of an item, which a stored event of ical.MaxSize hardly reaches.
const (
	maxListed = 5000   // attendees or categories
	maxFields = 20_000 // including those of the exceptions
)

// UIDOf returns the UID that a device has given a new event, or "".
func UIDOf(item *wbxml.Node) string { return oneLine(cmp.Or(item.Text("UID"), item.Text("ClientUid"))) }

// deviceZone returns the zone of a device's item, which stands for a component.
func (e *Event) deviceZone(item *wbxml.Node, component *ical.Component) *time.Location {
	start := e.start(component)
	from := cmp.Or(ParseTime(item.Text("StartTime")), start.Time)
	if item.Has("Recurrence") && from.Before(e.c.Now) {
		from = e.c.Now
	}
	if start.Zone == time.UTC && component.Get("RRULE") == nil { // see zoneRecord
		return decodeZone(item.Text("Timezone"), from, e.c.Zone)
	}
	return decodeZone(item.Text("Timezone"), from, start.Zone, e.c.Zone)
}

// readFields returns the fields of an item or an exception. component supplies what they depend on and the item omits.
func (e *Event) readFields(item *wbxml.Node, component *ical.Component, zone *time.Location) (f fields, err error) {
	f = fields{}
	start := e.start(component)
	if item.Has("AllDayEvent") {
		hasLostFlag := start.Date && e.c.isLossy() && e.c.spansWholeDays(item)
		start.Date = item.Text("AllDayEvent") == "1" || hasLostFlag
	}
	for _, n := range item.Elements() {
		if len(n.Children) > maxListed {
			return nil, ErrInvalid
		}
		switch n.Name {
		case "Subject", "Reminder", "Sensitivity", "BusyStatus":
			f[n.Name] = ical.CleanText(n.Value)
		case "Location":
			f[n.Name] = ical.CleanText(n.Value + n.Text("DisplayName"))
		case "Body":
			f.readBody(n)
		case "Categories":
			f[n.Name] = readList(n)
		case "Attendees":
			e.c.readAttendees(f, n)
		case "StartTime", "EndTime":
			t := ParseTime(n.Value)
			if t.IsZero() {
				return nil, ErrInvalid
			}
			f[n.Name] = ical.UTC(t)
			if start.Date {
				f[n.Name] = nearestDate(t, zone).Format(compactDate)
			}
		}
	}
	for name, standard := range map[string]string{"Sensitivity": "0", "BusyStatus": "2"} {
		if f[name] == standard {
			f[name] = ""
		}
	}
	if f.has("StartTime") {
		start = parseStamp(f["StartTime"], zone)
	}
	if rule := item.Find("Recurrence"); rule != nil && component == e.main {
		f["Recurrence"], err = e.c.readRecurrence(rule, component, start, zone)
	}
	return f, err
}

// parseStamp reads the field StartTime or EndTime.
func parseStamp(value string, zone *time.Location) ical.Stamp {
	t := ParseTime(value)
	if len(value) == len(compactDate) {
		return ical.Stamp{Time: freebusy.At(t, zone), Wall: t, Zone: zone, Date: true}
	}
	return stampAt(t, zone)
}

func exceptionTime(n *wbxml.Node) time.Time {
	return ParseTime(cmp.Or(n.Text("ExceptionStartTime"), n.Text("InstanceId")))
}

// exceptionMark starts the names of the exceptions' fields in a Baseline.
const exceptionMark = "@"

func exceptionPrefix(id ical.Stamp) string { return exceptionMark + id.Wall.Format(compactDate) }

// baselineOf returns the baseline of an item that Render has made of a component.
func (e *Event) baselineOf(item *wbxml.Node, component *ical.Component) (Baseline, error) {
	zone := e.start(component).Zone
	f, err := e.readFields(item, component, zone)
	if err != nil {
		return nil, err
	}
	b := Baseline{}
	b.update("", f)
	for _, n := range item.Find("Exceptions").Elements() {
		f, err := e.readFields(n, component, e.c.Zone)
		if err != nil {
			return nil, err
		}
		f["Deleted"] = n.Text("Deleted")
		b.update(exceptionPrefix(e.recurrenceID(exceptionTime(n), zone)), f)
	}
	return b, nil
}

// Apply patches the event, or one of its Dates, with the fields in which an item differs from b. It updates b.
func (e *Event) Apply(item *wbxml.Node, date time.Time, b Baseline) error {
	component := e.Occurrence(date)
	if component == nil {
		return ErrInvalid
	}
	if len(item.Find("Exceptions").Elements()) > 4*maxExceptions {
		return ErrInvalid
	}
	zone := e.deviceZone(item, component)
	f, err := e.readFields(item, component, zone)
	if err != nil {
		return err
	}
	if e.c.Version < V160 { // later versions send an empty element instead
		e.c.clearOmitted(f, "Subject", "Location", "Reminder", "Categories", "Recurrence", "Attendees")
	}
	if item.Has("Attendees") || f.has("Attendees") {
		clearAttendees(f, b, "")
	}

	before := maps.Clone(b)
	changed := e.findEdits(component, f, b, "")
	isLossySeries := component == e.main && e.c.isLossy()
	if isLossySeries && e.isRuleOfOlderRelease(changed["Recurrence"], before) {
		delete(changed, "Recurrence")
	}
	if !changed.has("StartTime") && component.Get("DTSTART") == nil {
		return ErrInvalid
	}
	if component == e.main && changed.has("StartTime", "EndTime", "Recurrence") {
		if err := e.reschedule(changed, zone); err != nil {
			return err
		}
		if e.c.Version >= V160 { // the device has dropped the exceptions (MS-ASCAL section 2.2.2.22)
			maps.DeleteFunc(b, func(name string, _ uint32) bool { return strings.HasPrefix(name, exceptionMark) })
		}
	}

	e.patch(component, changed, item, zone)
	if component == e.main && e.c.DeviceType != tbSync {
		e.inviteToExceptions(changed, before, item)
	}

	for _, n := range item.Find("Exceptions").Elements() {
		if err := e.applyException(n, exceptionTime(n), zone, before, b); err != nil {
			return err
		}
	}
	return nil
}

// findEdits returns the fields that the user has edited and that a component does not have yet. It updates b under prefix.
func (e *Event) findEdits(component *ical.Component, f fields, b Baseline, prefix string) fields {
	start := e.start(component)
	shown := wbxml.New("Item", e.c.renderRecurrence(component, start))
	e.renderFields(shown, component)
	stored, _ := e.readFields(shown, component, start.Zone) // a new event has none
	seenNote := b[prefix+"Body"]

	if b[prefix+"Reminder"] == unknown && f["Reminder"] == "" { // a repeated command must not remove the next alarm
		delete(b, prefix+"Reminder")
	}
	for name := range f {
		if b[prefix+name] == unknown {
			b.update(prefix, fields{name: stored[name]})
		}
	}
	if e.c.isLossy() {
		dropLosses(f, stored, b, prefix)
	}

	changed := b.update(prefix, f)
	maps.DeleteFunc(changed, func(name, value string) bool { return value == stored[name] })
	e.c.keepUnseen(changed, component.Text("DESCRIPTION"), seenNote)
	return changed
}

// clearAttendees adds an empty value for each attendee whom the device had under a prefix and no longer lists.
func clearAttendees(f fields, b Baseline, prefix string) {
	for key := range b {
		if strings.HasPrefix(key, prefix+attendeePrefix) && !f.has(key[len(prefix):]) {
			f[key[len(prefix):]] = ""
		}
	}
}

// ApplyException is like Apply for the occurrence of a series that an InstanceId names.
func (e *Event) ApplyException(item *wbxml.Node, instance time.Time, b Baseline) error {
	return e.applyException(item, instance, e.deviceZone(item, e.first()), b, b)
}

// applyException patches one occurrence. series is the baseline before the device's command.
func (e *Event) applyException(item *wbxml.Node, instance time.Time, zone *time.Location, series, b Baseline) error {
	if instance.IsZero() || len(b) > maxFields {
		return ErrInvalid
	}
	if e.main.Get("RRULE") == nil { // a leftover of a series that is now a single event
		return nil
	}

	id := e.recurrenceID(instance, zone)
	isAndroid := e.c.isAndroidException(item)
	if isAndroid && !id.Date { // never a bare date, but it keeps its time of day when that of the series changes
		id = onDate(id, freebusy.Wall(instance, id.Zone))
	}
	prefix := exceptionPrefix(id)
	if item.Text("Deleted") == "1" {
		if changed := b.update(prefix, fields{"Deleted": "1"}); len(changed) > 0 {
			e.DeleteDate(id.Time)
		}
		return nil
	}
	component := e.Occurrence(id.Time)
	f, err := e.readFields(item, component, zone)
	if err != nil {
		return err
	}

	isNew := b[prefix+"StartTime"] == 0
	if isNew { // the device has derived a new exception from its copy of the series
		for name, sum := range maps.Clone(b) {
			if !strings.HasPrefix(name, exceptionMark) && name != "Recurrence" {
				b[prefix+name] = sum
			}
		}
		regular := e.object.Single(e.main, id)
		b.update(prefix, fields{"StartTime": stampField(id), "EndTime": stampField(e.end(regular))})
	}

	listsAttendees := item.Has("Attendees")
	if isAndroid {
		e.c.clearOmitted(f, "Location", "Reminder")
		if !isNew && f["BusyStatus"] == "" { // it takes each exception that it downloads for busy
			delete(f, "BusyStatus")
		}
		listsAttendees = isNew // it cuts the lists of the exceptions that it downloads, and marks them as incomplete
	}
	if listsAttendees {
		clearAttendees(f, b, prefix)
	}
	if e.c.isLossy() {
		dropInherited(f, series, b, prefix)
	}

	e.patch(component, e.findEdits(component, f, b, prefix), item, zone)
	return nil
}

// stampField is the inverse of parseStamp.
func stampField(s ical.Stamp) string {
	if s.Date {
		return s.Wall.Format(compactDate)
	}
	return ical.UTC(s.Time)
}

// DeleteDate removes the occurrence with a recurrence ID.
func (e *Event) DeleteDate(id time.Time) { e.object.Exclude(id, e.c.Zone) }

func (e *Event) remove(component *ical.Component) {
	e.object.Sub = slices.DeleteFunc(e.object.Sub, func(other *ical.Component) bool { return other == component })
}

// reschedule changes the time or the rule of the main component. The exceptions follow as they do in the web calendar.
func (e *Event) reschedule(changed fields, zone *time.Location) error {
	rule := e.main.Value("RRULE")
	isSeries := rule != ""
	if changed.has("Recurrence") {
		rule = changed["Recurrence"]
	}
	if !changed.has("StartTime") && isSeries { // a device may have replaced the zone with its own
		zone = e.start(e.main).Zone
	}

	start := e.start(e.main)
	move := editing.Move{Date: start.Time, Was: e.editedTime(e.main, nil, start.Zone), Is: e.editedTime(e.main, changed, zone)}
	if isSeries && rule == "" {
		editing.StopRepeating(e.object, e.c.Zone)
		e.remove(e.object.Override(start.Time, e.c.Zone)) // the device shows the event itself now
	}
	if !isSeries || rule == "" {
		editing.SetEventTime(e.object, e.main, e.c.Zone, move.Is)
		editing.SetValue(e.main, "RRULE", rule)
		return nil
	}

	plan := editing.PlanMove(e.object, e.c.Zone, move)
	parsed, err := recurrence.Parse(rule)
	if plan == nil || err != nil {
		return ErrInvalid
	}
	if changed.has("Recurrence") || move.HasNewDay() || !plan.CanFollow { // the device still shows its own rule
		next := plan.Series
		next.Rule = parsed
		if !changed.has("Recurrence") {
			editing.SetEnd(&next, editing.UntilDay(plan.Old, e.c.Zone), parsed.Count)
		}
		plan.ReplaceRule(next)
	}
	plan.Apply()
	return nil
}

// editedTime returns the time of a component after a device in a zone has changed some fields.
func (e *Event) editedTime(component *ical.Component, changed fields, zone *time.Location) editing.Time {
	start := e.start(component)
	end := e.end(component)
	if changed.has("StartTime") {
		start = parseStamp(changed["StartTime"], zone)
	}
	if changed.has("EndTime") {
		end = parseStamp(changed["EndTime"], zone)
	}
	if start.Date {
		midnight := freebusy.At(start.Wall, e.c.Zone).In(e.c.Zone)
		return editing.Time{Start: midnight, Length: max(end.Wall.Sub(start.Wall), day), AllDay: true}
	}

	edited := editing.Time{Start: start.In(zone), Length: max(end.Sub(start.Time), 0)}
	if clock, ok := e.object.ClockOf(component, e.c.Zone); !ok || clock.Date || clock.Zone.String() != zone.String() {
		edited.Zone = zone
	}
	return edited
}

// patch writes changed fields to a component, and adds the component to the object if it is new.
func (e *Event) patch(component *ical.Component, changed fields, item *wbxml.Node, zone *time.Location) {
	files := item.Find("Attachments").All("Add")
	files = slices.DeleteFunc(files, func(file *wbxml.Node) bool { return file.Text("Content") == "" }) // as iOS sends them
	if len(changed)+len(files) == 0 {
		return
	}
	if !slices.Contains(e.object.Sub, component) {
		if id, ok := e.object.RecurrenceID(component, e.c.Zone); ok {
			e.remove(e.object.Detach(id.Time, e.c.Zone)) // a range may begin at the date
		}
		e.object.Sub = append(e.object.Sub, component)
	}
	if component != e.main && changed.has("StartTime", "EndTime") {
		editing.SetEventTime(e.object, component, e.c.Zone, e.editedTime(component, changed, zone))
	}
	isInvitation := e.IsInvitation()
	if !isInvitation { // the time stamp of an invitation is part of the organizer's version
		component.Set("DTSTAMP", ical.UTC(e.c.Now))
	}
	for _, file := range files {
		attach(component, file)
	}
	hasNewAttendees := false
	for _, name := range slices.Sorted(maps.Keys(changed)) {
		address, isAttendee := strings.CutPrefix(name, attendeePrefix)
		if !isAttendee {
			setField(component, name, changed[name])
		} else if !isInvitation {
			e.setAttendee(component, address, changed[name], item)
			hasNewAttendees = true
		}
	}
	if hasNewAttendees {
		e.addOrganizer(item)
	}
}

// attach embeds a file for other calendar clients, unless the component has it. Devices get no attachments back.
func attach(component *ical.Component, file *wbxml.Node) {
	data := base64.StdEncoding.EncodeToString([]byte(file.Text("Content")))
	p := &ical.Property{Name: "ATTACH", Value: data}
	id := p.ContentID()
	if slices.ContainsFunc(component.All("ATTACH"), func(other *ical.Property) bool { return other.ContentID() == id }) {
		return
	}
	component.Add(p)
	p.SetParam("ENCODING", "BASE64")
	p.SetParam("VALUE", "BINARY")
	p.SetParam("FILENAME", oneLine(file.Text("DisplayName")))
}

func setField(component *ical.Component, name, value string) {
	setText := func(property, text string) {
		component.SetText(property, text)
		if text == "" {
			component.Del(property)
		}
	}
	choose := func(list []string, standard int) string {
		i, err := strconv.Atoi(value)
		if err != nil || i < 0 || i >= len(list) {
			return list[standard]
		}
		return list[i]
	}
	switch name {
	case "Subject":
		setText("SUMMARY", value)
	case "Location":
		setText("LOCATION", value)
		component.Del("GEO", "X-APPLE-STRUCTURED-LOCATION") // they describe the previous place
	case "Body":
		component.Del("X-ALT-DESC") // the previous text as HTML
		if call := eventtext.FindCall(component); isUnlisted(call, component) {
			value = strings.TrimSpace(strings.Replace("\n"+value+"\n", "\n"+call.URL+"\n", "\n", 1))
		}
		setText("DESCRIPTION", value)
	case "Categories":
		component.Del("CATEGORIES")
		if value != "" {
			component.Set("CATEGORIES", card.JoinList(strings.Split(value, "\n")))
		}
	case "Sensitivity":
		component.Set("CLASS", choose(sensitivities, 0))
	case "BusyStatus":
		status := choose(busyStatuses, 2)
		component.Set(ical.BusyStatus, status)
		component.Set("TRANSP", "OPAQUE")
		if status == "FREE" {
			component.Set("TRANSP", "TRANSPARENT")
		}
	case "Reminder":
		setReminder(component, value)
	}
}

// setReminder changes the alarm that a device sees, and leaves the others.
func setReminder(component *ical.Component, value string) {
	alarm, _ := component.FirstAlarm()
	minutes, err := strconv.ParseUint(value, 10, 31)
	if err != nil {
		component.Sub = slices.DeleteFunc(component.Sub, func(other *ical.Component) bool { return other == alarm })
		return
	}
	if alarm == nil {
		alarm = &ical.Component{Name: "VALARM"}
		alarm.Set("ACTION", "DISPLAY")
		alarm.Set("DESCRIPTION", "Reminder")
		component.Sub = append(component.Sub, alarm)
	}
	alarm.Set("TRIGGER", fmt.Sprintf("-PT%dM", minutes))
}
