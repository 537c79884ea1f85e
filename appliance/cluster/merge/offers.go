package merge

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/cluster/join"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/users/passwords"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/identity"
)

// An offer that waits for approval has two halves. Its manifest is too large for the domain state and
// stays in the memory of the office that received it. An application in the domain state tells all
// offices about it, bounds the number of offers, and records a rejection.

const (
	maxWaiting = 8
	// retryAfterRejection is how long a rejected server must wait, as for any other join request.
	retryAfterRejection = time.Hour
	offerTimeout        = 20 * time.Second
	// ownerBytes is how many bytes of an application's ID are those of the key that made the offer.
	ownerBytes = 12
)

type waitingOffer struct {
	key      mesh.KeyHash
	server   record // without a stage
	manifest []byte
	token    mesh.ID
	level    uint32 // the server's domain.Level
}

// approvalDigest covers the list, and the identity and the role of the server that offers it.
func (w waitingOffer) approvalDigest(isCandidate bool) string {
	w.server.IsCandidate = isCandidate
	sum := sha256.Sum256(encode(w.server))
	return hex.EncodeToString(sum[:16])
}

// IsMergeRequest reports whether a pending join request is an application for a merge, that is, comes
// from a server that wants to bring its own users. Such a request has no node ID, so no Posthouse
// version can approve it as an ordinary join request.
func IsMergeRequest(p *domain.Pending) bool { return p.Node == 0 }

func isMadeBy(p *domain.Pending, key string) bool {
	return IsMergeRequest(p) && strings.HasPrefix(key, hex.EncodeToString(p.ID[:ownerBytes]))
}

func (t *Target) isOpen(p *domain.Pending) bool {
	return p.StateAt(domain.TimeOf(t.h.Company.Now())) == domain.PendingOpen
}

// applications returns the merges that wait for approval, the newest first.
func (t *Target) applications() []*domain.Pending {
	approved := records(t.state)
	return slices.DeleteFunc(t.state.JoinRequests(), func(p *domain.Pending) bool {
		_, isMember := t.state.NodeByKey(p.Key)
		return !IsMergeRequest(p) || !t.isOpen(p) || isMember || slices.ContainsFunc(approved, func(r record) bool { return isMadeBy(p, r.Key) })
	})
}

// HandleOffer implements join.Server.Merge. It handles a server's request to join with its users,
// or the withdrawal of that request, and returns the encoded Answer or a refusal.
func (t *Target) HandleOffer(ctx context.Context, caller join.Caller, message []byte) ([]byte, *join.Verdict) {
	if refusal := t.d.CheckJoin(caller); refusal != nil {
		return nil, refusal
	}
	ctx, cancel := context.WithTimeout(ctx, offerTimeout)
	defer cancel()
	answer, err := t.answer(ctx, caller, message)
	if failure, ok := errors.AsType[*join.Failure](err); ok {
		return nil, &join.Verdict{Code: failure.Code, Text: failure.Text}
	}
	if refusal, ok := errors.AsType[*apitypes.Error](err); ok && refusal.Kind == apitypes.Usage {
		return nil, &join.Verdict{Code: "join.refused", Text: refusal.Text}
	}
	if err != nil {
		return nil, &join.Verdict{Code: "join.no-master", Text: apitypes.FormatSentence(err.Error())}
	}
	return encode(answer), nil
}

func refusal(text string) error { return &join.Failure{Code: "join.refused", Text: text} }

func (t *Target) answer(ctx context.Context, caller join.Caller, message []byte) (Answer, error) {
	releaseOffer, err := acquire(ctx, t.offerSlot)
	if err != nil {
		return Answer{}, err
	}
	defer releaseOffer()
	var offer offerMessage
	if err := decoder.Unmarshal(message, &offer); err != nil {
		return Answer{}, refusal("The request is malformed.")
	}
	var m *Manifest
	if !offer.Withdraw {
		if m, err = Decode(offer.Manifest, t.h.Declared); err != nil {
			return Answer{}, refusal(apitypes.FormatSentence(err.Error()))
		}
		if caller.Request.Node == 0 || offer.NextKey.IsZero() || offer.NextSeal.IsZero() {
			return Answer{}, refusal("The request is malformed.")
		}
	}
	release, err := t.beginWork(ctx)
	if err != nil {
		return Answer{}, err
	}
	defer release()
	approved, isApproved := findRecord(t.state, func(r record) bool { return r.Key == caller.Key.String() })
	if _, hasJoined := t.state.Node(approved.Node); isApproved && hasJoined {
		return Answer{}, refusal("This server has already joined the company.")
	}
	if offer.Withdraw {
		return Answer{Stage: Withdrawn}, t.close(ctx, t.systemActor(), caller.Key.String())
	}
	q := caller.Request
	server := record{Node: q.Node, Name: q.Name, Host: q.Host, Key: caller.Key.String(), NextKey: offer.NextKey.String(),
		NextSeal: mesh.KeyHash(offer.NextSeal).String(), Digest: m.Digest(), Domains: m.domainNames()}
	isSame := isApproved && approved.Node == server.Node && approved.Name == server.Name && approved.Host == server.Host &&
		approved.NextKey == server.NextKey && approved.NextSeal == server.NextSeal && approved.Digest == server.Digest
	if isSame && approved.Stage == Committed {
		return Answer{Stage: Committed}, nil
	}
	application, err := t.applicationOf(server.Key)
	if err != nil {
		return Answer{}, err
	}
	token, err := t.usableToken(caller)
	if err != nil && application == nil && !isApproved {
		return Answer{}, err
	}
	if isApproved && !isSame {
		if err := t.remove(ctx, t.systemActor(), approved); err != nil {
			return Answer{}, err
		}
	}
	conflicts := t.conflictsFor(m, server, q.CommandLevel, isApproved || token != nil || caller.Admin != "")
	if isSame && len(conflicts) == 0 {
		return t.commit(ctx, approved, m, offer.Commit)
	}
	if len(conflicts) == 0 {
		isBranchOnly := q.BranchOnly || token != nil && token.Plain || application != nil && application.Plain
		if err := t.apply(ctx, caller, offer, application, isBranchOnly); err != nil {
			return Answer{}, err
		}
	} else if application == nil {
		return Answer{Stage: Conflicting, Conflicts: conflicts}, nil
	}
	waiting := waitingOffer{key: caller.Key, server: server, manifest: offer.Manifest, level: q.CommandLevel}
	if token != nil {
		waiting.token = token.ID
	}
	t.remember(waiting)
	if len(conflicts) > 0 {
		return Answer{Stage: Conflicting, Conflicts: conflicts}, nil
	}
	return Answer{Stage: Pending}, nil
}

// conflictsFor hides the addresses from a caller that anyone could be, because the list would let it
// test thousands of addresses at once.
func (t *Target) conflictsFor(m *Manifest, server record, level uint32, isAuthorized bool) []string {
	addresses := addressConflicts(t.state, m, t.h.Company.Now())
	if len(addresses) > 0 && !isAuthorized {
		addresses = []string{"Some addresses are in use in both companies. " +
			"To see these addresses, join with a token or an administrator's password."}
	}
	return truncate(slices.Concat(levelConflicts(server.Name, level), officeConflicts(t.state, m, server), addresses))
}

func (t *Target) commit(ctx context.Context, approved record, m *Manifest, isFinal bool) (Answer, error) {
	answer := Answer{Stage: Approved, Notes: truncate(notes(t.state, m, approved))}
	if !isFinal {
		return answer, nil
	}
	if other, ok := findRecord(t.state, func(r record) bool { return r.Stage == Committed }); ok {
		return Answer{Stage: Conflicting, Conflicts: []string{busyText(other)}}, nil
	}
	approved.Stage, answer.Stage = Committed, Committed
	return answer, t.store(ctx, approved.By, approved)
}

// applicationOf returns the open application that a key has made, if any, or an error if it was rejected recently.
func (t *Target) applicationOf(key string) (*domain.Pending, error) {
	for _, p := range t.state.JoinRequests() {
		switch {
		case !isMadeBy(p, key):
		case t.isOpen(p):
			return p, nil
		case p.State == domain.PendingRefused && !domain.IsSystemActor(p.By) &&
			t.h.Company.Now().Sub(p.Decided.Std()) < retryAfterRejection:
			return nil, refusal("An administrator rejected this office's join request. The office can send a new request after one hour.")
		}
	}
	return nil, nil
}

// usableToken returns the caller's token, nil if it has none, or an error if it would not admit the caller.
func (t *Target) usableToken(caller join.Caller) (*domain.Token, error) {
	if caller.Token.IsZero() {
		return nil, nil
	}
	token, ok := t.state.Token(caller.Token)
	if !ok || token.Revoked != 0 || !token.Reusable && len(token.UsedBy) > 0 || domain.TimeOf(t.h.Company.Now()) >= token.Expires ||
		token.Name != "" && !strings.EqualFold(token.Name, caller.Request.Name) {
		return nil, &join.Failure{Code: "join.token", Text: "The join token has expired, was used or revoked, or is for another office."}
	}
	return token, nil
}

// apply makes sure that an open application matches the offer and has the code of this office.
func (t *Target) apply(ctx context.Context, caller join.Caller, offer offerMessage, current *domain.Pending, isBranchOnly bool) error {
	self, ok := t.state.Node(t.h.Offices.Self())
	if !ok {
		return errors.New("this office is not a member of the company")
	}
	q, key := caller.Request, caller.Key.String()
	ask := &domain.AskAdmission{ID: identity.NewID(), Key: offer.NextKey, Seal: offer.NextSeal, Name: q.Name, Host: q.Host,
		Addresses: q.Addresses, Code: identity.ComparisonCode(caller.Key, self.Key), Plain: isBranchOnly,
		From: passwords.ClientNetwork(caller.From.Addr()).String()}
	copy(ask.ID[:ownerBytes], caller.Key[:])
	// The caller has not proved that it holds the next key, so it must not change another application for that key.
	isForeign := func(p *domain.Pending) bool { return p.Key == ask.Key && t.isOpen(p) && !isMadeBy(p, key) }
	if slices.ContainsFunc(t.state.JoinRequests(), isForeign) {
		return refusal("Another join request uses the same key.")
	}
	if p := current; p != nil && (p.Key != ask.Key || p.Name != ask.Name || p.Host != ask.Host || p.Plain != ask.Plain) {
		if _, err := t.h.Company.ProposeAs(ctx, t.systemActor(), &domain.RefusePending{ID: p.ID}); err != nil {
			return err
		}
	} else if p != nil && p.Code == ask.Code {
		return nil
	}
	_, err := t.h.Company.ProposeAs(ctx, t.systemActor(), ask)
	return err
}

// close ends the applications and the approval of the server whose key, in hexadecimal, starts with keyPrefix.
func (t *Target) close(ctx context.Context, actor, keyPrefix string) (err error) {
	for _, p := range t.state.JoinRequests() {
		if isMadeBy(p, keyPrefix) && t.isOpen(p) {
			_, failed := t.h.Company.ProposeAs(ctx, actor, &domain.RefusePending{ID: p.ID})
			err = cmp.Or(err, failed)
		}
	}
	if r, ok := findRecord(t.state, func(r record) bool { return strings.HasPrefix(r.Key, keyPrefix) }); ok && err == nil {
		err = t.remove(ctx, actor, r)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.waiting = slices.DeleteFunc(t.waiting, func(w waitingOffer) bool { return strings.HasPrefix(w.server.Key, keyPrefix) })
	return err
}

// remember stores an offer. To make room, it forgets the oldest one, preferably one without a token.
func (t *Target) remember(offer waitingOffer) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.waiting = slices.DeleteFunc(t.waiting, func(w waitingOffer) bool { return w.server.Key == offer.server.Key })
	if len(t.waiting) >= maxWaiting {
		oldest := max(0, slices.IndexFunc(t.waiting, func(w waitingOffer) bool { return w.token.IsZero() }))
		t.waiting = slices.Delete(t.waiting, oldest, oldest+1)
	}
	t.waiting = append(t.waiting, offer)
}

func (t *Target) offerFor(p *domain.Pending) (waitingOffer, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	i := slices.IndexFunc(t.waiting, func(w waitingOffer) bool {
		return isMadeBy(p, w.server.Key) && w.server.Name == p.Name && w.server.Host == p.Host && w.server.NextKey == p.Key.String()
	})
	if i < 0 {
		return waitingOffer{}, false
	}
	return t.waiting[i], true
}
