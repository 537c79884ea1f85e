package layout

import (
	"net/http"
	"net/url"
	"time"

	"posthouse/freebusy"
)

// zoneCookie is set by static/zone.js to the browser's time zone.
const zoneCookie = "posthouse-zone"

// TimeZone returns the time zone in which to display times: the browser's time zone, or fallback if
// the browser has not reported one yet.
func TimeZone(r *http.Request, fallback *time.Location) *time.Location {
	c, err := r.Cookie(zoneCookie)
	if err != nil {
		return fallback
	}
	name, err := url.PathUnescape(c.Value)
	if err != nil {
		return fallback
	}
	if zone, ok := freebusy.Zone(name); ok {
		return zone
	}
	return fallback
}

// TimeZoneName returns a display name for the time zone of t. The machine's time zone, which Go
// calls "Local", is shown as a UTC offset.
func TimeZoneName(t time.Time) string {
	if t.Location() == time.Local {
		return "UTC" + t.Format("-07:00")
	}
	return t.Location().String()
}
