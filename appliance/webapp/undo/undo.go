// Package undo remembers users' recent actions on the web pages, so that a page can offer to undo them. The actions
// exist only in memory and are lost at a restart.
package undo

import (
	"crypto/rand"
	"slices"
	"sync"
	"time"

	"posthouse/mesh"
)

// Lifetime is how long an action can be undone from a page that was left open.
const Lifetime = 10 * time.Minute

// Store holds the actions of all users. The zero value is empty and has no limits. It is safe for concurrent use.
type Store[T any] struct {
	// The oldest actions are forgotten beyond this number of actions, or this sum of their sizes. 0 is no limit.
	// The newest action is always kept.
	MaxActions, MaxSize int

	mu      sync.Mutex
	entries []entry[T] // oldest first
}

type entry[T any] struct {
	token   string
	mailbox mesh.MailboxID
	created time.Time
	size    int
	action  *T
}

func (e entry[T]) isExpired() bool { return time.Since(e.created) >= Lifetime }

// Add stores an action in a mailbox and returns its token. size has the unit of MaxSize.
func (s *Store[T]) Add(mailbox mesh.MailboxID, action *T, size int) (token string) {
	token = rand.Text()
	s.put(entry[T]{token, mailbox, time.Now(), size, action})
	return token
}

func (s *Store[T]) put(newest entry[T]) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.entries = slices.DeleteFunc(s.entries, entry[T].isExpired)
	size := newest.size
	for i, e := range slices.Backward(s.entries) {
		if size += e.size; s.MaxSize > 0 && size > s.MaxSize || len(s.entries)-i == s.MaxActions {
			s.entries = slices.Delete(s.entries, 0, i+1)
			break
		}
	}
	s.entries = append(s.entries, newest)
}

// index returns the position of a mailbox's action, or -1. s.mu is held.
func (s *Store[T]) index(token string, mailbox mesh.MailboxID) int {
	return slices.IndexFunc(s.entries, func(e entry[T]) bool { return e.token == token && e.mailbox == mailbox && !e.isExpired() })
}

// Get returns a mailbox's action, or nil.
func (s *Store[T]) Get(token string, mailbox mesh.MailboxID) *T {
	s.mu.Lock()
	defer s.mu.Unlock()
	if i := s.index(token, mailbox); i >= 0 {
		return s.entries[i].action
	}
	return nil
}

// Latest returns the token of a mailbox's newest action if that is younger than maxAge, or else "".
func (s *Store[T]) Latest(mailbox mesh.MailboxID, maxAge time.Duration) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range slices.Backward(s.entries) {
		if e.mailbox == mailbox && time.Since(e.created) < maxAge {
			return e.token
		}
	}
	return ""
}

// Take is like Get but also removes the action. putBack stores it again, with its token and its age.
func (s *Store[T]) Take(token string, mailbox mesh.MailboxID) (action *T, putBack func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := s.index(token, mailbox)
	if i < 0 {
		return nil, nil
	}
	e := s.entries[i]
	s.entries = slices.Delete(s.entries, i, i+1)
	return e.action, func() { s.put(e) }
}
