// Package manual serves the manual (package docs) as HTML under /help/. The pages need no sign-in, because they are the
// same on every installation of a version.
package manual

import (
	"bytes"
	"compress/gzip"
	"context"
	"crypto/sha256"
	"embed"
	"fmt"
	"html/template"
	"io/fs"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/users/layout"
	"posthouse/docs"
)

// prefix is the path of the table of contents, and of everything else that the package serves.
const prefix = "/help/"

//go:embed pages static
var files embed.FS

// section is a group of pages in the table of contents.
type section struct {
	Title string
	Pages []apitypes.ManualPage
}

// contents returns the table of contents. A page that is not listed here appears at the end of "Administration".
func contents() []section {
	const administration = 1
	outline := []struct{ title, names string }{
		{"For users", "webmail calendar contacts mail-clients"},
		{"Administration", "installation layouts offices users migration renames security domains mailing-lists filtering replicas backup " +
			"recovery snapshots updates proxies monitoring troubleshooting"},
		{"Reference", "limits failover commands configuration api stored"},
		{"Evaluation and development", "demo flow performance simulator scenarios testing releases"},
	}
	unlisted, _ := fs.Glob(docs.Files, "*.md") // the pattern is valid
	sections := make([]section, len(outline))
	add := func(i int, name string) {
		if source, ok := Source(name); ok {
			title, _, _ := bytes.Cut(source, []byte("\n"))
			sections[i].Pages = append(sections[i].Pages,
				apitypes.ManualPage{Name: name, Title: string(bytes.TrimLeft(title, "# ")), Section: outline[i].title, Path: prefix + name})
		}
	}
	for i, group := range outline {
		sections[i].Title = group.title
		for name := range strings.FieldsSeq(group.names) {
			add(i, name)
			unlisted = slices.DeleteFunc(unlisted, func(file string) bool { return file == name+".md" })
		}
	}
	for _, file := range unlisted {
		add(administration, strings.TrimSuffix(file, ".md"))
	}
	return sections
}

// Pages lists the manual's pages in reading order.
func Pages() (pages []apitypes.ManualPage) {
	for _, s := range contents() {
		pages = append(pages, s.Pages...)
	}
	return pages
}

// Source returns the Markdown text of a page, or false if there is no page with that name.
func Source(name string) ([]byte, bool) {
	source, err := docs.Files.ReadFile(name + ".md")
	return source, err == nil
}

// Part returns the routes and the operation to register with the node.
func Part(log *slog.Logger) part.Part {
	list := func(context.Context) ([]apitypes.ManualPage, error) { return Pages(), nil }
	return part.Part{Name: "manual", Ops: []api.Route{api.ManualPages.Handle(list)},
		PublicHandlers: map[string]http.Handler{"GET " + prefix: newHandler(log)}}
}

// view is the data of pages/manual.html. Its Name is "" for the table of contents.
type view struct {
	apitypes.ManualPage
	document
	Sections  []section
	IsMissing bool // the requested page does not exist
}

// response is a rendered page.
type response struct {
	plain, compressed []byte
	etag              string
}

// handler renders each page once, on its first request, so that anonymous requests stay cheap.
type handler struct {
	pages          map[string]func() (response, error)
	missing        func() (response, error)
	styles, images http.Handler
	log            *slog.Logger
}

func newHandler(log *slog.Logger) http.Handler {
	create := sync.OnceValue(func() *handler {
		sections := contents()
		once := func(v view) func() (response, error) {
			v.Sections = sections
			return sync.OnceValues(func() (response, error) { return render(v) })
		}
		h := &handler{pages: map[string]func() (response, error){"": once(view{})}, missing: once(view{IsMissing: true}),
			styles: layout.FileServer(files, "static", prefix), images: layout.FileServer(docs.Files, ".", prefix), log: log}
		for _, page := range Pages() {
			h.pages[page.Name] = once(view{ManualPage: page})
		}
		return h
	})
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { create().ServeHTTP(w, r) })
}

// ServeHTTP serves a page of the manual, its table of contents, a style sheet or an image.
func (h *handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("X-Robots-Tag", "noindex")
	switch name := strings.TrimPrefix(r.URL.Path, prefix); {
	case strings.HasSuffix(name, ".css"):
		h.styles.ServeHTTP(w, r)
	case strings.HasSuffix(name, ".png"):
		h.images.ServeHTTP(w, r)
	case h.pages[name] != nil:
		h.send(w, r, http.StatusOK, h.pages[name])
	default:
		h.send(w, r, http.StatusNotFound, h.missing)
	}
}

func (h *handler) send(w http.ResponseWriter, r *http.Request, code int, render func() (response, error)) {
	page, err := render()
	if err != nil {
		h.log.Error("render page", "page", "manual", "err", err)
		http.Error(w, "This page could not be displayed.", http.StatusInternalServerError)
		return
	}
	header, body := w.Header(), page.plain
	header.Set("Cache-Control", "no-cache")
	header.Set("Vary", "Accept-Encoding")
	header.Set("Etag", page.etag)
	if code == http.StatusOK && r.Header.Get("If-None-Match") == page.etag {
		w.WriteHeader(http.StatusNotModified)
		return
	}
	header.Set("Content-Type", "text/html; charset=utf-8")
	if strings.Contains(r.Header.Get("Accept-Encoding"), "gzip") {
		header.Set("Content-Encoding", "gzip")
		body = page.compressed
	}
	w.WriteHeader(code)
	w.Write(body)
}

func render(v view) (response, error) {
	frame, err := template.ParseFS(files, "pages/manual.html")
	if source, ok := Source(v.Name); ok && err == nil {
		v.document, err = convert(source)
	}
	var plain, compressed bytes.Buffer
	if err == nil {
		err = frame.Execute(&plain, v)
	}
	if err != nil {
		return response{}, fmt.Errorf("render the manual page %q: %w", v.Name, err)
	}
	w := gzip.NewWriter(&compressed)
	w.Write(plain.Bytes()) // writing to a buffer cannot fail
	w.Close()
	sum := sha256.Sum256(plain.Bytes())
	return response{plain.Bytes(), compressed.Bytes(), fmt.Sprintf(`W/"%x"`, sum[:8])}, nil
}
