package localuse

import (
	"maps"
	"slices"
	"sync"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/security/signin"
	"posthouse/mesh"
)

// sessionUses holds the latest requests of browsers. A browser signs in once a week, so the history misses a change of its route.
type sessionUses struct {
	mu     sync.Mutex
	latest map[sessionKey]sessionUse
}

// sessionKey allows a user four entries, so that a phone on the road does not displace the browser at the desk.
type sessionKey struct {
	user                   mesh.ID
	isForwarded, isPrivate bool
}

type sessionUse struct {
	signin.Attempt
	at time.Time
}

// RecordSessionUse counts a request of a browser session like a sign-in to the webmail, until the node restarts.
func (s *Service) RecordSessionUse(a signin.Attempt) {
	key := sessionKey{user: a.Account.ID, isForwarded: a.Via != 0, isPrivate: apitypes.IsLocalAddr(a.From)}
	use := sessionUse{signin.Attempt{Account: a.Account, Protocol: signin.Web, From: a.From, Via: a.Via}, s.h.Now().UTC()}

	s.sessions.mu.Lock()
	defer s.sessions.mu.Unlock()
	s.sessions.latest[key] = use
}

// since drops the uses before start, and returns the others.
func (u *sessionUses) since(start time.Time) []sessionUse {
	u.mu.Lock()
	defer u.mu.Unlock()
	maps.DeleteFunc(u.latest, func(_ sessionKey, use sessionUse) bool { return use.at.Before(start) })
	return slices.Collect(maps.Values(u.latest))
}
