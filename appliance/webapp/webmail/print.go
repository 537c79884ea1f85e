package webmail

import (
	"cmp"
	"crypto/rand"
	"errors"
	"html/template"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"posthouse/appliance/mailflow/content"
	"posthouse/appliance/mailflow/content/sanitize"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/mailstore/mime/display"
)

// maxPrintBytes limits the texts of one print view. The messages after it is reached have only their headers.
const maxPrintBytes = 24 << 20

// printPolicy is the counterpart of framePolicy. showPrintView adds a nonce for print.js, so no other script can run.
const printPolicy = "default-src 'none'; style-src 'unsafe-inline'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; " +
	"img-src 'self' data:"

// printPage is the data of print.html.
type printPage struct {
	Subject  string
	Owner    string // the user's name and address
	Messages []printedMessage
	Nonce    string
}

type printedMessage struct {
	messageBody
	Header     []headerLine
	Invitation string // a summary of its calendar part
	IsImpostor bool
	// OwnURL is set if the text is left out because the conversation is too long. It prints this message alone.
	OwnURL string
}

// printURL returns the URL of the print view of a message. If withConversation is set, it has the whole conversation.
func printURL(ref access.Ref, withConversation bool, shown ...message) string {
	q := url.Values{panelParam: {"print"}, "id": {ref.String()}}
	if withConversation {
		q.Set("conversation", "yes")
	}
	for _, m := range shown {
		if m.Parts.ShowsRemoteImages && !m.Parts.IsSenderTrusted {
			q.Set("pictures", m.Ref().String())
		}
	}
	return "/webmail?" + q.Encode()
}

// PrintURL returns the URL of the message's print view.
func (m message) PrintURL() string { return printURL(m.Ref(), false, m) }

// PrintURL returns the URL of the print view of the open conversation.
func (t toolbar) PrintURL() string {
	ref, _ := access.ParseRef(t.page.Open)
	return printURL(ref, t.page.IsThreaded, t.Conversation.Messages...)
}

// showPrintView serves a message or its conversation in full, for printing. It marks nothing as read.
func (s *Webmail) showPrintView(v *request) error {
	opened, err := requestedMessage(v)
	if err != nil {
		return err
	}
	messages := []access.Message{*opened}
	if v.URL.Query().Has("conversation") {
		all, err := v.Mail.Conversation(v.Context(), opened.ID)
		if err != nil {
			return err
		}
		all = slices.DeleteFunc(all, func(m access.Message) bool { return m.ID != opened.ID && m.HasFlag(mailstore.Draft) })
		if slices.ContainsFunc(all, func(m access.Message) bool { return m.ID == opened.ID }) {
			messages = nil
		}
		messages = append(all, messages...)
	}
	page := printPage{Subject: cmp.Or(opened.Envelope.Subject, v.Lang.T("(no subject)")), Nonce: rand.Text(),
		Owner: strings.TrimSpace(v.User.Name + " <" + v.User.Address + ">")}
	policy, room := printPolicy, maxPrintBytes
	for _, listed := range messages {
		m, err := s.loadPrintedMessage(v, listed.ID, room > 0)
		if errors.Is(err, mailstore.ErrExpunged) && listed.ID != opened.ID {
			continue // moved or deleted just now
		} else if err != nil {
			return err
		}
		for _, section := range m.Sections {
			room -= len(section.Text)
		}
		if m.HasRemoteImages && m.ShowsRemoteImages {
			policy = printPolicy + " https: http:"
		}
		page.Messages = append(page.Messages, m)
	}
	v.ResponseWriter.Header().Set("Content-Security-Policy", policy+"; script-src 'nonce-"+page.Nonce+"'")
	return s.pages.Render(v.ResponseWriter, v.Request, http.StatusOK, "print.html", page)
}

func (s *Webmail) loadPrintedMessage(v *request, id access.ID, withText bool) (x printedMessage, err error) {
	m, err := v.Mail.Message(v.Context(), id)
	if err != nil {
		return x, err
	}
	sender := s.sender(m)
	_, x.Header = s.headerLines(v, identity{}, m)
	x.Header = append(x.Header, headerLine{v.Lang.T("Subject"), cmp.Or(m.Envelope.Subject, v.Lang.T("(no subject)"))})
	if x.IsImpostor = sender.IsImpostor; !withText {
		x.OwnURL = printURL(m.Ref(), false)
		return x, nil
	}
	_, showsImages, err := s.imageSettings(v, sender, m.Ref())
	if err != nil {
		return x, err
	}
	x.messageBody, err = loadBodyWith(v, m, func(c *display.Content, p *content.Part, text string) (template.HTML, bool) {
		page := sanitize.ForPaper(text, s.sanitizeOptions(v, m, c, p, showsImages))
		return template.HTML(page.HTML), page.IsTruncated
	})
	x.ShowsRemoteImages, x.Invitation = showsImages, s.short(v, m)
	return x, err
}
