// Package welcome renders the welcome letters for new users. Each letter contains the user's email
// address, a password setup link and three steps to get started, and is either a printable page,
// with one sheet per user, or an email. The package does not create links or send mail. It is used
// by the admin console and package onboarding.
package welcome

import (
	"embed"
	"html/template"
	"io"
	"strings"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/users/layout"
)

//go:embed pages
var pages embed.FS

// A Renderer renders printable welcome letters. It is safe for concurrent use.
type Renderer struct{ pages layout.Templates }

// New parses the templates of the printable welcome letters and returns a Renderer that uses them.
func New() (Renderer, error) {
	ps, err := layout.New(pages, template.FuncMap{"short": short})
	return Renderer{ps}, err
}

// short returns a link in the form in which users type it.
func short(link string) string { return strings.TrimSuffix(strings.TrimPrefix(link, "https://"), "/") }

// Page holds the data for a page of welcome letters.
type Page struct {
	// CompanyName is printed at the top of each letter.
	CompanyName string
	// TimeZone is the time zone in which the expiry dates of the password setup links are shown.
	TimeZone *time.Location
	// Query is the page's query string without the language parameter.
	Query template.URL
	// SendableCount is the number of letters that can be sent to a private email address.
	// MissingLinkCount is the number of letters that lack a password setup link, because it has
	// expired or only another office can show it.
	SendableCount, MissingLinkCount int
	// Invitations holds the content of each user's letter.
	Invitations []apitypes.Invitation
	// ListID identifies the import that the letters belong to, if any.
	ListID string
	// Offices lists the users' offices if there is more than one.
	Offices []Office
	// SelectedOffice is the office whose letters are shown, or "" for all offices.
	SelectedOffice string
	// AllOfficesQuery is the query string of the page that shows the letters of all offices.
	AllOfficesQuery template.URL
}

// Office describes an office that has welcome letters.
type Office struct {
	// Name is the office's name in commands and URLs, and DisplayName the name shown to users.
	Name, DisplayName string
	Query             template.URL // query string of the page with only this office's letters
	// UserCount is the number of users at the office who have a letter.
	UserCount int
}

type sheet struct {
	apitypes.Invitation
	QR          layout.QR
	ExpiryDate  time.Time
	LinkPrefix  string // the part of Link before Code, as users type it
	Code        string
	ClientSetup string
}

type page struct {
	Page
	Sheets    []sheet
	Languages []*i18n.Language
}

// Render writes the page of welcome letters in language l. Each user with a password setup link gets
// a letter. On the page for an import, so does each user who already has a password.
func (ls Renderer) Render(w io.Writer, l *i18n.Language, p Page) error {
	x := page{Page: p, Languages: i18n.All}
	for _, i := range p.Invitations {
		if i.Link == "" && (i.HasPassword && p.ListID == "" || !i.HasPassword) {
			continue
		}
		s := sheet{Invitation: i, ExpiryDate: i.Until.In(p.TimeZone), ClientSetup: clientSetup(l, i)}
		if i.Link != "" {
			var err error
			if s.QR, err = layout.NewQR(i.Link); err != nil {
				return err
			}
			end := strings.LastIndexByte(i.Link, '/') + 1
			s.LinkPrefix, s.Code = short(i.Link[:end])+"/", i.Link[end:]
		}
		x.Sheets = append(x.Sheets, s)
	}
	return ls.pages.Execute(w, l, "letters.html", x)
}

// clientSetup returns the sentence that says what to enter in a mail client.
func clientSetup(l *i18n.Language, i apitypes.Invitation) string {
	if i.NeedsAppPassword {
		return l.T("In Outlook, Thunderbird or another mail client, enter your email address and the server %s.", i.Server) + " " +
			l.T("As the password, use an app password from “Settings” > “Devices”.")
	}
	return l.T("In Outlook, Thunderbird or another mail client, enter your email address, your password and the server %s.", i.Server)
}

// Mail returns the subject and text of a welcome letter sent by email.
func Mail(l *i18n.Language, company string, zone *time.Location, i apitypes.Invitation) (subject, text string) {
	name := i.Name
	if name == "" {
		name = i.Address
	}
	lines := []string{l.T("Welcome, %s!", name), "", l.T("Your email address at %s is %s.", company, i.Address), ""}
	if i.Link != "" {
		day := l.Date(i.Until.In(zone), "2 January")
		lines = append(lines, "1. "+l.T("Use this link to choose your password. It works only once and is valid until %s:", day), "",
			"   "+i.Link, "")
	} else {
		lines = append(lines, "1. "+l.T("Use the password that you were given."), "")
	}
	lines = append(lines,
		"2. "+l.T("On your phone")+": "+l.T("Open %s, sign in, and go to “Settings” > “Devices”.", i.WebmailURL), "",
		"3. "+l.T("On your computer")+": "+l.T("Open the same web address to read your email.")+" "+clientSetup(l, i), "")
	if i.OutageURL != "" {
		lines = append(lines, l.T("If your office’s server is down, read your mail at this address:")+" "+i.OutageURL, "")
	}
	return l.T("Your email address at %s", company), strings.Join(lines, "\n")
}
