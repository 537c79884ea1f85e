package webmail

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"posthouse/appliance/users/portal"
	"posthouse/mesh/panics"
)

// keepAliveInterval is the longest silence on the event stream. Routers drop idle connections, and
// live.js takes a much longer silence for a lost connection.
const keepAliveInterval = 30 * time.Second

// beginEventStream sets the response's header, and reports whether the request wants events. With HEAD, live.js only
// checks whether the user is still signed in.
func beginEventStream(v *request) bool {
	h := v.ResponseWriter.Header()
	h.Set("Content-Type", "text/event-stream")
	h.Set("Cache-Control", "no-store")
	return v.Method != http.MethodHead
}

// events streams the mailbox state as server-sent events: at once, after every change, and as a
// keep-alive. The stream ends with the user's session.
func (s *Webmail) events(v *request) error {
	if !beginEventStream(v) {
		return nil
	}
	out := http.NewResponseController(v.ResponseWriter)
	state, err := v.Mail.Wait(v.Context(), 0)
	if err != nil {
		return err
	}
	ctx, stop := portal.WhileSignedIn(v.Context())
	defer stop()
	ctx, disconnect := context.WithCancel(ctx)
	defer disconnect()
	remove := s.d.Streams.AddWebStream(v.User.ID, portal.ClientAddr(v.Request), disconnect)
	defer remove()
	changed := make(chan uint64)
	go panics.Catch(s.h.Log, "webmail event stream", func() error {
		defer close(changed)
		for seen := state; ; {
			now, err := v.Mail.Wait(ctx, seen)
			if err != nil {
				return err
			}
			select {
			case changed <- now:
				seen = now
			case <-ctx.Done():
				return nil
			}
		}
	})
	for portal.IsSignedIn(ctx) {
		if _, err := fmt.Fprintf(v.ResponseWriter, "event: mail\ndata: %d\n\n", s.withConnectivity(state)); err != nil {
			return nil // the page was closed
		}
		if err := out.Flush(); err != nil {
			return nil
		}
		select {
		case now, ok := <-changed:
			if !ok {
				return nil // the page reconnects and gets the error then
			}
			state = now
		case <-time.After(keepAliveInterval):
		}
	}
	return nil
}
