// Package api defines a node's operations and carries them over HTTP as JSON. A node serves the
// operations on its control socket and under /api/v1 of the admin console (see Op.Handle). The command
// line, the admin console and other nodes call them (see Op.Call). Other packages implement them.
//
// Each operation is declared once, with its path, roles and effect, in the ops_*.go file of its
// topic. Its comment is published in the API reference, which make docs regenerates.
//
// An error response is a JSON object {"code","text","next"} with the HTTP status of the error's
// kind.
package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"posthouse/appliance/core/apitypes"
)

// Prefix is the URL path prefix of all operations.
const Prefix = "/api/v1/"

// maxRequest bounds a request body, in bytes; a group of 10,000 fits.
const maxRequest = 4 << 20

// WatchFunc calls f with the current status and again after each change, until ctx is done or f
// returns false.
type WatchFunc func(ctx context.Context, f func(apitypes.Status) bool) error

// Handler returns a handler that serves the given operations. At the path "events", the handler
// streams the status updates that watch provides. The caller must put the actor in each request's
// context.
func Handler(ops []Route, watch WatchFunc) http.Handler {
	mux := http.NewServeMux()
	for _, o := range ops {
		allowed := func(h http.HandlerFunc) http.HandlerFunc {
			return func(w http.ResponseWriter, r *http.Request) {
				if err := mayNot(apitypes.ActorFromContext(r.Context()), o.Operation); err != nil {
					WriteError(w, err)
					return
				}
				h(w, r)
			}
		}
		op, hasRequest := o.Operation.(requestMaker)
		if !hasRequest {
			mux.HandleFunc(o.Pattern(), allowed(o.handler))
			continue
		}
		mux.HandleFunc(o.Pattern(), allowed(serveOp(op, o.path, o.perform)))
		mux.HandleFunc(strings.Replace(o.Pattern(), Prefix, Prefix+ConfirmationPath, 1), allowed(serveOp(op, o.path, o.buildConfirmation)))
	}
	mux.HandleFunc("GET "+OpenAPIPath, serveOpenAPI)
	mux.HandleFunc("GET "+Prefix+"events", func(w http.ResponseWriter, r *http.Request) { events(watch, w, r) })
	return mux
}

func answer(w http.ResponseWriter, a any, err error) {
	if err != nil {
		WriteError(w, err)
		return
	}
	w.Header().Set("Content-Type", "application/json; charset=utf-8")
	w.Header().Set("Cache-Control", "no-store")
	e := json.NewEncoder(w)
	e.SetIndent("", "  ")
	e.Encode(a) // an error here is the client's line: nobody is left to tell
}

// WriteError responds with an error as a failed operation does.
func WriteError(w http.ResponseWriter, err error) {
	var e *apitypes.Error
	if !errors.As(err, &e) {
		e = &apitypes.Error{Kind: apitypes.Internal, Code: "internal", Text: err.Error() + "."}
	}
	w.Header().Set("Content-Type", "application/json; charset=utf-8")
	w.WriteHeader(e.Kind.HTTPStatus())
	json.NewEncoder(w).Encode(e)
}

// events is the live status as server-sent events, one JSON status each.
func events(watch WatchFunc, w http.ResponseWriter, r *http.Request) {
	if err := mayNot(apitypes.ActorFromContext(r.Context()), Status); err != nil {
		WriteError(w, err)
		return
	}
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("Cache-Control", "no-store")
	rc := http.NewResponseController(w)
	valid := apitypes.ActorFromContext(r.Context()).Valid
	watch(r.Context(), func(s apitypes.Status) bool {
		if valid != nil && !valid() {
			return false
		}
		b, err := json.Marshal(s)
		if err != nil {
			return false
		}
		if _, err := fmt.Fprintf(w, "event: status\ndata: %s\n\n", b); err != nil {
			return false
		}
		return rc.Flush() == nil
	})
}
