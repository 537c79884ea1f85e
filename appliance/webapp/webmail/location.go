package webmail

import (
	"cmp"
	"maps"
	"net/url"
	"strconv"
	"strings"

	"posthouse/mailstore/access"
)

// Values of the parameter "open" that stand for a row of the list. They lead from one page of a list
// to the next, whose messages the linking page does not know.
const (
	openFirst = "first"
	openLast  = "last"
)

// location is what a mail page shows, as encoded in its URL.
type location struct {
	Folder string // folder name; "" in a search of several folders
	// Scope says which folders those are: all in the mailbox of this folder, where the search began, or everywhere.
	// "" is the user's own mailbox.
	Scope    string
	Search   string // search query
	Sort     sortOrder
	Offset   int    // messages before the first one listed
	Open     string // access.Ref of the message whose conversation is open
	Expanded string // space-separated Refs of further expanded messages; see chooseExpanded
}

func parseLocation(q url.Values) location {
	p := location{Search: strings.Join(splitTerms(q.Get("find")), " "), Open: q.Get("open"), Expanded: q.Get("also")}
	if q.Has("in") {
		p.Folder = q.Get("in")
	} else {
		p.Scope = q.Get("scope")
	}
	if p.Folder == "" && p.Search == "" {
		p.Folder, p.Scope = cmp.Or(strings.TrimPrefix(p.Scope, everywhere), inbox), ""
	}
	p.Sort = parseSortOrder(q.Get("sort"))
	p.Offset, _ = strconv.Atoi(q.Get("skip")) // anything but a number is the first page
	p.Offset = max(p.Offset, 0)
	return p
}

// mailbox returns the inbox of the listed or searched mailbox.
func (p location) mailbox() string { return inboxOf(cmp.Or(p.Folder, p.Scope)) }

// searchedFolder returns the folder argument of access.Mail.Search, unless the scope is everywhere.
func (p location) searchedFolder() string {
	if p.Folder == "" && p.mailbox() != inbox {
		return access.MountedMailbox{Name: p.mailbox()}.AllFolders()
	}
	return p.Folder
}

// openURL returns the URL of the list with the given message open, or with none for "".
func (p location) openURL(open string) string {
	q := url.Values{}
	if p.Folder != "" && (p.Folder != inbox || p.Search != "") {
		q.Set("in", p.Folder)
	}
	if p.Search != "" {
		q.Set("find", p.Search)
	}
	if p.Search != "" && p.Scope != "" {
		q.Set("scope", p.Scope)
	}
	if p.Sort != sortNewest {
		q.Set("sort", string(p.Sort))
	}
	if p.Offset > 0 {
		q.Set("skip", strconv.Itoa(p.Offset))
	}
	if open != "" {
		q.Set("open", open)
	}
	if open != "" && open == p.Open && p.Expanded != "" {
		q.Set("also", p.Expanded)
	}
	if len(q) == 0 {
		return "/webmail"
	}
	return "/webmail?" + q.Encode()
}

// expandURL returns the URL on which one more message of the open conversation is expanded.
func (p location) expandURL(ref string) string {
	p.Expanded = strings.TrimSpace(p.Expanded + " " + ref)
	return p.openURL(p.Open)
}

// composeURL returns the URL of the compose form with the given parameters, which leads back to p.
func (p location) composeURL(parameters url.Values) string {
	q := url.Values{"back": {p.URL()}}
	maps.Copy(q, parameters)
	return "/webmail/write?" + q.Encode()
}

// URL returns the URL of the page.
func (p location) URL() string { return p.openURL(p.Open) }

// ListURL returns the URL of the page without an open conversation.
func (p location) ListURL() string { return p.openURL("") }

// IsSearch reports whether the list is a search result and not a whole folder.
func (p location) IsSearch() bool { return p.Search != "" }
