package recall

import (
	"context"
	"maps"
	"slices"
	"time"

	"posthouse/appliance/core/peer"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/transport"
)

// This file is the role of a message's origin: the office that authenticated the sender and accepted it.

// Sent describes a message that a signed-in user has submitted to this office.
type Sent struct {
	ID        transport.MessageID // the internal ID that this office assigned
	Sender    mesh.MailboxID      // mailbox of the signed-in user who sent the message, regardless of its From field
	MessageID string              // the Message-ID header field, without angle brackets
	Mailboxes []mesh.MailboxID    // the recipients within the company, with groups and aliases expanded
	External  []string            // recipient addresses that are external, or that expand to an external address
	Authors   []mesh.MailboxID    // the other mailboxes that From names, which get a copy in Sent
}

// RecordSent stores a message's sender and recipients. A message can be recalled only if it was recorded.
func (s *Service) RecordSent(ctx context.Context, m Sent) error {
	now := s.h.Now()
	row := sentDayPrefix(now) + messageKey(m.Sender, m.MessageID).String() + "/" + m.ID.String()
	return s.h.Store.Rows().Update(ctx, row, func(t *rows.Tx) error {
		x := submission{identity: identity{m.ID, s.h.Offices.Self()}, SentAt: now.Unix(), Mailboxes: m.Mailboxes, External: m.External}
		x.Authors = m.Authors
		return put(t, row, sentRecord{m.Sender, x})
	})
}

// loadSent returns this office's records of a sender's message to an office that may act for the
// sender: as for sign-ins, the sender's home or a master candidate.
func (s *Service) loadSent(from mesh.NodeID, q *request) (found []*submission, err error) {
	if u, ok := s.user(q.Sender); !ok || u.Home != from && !s.h.Offices.IsCandidate(from) {
		return nil, peer.ErrForbidden
	}
	now := s.h.Now()
	for t := now.Add(-sentRetention); !t.After(now.Add(day)); t = t.Add(day) { // the clock may have been set back
		all, err := loadAll[sentRecord](s.h.Store.Rows(), sentDayPrefix(t)+q.Key.String()+"/")
		if err != nil {
			return nil, err
		}
		for _, name := range slices.Sorted(maps.Keys(all)) {
			if all[name].Sender == q.Sender {
				found = append(found, &all[name].submission)
			}
		}
	}
	return found, nil
}

// serveFind returns the submissions that were at most Window old when their sender asked.
func (s *Service) serveFind(_ context.Context, from mesh.NodeID, q *request) (*response, error) {
	found, err := s.loadSent(from, q)
	now := s.h.Now()
	earliest := now.Add(-q.age() - Window).Unix()
	recent := slices.DeleteFunc(slices.Clone(found), func(x *submission) bool { return x.SentAt < earliest })
	return &response{Now: now.Unix(), Submissions: recent, IsTooLate: len(recent) < len(found)}, err
}

// serveRelay withdraws a message on behalf of a sender whose home the recipients' homes do not trust with it.
func (s *Service) serveRelay(ctx context.Context, from mesh.NodeID, q *request) (*response, error) {
	found, err := s.loadSent(from, q)
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(found, func(x *submission) bool { return x.ID == q.ID })
	if i < 0 || slices.ContainsFunc(q.Mailboxes, func(m mesh.MailboxID) bool { return !slices.Contains(found[i].Mailboxes, m) }) {
		return nil, peer.ErrForbidden
	}
	return &response{States: s.askHomes(ctx, found[i], q.Mailboxes, nil)}, nil
}

func (s *Service) secondsSince(unix int64) int64 {
	return min(max(0, s.h.Now().Unix()-unix), int64(maxAge/time.Second))
}
