// Package filetransfer imports a user's mail, calendars and contacts from files, and exports them to files. The formats are in the
// packages mailfile, archive, pst and outlook.
//
// Both run at the user's home. An import stores the upload on disk (upload.go) and then reads it in the background (importer.go).
// It keeps no record of what it added: it compares the file with the mailbox (planmail.go), so repeating it completes an interrupted
// import. A preview (preview.go) stops after that comparison.
// An export (exporter.go) is streamed to the user's browser (page.go) or read in chunks through the API (exportsession.go).
package filetransfer

import (
	"context"
	"errors"
	"net/http"
	"path/filepath"
	"sync"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/users/layout"
	"posthouse/appliance/users/portal"
	"posthouse/mailstore"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// Deps holds the dependencies of a Service.
type Deps struct {
	// Settings returns a user's rules, signatures and similar settings by name, as values for JSON. See MailSettings.
	Settings func(*domain.User) (map[string]any, error)
	// OnImported, if set, is called at the end of each import, including a failed one. It must not block.
	OnImported func()
}

// Service runs the imports and exports of this office's users. It is safe for concurrent use.
type Service struct {
	h           part.Host
	d           Deps
	uploadDir   string // holds uploaded files until they are imported, and nothing else
	freeBytes   func() int64
	pages       layout.Templates
	importSlots chan struct{}
	ready       chan struct{} // closed when the uploads of the previous run are gone
	// ctx outlives the request that starts an import or export.
	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup

	mu       sync.Mutex
	imports  map[mesh.MailboxID]*importJob // the latest of each mailbox
	sessions map[string]*exportSession
	exports  map[mesh.MailboxID]int // how many are running
}

// New returns a Service. Imports and exports work only while the node runs the task in Service.Part.
func New(h part.Host, d Deps) (*Service, error) {
	templates, err := layout.New(pages, nil)
	s := &Service{h: h, d: d, uploadDir: filepath.Join(h.Config.DataDir, "uploads"), freeBytes: func() int64 { return freeBytes(h) },
		pages: templates, importSlots: make(chan struct{}, concurrentImports), ready: make(chan struct{}),
		imports: map[mesh.MailboxID]*importJob{}, sessions: map[string]*exportSession{}, exports: map[mesh.MailboxID]int{}}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	return s, err
}

// Part returns the API operations and the "Import and export" page that the node registers.
// requireSignIn restricts pages to signed-in users.
func (s *Service) Part(requireSignIn func(map[string]portal.Page) map[string]http.Handler) part.Part {
	self := func(address string) string { return address }
	return part.Part{
		Name:     "files",
		Securing: part.NothingToSecure("a download needs a session, and an import only adds data"),
		Ops: []api.Route{
			atHome(s, api.StartFileImport, func(r apitypes.FileImportRequest) string { return r.User }, s.auditImport, s.startImport),
			atHome(s, api.UploadFileChunk, func(c apitypes.FileChunk) string { return c.User }, nil,
				func(ctx context.Context, u *domain.User, c apitypes.FileChunk) (api.None, error) {
					return api.None{}, s.upload(ctx, u, c)
				}),
			atHome(s, api.FileImportStatus, self, nil, func(_ context.Context, u *domain.User, _ string) (apitypes.FileImport, error) {
				return s.importState(u.Mailbox), nil
			}),
			atHome(s, api.StopFileImport, self, nil, func(ctx context.Context, u *domain.User, _ string) (api.None, error) {
				return api.None{}, s.stopImport(ctx, u.Mailbox, errStopped)
			}),
			atHome(s, api.StartExport, func(r apitypes.ExportRequest) string { return r.User }, s.auditExport, s.startExport),
			atHome(s, api.ReadExport, func(p apitypes.ExportPosition) string { return p.User }, nil, s.readExport),
			atHome(s, api.StopExport, func(p apitypes.ExportPosition) string { return p.User }, nil, s.stopExport),
		},
		PublicHandlers: requireSignIn(s.userPages()),
		Run:            []func(context.Context) error{s.run},
	}
}

func (s *Service) run(ctx context.Context) error {
	s.removeOldUploads()
	close(s.ready)
	<-ctx.Done()
	s.mu.Lock()
	s.cancel()
	s.mu.Unlock()
	s.wg.Wait()
	return nil
}

func (s *Service) auditImport(ctx context.Context, u *domain.User, r apitypes.FileImportRequest) error {
	if r.IsPreview {
		return s.h.Company.RecordAudit(ctx, "Previewed an import from a file for "+u.Address)
	}
	return s.h.Company.RecordAudit(ctx, "Started an import from a file for "+u.Address)
}

func (s *Service) auditExport(ctx context.Context, u *domain.User, _ apitypes.ExportRequest) error {
	return s.h.Company.RecordAudit(ctx, "Started an export of all mail, calendars and contacts of "+u.Address)
}

// homeTimeout lets a chunk cross a line of 100 kbit/s.
const homeTimeout = 2 * time.Minute

// atHome binds an operation that runs at a user's home. The office where the administrator signed in checks the role and calls
// audit, if it is not nil: the home does not learn the role, and a stolen one could suppress the entry.
func atHome[Q, R any](s *Service, op api.Op[Q, R], addressOf func(Q) string, audit func(context.Context, *domain.User, Q) error,
	run func(context.Context, *domain.User, Q) (R, error)) api.Route {
	return op.Handle(func(ctx context.Context, q Q) (r R, err error) {
		u, home, err := s.authorize(ctx, addressOf(q))
		if err == nil && audit != nil && api.PeerFromContext(ctx) == 0 {
			err = audit(ctx, u, q)
		}
		if err != nil {
			return r, err
		} else if home == nil {
			return run(ctx, u, q)
		}
		ctx, cancel := context.WithTimeout(ctx, homeTimeout)
		defer cancel()
		r, err = op.Call(ctx, s.h.Offices.APIClient(ctx, home), q)
		if _, isRefused := errors.AsType[*apitypes.Error](err); err != nil && !isRefused {
			err = errHomeUnreachable(u, home)
		}
		return r, err
	})
}

// authorize finds a user whose data the caller may access. home is nil if it is this office.
func (s *Service) authorize(ctx context.Context, address string) (u *domain.User, home *domain.Node, err error) {
	if err := s.h.Lifecycle.CheckStarted(); err != nil {
		return nil, nil, err
	}
	u, ok := s.h.Company.State().Login(address)
	if !ok {
		return nil, nil, apitypes.Errorf(apitypes.NotFound, "user.unknown", "User %s does not exist.", address)
	} else if err := s.h.Company.CheckUserAccess(ctx, u); err != nil {
		return nil, nil, err
	} else if u.Home == s.h.Offices.Self() {
		return u, nil, nil
	}
	home, ok = s.h.Company.State().Node(u.Home)
	if !ok || api.PeerFromContext(ctx) != 0 { // the two offices disagree about the home
		return nil, nil, errMoving
	} else if err := s.h.Company.CheckCanAdminister(); err != nil {
		return nil, nil, err
	} else if !s.h.Offices.IsReachable(home.ID) {
		return nil, nil, errHomeUnreachable(u, home)
	}
	return u, home, nil
}

func errHomeUnreachable(u *domain.User, home *domain.Node) error {
	return apitypes.Errorf(apitypes.Unavailable, "home.away", "The mailbox for %s is hosted at %s, which is not responding.",
		u.Address, home.Name)
}

// openMailbox returns errMoving unless the user's live mailbox is at this office.
func (s *Service) openMailbox(u *domain.User) (*mailstore.Mailbox, error) {
	box, err := s.h.Store.Mail().Mailbox(u.Mailbox)
	if err != nil || !s.h.Store.Mail().IsWritable(u.Mailbox) {
		return nil, errMoving
	}
	return box, nil
}

// explain turns the cause of a failed import or export into an error for users.
func (s *Service) explain(u *domain.User, err error) *apitypes.Error {
	if known := explainKnown(err); known != nil {
		return known
	} else if s.ctx.Err() != nil {
		return errRestarted
	}
	s.h.Log.Error("file import or export failed", "mailbox", u.Mailbox.String(), "err", err)
	return errInternal
}
