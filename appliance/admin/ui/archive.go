package ui

import (
	"context"
	"mime"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"posthouse/appliance/admin/archiveexport"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

type archiveBody struct {
	apitypes.Archive
	Query, User, From, To string
	ExportURL             string                        // URL that downloads all results as a file
	IsFirstPage           bool                          // Found starts with the newest message
	OlderURL              string                        // URL of the next page, or ""
	Found                 *apitypes.ArchiveSearchResult // nil if no search was run
	Check                 *apitypes.ArchiveCheck        // nil if no verification was run
	Access                *auditBody                    // the latest accesses to the archive
	zone                  *time.Location
}

// Time includes the year, unlike other pages.
func (b archiveBody) Time(t time.Time) string { return t.In(b.zone).Format("2006-01-02 15:04") }

// SearchesAddress reports whether an address was entered as a keyword, which finds less than the user's mail.
func (b archiveBody) SearchesAddress() bool { return b.User == "" && strings.Contains(b.Query, "@") }

// NeedsAddresses reports whether the user's addresses may select any mail.
func (b archiveBody) NeedsAddresses() bool {
	mayHaveOlderMail := slices.ContainsFunc(b.Offices, func(o apitypes.OfficeArchive) bool { return !o.IsByMailbox })
	return mayHaveOlderMail || !b.On || len(b.Unreachable) > 0 || b.Found.Person.Mailbox == ""
}

// AddressRows returns the addresses of the selected user, and an empty row for another one.
func (b archiveBody) AddressRows() []apitypes.ArchiveAddress {
	return append(slices.Clone(b.Found.Person.Addresses), apitypes.ArchiveAddress{})
}

const (
	// archivePage is the number of messages on a page.
	archivePage = 100
	// archiveAccesses is the number of audit log entries on the page.
	archiveAccesses = 10
)

// archiveQuery reads the search form of the archive.
func (s *Server) archiveQuery(r *http.Request) (q apitypes.ArchiveSearch, err error) {
	q.Text = strings.TrimSpace(r.FormValue("q"))
	q.User = strings.TrimSpace(r.FormValue("user"))
	field := func(name string, row int) string {
		if values := r.Form[name]; row < len(values) {
			return strings.TrimSpace(values[row])
		}
		return ""
	}
	for row := range r.Form["address"] {
		if address := field("address", row); address != "" {
			q.Addresses = append(q.Addresses, apitypes.ArchiveAddress{Address: address, FirstDay: field("first", row), LastDay: field("last", row)})
		}
	}

	q.From, q.To, err = apitypes.ParseDays(r.FormValue("from"), r.FormValue("to"), s.timeZone())
	return q, err
}

func (s *Server) archivePage(ctx context.Context, x *frame, r *http.Request) (err error) {
	x.Page, x.Command, x.JSON = "archive", "posthouse archive search", "/api/v1/archive"
	b := &archiveBody{Query: r.FormValue("q"), User: strings.TrimSpace(r.FormValue("user")), From: r.FormValue("from"), To: r.FormValue("to")}
	b.zone = s.timeZone()
	x.Body = b
	if b.Archive, err = api.Archive.Call(ctx, s.node); err != nil {
		return err
	}
	if r.Form.Has("q") || r.Form.Has("user") {
		if err = s.searchArchive(ctx, b, r); err != nil {
			err = s.showSearchError(x, err)
		}
	} else {
		b.Check, err = s.checkArchive(ctx, r.Form.Has("verify"))
	}
	if err != nil {
		return err
	}

	b.Access = &auditBody{zone: s.timeZone()}
	b.Access.AuditList, err = api.SearchAudit.Call(ctx, s.node, apitypes.AuditSearch{ArchiveAccess: true, Limit: archiveAccesses})
	return err
}

// searchArchive fills in the results. The links repeat the addresses that the page shows, so an export uses no others.
func (s *Server) searchArchive(ctx context.Context, b *archiveBody, r *http.Request) error {
	q, err := s.archiveQuery(r)
	if err != nil {
		return err
	}
	q.NewestFirst = true
	q.Limit = archivePage
	q.Page = r.FormValue("page")
	found, err := api.SearchArchive.Call(ctx, s.node, q)
	if err != nil {
		return err
	}

	// Held items come in the order in which they were copied.
	slices.SortStableFunc(found.Messages, func(x, y apitypes.ArchivedMessage) int { return y.At.Compare(x.At) })

	same := url.Values{"q": {b.Query}, "from": {b.From}, "to": {b.To}}
	if found.Person != nil {
		same.Set("user", b.User)
		for _, a := range found.Person.Addresses {
			same.Add("address", a.Address)
			same.Add("first", a.FirstDay)
			same.Add("last", a.LastDay)
		}
	}
	b.Found = &found
	b.IsFirstPage = q.Page == ""
	b.ExportURL = "/archive/export?format=zip&" + same.Encode()
	if found.NextPage != "" {
		same.Set("page", found.NextPage)
		b.OlderURL = "/archive?" + same.Encode()
	}
	return nil
}

// checkArchive returns the state of the running or last verification, or nil if there was none.
func (s *Server) checkArchive(ctx context.Context, starts bool) (*apitypes.ArchiveCheck, error) {
	check, err := api.ArchiveVerification.Call(ctx, s.node, apitypes.ArchiveCheckRequest{Start: starts})
	if err != nil || len(check.Archives)+len(check.Running) == 0 {
		return nil, err
	}
	return &check, nil
}

// exportArchive sends one message, or all results of a search, as a file for mail clients.
func (s *Server) exportArchive(w http.ResponseWriter, r *http.Request) {
	who := s.actor(r)
	if first(w, r, who, "/archive") {
		return
	}
	ctx := apitypes.WithActor(r.Context(), who)
	if n, err := strconv.ParseUint(r.FormValue("number"), 10, 64); err == nil {
		t, err := api.ShowArchived.Call(ctx, s.node, apitypes.ArchivedRef{Office: r.FormValue("office"), Number: n, Copy: r.FormValue("copy")})
		if err != nil {
			s.sorry(w, r, err, "/archive")
			return
		}
		attach(w, "message/rfc822", "message.eml")
		w.Write(t.Text)
		return
	}

	export := archiveexport.Export{Client: s.node}
	q, err := s.archiveQuery(r)
	if err == nil {
		export.ArchiveExport, err = api.StartArchiveExport.Call(ctx, s.node, q)
	}
	if err != nil {
		s.sorry(w, r, err, "/archive")
		return
	}

	name := exportName(q.User, time.Now().In(s.timeZone()))
	if r.FormValue("format") == "zip" {
		attach(w, "application/zip", name+".zip")
		_, err = export.WriteZip(ctx, w, time.Now())
	} else {
		attach(w, "application/mbox", name+".mbox")
		_, err = export.WriteMbox(ctx, w)
	}
	if err != nil {
		s.d.Log.Error("archive export failed", "err", err)
		panic(http.ErrAbortHandler) // the browser must not treat the file as complete
	}
}

// exportName returns the name of an export's file, such as archive-anna-company.com-2027-01-31.
func exportName(user string, now time.Time) string {
	words := strings.FieldsFunc(user, func(r rune) bool { return r != '.' && !unicode.In(r, unicode.Letter, unicode.Mark, unicode.Digit) })
	return strings.Join(slices.Concat([]string{"archive"}, words, []string{now.Format(time.DateOnly)}), "-")
}

func attach(w http.ResponseWriter, kind, name string) {
	w.Header().Set("Content-Type", kind)
	w.Header().Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": name}))
	w.Header().Set("Cache-Control", "no-store")
}
