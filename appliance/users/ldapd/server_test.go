package ldapd

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	ber "github.com/go-asn1-ber/asn1-ber"
	"github.com/go-ldap/ldap/v3"

	"posthouse/appliance/users/passwords"
	"posthouse/mailstore/davd"
	"posthouse/mesh"
)

const (
	jana     = "jana@company.test"
	password = "secret"
)

func company() []davd.Principal {
	return []davd.Principal{
		{Address: jana, Name: "Jana Dvořáková", Type: "INDIVIDUAL", Emails: []string{"buyer@company.test"}, Company: "company.test",
			Office: "Plzeň", Place: "B 12", Title: "Buyer", Phone: "+420 555 000 111", Mobile: "+420 777-000-222"},
		{Address: "jurgen@company.test", Name: "Jürgen Groß", Type: "INDIVIDUAL", Office: "Berlin", Title: "Accountant"},
		{Address: "r+d@company.test", Name: "Lab", Type: "INDIVIDUAL", Office: "Plzeň"},
		{Address: "sales@company.test", Name: "Sales team", Type: "GROUP"},
		{Address: "attic@company.test", Name: "Attic", Type: "ROOM", Office: "Plzeň", Location: "Seats 8"},
	}
}

func manyUsers(n int) (list []davd.Principal) {
	for i := range n {
		list = append(list, davd.Principal{Address: fmt.Sprintf("u%05d@company.test", i), Name: fmt.Sprintf("Žofie Novák%05d", i),
			Type: "INDIVIDUAL", Company: "company.test", Office: "Plzeň", Title: "Buyer", Phone: "+420 555 000 111"})
	}
	return list
}

// fixture is a server on a listener in memory.
type fixture struct {
	*Server
	t        *testing.T
	stop     context.CancelFunc
	accepted chan net.Conn
	closed   <-chan struct{}

	list       atomic.Pointer[[]davd.Principal]
	revision   atomic.Uint64
	isRevoked  atomic.Bool
	tracked    atomic.Int32
	disconnect atomic.Value // of the latest session
}

func (f *fixture) Addr() net.Addr { return nil }
func (f *fixture) Close() error   { return nil }

func (f *fixture) Accept() (net.Conn, error) {
	select {
	case conn := <-f.accepted:
		return conn, nil
	case <-f.closed:
		return nil, net.ErrClosed
	}
}

func (f *fixture) setList(list []davd.Principal) {
	f.list.Store(&list)
	f.revision.Add(1)
}

func (f *fixture) logIn(_ context.Context, name, given string, _ netip.Addr) (Account, error) {
	switch {
	case given == "panic":
		panic("a bug")
	case given == "main":
		return Account{}, passwords.AppPasswordRequired
	case given == "outside":
		return Account{}, passwords.AccessDenied
	case given == "cut off":
		return Account{}, errors.New("plzen is unreachable")
	case given != password || name != jana && name != "jana" && name != "r+d@company.test":
		return Account{}, ErrBadCredentials
	}
	return Account{User: mesh.ID{name[0]}, Address: jana, IsStillAllowed: func() bool { return !f.isRevoked.Load() },
		Track: func(disconnect func()) func() {
			f.tracked.Add(1)
			f.disconnect.Store(disconnect)
			return func() { f.tracked.Add(-1) }
		}}, nil
}

func withServer(t *testing.T, test func(t *testing.T, f *fixture)) {
	synctest.Test(t, func(t *testing.T) {
		public, key, _ := ed25519.GenerateKey(rand.Reader)
		certificate, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{}, &x509.Certificate{}, public, key)
		if err != nil {
			t.Fatal(err)
		}
		ctx, stop := context.WithCancel(t.Context())
		f := &fixture{t: t, stop: stop, accepted: make(chan net.Conn), closed: ctx.Done()}
		f.setList(company())
		f.Server = New(Deps{LogIn: f.logIn, Log: slog.New(slog.DiscardHandler),
			AddressList: func() []davd.Principal { return *f.list.Load() }, Revision: func() (uint64, uint64) { return f.revision.Load(), 1 },
			TLS: &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{certificate}, PrivateKey: key}}, SessionTicketsDisabled: true}})
		served := make(chan error)
		go func() { served <- f.Serve(ctx, f) }()
		defer func() {
			stop()
			if err := <-served; err != nil || f.tracked.Load() != 0 || len(f.sessions) != 0 {
				t.Errorf("Serve returned %v, and left %d tracked sessions of %d", err, f.tracked.Load(), len(f.sessions))
			}
		}()
		test(t, f)
	})
}

func (f *fixture) dial() *tls.Conn {
	client, server := net.Pipe()
	f.accepted <- server
	return tls.Client(client, &tls.Config{InsecureSkipVerify: true})
}

// connect returns an anonymous client of the library go-ldap.
func (f *fixture) connect() *ldap.Conn {
	c := ldap.NewConn(f.dial(), true)
	c.Start()
	f.t.Cleanup(func() { c.Close() })
	return c
}

func (f *fixture) signIn() *ldap.Conn {
	f.t.Helper()
	c := f.connect()
	if err := c.Bind(jana, password); err != nil {
		f.t.Fatal(err)
	}
	return c
}

func codeOf(err error) int {
	if e, ok := errors.AsType[*ldap.Error](err); ok {
		return int(e.ResultCode)
	} else if err != nil {
		return -1
	}
	return success
}

func message(id int, op *ber.Packet, controls ...*ber.Packet) []byte {
	m := newElement(tagSequence, newNumber(tagInteger, id), op)
	if len(controls) > 0 {
		m.AppendChild(newElement(tagControls, controls...))
	}
	return m.Bytes()
}

func bindOp(version int, name, password string) *ber.Packet {
	return newElement(opBind, newNumber(tagInteger, version), newText(tagString, name), newText(contextSpecific, password))
}

func searchOp(timeLimit int, filter *ber.Packet) *ber.Packet {
	return newElement(opSearch, newText(tagString, BaseDN), newNumber(tagEnumerated, scopeOneLevel), newNumber(tagEnumerated, 0),
		newNumber(tagInteger, 0), newNumber(tagInteger, timeLimit), newText(tagBoolean, "\x00"), filter, newElement(tagSequence))
}

func everything() *ber.Packet { return newText(filterPresent, "objectClass") }

// rawClient sends and receives single messages.
type rawClient struct {
	*tls.Conn
	t *testing.T
}

type response struct {
	id, code int
	isEntry  bool
	message  string
}

func (f *fixture) rawSignIn(name string) rawClient {
	f.t.Helper()
	c := rawClient{f.dial(), f.t}
	c.Write(message(1, bindOp(3, name, password)))
	if r := c.receive(); r.code != success {
		f.t.Fatalf("bind: %+v", r)
	}
	return c
}

func (c rawClient) receive() response {
	c.t.Helper()
	p, err := ber.ReadPacket(c)
	if err != nil {
		c.t.Fatal(err)
	}
	r, body := response{id: int(p.Children[0].Value.(int64))}, p.Children[1]
	if r.isEntry = tagOf(body) == tagSearchEntry; !r.isEntry {
		r.code, r.message = int(body.Children[0].Value.(int64)), body.Children[2].Data.String()
	}
	return r
}

// expectEnd checks that the server sends a notice of disconnection and closes the connection.
func (c rawClient) expectEnd(want disconnection) {
	c.t.Helper()
	if got := c.receive(); got != (response{code: want.code, message: want.message}) {
		c.t.Errorf("got %+v, want the notice %q", got, want)
	}
	if _, err := c.Read(make([]byte, 1)); err != io.EOF {
		c.t.Errorf("after the notice: %v", err)
	}
}

func TestBind(t *testing.T) {
	withServer(t, func(t *testing.T, f *fixture) {
		for _, c := range []struct {
			name, password string
			code           int
			message        string
		}{
			{jana, password, success, ""},
			{"jana", password, success, ""},
			{dnOf(jana), password, success, ""},
			{dnOf("r+d@company.test"), password, success, ""},
			{`MAIL=r\2Bd@company.test, O=AddressBook`, password, success, ""},
			{"uid=jana,dc=company,dc=test", password, success, ""},
			{"", "", success, ""},
			{jana, "", unwillingToPerform, "password is required"},
			{"", password, invalidCredentials, ""},
			{jana, "wrong", invalidCredentials, ""},
			{jana, "main", invalidCredentials, "needs an app password"},
			{jana, "outside", insufficientAccessRights, "access rules"},
			{jana, "cut off", unavailable, "Try again later"},
		} {
			client := f.signIn() // any later bind must end this identity
			_, err := client.SimpleBind(&ldap.SimpleBindRequest{Username: c.name, Password: c.password, AllowEmptyPassword: true})
			if codeOf(err) != c.code || !strings.Contains(fmt.Sprint(err), c.message) {
				t.Errorf("%q with %q: %v, want code %d", c.name, c.password, err, c.code)
			}
			wantCode, wantIdentity := insufficientAccessRights, ""
			if c.code == success && c.name != "" {
				wantCode, wantIdentity = success, "dn:mail=jana@company.test,o=addressbook"
			}
			if got, err := find(client, BaseDN, scopeSubtree, "(cn=*)"); codeOf(err) != wantCode || (got == "") != (err != nil) {
				t.Errorf("%q with %q, then a search: %q, %v", c.name, c.password, got, err)
			}
			if _, err := client.Compare(dnOf(jana), "title", "Buyer"); codeOf(err) != wantCode {
				t.Errorf("%q with %q, then a comparison: %v", c.name, c.password, err)
			}
			if who, err := client.WhoAmI(nil); err != nil || who.AuthzID != wantIdentity {
				t.Errorf("%q with %q, then Who am I: %+v, %v", c.name, c.password, who, err)
			}
			client.Unbind()
		}
		if err := f.connect().ExternalBind(); codeOf(err) != authMethodNotSupported {
			t.Errorf("SASL: %v", err)
		}
		c := rawClient{f.dial(), t}
		for version, want := range map[int]int{1: protocolError, 2: success, 4: protocolError} {
			if c.Write(message(1, bindOp(version, jana, password))); c.receive().code != want {
				t.Errorf("version %d does not get the code %d", version, want)
			}
		}
	})
}

func TestWritesAndUnknownRequestsAreRefused(t *testing.T) {
	withServer(t, func(t *testing.T, f *fixture) {
		c, dn := f.signIn(), dnOf(jana)
		_, passwordErr := c.PasswordModify(ldap.NewPasswordModifyRequest(dn, password, "new"))
		for i, err := range []error{c.Add(ldap.NewAddRequest(dn, nil)), c.Del(ldap.NewDelRequest(dn, nil)), passwordErr,
			c.Modify(ldap.NewModifyRequest(dn, nil)), c.ModifyDN(ldap.NewModifyDNRequest(dn, "cn=x", true, ""))} {
			if codeOf(err) != unwillingToPerform {
				t.Errorf("write %d: %v", i, err)
			}
		}
		if _, err := c.Extended(ldap.NewExtendedRequest("1.2.3", nil)); codeOf(err) != protocolError {
			t.Errorf("an unknown extended operation: %v", err)
		}
		for control, want := range map[ldap.Control]int{ldap.NewControlString("1.2.3", true, ""): unavailableCriticalExtension,
			ldap.NewControlString("1.2.3", false, "x"): success, ldap.NewControlManageDsaIT(true): success} {
			if got, err := find(c, BaseDN, scopeSubtree, "(cn=lab)", control); codeOf(err) != want || (got == "") != (err != nil) {
				t.Errorf("%v: %q, %v", control, got, err)
			}
		}
	})
}

func TestSessionsEnd(t *testing.T) {
	for name, c := range map[string]struct {
		cause func(*fixture, rawClient)
		after time.Duration
		want  disconnection
	}{
		"revoked":                 {func(f *fixture, _ rawClient) { f.isRevoked.Store(true); f.Recheck() }, 0, accountChanged},
		"disconnected":            {func(f *fixture, _ rawClient) { f.disconnect.Load().(func())() }, 0, disconnected},
		"turned off":              {func(f *fixture, _ rawClient) { f.stop() }, 0, stopping},
		"idle":                    {func(f *fixture, _ rawClient) { f.Recheck() }, idleTimeout, idle},
		"half a request":          {func(_ *fixture, c rawClient) { c.Write([]byte{0x30, 0x20, 0x02}) }, idleTimeout, idle},
		"not LDAP":                {func(_ *fixture, c rawClient) { c.Write([]byte("GET /")) }, 0, invalid(errMalformed)},
		"an oversized request":    {func(_ *fixture, c rawClient) { c.Write([]byte{0x30, 0x83, 1, 0, 0}) }, 0, invalid(errTooLarge)},
		"revoked, before Recheck": {func(f *fixture, c rawClient) { f.isRevoked.Store(true); c.search() }, 0, accountChanged},
		"active but anonymous": {func(_ *fixture, c rawClient) {
			for range 3 {
				c.Write(message(2, bindOp(3, "", "")))
				c.receive()
				time.Sleep(bindTimeout / 4)
			}
		}, bindTimeout, idle},
		"guessing": {func(_ *fixture, c rawClient) {
			for range maxFailedBinds {
				c.Write(message(2, bindOp(3, jana, "wrong")))
				c.receive()
			}
		}, 0, tooManyBinds},
	} {
		t.Run(name, func(t *testing.T) {
			withServer(t, func(t *testing.T, f *fixture) {
				client, began := f.rawSignIn(jana), time.Now()
				c.cause(f, client)
				if client.expectEnd(c.want); time.Since(began) != c.after {
					t.Errorf("the session ended after %v, want %v", time.Since(began), c.after)
				}
			})
		})
	}
}

func (c rawClient) search() { c.Write(message(2, searchOp(0, everything()))) }

func TestClientThatDoesNotReadIsDropped(t *testing.T) {
	withServer(t, func(t *testing.T, f *fixture) {
		f.rawSignIn(jana).search()
		time.Sleep(writeTimeout + 2*closeTimeout)
		if f.tracked.Load() != 0 {
			t.Error("the session is still open")
		}
	})
}

func TestAbandonAndTimeLimit(t *testing.T) {
	withServer(t, func(t *testing.T, f *fixture) {
		const users = 500
		f.setList(manyUsers(users))
		c := f.rawSignIn(jana)
		skipEntries := func() (count int, r response) {
			for r = c.receive(); r.isEntry; r = c.receive() {
				count++
			}
			return count, r
		}
		c.search()
		c.receive()
		c.Write(append(message(3, newNumber(opAbandon, 2)), message(4, bindOp(3, jana, password))...))
		synctest.Wait()
		if count, r := skipEntries(); count > users/2 || r.id != 4 {
			t.Errorf("an abandoned search sent %d entries, followed by %+v", count, r)
		}
		c.Write(message(2, searchOp(1, everything())))
		time.Sleep(2 * time.Second)
		if count, r := skipEntries(); count > users/2 || r.code != timeLimitExceeded {
			t.Errorf("a search beyond its time limit sent %d entries, followed by %+v", count, r)
		}
		c.search()
		if count, r := skipEntries(); count != users || r.code != success {
			t.Errorf("the next search sent %d entries, followed by %+v", count, r)
		}
	})
}

func TestConnectionLimits(t *testing.T) {
	withServer(t, func(t *testing.T, f *fixture) {
		colleague := f.rawSignIn("r+d@company.test")
		var own []rawClient
		for range maxPerUser + 1 {
			time.Sleep(time.Second)
			own = append(own, f.rawSignIn(jana))
		}
		own[0].expectEnd(replaced)
		for _, c := range []rawClient{colleague, own[1]} {
			if c.search(); !c.receive().isEntry {
				t.Error("another session has ended")
			}
		}
		for i := range maxAnonymous + 1 {
			if err := f.dial().Handshake(); (err == nil) != (i < maxAnonymous) {
				t.Errorf("anonymous connection %d: %v", i+1, err)
			}
		}
		time.Sleep(bindTimeout + 2*closeTimeout)
		f.rawSignIn(jana)
	})
}

func TestFullServerKeepsRoomForUsers(t *testing.T) {
	for name, c := range map[string]struct{ signedIn, wantSignedIn int }{
		"mostly anonymous": {10, 10},
		"only anonymous":   {0, 0},
		"mostly signed in": {maxConnections - 10, maxConnections - 11},
	} {
		s := New(Deps{})
		connect := func(i int) *session {
			return &session{network: netip.AddrFrom4([4]byte{10, 0, byte(i >> 8), byte(i)}), end: func(error) {}}
		}
		for i := range maxConnections {
			u := &usage{}
			if i < c.signedIn {
				u.account = &Account{}
			}
			s.sessions[connect(i)] = u
		}
		isAdded, signedIn := s.add(connect(maxConnections)), 0
		for _, u := range s.sessions {
			if u.account != nil {
				signedIn++
			}
		}
		if !isAdded || signedIn != c.wantSignedIn || len(s.sessions) != maxConnections {
			t.Errorf("%s: added is %v, and %d of %d sessions are signed in", name, isAdded, signedIn, len(s.sessions))
		}
	}
}

func TestPanicEndsOnlyItsSession(t *testing.T) {
	withServer(t, func(t *testing.T, f *fixture) {
		other := f.signIn()
		if err := f.signIn().Bind(jana, "panic"); err == nil {
			t.Error("the bind succeeded")
		}
		synctest.Wait()
		if n := f.tracked.Load(); n != 1 {
			t.Errorf("%d sessions are open, want 1", n)
		}
		if err := other.Bind(jana, password); err != nil {
			t.Errorf("the other session: %v", err)
		}
	})
}
