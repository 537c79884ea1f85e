package davd

import (
	"context"
	"encoding/xml"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"posthouse/mailstore/calendars"
	"posthouse/mesh"
)

func (r *resource) contentType() string {
	if r.isContact() {
		return "text/vcard; charset=utf-8"
	}
	return "text/calendar; charset=utf-8"
}

// types returns the resourcetype property as XML.
func (r *resource) types() string {
	if r.obj != nil {
		return ""
	}
	kinds := "<d:collection/>"
	switch {
	case r.kind == principal:
		kinds += "<d:principal/>"
	case r.kind == outbox:
		kinds += "<c:schedule-outbox/>"
	case r.kind == company, r.col != nil && r.col.Kind == calendars.Contacts:
		kinds += "<a:addressbook/>"
	case r.col != nil && r.col.Kind == calendars.Inbox:
		kinds += "<c:schedule-inbox/>"
	case r.col != nil:
		kinds += "<c:calendar/>"
		if len(r.col.Shares) > 0 && r.owner == r.who.Mailbox {
			kinds += "<s:shared-owner/>"
		} else if r.owner != r.who.Mailbox {
			kinds += "<s:shared/>"
		}
	}
	return kinds
}

// allProps are those that a PROPFIND without names gets (RFC 4918 section 9.1).
var allProps = []xml.Name{{Space: nsDAV, Local: "resourcetype"}, {Space: nsDAV, Local: "displayname"}, {Space: nsDAV, Local: "getetag"},
	{Space: nsDAV, Local: "getcontenttype"},
	{Space: nsDAV, Local: "getcontentlength"}, {Space: nsDAV, Local: "getlastmodified"}, {Space: nsDAV, Local: "sync-token"},
	{Space: nsServer, Local: "getctag"}, {Space: nsDAV, Local: "current-user-principal"}}

func principalPath(a string) string { return Prefix + "principals/" + a + "/" }

// prop returns a property of a resource as inner XML; ok is false when it has none.
func (s *Server) prop(me Principal, r *resource, n xml.Name) (v string, ok bool) {
	holds := r.col != nil && r.obj == nil
	switch n.Space {
	case nsDAV:
		if v, ok = s.davProp(me, r, n.Local, holds || r.kind == company && r.obj == nil); ok || n.Local != "displayname" && r.obj != nil {
			return v, ok
		}
	case nsServer:
		switch {
		case n.Local == "getctag" && (holds || r.kind == company && r.obj == nil):
			return s.revision(r), true
		case n.Local == "calendar-proxy-read-for" || n.Local == "calendar-proxy-write-for":
			return "", r.kind == principal
		case n.Local == "email-address-set" && r.kind == principal:
			for _, a := range append([]string{r.who.Address}, r.who.Emails...) {
				v += "<s:email-address>" + escape(a) + "</s:email-address>"
			}
			return v, true
		}
	case nsCalDAV, nsCardDAV:
		if v, ok = s.calendarProp(r, n, holds); ok {
			return v, true
		}
	}
	if holds {
		v, ok = r.col.Props[key(n)]
		if ok {
			v = repairXML(v)
		}
	}
	return v, ok
}

func key(n xml.Name) string { return n.Space + " " + n.Local }

func (s *Server) davProp(me Principal, r *resource, name string, holds bool) (string, bool) {
	owner := r.who.Address
	if r.owner != r.who.Mailbox && r.kind == collection {
		if p, ok := s.d.By(r.owner); ok {
			owner = p.Address
		}
	}
	switch name {
	case "resourcetype":
		return r.types(), true
	case "current-user-principal":
		if r.kind == root && me.Origin != "" { // RFC 6764 section 6, step 5
			location := me.Origin + (&url.URL{Path: principalPath(me.Address)}).EscapedPath()
			return "<d:href>" + escape(location) + "</d:href>", true
		}
		return href(principalPath(me.Address)), true
	case "principal-URL":
		return href(principalPath(owner)), r.kind == principal || r.kind == root
	case "owner":
		return href(principalPath(owner)), r.kind != root && r.kind != principals
	case "principal-collection-set":
		return href(Prefix + "principals/"), true
	case "group-membership", "group-member-set", "alternate-URI-set":
		return "", r.kind == principal
	case "current-user-privilege-set":
		list := []string{"d:read", "d:read-current-user-privilege-set"}
		if r.kind == outbox {
			list = append(list, "c:schedule-send", "c:schedule-send-invite", "c:schedule-send-reply", "c:schedule-send-freebusy")
		}
		if r.write && !r.isRedacted || r.kind == calendarHome || r.kind == contactHome {
			list = append(list, "d:write", "d:write-content", "d:write-properties", "d:bind", "d:unbind")
		}
		return empties("d:privilege", list...), true
	case "supported-report-set":
		list := []string{"d:expand-property", "d:principal-property-search", "d:principal-search-property-set"}
		if holds {
			list = append(list, "d:sync-collection")
			if r.isContact() {
				list = append(list, "a:addressbook-query", "a:addressbook-multiget")
			} else {
				list = append(list, "c:calendar-query", "c:calendar-multiget", "c:free-busy-query")
			}
		}
		var b strings.Builder
		for _, x := range list {
			b.WriteString("<d:supported-report><d:report><" + x + "/></d:report></d:supported-report>")
		}
		return b.String(), true
	case "sync-token":
		return "data:," + s.revision(r), holds
	case "displayname":
		switch {
		case r.obj != nil:
		case r.kind == principal:
			return escape(r.who.Name), true
		case r.kind == company:
			return "Company", true
		case r.col != nil:
			name := r.col.Name
			if p, ok := s.d.By(r.owner); ok && r.owner != r.who.Mailbox {
				name += " (" + p.Name + ")"
			}
			return escape(name), true
		}
	}
	if r.obj == nil {
		return "", false
	}
	switch name {
	case "getetag":
		return escape(r.etag()), true
	case "getcontenttype":
		return escape(r.contentType()), true
	case "getcontentlength":
		return fmt.Sprint(len(r.data(""))), true
	case "getlastmodified":
		return r.obj.Changed.UTC().Format(http.TimeFormat), true
	}
	return "", false
}

func (s *Server) calendarProp(r *resource, n xml.Name, holds bool) (string, bool) {
	mine := r.who.Address + "/"
	switch n.Local {
	case "schedule-tag":
		if r.obj != nil && r.obj.ScheduleTag > 0 {
			return escape(scheduleTag(r.obj)), true
		}
	case "max-resource-size":
		return fmt.Sprint(MaxObject), holds
	case "supported-calendar-component-set":
		if holds && r.col.Kind != calendars.Contacts {
			return componentSet(r.col.Components), true
		}
	case "supported-calendar-data":
		return `<c:calendar-data content-type="text/calendar" version="2.0"/>`, holds && r.col.Kind != calendars.Contacts
	case "supported-address-data":
		// Version 4.0 is accepted, and served on request, but not advertised: phones would then write it for all other clients
		// too.
		return `<a:address-data-type content-type="text/vcard" version="3.0"/>`, r.kind == company || holds && r.col.Kind == calendars.Contacts
	case "schedule-calendar-transp":
		if holds && r.col.Kind == calendars.Calendar {
			return map[bool]string{true: "<c:transparent/>", false: "<c:opaque/>"}[r.col.Free], true
		}
	case "schedule-default-calendar-URL":
		return href(Prefix + "calendars/" + mine + calendars.DefaultCalendar + "/"), r.id == calendars.InboxID
	}
	if r.kind != principal {
		return "", false
	}
	switch n.Local {
	case "calendar-home-set":
		return href(Prefix + "calendars/" + mine), true
	case "addressbook-home-set":
		return href(Prefix + "contacts/" + mine), true
	case "calendar-user-address-set":
		v := "<d:href>mailto:" + escape(r.who.Address) + "</d:href>"
		for _, a := range slices.Concat(r.who.Emails, r.who.Also) {
			v += "<d:href>mailto:" + escape(a) + "</d:href>"
		}
		return v + href(principalPath(r.who.Address)), true
	case "schedule-inbox-URL":
		return href(Prefix + "calendars/" + mine + calendars.InboxID + "/"), true
	case "schedule-outbox-URL":
		return href(Prefix + "calendars/" + mine + "outbox/"), true
	case "calendar-user-type":
		return r.who.Type, true
	}
	return "", false
}

func componentSet(kinds []string) (v string) {
	if len(kinds) == 0 {
		kinds = []string{"VEVENT", "VTODO", "VJOURNAL"}
	}
	for _, k := range kinds {
		v += `<c:comp name="` + escape(k) + `"/>`
	}
	return v
}

// revision identifies the last change of a collection. It is the CTag and the body of the sync token.
func (s *Server) revision(r *resource) string {
	if r.kind == company {
		return s.companyNumber()
	}
	if r.col == nil {
		return ""
	}
	generation, _ := s.d.Store.Generation(r.owner) // after an error, the client synchronizes in full
	generation = s.addressPrefix(r.owner) + generation
	if r.hidesPrivate {
		return fmt.Sprintf("%s-%d%s", generation, r.col.Rev, redactedSuffix)
	}
	return fmt.Sprintf("%s-%d", generation, r.col.Rev)
}

// addressPrefix begins the revisions of a mailbox whose address was reused, because URLs contain only the address.
func (s *Server) addressPrefix(m mesh.MailboxID) string {
	if version := s.d.AddressVersion(m); version != 0 {
		return fmt.Sprintf("a%d.", version)
	}
	return ""
}

// response returns a d:response with the properties that want names, including the missing ones. If more is not nil, it is tried
// first for each property.
func (s *Server) response(me Principal, r *resource, want *element, more func(*element) (string, bool)) string {
	names := make([]*element, 0, len(allProps))
	byName := want != nil && want.is(nsDAV, "prop")
	if byName {
		names = want.kids
	} else {
		for _, n := range allProps {
			names = append(names, &element{Name: n})
		}
	}
	var has, lacks strings.Builder
	for _, e := range names {
		v, ok := "", false
		if more != nil {
			v, ok = more(e)
		}
		if !ok {
			v, ok = s.prop(me, r, e.Name)
		}
		switch {
		case ok && want != nil && want.is(nsDAV, "propname"):
			has.WriteString(tag(e.Name, ""))
		case ok:
			has.WriteString(tag(e.Name, v))
		case byName:
			lacks.WriteString(tag(e.Name, ""))
		}
	}
	out := "<d:response>" + href(r.path)
	if has.Len() > 0 || lacks.Len() == 0 {
		out += propstat(has.String(), "200 OK")
	}
	if lacks.Len() > 0 {
		out += propstat(lacks.String(), "404 Not Found")
	}
	return out + "</d:response>"
}

func propstat(props, status string) string {
	return "<d:propstat><d:prop>" + props + "</d:prop><d:status>HTTP/1.1 " + status + "</d:status></d:propstat>"
}

func (s *Server) propfind(me Principal, t *resource, w http.ResponseWriter, r *http.Request) error {
	body, err := parseXML(r.Body)
	if err != nil || body != nil && !body.is(nsDAV, "propfind") {
		return badXML(err)
	}
	var want *element
	if body != nil && len(body.kids) > 0 {
		want = body.kids[0]
	}
	kids := []*resource{}
	if r.Header.Get("Depth") != "0" {
		if kids, err = s.children(me, t); err != nil {
			return err
		}
	}
	m := multistatus{http: w}
	m.add(s.response(me, t, want, nil))
	for _, k := range kids {
		m.add(s.response(me, k, want, nil))
	}
	if r.Header.Get("Depth") != "0" && (t.kind == calendarHome || t.kind == contactHome) {
		for _, x := range s.shownElsewhere(r.Context(), me, t, want) {
			m.add(x)
		}
	}
	m.end()
	return nil
}

// shownElsewhere returns the responses for the collections that colleagues at other offices share with me, by querying those
// offices. The collections of an unreachable office stay in the list, because clients discard those that disappear.
func (s *Server) shownElsewhere(ctx context.Context, me Principal, t *resource, want *element) (out []string) {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	for _, sh := range s.d.Shared(me.Mailbox) {
		h := s.d.Elsewhere(sh.Owner)
		if h == nil {
			continue
		}
		body := "<d:propfind" + namespaces + ">" + tagOr(want) + "</d:propfind>"
		q, err := http.NewRequestWithContext(ctx, "PROPFIND", t.path+SharedID(sh)+"/", strings.NewReader(body))
		if err != nil {
			continue
		}
		q.Header.Set("Depth", "0")
		a := &recorder{header: http.Header{}}
		h.ServeHTTP(a, q)
		if _, rest, ok := strings.Cut(a.body.String(), "<d:response>"); ok && a.code == http.StatusMultiStatus {
			if x, _, ok := strings.Cut(rest, "</d:multistatus>"); ok {
				out = append(out, repairXML("<d:response>"+x))
			}
		} else if (sh.Collection.Kind == calendars.Contacts) == (t.kind == contactHome) && a.code != http.StatusNotFound {
			x := &resource{path: t.path + SharedID(sh) + "/", kind: collection, who: me, owner: sh.Owner, id: sh.ID, col: &sh.Collection,
				write: sh.Write}
			out = append(out, s.response(me, x, want, nil))
		}
	}
	return out
}

func tagOr(want *element) string {
	if want == nil {
		return "<d:allprop/>"
	}
	return tag(want.Name, want.inner())
}

// recorder stores another node's response.
type recorder struct {
	header http.Header
	code   int
	body   strings.Builder
}

func (a *recorder) Header() http.Header { return a.header }
func (a *recorder) WriteHeader(c int)   { a.code = c }
func (a *recorder) Write(b []byte) (int, error) {
	if a.code == 0 {
		a.code = http.StatusOK
	}
	if a.body.Len()+len(b) > maxXML {
		return 0, errXML
	}
	return a.body.Write(b)
}

// patch applies a client's property changes to a collection and returns the property names as XML.
func patch(c *calendars.Collection, body *element) (names string) {
	if body == nil {
		return ""
	}
	c.Props = maps.Clone(c.Props)
	if c.Props == nil {
		c.Props = map[string]string{}
	}
	for _, op := range body.kids {
		prop := op.kid(nsDAV, "prop")
		if prop == nil {
			continue
		}
		for _, p := range prop.kids {
			names += tag(p.Name, "")
			set := op.Local != "remove"
			switch {
			case p.is(nsDAV, "resourcetype"):
				if p.kid(nsCardDAV, "addressbook") != nil {
					c.Kind = calendars.Contacts
				}
			case p.is(nsDAV, "displayname"):
				if v := strings.TrimSpace(p.text); set && v != "" {
					c.Name = v
				}
			case p.is(nsCalDAV, "supported-calendar-component-set"):
				c.Components = nil
				for _, k := range p.all(nsCalDAV, "comp") {
					if n := strings.ToUpper(k.attrs["name"]); slices.Contains([]string{"VEVENT", "VTODO", "VJOURNAL"}, n) {
						c.Components = append(c.Components, n)
					}
				}
			case p.is(nsCalDAV, "schedule-calendar-transp"):
				c.Free = set && p.kid(nsCalDAV, "transparent") != nil
			case set:
				c.Props[key(p.Name)] = p.inner()
			default:
				delete(c.Props, key(p.Name))
			}
		}
	}
	return names
}

func (s *Server) proppatch(me Principal, t *resource, w http.ResponseWriter, r *http.Request) error {
	body, err := parseXML(r.Body)
	if err != nil || body == nil {
		return badXML(err)
	}
	names, status := "", "200 OK"
	if t.col == nil || t.name != "" || t.owner != me.Mailbox {
		// Apple's clients set default alarms on the home collection, which has no storage for them.
		names, status = patch(&calendars.Collection{}, body), "403 Forbidden"
	} else if err := s.d.Store.Change(r.Context(), t.owner, t.id, func(c *calendars.Collection) error {
		names = patch(c, body)
		return nil
	}); err != nil {
		return err
	}
	m := multistatus{http: w}
	m.add("<d:response>" + href(t.path) + propstat(names, status) + "</d:response>")
	m.end()
	return nil
}
