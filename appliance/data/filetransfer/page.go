package filetransfer

import (
	"context"
	"embed"
	"errors"
	"io"
	"net/http"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/data/filetransfer/archive"
	"posthouse/appliance/data/filetransfer/browser"
	"posthouse/appliance/users/layout"
	"posthouse/appliance/users/portal"
	"posthouse/mesh/domain"
)

//go:embed pages
var pages embed.FS

const pagePath = "/me/files"

// pageData is the data of pages/files.html.
type pageData struct {
	Error  string
	Import apitypes.FileImport
}

func (s *Service) userPages() map[string]portal.Page {
	serve := func(handle func(http.ResponseWriter, *http.Request, *domain.User) error) portal.Page {
		return func(w http.ResponseWriter, r *http.Request, who portal.User) {
			u, ok := s.h.Company.State().User(who.ID)
			err := s.h.Lifecycle.CheckStarted()
			if err == nil && !ok {
				err = errMoving
			}
			if err == nil && handle != nil {
				if err = handle(w, r, u); err == nil || r.Context().Err() != nil {
					return
				}
			}
			s.render(w, r, who, err)
		}
	}
	return map[string]portal.Page{
		"GET " + pagePath:               serve(nil),
		"GET " + pagePath + "/export":   serve(s.download),
		"POST " + pagePath + "/import":  serve(s.receiveForm),
		"POST " + pagePath + "/preview": serve(s.receiveForm),
		"POST " + pagePath + "/confirm": serve(func(w http.ResponseWriter, r *http.Request, u *domain.User) error {
			_, err := s.startImport(r.Context(), u, browser.ReadConfirmation(r))
			if err == nil {
				http.Redirect(w, r, pagePath, http.StatusSeeOther)
			}
			return err
		}),
		"POST " + pagePath + "/stop": serve(func(w http.ResponseWriter, r *http.Request, u *domain.User) error {
			defer http.Redirect(w, r, pagePath, http.StatusSeeOther)
			return s.stopImport(r.Context(), u.Mailbox, errStopped)
		}),
	}
}

func (s *Service) render(w http.ResponseWriter, r *http.Request, who portal.User, failure error) {
	l, status := i18n.FromRequest(r), http.StatusOK
	data := pageData{Import: s.importState(who.Mailbox)}
	if known, ok := errors.AsType[*apitypes.Error](failure); ok {
		if status = known.Kind.HTTPStatus(); known.Text != data.Import.Error {
			data.Error = l.Render(known.TextPhrase())
		}
	} else if failure != nil || r.URL.Query().Has(portal.NotSavedParam) {
		data.Error = l.T("The action was not completed. Try again.")
	}
	page := layout.Page{Title: l.T("Import and export"), Section: "settings", User: who, Body: data}
	if err := s.pages.Render(w, r, status, "files.html", page); err != nil {
		s.h.Log.Error("render page", "page", "files", "err", err)
		http.Error(w, l.T("Something went wrong. Try again in a moment."), http.StatusInternalServerError)
	}
}

func (s *Service) receiveForm(w http.ResponseWriter, r *http.Request, u *domain.User) error {
	request, file, err := browser.ReadUpload(r)
	if err != nil {
		return err
	}
	state, err := s.startImport(r.Context(), u, request)
	if err != nil {
		return err
	}
	err = api.SendChunks(file, apitypes.FileChunk{ID: state.ID}, func(c apitypes.FileChunk) error { return s.upload(r.Context(), u, c) })
	if err != nil {
		if s.importState(u.Mailbox).ID == state.ID {
			s.stopImport(s.ctx, u.Mailbox, errUpload)
		}
		return err
	}
	http.Redirect(w, r, pagePath, http.StatusSeeOther)
	return nil
}

func (s *Service) download(w http.ResponseWriter, r *http.Request, u *domain.User) error {
	e, err := s.newExporter(u, r.FormValue("format"))
	if err != nil {
		return err
	}
	ctx, stop := portal.WhileSignedIn(r.Context())
	defer stop()
	err = browser.Download(w, u.Address, s.h.Now(), func(zip *archive.ZipWriter) error {
		return e.run(ctx, &sessionWriter{ExportWriter: zip, ctx: ctx})
	}, func(err error) { s.h.Log.Info("export was interrupted", "mailbox", u.Mailbox.String(), "err", err) })
	if err != nil {
		return s.explain(u, err)
	}
	return nil
}

// sessionWriter ends a download when its session has expired or the access rules no longer allow it.
type sessionWriter struct {
	api.ExportWriter
	ctx     context.Context
	checked time.Time
}

// Create implements api.ExportWriter: it starts a file, or fails if the user's session is no longer valid.
func (w *sessionWriter) Create(path string, modified time.Time) (io.Writer, error) {
	if time.Since(w.checked) > time.Second {
		if w.checked = time.Now(); !portal.IsSignedIn(w.ctx) {
			return nil, errExport
		}
	}
	return w.ExportWriter.Create(path, modified)
}
