package appliance

import (
	"net/http"
	"strings"

	"posthouse/appliance/webapp/contacts"
	"posthouse/appliance/webapp/portal"
)

// contactsPart serves the Contacts pages.
func contactsPart(n *Node, door *portal.Portal) (Part, error) {
	pages, err := contacts.New(contacts.Deps{Started: n.life.CheckStarted, Store: n.userData.Calendars, Company: n.userData.AddressList,
		Groups: n.userData.ContactGroups(), Now: n.now, Log: n.logger("contacts")})
	if err != nil {
		return Part{}, err
	}
	part := Part{Name: "contacts", PublicHandlers: behind(door, pages.Pages())}
	part.PublicHandlers["GET /contacts/static/"] = pages.Static()
	return part, nil
}

// behind serves pages to people who have logged in. A form is taken from our own pages alone.
func behind(door *portal.Portal, pages map[string]func(http.ResponseWriter, *http.Request, portal.User)) map[string]http.Handler {
	out, guard := map[string]http.Handler{}, http.NewCrossOriginProtection()
	for pattern, page := range pages {
		out[pattern] = door.RequireSession(page)
		if strings.HasPrefix(pattern, http.MethodPost) {
			out[pattern] = guard.Handler(out[pattern])
		}
	}
	return out
}
