package recall

import (
	"context"
	"errors"
	"fmt"
	"time"

	"posthouse/appliance/core/peer"
	"posthouse/mesh"
	"posthouse/mesh/panics"
	"posthouse/transport"
)

// The requests between offices. Each is a POST of a request, answered by a response.
const (
	findPath     = "/offices/recall/find"     // from the sender's home to a possible origin
	relayPath    = "/offices/recall/relay"    // from the sender's home to the origin
	withdrawPath = "/offices/recall/withdraw" // from the origin or a master candidate to a recipient's home
)

const (
	maxMailboxes     = 200 // in one request
	maxRequestBytes  = 16 << 10
	maxResponseBytes = 1 << 20 // about 30,000 recipients
	// maxAge bounds how far back a request reaches.
	maxAge = sentRetention
)

var errRemoved = errors.New("the office is no longer a member")

// request is the body of all three requests.
type request struct {
	// Sender and Key (see messageKey) are set for find and relay.
	Sender mesh.MailboxID `json:"sender,omitzero"`
	Key    mesh.ID        `json:"key,omitzero"`
	// AgeSeconds is, for find, how long ago the sender asked, and otherwise how long ago the message
	// was sent. An age needs no agreement between clocks.
	AgeSeconds int64 `json:"age"`
	// The other fields are set for relay and withdraw.
	ID        transport.MessageID `json:"id,omitzero"`
	Origin    mesh.NodeID         `json:"origin,omitzero"`
	Mailboxes []mesh.MailboxID    `json:"mailboxes,omitempty"`
}

func (q *request) age() time.Duration { return time.Duration(q.AgeSeconds) * time.Second }

type response struct {
	// Now is the Unix time by the clock of the Submissions. It and IsTooLate also answer find.
	Now         int64         `json:"now,omitempty"`
	Submissions []*submission `json:"submissions,omitempty"`
	IsTooLate   bool          `json:"tooLate,omitempty"`
	// States answers relay and withdraw. A mailbox that is missing must be asked about again.
	States states `json:"states,omitempty"`
}

// check returns an error that wraps peer.ErrInvalid if q is out of bounds.
func (q *request) check() error {
	switch {
	case len(q.Mailboxes) > maxMailboxes:
		return fmt.Errorf("%w: it may name at most %d mailboxes", peer.ErrInvalid, maxMailboxes)
	case q.AgeSeconds < 0 || q.AgeSeconds > int64(maxAge/time.Second):
		return fmt.Errorf("%w: the age must be between 0 and %v", peer.ErrInvalid, maxAge)
	case len(q.Mailboxes) > 0 && (q.ID.IsZero() || q.Origin == 0):
		return fmt.Errorf("%w: it names no message", peer.ErrInvalid)
	}
	return nil
}

// callAt declares one of the three requests. Any office may call, because permission depends on the sender or origin in the request.
func callAt(path string) peer.Call[*request, *response] {
	return peer.Call[*request, *response]{Path: path, From: peer.AnyOffice, MaxBytes: maxRequestBytes, MaxResponseBytes: maxResponseBytes,
		Timeout: retryTimeout}
}

// serve answers a request from an office, which may be this one.
func (s *Service) serve(ctx context.Context, from mesh.NodeID, path string, q *request) (*response, error) {
	switch path {
	case findPath:
		return s.serveFind(ctx, from, q)
	case relayPath:
		return s.serveRelay(ctx, from, q)
	}
	return s.serveWithdraw(ctx, from, q)
}

func (s *Service) endpoint(path string) peer.Endpoint {
	return callAt(path).Handle(s.h.Offices, func(ctx context.Context, from peer.Caller, q *request) (*response, error) {
		if err := q.check(); err != nil {
			return nil, err
		}
		if err := s.h.Company.WaitUntilReady(ctx); err != nil {
			return nil, err
		}
		r, err := s.serve(ctx, from.Office, path, q)
		if errors.Is(err, peer.ErrForbidden) {
			s.h.Log.Warn("refused a recall request", "peer", s.h.Company.State().OfficeName(from.Office), "path", path)
		}
		return r, err
	})
}

// call makes a request of an office, which may be this one. Except for errRemoved, an
// error is temporary; even a refusal may come from an office that has not yet learned of a move.
func (s *Service) call(ctx context.Context, office mesh.NodeID, path string, q *request) (r *response, err error) {
	err = panics.Catch(s.h.Log, "message recall", func() (err error) { // callers run in goroutines of their own
		switch x, ok := s.h.Company.State().Node(office); {
		case office == s.h.Offices.Self():
			r, err = s.serve(ctx, office, path, q)
		case !ok || !x.Member():
			err = errRemoved
		default:
			r, err = callAt(path).Do(ctx, s.h.Offices, office, q)
		}
		return err
	})
	return r, err
}
