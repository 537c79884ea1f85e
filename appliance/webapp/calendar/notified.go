package calendar

import (
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"posthouse/freebusy"
)

// notified is the URL parameter that identifies the meeting of a notification by its start time.
const notified = "notified"

// Notified returns the URL that opens the meeting with the given start time.
func Notified(begins time.Time) string {
	return Path + "?" + url.Values{notified: {strconv.FormatInt(begins.Unix(), 10)}}.Encode()
}

// TaskURL returns the URL of the form for an object of a task list.
func TaskURL(list, name string) string {
	return Path + "/task?" + url.Values{"in": {list}, "name": {name}}.Encode()
}

// meeting redirects to the user's event with the given start time, or to that day unless there is exactly one.
func (s *Pages) meeting(v *visit, begins string) error {
	to := Path
	if unix, err := strconv.ParseInt(begins, 10, 64); err == nil && unix > 0 && unix < 1<<35 {
		start := time.Unix(unix, 0).In(v.zone())
		to = at(daily, midnight(start, 0))
		cs, err := s.ticked(v)
		if err != nil {
			return err
		}
		cs = slices.DeleteFunc(cs, func(c ticked) bool { return c.Room || !c.Mine })
		es, _ := s.entries(v, cs, freebusy.Interval{Start: start, End: start.Add(time.Second)})
		es = slices.DeleteFunc(es, func(e *entry) bool { return e.Off || e.AllDay || !e.Start.Equal(start) })
		if len(es) == 1 {
			to = es[0].Link
		}
	}
	http.Redirect(v.ResponseWriter, v.Request, to, http.StatusSeeOther)
	return nil
}
