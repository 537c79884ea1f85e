package resend

import (
	"context"
	"fmt"
	"time"

	"posthouse/appliance/core/peer"
	"posthouse/mesh"
	"posthouse/transport"
)

// check is open to any office, because every office relays mail. Its timeout leaves time for a slow
// line, and for the takeover of the mailboxes.
var check = peer.Call[*request, *response]{
	Path: "/offices/resend/check", From: peer.AnyOffice, MaxBytes: 128 << 10, Timeout: 30 * time.Second,
}

const (
	maxMailboxes  = 200 // in one request
	maxDeliveries = 500
)

// request asks a home for the takeovers of Mailboxes, and whether it has Deliveries.
type request struct {
	Mailboxes  []mesh.MailboxID `json:"mailboxes,omitempty"`
	Deliveries []delivery       `json:"deliveries,omitempty"`
}

type delivery struct {
	ID      transport.MessageID `json:"id"`
	Mailbox mesh.MailboxID      `json:"mailbox"`
}

type response struct {
	// Hosted omits the mailboxes that the office does not host, or whose takeover has failed. The relay asks again.
	Hosted map[mesh.MailboxID]hosted `json:"hosted,omitempty"`
	// Has corresponds to request.Deliveries.
	Has []bool `json:"has,omitempty"`
}

type hosted struct {
	Version   uint64        `json:"version"`
	Takeovers []takeoverAge `json:"takeovers,omitempty"`
	// Awaits, unless empty, postpones the resend, because another copy knows better what the mailbox has had and what its user deleted.
	Awaits awaited `json:"awaits,omitempty"`
}

// awaited is a copy of a mailbox that an administrator is yet to recover or decline.
type awaited string

const (
	awaitedBackup  awaited = "backup"
	awaitedReplica awaited = "replica"
)

type takeoverAge struct {
	Version uint64 `json:"version"`
	// RoundAgeSeconds is at least the age of the replica's last round. An age needs no agreement between clocks.
	RoundAgeSeconds int64 `json:"age"`
}

func (s *Service) endpoint() peer.Endpoint {
	return check.Handle(s.h.Offices, func(ctx context.Context, from peer.Caller, q *request) (*response, error) {
		if len(q.Mailboxes) > maxMailboxes || len(q.Deliveries) > maxDeliveries {
			return nil, fmt.Errorf("%w: it may name at most %d mailboxes and %d deliveries", peer.ErrInvalid, maxMailboxes, maxDeliveries)
		}
		if err := s.h.Company.WaitUntilReady(ctx); err != nil {
			return nil, err
		}
		return s.serve(ctx, from, q)
	})
}

// call makes a request of an office, which may be this one.
func (s *Service) call(ctx context.Context, office mesh.NodeID, q *request) (*response, error) {
	r, err := check.Local(s.serve).Do(ctx, s.h.Offices, office, q)
	if err == nil && len(r.Has) != len(q.Deliveries) {
		return nil, fmt.Errorf("%d results for %d deliveries", len(r.Has), len(q.Deliveries))
	}
	return r, err
}
