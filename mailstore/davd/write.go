package davd

import (
	"errors"
	"io"
	"net/http"
	"net/url"
	"strings"

	"posthouse/freebusy/ical"
	"posthouse/mailstore/calendars"
)

// preconditions returns a function that checks a request's conditional headers against the stored object.
func preconditions(r *http.Request) func(*calendars.Object) error {
	match, none, tag := r.Header.Get("If-Match"), r.Header.Get("If-None-Match"), r.Header.Get("If-Schedule-Tag-Match")
	matches := func(o *calendars.Object) bool { // either version of a contact identifies the stored one
		return match == "*" || strings.Contains(match, o.ETag()) || strings.Contains(match, card4ETag(o))
	}
	return func(o *calendars.Object) error {
		switch {
		case none == "*" && o != nil,
			tag != "" && (o == nil || tag != scheduleTag(o)),
			match != "" && tag == "" && (o == nil || !matches(o)):
			return refuse(http.StatusPreconditionFailed, "")
		}
		return nil
	}
}

// CommentField is a header of our own. It has the user's comment on a reply or cancellation, escaped like a URL query.
const CommentField = "X-Posthouse-Comment"

// CommentOnField accompanies CommentField and has the value for calendars.Write.CommentOn.
const CommentOnField = "X-Posthouse-Comment-On"

// RejoinsField is a header of our own. It has the value for calendars.Write.Rejoins, escaped like a URL query.
const RejoinsField = "X-Posthouse-Rejoins"

// SendsNoMailField is a header of our own. Any value sets calendars.Write.SendsNoMail.
const SendsNoMailField = "X-Posthouse-Sends-No-Mail"

func sendsNoMail(r *http.Request) bool { return r.Header.Get(SendsNoMailField) != "" }

func comment(r *http.Request) string {
	text, err := url.QueryUnescape(r.Header.Get(CommentField))
	if err != nil {
		return ""
	}
	return text
}

var errReadOnly = refuse(http.StatusForbidden, "<d:need-privileges/>")

func (s *Server) put(me Principal, t *resource, w http.ResponseWriter, r *http.Request) error {
	if t.kind == company || t.col != nil && (!t.write || t.col.Kind == calendars.Inbox) {
		return errReadOnly
	}
	if t.kind != collection || t.name == "" || t.col == nil {
		return refuse(http.StatusConflict, "")
	}
	sent, err := io.ReadAll(io.LimitReader(r.Body, ical.MaxSizeWithCopies+1))
	if err != nil {
		return err
	}
	data := ical.Shrink(sent)
	errTooLarge := refuse(http.StatusForbidden, tooLarge(t)+description("An event or contact can have at most %d bytes.", MaxObject))
	if len(data) > MaxObject {
		return errTooLarge
	}
	x := calendars.Write{Mailbox: t.owner, Collection: t.id, Name: t.name, Data: data, Check: preconditions(r), Comment: comment(r),
		CommentOn: r.Header.Get(CommentOnField), Colleague: t.colleague(), Sender: t.sender(), OmitsAttachments: omitsAttachments(r),
		SendsNoMail: sendsNoMail(r)}
	if t.col.Kind == calendars.Contacts {
		if x.UID, err = contactUID(data); err != nil {
			return refuse(http.StatusForbidden, "<a:valid-address-data/>")
		}
	}
	if x.Organizer, err = s.organizer(me, t, r, data); err != nil {
		return err
	}
	out, err := s.d.Store.Write(r.Context(), x)
	if err != nil {
		if errors.Is(err, calendars.ErrTooLarge) {
			return errTooLarge
		}
		if errors.Is(err, ical.ErrInvalid) {
			return refuse(http.StatusForbidden, "<c:valid-calendar-data/>"+description("%v", err))
		}
		return err
	}
	t.obj, t.wantsCard4 = out.Object, true // the ETag is that of the version that the client sent
	setTags(w, t)
	if !out.Kept || len(data) != len(sent) { // the client must fetch the object that the server has changed
		w.Header().Del("ETag")
	}
	w.WriteHeader(map[bool]int{true: http.StatusCreated, false: http.StatusNoContent}[out.Created])
	return nil
}

func tooLarge(t *resource) string {
	if t.col.Kind == calendars.Contacts {
		return "<a:max-resource-size/>"
	}
	return "<c:max-resource-size/>"
}

func (s *Server) make(t *resource, w http.ResponseWriter, r *http.Request) error {
	body, err := parseXML(r.Body)
	if err != nil {
		return badXML(err)
	}
	if t.kind != collection || t.name != "" || t.owner != t.who.Mailbox {
		return refuse(http.StatusForbidden, "<c:calendar-collection-location-ok/>")
	}
	if t.col != nil {
		return calendars.ErrExists
	}
	c := calendars.Collection{ID: t.id, Kind: calendars.Calendar, Name: t.id}
	if strings.HasPrefix(t.path, Prefix+"contacts/") {
		c.Kind = calendars.Contacts
	}
	patch(&c, body)
	if err := s.d.Store.Make(r.Context(), t.owner, c); err != nil {
		return err
	}
	w.WriteHeader(http.StatusCreated)
	return nil
}

func (s *Server) delete(me Principal, t *resource, w http.ResponseWriter, r *http.Request) error {
	// A subscription is read-only, but its owner can end it.
	unsubscribes := t.col != nil && t.col.Feed != nil && t.name == "" && t.owner == me.Mailbox
	if t.kind != collection || !t.write && !unsubscribes {
		return errReadOnly
	}
	if t.name == "" {
		if t.owner != me.Mailbox { // deleting a colleague's collection only ends the share
			err := s.d.Store.Change(r.Context(), t.owner, t.id, func(c *calendars.Collection) error {
				delete(c.Shares, me.Mailbox.String())
				return nil
			})
			if err == nil {
				w.WriteHeader(http.StatusNoContent)
			}
			return err
		}
		if err := s.d.Store.Drop(r.Context(), t.owner, t.id); err != nil {
			return err
		}
		w.WriteHeader(http.StatusNoContent)
		return nil
	}
	rejoins, _ := url.QueryUnescape(r.Header.Get(RejoinsField)) // an invalid value names no part
	_, err := s.d.Store.Write(r.Context(), calendars.Write{Mailbox: t.owner, Collection: t.id, Name: t.name, Check: preconditions(r),
		Colleague: t.colleague(), Sender: t.sender(), Comment: comment(r), Quiet: strings.EqualFold(r.Header.Get("Schedule-Reply"), "F"),
		SendsNoMail: sendsNoMail(r), Rejoins: rejoins})
	if err == nil {
		w.WriteHeader(http.StatusNoContent)
	}
	return err
}

func (s *Server) move(me Principal, t *resource, w http.ResponseWriter, r *http.Request) error {
	u, err := url.Parse(r.Header.Get("Destination"))
	if err != nil || t.obj == nil || !t.write {
		return refuse(http.StatusForbidden, "")
	}
	if t.isRedacted {
		return calendars.ErrPrivate
	}
	d, err := s.find(me, u.Path)
	switch {
	case err != nil || d.kind != collection || d.col == nil || d.name == "" || !d.write || d.owner != t.owner || d.id == t.id:
		return refuse(http.StatusConflict, "")
	case d.obj != nil && r.Header.Get("Overwrite") == "F":
		return refuse(http.StatusPreconditionFailed, "")
	}
	from := calendars.Write{Mailbox: t.owner, Collection: t.id, Name: t.name, Colleague: t.colleague()}
	if err := s.d.Store.Move(r.Context(), from, d.id, d.name); err != nil {
		return err
	}
	w.WriteHeader(http.StatusCreated)
	return nil
}
