package preferences

import (
	_ "embed"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/users/layout"
	"posthouse/appliance/users/portal"
	"posthouse/appliance/webapp/scheduling"
	"posthouse/freebusy"
)

// zoneNames lists the time zones in zone.tab of the IANA database. Package time cannot enumerate them.
//
//go:embed zones.txt
var zoneNames string

// hoursForm is the data of the template "working-hours".
type hoursForm struct {
	Days      []hoursOption // in the order of the user's week
	From, To  string
	Regions   []zoneRegion
	IsDefault bool // the user has not saved any hours
}

type hoursOption struct {
	Value, Label string
	IsSelected   bool
}

// zoneRegion groups time zones, so that typing in the list finds a city.
type zoneRegion struct {
	Name  string
	Zones []hoursOption
}

// workingHoursForm returns the user's working hours, or the submitted ones if r is a request to change them.
func (p *Preferences) workingHoursForm(r *http.Request, who portal.User) hoursForm {
	stored, err := p.d.Calendars.StoredHours(who.Mailbox)
	if err != nil {
		p.h.Log.Warn("cannot read working hours", "user", who.Address, "err", err)
	}
	hours, isOwn := stored.Resolve()
	if !isOwn {
		if hours = freebusy.Office(layout.TimeZone(r, p.h.Company.Now().Location())); hours.Zone == time.Local {
			hours.Zone = time.UTC // the machine's zone has no name
		}
	}
	clock := func(d time.Duration) string { return time.Time{}.Add(d).Format("15:04") }
	f, zone := hoursForm{From: clock(hours.From), To: clock(hours.To), IsDefault: !isOwn}, hours.Zone.String()
	if r.PostForm.Has("work-zone") {
		f.From, f.To, zone = r.PostForm.Get("work-from"), r.PostForm.Get("work-to"), r.PostForm.Get("work-zone")
		hours.Days = submittedDays(r)
	}
	l := i18n.FromRequest(r)
	for i := range 7 {
		day := (int(l.WeekStart()) + i) % 7
		name := l.Date(time.Date(2023, 1, 1+day, 0, 0, 0, 0, time.UTC), "Mon") // that year starts on a Sunday
		f.Days = append(f.Days, hoursOption{strconv.Itoa(day), name, hours.Days[day]})
	}
	f.Regions = zoneRegions(zone)
	return f
}

// zoneRegions returns the choice of time zones. It includes the selected one, for which a browser may use a former name.
func zoneRegions(selected string) (regions []zoneRegion) {
	names := append(strings.Fields(zoneNames), selected)
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		region, _, _ := strings.Cut(name, "/")
		if len(regions) == 0 || regions[len(regions)-1].Name != region {
			regions = append(regions, zoneRegion{Name: region})
		}
		last := &regions[len(regions)-1]
		last.Zones = append(last.Zones, hoursOption{name, scheduling.City(name), name == selected})
	}
	return regions
}

func submittedDays(r *http.Request) (days [7]bool) {
	for day := range days {
		days[day] = slices.Contains(r.PostForm["work-day"], strconv.Itoa(day))
	}
	return days
}

// SetWorkingHours changes the user's working hours and their time zone.
func (p *Preferences) SetWorkingHours(w http.ResponseWriter, r *http.Request, user portal.User) {
	r.Body = http.MaxBytesReader(w, r.Body, maxForm)
	from, fromErr := time.Parse("15:04", r.PostFormValue("work-from"))
	to, toErr := time.Parse("15:04", r.PostFormValue("work-to"))
	h := scheduling.WorkingHours{From: 60*from.Hour() + from.Minute(), To: 60*to.Hour() + to.Minute()}
	for day, isSelected := range submittedDays(r) {
		if isSelected {
			h.Days |= 1 << day
		}
	}
	var err error
	switch zone, isKnown := freebusy.Zone(r.PostFormValue("work-zone")); {
	case h.Days == 0:
		err = apitypes.Errorf(apitypes.Usage, "user.hours", i18n.Text("Select at least one day of the week."))
	case fromErr != nil || toErr != nil || h.From == h.To:
		err = apitypes.Errorf(apitypes.Usage, "user.hours", i18n.Text("Enter different times for the start and end of your working day."))
	case !isKnown:
		err = apitypes.Errorf(apitypes.Usage, "user.hours", i18n.Text("Select a time zone from the list."))
	default:
		h.Zone = zone.String()
		err = p.d.Calendars.SetWorkingHours(r.Context(), user, h)
	}
	if err != nil {
		p.refuse(w, r, user, err)
		return
	}
	confirm(w, r, "hours")
}
