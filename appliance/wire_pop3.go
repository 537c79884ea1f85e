package appliance

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"sync"

	"posthouse/appliance/core/part"
	"posthouse/appliance/monitor/connections"
	"posthouse/appliance/security/signin"
	"posthouse/appliance/users/authproxy"
	"posthouse/appliance/users/passwords"
	"posthouse/mailstore/pop3d"
	"posthouse/mesh"
	"posthouse/transport/link"
)

// valuePOP3 is the company's setting for POP3. It is "on" or absent.
const valuePOP3 = "pop3"

func (st settings) isPOP3On() bool { return st.n.state.Settings().Values[valuePOP3] == "on" }

// addPOP3Setting adds a change of the POP3 setting, unless isOn is nil, to the values of a command.
func (st settings) addPOP3Setting(isOn *bool, values map[string]string) error {
	switch {
	case isOn == nil || *isOn && st.isPOP3On():
		return nil
	case *isOn:
		values[valuePOP3] = "on"
		return signin.CheckListenerLevel(st.n.state)
	}
	values[valuePOP3] = "" // removes the key
	return nil
}

// pop3Service connects package pop3d to the node.
type pop3Service struct {
	n *Node
	// server must not be called before the store is open.
	server func() *pop3d.Server
}

// pop3Part serves POP3 at this office's port, and to the local users who connect to other offices.
func pop3Part(n *Node) Part {
	p := &pop3Service{n: n}
	p.server = sync.OnceValue(func() *pop3d.Server {
		return pop3d.New(pop3d.Deps{Login: p.logIn, Failures: &n.logins.failures, Mailbox: n.mail.Mailbox, Rows: n.rows, Location: pop3Rows,
			TLS: n.certs.TLSConfig(), Log: n.logger("pop3d")})
	})
	return Part{
		Name:     "pop3",
		Services: []Service{{Name: servicePOP3, Serve: p.serveForwarded}},
		MailboxRows: func(m mesh.MailboxID) []string {
			_, prefix := pop3Rows(m)
			return []string{prefix}
		},
		Run: []func(context.Context) error{
			func(ctx context.Context) error {
				return n.optionalListener("POP3", "listen.pop3s", n.cfg.Listen.POP3S, settings{n}.isPOP3On, p.server().Serve).Run(ctx)
			},
			// Account.IsValid covers every reason to end a session.
			func(ctx context.Context) error {
				return n.listeners.endSessions(ctx, func(mesh.ID) {}, p.server().Recheck)
			},
		},
	}
}

func pop3Rows(m mesh.MailboxID) (space, prefix string) {
	return part.SettingsRows(m), part.SettingsRows(m) + "pop3/"
}

// logIn implements pop3d.Deps.Login.
func (p *pop3Service) logIn(ctx context.Context, name, password string, from netip.Addr) (pop3d.Account, error) {
	n := p.n
	l, err := n.logins.logIn(ctx, signin.Request{Name: name, Password: password, Protocol: signin.POP3, From: from})
	switch restriction, isRestricted := errors.AsType[passwords.Restriction](err); {
	case isRestricted:
		return pop3d.Account{}, &pop3d.RefusedError{Text: restriction.Message()}
	case errors.Is(err, errLogin):
		return pop3d.Account{}, pop3d.ErrCredentials
	case err != nil:
		return pop3d.Account{}, err
	case l.home != nil:
		return pop3d.Account{Forward: func(ctx context.Context, client net.Conn, buffered []byte) {
			defer context.AfterFunc(ctx, func() { l.home.Close() })()
			authproxy.Proxy(client, buffered, authproxy.Client{}, l.home, ctx.Done())
		}}, nil
	}
	isHere, err := n.mailboxes.Prepare(ctx, l.user.Mailbox)
	if err == nil && !isHere {
		err = n.lookup.ErrHome(l.user.Home, nil)
	}
	return p.account(l.user.Mailbox, n.logins.still(l.user, l.attempt), connections.Connection{User: l.user.ID, Client: from}), err
}

// serveForwarded checks a sign-in that another office forwards, and serves its session.
func (p *pop3Service) serveForwarded(ctx context.Context, stream *link.Conn) error {
	defer stream.Close()
	who, err := p.n.logins.receive(ctx, stream, servicePOP3)
	if err != nil {
		return err
	}
	if _, err := p.n.mailboxes.Prepare(ctx, who.mailbox); err != nil {
		return err
	}
	c := connections.Connection{User: who.user, Client: who.from, Via: stream.Peer()}
	p.server().Resume(ctx, stream, who.from, p.account(who.mailbox, who.still, c))
	return nil
}

func (p *pop3Service) account(mailbox mesh.MailboxID, isSignedIn func() bool, c connections.Connection) pop3d.Account {
	n := p.n
	c.Protocol = string(signin.POP3)
	return pop3d.Account{User: c.User.String(), Mailbox: mailbox, Track: n.connections.Tracker(c), IsValid: func() bool {
		home, _, _ := n.state.Home(mailbox)
		return home == n.id && settings{n}.isPOP3On() && isSignedIn()
	}}
}
