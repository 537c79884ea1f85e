package listeners

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"sync"

	"posthouse/appliance/core/listener"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/security/signin"
	"posthouse/appliance/users/authproxy"
	"posthouse/appliance/users/login"
	"posthouse/appliance/users/passwords"
	"posthouse/mailstore/access"
	"posthouse/mailstore/pop3d"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport/link"
)

// POP3 turns POP3 on.
var POP3 = setting.Key[bool]{Name: "pop3", Codec: setting.Flag("on"),
	Label: setting.Label{Name: "POP3 setting", Sentences: map[string]string{"on": "Turned on POP3", "none": "Turned off POP3"}}}

// uniqueIDRows are the numbers in the POP3 IDs of identical messages; see mailstore/pop3d/uniqueid.go.
var uniqueIDRows = setting.MailboxRow{Name: "pop3/"}

// POP3Part serves POP3 at this office's port, and to the local users who connect to other offices. mailbox is
// pop3d.Deps.Mailbox.
func (s *Service) POP3Part(mailbox func(mesh.MailboxID) (*access.Mailbox, error)) part.Part {
	server := sync.OnceValue(func() *pop3d.Server { // the store is not open yet
		return pop3d.New(pop3d.Deps{Login: s.pop3Login, Failures: &s.d.Logins.Failures, Mailbox: mailbox, Rows: s.h.Store.Rows(),
			Location: pop3Rows, TLS: s.d.TLS(), OnHandshake: s.d.ObserveTLS("POP3"), Log: s.d.Logger("pop3d")})
	})
	return part.Part{
		Name:     "pop3",
		Securing: part.NothingToSecure("its rows only number messages"),
		Services: []part.Service{{Name: login.ServicePOP3, Serve: func(ctx context.Context, stream *link.Conn) error {
			return s.serveProxiedPOP3(ctx, server, stream)
		}}},
		MailboxRows: func(m mesh.MailboxID) []string {
			_, prefix := pop3Rows(m)
			return []string{prefix}
		},
		Run: []func(context.Context) error{
			func(ctx context.Context) error {
				return s.serveWhileOn(ctx, POP3,
					listener.Port{Protocol: "POP3", ConfigKey: "listen.pop3s", Address: s.h.Config.Listen.POP3S, Serve: server().Serve})
			},
			// Account.IsValid covers every reason to end a session.
			func(ctx context.Context) error { return s.endSessions(ctx, func(mesh.ID) {}, server().Recheck) },
		},
	}
}

func pop3Rows(m mesh.MailboxID) (space, prefix string) {
	return part.SettingsRows(m), uniqueIDRows.Key(m)
}

// pop3Login implements pop3d.Deps.Login.
func (s *Service) pop3Login(ctx context.Context, name, password string, from netip.Addr) (pop3d.Account, error) {
	l, err := s.d.Logins.LogIn(ctx, signin.Request{Name: name, Password: password, Protocol: signin.POP3, From: from})
	switch restriction, isRestricted := errors.AsType[passwords.Restriction](err); {
	case isRestricted:
		return pop3d.Account{}, &pop3d.RefusedError{Text: restriction.Message()}
	case errors.Is(err, login.ErrIncorrect):
		return pop3d.Account{}, pop3d.ErrCredentials
	case err != nil:
		return pop3d.Account{}, err
	case l.Home != nil:
		return pop3d.Account{Forward: func(ctx context.Context, client net.Conn, buffered []byte) {
			defer context.AfterFunc(ctx, func() { l.Home.Close() })()
			authproxy.Proxy(client, buffered, authproxy.Client{}, l.Home, ctx.Done())
		}}, nil
	}
	isHere, err := s.d.PrepareMailbox(ctx, l.User.Mailbox)
	if err == nil && !isHere {
		err = s.d.HomeError(l.User.Home, nil)
	}
	return s.pop3Account(l.User, l.IsStillAllowed, from, 0), err
}

// serveProxiedPOP3 checks a sign-in that another office proxies, and serves its session.
func (s *Service) serveProxiedPOP3(ctx context.Context, server func() *pop3d.Server, stream *link.Conn) error {
	defer stream.Close()
	who, err := s.d.Logins.Receive(ctx, stream, login.ServicePOP3)
	if err != nil {
		return err
	}
	if _, err := s.d.PrepareMailbox(ctx, who.User.Mailbox); err != nil {
		return err
	}
	server().Resume(ctx, stream, who.From, s.pop3Account(who.User, who.IsStillAllowed, who.From, stream.Peer()))
	return nil
}

func (s *Service) pop3Account(u *domain.User, isStillAllowed func() bool, from netip.Addr, via mesh.NodeID) pop3d.Account {
	return pop3d.Account{User: u.ID.String(), Mailbox: u.Mailbox, Track: s.d.Track(signin.POP3, u.ID, from, via), IsValid: func() bool {
		home, _, _ := s.state.Home(u.Mailbox)
		return home == s.h.Offices.Self() && POP3.Get(s.state) && isStillAllowed()
	}}
}
