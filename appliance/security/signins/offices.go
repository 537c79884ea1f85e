package signins

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"

	"github.com/fxamacker/cbor/v2"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/peer"
	"posthouse/appliance/security/credentials"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/panics"
)

// queryCall sends a query (CBOR) and returns a list of hits (CBOR). A master candidate may ask about everyone, and a
// branch-only office about one of its own users.
var queryCall = peer.Call[peer.Raw, peer.Raw]{Path: "/office/sign-ins", From: peer.AnyOffice, MaxBytes: 4 << 10,
	MaxResponseBytes: maxHits << 10, Timeout: searchTimeout}

const (
	maxHits      = apitypes.MaxSignInsPerPage + 1 // one more shows that there is another page
	maxTextBytes = 254                            // of an email address, the longest text in a hit
)

// hit is an entry that matches a query.
type hit struct {
	Account credentials.Account `cbor:"1,keyasint"`
	// Name is the account's name when the entry was recorded.
	Name   string `cbor:"2,keyasint,omitempty"`
	Entry  entry  `cbor:"3,keyasint"`
	office mesh.NodeID
}

// results are the offices' answers to a query.
type results struct {
	hits        []hit
	unreachable []string
}

// mayAsk reports whether an office is entitled to the answer to q.
func (s *Service) mayAsk(office mesh.NodeID, q *query) bool {
	x, ok := s.state.Node(office)
	if !ok || !x.Member() {
		return false
	}
	if x.Candidate() {
		return true
	}
	if len(q.Accounts) != 1 || q.Accounts[0].IsAdmin {
		return false
	}
	u, ok := s.state.User(q.Accounts[0].ID)
	return ok && u.Home == office
}

// collect sends q to this office and to all others that would answer it.
func (s *Service) collect(ctx context.Context, q query) results {
	var (
		wg sync.WaitGroup
		mu sync.Mutex
		r  results
	)
	self := s.h.Offices.Self()
	asksOthers := s.mayAsk(self, &q)
	for _, x := range s.state.Members() {
		if x.ID != self && !asksOthers {
			continue
		}
		wg.Go(func() {
			var hits []hit
			err := panics.Catch(s.h.Log, "sign-in search", func() (err error) { hits, err = s.ask(ctx, x, &q); return err })
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				r.unreachable = append(r.unreachable, x.Name)
			}
			r.hits = append(r.hits, hits...)
		})
	}
	wg.Wait()
	slices.Sort(r.unreachable)
	slices.SortFunc(r.hits, newestFirst)
	return r
}

func (s *Service) ask(ctx context.Context, office *domain.Node, q *query) ([]hit, error) {
	if office.ID == s.h.Offices.Self() {
		return s.answer(ctx, q)
	}
	if !s.h.Offices.IsOnline(office.ID) {
		return nil, peer.ErrOffline
	}
	body, err := cbor.Marshal(q)
	if err != nil {
		return nil, fmt.Errorf("encode sign-in query: %w", err)
	}
	response, err := queryCall.Do(ctx, s.h.Offices, office.ID, body)
	if err != nil {
		return nil, err
	}
	return s.readHits(response, office, q)
}

// readHits reads another office's answer. The office may be stolen, so only hits that match the query count, and only a
// candidate can report on administrators.
func (s *Service) readHits(response []byte, office *domain.Node, q *query) ([]hit, error) {
	mode, err := cbor.DecOptions{MaxArrayElements: maxHits, MaxMapPairs: 64, MaxNestedLevels: 8}.DecMode()
	if err != nil {
		return nil, err
	}
	var all, hits []hit
	if err := mode.Unmarshal(response, &all); err != nil {
		return nil, fmt.Errorf("read sign-ins: %w", err)
	}
	now := s.h.Now().UnixNano()
	for _, h := range all {
		e := &h.Entry
		if h.office, e.From = office.ID, e.From.WithZone(""); !h.isWellFormed() {
			return nil, errors.New("read sign-ins: malformed entry")
		}
		e.Last = min(e.Last, max(now, 1)) // a time in the future would hide later uses
		if s.matchesAccount(q, h.Account, h.Name) && q.matches(&h) && (office.Candidate() || !h.Account.IsAdmin) {
			hits = append(hits, h)
		}
	}
	return hits, nil
}

func (h *hit) isWellFormed() bool {
	e := &h.Entry
	texts := []string{h.Name, string(e.Outcome), e.Reason, string(e.Protocol), string(e.Method), string(e.Factor), e.AppPasswordID,
		e.AppPasswordName, e.Browser, e.Session}
	return e.First > 0 && e.Last >= e.First && e.Count > 0 && !slices.ContainsFunc(texts, func(t string) bool {
		return len(t) > maxTextBytes || !utf8.ValidString(t) || strings.ContainsFunc(t, unicode.IsControl)
	})
}

// answer runs a query on this office's history.
func (s *Service) answer(ctx context.Context, q *query) (hits []hit, err error) {
	if err := s.h.Lifecycle.CheckStarted(); err != nil {
		return nil, err
	}
	if q.IsSummary {
		hits, err = s.summarizeHere(ctx, q.Accounts[0])
	} else {
		hits, err = s.searchHere(ctx, q)
	}
	if err != nil && ctx.Err() == nil {
		s.h.Log.Warn("cannot search the sign-in history", "err", err)
	}
	for i := range hits {
		hits[i].office = s.h.Offices.Self()
	}
	return hits, err
}

func (s *Service) serveQuery(ctx context.Context, from peer.Caller, body peer.Raw) (peer.Raw, error) {
	var q query
	if cbor.Unmarshal(body, &q) != nil || !q.isWellFormed() {
		return nil, peer.ErrInvalid
	}
	if !s.mayAsk(from.Office, &q) {
		return nil, peer.ErrForbidden
	}
	hits, err := s.answer(ctx, &q)
	if err != nil {
		return nil, errors.New("the sign-in history is unavailable") // the cause is not for a branch-only office
	}
	return cbor.Marshal(hits)
}
