package items

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/webapp/activesync/wbxml"
	"posthouse/appliance/webapp/contacts/card"
	"posthouse/appliance/webapp/eventtext"
	"posthouse/freebusy"
	"posthouse/freebusy/editing"
	"posthouse/freebusy/ical"
	"posthouse/freebusy/schedule"
)

// maxExceptions is how many exceptions a series may have (MS-ASCAL section 2.2.2.21).
const maxExceptions = 256

// Event is a calendar object: an event, a series with its exceptions, or single dates of someone else's series.
type Event struct {
	c      *Converter
	object *ical.Component
	main   *ical.Component // the component without a RECURRENCE-ID, or nil
}

// ParseEvent reads a stored object or an invitation.
func (c *Converter) ParseEvent(data []byte) (*Event, error) {
	object, err := ical.Parse(data)
	if err != nil {
		return nil, err
	}
	all := object.Events()
	if len(all) == 0 || all[0].Name != "VEVENT" {
		return nil, ErrInvalid
	}
	return &Event{c: c, object: object, main: editing.Main(object)}, nil
}

// NewEvent returns an event that has no fields yet.
func (c *Converter) NewEvent(uid string) *Event {
	main := &ical.Component{Name: "VEVENT"}
	main.Set("UID", uid)
	return &Event{c: c, object: ical.New("", main), main: main}
}

// Bytes returns the object as it is to be stored, or nil if its last date was deleted.
func (e *Event) Bytes() []byte {
	if len(e.object.Events()) == 0 {
		return nil
	}
	e.object.PackFiles(nil)
	return e.object.Bytes()
}

func (e *Event) first() *ical.Component {
	if e.main != nil {
		return e.main
	}
	return e.object.Events()[0]
}

// IsInvitation reports whether someone else organizes the event.
func (e *Event) IsInvitation() bool {
	organizer := e.first().Get("ORGANIZER")
	return organizer != nil && !e.c.IsOwn(ical.Address(organizer))
}

func (e *Event) start(component *ical.Component) ical.Stamp {
	start, _ := e.object.Stamp(component.Get("DTSTART"), e.c.Zone) // a new event has none
	start.Zone = cmp.Or(start.Zone, e.c.Zone)
	return start
}

func (e *Event) end(component *ical.Component) ical.Stamp {
	start := e.start(component)
	length := e.object.Length(component, e.c.Zone)
	if start.Date {
		return onDate(start, start.Wall.Add(max(length, day)))
	}
	return stampAt(start.Add(length), start.Zone)
}

func stampAt(t time.Time, zone *time.Location) ical.Stamp {
	return ical.Stamp{Time: t, Wall: freebusy.Wall(t, zone), Zone: zone}
}

// formatStamp returns a time of an event. Before version 16, a date is midnight in the event's zone.
func (c *Converter) formatStamp(s ical.Stamp) string {
	if s.Date && c.Version >= V160 {
		return ical.UTC(s.Wall)
	}
	return ical.UTC(s.Time)
}

func (e *Event) excludedDates() (all []ical.Stamp) {
	for _, p := range e.main.All("EXDATE") {
		all = append(all, e.object.SeriesStamps(p, e.c.Zone)...)
	}
	return all
}

func (e *Event) isExcluded(id time.Time) bool {
	return slices.ContainsFunc(e.excludedDates(), func(s ical.Stamp) bool { return s.Equal(id) })
}

// IsOneItem reports whether the protocol can express the object. If not, a device gets each of its Dates as an item.
func (e *Event) IsOneItem() bool {
	if e.main == nil || e.main.Get("RDATE") != nil || slices.ContainsFunc(e.object.Sub, (*ical.Component).IsRange) {
		return false
	}
	overrides := len(e.object.Events()) - 1
	if e.main.Get("RRULE") == nil {
		return overrides == 0
	}
	return e.c.renderRecurrence(e.main, e.start(e.main)) != nil && overrides+len(e.excludedDates()) <= maxExceptions
}

// Dates returns the recurrence IDs of the occurrences in a period.
func (e *Event) Dates(from, to time.Time) (ids []time.Time) {
	occurrences, _ := e.object.Occurrences(from, to, e.c.Zone) // those of an unsupported rule are incomplete, as on the web
	for _, o := range occurrences {
		ids = append(ids, cmp.Or(o.ID, o.Start))
	}
	return ids
}

// Occurrence returns the component for a recurrence ID, or the whole event for the zero time. It returns nil if there is none.
func (e *Event) Occurrence(id time.Time) *ical.Component {
	if id.IsZero() {
		return e.main
	}
	if override := e.object.Override(id, e.c.Zone); override != nil && !override.IsRange() {
		return override
	}
	return e.object.Instance(id, e.c.Zone)
}

// RecurrenceID returns the occurrence that a device means by a time. It goes by the date, because devices get the time of
// day wrong.
func (e *Event) RecurrenceID(t time.Time) time.Time { return e.recurrenceID(t, e.c.Zone).Time }

func (e *Event) recurrenceID(t time.Time, deviceZone *time.Location) ical.Stamp {
	start := e.start(e.first())
	if start.Date {
		return onDate(start, nearestDate(t, deviceZone))
	}
	id := onDate(start, freebusy.Wall(t, start.Zone))
	if isMidnight(t) && id.Sub(t).Abs() > time.Hour { // a bare date, rather than an error of daylight saving time
		return onDate(start, t)
	}
	return id
}

// zoneRecord returns the zone in which a device should show and repeat a component.
func (e *Event) zoneRecord(component *ical.Component) string {
	start := e.start(component)
	isSeries := component.Get("RRULE") != nil
	switch {
	case !isSeries && start.Zone == time.UTC:
		return encodeZone(e.c.Zone, start.Time)
	case isSeries && start.Before(e.c.Now):
		return encodeZone(start.Zone, e.c.Now)
	}
	return encodeZone(start.Zone, start.Time)
}

// Render returns the item for the whole event or, unless date is zero, for one of its Dates.
func (e *Event) Render(date time.Time) (*wbxml.Node, Baseline, error) {
	component := e.Occurrence(date)
	if component == nil {
		return nil, nil, ErrInvalid
	}
	n := wbxml.New("Calendar:")
	start := e.start(component)
	if !start.Date || e.c.Version < V160 {
		n.Add(wbxml.Text("Timezone", e.zoneRecord(component)))
	}
	uid := component.Value("UID")
	isOneOfSeveral := e.main != nil || len(e.object.Events()) > 1
	if !date.IsZero() && isOneOfSeveral {
		uid += "-" + ical.UTC(date)
	}
	n.Add(wbxml.Text("UID", uid))
	if organizer := component.Get("ORGANIZER"); organizer != nil {
		n.Add(wbxml.Optional("OrganizerName", organizer.Param("CN")), wbxml.Text("OrganizerEmail", ical.Address(organizer)))
		n.Add(wbxml.Bool("ResponseRequested", true), wbxml.Bool("DisallowNewTimeProposal", !schedule.AllowsProposals(component)))
	}
	e.renderFields(n, component)
	if rule := e.c.renderRecurrence(component, start); rule != nil && date.IsZero() {
		n.Add(rule, e.renderExceptions(n))
	}
	baseline, err := e.baselineOf(n, component)
	return n, baseline, err
}

func (e *Event) renderExceptions(series *wbxml.Node) *wbxml.Node {
	idName := "ExceptionStartTime"
	if e.c.Version >= V160 {
		idName = "AirSyncBase:InstanceId"
	}
	all := wbxml.New("Exceptions")
	isListed := map[int64]bool{}
	for _, id := range e.excludedDates() {
		if !isListed[id.Unix()] {
			all.Add(wbxml.New("Exception", wbxml.Bool("Deleted", true), wbxml.Text(idName, e.c.formatStamp(id))))
		}
		isListed[id.Unix()] = true
	}
	for _, component := range e.object.Events() {
		id, ok := e.object.RecurrenceID(component, e.c.Zone)
		if !ok || isListed[id.Unix()] {
			continue
		}
		n := wbxml.New("Exception", wbxml.Text(idName, e.c.formatStamp(id)))
		if isCanceled(component) {
			n.Add(wbxml.Bool("Deleted", true))
		} else {
			e.renderFields(n, component)
			for _, name := range []string{"Attendees", "Categories", "OnlineMeetingExternalLink"} {
				if series.Has(name) && !n.Has(name) { // it would be inherited (MS-ASCAL section 3.2.5.3.2)
					n.Add(wbxml.New(name))
				}
			}
		}
		all.Add(n)
	}
	return all.UnlessEmpty()
}

func isCanceled(component *ical.Component) bool {
	return strings.EqualFold(component.Value("STATUS"), "CANCELLED")
}

// These lists give the iCalendar value for each number of the protocol.
var (
	sensitivities = []string{"PUBLIC", "PRIVATE", "PRIVATE", "CONFIDENTIAL"}
	busyStatuses  = []string{"FREE", "TENTATIVE", "BUSY", "OOF", "WORKINGELSEWHERE"}
	responses     = []string{2: "TENTATIVE", 3: "ACCEPTED", 4: "DECLINED", 5: "NEEDS-ACTION"}
)

// renderFields adds what an event and an exception have in common.
func (e *Event) renderFields(n *wbxml.Node, component *ical.Component) {
	start := e.start(component)
	changed := cmp.Or(ParseTime(component.Value("DTSTAMP")), start.Time)
	n.Add(wbxml.Text("DtStamp", ical.UTC(changed)))
	n.Add(wbxml.Text("StartTime", e.c.formatStamp(start)), wbxml.Text("EndTime", e.c.formatStamp(e.end(component))))
	n.Add(wbxml.Bool("AllDayEvent", start.Date)) // Android checks it against the StartTime that it has read so far
	n.Add(wbxml.Text("Subject", component.Text("SUMMARY")), e.c.renderLocation(component))

	note := component.Text("DESCRIPTION")
	call := eventtext.FindCall(component)
	if isUnlisted(call, component) {
		note = strings.TrimSpace(note + "\n\n" + call.URL)
	}
	n.Add(e.c.renderNote(note))
	if call != nil && e.c.Version >= V141 {
		n.Add(wbxml.Text("OnlineMeetingExternalLink", call.URL))
	}

	n.Add(wbxml.Int("Sensitivity", sensitivityOf(component)), wbxml.Int("BusyStatus", e.busyStatus(component)))
	if alarm, lead := component.FirstAlarm(); alarm != nil {
		n.Add(wbxml.Int("Reminder", lead/time.Minute))
	} else if n.Name == "Exception" && e.c.Version >= V141 { // it would inherit that of the series
		n.Add(wbxml.New("Reminder"))
	}
	var categories []string
	for _, p := range component.All("CATEGORIES") {
		categories = append(categories, card.SplitList(p.Value)...)
	}
	n.Add(renderList("Categories", "Category", categories))
	e.renderMeeting(n, component)
}

// isUnlisted reports whether the link of a call is in none of the texts that all devices show. It is then added to the note.
func isUnlisted(call *eventtext.Call, component *ical.Component) bool {
	return call != nil && !strings.Contains(component.Text("DESCRIPTION")+component.Text("LOCATION"), call.URL)
}

func (c *Converter) renderLocation(component *ical.Component) *wbxml.Node {
	if c.Version >= V160 {
		return wbxml.New("AirSyncBase:Location", wbxml.Optional("DisplayName", component.Text("LOCATION")))
	}
	return wbxml.Text("Location", component.Text("LOCATION"))
}

func sensitivityOf(component *ical.Component) int {
	if !component.Private() {
		return 0
	}
	return max(2, slices.Index(sensitivities, component.Value("CLASS")))
}

func (e *Event) busyStatus(component *ical.Component) int {
	status := "BUSY"
	response := e.ownResponse(component)
	switch stated := component.Value(ical.BusyStatus); {
	case component.IsFree(), response == "DECLINED":
		status = "FREE"
	case response == "TENTATIVE", response == "NEEDS-ACTION":
		status = "TENTATIVE"
	case stated == "OOF", stated == "TENTATIVE" && response == "":
		status = stated
	}
	return slices.Index(busyStatuses, status)
}
