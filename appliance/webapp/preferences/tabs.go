package preferences

import (
	"cmp"
	"net/http"
	"slices"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/users/portal"
)

// tab is one of the five Settings pages. They share the path /me.
type tab struct {
	Name        string // the value of portal.TabParam
	Title, Icon string
	// Sections lists the IDs of the page's sections, so that settings.js can follow a link such as /me#devices.
	Sections string
}

var tabs = []tab{
	{Name: "general", Title: i18n.Text("General"), Icon: "settings"},
	{Name: "mail", Title: i18n.Text("Mail"), Icon: "mail",
		Sections: "signature away forward rules assistants senders lists space held deleted"},
	{Name: "calendar", Title: i18n.Text("Calendar"), Icon: "calendar", Sections: "working-hours invitations"},
	{Name: "security", Title: i18n.Text("Security"), Icon: "shield", Sections: "password two-factor sign-ins app-passwords"},
	{Name: "devices", Title: i18n.Text("Devices"), Icon: "phone", Sections: "devices notifications"},
}

// tabsOfForms gives the page of each form, for requests that do not name it.
var tabsOfForms = map[string]string{"/me/vacation": "mail", "/me/forward": "mail", "/me/signature": "mail",
	"/me/invitations": "calendar", "/me/password": "security"}

// tabOf returns the page that a request asks for, or on which its form is.
func tabOf(r *http.Request) tab {
	name := cmp.Or(tabsOfForms[r.URL.Path], r.URL.Query().Get(portal.TabParam))
	if name == "devices" && r.URL.Path != "/me" { // only that path checks ShowsCredentials
		name = ""
	}
	return tabs[max(0, slices.IndexFunc(tabs, func(t tab) bool { return t.Name == name }))]
}

// ShowsCredentials reports whether a request for /me needs portal.RequireVerifiedSession.
func ShowsCredentials(r *http.Request) bool { return tabOf(r).Name == "devices" }

// confirm redirects to the page of a form, which then shows the confirmation with the given key.
func confirm(w http.ResponseWriter, r *http.Request, key string) {
	http.Redirect(w, r, "/me?"+portal.TabParam+"="+tabOf(r).Name+"&done="+key, http.StatusSeeOther)
}

// link is the data of the template "link": a row that leads to a subpage.
type link struct{ ID, URL, Title, Text string }

func newLink(id, url, title, text string) link { return link{id, url, title, text} }
