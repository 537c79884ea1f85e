package sso

import (
	"context"
	"errors"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/peer"
	"posthouse/mesh"
)

// Requests between offices. All but finishPath have JSON bodies, and go to a master candidate.
const (
	beginPath  = "/office/sso/begin"
	redeemPath = "/office/sso/redeem"
	claimPath  = "/office/sso/claim"
	finishPath = "/office/sso/finish"
)

const (
	maxMessageBytes = 32 << 10
	// callTimeout covers slow requests to the provider, and linking a user at the master.
	callTimeout = 45 * time.Second
)

// officeFunc handles a request from an office. An *apitypes.Error is shown to the user.
type officeFunc[Q, R any] func(ctx context.Context, from mesh.NodeID, q Q) (R, error)

// response is the JSON body of a candidate's reply.
type response[R any] struct {
	Result R                  `json:"result"`
	Error  *apitypes.Error    `json:"error,omitempty"`
	Kind   apitypes.ErrorKind `json:"kind,omitempty"`
}

// callAt declares the request at path. Any office may be a front office or a home, so each handler checks the caller's part.
func callAt[Q, R any](path string) peer.Call[Q, response[R]] {
	return peer.Call[Q, response[R]]{Path: path, From: peer.AnyOffice, MaxBytes: maxMessageBytes, Timeout: callTimeout}
}

func handle[Q, R any](s *Service, path string, f officeFunc[Q, R]) peer.Endpoint {
	return callAt[Q, R](path).Handle(s.h.Offices, func(ctx context.Context, from peer.Caller, q Q) (response[R], error) {
		result, err := f(ctx, from.Office, q)
		if err != nil {
			e := userError(err)
			return response[R]{Error: e, Kind: e.Kind}, nil
		}
		return response[R]{Result: result}, nil
	})
}

// userError returns what a user is told about err.
func userError(err error) *apitypes.Error {
	if e, ok := errors.AsType[*apitypes.Error](err); ok {
		return e
	}
	return errNoCandidate()
}

// call performs a request at an office: f if that is this office, and otherwise the handler of path.
func call[Q, R any](ctx context.Context, s *Service, office mesh.NodeID, path string, f officeFunc[Q, R], q Q) (result R, err error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if office == s.h.Offices.Self() {
		return f(ctx, office, q)
	}
	reply, err := callAt[Q, R](path).Do(ctx, s.h.Offices, office, q)
	if reply.Error != nil {
		reply.Error.Kind = reply.Kind
		return result, reply.Error
	}
	return reply.Result, err
}

// callCandidate performs a request at the first candidate that can reach the provider, starting with this
// office, and returns that candidate.
func callCandidate[Q, R any](ctx context.Context, s *Service, path string, f officeFunc[Q, R], q Q) (R, mesh.NodeID, error) {
	var candidates []mesh.NodeID
	for _, x := range s.state.Members() {
		if x.Candidate() && x.ID == s.h.Offices.Self() {
			candidates = append([]mesh.NodeID{x.ID}, candidates...)
		} else if x.Candidate() && s.h.Offices.IsOnline(x.ID) {
			candidates = append(candidates, x.ID)
		}
	}
	failure := errNoCandidate()
	for _, office := range candidates {
		result, err := call(ctx, s, office, path, f, q)
		if err == nil {
			return result, office, nil
		}
		switch e := userError(err); e.Code {
		case codeProviderDown:
			failure = e
		case codeNoCandidate:
			s.h.Log.Warn("candidate cannot handle single sign-on", "peer", s.state.OfficeName(office), "err", err)
		default:
			return result, office, e
		}
	}
	var none R
	return none, 0, failure
}

// Codes of the errors after which the next candidate is tried.
const (
	codeNoCandidate  = "sso.no-candidate"
	codeProviderDown = "sso.provider"
)

func errNoCandidate() *apitypes.Error {
	return apitypes.Errorf(apitypes.Unavailable, codeNoCandidate,
		"Single sign-on is not available at this office at the moment. Sign in with your password, or try again later.")
}

func errProviderDown(label string) error {
	return apitypes.Errorf(apitypes.Unavailable, codeProviderDown,
		"The sign-in provider (%s) is not responding. Sign in with your password, or try again later.", label)
}

func errExpired() error {
	return apitypes.Errorf(apitypes.Usage, "sso.expired", "This sign-in has expired or was started in another window. Try again.")
}
