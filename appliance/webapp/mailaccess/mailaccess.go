// Package mailaccess opens mailboxes on behalf of signed-in users, wherever the mailboxes are hosted, and serves this
// office's mailboxes to the other offices. The office that hosts a mailbox decides who may use it. Package access
// implements the operations on a mailbox and their protocol.
package mailaccess

import (
	"context"
	"log/slog"
	"net/http"
	"sync/atomic"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/peer"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/core/task"
	"posthouse/appliance/users/portal"
	"posthouse/appliance/users/sharing"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/mailstore/listing"
	"posthouse/mailstore/rows"
	"posthouse/mailstore/words"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport"
)

var (
	// sharedFolderRows are the user's subscriptions to shared folders; see appliance/users/sharing/subscriptions.go.
	sharedFolderRows = setting.MailboxRow{Name: "mail/"}
	// messageMarkRows are who wrote or answered a shared message, and the folder that a message was deleted from; see
	// mailstore/access/marks.go.
	messageMarkRows = setting.MailboxRow{Name: "webmail/marks/"}
)

// Deps holds what a Service needs from other features.
type Deps struct {
	// Sharing returns the shared mailboxes and folders.
	Sharing func() *sharing.Mailboxes
	// Prepare makes a mailbox ready for use, and reports whether this office hosts it.
	Prepare func(context.Context, mesh.MailboxID) (isHere bool, err error)
	// WordIndex returns the index for searches, or nil if it could not be opened.
	WordIndex func() *words.Index
	// ListingDir holds the cached folder listings. Like the word index, it must be in a directory that no backup includes.
	ListingDir string
	// IndexLog is the logger of the word indexer.
	IndexLog *slog.Logger
	// OnJunkMove is called when a user moves a message into Junk or out of it.
	OnJunkMove func(box mesh.MailboxID, isSpam bool, text transport.Body)
}

// Service opens mailboxes for signed-in users. It is safe for concurrent use.
type Service struct {
	h     part.Host
	d     Deps
	state *domain.Machine

	settingsChanged task.Signal
	previews        chan struct{} // a token for each preview that is being extracted

	// These are set by RegisterData.
	local     *access.Store
	listings  *listing.Cache
	indexer   *access.Indexer                        // nil without a word index
	documents atomic.Pointer[access.DocumentIndexer] // nil without a word index or an extractor
}

// New returns a Service. It opens no local mailbox until the node has registered its Part.
func New(h part.Host, d Deps) *Service {
	return &Service{h: h, d: d, state: h.Company.State(), previews: make(chan struct{}, maxPreviews)}
}

// Part serves this office's mailboxes to the offices where their users sign in, and maintains the indexes.
func (s *Service) Part() part.Part {
	shared := s.d.Sharing()
	handlers := shared.Handlers()
	handlers[access.Path] = s.handler(access.Path, s.openWhole)
	handlers[access.GrantedPath] = s.handler(access.GrantedPath, s.openGranted)
	p := part.Part{
		Name:         "mail",
		Securing:     part.NothingToSecure("a subscription to a folder gives no access"),
		RegisterData: s.register, Conditions: s.reportExtractor,
		Run: []func(context.Context) error{s.runIndexer, s.runDocumentIndexer, shared.Run, shared.RunCache, shared.Transfers.Run,
			func(ctx context.Context) error { return s.local.RunMarkCleanup(ctx) },
			func(ctx context.Context) error { return s.listings.Run(ctx) }},
		OnChange: func(c domain.Change) {
			if c.Parts&domain.Values != 0 {
				s.settingsChanged.Notify()
			}
			if mayChangeRights(c) {
				shared.NotifyChanged()
			}
		},
		MailboxRows: func(m mesh.MailboxID) []string {
			_, prefix := SubscriptionRows(m)
			return []string{prefix}
		},
		// Without the marks, a colleague would answer a message again. They grant nothing, so any office may add them.
		HandoverRules: []part.HandoverRule{{
			Prefix: func(m mesh.MailboxID) string { _, prefix := markRows(m); return access.UserMarkPrefix(prefix) },
			Apply:  func(t *rows.Tx, c part.RowChange) error { return access.MergeUserMarks(t, c.Key, c.Theirs) },
		}, {
			Prefix: access.LabelsKey,
			Apply: func(t *rows.Tx, c part.RowChange) error {
				return access.MergeLabels(t, c.Mailbox, access.DecodeLabels(c.Theirs), !c.IsConflict)
			},
			Reconcile: func(t *rows.Tx, c part.RowChange) error {
				return access.MergeLabels(t, c.Mailbox, access.DecodeLabels(c.Theirs), false)
			},
		}, part.PreferenceRule(sharedFolderRows.Key)},
	}
	for path, h := range handlers { // each checks the user itself, and reports a refusal in its own protocol
		p.Calls = append(p.Calls, peer.Guard(s.h.Offices, path, peer.AnyOffice, h))
	}
	return p
}

func (s *Service) register() {
	mail, journal, index := s.h.Store.Mail(), s.h.Store.Journal(), s.d.WordIndex()
	if index != nil {
		s.indexer = access.NewIndexer(index, mail, s.d.IndexLog)
		s.documents.Store(s.newDocumentIndexer())
	}

	binder := sharing.MarkBinder{State: s.state}
	s.listings = listing.New(listing.Config{FS: s.h.Env.Disk, Dir: s.d.ListingDir, Mail: mail, FreeBytes: journal.View().Free, Log: s.h.Log})
	s.local = access.New(access.Deps{
		OpenMailbox: mail.Mailbox, NewDraft: journal.NewDraft, WaitForSpace: journal.Admit, Index: index, Listings: s.listings,
		OnJunkMove: s.d.OnJunkMove, LabelRows: s.h.Store.Rows(),
		Documents: s.documents.Load(),
		Marks: &access.MarkDeps{
			Rows: s.h.Store.Rows(), Mail: mail, Location: markRows, Bind: binder.Bind, Follow: binder.Follow, Now: s.h.Now, Log: s.h.Log,
		},
	})
}

func (s *Service) runIndexer(ctx context.Context) error {
	if s.indexer == nil {
		return nil
	}
	return s.indexer.Run(ctx)
}

// CleanIndexes returns once the search indexes and the listing cache have no permanently deleted message.
func (s *Service) CleanIndexes(ctx context.Context) error {
	s.listings.Sweep(ctx)
	if s.indexer == nil {
		return nil
	}
	if documents := s.documents.Load(); documents != nil {
		if err := documents.Clean(ctx); err != nil {
			return err
		}
	}
	return s.indexer.Clean(ctx)
}

// SubscriptionRows returns where a user's subscriptions to shared folders are stored.
func SubscriptionRows(m mesh.MailboxID) (space, prefix string) {
	return part.SettingsRows(m), sharedFolderRows.Key(m)
}

// markRows returns where the marks of a mailbox's messages are stored: among the rows that the webmail part declares.
func markRows(m mesh.MailboxID) (space, prefix string) {
	return part.SettingsRows(m), messageMarkRows.Key(m)
}

// Local returns the store of this office's mailboxes, which checks no permissions. It is nil until the Part is registered.
func (s *Service) Local() *access.Store { return s.local }

// Open opens a mailbox on behalf of a user who has signed in at this office. For someone else's mailbox, it opens only the
// folders that are shared with the user. A branch-only office can open mailboxes only on behalf of the users that it hosts,
// because other offices do not trust it to vouch for anyone else.
func (s *Service) Open(ctx context.Context, userID mesh.ID, mailbox mesh.MailboxID) (access.Mail, error) {
	u, isUser := s.state.User(userID)
	box, isMailbox := s.state.UserByMailbox(mailbox)
	if !isUser || !isMailbox {
		return nil, mailstore.ErrNoMailbox
	}
	path, open := access.Path, s.openWhole
	if sharing.PermissionOf(s.state, u, box) == sharing.NoAccess && len(sharing.GrantsOf(s.state, u, box)) > 0 {
		path, open = access.GrantedPath, s.openGranted
	}
	if box.Home == s.h.Offices.Self() {
		return open(ctx, u, mailbox)
	}
	return access.NewClient(s.state.NodeName(box.Home), path, mailbox, s.h.Offices.Transport(box.Home, u.Address)), nil
}

// OpenCombined opens a user's mailbox together with the mailboxes and folders that are shared with the user.
func (s *Service) OpenCombined(ctx context.Context, who portal.User) (access.Mail, error) {
	return s.d.Sharing().OpenCombined(ctx, who.ID, who.Mailbox)
}

// Usage returns the size of a local user's mailbox and its quota, in bytes; a quota of 0 is none.
func (s *Service) Usage(who portal.User) (used, quota int64, err error) {
	box, err := s.h.Store.Mail().Mailbox(who.Mailbox)
	if err != nil {
		return 0, 0, err
	}
	_, used = box.Usage()
	return used, box.Quota(), nil
}

// handler serves a mailbox to another office. A request has a user only if that office is trusted for the user.
func (s *Service) handler(path string, open func(context.Context, *domain.User, mesh.MailboxID) (access.Mail, error)) http.Handler {
	return access.Handler(path, func(ctx context.Context, mailbox mesh.MailboxID) (access.Mail, error) {
		u, ok := s.state.Login(apitypes.ActorFromContext(ctx).Name)
		if !ok {
			return nil, access.ErrForbidden
		}
		return open(ctx, u, mailbox)
	}, s.watchRights, s.h.Log)
}

func mayChangeRights(c domain.Change) bool {
	return c.Parts&(domain.Users|domain.Groups|domain.Homes) != 0
}

func (s *Service) watchRights(onChange func()) (stop func()) {
	return s.state.Watch(func(c domain.Change) {
		if mayChangeRights(c) {
			onChange()
		}
	})
}

// openWhole opens a local mailbox for a user who has access to all of it.
func (s *Service) openWhole(ctx context.Context, u *domain.User, mailbox mesh.MailboxID) (access.Mail, error) {
	permission := sharing.NoAccess
	if box, ok := s.state.UserByMailbox(mailbox); ok && box.Deleted == 0 {
		permission = sharing.PermissionOf(s.state, u, box)
	}
	if permission == sharing.NoAccess {
		return nil, access.ErrForbidden
	}
	mail, err := s.OpenOwn(ctx, mailbox)
	if err != nil || permission == sharing.ReadWrite {
		return mail, err
	}
	return access.ReadOnly(mail), nil
}

// openGranted opens a local mailbox for a user who has access to some of its folders.
func (s *Service) openGranted(ctx context.Context, u *domain.User, mailbox mesh.MailboxID) (access.Mail, error) {
	grants := s.d.Sharing().GrantsFunc(u.ID, mailbox)
	if len(grants()) == 0 {
		return nil, access.ErrForbidden
	}
	mail, err := s.OpenLocal(ctx, mailbox)
	if err != nil {
		return nil, err
	}
	return mail.WithGrants(grants), nil
}

// OpenLocal opens a mailbox without checking permissions. It returns mailstore.ErrNotHome unless this office hosts it.
func (s *Service) OpenLocal(ctx context.Context, mailbox mesh.MailboxID) (*access.Mailbox, error) {
	switch isHere, err := s.d.Prepare(ctx, mailbox); {
	case err != nil:
		return nil, err
	case !isHere:
		return nil, mailstore.ErrNotHome
	}
	return s.local.Mailbox(mailbox)
}

// OpenOwn is OpenLocal for callers that take the interface.
func (s *Service) OpenOwn(ctx context.Context, mailbox mesh.MailboxID) (access.Mail, error) {
	mail, err := s.OpenLocal(ctx, mailbox)
	if err != nil {
		return nil, err
	}
	return mail, nil
}
