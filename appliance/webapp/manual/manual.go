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
	"log/slog"
	"net/http"
	"path"
	"regexp"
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

// movedSections lists the former and the current place of each page and section that has moved.
//
//go:embed moved.txt
var movedSections string

// contentsName is the file of package docs that is the table of contents, also for readers of the repository.
const contentsName = "README"

// section is a group of pages in the table of contents.
type section struct {
	Title string
	Pages []apitypes.ManualPage
}

// contents returns the table of contents. Its source has a heading for each section, and a list item with a link for each page.
func contents() (sections []section) {
	source, _ := Source(contentsName)
	item := regexp.MustCompile(`(?m)^- \[(.+)\]\((.+)\.md\)$`)
	for _, text := range strings.Split(string(source), "\n## ")[1:] {
		title, list, _ := strings.Cut(text, "\n")
		s := section{Title: title}
		for _, link := range item.FindAllStringSubmatch(list, -1) {
			s.Pages = append(s.Pages, apitypes.ManualPage{Name: link[2], Title: link[1], Section: title, Path: prefix + link[2]})
		}
		sections = append(sections, s)
	}
	return sections
}

// forward leads from an anchor that a page used to have to the section's current URL. The server cannot redirect, because
// browsers do not send a URL's fragment. The page therefore keeps the anchor as a hidden link, which static/manual.js follows.
type forward struct{ ID, URL string }

// forwardsOf returns the former anchors of a page.
func forwardsOf(name string) (forwards []forward) {
	for line := range strings.Lines(movedSections) {
		if rest, ok := strings.CutPrefix(line, name+"#"); ok {
			id, place, _ := strings.Cut(strings.TrimSpace(rest), " ")
			forwards = append(forwards, forward{ID: id, URL: prefix + place})
		}
	}
	return forwards
}

// movedPages maps the name of each former page to the URL of the page that replaces it.
func movedPages() map[string]string {
	urls := map[string]string{}
	for line := range strings.Lines(movedSections) {
		name, place, ok := strings.Cut(strings.TrimSpace(line), " ")
		if ok && !strings.Contains(name, "#") { // neither a section nor a comment
			urls[name] = prefix + place
		}
	}
	return urls
}

// Pages lists the manual's pages in reading order.
func Pages() (pages []apitypes.ManualPage) {
	for _, s := range contents() {
		pages = append(pages, s.Pages...)
	}
	return pages
}

// unlistedPages returns the pages that are only for contributors. The table of contents omits them, but they are still served,
// because releases have published their URLs.
func unlistedPages() []apitypes.ManualPage {
	return []apitypes.ManualPage{{Name: "stored", Title: "Stored formats", Path: prefix + "stored"}}
}

// Source returns the Markdown text of a page, or false if there is no page with that name.
func Source(name string) ([]byte, bool) {
	source, err := docs.Files.ReadFile(name + ".md")
	return source, err == nil
}

// Part returns the routes and the operation to register with the node.
func Part(log *slog.Logger) part.Part {
	list := func(context.Context) ([]apitypes.ManualPage, error) { return Pages(), nil }
	return part.Part{Name: "manual",
		Securing:       part.NothingToSecure("it stores nothing for a user"),
		Ops:            []api.Route{api.ManualPages.Handle(list)},
		PublicHandlers: map[string]http.Handler{"GET " + prefix: newHandler(log)}}
}

// view is the data of pages/manual.html. Its Name is "" for the table of contents.
type view struct {
	apitypes.ManualPage
	document
	Sections  []section
	Forwards  []forward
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
	moved          map[string]string
	missing        func() (response, error)
	static, images http.Handler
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
			static: layout.FileServer(files, "static", prefix), images: layout.FileServer(docs.Files, ".", prefix),
			moved: movedPages(), log: log}
		for _, page := range append(Pages(), unlistedPages()...) {
			h.pages[page.Name] = once(view{ManualPage: page, Forwards: forwardsOf(page.Name)})
		}
		return h
	})
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { create().ServeHTTP(w, r) })
}

// ServeHTTP serves a page of the manual, its table of contents, its style sheet or script, or an image.
func (h *handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("X-Robots-Tag", "noindex")
	name := strings.TrimPrefix(r.URL.Path, prefix)
	switch extension := path.Ext(name); {
	case extension == ".css", extension == ".js":
		h.static.ServeHTTP(w, r)
	case extension == ".png", extension == ".svg":
		h.images.ServeHTTP(w, r)
	case h.pages[name] != nil:
		h.send(w, r, http.StatusOK, h.pages[name])
	case h.moved[name] != "":
		http.Redirect(w, r, h.moved[name], http.StatusFound)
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
