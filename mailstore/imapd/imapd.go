// Package imapd implements an IMAP server (RFC 3501, RFC 9051) on top of mailstore/access. It has
// one reader, one command table and one response writer; DESIGN.md lists the extensions.
//
// It does not read configuration, open sockets or check passwords: appliance supplies the
// listeners, a login function and the mailboxes. Its API exposes no IMAP types.
package imapd

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net/netip"
	"time"

	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/mesh"
)

// ErrCredentials is what Deps.Login returns, wrapped or not, for a wrong name
// or password. Such failures are counted and slowed down; others are not.
var ErrCredentials = errors.New("wrong user name or password")

// RestrictedError is returned by Deps.Login if the account may not sign in until the user or an
// administrator acts. It is not counted as a wrong password.
type RestrictedError struct {
	Text             string // one line of ASCII for the client
	NeedsNewPassword bool   // the user can lift the restriction by changing the password
	IsAlert          bool   // the client must show Text, because the user can act on it without an administrator
}

// Error returns Text.
func (e *RestrictedError) Error() string { return e.Text }

// Account is a user who has logged in.
type Account struct {
	User    string // key of the user for limits and logs, whatever alias was typed
	Mailbox mesh.MailboxID
	// LoginName is the user name that the client sent. GETACL lists the owner under this name, because
	// Thunderbird shows a folder as shared if any other name has rights. If it is "", ACL is not offered.
	LoginName string
	// Still reports whether the session may continue. It is called once EndUser can find the
	// connection, and by Recheck. A nil function means yes.
	Still func() bool
	// Track, if set, is called once the session is authenticated, with a function that ends it at once. The
	// function that it returns is called when the session has ended.
	// folder returns the name under which the open folder was selected, or "", and is safe for concurrent use.
	Track func(folder func() string, disconnect func()) (remove func())
	// Elsewhere, if set, takes over the connection, because the mailbox is at another node. It is called once, closes
	// the connection and returns when the client is gone. The other fields are then ignored.
	Elsewhere func(Client)
	// ReadOnly forbids all changes to the mailbox.
	ReadOnly bool
	// Grants, if not nil, limits the client to selecting and working in the returned folders. It is only for
	// Shared.Dial.
	Grants func() []access.Grant
	// Answers, if not "", is set together with \Answered, to record who replied in a shared mailbox.
	Answers mailstore.Flag
}

// Failures counts wrong passwords over all protocols of a node. Deps.Login resets the count, because only it can
// tell the main password from an app password.
type Failures interface {
	// Failed records a wrong password and returns how long after now the response is due.
	Failed(from netip.Addr, user string, now time.Time) time.Duration
}

// Deps are the dependencies of a Server. All but MaxMessage and Log are required.
type Deps struct {
	// Login checks a password. It may block, within ctx. from is the client's
	// full address. The client is told the text of an error that is a
	// *transport.Fault.
	Login    func(ctx context.Context, user, password string, from netip.Addr) (Account, error)
	Failures Failures
	// Mailbox opens a mailbox homed here; see access.Store.Mailbox.
	Mailbox func(mesh.MailboxID) (*access.Mailbox, error)
	// Shared, if not nil, lists the shared mailboxes of a user (Account.User).
	Shared func(user string) []Shared
	// EpochOffset, if not nil, returns the number of epochs by which clients see a mailbox's UIDVALIDITYs raised, because
	// other mailboxes have had its address. loginName is Account.LoginName, or "" for a shared mailbox.
	EpochOffset func(m mesh.MailboxID, loginName string) uint32
	// Subscriptions stores which of those folders users have hidden; nil: they cannot hide any.
	Subscriptions Subscriptions
	// Sharing backs the ACL extension; nil: it is not offered.
	Sharing Sharing
	// MaxMessage returns the current size limit of APPEND, in bytes; nil: Config.MaxMessage.
	MaxMessage func() int64
	// TLS has the server's certificate. Login requires TLS.
	TLS *tls.Config
	// OnHandshake, if it is not nil, receives the result of each TLS handshake.
	OnHandshake func(from netip.Addr, err error)
	// Log may be nil.
	Log *slog.Logger
}

// Config holds limits. The zero value of a field means its default.
type Config struct {
	MaxMessage int64 // bytes of an APPEND; default 72 MiB, at most 4 GiB − 1
	PerAddress int   // connections not yet logged in from one address (IPv6: one /64), loopback exempt; default 20
	PerUser    int   // connections of one user; default 50
	LoginTries int   // failed logins before a connection ends; default 5
}
