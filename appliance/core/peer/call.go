package peer

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/mesh"
	"posthouse/mesh/peerjson"
)

// maxErrorBytes limits StatusError.Text.
const maxErrorBytes = 1 << 10

// None is the type of an absent body. A call whose response is None succeeds with status 204 instead of 200.
type None struct{}

// Raw is the type of a body that is sent as it is, such as plain text or CBOR.
type Raw []byte

// Func performs a request. A pointer request that comes from another office is never nil. The text
// of the error is sent to the calling office.
type Func[Req, Resp any] func(ctx context.Context, from Caller, q Req) (Resp, error)

// Call declares one kind of request between offices. Path, From, MaxBytes and Timeout are mandatory.
type Call[Req, Resp any] struct {
	// Method is the HTTP method. The default is POST.
	Method string
	Path   string
	From   From
	// MaxBytes limits the body of the request.
	MaxBytes int64
	// MaxResponseBytes limits the body of the response. The default is MaxBytes.
	MaxResponseBytes int64
	// Timeout limits both the caller's wait and the handler's work.
	Timeout time.Duration
	// IsStrict refuses requests with unknown JSON fields, where ignoring part of a request would do harm.
	IsStrict bool
	// Errors maps status codes to errors in both directions: a handler's error that wraps one of them is
	// sent as its status, and Do returns an error that wraps it again. An entry for 400, 403 or 404 replaces
	// ErrInvalid, ErrForbidden or ErrOlder as the result of Do.
	Errors map[int]error
	// FailureStatus is the status of a handler's other errors. The default is 503.
	FailureStatus int

	user  string
	local Func[Req, Resp]
}

// As returns a copy of c that calls on behalf of the user with the given address.
func (c Call[Req, Resp]) As(user string) Call[Req, Resp] {
	c.user = user
	return c
}

// Local returns a copy of c whose Do calls serve directly if the destination is this office. Such a call
// is subject to Timeout, but not to From or the size limits, and returns the error of serve unchanged.
func (c Call[Req, Resp]) Local(serve Func[Req, Resp]) Call[Req, Resp] {
	c.local = serve
	return c
}

// Handle returns the endpoint that performs c with serve. It panics if a mandatory field of c is unset.
func (c Call[Req, Resp]) Handle(offices Offices, serve Func[Req, Resp]) Endpoint {
	if c.Path == "" || c.MaxBytes <= 0 || c.Timeout <= 0 {
		panic(fmt.Sprintf("peer: call %q lacks a path, a size limit or a timeout", c.Path))
	}
	return Guard(offices, c.method()+" "+c.Path, c.From, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := c.respond(r, serve)
		if err != nil {
			http.Error(w, err.Error(), c.statusOf(err))
			return
		}
		w.WriteHeader(successStatus[Resp]())
		w.Write(body) // if this fails, the caller sees no response
	}))
}

func (c Call[Req, Resp]) respond(r *http.Request, serve Func[Req, Resp]) ([]byte, error) {
	ctx, cancel := context.WithTimeout(r.Context(), c.Timeout)
	defer cancel()
	q, err := decode[Req](r.Body, c.MaxBytes, c.IsStrict)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	result, err := serve(ctx, callerOf(ctx), q)
	if err != nil {
		return nil, err
	}
	return encode(result)
}

// Do performs the request at an office, which must be another office unless c comes from Local. If the
// office responds with a failure, the error wraps a *StatusError. If it does not respond, the error wraps
// ErrOffline. After an error from another office, the response is the zero value.
func (c Call[Req, Resp]) Do(ctx context.Context, offices Offices, to mesh.NodeID, q Req) (Resp, error) {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	if c.local != nil && to == offices.Self() {
		return c.local(ctx, Caller{Office: to, User: c.user}, q)
	}
	result, err := c.send(ctx, offices, to, q)
	if err != nil {
		return *new(Resp), fmt.Errorf("request %s: %w", c.Path, err)
	}
	return result, nil
}

func (c Call[Req, Resp]) send(ctx context.Context, offices Offices, to mesh.NodeID, q Req) (none Resp, err error) {
	if !offices.IsReachable(to) {
		return none, ErrOffline
	}
	body, err := encode(q)
	if err != nil {
		return none, err
	}
	r, err := http.NewRequestWithContext(ctx, c.method(), "http://"+to.String()+c.Path, bytes.NewReader(body))
	if err != nil {
		return none, err
	}
	api.ForwardClient(r)
	reply, err := offices.Transport(to, c.user).RoundTrip(r)
	if err != nil {
		return none, fmt.Errorf("%w: %w", ErrOffline, err)
	}
	defer reply.Body.Close()
	if reply.StatusCode != successStatus[Resp]() {
		text, _ := io.ReadAll(io.LimitReader(reply.Body, maxErrorBytes)) // the status is enough
		return none, &StatusError{Status: reply.StatusCode, Text: string(bytes.TrimSpace(text)), meaning: c.errorOf(reply.StatusCode)}
	}
	return decode[Resp](reply.Body, cmp.Or(c.MaxResponseBytes, c.MaxBytes), false)
}

func (c Call[Req, Resp]) method() string { return cmp.Or(c.Method, http.MethodPost) }

func (c Call[Req, Resp]) statusOf(err error) int {
	for _, status := range slices.Sorted(maps.Keys(c.Errors)) {
		if errors.Is(err, c.Errors[status]) {
			return status
		}
	}
	// A refusal that the handler received from a third office says nothing about the caller's request.
	switch _, isRelayed := errors.AsType[*StatusError](err); {
	case !isRelayed && errors.Is(err, ErrInvalid):
		return http.StatusBadRequest
	case !isRelayed && errors.Is(err, ErrForbidden):
		return http.StatusForbidden
	}
	return cmp.Or(c.FailureStatus, http.StatusServiceUnavailable)
}

func (c Call[Req, Resp]) errorOf(status int) error {
	if err, ok := c.Errors[status]; ok {
		return err
	}
	return map[int]error{http.StatusBadRequest: ErrInvalid, http.StatusForbidden: ErrForbidden, http.StatusNotFound: ErrOlder}[status]
}

func successStatus[Resp any]() int {
	if reflect.TypeFor[Resp]() == reflect.TypeFor[None]() {
		return http.StatusNoContent
	}
	return http.StatusOK
}

func encode(v any) ([]byte, error) {
	switch v := v.(type) {
	case None:
		return nil, nil
	case Raw:
		return v, nil
	}
	return json.Marshal(v)
}

// decode reads a body of at most limit bytes.
func decode[T any](r io.Reader, limit int64, isStrict bool) (v T, err error) {
	if _, isNone := any(v).(None); isNone {
		return v, nil
	}
	body, err := io.ReadAll(io.LimitReader(r, limit+1))
	if err != nil {
		return v, err
	}
	if int64(len(body)) > limit {
		return v, fmt.Errorf("the body exceeds %d bytes", limit)
	}
	if raw, isRaw := any(&v).(*Raw); isRaw {
		*raw = body
		return v, nil
	}
	decoder := json.NewDecoder(peerjson.NewReader(bytes.NewReader(body), &v))
	if isStrict {
		decoder.DisallowUnknownFields()
	}
	if err := decoder.Decode(&v); err != nil {
		return v, err
	}
	if _, err := decoder.Token(); err != io.EOF {
		return v, errors.New("the body continues after the JSON value")
	}
	if p := reflect.ValueOf(v); p.Kind() == reflect.Pointer && p.IsNil() {
		return v, errors.New("the body is null")
	}
	return v, nil
}
