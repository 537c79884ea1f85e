// Package peer implements typed requests between offices. One Call value declares the path, the limits
// and who may call, and provides both the handler and the client:
//
//	var find = peer.Call[request, response]{
//		Path: "/offices/recall/find", From: peer.Candidates, MaxBytes: 1 << 20, Timeout: 10 * time.Second,
//		Errors: map[int]error{http.StatusGone: errDeleted},
//	}
//
//	func (s *Service) serveFind(ctx context.Context, from peer.Caller, q request) (response, error)
//
//	part.Part{Calls: []peer.Endpoint{find.Handle(offices, s.serveFind)}}
//
//	r, err := find.Do(ctx, offices, to, q)                   // at another office
//	r, err = find.Local(s.serveFind).Do(ctx, offices, to, q) // at any office, including this one
//	r, err = find.As(user.Address).Do(ctx, offices, to, q)   // on behalf of a user
//
// Bodies are JSON unless their type is None or Raw. An endpoint that does not fit, such as a stream,
// declares its callers with Guard. The link between the offices authenticates the caller; a test
// supplies it with api.WithPeer and apitypes.WithActor.
package peer

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/mesh"
)

// Offices is this node's view of the mesh.
type Offices interface {
	// Self returns the ID of this office.
	Self() mesh.NodeID
	// IsReachable reports whether this node is connected to an office, even one that is out of service.
	IsReachable(mesh.NodeID) bool
	// IsCandidate reports whether an office is a member of the mesh and a master candidate.
	IsCandidate(mesh.NodeID) bool
	// Transport returns a transport for requests to an office on behalf of user, or of no one if user is "".
	Transport(to mesh.NodeID, user string) http.RoundTripper
}

// From states which offices may call an endpoint. Other offices receive ErrForbidden. The zero value is invalid.
type From string

const (
	// AnyOffice admits every office, including a branch-only office that may have been stolen. The handler
	// must check whatever depends on the content of the request.
	AnyOffice From = "any office"
	// ForUser admits an office that calls on behalf of a user (see Call.As) and is trusted for that user: the
	// user's home office or a master candidate.
	ForUser From = "an office trusted for the user"
	// Candidates admits only master candidates.
	Candidates From = "master candidates"
)

var (
	// ErrOffline means that the office is unreachable or did not respond. It may have performed the request.
	ErrOffline = errors.New("the office is unreachable")
	// ErrOlder means that the office does not know the path (status 404).
	ErrOlder = errors.New("the office runs an older version")
	// ErrForbidden means that the caller may not make the request (status 403). Handlers may return or wrap it.
	ErrForbidden = errors.New("the office may not make this request")
	// ErrInvalid means that the request is malformed or too large (status 400). Handlers may return or wrap it.
	ErrInvalid = errors.New("invalid request")
)

// Caller identifies the sender of a request.
type Caller struct {
	// Office is the authenticated ID of the calling office.
	Office mesh.NodeID
	// User is the address of the user on whose behalf the office calls. It is "" if there is no such user,
	// or if the office is not trusted for that user.
	User string
}

func callerOf(ctx context.Context) Caller {
	return Caller{Office: api.PeerFromContext(ctx), User: apitypes.ActorFromContext(ctx).Name}
}

// Endpoint is a handler for other offices. Features list their endpoints in Part.Calls.
type Endpoint struct {
	// Pattern is an http.ServeMux pattern.
	Pattern string
	// From states which offices Handler admits.
	From    From
	Handler http.Handler
}

// Guard returns an endpoint that passes the requests of the admitted offices to h, which must limit
// their size and duration itself. Guard panics if from is invalid.
func Guard(offices Offices, pattern string, from From, h http.Handler) Endpoint {
	if from != AnyOffice && from != ForUser && from != Candidates {
		panic(fmt.Sprintf("peer: %s does not state which offices may call it", pattern))
	}
	return Endpoint{Pattern: pattern, From: from, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c := callerOf(r.Context())
		if c.Office == 0 || from == ForUser && c.User == "" || from == Candidates && !offices.IsCandidate(c.Office) {
			http.Error(w, ErrForbidden.Error(), http.StatusForbidden)
			return
		}
		h.ServeHTTP(w, r)
	})}
}

// StatusError is the response of an office that refused a request or failed to perform it. It wraps the
// error that the status stands for, if there is one.
type StatusError struct {
	Status int
	// Text is the start of the response body, which is normally the text of the handler's error.
	Text string

	meaning error
}

// Error quotes the text, because it comes from another office.
func (e *StatusError) Error() string { return fmt.Sprintf("status %d: %q", e.Status, e.Text) }

// Unwrap returns the error that the status stands for, or nil.
func (e *StatusError) Unwrap() error { return e.meaning }
