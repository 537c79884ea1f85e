package listpages

import (
	"errors"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/mailflow/mailinglists"
	"posthouse/appliance/users/layout"
	"posthouse/appliance/users/portal"
	"posthouse/mesh"
)

// publicPage is the data of public.html. Its sentences are this office's own, never those of the list's home.
type publicPage struct {
	Title          string
	List, ListName string
	Text, Error    string
	// Button labels a form that posts to the page's own URL. It is "" if there is no form.
	Button         string
	AsksForAddress bool
	Address        string // as typed
	// SubscribeURL is the path of the subscription page, if the page offers it.
	SubscribeURL string
}

// publicHandler fills in a page and returns its status code.
type publicHandler func(r *http.Request, l *i18n.Language, page *publicPage) (code int)

// public renders the result of h. It never redirects, as RFC 8058 section 3.1 requires of a one-click request.
func (s *Service) public(h publicHandler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		l := i18n.FromRequest(r)
		page := publicPage{Title: l.T("Mailing list")}
		r.Body = http.MaxBytesReader(w, r.Body, maxFormBytes)
		var code int
		if s.h.Lifecycle.CheckStarted() != nil { // a valid link would seem invalid
			code = page.failTemporarily(l)
		} else {
			code = h(r, l, &page)
		}
		if code == http.StatusTooManyRequests {
			w.Header().Set("Retry-After", strconv.Itoa(int(limitPeriod.Seconds())))
		}
		w.Header().Set("X-Robots-Tag", "noindex")
		s.render(w, r, code, "public.html", layout.Page{Title: page.Title, User: portal.User{Company: s.h.Company.Name()}, Body: page})
	})
}

func (page *publicPage) failTemporarily(l *i18n.Language) (code int) {
	page.Error = l.T("The server that hosts this mailing list is not available right now. Try again later.")
	return http.StatusServiceUnavailable
}

func (page *publicPage) refuseExcess(l *i18n.Language) (code int) {
	page.Error = l.T("There have been too many requests. Try again later.")
	return http.StatusTooManyRequests
}

// logUnexpected logs an error that is not a refusal.
func (s *Service) logUnexpected(err error) {
	if _, isRefusal := errors.AsType[*apitypes.Error](err); !isRefusal {
		s.h.Log.Warn("a request for a mailing list failed", "err", err)
	}
}

func isTemporary(err error) bool {
	e, ok := errors.AsType[*apitypes.Error](err)
	return err != nil && (!ok || e.Kind == 0 || e.Kind >= apitypes.Unavailable)
}

// serveSubscribe shows the form and requests a confirmation message. The result is the same for members, for other
// addresses, and for addresses that may not subscribe.
func (s *Service) serveSubscribe(r *http.Request, l *i18n.Language, page *publicPage) int {
	list, err := s.d.Lists.Find(r.PathValue("list"))
	if err != nil || list.Subscription == mailinglists.SubscriptionClosed {
		page.Error = l.T("This mailing list does not exist or does not accept subscriptions.")
		return http.StatusNotFound
	}
	*page = publicPage{Title: l.T("Subscribe§list"), List: list.Address, ListName: list.Name, Button: l.T("Subscribe§list"),
		AsksForAddress: true, Text: l.T("You will receive a message with a link to confirm your subscription.")}
	if list.Subscription == mailinglists.SubscriptionColleagues {
		page.Text = l.T("Only the company’s own addresses can subscribe to this list.") + " " + page.Text
	}
	if r.Method != http.MethodPost {
		return http.StatusOK
	}
	page.Address = strings.TrimSpace(r.PostFormValue("address"))
	if a, err := mesh.ParseAddress(page.Address); err != nil || !strings.Contains(a.Domain, ".") {
		page.Error = l.T("Enter a complete email address, such as name@example.com.")
		return http.StatusUnprocessableEntity
	}
	if !s.subscriptions.take(portal.ClientAddr(r)) {
		return page.refuseExcess(l)
	}
	_, err = s.call(r.Context(), list.Home, "", request{Action: actionSubscribe, List: list.Address, Address: page.Address})
	switch {
	case hasCode(err, mailinglists.ErrTooManyRequests):
		return page.refuseExcess(l)
	case isTemporary(err):
		s.logUnexpected(err)
		return page.failTemporarily(l)
	}
	page.Title, page.Button, page.AsksForAddress = l.T("Check your inbox"), "", false
	page.Text = l.T("If %s is allowed to subscribe, a confirmation link will be sent to that address. "+
		"The link is sent at most once a day.", page.Address)
	return http.StatusOK
}

// serveLink serves a link from a message. GET only shows a button, because virus scanners open links. The body of a
// POST is ignored, so that the one-click request works in both of its encodings (RFC 8058 section 3.2).
func (s *Service) serveLink(a action) publicHandler {
	return func(r *http.Request, l *i18n.Language, page *publicPage) int {
		client, token := portal.ClientAddr(r), r.PathValue("token")
		if !s.invalidLinks.take(client) {
			return page.refuseExcess(l)
		}
		list, err := s.d.Lists.FindByToken(token)
		var out response
		if err == nil {
			out, err = s.call(r.Context(), list.Home, "", request{Action: a, Token: token})
		}
		if hasCode(err, mailinglists.ErrInvalidToken) {
			return page.showInvalidLink(l, a)
		}
		s.invalidLinks.refund(client) // a large provider sends all its one-click requests from a few addresses
		switch {
		case isTemporary(err):
			s.logUnexpected(err)
			return page.failTemporarily(l)
		case err != nil: // the list is full, or was closed after the request
			page.Error = l.T("This mailing list does not accept new members at present.")
			return http.StatusConflict
		}
		page.showValidLink(l, a, list, out.Address)
		return http.StatusOK
	}
}

func (page *publicPage) showInvalidLink(l *i18n.Language, a action) (code int) {
	if a == actionConfirm || a == actionCheckConfirmation {
		page.Error = l.T("This link has expired or was already used. If you have not confirmed your subscription, request a new link.")
		return http.StatusNotFound
	}
	page.Title = l.T("Unsubscribe")
	page.Text = l.T("This link is no longer valid, usually because you have already unsubscribed. " +
		"If you still get mail from this mailing list, use the link in the latest message.")
	if a == actionUnsubscribe {
		return http.StatusOK // a provider may repeat its request
	}
	return http.StatusNotFound
}

func (page *publicPage) showValidLink(l *i18n.Language, a action, list mailinglists.List, address string) {
	page.List, page.ListName = list.Address, list.Name
	switch a {
	case actionCheckConfirmation:
		page.Title, page.Button = l.T("Confirm subscription"), l.T("Confirm subscription")
		page.Text = l.T("Do you want to subscribe %s to this list?", address)
	case actionConfirm:
		page.Title, page.Text = l.T("You are subscribed"), l.T("%s will receive messages from this list.", address)
	case actionCheckUnsubscribe:
		page.Title, page.Button = l.T("Unsubscribe"), l.T("Unsubscribe")
		page.Text = l.T("Do you want to unsubscribe %s from this list?", address)
	case actionUnsubscribe:
		page.Title, page.Text = l.T("You are unsubscribed"), l.T("%s will no longer receive messages from this list.", address)
		if list.Subscription == mailinglists.SubscriptionAnyone {
			page.SubscribeURL = mailinglists.SubscribePath + url.PathEscape(list.Address)
		}
	}
}
