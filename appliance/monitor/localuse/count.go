package localuse

import (
	"context"
	"errors"
	"maps"
	"net/netip"
	"slices"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/peer"
	"posthouse/appliance/security/signin"
	"posthouse/mesh"
)

// detourGrace is how much later a direct sign-in with another protocol must be to outweigh a detour. A client that still takes
// the detour signs in again within that time.
const detourGrace = 24 * time.Hour

// countRequest is the request of countCall.
type countRequest struct {
	// Networks are those of the office that is asked; see Service.networksOf.
	Networks []netip.Prefix `json:"networks"`
}

// counts is the response of countCall. Each user who has signed in is counted once.
type counts struct {
	Address  netip.Addr `json:"address"` // of the machine in its own network
	Local    uint32     `json:"local"`
	Detoured uint32     `json:"detoured"`
	Remote   uint32     `json:"remote"`

	DetouredIDs  []mesh.ID `json:"detoured_ids,omitempty"` // latest first
	LastDetourAt time.Time `json:"last_detour_at,omitzero"`
	// MayHideDetours is set if some sign-ins could not be classified; see site.isBlindTo.
	MayHideDetours bool `json:"may_hide_detours,omitempty"`
}

// way is a protocol on a route.
type way struct {
	protocol signin.Protocol
	route    route
}

// habits holds when a user last signed in by each way.
type habits map[way]time.Time

// latestDirect returns the time of the last direct sign-in, or the zero time.
func (h habits) latestDirect() (latest time.Time) {
	for w, at := range h {
		if w.route == direct && at.After(latest) {
			latest = at
		}
	}
	return latest
}

// latestDetour returns the time of the last detour that no direct sign-in has outweighed, or the zero time.
func (h habits) latestDetour() (latest time.Time) {
	outweighedBefore := h.latestDirect().Add(-detourGrace)
	for w, at := range h {
		isFixed := h[way{w.protocol, direct}].After(at) || at.Before(outweighedBefore)
		if w.route == detour && !isFixed && at.After(latest) {
			latest = at
		}
	}
	return latest
}

// count serves countCall. A user's home decides the user's sign-ins wherever the client connects, so its history suffices.
func (s *Service) count(ctx context.Context, _ peer.Caller, r countRequest) (counts, error) {
	if err := s.h.Lifecycle.CheckStarted(); err != nil {
		return counts{}, err
	}

	here := s.newSite(r.Networks)
	out := counts{Address: here.address}
	users := map[mesh.ID]habits{}
	visit := func(a signin.Attempt, at time.Time) {
		if a.Protocol == signin.LDAP || !s.isOwnUser(a.Account.ID) { // scanners search the address book by IP address
			return
		}

		if users[a.Account.ID] == nil {
			users[a.Account.ID] = habits{}
		}
		w := way{a.Protocol, here.classify(a)}
		if at.After(users[a.Account.ID][w]) {
			users[a.Account.ID][w] = at
		}
		out.MayHideDetours = out.MayHideDetours || here.isBlindTo(a)
	}
	for _, use := range s.sessions.since(s.h.Now().AddDate(0, 0, -apitypes.LocalUseDays)) {
		visit(use.Attempt, use.at)
	}
	if err := s.d.SignIns(ctx, apitypes.LocalUseDays, visit); err != nil {
		s.h.Log.Warn("cannot read the sign-in history", "err", err)
		return counts{}, errors.New("the sign-in history is unavailable")
	}

	out.add(users)
	return out, nil
}

// isOwnUser reports whether a user belongs to this office, which a failover does not change, and can still sign in.
func (s *Service) isOwnUser(id mesh.ID) bool {
	u, ok := s.state.User(id)
	return ok && !u.Disabled && s.state.OfficeOf(u) == s.h.Offices.Self()
}

// add counts the users.
func (c *counts) add(users map[mesh.ID]habits) {
	detours := map[mesh.ID]time.Time{}
	for id, h := range users {
		switch at := h.latestDetour(); {
		case !at.IsZero():
			c.Detoured++
			detours[id] = at
		case !h.latestDirect().IsZero():
			c.Local++
		default:
			c.Remote++
		}
	}

	ids := slices.SortedFunc(maps.Keys(detours), func(a, b mesh.ID) int { return detours[b].Compare(detours[a]) })
	if len(ids) > 0 {
		c.DetouredIDs = ids[:min(len(ids), maxNamedUsers)]
		c.LastDetourAt = detours[ids[0]].Truncate(time.Second)
	}
}
