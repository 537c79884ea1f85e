package ui

import (
	"context"
	"net/http"
	"net/url"
	"strings"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/csvfile"
	"posthouse/appliance/core/i18n"
)

const (
	auditPath       = "/security/audit"
	auditExportPath = auditPath + "/export"
)

func (s *Server) auditTab() securityTab {
	return securityTab{path: auditPath, operation: api.SearchAudit, load: s.loadAudit,
		handlers: map[string]http.HandlerFunc{"GET " + auditExportPath: s.exportAudit}}
}

type auditBody struct {
	apitypes.AuditList
	Form          url.Values // the search fields
	ExportURL     string
	Paging        paging
	RetentionDays int
	zone          *time.Location
}

// Time includes the year and the seconds, unlike other pages.
func (b *auditBody) Time(t time.Time) string { return t.In(b.zone).Format(time.DateTime) }

// Lines returns the sentences of an entry's text, which are translated separately.
func (*auditBody) Lines(text string) []string { return strings.Split(text, "\n") }

// auditSearch reads the search form. It also returns the fields that are filled in.
func (s *Server) auditSearch(r *http.Request) (search apitypes.AuditSearch, form url.Values, err error) {
	form = filledFields(r, "words", "by", "since", "until", "archive-access")
	search = apitypes.AuditSearch{Words: form.Get("words"), By: form.Get("by"), ArchiveAccess: form.Has("archive-access"),
		Page: r.FormValue("page")}
	search.Since, search.Until, err = apitypes.ParseDays(form.Get("since"), form.Get("until"), s.timeZone())
	return search, form, err
}

func (s *Server) loadAudit(ctx context.Context, x *frame, r *http.Request) error {
	search, form, err := s.auditSearch(r)
	b := &auditBody{Form: form, ExportURL: auditExportPath + "?" + form.Encode(), RetentionDays: apitypes.AuditRetentionDays,
		zone: s.timeZone()}
	x.file, x.Body, x.Command, x.JSON = "audit", b, "posthouse audit", api.Prefix+"openapi.json"
	if err == nil {
		b.AuditList, err = api.SearchAudit.Call(ctx, s.node, search)
	}
	if err != nil {
		return s.showSearchError(x, err)
	}
	b.Paging = logPaging(auditPath+"?"+form.Encode(), search.Page, b.NextPage)
	return nil
}

// exportAudit streams all matching entries as CSV.
func (s *Server) exportAudit(w http.ResponseWriter, r *http.Request) {
	ctx, ok := s.authorize(w, r, auditPath)
	if !ok {
		return
	}
	var out *csvfile.Writer
	search, form, err := s.auditSearch(r)
	if err == nil {
		err = api.EachAuditPage(ctx, s.node, search, 0, func(page apitypes.AuditList) error {
			if out == nil {
				attach(w, "text/csv; charset=utf-8", "audit-log.csv")
				out = csvfile.NewWriter(w, i18n.FromContext(ctx).Code)
				out.WriteAuditHeader()
			}
			return out.WriteAudit(page.Entries, s.timeZone())
		})
	}
	if err != nil && out == nil {
		s.sorry(w, r, err, auditPath+"?"+form.Encode())
	} else if err != nil {
		s.d.Log.Info("the export of the audit log was interrupted", "err", err)
		panic(http.ErrAbortHandler) // the browser must not treat the file as complete
	}
}
