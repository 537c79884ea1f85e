package peer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/mesh"
)

const (
	candidate mesh.NodeID = iota + 1
	branch
	server
	unreachable
)

// office is a calling office. All of its requests go to endpoint.
type office struct {
	id       mesh.NodeID
	endpoint Endpoint
	user     string
}

func (o office) Self() mesh.NodeID               { return o.id }
func (o office) IsReachable(id mesh.NodeID) bool { return id != unreachable }
func (o office) IsCandidate(id mesh.NodeID) bool { return id == candidate }

func (o office) Transport(_ mesh.NodeID, user string) http.RoundTripper {
	o.user = user
	return o
}

func (o office) RoundTrip(r *http.Request) (*http.Response, error) {
	mux, w := http.NewServeMux(), httptest.NewRecorder()
	mux.Handle(o.endpoint.Pattern, o.endpoint.Handler)
	mux.ServeHTTP(w, r.WithContext(apitypes.WithActor(api.WithPeer(context.Background(), o.id), apitypes.Actor{Name: o.user})))
	return w.Result(), r.Context().Err()
}

type message struct {
	Text string `json:"text"`
}

func newCall[Req, Resp any]() Call[Req, Resp] {
	return Call[Req, Resp]{Path: "/test", From: AnyOffice, MaxBytes: 32, Timeout: time.Second}
}

func echo[T any](_ context.Context, _ Caller, q T) (T, error) { return q, nil }

func TestFrom(t *testing.T) {
	for _, c := range []struct {
		from   From
		caller Caller
		want   error
	}{
		{AnyOffice, Caller{Office: branch}, nil},
		{AnyOffice, Caller{}, ErrForbidden},
		{Candidates, Caller{Office: candidate}, nil},
		{Candidates, Caller{Office: branch, User: "eva@example.com"}, ErrForbidden},
		{ForUser, Caller{Office: branch, User: "eva@example.com"}, nil},
		{ForUser, Caller{Office: candidate}, ErrForbidden},
	} {
		call := newCall[None, None]()
		call.From = c.from
		endpoint := call.Handle(office{}, func(_ context.Context, from Caller, _ None) (None, error) {
			if from != c.caller || c.want != nil {
				t.Errorf("%s, %v: the handler was called by %v", c.from, c.caller, from)
			}
			return None{}, nil
		})
		_, err := call.As(c.caller.User).Do(t.Context(), office{id: c.caller.Office, endpoint: endpoint}, server, None{})
		if !errors.Is(err, c.want) {
			t.Errorf("%s, %v: got %v, want %v", c.from, c.caller, err, c.want)
		}
	}
}

func TestIncompleteCallIsRefused(t *testing.T) {
	for _, call := range []Call[None, None]{
		{Path: "/test", MaxBytes: 1, Timeout: 1},
		{Path: "/test", From: AnyOffice, Timeout: 1},
		{Path: "/test", From: AnyOffice, MaxBytes: 1},
		{From: AnyOffice, MaxBytes: 1, Timeout: 1},
	} {
		func() {
			defer func() {
				if recover() == nil {
					t.Errorf("%+v was accepted", call)
				}
			}()
			call.Handle(office{}, echo)
		}()
	}
}

func TestWireFormat(t *testing.T) {
	strict, get := newCall[*message, *message](), newCall[None, None]()
	strict.IsStrict, get.Method = true, http.MethodGet
	lenient := newCall[*message, *message]().Handle(office{}, echo)
	for _, c := range []struct {
		endpoint     Endpoint
		method, body string
		status       int
		want         string
	}{
		{lenient, "POST", `{"text":"a","new":1}` + "\n", 200, `{"text":"a"}`},
		{strict.Handle(office{}, echo), "POST", `{"text":"a","new":1}`, 400, "unknown field"},
		{lenient, "POST", `{"text":"` + strings.Repeat("a", 21) + `"}`, 200, "aaa"},
		{lenient, "POST", `{"text":"` + strings.Repeat("a", 22) + `"}`, 400, "exceeds 32 bytes"},
		{lenient, "POST", `null`, 400, "null"},
		{lenient, "POST", `{}}`, 400, "continues"},
		{lenient, "POST", ``, 400, "invalid request"},
		{newCall[Raw, Raw]().Handle(office{}, echo), "POST", "\x00cs", 200, "\x00cs"},
		{get.Handle(office{}, echo), "GET", "", 204, ""},
	} {
		r, _ := office{id: branch, endpoint: c.endpoint}.RoundTrip(httptest.NewRequest(c.method, "/test", strings.NewReader(c.body)))
		if body, _ := io.ReadAll(r.Body); r.StatusCode != c.status || !strings.Contains(string(body), c.want) {
			t.Errorf("%q: got %d %q, want %d %q", c.body, r.StatusCode, body, c.status, c.want)
		}
	}
}

func TestErrorsCrossTheWire(t *testing.T) {
	errGone, errOther := errors.New("gone"), errors.New("other")
	for _, c := range []struct {
		returned              error
		failureStatus, status int
		want                  error
	}{
		{fmt.Errorf("find: %w", errGone), 0, 404, errGone},
		{fmt.Errorf("%w: too old", ErrInvalid), 0, 400, ErrInvalid},
		{ErrForbidden, 0, 403, ErrForbidden},
		{&StatusError{Status: 403, meaning: ErrForbidden}, 0, 503, nil},
		{errOther, 0, 503, nil},
		{errOther, 502, 502, nil},
	} {
		call := newCall[None, None]()
		call.Errors, call.FailureStatus = map[int]error{404: errGone}, c.failureStatus
		endpoint := call.Handle(office{}, func(context.Context, Caller, None) (None, error) { return None{}, c.returned })
		_, err := call.Do(t.Context(), office{id: branch, endpoint: endpoint}, server, None{})
		if e, ok := errors.AsType[*StatusError](err); !ok || *e != (StatusError{c.status, c.returned.Error(), c.want}) {
			t.Errorf("%v: got %v, want status %d and %v", c.returned, err, c.status, c.want)
		}
	}
}

func TestDo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		call := newCall[message, message]()
		o := office{id: branch, endpoint: call.Handle(office{}, func(ctx context.Context, _ Caller, q message) (message, error) {
			if q.Text == "slow" {
				<-ctx.Done()
				time.Sleep(time.Millisecond)
			}
			return message{q.Text + q.Text}, nil
		})}
		unknown, generous, long := call, call, strings.Repeat("a", 20)
		unknown.Path, generous.MaxResponseBytes = "/new", 64
		for _, c := range []struct {
			call       Call[message, message]
			to         mesh.NodeID
			text, want string
			err        error
		}{
			{call.Local(echo), server, "a", "aa", nil},
			{call.Local(echo), branch, "a", "a", nil},
			{generous, server, long, long + long, nil},
			{unknown, server, "a", "", ErrOlder},
			{call, unreachable, "a", "", ErrOffline},
			{call, server, "slow", "", ErrOffline},
		} {
			if got, err := c.call.Do(t.Context(), o, c.to, message{c.text}); got.Text != c.want || !errors.Is(err, c.err) {
				t.Errorf("%q to %v: got %q, %v; want %q, %v", c.text, c.to, got.Text, err, c.want, c.err)
			}
		}
		if _, err := call.Do(t.Context(), o, server, message{long}); err == nil {
			t.Error("an oversized response was accepted")
		}
	})
}
