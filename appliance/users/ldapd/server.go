// Package ldapd serves the company address list as a read-only LDAP directory over TLS (RFC 4511), for classic Outlook,
// other mail clients and scanners. It implements simple binds, searches with paging, sorting and the virtual list view,
// comparisons and "Who am I?". It has no SASL, StartTLS, schema entry or referrals.
//
// The node checks passwords and decides when the port is open. Package ldapsync is the other direction: it reads users
// from the company's own directory.
package ldapd

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"posthouse/appliance/users/passwords"
	"posthouse/mailstore/davd"
	"posthouse/mesh"
	"posthouse/mesh/panics"
)

// Limits of one office.
const (
	maxConnections = 2000
	// maxAnonymous is the number of connections from one network that have not signed in.
	maxAnonymous = 32
	// maxPerUser is enforced by closing the user's least recently used connection, because Thunderbird opens one for
	// each search and leaves it open.
	maxPerUser = 20
	// maxSearches is the number of filters that are evaluated at a time, which leaves processors for mail.
	maxSearches = 2
	acceptPause = 100 * time.Millisecond
)

// ErrBadCredentials is what Deps.LogIn returns for a wrong name or password.
var ErrBadCredentials = errors.New("incorrect user name or password")

// Account is a user who has signed in.
type Account struct {
	// User is the user's ID.
	User mesh.ID
	// Address is the user's email address.
	Address string
	// IsStillAllowed reports whether the session may continue.
	IsStillAllowed func() bool
	// Track adds the session to the list of open connections that administrators see, until remove
	// is called. The disconnect function ends the session.
	Track func(disconnect func()) (remove func())
}

// Deps holds the dependencies of a Server. All fields are required.
type Deps struct {
	// LogIn checks a user's password, and delays the response if it is incorrect. The error is
	// ErrBadCredentials, a passwords.Restriction, or any other error if the password cannot be
	// checked now.
	LogIn func(ctx context.Context, name, password string, from netip.Addr) (Account, error)
	// AddressList returns the entries of the company address list.
	AddressList func() []davd.Principal
	// Revision returns the Raft index and term of the company's configuration. They change whenever
	// the address list may have changed.
	Revision func() (index, term uint64)
	// TLS configures the handshake with which every connection begins (LDAPS).
	TLS *tls.Config
	// OnHandshake, if it is not nil, receives the result of each TLS handshake.
	OnHandshake func(from netip.Addr, err error)
	Log         *slog.Logger
}

// Server serves the company address list as a read-only LDAP directory. It is safe for concurrent use.
type Server struct {
	d        Deps
	rootDSE  *entry
	searches chan struct{} // a semaphore

	cacheMu  sync.Mutex
	cached   *directory
	revision [2]uint64

	mu       sync.Mutex
	sessions map[*session]*usage
}

// usage is what the limits need to know about a session.
type usage struct {
	account *Account // nil before a bind
	// lastUsed is the time of the last request that was made while signed in, or else of the connection.
	lastUsed time.Time
}

// New returns a Server for the company address list. Call Serve to accept connections.
func New(d Deps) *Server {
	return &Server{d: d, rootDSE: newRootDSE(), searches: make(chan struct{}, maxSearches), sessions: map[*session]*usage{}}
}

// Serve accepts connections until ctx is done or l is closed. It then ends its sessions and waits for them.
func (s *Server) Serve(ctx context.Context, l net.Listener) error {
	var sessions sync.WaitGroup
	defer sessions.Wait()
	serving, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(serving, func() { l.Close() })
	for {
		conn, err := l.Accept()
		switch {
		case err == nil:
			c := newSession(serving, s, conn)
			if s.add(c) {
				sessions.Go(func() {
					defer s.remove(c)
					panics.Catch(s.d.Log, "LDAP session", func() error { c.run(serving); return nil })
				})
			} else {
				s.d.Log.Warn("too many connections", "addr", c.from)
				c.end(nil)
				conn.Close()
			}
		case ctx.Err() != nil:
			return nil
		case errors.Is(err, net.ErrClosed):
			return fmt.Errorf("accept: %w", err)
		default: // out of file descriptors, or the client is already gone
			s.d.Log.Warn("accept", "err", err)
			select {
			case <-time.After(acceptPause):
			case <-ctx.Done():
			}
		}
	}
}

// Recheck ends the sessions of users who are no longer allowed to be signed in; see Account.IsStillAllowed.
func (s *Server) Recheck() {
	s.mu.Lock()
	accounts := map[*session]*Account{}
	for c, u := range s.sessions {
		if u.account != nil {
			accounts[c] = u.account
		}
	}
	s.mu.Unlock()
	for c, account := range accounts {
		if !account.IsStillAllowed() {
			c.end(accountChanged)
		}
	}
}

// add reports whether the limits allow another session.
func (s *Server) add(c *session) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	anonymous, fromNetwork := 0, 0
	for other, u := range s.sessions {
		if u.account == nil {
			anonymous++
			if other.network == c.network {
				fromNetwork++
			}
		}
	}
	if fromNetwork >= maxAnonymous {
		return false
	}
	if len(s.sessions) >= maxConnections { // the larger group makes room, so that strangers cannot shut users out
		isMostlyAnonymous := anonymous > maxConnections/2
		s.evict(func(a *Account) bool { return (a == nil) == isMostlyAnonymous }, 0)
	}
	s.sessions[c] = &usage{lastUsed: time.Now()}
	return true
}

func (s *Server) remove(c *session) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.sessions, c)
}

// markUsed records that a session has sent a request, and its account, which may be nil.
func (s *Server) markUsed(c *session, account *Account) {
	s.mu.Lock()
	defer s.mu.Unlock()
	u := s.sessions[c]
	if u == nil { // evicted
		return
	}
	if account != nil && u.account != account {
		s.evict(func(other *Account) bool { return other != nil && other.User == account.User }, maxPerUser-1)
	}
	if u.account = account; account != nil {
		u.lastUsed = time.Now()
	}
}

// evict ends the least recently used of the selected sessions if there are more than keep. isSelected gets nil for an
// anonymous session. The caller holds mu.
func (s *Server) evict(isSelected func(*Account) bool, keep int) {
	selected := slices.DeleteFunc(slices.Collect(maps.Keys(s.sessions)), func(c *session) bool { return !isSelected(s.sessions[c].account) })
	if len(selected) <= keep {
		return
	}
	oldest := slices.MinFunc(selected, func(a, b *session) int { return s.sessions[a].lastUsed.Compare(s.sessions[b].lastUsed) })
	oldest.end(replaced)
	delete(s.sessions, oldest)
}

// directory returns the current address list. It is rebuilt at the first search after a change.
func (s *Server) directory() *directory {
	s.cacheMu.Lock()
	defer s.cacheMu.Unlock()
	if index, term := s.d.Revision(); s.cached == nil || s.revision != [2]uint64{index, term} {
		s.cached, s.revision = newDirectory(s.d.AddressList()), [2]uint64{index, term}
	}
	return s.cached
}

// search returns the entries to send and the result that follows them.
func (s *Server) search(ctx context.Context, r *searchRequest, isSignedIn bool) ([]*entry, result) {
	if r.base == "" && r.scope == scopeBase {
		return r.find(ctx, []*entry{s.rootDSE})
	}
	if !isSignedIn {
		return nil, result{code: insufficientAccessRights, message: "Sign in with your email address and password to search the address book."}
	}
	select {
	case s.searches <- struct{}{}:
		defer func() { <-s.searches }()
	case <-ctx.Done():
		return nil, timedOut()
	}
	d := s.directory()
	inScope, failure := d.inScope(r.base, r.scope)
	if failure.code != success {
		return nil, failure
	}
	// Thunderbird's basic setup form leaves the scope at "base", which would never find anyone.
	if r.scope == scopeBase && !r.isCompare && len(inScope) == 1 && inScope[0] == d.subtree[0] && !r.filter(d.subtree[0]) {
		inScope = d.subtree
	}
	return r.find(ctx, inScope)
}

// remoteNetwork returns a client's address, and the network under which its connections are counted.
func remoteNetwork(conn net.Conn) (from, network netip.Addr) {
	remote, _ := netip.ParseAddrPort(conn.RemoteAddr().String()) // without an IP address, all clients count as one
	from = remote.Addr().Unmap()
	return from, passwords.ClientNetwork(from)
}
