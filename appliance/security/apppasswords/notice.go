package apppasswords

import (
	"cmp"
	"context"
	"net/http"
	"net/netip"
	"strings"
	"time"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/core/peer"
	"posthouse/mesh/domain"
)

// languageCall returns the code of the calling user's language, which only the home stores. Its timeout is short because
// an administrator is waiting and the company's language will do.
var languageCall = peer.Call[peer.None, peer.Raw]{Method: http.MethodGet, Path: "/office/app-passwords/language", From: peer.ForUser,
	MaxBytes: 16, Timeout: 3 * time.Second}

// creator is the administrator who created an app password or, if admin is "", the user's own browser.
type creator struct {
	admin string
	from  netip.Addr
}

// notify mails the user about a new app password, and reports whether the message was queued.
func (s *Service) notify(ctx context.Context, u *domain.User, name string, by creator) bool {
	ctx = context.WithoutCancel(ctx) // closing the connection must not suppress the message
	l := s.languageOf(ctx, u)
	first := l.T("The app password “%s” was created for %s in Settings, from the IP address %s.", name, u.Address, by.from)
	if by.admin != "" {
		first = l.T("The app password “%s” was created for %s by an administrator (%s).", name, u.Address, by.admin)
	}
	text := strings.Join([]string{first,
		l.T("An app password gives a mail or calendar client access to your email, calendars and contacts."),
		l.T("If you did not expect this, revoke it under “Settings” > “Devices”, change your password and contact your administrator."),
	}, "\n\n")
	err := s.d.SendMail(ctx, l, u.Address, l.T("New app password: %s", name), text+"\n")
	if err != nil {
		s.h.Log.Warn("cannot notify user of new app password", "user", u.Address, "err", err)
	}
	return err == nil
}

// languageOf returns the user's language, or the company's if the home does not respond.
func (s *Service) languageOf(ctx context.Context, u *domain.User) *i18n.Language {
	code, _ := languageCall.As(u.Address).Local(s.serveLanguage).Do(ctx, s.h.Offices, u.Home, peer.None{})
	return cmp.Or(i18n.ByCode(string(code)), s.h.Company.Language())
}

func (s *Service) serveLanguage(_ context.Context, from peer.Caller, _ peer.None) (peer.Raw, error) {
	u, ok := s.h.Company.State().Login(from.User)
	if !ok {
		return nil, peer.ErrForbidden
	}
	return peer.Raw(s.h.Notify.Language(u.Mailbox).Code), nil
}
