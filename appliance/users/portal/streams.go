package portal

import (
	"context"
	"io"
	"net/http"
	"sync"

	"posthouse/appliance/security/signin"
)

// A request is authenticated once, but an event stream lasts for hours. Its handler calls IsSignedIn
// before each write and waits under WhileSignedIn.

// grant records how a request was authenticated.
type grant struct {
	portal *Portal
	user   User
	// cookie and sessionName are empty if the request carried a password or another office vouched for it.
	cookie, sessionName string
	// attempt is the zero value if another office vouched for the request.
	attempt signin.Attempt
}

type grantKey struct{}

func (p *Portal) withGrant(r *http.Request, g grant) *http.Request {
	g.portal = p
	return r.WithContext(context.WithValue(r.Context(), grantKey{}, g))
}

// isRevoked reports whether the user was disabled or deleted, changed the password or signed out, no longer
// passes the Gate, or has another home, to which the browser must reconnect. It verifies no signature, so that
// every open stream can afford it after every change to any user.
func (g grant) isRevoked() bool {
	user, ok := g.portal.d.LookupUser(g.user.ID)
	return !ok || user.PasswordVersion != g.user.PasswordVersion || user.NotBefore != g.user.NotBefore || user.Home != g.user.Home ||
		g.cookie != "" && g.portal.d.Sessions.HasEnded(g.sessionName) || g.attempt.Protocol != "" && g.portal.d.Gate.Permit(g.attempt) != nil
}

// IsSignedIn reports whether the user of a running request is still signed in; ctx is the request's context.
// If this office did not authenticate the request, there is nothing to check, and the result is true.
func IsSignedIn(ctx context.Context) bool {
	g, ok := ctx.Value(grantKey{}).(grant)
	return !ok || !g.isRevoked() && (g.cookie == "" || g.portal.parseSession(g.cookie).known)
}

// WhileSignedIn returns a copy of a request's context that is canceled when the user loses access.
// That covers a user who is disabled or deleted, changes the password, moves to another office, or
// signs out at this office. To detect reliably that a session has ended in another way, such as by
// expiring, call IsSignedIn. The caller must call stop.
func WhileSignedIn(ctx context.Context) (_ context.Context, stop func()) {
	g, ok := ctx.Value(grantKey{}).(grant)
	ctx, cancel := context.WithCancel(ctx)
	if !ok {
		return ctx, cancel
	}
	var watcher sync.WaitGroup
	watcher.Go(func() {
		defer cancel()
		for {
			changed := g.portal.changes.next()
			if g.isRevoked() {
				return
			}
			select {
			case <-changed:
			case <-ctx.Done():
				return
			}
		}
	})
	return ctx, func() { cancel(); watcher.Wait() }
}

// NotifyChanged makes long-running requests, such as event streams, check their credentials again.
// The node calls it whenever a user account changes. It does not block.
func (p *Portal) NotifyChanged() { p.changes.notify() }

// changeSignal wakes all goroutines that wait for a change. The zero value is ready to use.
type changeSignal struct {
	mu      sync.Mutex
	changed chan struct{}
}

// next returns a channel that the next call to notify closes.
func (s *changeSignal) next() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.changed == nil {
		s.changed = make(chan struct{})
	}
	return s.changed
}

func (s *changeSignal) notify() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.changed != nil {
		close(s.changed)
		s.changed = nil
	}
}

// endWithSession wraps the body of an event stream from the user's home so that it ends with the
// session even if the home, which may not know of that yet, keeps it open. The abort function must
// interrupt a pending read.
func endWithSession(ctx context.Context, body io.ReadCloser, abort func()) io.ReadCloser {
	ctx, stop := WhileSignedIn(ctx)
	context.AfterFunc(ctx, abort)
	return &sessionBody{body: body, ctx: ctx, stop: stop}
}

type sessionBody struct {
	body io.ReadCloser
	ctx  context.Context
	stop func()
}

// Read implements io.Reader: it reads the body, and returns io.EOF once the user's session has ended.
func (b *sessionBody) Read(p []byte) (int, error) {
	n, err := b.body.Read(p)
	if !IsSignedIn(b.ctx) {
		return 0, io.EOF
	}
	return n, err
}

// Close closes the body and stops watching the user's session.
func (b *sessionBody) Close() error {
	defer b.stop()
	return b.body.Close()
}
