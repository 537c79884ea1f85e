package push

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/peer"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// Offices make these requests on behalf of a user whom they host.
const (
	// sendPath takes a message. It is not a peer.Call, because the response has a Retry-After field; see also verdictStatuses.
	sendPath = "/offices/push/send"

	maxRequestBytes = 16 << 10
	requestTimeout  = sendLimit + 10*time.Second
)

// changeCall changes the user's attributes.
var changeCall = peer.Call[map[string]string, peer.None]{Path: "/offices/push/change", From: peer.ForUser, MaxBytes: maxRequestBytes,
	Timeout: requestTimeout, Errors: map[int]error{http.StatusTooManyRequests: errTooManyChanges},
	FailureStatus: http.StatusUnprocessableEntity}

// verdictStatuses are the status codes that stand for a verdict.
var verdictStatuses = map[verdict]int{sent: http.StatusNoContent, gone: http.StatusGone, refused: http.StatusUnprocessableEntity,
	later: http.StatusServiceUnavailable, elsewhere: http.StatusBadGateway}

// candidates returns the reachable master candidates, which have the company's key: this office
// first, then the master, and last those without an Internet connection.
func (p *Push) candidates() (out []mesh.NodeID) {
	v := p.h.Offices.View()
	rank := func(m mesh.Member) int {
		switch {
		case m.Offline:
			return 3
		case m.ID == v.Self:
			return 0
		case m.ID == v.Master:
			return 1
		}
		return 2
	}
	all := slices.Clone(v.Members)
	slices.SortStableFunc(all, func(a, b mesh.Member) int { return cmp.Compare(rank(a), rank(b)) })
	for _, m := range all {
		if x, ok := p.state.Node(m.ID); ok && x.Candidate() && (m.ID == v.Self || m.State == mesh.Serving) {
			out = append(out, m.ID)
		}
	}
	return out
}

var errNoCandidate = errors.New("no master candidate is reachable")

// send has the first office that can do it send a message.
func (p *Push) send(ctx context.Context, u *domain.User, m message) outcome {
	got := outcome{verdict: later, err: errNoCandidate}
	for _, id := range p.candidates() {
		if id == p.h.Offices.Self() {
			got = p.post(ctx, u, m)
		} else {
			got = p.sendThrough(ctx, id, u, m)
		}
		if got.verdict != elsewhere {
			return got
		}
	}
	got.verdict = later
	return got
}

func (p *Push) sendThrough(ctx context.Context, to mesh.NodeID, u *domain.User, m message) outcome {
	body, err := json.Marshal(m)
	if err != nil {
		return outcome{verdict: elsewhere, err: err}
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+to.String()+sendPath, bytes.NewReader(body))
	if err != nil {
		return outcome{verdict: elsewhere, err: err}
	}
	w, err := p.h.Offices.Transport(to, u.Address).RoundTrip(r)
	if err != nil {
		return outcome{verdict: elsewhere, err: fmt.Errorf("request to %s: %w", p.state.NodeName(to), err)}
	}
	defer w.Body.Close()
	reason, _ := io.ReadAll(io.LimitReader(w.Body, maxReason)) // the status is enough
	for v, code := range verdictStatuses {
		if w.StatusCode == code {
			return outcome{v, retryAfter(w.Header), fmt.Errorf("%s: %s", p.state.NodeName(to), bytes.TrimSpace(reason))}
		}
	}
	return outcome{verdict: elsewhere, err: fmt.Errorf("%s responded with status %d", p.state.NodeName(to), w.StatusCode)}
}

// change changes a user's attributes at the first master candidate that responds.
func (p *Push) change(ctx context.Context, u *domain.User, change map[string]string) error {
	if err := checkChange(u, change); err != nil || isUnchanged(u, change) {
		return err
	}
	failed := errNoCandidate
	for _, id := range p.candidates() {
		if id == p.h.Offices.Self() {
			return p.apply(ctx, u.Address, u, change)
		}
		_, err := changeCall.As(u.Address).Do(ctx, p.h.Offices, id, change)
		if err == nil {
			ctx, cancel := context.WithTimeout(ctx, requestTimeout)
			defer cancel()
			return p.h.Company.WaitUntilCaughtUp(ctx) // the page shows the change
		}
		failed = fmt.Errorf("%s: %w", p.state.NodeName(id), err)
		if e, ok := errors.AsType[*peer.StatusError](err); ok && e.Status == changeCall.FailureStatus || errors.Is(err, errTooManyChanges) {
			break
		}
	}
	return failed
}

func (p *Push) serveChange(ctx context.Context, from peer.Caller, change map[string]string) (peer.None, error) {
	u, ok := p.state.Login(from.User)
	if !ok {
		return peer.None{}, peer.ErrForbidden
	}
	return peer.None{}, p.apply(ctx, u.Address, u, change)
}

func (p *Push) serveSend(w http.ResponseWriter, r *http.Request) {
	u, ok := p.state.Login(apitypes.ActorFromContext(r.Context()).Name)
	if !ok {
		http.Error(w, peer.ErrForbidden.Error(), http.StatusForbidden)
		return
	}
	var m message
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxRequestBytes)).Decode(&m); err != nil {
		http.Error(w, "The request is malformed.", http.StatusBadRequest)
		return
	}
	got := p.post(r.Context(), u, m)
	if got.wait > 0 {
		w.Header().Set("Retry-After", strconv.Itoa(int(got.wait.Seconds())))
	}
	if got.verdict == sent {
		w.WriteHeader(http.StatusNoContent)
		return
	}
	http.Error(w, fmt.Sprint(got.err), verdictStatuses[got.verdict])
}
