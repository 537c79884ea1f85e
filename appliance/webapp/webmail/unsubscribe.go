package webmail

import (
	"cmp"
	"errors"
	"net/http"
	"net/url"
	"slices"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/webapp/unsubscribe"
	"posthouse/mailstore/access"
)

// unsubscribePage is the data of unsubscribe.html: the confirmation, or the result.
type unsubscribePage struct {
	unsubscribe.List
	Title      string // of the list
	Sender     string // address
	Ref        access.Ref
	Back       string
	ComposeURL string // opens List.Request; "" if there is none

	Error  string
	IsDone bool
	// The remaining fields offer ways to tidy up the list's messages.
	SearchURL, RuleURL string
	InboxURL           string
	InboxRefs          string // "" if the messages cannot be archived in one action
	InboxCount         int
}

// allowsUnsubscribe reports whether the folder's messages offer it. It would tell a spammer that the
// address is in use, and a user who may only read a folder must not end its owner's subscriptions.
func (t folderTraits) allowsUnsubscribe() bool { return !t.IsJunk && !t.IsReadOnly }

// unsubscribeURL returns the URL of the confirmation for m, or "" if m gets no Unsubscribe link.
func (s *Webmail) unsubscribeURL(v *request, p *readPage, m *access.Message) string {
	if !unsubscribe.Parse(m.Header).CanUnsubscribe() || s.isOutgoing(p, m) || !s.folderTraits(v, p, m.Folder).allowsUnsubscribe() {
		return ""
	}
	return "/webmail?" + url.Values{panelParam: {"unsubscribe"}, "id": {m.Ref().String()}, "back": {p.URL()}}.Encode()
}

// unsubscription is a request to leave the list of a message.
type unsubscription struct {
	page    unsubscribePage
	message *access.Message
	mailbox *readPage // has only the folders and the user
}

func (s *Webmail) loadUnsubscription(v *request) (*unsubscription, error) {
	m, err := requestedMessage(v)
	if err != nil {
		return nil, err
	}
	folders, err := v.Mail.Folders(v.Context())
	if err != nil {
		return nil, err
	}
	p := &readPage{location: parseLocation(mailPage(v.URL.Query().Get("back")).Query()), user: s.identity(v)}
	p.indexFolders(v, folders)
	if s.unsubscribeURL(v, p, m) == "" {
		return nil, &userError{http.StatusUnprocessableEntity, i18n.Text("This message does not offer a way to unsubscribe.")}
	}
	page := unsubscribePage{List: unsubscribe.Parse(m.Header), Sender: s.sender(m).Address, Ref: m.Ref(), Back: p.URL()}
	page.Title = cmp.Or(page.Name, s.authorName(v, p, m))
	if r := page.Request; r.To != "" {
		from := cmp.Or(subscribedAddress(p.user, m), s.folderTraits(v, p, m.Folder).sharedAddress, v.User.Address)
		page.ComposeURL = p.composeURL(url.Values{"from": {from}, "to": {r.To}, "subject": {r.Subject}, "body": {r.Body}, "plain": {"yes"}})
	}
	return &unsubscription{page, m, p}, nil
}

// subscribedAddress returns the recipient of m that the user may send from, or "". A list knows its subscriber by that address.
func subscribedAddress(user identity, m *access.Message) string {
	for _, a := range slices.Concat(m.Envelope.To, m.Envelope.Cc) {
		if containsAddress(user.senders, email(a)) {
			return email(a)
		}
	}
	return ""
}

// confirmUnsubscribe asks before anything is sent. It does not contact the list.
func (s *Webmail) confirmUnsubscribe(v *request) error {
	u, err := s.loadUnsubscription(v)
	if err != nil {
		return err
	}
	return s.renderUnsubscribe(v, u.page)
}

func (s *Webmail) renderUnsubscribe(v *request, page unsubscribePage) error {
	return s.renderCompressed(v, "unsubscribe.html", frame{Title: v.Lang.T("Unsubscribe"), User: v.User, Body: page})
}

// unsubscribe sends the one-click request and shows the result.
func (s *Webmail) unsubscribe(v *request) error {
	u, err := s.loadUnsubscription(v)
	if err != nil {
		return err
	}
	if u.page.OneClick == nil {
		return s.renderUnsubscribe(v, u.page)
	}
	raw, err := v.Mail.Open(v.Context(), u.message.ID, "")
	if err != nil {
		return err
	}
	defer raw.Close()
	err = s.d.Unsubscribe.OneClick(v.Context(), v.User.Address, raw)
	if err == nil {
		u.page.IsDone = true
		s.offerCleanup(v, u)
	} else if !u.page.explain(v.Lang, err) {
		return err
	}
	return s.renderUnsubscribe(v, u.page)
}

// explain sets Error, and withdraws what cannot succeed. It reports whether err is known.
func (p *unsubscribePage) explain(l *i18n.Language, err error) bool {
	host := p.OneClick.Hostname()
	refused, isRefused := errors.AsType[*unsubscribe.RefusedError](err)
	switch {
	case isRefused:
		p.Error = l.T("%s did not confirm the request (HTTP status %d). Try again later, or use one of the other options below.",
			host, refused.Status)
	case errors.Is(err, unsubscribe.ErrUnreachable):
		p.Error = l.T("The mailing list’s server could not be reached. Try again later, or use one of the other options below.")
	case errors.Is(err, unsubscribe.ErrOffline):
		p.Error = l.T("Your office cannot reach the Internet right now. Try again later, or use one of the other options below.")
	case errors.Is(err, unsubscribe.ErrNotPublic):
		p.Error = l.T("The unsubscribe request was not sent, because %s is not a public Internet server. "+
			"If you do not trust this message, mark it as junk.", host)
		p.OneClick = nil
	case errors.Is(err, unsubscribe.ErrNotVerified):
		p.Error = l.T("Nothing was sent, because the sender’s signature is not valid or has expired. " +
			"Try the list’s newest message, or use one of the other options below.")
		p.OneClick = nil
	}
	return p.Error != ""
}

// offerCleanup fills in the ways to tidy up the messages that the list has sent so far.
func (s *Webmail) offerCleanup(v *request, u *unsubscription) {
	p, m := &u.page, u.message
	search := "list:<" + p.ID + ">"
	if p.ID == "" {
		if p.Sender == "" {
			return
		}
		search = "from:" + quoteValue(p.Sender)
	}
	folder := inboxOf(m.Folder)
	if m.ID.SharedNumber == 0 { // rules apply to the user's own mailbox
		p.SearchURL, p.RuleURL = location{Search: search}.ListURL(), ruleURL(m.ID, p.Sender)
	} else {
		p.SearchURL = location{Folder: m.Folder, Search: search}.ListURL()
	}
	if traits := s.folderTraits(v, u.mailbox, folder); traits.IsPartial || traits.IsReadOnly {
		return
	}
	found, err := v.Mail.SearchIDs(v.Context(), folder, s.searchParser(v).parse(search).Query, maxSelected+1)
	if err != nil { // the result must be shown all the same
		s.h.Log.Warn("cannot find a list's messages", "user", v.User.Address, "err", err)
	} else if len(found) <= maxSelected {
		p.InboxURL, p.InboxRefs, p.InboxCount = location{Folder: folder}.ListURL(), joinRefs(refsOf(found)), len(found)
	}
}
