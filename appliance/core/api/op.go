package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"

	"posthouse/appliance/core/apitypes"
	"posthouse/mesh/peerjson"
)

// Read is a read-only operation without a request body. Its string value is its URL path, relative to
// Prefix. A GET request to that URL returns R as JSON.
type Read[R any] string

// Op is an operation that takes a request or changes state. It is called with a POST of Q as JSON
// and returns R as JSON.
type Op[Q, R any] string

// None is the request or response type of an operation that takes no input or returns no result.
type None struct{}

// Route is an operation bound to its handler.
type Route struct {
	Operation
	// HasConfirmation is true if the operation can describe the effect of a destructive request
	// beforehand, for the administrator to confirm.
	HasConfirmation bool
	handler         http.HandlerFunc
	// An Op has these instead of a handler.
	path                       string
	perform, buildConfirmation untypedHandler
}

// Guard returns a copy of routes in which check must accept each request before it is performed or its confirmation is
// built. The request is a pointer to the operation's request type. A Read has no request and is not checked.
func Guard(routes []Route, check func(ctx context.Context, o Operation, request any) error) []Route {
	guarded := slices.Clone(routes)
	for i, r := range routes {
		guard := func(next untypedHandler) untypedHandler {
			return func(ctx context.Context, request any) (any, error) {
				if err := check(ctx, r.Operation, request); err != nil {
					return nil, err
				}
				return next(ctx, request)
			}
		}
		guarded[i].perform, guarded[i].buildConfirmation = guard(r.perform), guard(r.buildConfirmation)
	}
	return guarded
}

// Restrict is like Guard for a check that needs no request, and so also applies to a Read.
func Restrict(routes []Route, check func(context.Context, Operation) error) []Route {
	restricted := Guard(routes, func(ctx context.Context, o Operation, _ any) error { return check(ctx, o) })
	for i, route := range routes {
		if route.handler == nil {
			continue
		}
		restricted[i].handler = func(w http.ResponseWriter, r *http.Request) {
			if err := check(r.Context(), route.Operation); err != nil {
				WriteError(w, err)
				return
			}
			route.handler(w, r)
		}
	}
	return restricted
}

// The compiler generates the methods of Read and Op for each of several hundred operations, in every
// package that uses them. They therefore only convert types and leave the work to ordinary functions.

// Handle returns a Route that performs the operation with f.
func (r Read[R]) Handle(f func(context.Context) (R, error)) Route {
	return Route{Operation: r, handler: serveRead(func(ctx context.Context) (any, error) { return f(ctx) })}
}

// Handle returns a Route that performs the operation with f and needs no confirmation.
func (o Op[Q, R]) Handle(f func(context.Context, Q) (R, error)) Route {
	return newRoute(o, string(o), func(ctx context.Context, q any) (any, error) { return f(ctx, *q.(*Q)) }, nil)
}

// untypedHandler performs an operation. The request is a pointer to the operation's request type.
type untypedHandler func(ctx context.Context, request any) (response any, err error)

// requestMaker is an Op of any type.
type requestMaker interface {
	Operation
	newRequest() any
}

func (Op[Q, R]) newRequest() any { return new(Q) }

// newRoute binds an Op to its handlers. buildConfirmation is nil if the Op needs no confirmation.
func newRoute(o requestMaker, path string, perform, buildConfirmation untypedHandler) Route {
	hasConfirmation := buildConfirmation != nil
	if !hasConfirmation {
		buildConfirmation = func(context.Context, any) (any, error) { return apitypes.Confirmation{}, nil }
	}
	return Route{Operation: o, HasConfirmation: hasConfirmation, path: path, perform: perform, buildConfirmation: buildConfirmation}
}

func serveRead(f func(context.Context) (any, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		response, err := f(r.Context())
		answer(w, response, err)
	}
}

func serveOp(o requestMaker, path string, f untypedHandler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		request := o.newRequest()
		d := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxRequest))
		d.DisallowUnknownFields()
		if err := d.Decode(request); err != nil && !errors.Is(err, io.EOF) {
			WriteError(w, apitypes.Errorf(apitypes.Usage, "request", "Invalid request for %s: %v.", path, err))
			return
		}
		response, err := f(requestContext(r), request)
		answer(w, response, err)
	}
}

// requestHeader carries the request ID that the calls of one command share. It is read only on the control socket.
const requestHeader = "X-Posthouse-Request"

// requestContext returns the context of r with a request ID for the audit log.
func requestContext(r *http.Request) context.Context {
	ctx := r.Context()
	if apitypes.RequestFromContext(ctx) != 0 {
		return ctx
	}

	id, err := strconv.ParseUint(r.Header.Get(requestHeader), 16, 64)
	if err == nil && apitypes.ActorFromContext(ctx).Name == apitypes.LocalActor {
		return apitypes.WithRequest(ctx, id)
	}
	return apitypes.WithNewRequest(ctx)
}

// NoResult adapts a function that returns only an error to the signature of an operation that
// returns None.
func NoResult[Q any](f func(context.Context, Q) error) func(context.Context, Q) (None, error) {
	return func(ctx context.Context, q Q) (None, error) { return None{}, f(ctx, q) }
}

// Call performs the operation on the node that c connects to and returns the response.
func (r Read[R]) Call(ctx context.Context, c *Client) (response R, err error) {
	err = c.exchange(ctx, http.MethodGet, string(r), nil, &response)
	return response, err
}

// Call performs the operation on the node that c connects to and returns the response. It requests
// confirmation first if ctx comes from WithConfirmer.
func (o Op[Q, R]) Call(ctx context.Context, c *Client, q Q) (response R, err error) {
	err = c.call(ctx, o, string(o), q, &response)
	return response, err
}

// Do is like Call but discards the response.
func (o Op[Q, R]) Do(ctx context.Context, c *Client, q Q) error {
	return c.call(ctx, o, string(o), q, new(R))
}

func (c *Client) call(ctx context.Context, o Operation, path string, request, response any) error {
	if err := c.confirm(ctx, o, path, request); err != nil {
		return err
	}
	if err := c.post(ctx, path, request, response); err != nil {
		return err
	}
	noteWithdrawal(ctx, o, request)
	return nil
}

func (c *Client) post(ctx context.Context, path string, request, response any) error {
	body, err := json.Marshal(request)
	if err != nil {
		return fmt.Errorf("encode request: %w", err)
	}
	return c.exchange(ctx, http.MethodPost, path, body, response)
}

// exchange sends a request and decodes the JSON that it returns into response.
func (c *Client) exchange(ctx context.Context, method, path string, body []byte, response any) error {
	resp, err := c.do(ctx, method, path, body)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	var r io.Reader = resp.Body
	if c.isPeer {
		r = peerjson.NewReader(r, response)
	}
	if err := json.NewDecoder(r).Decode(response); err != nil {
		return fmt.Errorf("decode response: %w", err)
	}
	return nil
}
