package sharing

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"sync/atomic"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/task"
	"posthouse/mailstore/access"
	"posthouse/mailstore/imapd"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport"
)

// Deps holds the dependencies that the node provides to Mailboxes.
type Deps struct {
	// OpenMail opens a mailbox at any office for a user who has access to it.
	OpenMail func(ctx context.Context, userID mesh.ID, mailbox mesh.MailboxID) (access.Mail, error)
	// Transfers moves messages between mailboxes.
	Transfers *access.Transfers
}

// Mailboxes opens shared mailboxes alongside a user's own. It is safe for concurrent use.
type Mailboxes struct {
	Deps
	h           part.Host
	state       *domain.Machine
	folderCache FolderCache
	pageCache   access.Cache
	imap        atomic.Pointer[imapd.Server] // set while the listeners are running
	changed     task.Signal                  // permissions may have changed
}

// New returns the service that gives users access to shared mailboxes and shared folders. Call
// SetIMAPServer and Run to serve IMAP sessions.
func New(h part.Host, d Deps) *Mailboxes { return &Mailboxes{Deps: d, h: h, state: h.Company.State()} }

// SetIMAPServer sets the server that handles sessions in the shared mailboxes hosted at this
// office.
func (s *Mailboxes) SetIMAPServer(server *imapd.Server) { s.imap.Store(server) }

// NotifyChanged signals that permissions may have changed. It does not block.
func (s *Mailboxes) NotifyChanged() { s.changed.Notify() }

// IMAPMailboxes returns the shared mailboxes that a user can open over IMAP. The IMAP server lists
// them next to the user's own folders.
func (s *Mailboxes) IMAPMailboxes(user string) (all []imapd.Shared) {
	userID, err := mesh.ParseID(user)
	if err != nil {
		return nil // a session in a shared mailbox
	}
	for _, b := range AccessibleMailboxes(s.state, userID) {
		open := func(ctx context.Context) (access.Mail, error) { return s.OpenMail(ctx, userID, b.Mailbox) }
		all = append(all, imapd.Shared{Name: b.Name, Mail: open, Mailbox: b.Mailbox, Mover: s.mover(userID),
			IsPartial: b.Permission == NoAccess, ReadOnly: b.Permission == ReadOnly, Folders: s.folders(userID, b, open),
			Dial: func(ctx context.Context) (io.ReadWriteCloser, error) { return s.dial(ctx, userID, b) },
		})
	}
	return all
}

// dial opens a user's IMAP session in a mailbox at any office.
func (s *Mailboxes) dial(ctx context.Context, userID mesh.ID, box AccessibleMailbox) (io.ReadWriteCloser, error) {
	u, ok := s.state.User(userID)
	if !ok {
		return nil, access.ErrForbidden
	}
	if box.Home != s.h.Offices.Self() {
		path := MailboxPath
		if box.Permission == NoAccess {
			path = FoldersPath
		}
		c, err := Dial(ctx, s.h.Offices.Transport(box.Home, u.Address), path, box.Mailbox)
		if err != nil {
			err = &transport.Fault{Code: 454, Enhanced: "4.7.0", Cause: err,
				Text: fmt.Sprintf("%s is hosted at %s, which is not responding", box.Address, s.state.OfficeName(box.Home))}
		}
		return c, err
	}
	open := s.session
	if box.Permission == NoAccess {
		open = s.grantedSession
	}
	session, err := open(u, box.Mailbox)
	if err != nil {
		return nil, err
	}
	here, there := net.Pipe()
	go session(there) // it blocks until the greeting is read
	return here, nil
}

// Handlers returns the HTTP handlers, keyed by path, through which other offices open IMAP
// sessions. Each session acts on behalf of the user in the request context.
func (s *Mailboxes) Handlers() map[string]http.Handler {
	all := map[string]http.Handler{}
	for path, open := range map[string]func(*domain.User, mesh.MailboxID) (func(net.Conn), error){MailboxPath: s.session,
		FoldersPath: s.grantedSession} {
		all[path] = Handler(path, func(ctx context.Context, mailbox mesh.MailboxID) (func(net.Conn), error) {
			u, ok := s.state.Login(apitypes.ActorFromContext(ctx).Name)
			if !ok {
				return nil, access.ErrForbidden
			}
			return open(u, mailbox)
		})
	}
	return all
}

// session returns a function that serves a user's session in a local mailbox for as long as the
// user's permission is unchanged.
func (s *Mailboxes) session(u *domain.User, mailbox mesh.MailboxID) (func(net.Conn), error) {
	permission := func() Permission {
		userID, ok := s.state.User(u.ID)
		box, there := s.state.UserByMailbox(mailbox)
		if !ok || !there || box.Deleted != 0 || box.Home != s.h.Offices.Self() {
			return NoAccess
		}
		return PermissionOf(s.state, userID, box)
	}
	initial := permission()
	if initial == NoAccess {
		return nil, access.ErrForbidden
	}
	return s.serve(u, imapd.Account{Mailbox: mailbox, ReadOnly: initial == ReadOnly, Still: func() bool { return permission() == initial }})
}

// grantedSession is like session, for a user who can access only some folders.
func (s *Mailboxes) grantedSession(u *domain.User, mailbox mesh.MailboxID) (func(net.Conn), error) {
	grants := s.GrantsFunc(u.ID, mailbox)
	initial := grants()
	if len(initial) == 0 {
		return nil, access.ErrForbidden
	}
	return s.serve(u, imapd.Account{Mailbox: mailbox, Grants: grants, Still: func() bool { return slices.Equal(grants(), initial) }})
}

func (s *Mailboxes) serve(u *domain.User, a imapd.Account) (func(net.Conn), error) {
	imap := s.imap.Load()
	if imap == nil {
		return nil, errors.New("this office is starting")
	}
	a.User, a.Answers = fmt.Sprintf("%s in %s", u.ID, a.Mailbox), AnsweredBy.Flag(u.Address)
	return func(c net.Conn) {
		imap.Resume(imapd.Client{Conn: c, Tag: imapd.SharedTag, From: netip.IPv6Loopback()}, a)
	}, nil
}

// OpenCombined opens a combined view of a user's own mailbox and the mailboxes shared with that
// user. The webmail uses this view.
func (s *Mailboxes) OpenCombined(ctx context.Context, userID mesh.ID, mailbox mesh.MailboxID) (access.Mail, error) {
	own, err := s.OpenMail(ctx, userID, mailbox)
	if err != nil {
		return nil, err
	}
	var others []access.MountedMailbox
	for _, b := range AccessibleMailboxes(s.state, userID) {
		mount := s.Attachable(userID, b)
		if u, ok := s.state.User(userID); ok && b.Home != s.h.Offices.Self() {
			mount = s.pageCache.Mount(userID, fmt.Sprint(b.Home, b.Permission, GrantsOf(s.state, u, b.User)), mount)
		}
		others = append(others, mount)
	}
	return access.Join(own, others), nil
}

// Attachable converts b to an access.MountedMailbox, which access.Join can attach to the user's own
// mailbox.
func (s *Mailboxes) Attachable(userID mesh.ID, b AccessibleMailbox) access.MountedMailbox {
	open := func(ctx context.Context) (access.Mail, error) { return s.OpenMail(ctx, userID, b.Mailbox) }
	return access.MountedMailbox{Name: access.SharedPrefix + b.Name, Number: b.Number(), Open: open,
		Folders: s.folders(userID, b, open), IsPartial: b.Permission == NoAccess, Mailbox: b.Mailbox, Mover: s.mover(userID)}
}

func (s *Mailboxes) mover(userID mesh.ID) access.Mover {
	u, ok := s.state.User(userID)
	if !ok {
		return access.Mover{}
	}
	return s.Transfers.Mover(u.ID, u.Mailbox)
}

// folders returns a function that lists a shared mailbox's folders, from the cache if it is
// unreachable.
func (s *Mailboxes) folders(userID mesh.ID, b AccessibleMailbox, open func(context.Context) (access.Mail,
	error)) func(context.Context) []access.Folder {
	key := FolderCacheKey{Mailbox: b.Mailbox}
	if b.Permission == NoAccess {
		key.Viewer = userID
	}
	return func(ctx context.Context) []access.Folder {
		all, err := s.folderCache.Folders(ctx, key, open)
		if err != nil {
			s.h.Log.Info("using cached folder list of shared mailbox", "mailbox", b.Address, "err", err)
		}
		return all
	}
}

// RunCache keeps the cache behind OpenCombined up to date until ctx is done.
func (s *Mailboxes) RunCache(ctx context.Context) error { return s.pageCache.Run(ctx) }

// Run closes the sessions of users whose access has changed, until ctx is done.
func (s *Mailboxes) Run(ctx context.Context) error {
	for {
		select {
		case <-s.changed.C():
		case <-ctx.Done():
			return nil
		}
		if imap := s.imap.Load(); imap != nil {
			imap.Recheck("Your sign-in settings or permissions have changed, reconnect to continue")
		}
	}
}
