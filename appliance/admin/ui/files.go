package ui

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/data/filetransfer/archive"
	browserfiles "posthouse/appliance/data/filetransfer/browser"
)

// filesPath is the page that imports files for one user and exports that user's data.
const filesPath = "/people/files"

func (s *Server) routeFiles(mux router) {
	mux.HandleFunc("GET "+filesPath, s.page(s.filesPage))
	mux.HandleFunc("POST /act/files-import", s.fileAction(s.uploadFile))
	mux.HandleFunc("POST /act/files-preview", s.fileAction(s.uploadFile))
	mux.HandleFunc("POST /act/files-confirm", s.fileAction(func(w http.ResponseWriter, r *http.Request, address string) error {
		request := browserfiles.ReadConfirmation(r)
		request.User = address
		return backToFiles(w, r, address, api.StartFileImport.Do(r.Context(), s.node, request))
	}))
	mux.HandleFunc("POST /act/files-export", s.fileAction(s.downloadExport))
	mux.HandleFunc("POST /act/files-stop", s.fileAction(func(w http.ResponseWriter, r *http.Request, address string) error {
		return backToFiles(w, r, address, api.StopFileImport.Do(r.Context(), s.node, address))
	}))
}

func (s *Server) filesPage(ctx context.Context, x *frame, r *http.Request) error {
	address := r.FormValue("address")
	state, err := api.FileImportStatus.Call(ctx, s.node, address)
	x.Title, x.Page, x.file, x.Command = address, "people", "files", "posthouse export "+address+" --to DIR"
	x.JSON = "/api/v1/users"
	x.Body = struct {
		Address string
		Import  apitypes.FileImport
	}{address, state}
	return err
}

func filesURL(address string) string { return filesPath + "?address=" + url.QueryEscape(address) }

func backToFiles(w http.ResponseWriter, r *http.Request, address string, err error) error {
	if err == nil {
		http.Redirect(w, r, filesURL(address), http.StatusSeeOther)
	}
	return err
}

// fileAction is like act for requests and responses of any size. The user's address is in the URL, because the body is streamed.
func (s *Server) fileAction(handle func(w http.ResponseWriter, r *http.Request, address string) error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		address := r.URL.Query().Get("address")
		if ctx, ok := s.authorize(w, r, filesURL(address)); ok {
			if err := handle(w, r.WithContext(ctx), address); err != nil && ctx.Err() == nil {
				s.sorry(w, r, err, filesURL(address))
			}
		}
	}
}

func (s *Server) uploadFile(w http.ResponseWriter, r *http.Request, address string) error {
	request, file, err := browserfiles.ReadUpload(r)
	if request.User = address; err == nil {
		_, err = api.ImportFile(r.Context(), s.node, request, file, func(int64) {})
	}
	return backToFiles(w, r, address, err)
}

func (s *Server) downloadExport(w http.ResponseWriter, r *http.Request, address string) error {
	r.Body = http.MaxBytesReader(w, r.Body, 8<<10)
	at, err := api.StartExport.Call(r.Context(), s.node, apitypes.ExportRequest{User: address, Format: r.PostFormValue("format")})
	if err != nil {
		return err
	}
	defer api.StopExport.Do(context.WithoutCancel(r.Context()), s.node, at)
	ctx, cancel := context.WithCancelCause(r.Context())
	defer cancel(nil)
	return browserfiles.Download(w, at.User, time.Now().In(s.timeZone()), func(zip *archive.ZipWriter) error {
		_, err := api.CopyExport(ctx, s.node, at, zip, func(apitypes.ExportSummary) {
			if s.actor(r).Role != apitypes.ActorFromContext(ctx).Role { // this also keeps the session from timing out
				cancel(errors.New("the session has ended"))
			}
		})
		return err
	}, func(err error) { s.d.Log.Info("export was interrupted", "user", address, "err", err) })
}
