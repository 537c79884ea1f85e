package calendar

import (
	"crypto/rand"
	"errors"
	"net/http"
	"strings"
	"time"

	"posthouse/appliance/core/i18n"
)

// Link gives anyone who has its URL read access to one of the user's calendars.
type Link struct {
	ID       string // not secret
	Calendar string
	Details  bool   // show the events' details; otherwise only when the owner is busy
	For      string // the owner's note on who received it
	Made     time.Time
}

// ErrMany means that a user has too many links.
var ErrMany = errors.New("too many links")

// Secret returns the secret for the next link, so that a form that is submitted twice creates only one.
func (p readersPage) Secret() string { return rand.Text() }

// With returns the data for the template of a calendar's links.
func (p readersPage) With(c ticked) any {
	return struct {
		Page     readersPage
		Calendar ticked
	}{p, c}
}

// publish creates a link and shows its URL, which is never shown again.
func (s *Pages) publish(v *visit) error {
	c, err := s.calendar(v, v.Form.Get("in"))
	if err != nil {
		return err
	}
	if !c.Mine || c.Internet {
		return &refusal{http.StatusForbidden, i18n.Text("Only the owner can share this calendar.")}
	}
	l := Link{Calendar: c.ID, Details: v.Form.Get("what") == "details", For: strings.TrimSpace(v.Form.Get("for"))}
	secret := v.Form.Get("secret")
	if len(secret) != len(rand.Text()) || strings.Trim(secret, "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567") != "" || len(l.For) > 200 {
		return &refusal{http.StatusBadRequest, i18n.Text("This page is out of date. Reload it and try again.")}
	}
	address, err := s.d.Publish(v.Context(), v.Who, secret, l)
	if errors.Is(err, ErrMany) {
		return s.readersWith(v, http.StatusUnprocessableEntity,
			readersPage{Error: v.Lang.T("You have reached the maximum number of links. Revoke one first.")})
	} else if err != nil {
		return err
	}
	return s.readersWith(v, http.StatusOK, readersPage{Made: address, MadeIn: c.ID})
}

// unpublish revokes a link after a confirmation, because the same link cannot be created again.
func (s *Pages) unpublish(v *visit) error {
	id := v.Form.Get("link")
	if v.Form.Get("do") == "sure" {
		if err := s.d.Unpublish(v.Context(), v.Who, id); err != nil {
			return err
		}
		http.Redirect(v.ResponseWriter, v.Request, Path+"/readers", http.StatusSeeOther)
		return nil
	}
	return s.readersWith(v, http.StatusOK, readersPage{Ends: id})
}
