package escrow

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"posthouse/appliance/cluster/join"
	"posthouse/appliance/core/diskstate"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// The codes of a join.UnlockAnswer.
const (
	codeUndecided     = "" // this office is not a confirmed master
	codeReleased      = "unlock.released"
	codeNeedsApproval = "unlock.approval"
	codeRunning       = "unlock.running"
	codeUnknown       = "unlock.unknown"
)

// requestHold is how long a refused request keeps out one from another address. It bounds the changes that a thief can cause.
const requestHold = 10 * time.Minute

// Answer decides the request of a locked office that claims the given ID. key and from are those of the connection.
func (s *Service) Answer(ctx context.Context, id mesh.NodeID, key mesh.KeyHash, from netip.Addr) (join.UnlockAnswer, error) {
	if s.h.Offices.Master() != s.h.Offices.Self() || s.h.Gate.Check() != nil {
		return join.UnlockAnswer{}, nil
	}

	// A deposed master may have missed a revocation.
	if err := cmp.Or(s.h.Company.WaitUntilReady(ctx), s.h.Company.WaitUntilCaughtUp(ctx)); err != nil {
		return join.UnlockAnswer{}, err
	}

	from = from.Unmap().WithZone("")
	if diskstate.Records.For(id.String()).Get(s.state).UnlockingKey != key.String() { // a stranger must not fill the audit log
		return join.UnlockAnswer{Code: codeUnknown}, nil
	}
	if !s.isEnrolled(id, key) {
		return s.refuse(ctx, id, from, codeUnknown)
	}
	if s.h.Offices.IsReachable(id) { // a copy of its disk, or a restart that has left its old connection behind
		return s.refuse(ctx, id, from, codeRunning)
	}

	stored, hasKeys := s.openKeys(id)
	var code string
	err := s.update(ctx, id, func(record *diskstate.Record, _ *domain.SetSettings) error {
		code = s.applyRequest(record, from, hasKeys)
		return nil
	})
	if err != nil || !s.isEnrolled(id, key) { // it may have been revoked meanwhile
		return join.UnlockAnswer{}, err
	}
	if code != codeReleased {
		return join.UnlockAnswer{Code: code, From: from.String()}, nil
	}

	entry := fmt.Sprintf("Unlocked the disk of %s at %s", s.state.NodeName(id), from)
	if err := s.h.Company.RecordAuditAs(ctx, domain.SystemActor(s.h.Config.Name), entry); err != nil {
		return join.UnlockAnswer{}, err
	}
	return join.UnlockAnswer{Code: code, Half: stored.Half[:]}, nil
}

// refuse answers a machine that no approval can unlock. A series of requests gets one audit entry.
func (s *Service) refuse(ctx context.Context, id mesh.NodeID, from netip.Addr, code string) (join.UnlockAnswer, error) {
	answer := join.UnlockAnswer{Code: code}
	last, isRepeated := s.refusedAt.Swap(id, s.h.Now())
	if isRepeated && s.h.Now().Sub(last.(time.Time)) < requestHold {
		return answer, nil
	}

	entry := fmt.Sprintf("Refused to unlock the disk of %s at %s", s.state.NodeName(id), from)
	return answer, s.h.Company.RecordAuditAs(ctx, domain.SystemActor(s.h.Config.Name), entry)
}

// isEnrolled is false for an office that has joined again with a new node key, because its former disk may be stolen.
func (s *Service) isEnrolled(id mesh.NodeID, key mesh.KeyHash) bool {
	office, ok := s.state.Node(id)
	record := diskstate.Of(s.state, id)
	return ok && record.UnlockingKey == key.String() && record.NodeKey == office.Key.String()
}

// applyRequest returns the code of the answer. A release uses up the approval.
func (s *Service) applyRequest(record *diskstate.Record, from netip.Addr, hasKeys bool) string {
	network := s.networkOf(from)
	last := record.Request
	isSamePlace := last.From == from || network.Contains(last.From)
	isKnown := network.IsValid() && slices.Contains(slices.Collect(maps.Values(record.Seen)), network)
	switch {
	case !hasKeys:
		if last.At.IsZero() || last.From.IsValid() {
			record.Request = diskstate.Request{At: s.h.Now()}
		}
		return codeUnknown
	case isKnown || isSamePlace && last.IsApproved:
		record.Request = diskstate.Request{}
		return codeReleased
	case !isSamePlace && s.h.Now().Sub(last.At).Abs() > requestHold:
		record.Request = diskstate.Request{At: s.h.Now(), From: from}
	}
	return codeNeedsApproval
}

// observe records at a candidate where the running offices are, and deletes the keys of former members.
func (s *Service) observe(ctx context.Context) error {
	if !s.h.Offices.IsCandidate(s.h.Offices.Self()) || s.h.Offices.Master() == 0 {
		return nil
	}

	var failures error
	for _, office := range s.state.Nodes() {
		var err error
		secret := diskKeys.For(office.ID.String())
		record := diskstate.Of(s.state, office.ID)
		if !office.Member() && secret.IsStored(s.state) {
			_, err = s.h.Company.Propose(ctx, secret.Command(nil))
		} else if record.UnlockingKey != "" && s.applyObservation(office.ID, &record) {
			err = s.update(ctx, office.ID, func(record *diskstate.Record, _ *domain.SetSettings) error {
				s.applyObservation(office.ID, record)
				return nil
			})
		}
		failures = errors.Join(failures, err)
	}
	return failures
}

// applyObservation reports whether it has changed the record.
func (s *Service) applyObservation(id mesh.NodeID, record *diskstate.Record) bool {
	// Only the master ends a request. Another candidate may not have noticed yet that the office has stopped.
	self := s.h.Offices.Self()
	from := s.mesh.SourceAddr(id)
	hasEnded := !record.Request.At.IsZero() && s.h.Offices.Master() == self && s.h.Offices.IsReachable(id)
	if hasEnded {
		record.Request = diskstate.Request{}
	}

	before := record.Seen[self]
	network := s.networkOf(from)
	if !from.IsValid() || network == before {
		return hasEnded
	}

	// A candidate that is down must not keep an address valid that the office has left.
	maps.DeleteFunc(record.Seen, func(by mesh.NodeID, seen netip.Prefix) bool { return seen == before || !s.h.Offices.IsCandidate(by) })
	if network.IsValid() {
		seen := map[mesh.NodeID]netip.Prefix{self: network}
		maps.Copy(seen, record.Seen)
		record.Seen = seen
	}
	return true
}

// networkOf returns the addresses that count as the same place: the address for IPv4, and its subnet for IPv6, where hosts change
// their addresses (RFC 8981). It is invalid for a router or proxy that hides the source.
func (s *Service) networkOf(from netip.Addr) netip.Prefix {
	if from.IsUnspecified() || s.h.Env.IsRouter(from) {
		return netip.Prefix{}
	}

	network, _ := from.Prefix(min(from.BitLen(), 64)) // the length is valid
	return network
}
