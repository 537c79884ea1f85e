package listeners

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"sync"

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

// POP3 is the company's setting that turns POP3 on.
var POP3 = setting.Key[bool]{Name: "pop3", Codec: setting.Flag("on")}

// POP3Part serves POP3 at this office's port, and to the local users who connect to other offices. mailbox is
// pop3d.Deps.Mailbox.
func (ds *Service) POP3Part(mailbox func(mesh.MailboxID) (*access.Mailbox, error)) part.Part {
	server := sync.OnceValue(func() *pop3d.Server { // the store is not open yet
		return pop3d.New(pop3d.Deps{Login: ds.pop3Login, Failures: &ds.d.Logins.Failures, Mailbox: mailbox, Rows: ds.h.Store.Rows(),
			Location: pop3Rows, TLS: ds.d.TLS(), Log: ds.d.Logger("pop3d")})
	})
	return part.Part{
		Name: "pop3",
		Services: []part.Service{{Name: login.ServicePOP3, Serve: func(ctx context.Context, stream *link.Conn) error {
			return ds.serveForwarded(ctx, server, stream)
		}}},
		MailboxRows: func(m mesh.MailboxID) []string {
			_, prefix := pop3Rows(m)
			return []string{prefix}
		},
		Run: []func(context.Context) error{
			func(ctx context.Context) error {
				return ds.optionalListener("POP3", "listen.pop3s", ds.h.Config.Listen.POP3S, POP3, server().Serve).Run(ctx)
			},
			// Account.IsValid covers every reason to end a session.
			func(ctx context.Context) error { return ds.endSessions(ctx, func(mesh.ID) {}, server().Recheck) },
		},
	}
}

func pop3Rows(m mesh.MailboxID) (space, prefix string) {
	return part.SettingsRows(m), part.SettingsRows(m) + "pop3/"
}

// pop3Login implements pop3d.Deps.Login.
func (ds *Service) pop3Login(ctx context.Context, name, password string, from netip.Addr) (pop3d.Account, error) {
	l, err := ds.d.Logins.LogIn(ctx, signin.Request{Name: name, Password: password, Protocol: signin.POP3, From: from})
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
	isHere, err := ds.d.PrepareMailbox(ctx, l.User.Mailbox)
	if err == nil && !isHere {
		err = ds.d.HomeError(l.User.Home, nil)
	}
	return ds.pop3Account(l.User, l.IsStillAllowed, from, 0), err
}

// serveForwarded checks a sign-in that another office forwards, and serves its session.
func (ds *Service) serveForwarded(ctx context.Context, server func() *pop3d.Server, stream *link.Conn) error {
	defer stream.Close()
	who, err := ds.d.Logins.Receive(ctx, stream, login.ServicePOP3)
	if err != nil {
		return err
	}
	if _, err := ds.d.PrepareMailbox(ctx, who.User.Mailbox); err != nil {
		return err
	}
	server().Resume(ctx, stream, who.From, ds.pop3Account(who.User, who.IsStillAllowed, who.From, stream.Peer()))
	return nil
}

func (ds *Service) pop3Account(u *domain.User, isStillAllowed func() bool, from netip.Addr, via mesh.NodeID) pop3d.Account {
	return pop3d.Account{User: u.ID.String(), Mailbox: u.Mailbox, Track: ds.d.Track(signin.POP3, u.ID, from, via), IsValid: func() bool {
		home, _, _ := ds.state.Home(u.Mailbox)
		return home == ds.h.Offices.Self() && POP3.Get(ds.state) && isStillAllowed()
	}}
}
