package ui

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"net/http"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/security/signin"
)

// Sessions survive a restart of the node, or each update would sign out a status page on a wall display. The file
// contains only hashes of the cookies, so it grants no access.

// sessionsVersion is the format of Sessions.
const sessionsVersion = 1

type savedSessions struct {
	Version  int                      `json:"version"`
	Sessions map[string]*savedSession `json:"sessions"` // keyed by the hex SHA-256 of the cookie
}

type savedSession struct {
	Account string    `json:"account"` // the Account field of the administrator's apitypes.Actor
	Created time.Time `json:"made"`
	Expires time.Time `json:"until"`
	// Idle is the session's idle timeout, and WebmailURL is its webmail URL.
	Idle       time.Duration `json:"idle,omitempty"`
	WebmailURL string        `json:"at,omitempty"`
	// Method and Factor are the session's signin.Proof. An older version saves neither, nor NotBefore.
	Method    signin.Method `json:"method,omitempty"`
	Factor    signin.Factor `json:"factor,omitempty"`
	NotBefore int64         `json:"not_before,omitempty"`
}

func hashed(cookie string) string {
	sum := sha256.Sum256([]byte(cookie))
	return hex.EncodeToString(sum[:])
}

// Changed returns a channel that signals when the result of MarshalSessions has changed.
func (s *Server) Changed() <-chan struct{} { return s.changed.C() }

// MarshalSessions encodes the sessions, for RestoreSessions to load after a restart.
func (s *Server) MarshalSessions() ([]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	all, now := savedSessions{sessionsVersion, map[string]*savedSession{}}, time.Now()
	for hash, x := range s.saved { // not resumed since the last start
		if x != nil && now.Before(x.Expires) {
			all.Sessions[hash] = x
		}
	}
	for cookie, x := range s.sessions {
		if x.actor.Account != "" && now.Before(x.until) {
			all.Sessions[hashed(cookie)] = &savedSession{x.actor.Account, x.made, x.until, x.idle, x.at, x.proof.Method,
				x.proof.Factor, x.notBefore}
		}
	}
	return json.Marshal(all)
}

// RestoreSessions loads the sessions saved before a restart. Call it before serving pages. Each
// session resumes on the browser's next request, provided that the account and its password have
// not changed.
func (s *Server) RestoreSessions(saved []byte) error {
	var all savedSessions
	if err := json.Unmarshal(saved, &all); err != nil || all.Version != sessionsVersion {
		return err // administrators sign in again
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.saved = all.Sessions
	return nil
}

// resume returns the session that a cookie had before the last start, or nil. s.mu is held.
func (s *Server) resume(cookie string) *session {
	hash := hashed(cookie)
	x := s.saved[hash]
	if x == nil || s.d.Lifecycle.CheckReady() != nil { // the accounts are not known yet
		return nil
	}
	delete(s.saved, hash)
	a, err := s.d.Logins.ResumeAdmin(x.Account)
	if err != nil {
		return nil
	}
	s.sessions[cookie] = &session{actor: a, made: x.Created, until: x.Expires, idle: x.Idle, at: x.WebmailURL,
		proof: signin.Proof{Method: cmp.Or(x.Method, signin.Password), Factor: x.Factor}, notBefore: x.NotBefore}
	return s.sessions[cookie]
}

// starting returns an error for a browser whose session waits for the node to start.
func (s *Server) starting(r *http.Request) error {
	c, err := r.Cookie(cookieName)
	if err != nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.saved[hashed(c.Value)] == nil || s.d.Lifecycle.CheckReady() == nil {
		return nil
	}
	return apitypes.Errorf(apitypes.Unavailable, "node.starting", "This office is starting. Try again in a moment.")
}
