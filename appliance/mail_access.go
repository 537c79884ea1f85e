package appliance

import (
	"context"
	"path/filepath"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/users/sharing"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/mailstore/calendars"
	"posthouse/mailstore/listing"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport"
)

// mailAccess opens mailboxes for people who have logged in, wherever those live.
type mailAccess struct{ n *Node }

// mailPart opens the mailboxes of this office to whatever shows mail, here and at the
// offices where their people log in.
func mailPart(n *Node) Part {
	var indexer *access.Indexer
	var listings *listing.Cache
	m, paths := n.mailAccess, n.sharing.Handlers()
	for path, open := range map[string]openMail{access.Path: m.whole, access.GrantedPath: m.granted} {
		paths[path] = access.Handler(path, m.asked(open), n.logger("mail"))
	}
	return Part{
		Name: "mail",
		RegisterData: func() {
			// Like the word index, it is in the view's directory, which no backup includes.
			listings = listing.New(listing.Config{
				FS: n.env.Disk, Dir: filepath.Join(n.viewDir(), "listing"), Mail: n.store,
				FreeBytes: n.journal.View().Free, Log: n.logger("mail"),
			})
			binder := sharing.MarkBinder{State: n.state}
			n.mail = access.New(access.Deps{
				OpenMailbox: n.store.Mailbox, NewDraft: n.journal.NewDraft, WaitForSpace: n.journal.Admit, Index: n.words,
				Listings: listings,
				Marks: &access.MarkDeps{
					Rows: n.rows, Mail: n.store, Location: markRows, Bind: binder.Bind, Follow: binder.Follow, Now: n.now, Log: n.logger("mail"),
				},
				OnJunkMove: func(box mesh.MailboxID, spam bool, text transport.Body) {
					n.filter.QueueTraining(spam, text)
					n.userData.OnSpamReport(box, spam, text)
				},
			})
			if n.words != nil {
				indexer = access.NewIndexer(n.words, n.store, n.logger("words"))
			}
		},
		Run: []func(context.Context) error{func(ctx context.Context) error {
			if indexer == nil {
				return nil
			}
			return indexer.Run(ctx)
		}, func(ctx context.Context) error { return n.mail.RunMarkCleanup(ctx) }, n.sharing.Run, n.sharing.Transfers.Run,
			func(ctx context.Context) error { return listings.Run(ctx) }},
		OnChange: func(c domain.Change) {
			if c.Parts&(domain.Users|domain.Groups|domain.Homes) != 0 {
				n.sharing.NotifyChanged()
			}
		},
		OfficeHandlers: paths,
		MailboxRows: func(m mesh.MailboxID) []string {
			_, prefix := subscriptionRows(m)
			return []string{prefix}
		},
	}
}

// subscriptionRows returns where a user's subscriptions to shared folders are stored.
func subscriptionRows(m mesh.MailboxID) (space, prefix string) {
	return part.SettingsRows(m), part.SettingsRows(m) + "mail/"
}

// markRows returns where the marks of a mailbox's messages are stored: among the rows that the
// webmail part declares.
func markRows(m mesh.MailboxID) (space, prefix string) {
	return part.SettingsRows(m), part.SettingsRows(m) + "webmail/marks/"
}

// OpenMailbox opens a mailbox on behalf of a user who has signed in at this office. For someone
// else's mailbox, it opens only the folders that are shared with the user. A branch-only office
// (one that cannot become the master) can open mailboxes only on behalf of the users that it hosts,
// because other offices do not trust it to vouch for anyone else.
func (n *Node) OpenMailbox(ctx context.Context, userID mesh.ID, mailbox mesh.MailboxID) (access.Mail, error) {
	u, ok := n.state.User(userID)
	box, there := n.state.UserByMailbox(mailbox)
	if !ok || !there {
		return nil, mailstore.ErrNoMailbox
	}
	path, open := access.Path, n.mailAccess.whole
	if sharing.PermissionOf(n.state, u, box) == sharing.NoAccess && len(sharing.GrantsOf(n.state, u, box)) > 0 {
		path, open = access.GrantedPath, n.mailAccess.granted
	}
	if box.Home == n.id {
		return open(ctx, u, mailbox)
	}
	return access.NewClient(n.nodeName(box.Home), path, mailbox, n.userData.Transport(box.Home, u.Address)), nil
}

type openMail = func(context.Context, *domain.User, mesh.MailboxID) (access.Mail, error)

// asked opens a mailbox for another office. The context names whoever logged in there, if
// that office is believed about it.
func (m mailAccess) asked(open openMail) func(context.Context, mesh.MailboxID) (access.Mail, error) {
	return func(ctx context.Context, mailbox mesh.MailboxID) (access.Mail, error) {
		u, ok := m.n.state.Login(apitypes.ActorFromContext(ctx).Name)
		if !ok {
			return nil, access.ErrForbidden
		}
		return open(ctx, u, mailbox)
	}
}

// whole opens a mailbox of this office for who may use all of it.
func (m mailAccess) whole(ctx context.Context, u *domain.User, mailbox mesh.MailboxID) (access.Mail, error) {
	right := sharing.NoAccess
	if box, ok := m.n.state.UserByMailbox(mailbox); ok && box.Deleted == 0 {
		right = sharing.PermissionOf(m.n.state, u, box)
	}
	if right == sharing.NoAccess {
		return nil, access.ErrForbidden
	}
	mail, err := m.OpenLocal(ctx, mailbox)
	if err != nil || right == sharing.ReadWrite {
		return mail, err
	}
	return access.ReadOnly(mail), nil
}

// granted opens a mailbox of this office for who may use some of its folders.
func (m mailAccess) granted(ctx context.Context, u *domain.User, mailbox mesh.MailboxID) (access.Mail, error) {
	grants := m.n.sharing.GrantsFunc(u.ID, mailbox)
	if len(grants()) == 0 {
		return nil, access.ErrForbidden
	}
	mail, err := m.OpenLocal(ctx, mailbox)
	if err != nil {
		return nil, err
	}
	return mail.WithGrants(grants), nil
}

func (m mailAccess) OpenLocal(ctx context.Context, mailbox mesh.MailboxID) (*access.Mailbox, error) {
	switch here, err := m.n.mailboxes.Prepare(ctx, mailbox); {
	case err != nil:
		return nil, err
	case !here:
		return nil, mailstore.ErrNotHome
	}
	return m.n.mail.Mailbox(mailbox)
}

// Calendars returns the calendar store of the users hosted at this office. It is available only
// while the node is running.
func (n *Node) Calendars() *calendars.Store { return n.userData.Calendars() }
