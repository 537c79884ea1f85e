// Package davd serves calendars and contacts over CalDAV (RFC 4791), CalDAV scheduling (RFC 6638),
// CardDAV (RFC 6352) and WebDAV collection synchronization (RFC 6578). It implements the parts of
// these standards that real clients use.
//
// It builds on mailstore/calendars. The caller authenticates requests; see As.
package davd

import (
	"bufio"
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"path"
	"strconv"
	"strings"
	"time"

	"posthouse/freebusy"
	"posthouse/freebusy/ical"
	"posthouse/freebusy/schedule"
	"posthouse/mailstore/calendars"
	"posthouse/mesh"
	"posthouse/transport"
)

// Prefix is the URL path under which all resources are served.
const Prefix = "/dav/"

// MaxObject bounds an event or a contact, in bytes.
const MaxObject = ical.MaxSize

// Principal is a user, a group or a room as clients see it.
type Principal struct {
	Address string // primary address, in lowercase
	Name    string
	Mailbox mesh.MailboxID // zero for a group
	Emails  []string       // aliases
	// Also has the same addresses under the other names of their domains. Meetings from before a domain was renamed use them, and
	// a client must recognize its user there.
	Also []string
	// Type is INDIVIDUAL, GROUP, ROOM or RESOURCE (RFC 5545 section 3.2.3).
	Type     string
	Location string
	Hidden   bool // not in the company's address book
	// Company and Office are where the user works, and Place is a location in the office, such as a room number. Each is "" if it
	// is unknown.
	Company, Office, Place string
	Title, Phone, Mobile   string
	// Origin, such as "https://mail-plzen.company.com", is where a client that starts its discovery at the root should continue.
	// It is "" for the origin of the request.
	Origin string
}

// FreeBusy is the known free/busy information of a user or room.
type FreeBusy struct {
	Busy  []freebusy.Busy
	Until time.Time // end of the known period; zero if nothing is known
}

// Shared is a calendar or address book that its owner shares with a colleague.
type Shared struct {
	Owner mesh.MailboxID
	ID    string
	// Collection is this node's copy of the collection without its objects, and Write reports whether the colleague can edit it.
	// They keep the collection in listings while the owner's office is unreachable.
	Collection calendars.Collection
	Write      bool
}

// Deps holds the dependencies of a Server.
type Deps struct {
	Store *calendars.Store
	// Find returns the principal with an address, at any office.
	Find func(address string) (Principal, bool)
	// By returns the owner of a mailbox.
	By func(mesh.MailboxID) (Principal, bool)
	// All returns all principals, sorted by name.
	All func() []Principal
	// SplitName returns the given names and the surname in a user's name. It may be nil.
	SplitName func(name string) (given, surname string)
	// FreeBusy returns when a mailbox's owner is busy within an interval.
	FreeBusy func(mesh.MailboxID, freebusy.Interval) FreeBusy
	// Shared returns the collections that colleagues share with a mailbox's owner. It may be nil.
	Shared func(mesh.MailboxID) []Shared
	// Elsewhere returns a proxy to the office that hosts a mailbox, or nil if this node hosts it.
	Elsewhere func(mesh.MailboxID) http.Handler
	// IsMember reports whether a user has full access to a shared mailbox, and therefore to its private events and tasks.
	// If it is nil, only owners have.
	IsMember func(mailbox, user mesh.MailboxID) bool
	// AddressVersion returns a number that distinguishes a mailbox from those that had its address before, or 0 if there were
	// none. It may be nil.
	AddressVersion func(mesh.MailboxID) uint32
	Now            func() time.Time
	Log            *slog.Logger
}

// Server handles CalDAV and CardDAV requests. It is safe for concurrent use.
type Server struct{ d Deps }

// New returns a Server.
func New(d Deps) *Server {
	if d.Shared == nil {
		d.Shared = func(mesh.MailboxID) []Shared { return nil }
	}
	if d.Elsewhere == nil {
		d.Elsewhere = func(mesh.MailboxID) http.Handler { return nil }
	}
	if d.IsMember == nil {
		d.IsMember = func(_, _ mesh.MailboxID) bool { return false }
	}
	if d.AddressVersion == nil {
		d.AddressVersion = func(mesh.MailboxID) uint32 { return 0 }
	}
	if d.Log == nil {
		d.Log = slog.New(slog.DiscardHandler)
	}
	return &Server{d}
}

type whoKey struct{}

// As returns a context that marks a request as coming from the authenticated principal p.
func As(ctx context.Context, p Principal) context.Context { return context.WithValue(ctx, whoKey{}, p) }

// Who returns the principal that As stored in the context.
func Who(ctx context.Context) Principal {
	p, _ := ctx.Value(whoKey{}).(Principal)
	return p
}

// kind is the type of a resource.
type kind uint8

const (
	root kind = iota + 1
	principals
	principal
	calendarHome
	contactHome
	collection // or an object in it
	outbox
	company // the address book of all colleagues
)

// resource is the target of a request path.
type resource struct {
	path  string // as the client wrote it; a collection's ends in a slash
	kind  kind
	who   Principal             // the requesting user, or the principal that the path names
	owner mesh.MailboxID        // mailbox that stores it; differs from who's if it is shared
	id    string                // of the collection in that mailbox
	col   *calendars.Collection // nil if it does not exist
	name  string                // of the object; "" for a collection
	obj   *calendars.Object     // nil if it does not exist
	write bool

	hidesPrivate bool // the user sees only the times of the calendar's private items
	isRedacted   bool // obj has such items, so the user cannot change it
	wantsCard4   bool // the request's Accept field asks for vCard 4.0

	zone *time.Location // of a calendar-query; see Server.timeZone
}

var (
	errNotFound  = errors.New("there is nothing")
	errElsewhere = errors.New("it lives at another node")
)

// find resolves a path for the user me.
func (s *Server) find(me Principal, p string) (*resource, error) {
	clean := path.Clean("/" + p)
	q := strings.Split(strings.Trim(clean, "/"), "/")
	r := &resource{path: clean + "/", who: me, owner: me.Mailbox}
	if clean == "/" {
		r.path = "/"
	}
	switch {
	case clean == "/", len(q) == 1 && q[0] == "dav":
		r.kind = root
		return r, nil
	case q[0] != "dav" || len(q) > 5:
		return nil, errNotFound
	case q[1] == "principals" && len(q) <= 3:
		if r.kind = principals; len(q) == 3 {
			var ok bool
			if r.who, ok = s.d.Find(strings.ToLower(q[2])); !ok {
				return nil, errNotFound
			}
			r.kind = principal
		}
		return r, nil
	case q[1] != "calendars" && q[1] != "contacts" || len(q) < 3 || !s.isOwnAddress(me, q[2]):
		return nil, errNotFound
	case len(q) == 3:
		if r.kind = calendarHome; q[1] == "contacts" {
			r.kind = contactHome
		}
		return r, nil
	}
	r.kind, r.id, r.write = collection, q[3], true
	if len(q) == 5 {
		r.path, r.name = clean, q[4]
	}
	switch {
	case q[1] == "calendars" && r.id == "outbox":
		r.kind = outbox
		return r, nil
	case q[1] == "contacts" && r.id == CompanyID:
		r.kind, r.write = company, false
		return r, s.findColleague(r)
	}
	if o, ok := strings.CutPrefix(r.id, "~"); ok {
		if err := s.findShared(me, r, o); err != nil {
			return nil, err
		}
	}
	c, err := s.d.Store.Collection(r.owner, r.id)
	switch {
	case errors.Is(err, calendars.ErrNoCollection):
		return r, nil
	case err != nil:
		return nil, err
	case (c.Kind == calendars.Contacts) != (q[1] == "contacts"):
		return nil, errNotFound
	case c.Kind == calendars.Inbox:
		r.write = true // clients delete the messages that they have shown
	}
	r.col = &c
	if r.owner != me.Mailbox {
		may, shown := c.Shares[me.Mailbox.String()]
		if !shown {
			return nil, errNotFound
		}
		r.write = may
		r.hidesPrivate = c.Kind != calendars.Contacts && !s.d.IsMember(r.owner, me.Mailbox)
	}
	r.write = r.write && c.Feed == nil
	if r.name != "" {
		if o, err := s.d.Store.Object(r.owner, r.id, r.name); err == nil {
			r.setObject(o)
		} else if !errors.Is(err, calendars.ErrNoObject) {
			return nil, err
		}
	}
	return r, nil
}

// isOwnAddress reports whether an address belongs to me. It may be from before a rename, because clients keep their paths.
func (s *Server) isOwnAddress(me Principal, address string) bool {
	p, ok := s.d.Find(strings.ToLower(address))
	return ok && p.Mailbox == me.Mailbox
}

// findShared parses the ID of a colleague's collection: ~MAILBOX~ID.
func (s *Server) findShared(me Principal, r *resource, id string) error {
	box, id, ok := strings.Cut(id, "~")
	if !ok || r.owner.UnmarshalText([]byte(box)) != nil {
		return errNotFound
	}
	r.id = id
	if s.d.Elsewhere(r.owner) != nil {
		return errElsewhere
	}
	return nil
}

// isStoredElsewhere reports whether a resource's data is hosted at another office. An office that has not
// heard of a move may still forward requests here, where the data is missing or only a replica.
func (s *Server) isStoredElsewhere(r *resource) bool {
	return (r.kind == calendarHome || r.kind == contactHome || r.kind == collection) && s.d.Elsewhere(r.owner) != nil
}

// children returns the members of a collection.
func (s *Server) children(me Principal, r *resource) (out []*resource, err error) {
	sub := func(name string, kind kind) *resource {
		return &resource{path: r.path + name + "/", kind: kind, who: me, owner: me.Mailbox, id: name, write: kind != company}
	}
	switch r.kind {
	case root:
		return []*resource{{path: Prefix + "principals/" + me.Address + "/", kind: principal, who: me}}, nil
	case calendarHome, contactHome:
		cs, err := s.d.Store.Collections(me.Mailbox)
		if err != nil {
			return nil, err
		}
		for i := range cs {
			if (cs[i].Kind == calendars.Contacts) == (r.kind == contactHome) {
				x := sub(cs[i].ID, collection)
				x.col, x.write = &cs[i], cs[i].Feed == nil
				out = append(out, x)
			}
		}
		for _, sh := range s.d.Shared(me.Mailbox) {
			if s.d.Elsewhere(sh.Owner) != nil {
				continue // see shownElsewhere
			}
			x, err := s.find(me, r.path+SharedID(sh))
			if err == nil && x.col != nil {
				x.path = r.path + SharedID(sh) + "/"
				out = append(out, x)
			}
		}
		if r.kind == calendarHome {
			out = append(out, sub("outbox", outbox))
		} else { // last, because some clients show only the first address book
			out = append(out, sub(CompanyID, company))
		}
	case company:
		return s.colleagues(r), nil
	case collection:
		if r.col == nil || r.name != "" {
			return nil, nil
		}
		err = s.d.Store.Objects(r.owner, r.id, func(o *calendars.Object) bool {
			out = append(out, r.child(o))
			return true
		})
	}
	return out, err
}

// SharedID returns the path segment of a shared collection in the colleague's URLs.
func SharedID(x Shared) string { return "~" + x.Owner.String() + "~" + x.ID }

// child returns the resource for an object of the collection r.
func (r *resource) child(o *calendars.Object) *resource {
	x := *r
	x.path, x.name = r.path+o.Name, o.Name
	x.setObject(o)
	return &x
}

// ServeHTTP implements http.Handler.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	me, ok := r.Context().Value(whoKey{}).(Principal)
	if !ok {
		http.Error(w, "authentication required", http.StatusUnauthorized)
		return
	}
	w.Header().Set("DAV", "1, 3, access-control, calendar-access, calendar-auto-schedule, addressbook, extended-mkcol, "+
		"calendarserver-principal-search")
	if err := s.announce(me, r); err != nil {
		s.fail(w, r, err)
		return
	}
	t, err := s.find(me, r.URL.Path)
	if errors.Is(err, errElsewhere) {
		s.d.Elsewhere(ownerOf(r.URL.Path)).ServeHTTP(w, r)
		return
	}
	if err == nil && s.isStoredElsewhere(t) {
		w.Header().Set("Retry-After", "5")
		http.Error(w, "Your mailbox is now hosted at another office.", http.StatusServiceUnavailable)
	} else if err == nil {
		t.wantsCard4 = asksForCard4(r.Header.Get("Accept"))
		err = s.serve(me, t, w, r)
	}
	if err != nil {
		s.fail(w, r, err)
	}
}

// ownerOf returns the mailbox of the shared collection in a path, or zero.
func ownerOf(p string) (m mesh.MailboxID) {
	for q := range strings.SplitSeq(p, "/") {
		if x, ok := strings.CutPrefix(q, "~"); ok {
			x, _, _ = strings.Cut(x, "~")
			m.UnmarshalText([]byte(x))
		}
	}
	return m
}

// refusal is an error response with a precondition (RFC 4918 section 16).
type refusal struct {
	code      int
	condition string // XML
}

func (e *refusal) Error() string { return fmt.Sprintf("%d %s", e.code, e.condition) }

func refuse(code int, condition string) error { return &refusal{code, condition} }

func (s *Server) fail(w http.ResponseWriter, r *http.Request, err error) {
	var x *refusal
	var conflict *calendars.ConflictError
	if name, ok := errors.AsType[*calendars.NameError](err); ok {
		err = cannotInvite(name.Reason)
	}
	switch err = explainPrivate(err); {
	case errors.As(err, &x):
	case errors.Is(err, calendars.ErrFeed):
		err = errReadOnly
		errors.As(err, &x)
	case errors.Is(err, errNotFound), errors.Is(err, calendars.ErrNoObject), errors.Is(err, calendars.ErrNoCollection):
		x = &refusal{http.StatusNotFound, ""}
	case errors.As(err, &conflict):
		at := path.Join(path.Dir(path.Dir(r.URL.Path)), conflict.Collection, conflict.Name)
		x = &refusal{http.StatusForbidden, "<c:no-uid-conflict>" + href(at) + "</c:no-uid-conflict>"}
	case errors.Is(err, schedule.ErrNotYours):
		x = &refusal{http.StatusForbidden, "<c:allowed-attendee-scheduling-object-change/>"}
	case errors.Is(err, calendars.ErrTooMany):
		x = &refusal{http.StatusInsufficientStorage, "<d:quota-not-exceeded/>" + storeLimits(r.Method)}
	case errors.Is(err, transport.ErrNoSpace):
		x = &refusal{http.StatusInsufficientStorage, "<d:sufficient-disk-space/>"} // RFC 4331 section 6
	case errors.Is(err, calendars.ErrDefault):
		x = &refusal{http.StatusForbidden, "<c:default-calendar-needed/>"}
	case errors.Is(err, calendars.ErrExists):
		x = &refusal{http.StatusMethodNotAllowed, "<d:resource-must-be-null/>"}
	case errors.Is(err, calendars.ErrPlace):
		x = &refusal{http.StatusForbidden, "<c:supported-calendar-component/>"}
	case r.Context().Err() != nil:
		return
	default:
		s.d.Log.Warn("calendar request", "method", r.Method, "err", err)
		x = &refusal{http.StatusInternalServerError, ""}
	}
	if x.condition == "" {
		http.Error(w, http.StatusText(x.code), x.code)
		return
	}
	w.Header().Set("Content-Type", "application/xml; charset=utf-8")
	w.WriteHeader(x.code)
	io.WriteString(w, xml.Header+"<d:error"+namespaces+">"+x.condition+"</d:error>")
}

// multistatus streams a 207 response.
type multistatus struct {
	w    *bufio.Writer
	http http.ResponseWriter
}

func (m *multistatus) add(s string) {
	if m.w == nil {
		m.http.Header().Set("Content-Type", "application/xml; charset=utf-8")
		m.http.WriteHeader(http.StatusMultiStatus)
		m.w = bufio.NewWriterSize(m.http, 32<<10)
		m.w.WriteString(xml.Header + "<d:multistatus" + namespaces + ">")
	}
	m.w.WriteString(s)
}

func (m *multistatus) end() {
	m.add("</d:multistatus>")
	m.w.Flush()
}

func (s *Server) serve(me Principal, t *resource, w http.ResponseWriter, r *http.Request) error {
	exists := t.kind != collection && t.kind != company || t.col != nil && (t.name == "" || t.obj != nil) || t.kind == company &&
		(t.name == "" || t.obj != nil)
	switch r.Method {
	case http.MethodOptions:
		w.Header().Set("Allow", "OPTIONS, GET, HEAD, PUT, POST, DELETE, PROPFIND, PROPPATCH, REPORT, MKCOL, MKCALENDAR, MOVE")
		w.Header().Set(organizerField, forwardsReplies)
		return nil
	case http.MethodPut:
		return s.put(me, t, w, r)
	case "MKCOL", "MKCALENDAR":
		return s.make(t, w, r)
	}
	if !exists {
		return errNotFound
	}
	switch r.Method {
	case http.MethodGet, http.MethodHead:
		if t.obj == nil {
			return refuse(http.StatusMethodNotAllowed, "")
		}
		setTags(w, t)
		if t.isContact() {
			w.Header().Add("Vary", "Accept")
		}
		w.Header().Set("Content-Type", t.contentType())
		data := t.data("")
		w.Header().Set("Content-Length", strconv.Itoa(len(data)))
		w.Header().Set("Last-Modified", t.obj.Changed.UTC().Format(http.TimeFormat))
		if r.Method == http.MethodGet {
			w.Write(data)
		}
		return nil
	case "PROPFIND":
		return s.propfind(me, t, w, r)
	case "PROPPATCH":
		return s.proppatch(me, t, w, r)
	case "REPORT":
		return s.report(me, t, w, r)
	case http.MethodDelete:
		return s.delete(me, t, w, r)
	case "MOVE":
		return s.move(me, t, w, r)
	case http.MethodPost:
		if t.kind != outbox {
			return refuse(http.StatusMethodNotAllowed, "")
		}
		return s.askFreeBusy(me, w, r)
	}
	return refuse(http.StatusMethodNotAllowed, "")
}

func setTags(w http.ResponseWriter, t *resource) {
	w.Header().Set("ETag", t.etag())
	if t.obj.ScheduleTag > 0 {
		w.Header().Set("Schedule-Tag", scheduleTag(t.obj))
	}
}

func scheduleTag(o *calendars.Object) string {
	return `"` + strconv.FormatUint(o.ScheduleTag, 10) + `"`
}
