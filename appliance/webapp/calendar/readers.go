package calendar

import (
	"errors"
	"net/http"
	"slices"
	"strings"

	"posthouse/appliance/core/i18n"
)

// readersPage shows who has access to a user's calendars.
type readersPage struct {
	Calendars []ticked
	People    []Somebody
	Typed     string
	Error     string
	// Made is the URL of a link that was just created for the calendar MadeIn.
	Made, MadeIn string
	Ends         string // the ID of a link whose revocation awaits confirmation
}

// readers shows who has access to the user's calendars.
func (s *Pages) readers(v *visit) error { return s.readersWith(v, http.StatusOK, readersPage{}) }

func (s *Pages) readersWith(v *visit, code int, p readersPage) error {
	all, err := s.ticked(v)
	if err != nil {
		return err
	}
	p.Calendars = slices.DeleteFunc(all, func(c ticked) bool { return !c.Mine || c.Internet })
	p.People = slices.DeleteFunc(some(s.d.Everybody(), false), func(x Somebody) bool { return s.d.Same(x.Address, v.Who.Address) })
	return s.draw(v, code, "readers.html", v.Lang.T("Calendar sharing"), p)
}

// share changes a colleague's access to one of the user's calendars.
func (s *Pages) share(v *visit) error {
	c, err := s.calendar(v, v.Form.Get("in"))
	if err != nil {
		return err
	}
	if !c.Mine || c.Internet {
		return &refusal{http.StatusForbidden, i18n.Text("Only the owner can share this calendar.")}
	}
	if v.Form.Has("copies") {
		return s.setDelegate(v)
	}
	text, may := strings.TrimSpace(v.Form.Get("who")), Access(v.Form.Get("may"))
	if !slices.Contains([]Access{Hidden, Readable, Writable}, may) {
		return &refusal{http.StatusBadRequest, i18n.Text("This page is out of date. Reload it and try again.")}
	}
	who, wrong := s.named(&eventPage{Everybody: s.d.Everybody()}, text)
	ok := wrong == "" && !who.Room && !s.d.Same(who.Address, v.Who.Address)
	if ok {
		err = s.d.Share(v.Context(), v.Who, c.ID, who.Address, may)
	}
	if !ok || errors.Is(err, ErrNobody) {
		return s.readersWith(v, http.StatusUnprocessableEntity, readersPage{Typed: text, Error: v.Lang.T("Select a colleague from the list.")})
	}
	if err != nil {
		return err
	}
	http.Redirect(v.ResponseWriter, v.Request, Path+"/readers", http.StatusSeeOther)
	return nil
}

// setDelegate starts or stops the copies of the user's invitations to a colleague who can edit the calendar.
func (s *Pages) setDelegate(v *visit) error {
	err := s.d.SetDelegate(v.Context(), v.Who, v.Form.Get("who"), v.Form.Get("copies") == "yes")
	if errors.Is(err, ErrNobody) {
		return &refusal{http.StatusConflict, i18n.Text("This page is out of date. Reload it and try again.")}
	}
	if err == nil {
		http.Redirect(v.ResponseWriter, v.Request, Path+"/readers", http.StatusSeeOther)
	}
	return err
}
