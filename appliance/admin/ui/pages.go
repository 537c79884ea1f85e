package ui

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"html/template"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/admin/importreport"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/users/references/binding"
	"posthouse/mailstore/access"
	"posthouse/mailstore/mime"
	"posthouse/mesh/textsearch"
)

// functions are what templates may call beside the built-in ones.
var functions = template.FuncMap{
	"utc":        func(t time.Time) string { return t.UTC().Format(time.RFC3339) },
	"mb":         func(bytes int64) int64 { return bytes >> 20 },
	"join":       strings.Join,
	"mailbox":    mime.SplitAddress,
	"quoteName":  mime.QuoteName,
	"withoutIDs": binding.DisplayText,
	"bitRate":    apitypes.FormatBitRate,
	// typed returns the command if a next step consists of one to run as root.
	"typed": func(s string) string {
		command, ok := strings.CutPrefix(s, "As root: ")
		if !ok {
			return ""
		}
		return command
	},
	// deleted reports whether an address stands in for a deleted user; readable hides the user's ID in it.
	"deleted": binding.IsPlaceholder, "readable": binding.Display,
	// isHeading reports whether a line of a confirmation introduces the lines after it.
	"isHeading": func(line string) bool { return strings.HasSuffix(line, ":") },
	"addresses": func(all []string) string {
		readable := make([]string, len(all))
		for i, address := range all {
			readable[i] = binding.Display(address)
		}
		return strings.Join(readable, ", ")
	},
	"add":     func(a, b int) int { return a + b },
	"pair":    func(here, atSource int) string { return importreport.FormatPair(here, atSource, " / ") },
	"differs": differs,
	// unsure returns the names in a list that have no exact match.
	"unsure": func(all []apitypes.ListedName) []apitypes.ListedName {
		return slices.DeleteFunc(slices.Clone(all), func(x apitypes.ListedName) bool { return x.Exact })
	},
}

// frame is the data that every page receives.
type frame struct {
	Title, Page string
	Actor       apitypes.Actor
	Webmail     *own // nil unless the administrator is also a webmail user
	HasMailbox  bool // the administrator has a mailbox
	HasLogo     bool // the company has set its own logo
	Status      apitypes.Status
	Command     string          // the equivalent CLI command
	JSON        string          // the equivalent API path
	Search      string          // the search text
	ActionError *apitypes.Error // why the submitted action failed
	Message     string          // the result of the submitted action
	Warning     string          // what that action has not achieved
	Languages   []tongue        // links to the page in each language
	Body        any
	// RefreshSeconds is set by a page that only shows the state of the mesh. It is compressed, and updated in place at
	// this interval and whenever the health changes.
	RefreshSeconds int
	Consoles       []choice // where to go if this office stops responding

	file string // the template; "" for Page
	path string // of the page's URL, which determines its place in the navigation
}

// can lists the parts of the console that a role may use.
type can struct{ Mesh, Company, People, Security, Archive bool }

// ManagedOffice returns the office to which an office administrator is restricted, or "" for other
// roles.
func (x *frame) ManagedOffice() string {
	for _, m := range x.Status.Members {
		if x.Actor.Role == apitypes.OfficeAdmin && m.ID == x.Actor.Office.String() {
			return m.Name
		}
	}
	return ""
}

// Can returns the administrator's permissions, for use in templates.
func (x *frame) Can() can { return whatCan(x.Actor.Role) }

// permissions holds the operation that decides each field of can.
var permissions = map[string]api.Operation{
	"Mesh":     api.CreateToken,
	"Company":  api.ChangeSettings,
	"People":   api.CreateUser,
	"Security": api.SearchSignIns,
	"Archive":  api.SearchArchive,
}

func whatCan(r apitypes.Role) can {
	may := func(name string) bool { return api.IsAllowed(r, permissions[name]) }
	return can{Mesh: may("Mesh"), Company: may("Company"), People: may("People"), Security: may("Security"), Archive: may("Archive")}
}

// page returns the handler for a page that requires a session. It also renders the page again after a failed action.
func (s *Server) page(f func(context.Context, *frame, *http.Request) error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		starting := s.starting(r) // before actor: the node may be ready in between
		who := s.actor(r)
		why, undone := r.Context().Value(undoneKey{}).(error)
		switch {
		case who.Role == "" && starting != nil:
			s.sorry(w, r, starting, r.URL.Path)
			return
		case who.Role == "":
			http.Redirect(w, r, loginFirst(r.URL.RequestURI()), http.StatusSeeOther)
			return
		case first(w, r, who, r.URL.RequestURI()):
			return
		case who.Role == apitypes.Auditor && r.URL.Path == "/" && !undone:
			http.Redirect(w, r, "/archive", http.StatusSeeOther)
			return
		}
		ctx := apitypes.WithActor(r.Context(), who)
		x, code := &frame{Actor: who}, http.StatusOK
		s.locate(x, r, r.URL)
		if undone {
			x.ActionError = s.explain(why)
			code = x.ActionError.Kind.HTTPStatus()
		} else if r.URL.Query().Has(undoneField) {
			x.ActionError = &apitypes.Error{Text: "The action was not completed. Try again."}
		} else if r.URL.Query().Has(saidField) {
			x.Message, x.Warning = s.said(r)
		}
		var err error
		isAuditing := who.Role == apitypes.Auditor &&
			(slices.Contains([]string{"/archive", holdsPath, auditPath, signInsPath}, r.URL.Path) || strings.HasPrefix(r.URL.Path, accountPath))
		if !isAuditing && who.PasswordChangeReason == "" { // these pages do not need the status
			x.Status, err = api.Status.Call(ctx, s.node)
			x.Consoles = otherConsoles(r, x.Status)
		}
		if err == nil {
			err = f(ctx, x, r)
		}
		switch {
		case err != nil && undone:
			s.sorry(w, r, why, r.URL.RequestURI())
		case err != nil:
			s.sorry(w, r, err, "")
		default:
			x.Title = cmp.Or(i18n.FromContext(ctx).T(placeTitle(x.path)), x.Title)
			s.render(w, r, code, cmp.Or(x.file, x.Page), x)
		}
	}
}

// locate fills in what the header, the navigation and the footer show for x.Actor on the page at the given URL.
func (s *Server) locate(x *frame, r *http.Request, page *url.URL) {
	x.Webmail = s.own(r, x.Actor)
	x.HasMailbox = s.d.Logins.AdminHasMailbox(x.Actor.Name)
	x.HasLogo = s.d.Logo.URL() != ""
	x.Languages = tongues(page)
	x.path = page.Path
}

// authorize returns a context with the request's administrator. If a sign-in or a password change is required first, it
// redirects to that page, which continues to next, and returns false.
func (s *Server) authorize(w http.ResponseWriter, r *http.Request, next string) (context.Context, bool) {
	who := s.actor(r)
	if who.Role == "" {
		http.Redirect(w, r, loginFirst(next), http.StatusSeeOther)
		return nil, false
	}
	return apitypes.WithActor(r.Context(), who), !first(w, r, who, next)
}

// resultPage returns a page for an action to respond with, or the error of load.
func (s *Server) resultPage(ctx context.Context, load func(*frame) error) (err error) {
	x := frame{Actor: apitypes.ActorFromContext(ctx)}
	if x.Status, err = api.Status.Call(ctx, s.node); err == nil {
		err = load(&x)
	}
	return cmp.Or(err, error(&page{x.file, x}))
}

// explain returns the user-facing form of an error, and logs an internal one.
func (s *Server) explain(err error) *apitypes.Error {
	if e, ok := errors.AsType[*apitypes.Error](err); ok && e.Code != "internal" {
		return e
	}
	s.d.Log.Error("page request failed", "err", err)
	return apitypes.Errorf(apitypes.Internal, "internal", "An internal error occurred at this office. See its log for details.")
}

func errPageNotFound() error {
	return apitypes.Errorf(apitypes.NotFound, "page.unknown", "Page not found.")
}

// sorry responds with an error page that links to back.
func (s *Server) sorry(w http.ResponseWriter, r *http.Request, err error, back string) {
	e := s.explain(err)
	s.render(w, r, e.Kind.HTTPStatus(), "sorry", map[string]any{"Title": "Action not completed", "Error": e, "Back": cmp.Or(back, "/")})
}

func (s *Server) render(w http.ResponseWriter, r *http.Request, code int, name string, data any) {
	var b bytes.Buffer
	if err := s.pages.Execute(&b, i18n.FromContext(r.Context()), name+".html", data); err != nil {
		s.d.Log.Error("render page", "page", name, "err", err)
		http.Error(w, "This page could not be displayed.", http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.Header().Set("Cache-Control", "no-store")
	if x, ok := data.(*frame); ok && x.RefreshSeconds > 0 {
		writeCompressed(w, r, code, b.Bytes())
		return
	}
	w.WriteHeader(code)
	var unsaved *edit
	if r.Context().Value(undoneKey{}) != nil || r.PostForm.Has(previewField) {
		unsaved, _ = r.Context().Value(editKey{}).(*edit)
	}
	w.Write(addShownValues(b.Bytes(), unsaved))
}

const mostRows = 200 // of a table

func has(q string, texts ...string) bool {
	return textsearch.Words(q, access.Fold).Matches(texts...)
}

type choice struct{ Value, Text string }
