package ui

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// A form that edits stored values must not undo what others changed while it was open. Such a form carries the values
// that it showed. When it is submitted, the page is rendered again to obtain the current values, and the user's changes
// are applied to those. The action sees only the result. See "Concurrent edits" in admin/DESIGN.md.

const (
	shownField   = "shown_values" // holds an encoded shownForm; scripts omit it, and their fields are taken as they are
	previewField = "preview"      // names a button that shows the form again without saving it
	// catchUpTimeout limits the wait for the master's latest changes. Without a master, the action reports the problem.
	catchUpTimeout = 2 * time.Second
)

// shownForm is the state of a form when it was rendered.
type shownForm struct {
	URL    string     `json:"url"`
	Values url.Values `json:"values"`
}

// edit is the submission of an edit form. It is stored in the request's context under editKey.
type edit struct {
	current *editForm
	merged  url.Values
	changed map[string]bool // the fields that the user changed
}

type editKey struct{}

// isChanged reports whether the user changed a field. All fields of a script's request count as changed.
func isChanged(r *http.Request, name string) bool {
	e, ok := r.Context().Value(editKey{}).(*edit)
	return !ok || e.changed[name]
}

// dropUnchanged removes the visible fields that the user did not change, for actions that leave absent fields as they are.
func dropUnchanged(r *http.Request) {
	if e, ok := r.Context().Value(editKey{}).(*edit); ok {
		maps.DeleteFunc(r.PostForm, func(name string, _ []string) bool {
			f := e.current.fields[name]
			return f != nil && !f.isHidden && !e.changed[name]
		})
	}
}

// baseForm returns the values to which the user's changes were applied, or nil for a script's request. An operation that
// receives them with the result also preserves later changes.
func baseForm(r *http.Request) url.Values {
	e, ok := r.Context().Value(editKey{}).(*edit)
	if !ok {
		return nil
	}
	values := url.Values{}
	for name, f := range e.current.fields {
		values[name] = f.values
	}
	return values
}

// baseList returns the entries of a field of baseForm. It is nil for a script's request and for a field that is not sent.
func baseList(r *http.Request, name string) []string {
	if base := baseForm(r); base.Has(name) && r.PostForm.Has(name) {
		return append([]string{}, names(base.Get(name))...)
	}
	return nil
}

// ifPresent returns the value of a field without surrounding white space, or nil if the form lacks the field.
func ifPresent(r *http.Request, name string) *string {
	if !r.PostForm.Has(name) {
		return nil
	}
	return new(strings.TrimSpace(r.PostFormValue(name)))
}

// checkbox returns the state of a checkbox, or nil if the user did not change it.
func checkbox(r *http.Request, name string) *bool {
	if !isChanged(r, name) {
		return nil
	}
	return new(r.PostFormValue(name) != "")
}

// mergeEdit returns a copy of r whose form holds the current values with the user's changes, or r itself if it does not
// come from an edit form. With an error, back is the page that shows the form.
func (s *Server) mergeEdit(r *http.Request, pages http.Handler) (_ *http.Request, back string, err error) {
	if !r.PostForm.Has(shownField) {
		return r, "", nil
	}
	var shown shownForm
	encoded, err := base64.RawURLEncoding.DecodeString(r.PostForm.Get(shownField))
	if err != nil || json.Unmarshal(encoded, &shown) != nil {
		return r, "", errOutdatedForm()
	}
	page, err := r.URL.Parse(ours(shown.URL))
	if err != nil || strings.HasPrefix(page.Path, api.Prefix) {
		return r, "", errOutdatedForm()
	}
	ctx, cancel := context.WithTimeout(r.Context(), catchUpTimeout)
	s.d.Company.WaitUntilCaughtUp(ctx)
	cancel()
	rendered := pageBuffer{header: http.Header{}}
	pages.ServeHTTP(&rendered, asPageRequest(r.Context(), r, page))
	for f := range editForms(rendered.body.Bytes()) {
		if f.action == r.URL.Path && f.url == shown.URL {
			e := &edit{current: f, merged: url.Values{}, changed: map[string]bool{}}
			err := e.merge(shown.Values, r.PostForm)
			r = r.WithContext(context.WithValue(r.Context(), editKey{}, e))
			r.PostForm, r.Form = maps.Clone(e.merged), nil
			r.PostForm.Del(shownField)
			r.PostForm.Del(confirmField)
			return r, page.String(), err
		}
	}
	return r, page.String(), errOutdatedForm()
}

func errOutdatedForm() error {
	return apitypes.Errorf(apitypes.Conflict, "form.outdated",
		"The item that you were editing has changed or is no longer available. Your changes were not saved.")
}

// merge fills in merged and changed, also if it returns a conflict.
func (e *edit) merge(shown, submitted url.Values) (conflict error) {
	for name, values := range submitted {
		if _, wasShown := shown[name]; !wasShown {
			e.merged[name] = values // such as a button
		} else if e.current.fields[name] == nil && !sameValues(values, shown[name]) {
			conflict = errOutdatedForm()
		}
	}
	for name := range e.current.fields {
		_, wasShown := shown[name]
		e.changed[name] = wasShown && !sameValues(submitted[name], shown[name])
	}
	isEdited := slices.Contains(slices.Collect(maps.Values(e.changed)), true)
	for _, name := range e.current.names {
		f, mine := e.current.fields[name], submitted[name]
		values := f.values
		if e.changed[name] {
			values = mine
		}
		switch {
		case f.isHidden || sameValues(f.values, shown[name]) || sameValues(f.values, mine):
		case e.changed[name] && f.separator != "":
			base := append([]string{}, names(shown.Get(name))...) // the merge is symmetric, and this way the user's additions come last
			values = []string{strings.Join(apitypes.MergeList(base, names(f.values[0]), names(submitted.Get(name)), strings.ToLower), f.separator)}
		case conflict == nil && (e.changed[name] || isEdited && e.current.isCoupled):
			conflict = f.conflict()
		}
		if e.merged[name] = values; len(values) == 0 {
			delete(e.merged, name)
		}
	}
	return conflict
}

// sameValues ignores the differences that browsers introduce: line endings and surrounding white space.
func sameValues(a, b []string) bool {
	normal := func(s string) string { return strings.TrimSpace(strings.ReplaceAll(s, "\r\n", "\n")) }
	return slices.EqualFunc(a, b, func(x, y string) bool { return normal(x) == normal(y) })
}

func (f *formField) conflict() error {
	err := apitypes.Errorf(apitypes.Conflict, "form.conflict", "Someone else changed “%s” while this page was open.", f.label)
	if f.display != "" {
		err = err.WithText("Someone else changed “%s” to “%s” while this page was open.", f.label, f.display)
	}
	return err.WithNext("Your changes were not saved. Check them and save again.")
}

// asPageRequest returns a GET request for page with the session and language of r.
func asPageRequest(ctx context.Context, r *http.Request, page *url.URL) *http.Request {
	get := r.Clone(ctx)
	get.Method, get.URL, get.Form, get.PostForm = http.MethodGet, page, nil, nil
	return get
}

// pageBuffer is an http.ResponseWriter that keeps an HTML response and refuses any other, such as a large export.
type pageBuffer struct {
	header http.Header
	body   bytes.Buffer
}

// Header implements http.ResponseWriter.
func (p *pageBuffer) Header() http.Header { return p.header }

// WriteHeader implements http.ResponseWriter. The status is not needed, because an error page has no edit form.
func (p *pageBuffer) WriteHeader(int) {}

// Write implements http.ResponseWriter.
func (p *pageBuffer) Write(b []byte) (int, error) {
	if !strings.HasPrefix(p.header.Get("Content-Type"), "text/html") {
		return 0, errors.ErrUnsupported
	}
	return p.body.Write(b)
}
