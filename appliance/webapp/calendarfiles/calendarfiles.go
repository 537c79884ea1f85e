// Package calendarfiles implements the web calendar's page for importing and exporting iCalendar files.
//
// An upload (upload.go) becomes a background job (job.go) that previews, imports and undoes with calendars.Import. Jobs are kept in
// memory only: after a restart or a mailbox move, the user uploads the file again, and the import adds what is missing. Exports
// are streamed (export.go). Package calendarserver serves the page at the user's home office.
package calendarfiles

import (
	"context"
	"embed"
	"errors"
	"net/http"
	"sync"
	"time"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/core/part"
	"posthouse/appliance/users/layout"
	"posthouse/appliance/users/portal"
	"posthouse/appliance/webapp/calendar"
	"posthouse/mesh"
)

//go:embed pages
var pages embed.FS

// The page is selected by a query parameter on paths of package calendar.
const (
	actionParam = "transfer"
	pageURL     = calendar.Path + "?" + actionParam
)

// Deps holds what a Service needs from other features.
type Deps struct {
	// These return the calendars and the lists that a user may read; see calendar.Deps.
	Calendars, TaskLists, NoteLists func(portal.User) ([]calendar.Calendar, error)
	// ServeDAV serves a CalDAV request on behalf of a user. It decides what the user sees of a colleague's calendar.
	ServeDAV portal.Page
}

// Service serves the page for importing and exporting iCalendar files, and runs the imports in the
// background. It is safe for concurrent use.
type Service struct {
	h     part.Host
	d     Deps
	pages layout.Templates
	slots chan struct{} // holds a value for each job that is working
	// ctx outlives the request that starts a job, and ends with Run.
	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup

	mu        sync.Mutex
	jobs      map[mesh.MailboxID]*job
	heldBytes int64 // of uploads in progress and of the jobs' files
}

// New parses the page templates and returns a Service. The caller must call Run.
func New(h part.Host, d Deps) (*Service, error) {
	templates, err := layout.New(pages, nil)
	s := &Service{h: h, d: d, pages: templates, slots: make(chan struct{}, concurrentJobs), jobs: map[mesh.MailboxID]*job{}}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	return s, err
}

// Run blocks until ctx is done. It then interrupts all imports and waits for them to end.
func (s *Service) Run(ctx context.Context) error {
	<-ctx.Done()
	s.mu.Lock()
	s.cancel()
	for _, j := range s.jobs {
		s.discard(j)
	}
	s.mu.Unlock()
	s.wg.Wait()
	return nil
}

// AddTo adds the import and export page to the calendar's handlers, and returns the same map. The
// map must come from the Pages method of calendar.Pages. The added page shares the calendar's URL
// paths and is selected by a query parameter.
func (s *Service) AddTo(all map[string]portal.Page) map[string]portal.Page {
	for pattern, handle := range map[string]func(*request) error{"GET " + calendar.Path: s.get, "POST " + calendar.Path + "/show": s.post} {
		next := all[pattern]
		all[pattern] = func(w http.ResponseWriter, r *http.Request, user portal.User) {
			if r.URL.Query().Has(actionParam) {
				s.serve(handle, w, r, user)
			} else {
				next(w, r, user)
			}
		}
	}
	return all
}

type request struct {
	http.ResponseWriter
	*http.Request
	user portal.User
	lang *i18n.Language
	zone *time.Location
}

// userError is an error that the page explains. text is a key of the translation catalogs.
type userError struct {
	status int
	text   string
	args   []any
}

// Error returns the untranslated message, without its arguments filled in.
func (e *userError) Error() string { return e.text }

func refuse(status int, text string, args ...any) error { return &userError{status, text, args} }

var errOutdated = refuse(http.StatusConflict, i18n.Text("This import has expired. Choose the file again; nothing will be imported twice."))

func (s *Service) serve(handle func(*request) error, w http.ResponseWriter, r *http.Request, user portal.User) {
	v := &request{ResponseWriter: w, Request: r, user: user, lang: i18n.FromRequest(r), zone: layout.TimeZone(r, s.h.Company.TimeZone())}
	err := s.h.Lifecycle.CheckStarted()
	if err == nil {
		err = handle(v)
	}
	if e, ok := errors.AsType[*userError](err); ok {
		err = s.render(v, e.status, v.lang.T(e.text, e.args...))
	}
	if err != nil && r.Context().Err() == nil {
		s.h.Log.Error("calendar import and export page failed", "user", user.Address, "err", err)
		http.Error(w, v.lang.T("Something went wrong. Try again in a moment."), http.StatusInternalServerError)
	}
}
